//! jitsi-autoscaler's load-based scaling rule.
//!
//! [`super::decide`] adds the grace period, schedules, overrides and changed bounds.

use super::{Basis, Options};

/// Treatment of a period without reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Empty {
    /// The period counts as zero load and zero idle instances, as in jitsi-autoscaler. Bridges then scale down when
    /// their reports are lost.
    Zero,
    /// The period's value is unknown, and crosses no threshold.
    Unknown,
}

/// Result of the load-based rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoadDecision {
    /// Scale up to the given count.
    Up(i32),
    /// Scale down to the given count.
    Down(i32),
    /// Keep the current count.
    Stay,
    /// Wait, because instances are still being created or removed.
    Wait,
    /// The group has no instances, so there is no load to evaluate.
    NoInstances,
}

/// Applies jitsi-autoscaler's load-based scaling rule. `values` holds the metric's value for each period, newest first,
/// for at least as many periods as `options` require.
#[must_use]
pub fn decide_by_load(
    options: &Options,
    basis: Basis,
    desired: i32,
    count: i32,
    values: &[Option<f64>],
    inhibit_down: bool,
    empty: Empty,
) -> LoadDecision {
    if count == 0 {
        return LoadDecision::NoInstances;
    }
    if desired != count {
        return LoadDecision::Wait;
    }

    let all = |number: u32, crosses_threshold: &dyn Fn(Option<f64>) -> bool| {
        let number = usize::try_from(number).unwrap_or(usize::MAX);
        let known = |value: &Option<f64>| value.or((empty == Empty::Zero).then_some(0.0));
        values.len() >= number && values.iter().take(number).all(|value| crosses_threshold(known(value)))
    };
    let too_few = |value: f64| match basis {
        Basis::Stress => value >= options.up_threshold,
        Basis::Availability => value < options.up_threshold,
    };
    let too_many = |value: f64| match basis {
        Basis::Stress => value < options.down_threshold,
        Basis::Availability => value > options.down_threshold,
    };

    // A quantity of 0 disables scaling in that direction. jitsi-autoscaler would still start the grace period, which
    // would block scaling in the other direction.
    let up = options.up_quantity > 0;
    let needs_more = |value: Option<f64>| (count < options.max && value.is_some_and(too_few)) || count < options.min;
    if up && all(options.up_periods, &needs_more) {
        return LoadDecision::Up(desired.saturating_add(options.up_quantity).min(options.max));
    }

    let down = options.down_quantity > 0 && !inhibit_down;
    let needs_fewer = |value: Option<f64>| count > options.min && value.is_some_and(too_many);
    if down && all(options.down_periods, &needs_fewer) {
        return LoadDecision::Down(desired.saturating_sub(options.down_quantity).max(options.min));
    }

    LoadDecision::Stay
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scaling::testing::bridges;

    /// Returns the decision for a group with 2 of at most 5 instances.
    fn decision_for(values: &[Option<f64>], empty: Empty) -> LoadDecision {
        let options = Options { min: 1, max: 5, down_periods: 3, ..bridges().options };
        decide_by_load(&options, Basis::Stress, 2, 2, values, false, empty)
    }

    #[test]
    fn empty_periods_cause_scale_down_only_when_treated_as_zero() {
        let outage = [None, None, None];
        assert_eq!(decision_for(&outage, Empty::Unknown), LoadDecision::Stay);
        assert_eq!(decision_for(&outage, Empty::Zero), LoadDecision::Down(1));
        let mixed = [Some(0.1), None, Some(0.1)];
        assert_eq!(decision_for(&mixed, Empty::Unknown), LoadDecision::Stay);
        assert_eq!(decision_for(&mixed, Empty::Zero), LoadDecision::Down(1));
    }

    #[test]
    fn too_few_periods_cause_no_scaling() {
        assert_eq!(decision_for(&[Some(0.9)], Empty::Unknown), LoadDecision::Stay);
        assert_eq!(decision_for(&[Some(0.1), Some(0.1)], Empty::Unknown), LoadDecision::Stay);
        assert_eq!(
            decision_for(&[Some(0.9), Some(0.9)], Empty::Unknown),
            LoadDecision::Up(3),
            "a scale-up needs two periods"
        );
    }
}
