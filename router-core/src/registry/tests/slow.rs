//! Shards that accept connections, but do not respond in time.

use super::*;

impl Fixture {
    fn advance(&mut self, duration: Duration) {
        self.now += u64::try_from(duration.as_millis()).unwrap();
        self.input(ShardInput::Tick);
    }

    fn respond(&mut self, shard: &str) {
        self.registry.record_responses(&[name(shard)], Timestamp(self.now));
    }

    fn states(&self) -> [ShardState; 2] {
        ["a", "b"].map(|shard| self.state(shard))
    }
}

fn with_slow_shard() -> Fixture {
    let mut fixture = Fixture::with(&["a", "b"]);
    fixture.probe("a", ProbeKind::Tcp, true);
    fixture.http_checks("a", 2, Some(Sign::Slow));
    fixture
}

#[test]
fn slow_shard_keeps_its_rooms_until_prosody_has_been_silent_for_long() {
    let mut fixture = with_slow_shard();
    assert!(fixture.shard("a").why.starts_with("it is slow (HTTP probe: "), "{}", fixture.shard("a").why);

    for _ in 0..5 {
        assert!(!fixture.shard("a").is_silent());
        fixture.advance(MAX_SILENCE - Duration::from_secs(1));
        assert!(fixture.shard("a").is_silent());
        assert_eq!((fixture.state("a"), fixture.local_vote("a")), (Draining, Some(false)));
        fixture.respond("a");
    }

    fixture.advance(MAX_SILENCE);
    assert_eq!((fixture.state("a"), fixture.local_vote("a")), (Down, Some(true)));

    fixture.respond("a");
    assert_eq!(fixture.state("a"), Draining);

    fixture.http_checks("a", 2, None);
    fixture.advance(Duration::from_secs(19));
    assert_eq!((fixture.state("a"), fixture.shard("a").is_silent()), (Draining, false));
    fixture.advance(Duration::from_secs(1));
    assert_eq!(fixture.shard("a").why, "no problem found");
}

#[test]
fn slow_shard_that_dies_is_down_at_once_whatever_it_has_sent() {
    for sign in [Sign::Down, Sign::Silent] {
        let mut fixture = with_slow_shard();
        fixture.respond("a");
        fixture.http_checks("a", 2, Some(sign));
        assert_eq!(fixture.states(), [Down, Ready]);

        // It restarts, and is overloaded by the clients that return.
        fixture.http_checks("a", 2, Some(Sign::Slow));
        assert_eq!(fixture.states(), [Draining, Ready]);
    }
}

#[test]
fn silent_shards_stay_in_service_until_one_responds() {
    let mut fixture = with_slow_shard();
    fixture.http_checks("b", 2, Some(Sign::Slow));
    fixture.advance(MAX_SILENCE * 2);
    assert_eq!(fixture.states(), [Ready, Ready]);

    fixture.respond("b");
    assert_eq!(fixture.states(), [Down, Ready]);
}

#[test]
fn unreachable_shard_is_down_unless_its_rooms_have_nowhere_to_go() {
    let mut fixture = with_slow_shard();
    fixture.http_checks("b", 4, Some(Sign::Silent));
    assert_eq!(fixture.states(), [Ready, Down]);

    fixture.http_checks("a", 50, Some(Sign::Silent));
    fixture.http_checks("b", 50, Some(Sign::Silent));
    assert_eq!(fixture.states(), [Ready, Down]);

    fixture.http_checks("a", 2, Some(Sign::Down));
    assert_eq!(fixture.states(), [Down, Down]);
}
