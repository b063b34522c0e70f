mod batch;
mod model;
mod newcomers;
mod pages;
mod slow;
mod sources;

use std::time::Duration;

use super::*;
use crate::{
    agent_check,
    shard::{
        ShardSpec,
        ShardState::{self, Down, Draining, Ready},
    },
    testing::name,
};

fn spec(shard: &str, port: u16) -> ShardSpec {
    ShardSpec { weight: 10, agent_port: Some(6060), ..ShardSpec::new(name(shard), ([127, 0, 0, 1], port).into()) }
}

const HOLD_DOWN: Duration = Duration::from_secs(30);
const SECOND: u64 = 1000;

struct Fixture {
    registry: Registry,
    now: u64,
}

impl Fixture {
    fn new() -> Self {
        let settings =
            RegistrySettings { counts: [Some((2, 2)), Some((2, 2)), Some((1, 1))], ..RegistrySettings::default() };
        Self { registry: Registry::new(settings), now: 1000 }
    }

    fn with(shards: &[&str]) -> Self {
        let mut fixture = Self::new();
        fixture.list("dns", &shards.iter().map(|s| spec(s, 80)).collect::<Vec<_>>());
        fixture
    }

    fn input(&mut self, input: ShardInput) -> Vec<ShardEvent> {
        self.registry.handle(input, Timestamp(self.now))
    }

    fn list(&mut self, source: &str, shards: &[ShardSpec]) -> Vec<ShardEvent> {
        self.input(ShardInput::Discovered { source: source.into(), shards: shards.to_vec(), hold_down: HOLD_DOWN })
    }

    fn probe(&mut self, shard: &str, probe: ProbeKind, ok: bool) -> Vec<ShardEvent> {
        let result = if ok { Ok(()) } else { Err("connection refused".into()) };
        self.input(ShardInput::Probed { shard: name(shard), probe, result })
    }

    /// Fails the health check often enough to mark the shard as down.
    fn fail(&mut self, shard: &str, probe: ProbeKind) {
        for _ in 0..3 {
            self.probe(shard, probe, false);
        }
    }

    fn agent(&mut self, shard: &str, line: &str) -> Vec<ShardEvent> {
        let reply = agent_check::parse(line.as_bytes()).unwrap();
        self.input(ShardInput::Agent { shard: name(shard), reply })
    }

    fn operator(&mut self, shard: &str, state: Option<ShardState>) -> Vec<ShardEvent> {
        self.input(ShardInput::Operator { shard: name(shard), state })
    }

    fn shard(&self, shard: &str) -> Shard {
        self.registry.view().by_name(shard).unwrap().clone()
    }

    fn state(&self, shard: &str) -> ShardState {
        self.shard(shard).state
    }
}

#[test]
fn discovered_shards_appear_in_view() {
    let mut fixture = Fixture::new();
    let events = fixture.list("dns", &[spec("b", 80), spec("a", 80)]);
    assert_eq!(events, [ShardEvent::Added(name("a")), ShardEvent::Added(name("b"))]);
    let view = fixture.registry.view();
    assert_eq!(view.iter().map(|s| s.name.as_str()).collect::<Vec<_>>(), ["a", "b"]);
    let a = view.by_name("a").unwrap();
    assert_eq!(view.get(a.id), Some(a));
    assert_eq!((a.state, a.weight, a.present, &*a.source), (Ready, 1000, true, "dns"));
    assert!(view.by_name("c").is_none() && view.get(ShardId(9)).is_none());
    assert_eq!(fixture.list("dns", &[spec("b", 80), spec("a", 80)]), []);
}

#[test]
fn one_incomplete_list_removes_no_shard() {
    let mut fixture = Fixture::with(&["a", "b"]);
    fixture.now += 3600 * SECOND;
    assert_eq!(fixture.list("dns", &[spec("a", 80)]), []);
    let b = fixture.shard("b");
    assert!(b.takes_rooms() && !b.present);
    fixture.now += 29 * SECOND;
    assert_eq!(fixture.input(ShardInput::Tick), []);
    assert_eq!(fixture.list("dns", &[spec("a", 80), spec("b", 80)]), []);
    fixture.now += 60 * SECOND;
    assert_eq!(fixture.input(ShardInput::Tick), []);
    assert!(fixture.shard("b").present);
}

