//! Tests of how updates from HAProxy affect the pin table.

use proxy_config::HaproxyServerKey;
use proxy_routing::fixtures::{self, name};
use router_core::{
    registry::ShardInput,
    router::{PinEffect, Route},
};

use super::*;

const EXPIRE: Duration = Duration::from_secs(300);

struct Fixture {
    router: Arc<Router>,
    table: PeerTable,
    now: Timestamp,
}

impl Fixture {
    fn new() -> Self {
        let (settings, now) = (fixtures::settings(), fixtures::NOW);
        let (decider, router) = (settings.decider, fixtures::router(settings, &["s0", "s1", "s2"], now));
        let mut table = PeerTable::new(PeerTableConfig {
            router: Arc::clone(&router),
            hasher: KeyHasher::default(),
            decider,
            key_format: HaproxyKey::Room,
            teach: true,
            max_entries: 10,
            servers: Servers::new(&[], HaproxyServerKey::Name),
            known: Arc::default(),
        });
        table.set_expire(Some(EXPIRE));
        Self { router, table, now }
    }

    fn set_state(&self, shard: &str, state: ShardState) {
        self.router.handle(ShardInput::Operator { shard: name(shard), state: Some(state) }, self.now);
    }

    fn advance(&mut self, seconds: u64) {
        self.now = self.now + Duration::from_secs(seconds);
    }

    /// Applies an update and its effects. Returns the outcome and the updates sent to HAProxy.
    fn receive(&mut self, key: &str, server: &str, left: Option<u64>) -> (UpdateOutcome, Vec<String>) {
        let server = Server { id: None, text: Some(server.into()) };
        let left = left.map(Duration::from_secs);
        let update = UpdateIn { key: key.as_bytes().into(), server, left, truncated: false };
        let result = self.table.apply_update(&update, self.now);
        (result, self.apply_effects())
    }

    fn apply_effects(&mut self) -> Vec<String> {
        let mut sent = Vec::new();
        for effect in self.table.take_effects() {
            match effect {
                Effect::Learn(key, pin) => {
                    self.router.merge(key, pin, self.now);
                }
                Effect::Moved { .. } => {}
                Effect::SendUpdate(UpdateOut { key, server, .. }) => {
                    sent.push(format!("tells {} {}", String::from_utf8_lossy(&key), server.text.unwrap()));
                }
            }
        }
        sent
    }

    fn key(&self, room: &str) -> RoomKey {
        KeyHasher::default().key(&RoomName::new("", room))
    }

    /// Simulates a local request, which places the room if it has no pin.
    fn request(&mut self, room: &str) -> (String, PinEffect, Vec<String>) {
        let key = self.key(room);
        let decision = self.router.decide(key, self.now, &[], None).unwrap();
        let shard = self.router.shards().name(decision.shard).unwrap().clone();
        if decision.outcome != PinEffect::Found || !self.table.known.contains_key(&key) {
            self.table.used(key, &RoomName::new("", room), &shard, self.now);
        }
        let sent = self.apply_effects();
        (shard.to_string(), decision.outcome, sent)
    }

    fn at(&self, room: &str) -> Option<String> {
        match self.router.route(self.key(room), self.now) {
            Route::Pinned(id) => Some(self.router.shards().name(id).unwrap().to_string()),
            _ => None,
        }
    }

    /// Runs one sweep. It covers the whole of this small table, which takes ten seconds of sweeps for a table in
    /// production.
    fn sweep(&mut self) -> Vec<String> {
        self.table.sweep(self.now);
        self.apply_effects()
    }

    /// Runs one step from `stories.txt` and returns its result.
    fn run_step(&mut self, words: &[&str]) -> String {
        let number = |text: &str| text.parse::<u64>().unwrap();
        let outcome = match words {
            ["haproxy", room, server, left @ ..] => {
                let (result, sent) = self.receive(room, server, left.first().map(|left| number(left)));
                [vec![format!("{result:?}")], sent].concat()
            }
            ["request", room] => {
                let (shard, outcome, sent) = self.request(room);
                [vec![format!("{outcome:?} {shard}")], sent].concat()
            }
            ["where", room] => vec![self.at(room).unwrap_or("nowhere".into())],
            ["entries"] => vec![self.table.len().to_string()],
            ["look"] => self.sweep(),
            ["idle", seconds] => {
                let sweeps = (0..number(seconds)).step_by(30).flat_map(|_| {
                    self.advance(30);
                    self.sweep()
                });
                sweeps.collect()
            }
            _ => {
                match words {
                    ["after", seconds] => self.advance(number(seconds)),
                    ["expire", seconds] => self.table.set_expire(Some(Duration::from_secs(number(seconds)))),
                    ["move", room, shard] => _ = self.router.pin(self.key(room), &name(shard), self.now).unwrap(),
                    ["down", shard] => self.set_state(shard, ShardState::Down),
                    _ => panic!("{words:?}"),
                }
                vec![]
            }
        };
        outcome.join(", ")
    }
}

/// Each line of `stories.txt` is a step, followed by `=>` and the expected result.
#[test]
fn scenarios_produce_expected_results() {
    for story in include_str!("tests/stories.txt").split("\n\n") {
        let mut all = Fixture::new();
        for line in story.lines().filter(|line| !line.starts_with('#')) {
            let (event, outcome) = line.split_once(" => ").unwrap_or((line, ""));
            let found = all.run_step(&event.split(' ').collect::<Vec<_>>());
            assert_eq!(found, outcome, "{event}\n{story}");
        }
    }
}

