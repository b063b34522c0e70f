//! Tests of the rule for rooms that have lost their media.

use super::*;
use crate::{
    registry::{ProbeFailure, Sign},
    shard_set::Fitness,
};

impl Fixture {
    fn check_once(&self, shard: &str, passes: bool) {
        let result = if passes { Ok(()) } else { Err(ProbeFailure { sign: Sign::Slow, why: "timeout".into() }) };
        self.router.handle(ShardInput::Probed { shard: name(shard), probe: ProbeKind::Tcp, result }, self.now);
    }

    /// Returns the destination of a room of four on shard `a`.
    fn destination(&self, reporters: usize) -> Option<ShardId> {
        self.router.pin(key(1), &name("a"), self.now).unwrap();
        let reports = MediaReports::count((0..4).map(|n| (n < reporters).then_some(secs(1))), None);
        self.router.destination_after_media_loss(key(1), reports, self.now, None)
    }
}

#[test]
fn room_moves_only_if_most_participants_report_and_its_shard_fails_a_check() {
    let fixture = Fixture::new(&["a", "b"]);
    assert_eq!(fixture.destination(4), None);

    fixture.check_once("a", false);
    assert_eq!([2, 3].map(|reporters| fixture.destination(reporters)), [None, Some(fixture.id("b"))]);

    fixture.check_once("a", true);
    assert_eq!(fixture.destination(4), None);

    let no_bridge = Fitness::Failing { why: "no bridge".into(), ends_calls: true, is_unverified: false };
    fixture.router.set_fitness(vec![(name("a"), no_bridge)], fixture.now);
    assert_eq!(fixture.destination(4), Some(fixture.id("b")));
}

#[test]
fn room_without_media_goes_only_to_a_shard_in_service_that_passes_its_checks() {
    let fixture = Fixture::new(&["a", "b", "c"]);
    for shard in ["a", "b"] {
        fixture.check_once(shard, false);
    }
    assert_eq!(fixture.destination(4), Some(fixture.id("c")));

    fixture.operator(fixture.id("c"), ShardState::Draining);
    assert_eq!(fixture.destination(4), None);
}

#[test]
fn report_counts_only_while_it_is_recent_and_newer_than_the_last_move() {
    for (age, since_move, counts) in [(5, None, true), (6, None, false), (2, Some(3), true), (4, Some(3), false)] {
        let reports = MediaReports::count([Some(secs(age))], since_move.map(secs));
        assert_eq!(reports.is_majority(), counts, "{age}, {since_move:?}");
    }
}