#[test]
fn unlisted_shard_is_removed_after_hold_down() {
    let mut fixture = Fixture::with(&["a", "b"]);
    fixture.list("dns", &[spec("a", 80)]);
    fixture.now += 20 * SECOND;
    // Later lists do not extend the hold-down, whether they omit the shard or list it without an address.
    let empty = ShardSpec { addresses: vec![], ..spec("b", 80) };
    assert_eq!(fixture.list("dns", &[spec("a", 80), empty]), []);
    fixture.now += 10 * SECOND;
    let id = fixture.shard("b").id;
    assert_eq!(fixture.input(ShardInput::Tick), [ShardEvent::Gone(name("b"))]);
    let view = fixture.registry.view();
    assert_eq!((view.get(id), view.name(id)), (None, Some(&name("b"))));
    fixture.list("dns", &[spec("b", 80)]);
    assert_eq!(fixture.shard("b").id, id, "a name keeps its identifier");
}

#[test]
fn unlisted_shard_is_removed_immediately_without_hold_down() {
    let mut fixture = Fixture::with(&["a", "b"]);
    let (source, shards) = ("dns".into(), vec![spec("a", 80)]);
    let events = fixture.input(ShardInput::Discovered { source, shards, hold_down: Duration::ZERO });
    assert_eq!(events, [ShardEvent::Gone(name("b"))]);
}

#[test]
fn addresses_and_weights_change_in_place() {
    let mut fixture = Fixture::with(&["a"]);
    let id = fixture.shard("a").id;
    assert_eq!(fixture.list("dns", &[spec("a", 81)]), [ShardEvent::Readdressed(name("a"))]);
    let events = fixture.list("dns", &[ShardSpec { weight: 20, ..spec("a", 81) }]);
    assert_eq!(events, [ShardEvent::Reweighted { shard: name("a"), from: 1000, to: 2000 }]);
    assert_eq!(fixture.shard("a").id, id);
}

#[test]
fn source_cannot_change_shards_of_another_source() {
    let mut fixture = Fixture::with(&["a"]);
    let refused = fixture.list("static", &[spec("a", 99), spec("b", 99), spec("b", 98)]);
    assert_eq!(refused.len(), 3);
    assert!(matches!(&refused[0], ShardEvent::Refused { shard, .. } if *shard == name("a")));
    assert!(matches!(&refused[1], ShardEvent::Refused { shard, .. } if *shard == name("b")));
    assert_eq!(fixture.shard("a").addresses[0].port(), 80);
    assert_eq!(fixture.shard("b").addresses[0].port(), 99);
    assert_eq!(fixture.list("static", &[spec("a", 99), spec("b", 99), spec("b", 98)]), [], "reported once");
    // One source's list does not affect another source's shards. When a source that is no longer configured drops a
    // shard, the other takes it over immediately, because that source may never send another list.
    assert_eq!(fixture.list("dns", &[]), [ShardEvent::Readdressed(name("a"))]);
    assert!(fixture.shard("b").present && fixture.shard("a").present);
    assert_eq!(fixture.list("static", &[spec("a", 99), spec("b", 99)]), []);
    assert_eq!(&*fixture.shard("a").source, "static");
}

#[test]
fn unreachable_agent_changes_nothing() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.agent("a", "drain");
    for _ in 0..10 {
        assert_eq!(fixture.probe("a", ProbeKind::Agent, false), []);
    }
    assert_eq!(fixture.state("a"), Draining);
}

#[test]
fn removing_agent_discards_its_reports() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.agent("a", "down maint 0%");
    fixture.list("dns", &[ShardSpec { agent_port: None, ..spec("a", 80) }]);
    assert_eq!((fixture.state("a"), fixture.shard("a").agent), (Ready, None));
    fixture.agent("a", "drain");
    assert_eq!((fixture.state("a"), fixture.shard("a").agent), (Ready, None), "late reply is ignored");
}

#[test]
fn override_survives_shard_removal() {
    let mut fixture = Fixture::with(&["a"]);
    assert_eq!(fixture.operator("a", Some(Draining)).len(), 1);
    fixture.list("dns", &[]);
    fixture.now += 30 * SECOND;
    assert_eq!(fixture.input(ShardInput::Tick), [ShardEvent::Gone(name("a"))]);
    let events = fixture.list("dns", &[spec("a", 80)]);
    assert!(matches!(&events[..], [ShardEvent::Added(_), ShardEvent::Changed { to: Draining, .. }]));
    fixture.operator("a", None);
    assert_eq!(fixture.state("a"), Ready);
    assert!(matches!(&fixture.operator("x", Some(Down))[..], [ShardEvent::Refused { .. }]));
}

