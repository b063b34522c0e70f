//! A scaling rule whose step follows the load, like that of a HorizontalPodAutoscaler.
//!
//! It compares the group's total stress with the *desired* count. Instances that are still starting, or that do not fit
//! into the cluster, therefore cause no further scale-up and prevent no scale-down.

use std::time::Duration;

use jiff::Timestamp;

use super::{
    Basis, GroupModel, Options, ScalingInput, Step,
    periods::{Period, periods},
    samples,
};
use crate::{bridges::MAX_REPORT_AGE, elapsed, format_duration};

/// Fraction by which the load of the remaining instances must stay below the scale-up threshold, because load is never
/// spread quite evenly.
pub(super) const HEADROOM: f64 = 0.1;
/// Number of periods with low load before a scale-down. By default, this outlasts the break between two lessons.
const DOWN_PERIODS: u32 = 20;
/// Shortest interval in which the load is measured for a scale-up. Each instance is polled once in this time.
const MIN_INTERVAL: Duration = Duration::from_secs(10);
/// A scale-up may double the instances that report, or add this many. This limits the effect of a wrong report.
const MIN_GROWTH_LIMIT: usize = 4;

impl Step {
    /// Returns how long a group's samples must be kept.
    #[must_use]
    pub fn retention(self, model: &GroupModel) -> Duration {
        let mut model = model.clone();
        if self == Self::Proportional {
            model.options.down_periods = DOWN_PERIODS;
        }

        samples::retention(&model)
    }
}

/// A count that the load calls for.
pub(super) struct Target {
    pub(super) count: i32,
    pub(super) why: String,
    pub(super) periods: Vec<Period>,
}

/// Returns the count that the load needs, if it has been above `desired` in the last two polls.
pub(super) fn scale_up(input: &ScalingInput<'_>, options: &Options, desired: i32) -> Option<Target> {
    let interval = (options.period / 6).max(MIN_INTERVAL);
    let (polled_at, last) = load_at_last_poll(input, interval, input.now)?;
    let (_, previous) = load_at_last_poll(input, interval, polled_at.checked_sub(interval).ok()?)?;

    let periods = vec![last, previous];
    let total = totals(&periods, 0)?.into_iter().reduce(f64::min)?;

    let reporting = last.instances;
    let limit = i32::try_from(reporting + reporting.max(MIN_GROWTH_LIMIT)).ok()?;
    let rise = expected_rise(input, options, total);
    let count = needed(total + rise, options.up_threshold, options.max.min(limit));

    let why = format!(
        "a total stress of {total:.2} and an expected rise of {rise:.2} exceed {} per instance",
        options.up_threshold
    );
    (count > desired).then_some(Target { count, why, periods })
}

/// Returns the time of the last poll that was not after `until`, and the load in the `interval` that it ends.
fn load_at_last_poll(input: &ScalingInput<'_>, interval: Duration, until: Timestamp) -> Option<(Timestamp, Period)> {
    let at = input.samples.iter().map(|sample| sample.at).filter(|at| *at <= until).max()?;
    if elapsed(at, until) > MAX_REPORT_AGE {
        return None;
    }

    // If an instance has missed this poll, its sample of the previous period counts.
    Some((at, *periods(input.samples, Basis::Stress, interval, 2, at).first()?))
}

/// Returns the load that may arrive while a new instance starts: as much as in the last period, up to one instance's.
fn expected_rise(input: &ScalingInput<'_>, options: &Options, total: f64) -> f64 {
    let then = input.now.checked_sub(options.period).unwrap_or(input.now);
    let before = totals(&periods(input.samples, Basis::Stress, MIN_INTERVAL * 2, 1, then), 0);

    before.and_then(|mut totals| totals.pop()).map_or(0.0, |before| (total - before).min(options.up_threshold).max(0.0))
}

/// Returns the count that the highest recent load needs, if all recent periods were below the scale-down threshold.
pub(super) fn scale_down(input: &ScalingInput<'_>, options: &Options, desired: i32) -> Option<Target> {
    let periods = periods(input.samples, Basis::Stress, options.period, DOWN_PERIODS, input.now);
    let reporting = periods.first()?.instances;
    let silent = usize::try_from(input.count - input.busy).ok()?.saturating_sub(reporting);
    if silent > reporting {
        return None;
    }

    let highest = totals(&periods, silent)?.into_iter().reduce(f64::max)?;
    if highest >= options.down_threshold * f64::from(desired) {
        return None;
    }

    // A group without instances reports no load, so only its last instance is removed in a step of its own.
    let count = if desired == 1 { 0 } else { needed(highest, options.up_threshold * (1.0 - HEADROOM), desired) };
    let count = count.max(options.min);

    let time = format_duration(options.period.saturating_mul(DOWN_PERIODS));
    let why = format!("the total stress has not exceeded {highest:.2} for {time}");
    (count < desired).then_some(Target { count, why, periods })
}