/// A room is placed locally before HAProxy's first update reaches the pin table. The result must be the same whether
/// the request notification or a sweep comes first.
#[test]
fn haproxy_wins_race_with_local_placement() {
    for sweep_first in [false, true] {
        let mut all = Fixture::new();
        let key = all.key("room");
        let server = |name: &str| Server { id: None, text: Some(name.into()) };
        // The update arrives, ...
        let update = UpdateIn { key: b"room"[..].into(), server: server("s0"), left: None, truncated: false };
        assert_eq!(all.table.apply_update(&update, all.now), UpdateOutcome::New);
        // ... a request places the room, ...
        let ours = name("s1");
        all.router.pin(key, &ours, all.now).unwrap();
        // ... and only then is HAProxy's pin merged.
        assert_eq!(all.apply_effects(), Vec::<String>::new());
        assert_eq!(all.at("room"), Some("s1".into()), "a local placement outranks HAProxy's pin");
        if sweep_first {
            assert_eq!(all.sweep(), Vec::<String>::new());
        }
        all.table.used(key, &RoomName::new("", "room"), &ours, all.now);
        assert_eq!(all.apply_effects(), Vec::<String>::new(), "no conflicting update is sent to HAProxy");
        assert_eq!(all.at("room"), Some("s0".into()));
    }
}

#[test]
fn late_request_notification_does_not_move_room_back() {
    let mut all = Fixture::new();
    let key = all.key("room");
    let ours = name("s1");
    all.router.pin(key, &ours, all.now).unwrap();
    assert_eq!(all.receive("room", "s0", None).0, UpdateOutcome::Followed);
    all.table.used(key, &RoomName::new("", "room"), &ours, all.now);
    assert_eq!((all.apply_effects(), all.at("room")), (vec![], Some("s0".into())));
}

#[test]
fn learned_pins_still_follow_haproxy_after_restart() {
    let mut all = Fixture::new();
    let shard = name("s1");
    let pin = Pin { shard, epoch: 0, ended: false, created: all.now, decider: DeciderId(9), last_seen: all.now };
    all.router.merge(all.key("room"), pin, all.now);
    assert_eq!(all.receive("room", "s2", Some(10)).0, UpdateOutcome::Followed);
}

#[test]
fn unusable_updates_have_distinct_outcomes() {
    let mut all = Fixture::new();
    assert_eq!(all.receive("room", "web7", None).0, UpdateOutcome::UnknownServer);
    assert!(!all.table.needs_resync());
    all.set_state("s0", ShardState::Draining);
    assert!(all.table.needs_resync(), "the shard set has changed");
    assert!(!all.table.needs_resync(), "reported only once");
    // A resync is still needed if a second unknown server is received after the shards have changed.
    assert_eq!(all.receive("room", "web7", None).0, UpdateOutcome::UnknownServer);
    all.set_state("s0", ShardState::Ready);
    assert_eq!(all.receive("other", "web8", None).0, UpdateOutcome::UnknownServer);
    assert!(all.table.needs_resync(), "web7 may be a shard by now");
    assert_eq!(all.receive("a b", "s1", None).0, UpdateOutcome::Unusable);
    let server = Server { id: None, text: Some("s1".into()) };
    let cut = UpdateIn { key: b"aaaa"[..].into(), server, left: None, truncated: true };
    assert_eq!(all.table.apply_update(&cut, all.now), UpdateOutcome::Unusable);
    for n in 0..10 {
        assert_eq!(all.receive(&format!("room{n}"), "s1", None).0, UpdateOutcome::New);
    }
    assert_eq!(all.receive("one-more", "s1", None).0, UpdateOutcome::Full);
    assert_eq!(all.receive("room3", "s1", None).0, UpdateOutcome::Same);
}

#[test]
fn haproxy_gets_unconfirmed_entries_or_all_on_request() {
    let mut all = Fixture::new();
    all.receive("theirs", "s1", None);
    let (shard, ..) = all.request("ours");
    let sent = |fixture: &Fixture, all| {
        let mut keys: Vec<_> = fixture
            .table
            .updates_for_resync(all, fixture.now)
            .into_iter()
            .map(|update| {
                assert!(update.left.is_some_and(|left| left <= EXPIRE), "{update:?}");
                format!("{} {}", String::from_utf8_lossy(&update.key), update.server.text.unwrap())
            })
            .collect();
        keys.sort();
        keys
    };
    assert_eq!(sent(&all, false), [format!("ours {shard}")]);
    assert_eq!(sent(&all, true), [format!("ours {shard}"), "theirs s1".into()]);
    all.receive("ours", &shard, None);
    assert_eq!(sent(&all, false), Vec::<String>::new(), "HAProxy has confirmed the placement");
}

#[test]
fn entries_without_a_pin_are_reported_until_haproxy_expires_them() {
    let mut fixture = Fixture::new();
    let counters = UpdateIn { key: b"a"[..].into(), server: Server::default(), left: None, truncated: false };
    fixture.table.apply_update(&counters, fixture.now);
    fixture.receive("not a room", "s0", None);
    assert_eq!(fixture.table.unlearned(fixture.now), [""; 0]);

    fixture.table.apply_update(&UpdateIn { truncated: true, ..counters }, fixture.now);
    fixture.receive("standup", "slot7", Some(100));
    for room in 0..11 {
        fixture.receive(&format!("room{room}"), "s0", Some(200));
    }

    for remaining in [&["truncated", "max_rooms", "slot7"][..], &["truncated", "max_rooms"], &["truncated"], &[]] {
        let reported = fixture.table.unlearned(fixture.now);
        assert_eq!(reported.len(), remaining.len(), "{reported:?}");
        assert!(reported.iter().zip(remaining).all(|(text, part)| text.contains(part)), "{reported:?}");
        fixture.advance(100);
    }
}
