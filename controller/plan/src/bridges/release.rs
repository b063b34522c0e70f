//! Releases the bridges of a draining shard as they empty.

use jiff::Timestamp;

use super::{Bridge, BridgeStatus, State, state};
use crate::scaling::Options;

/// Returns the number of bridges that a draining shard needs: those that may have participants, and at least one.
///
/// Its conferences can still grow, so it gets a further bridge once all of those have reached the scale-up threshold,
/// and keeps that until one of them falls below the scale-down threshold.
#[must_use]
pub(crate) fn needed_while_draining(bridges: &[Bridge], options: &Options, now: Timestamp) -> i32 {
    needed_for_calls(bridges, options, now).max(1)
}

/// Like [`needed_while_draining`], but returns 0 if there are no calls.
pub(crate) fn needed_for_calls(bridges: &[Bridge], options: &Options, now: Timestamp) -> i32 {
    let may_be_used = |status: &BridgeStatus<'_>| {
        let has_run = status.state == State::Active || status.served();
        has_run && status.participants() != Some(0)
    };
    let counted = bridges.iter().map(|bridge| state::classify(bridge, now)).filter(BridgeStatus::counted);
    let (used, empty): (Vec<_>, Vec<_>) = counted.partition(may_be_used);

    let threshold = if empty.is_empty() { options.up_threshold } else { options.down_threshold };
    let lowest_stress = used.iter().filter_map(|status| status.fresh?.stress).reduce(f64::min);
    let needs_further_bridge = lowest_stress.is_some_and(|stress| stress >= threshold);

    i32::try_from(used.len() + usize::from(needs_further_bridge)).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{bridges::PodPhase, report::Report};

    #[test]
    fn draining_shard_keeps_only_the_bridges_that_its_calls_need() {
        let now = Timestamp::UNIX_EPOCH;
        let options = Options { up_threshold: 0.6, down_threshold: 0.3, ..crate::scaling::testing::bridges().options };
        let bridge = |load: &Option<(u64, f64)>| {
            let report = load.map(|(participants, stress)| Report {
                at: Some(now),
                endpoints: Some(participants),
                stress: Some(stress),
                ..Report::default()
            });
            Bridge { pod: PodPhase::Ready, served: true, report, ..Bridge::default() }
        };
        let [empty, light, medium, heavy] = [(0, 0.0), (5, 0.1), (50, 0.5), (70, 0.7)].map(Some);

        for (loads, expected) in [
            (vec![], 1),
            (vec![empty, empty], 1),
            (vec![light, heavy, empty, empty], 2),
            (vec![light, None, empty], 2),
            (vec![medium], 1),
            (vec![heavy], 2),
            (vec![medium, empty, empty], 2),
        ] {
            let bridges: Vec<_> = loads.iter().map(bridge).collect();
            assert_eq!(needed_while_draining(&bridges, &options, now), expected, "{loads:?}");
        }
    }
}