/// Returns the total stress in each period, if all of them have reports. A `silent` instance counts with the mean.
fn totals(periods: &[Period], silent: usize) -> Option<Vec<f64>> {
    let total = |period: &Period| Some(period.value? * f64::from(u32::try_from(period.instances + silent).ok()?));
    periods.iter().map(total).collect()
}

/// Returns the lowest count up to `max` at which each instance stays below `stress`.
fn needed(total: f64, stress: f64, max: i32) -> i32 {
    (1..max).find(|count| total < stress * f64::from(*count)).unwrap_or(max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scaling::{Sample, ScalingState, decide, testing::bridges};

    const NOW: i64 = 3600;

    /// Returns the next count of a group with `running` of its `desired` bridges. Those that report have had `stresses`
    /// for the last `seconds`, and 0.5 before.
    fn next(step: Step, size: (i32, i32), stresses: &[f64], seconds: i64, has_grace: bool) -> i32 {
        next_with(bridges().options, step, size, stresses, seconds, has_grace)
    }

    fn next_with(options: Options, step: Step, size: (i32, i32), stresses: &[f64], seconds: i64, grace: bool) -> i32 {
        let (desired, running) = size;
        let time = |second| Timestamp::from_second(second).unwrap();
        let mut samples = Vec::new();
        for age in (0..NOW).step_by(10) {
            for (instance, stress) in stresses.iter().enumerate() {
                let value = if age < seconds { *stress } else { 0.5 };
                samples.push(Sample { instance: instance.to_string(), at: time(NOW - age), value });
            }
        }

        let model = &GroupModel { options: Options { min: 1, max: 20, ..options }, ..bridges() };
        let grace_until = grace.then(|| time(NOW + 60));
        let state = &ScalingState { desired: Some(desired), grace_until, ..ScalingState::default() };
        let busy = desired - running;

        decide(&ScalingInput { model, step, state, count: desired, busy, samples: &samples, now: time(NOW) }).desired
    }

    #[test]
    fn step_follows_the_total_stress() {
        for (case, size, stresses, seconds, has_grace, expected) in [
            ("an overload in the grace period", (2, 2), &[1.7, 1.2][..], 600, true, 5),
            ("a load that is still rising", (2, 2), &[1.7, 1.2], 20, false, 6),
            ("a single high report", (2, 2), &[1.7, 1.2], 10, false, 2),
            ("enough bridges are starting", (5, 2), &[1.7, 1.2], 600, false, 5),
            ("a wrong report", (2, 2), &[0.1, 900.0], 600, false, 6),
            ("a break", (4, 4), &[0.0; 4], 900, false, 4),
            ("the evening", (4, 4), &[0.14; 4], 1200, false, 2),
            ("the evening in the grace period", (4, 4), &[0.14; 4], 1200, true, 4),
            ("between the thresholds", (4, 4), &[0.35; 4], 1200, false, 4),
            ("one bridge is silent", (4, 4), &[0.14; 3], 1200, false, 2),
            ("most bridges are silent", (4, 4), &[0.0], 1200, false, 4),
            ("most bridges never fitted", (6, 2), &[0.1; 2], 1200, false, 1),
            ("no reports", (4, 0), &[], 1200, false, 4),
        ] {
            assert_eq!(next(Step::Proportional, size, stresses, seconds, has_grace), expected, "{case}");
        }
    }

    #[test]
    fn quantity_of_zero_disables_only_its_direction() {
        let counts = |up_quantity, down_quantity| {
            let options = Options { up_quantity, down_quantity, ..bridges().options };
            [0.8, 0.14].map(|stress| next_with(options, Step::Proportional, (4, 4), &[stress; 4], 1200, false))
        };
        assert_eq!([counts(0, 1), counts(1, 0)], [[4, 2], [6, 4]]);
    }

    #[test]
    fn scale_up_needs_two_polls_however_slow_they_are() {
        let next = |ages: &[i64]| {
            let time = |age| Timestamp::from_second(NOW - age).unwrap();
            let samples: Vec<_> =
                ages.iter().map(|age| Sample { instance: "a".to_owned(), at: time(*age), value: 1.5 }).collect();
            let state = &ScalingState { desired: Some(2), ..ScalingState::default() };
            let input = ScalingInput {
                model: &bridges(),
                step: Step::Proportional,
                state,
                count: 2,
                busy: 0,
                samples: &samples,
                now: time(0),
            };

            decide(&input).desired
        };

        assert_eq!([next(&[0, 10]), next(&[0, 64]), next(&[25, 50])], [3; 3]);
        assert_eq!([next(&[0]), next(&[0, 5]), next(&[0, 600]), next(&[600, 610])], [2; 4]);
    }

    #[test]
    fn fixed_step_gives_up_bridges_that_never_fitted() {
        assert_eq!(next(Step::Fixed, (6, 2), &[0.1; 2], 240, false), 5);
    }
}
