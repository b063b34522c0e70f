use super::*;

const ID: MeetingId = MeetingId { room: RoomKey(1), jid: [1; 32] };

/// A store with the shards `a` and `b`, in which `a` has reported a meeting with a lobby.
struct World {
    store: Store,
    now: Instant,
    home: &'static str,
}

fn shard(name: &str) -> ShardName {
    ShardName::new(name).unwrap()
}

fn lobby() -> Protections {
    [("lobby".into(), true)].into()
}

impl World {
    fn new() -> Self {
        let mut world = Self { store: Store { max_bytes: 8_000, ..Store::default() }, now: Instant::now(), home: "a" };
        world.store.connect(&shard("a"), lobby());
        world.store.connect(&shard("b"), lobby());
        world.report("a", 1, "locked");
        world
    }

    /// An empty `state` ends the meeting.
    fn report(&mut self, from: &str, generation: u64, state: &str) {
        assert!(self.report_for(ID, from, generation, state));
    }

    fn report_for(&mut self, id: MeetingId, from: &str, generation: u64, state: &str) -> bool {
        let record = Record {
            attendance: None,
            generation,
            rules: state.into(),
            protections: match state {
                "unprotected" => Protections::new(),
                "password" => [(state.into(), true)].into(),
                _ => lobby(),
            },
            occupied: !["", "abandoned"].contains(&state),
            state: state.into(),
            ..Record::default()
        };
        self.store.report(id, &shard(from), record, self.now, |_, shard| shard.as_str() == self.home)
    }

    fn state_after(&mut self, seconds: u64) -> String {
        self.now += Duration::from_secs(seconds);
        self.store.sweep(self.now, |_, shard| shard.as_str() == self.home, |_| false);
        self.store.record(ID, None).map(|record| record.state).unwrap_or_default()
    }

    /// Replaces the store as an in-place upgrade does. The new process has first received these reports itself.
    fn upgrade(&mut self, reports: &[(&str, u64, &str)]) {
        let new = Store { max_bytes: self.store.max_bytes, ..Store::default() };
        let old = std::mem::replace(&mut self.store, new);
        for (from, generation, state) in reports {
            self.report(from, *generation, state);
        }

        let records = old.export(self.now);
        for record in records {
            let received = serde_json::from_slice(&serde_json::to_vec(&record).unwrap()).unwrap();
            assert!(self.store.import(received, self.now, |_, shard| shard.as_str() == self.home));
        }
    }

    fn loss_on_b(&self) -> Option<Loss> {
        self.store.outlook(ID.room, Some("locked"), &[shard("b")]).unwrap().loss.map(|(_, loss)| loss)
    }
}

#[test]
fn record_lasts_as_long_as_its_meeting() {
    let mut world = World::new();
    assert_eq!(world.state_after(86_400), "locked");

    world.report("a", 1, "");
    assert_eq!(world.state_after(0), "");
    assert_eq!(world.store.bytes(), 0);
}

#[test]
fn upgrade_keeps_the_records_of_a_lost_shard_until_they_expire() {
    let mut world = World::new();
    assert!(world.report_for(MeetingId { room: RoomKey(0), ..ID }, "a", 1, "another"));
    world.store.disconnect(&shard("a"));
    world.state_after(200);
    let bytes = world.store.bytes();

    world.upgrade(&[]);
    assert_eq!((world.store.count(), world.store.bytes()), (2, bytes));
    assert_eq!(world.state_after(99), "locked");
    assert_eq!(world.state_after(2), "");
}

#[test]
fn upgrade_keeps_a_frozen_record_but_not_an_outdated_one() {
    let mut world = World::new();
    world.upgrade(&[("a", 1, "changed")]);
    assert_eq!(world.state_after(0), "changed");

    world.store.freeze(ID.room, &shard("a"), world.now);
    world.upgrade(&[("a", 1, "abandoned")]);
    assert_eq!(world.state_after(0), "changed");
}

#[test]
fn record_of_a_lost_shard_expires() {
    let mut world = World::new();
    world.store.disconnect(&shard("a"));

    assert_eq!(world.state_after(299), "locked");
    assert_eq!(world.state_after(2), "");
    assert_eq!(world.store.bytes(), 0);
}

#[test]
fn old_shard_can_neither_change_nor_end_a_moved_meeting() {
    for is_frozen in [false, true] {
        let mut world = World::new();
        match is_frozen {
            true => world.store.freeze(ID.room, &shard("a"), world.now),
            false => world.home = "b",
        }

        world.report("a", 1, "half empty");
        assert_eq!(world.state_after(1), "locked");

        world.report("a", 1, "");
        world.home = "a";
        assert_eq!(world.state_after(60), "locked");

        world.report("a", 2, "restored");
        assert_eq!(world.state_after(0), "restored");
    }
}

