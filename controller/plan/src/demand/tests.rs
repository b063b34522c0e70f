//! Unit tests for shard autoscaling.

mod simulation;
mod week;

use controller_api::Phase;
use serde_json::json;

use super::*;
use crate::scaling::{Options, testing};

/// Returns the default settings for this maximum number of shards. A test in `controller::validate` checks the
/// defaults.
fn model(max: i32) -> Autoscaling {
    let mut rule = testing::bridges();
    rule.options = Options { min: 1, max, up_threshold: 1.0, down_threshold: 0.9, ..rule.options };
    Autoscaling { rule, capacity: Load { people: 1000, conferences: 500 }, spares: 0 }
}

/// Returns the first new desired count within 30 minutes, and the minute in which it is decided. Each shard has a
/// capacity of 100 participants and the given load.
fn first_change(configure: impl FnOnce(&mut GroupModel), shards: &[(Phase, Option<u64>)]) -> Option<(i32, i64)> {
    let mut model = model(4);
    model.capacity.people = 100;
    configure(&mut model.rule);
    let shard = |(name, &(phase, participants)): (usize, &(Phase, Option<u64>))| Shard {
        name: name.to_string(),
        standby: matches!(phase, Phase::Spare | Phase::Draining),
        phase: Some(phase),
        announced: phase != Phase::Starting,
        current: true,
        load: participants.map(|participants| Load { people: participants, conferences: 1 }),
        ..Shard::default()
    };
    let shards: Vec<_> = shards.iter().enumerate().map(shard).collect();
    let (mut samples, mut last) = (Samples::default(), None::<ShardCountDecision>);
    (0..30).find_map(|minute| {
        let before = last.as_ref().map(|last| (last.desired, &last.status));
        let next = model.decide(before, &shards, &mut samples, Timestamp::from_second(60 * minute).unwrap());
        let next = last.insert(next);
        next.note.as_ref().map(|_| (next.desired, minute))
    })
}

#[test]
fn stress_is_total_load_divided_by_usable_shards() {
    let ready = |participants| (Phase::Ready, Some(participants));
    let (spare, silent) = ((Phase::Spare, Some(0)), (Phase::Ready, None));
    for (shards, expected) in [
        (&[ready(100)][..], Some((2, 1))),
        (&[ready(99)], None),
        (&[ready(30), ready(30)], Some((1, 3))),
        (&[ready(30), ready(30), (Phase::Draining, Some(35))], None),
        (&[ready(150), (Phase::Starting, None)], None),
        (&[ready(150), (Phase::Degraded, Some(0))], Some((3, 1))),
        (&[ready(1), silent, silent], None),
        (&[ready(110), spare], Some((2, 1))),
        (&[ready(250), spare, spare, spare], Some((3, 0))),
        (&[ready(900), spare, spare, spare, spare], Some((4, 0))),
    ] {
        assert_eq!(first_change(|_| {}, shards), expected, "{shards:?}");
    }
    assert_eq!(first_change(|rule| rule.autoscale = false, &[ready(900), spare]), None);
    let school = json!({"name": "school", "dayOfWeek": [4], "startHour": 0, "startMinute": 20, "endHour": 1, "scalingOptions": {"minDesired": 3}});
    let schedule = serde_json::from_value(json!({"enabled": true, "periods": [school]})).unwrap();
    assert_eq!(first_change(|rule| rule.schedule = Some(schedule), &[ready(0)]), Some((3, 20)));
}
