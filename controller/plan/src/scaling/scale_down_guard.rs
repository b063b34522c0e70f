//! The scale-down guard, which prevents scale-downs that would immediately cause a scale-up.
//!
//! jitsi-autoscaler's rule considers the mean load before a scale-down, but not after it. The load of a removed
//! instance moves to the remaining ones. With two bridges and thresholds of 0.6 and 0.3, a stress of 0.29 on two
//! becomes 0.58 on one, and one more conference triggers a scale-up. With closer thresholds or larger steps, the count
//! reverses after every grace period. Each reversal drains a bridge and creates another, which costs participants an
//! ICE restart and the cluster a node.
//!
//! The guard therefore spreads the load of the evaluated periods over the instances that would remain. If the result
//! reaches the scale-up threshold minus [`HEADROOM`], fewer instances are removed, or none.

use super::{Basis, Decision, ScaleCause, ScalingInput, Step, decision::decide_unguarded, proportional::HEADROOM};
use crate::Note;

/// Decides the group's desired number of instances. Bridges and Jigasi scale down only as far as the remaining instances
/// can carry the load.
///
/// The caller must store [`Decision::state`] in the status ([`super::write_state`]) before applying the count.
#[must_use]
pub fn decide(input: &ScalingInput<'_>) -> Decision {
    let mut decision = decide_unguarded(input);
    let Some(change) = decision.change.as_mut().filter(|change| change.by == ScaleCause::Down) else { return decision };
    // The proportional rule leaves this headroom itself.
    if input.model.basis != Basis::Stress || input.step == Step::Proportional {
        return decision;
    }

    let highest = change.periods.iter().copied().flatten().fold(0.0, f64::max);
    let limit = decision.options.up_threshold * (1.0 - HEADROOM);
    let from = change.from;
    let spread = |remaining: i32| highest * f64::from(from) / f64::from(remaining);

    // Allow scaling to zero only if the group has a single instance. An empty group reports no load, so load cannot
    // scale it up again.
    let fits = |remaining: i32| if remaining == 0 { from == 1 } else { spread(remaining) < limit };
    let Some(to) = (change.to..from).find(|remaining| fits(*remaining)) else {
        // Decide again without samples, which skips the scale-down and keeps the rest of the decision.
        let mut decision = decide_unguarded(&ScalingInput { samples: &[], ..*input });
        decision.why = format!(
            "not scaling down: stress {highest:.3} on {from} pods would become {:.3} on {}, too close to {}",
            spread(from - 1),
            from - 1,
            decision.options.up_threshold
        );
        return decision;
    };

    if to != change.to {
        let text = format!("{}: {}: from {from} to {to}", input.model.kind.as_str(), decision.why);
        decision.notes.retain(|note| note.reason != "ScaledDown");
        decision.notes.push(Note::normal("ScaledDown", text));
        change.to = to;
        decision.desired = to;
        decision.state.desired = Some(to);
    }

    decision
}

#[cfg(test)]
mod tests {
    use jiff::{SignedDuration, Timestamp};

    use super::*;
    use crate::scaling::{GroupModel, Sample, ScalingState, testing::bridges};

    fn now() -> Timestamp {
        Timestamp::from_second(1_800_000_000).unwrap()
    }

    /// Returns the decisions without and with the guard, for `count` bridges at a constant stress.
    fn decide_both(model: &GroupModel, count: i32, stress: f64) -> (Decision, Decision) {
        let samples: Vec<Sample> = (0..count)
            .flat_map(|number| {
                (1..40).map(move |tick| Sample {
                    instance: format!("i{number}"),
                    at: now() - SignedDuration::from_secs(10 * tick),
                    value: stress,
                })
            })
            .collect();
        let state = ScalingState { desired: Some(count), ..ScalingState::default() };
        let input =
            ScalingInput { model, step: Step::Fixed, state: &state, count, busy: 0, samples: &samples, now: now() };
        (decide_unguarded(&input), decide(&input))
    }

    fn model(up: f64, down: f64, quantity: i32) -> GroupModel {
        let mut model = bridges();
        (model.options.min, model.options.max) = (1, 10);
        (model.options.up_threshold, model.options.down_threshold) = (up, down);
        model.options.down_quantity = quantity;
        model
    }

    #[test]
    fn scale_down_that_would_cause_a_scale_up_is_skipped() {
        let model = model(0.6, 0.3, 1);
        let (unguarded, guarded) = decide_both(&model, 2, 0.29);
        assert_eq!((unguarded.desired, guarded.desired), (1, 2));
        assert_eq!((&guarded.change, guarded.state.grace_until, guarded.notes.len()), (&None, None, 0));
        assert!(guarded.why.contains("0.290 on 2 pods would become 0.580 on 1"), "{}", guarded.why);
        // At slightly lower stress the scale-down happens. With three or more bridges, the guard never blocks it.
        for (count, stress) in [(2, 0.26), (3, 0.29), (10, 0.29)] {
            let (unguarded, guarded) = decide_both(&model, count, stress);
            assert_eq!(unguarded, guarded);
            assert_eq!(guarded.desired, count - 1);
        }
    }

    #[test]
    fn guard_reduces_the_scale_down_step() {
        let (unguarded, guarded) = decide_both(&model(0.6, 0.3, 5), 6, 0.25);
        assert_eq!((unguarded.desired, guarded.desired, guarded.state.desired), (1, 3, Some(3)));
        assert_eq!(guarded.change.as_ref().map(|change| (change.from, change.to)), Some((6, 3)));
        let texts: Vec<_> = guarded.notes.iter().map(|note| note.text.as_str()).collect();
        assert!(texts.len() == 1 && texts[0].ends_with("from 6 to 3"), "{texts:?}");
        assert_eq!(guarded.state.grace_until, unguarded.state.grace_until);
    }

    #[test]
    fn group_scales_to_zero_only_from_one_instance() {
        let mut model = model(0.6, 0.3, 3);
        model.options.min = 0;
        // The stress would be 0.75 on one bridge, and 0.375 on two.
        let (unguarded, guarded) = decide_both(&model, 3, 0.25);
        assert_eq!((unguarded.desired, guarded.desired), (0, 2));
        assert_eq!([3, 1].map(|count| decide_both(&model, count, 0.01).1.desired), [1, 0]);
    }

    #[test]
    fn guard_leaves_other_decisions_unchanged() {
        let model = model(0.6, 0.3, 1);
        for (count, stress) in [(2, 0.7), (2, 0.4), (1, 0.1), (2, 0.0)] {
            let (unguarded, guarded) = decide_both(&model, count, stress);
            assert_eq!(unguarded, guarded, "{count} at {stress}");
        }
        let mut none = model.clone();
        none.options.min = 0;
        assert_eq!(decide_both(&none, 1, 0.2).1.desired, 0, "the last instance can be removed");
        let mut recorders = model;
        recorders.basis = Basis::Availability;
        (recorders.options.up_threshold, recorders.options.down_threshold) = (1.0, 1.5);
        let (unguarded, guarded) = decide_both(&recorders, 3, 1.0);
        assert_eq!((unguarded.desired, &unguarded), (2, &guarded));
    }
}