#[test]
fn old_shard_cannot_revive_a_meeting_that_has_ended_elsewhere() {
    let mut world = World::new();
    world.home = "b";
    world.report("b", 2, "restored");
    world.report("b", 2, "");

    world.report("a", 1, "half empty");
    assert_eq!(world.state_after(60), "");
}

#[test]
fn record_that_arrives_before_the_pin_counts_once_the_pin_has_changed() {
    let mut world = World::new();
    world.report("b", 2, "restored");
    assert_eq!(world.state_after(1), "locked");

    world.home = "b";
    assert_eq!(world.state_after(1), "restored");
}

#[test]
fn older_part_of_a_split_room_prevails_only_if_it_continues() {
    let mut world = World::new();
    world.home = "b";
    world.report("b", 2, "restored");

    world.home = "a";
    assert_eq!(world.state_after(10), "restored");
    assert_eq!(world.state_after(30), "locked");
}

#[test]
fn continuing_part_of_a_split_room_outranks_the_abandoned_part_at_the_next_move() {
    let mut world = World::new();
    world.report("b", 2, "open");
    assert_eq!(world.loss_on_b(), Some(Loss::Occupied));

    world.report("b", 2, "abandoned");
    assert_eq!(world.loss_on_b(), None);

    world.home = "b";
    assert_eq!(world.state_after(1), "locked");
    for (home, generation) in [(Some("b"), 3), (Some("a"), 1), (None, 1)] {
        assert_eq!(world.store.record(ID, home.map(shard).as_ref()).unwrap().generation, generation, "{home:?}");
    }

    world.report("b", 2, "");
    assert_eq!(world.state_after(1), "locked");
}

#[test]
fn older_part_outranks_neither_a_better_protected_nor_a_running_nor_a_long_ended_one() {
    for (older, newer, seconds, generation) in [
        ("unprotected", "abandoned", 1, 1),
        ("locked", "running", 1, 1),
        ("locked", "", 301, 1),
        ("locked", "abandoned", 301, 3),
        ("locked", "unprotected", 1, 3),
    ] {
        let mut world = World::new();
        world.report("a", 1, older);
        world.report("b", 2, newer);
        world.state_after(seconds);

        assert_eq!(world.store.record(ID, Some(&shard("c"))).unwrap().generation, generation, "{older}, {newer}");
    }
}

#[test]
fn other_spelling_of_a_room_cannot_replace_its_record() {
    let mut world = World::new();
    assert!(world.report_for(MeetingId { jid: [2; 32], ..ID }, "a", 9, "open"));

    assert_eq!(world.state_after(0), "locked");
}

#[test]
fn rules_are_kept_only_if_the_destination_will_restore_them() {
    let mut world = World::new();
    assert_eq!(world.loss_on_b(), None);
    assert_eq!(world.store.outlook(ID.room, Some("newer"), &[shard("b")]), None);

    world.report("b", 0, "another meeting");
    assert_eq!(world.loss_on_b(), Some(Loss::Occupied));

    world.store.connect(&shard("b"), Protections::new());
    assert_eq!(world.loss_on_b(), Some(Loss::Unsupported("lobby".into())));

    world.store.disconnect(&shard("b"));
    assert_eq!(world.loss_on_b(), Some(Loss::NoModule));
}

#[test]
fn abandoned_newer_part_with_another_protection_is_not_replaced() {
    let mut world = World::new();
    world.store.connect(&shard("b"), [("password".into(), true)].into());
    world.report("a", 1, "password");
    world.report("b", 2, "abandoned");

    assert_eq!(world.store.outlook(ID.room, None, &[shard("b")]).unwrap().loss, Some((shard("b"), Loss::Occupied)));
}

#[test]
fn full_store_refuses_new_meetings_and_keeps_updating_known_ones() {
    let mut world = World::new();
    let stored = (2..100).filter(|&key| world.report_for(MeetingId { room: RoomKey(key), ..ID }, "a", 1, "x")).count();
    assert!((1..10).contains(&stored), "{stored}");

    world.store.max_bytes = world.store.bytes();
    for state in ["opened", "locked"] {
        world.report("a", 1, state);
        assert_eq!(world.state_after(0), state);
    }

    assert!(!world.report_for(ID, "a", 1, &"x".repeat(8_000)));
    assert_eq!(world.loss_on_b(), Some(Loss::Outdated));
}

#[test]
fn extras_are_dropped_before_they_could_displace_rules() {
    for (max_bytes, size, expected) in [(8_000, 100, 100), (8_000, 2_000, 0), (usize::MAX, MAX_RECORD_BYTES, 0)] {
        let mut store = Store { max_bytes, ..Store::default() };
        let record = Record { state: "locked".into(), extras: "x".repeat(size), ..Record::default() };
        assert!(store.report(ID, &shard("a"), record, Instant::now(), |_, _| true));

        let stored = store.record(ID, None).unwrap();
        assert_eq!((stored.state.as_str(), stored.extras.len()), ("locked", expected));
    }
}