#[test]
fn why_lists_all_reasons_for_strictest_state() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.operator("a", Some(Draining));
    fixture.agent("a", "drain");
    assert_eq!(fixture.shard("a").why, "set to draining by an operator; its agent reports drain");
    fixture.operator("a", Some(Down));
    assert_eq!(fixture.shard("a").why, "set to down by an operator");
    fixture.operator("a", None);
    fixture.agent("a", "fail#no focus");
    assert_eq!(fixture.shard("a").why, "its agent reports down: no focus");
}

#[test]
fn input_for_unknown_shard_is_ignored() {
    let mut fixture = Fixture::with(&["a"]);
    assert_eq!(fixture.probe("x", ProbeKind::Tcp, false), []);
    assert_eq!(fixture.agent("x", "down"), []);
    assert_eq!(fixture.registry.view().len(), 1);
}

#[test]
fn new_thresholds_apply_from_next_check() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.probe("a", ProbeKind::Tcp, true);
    let counts = |tcp| RegistrySettings::default().with(ProbeKind::Tcp, tcp);
    assert_eq!(fixture.registry.set_settings(counts(Some((3, 1)))), []);
    fixture.probe("a", ProbeKind::Tcp, false);
    assert_eq!(fixture.state("a"), Down, "one failure reaches the new threshold");
    fixture.probe("a", ProbeKind::Tcp, true);
    assert_eq!(fixture.registry.set_settings(counts(Some((1, 1)))), [], "the verdict stays");
    assert_eq!(fixture.state("a"), Down);
    fixture.probe("a", ProbeKind::Tcp, true);
    assert_eq!(fixture.state("a"), Ready);
    // The new thresholds also apply to a shard that is discovered later.
    fixture.list("dns", &[spec("a", 80), spec("b", 81)]);
    fixture.probe("b", ProbeKind::Tcp, true);
    fixture.probe("b", ProbeKind::Tcp, false);
    assert_eq!(fixture.state("b"), Down);
}

#[test]
fn disabled_check_no_longer_affects_state() {
    let mut fixture = Fixture::with(&["a"]);
    fixture.fail("a", ProbeKind::Tcp);
    fixture.agent("a", "maint 10%");
    assert_eq!((fixture.state("a"), fixture.shard("a").weight), (Down, 100));
    let events = fixture
        .registry
        .set_settings(RegistrySettings::default().with(ProbeKind::Tcp, None).with(ProbeKind::Agent, None));
    assert!(
        matches!(events.as_slice(), [ShardEvent::Reweighted { .. }, ShardEvent::Changed { to: Ready, .. }]),
        "{events:?}"
    );
    assert_eq!((fixture.shard("a").health, fixture.shard("a").agent), (Ready, None));
    // Late results are ignored.
    assert_eq!(fixture.probe("a", ProbeKind::Tcp, false), []);
    assert_eq!(fixture.agent("a", "down"), []);
    assert_eq!(fixture.state("a"), Ready);
    // A re-enabled check starts without history.
    fixture.registry.set_settings(RegistrySettings::default());
    assert_eq!(fixture.state("a"), Ready);
    fixture.fail("a", ProbeKind::Tcp);
    assert_eq!(fixture.state("a"), Down);
}

/// One lost packet after a restart must not move a room (invariant 3), and a replica must not vote on a shard that it
/// has not checked.
#[test]
fn new_shard_is_up_without_vote_until_checks_have_verdict() {
    let mut fixture = Fixture::with(&["a"]);
    assert_eq!((fixture.state("a"), fixture.local_vote("a")), (Ready, None));
    fixture.probe("a", ProbeKind::Tcp, true);
    assert_eq!(fixture.local_vote("a"), None, "the HTTP check has no result yet");
    fixture.probe("a", ProbeKind::Http, false);
    assert_eq!((fixture.state("a"), fixture.local_vote("a")), (Ready, None), "one failure of two");
    fixture.probe("a", ProbeKind::Http, true);
    assert_eq!((fixture.state("a"), fixture.local_vote("a")), (Ready, Some(false)));
    let mut fixture = Fixture::with(&["a"]);
    fixture.fail("a", ProbeKind::Http);
    assert_eq!((fixture.state("a"), fixture.local_vote("a")), (Down, Some(true)), "one failing check is enough");
}
