//! Rooms stay on a failing shard for the grace period.

use super::{votes::probe, *};
use crate::{
    agent_check::{AgentAdmin, AgentHealth, AgentReply},
    registry::Votes,
};

const GRACE: Duration = Duration::from_secs(5);
const INSTANT: Duration = Duration::from_millis(1);

/// Creates shards `a` and `b`, with room 1 on `a`.
fn fixture() -> Fixture {
    let fixture = Fixture::new(&["a", "b"]);
    fixture
        .router
        .set_registry(RegistrySettings { grace: GRACE, ..RegistrySettings::default() }.with(ProbeKind::Http, None));
    fixture.list_all(specs(ShardState::Ready));
    fixture.router.pin(key(1), &name("a"), fixture.now).unwrap();
    fixture
}

fn specs(state_of_a: ShardState) -> Vec<ShardSpec> {
    let spec = |shard| ShardSpec { agent_port: Some(6060), ..ShardSpec::new(name(shard), ([127, 0, 0, 1], 80).into()) };
    vec![ShardSpec { state: state_of_a, ..spec("a") }, spec("b")]
}

fn agent(fixture: &Fixture, reply: AgentReply) {
    fixture.router.handle(ShardInput::Agent { shard: name("a"), reply }, fixture.now);
}

/// The sources that report the health of `a`: this replica's checks, the cluster's majority, and the shard's agent.
const HEALTH_SOURCES: [fn(&Fixture, bool); 3] = [
    |fixture, up| probe(fixture, "a", up),
    |fixture, up| {
        probe(fixture, "a", false);
        let votes = vec![(name("a"), Votes { down: if up { 1 } else { 2 }, voters: 3 })];
        fixture.router.handle(ShardInput::Voted { votes, replicas: 3 }, fixture.now);
    },
    |fixture, up| {
        let health = if up { AgentHealth::Up } else { AgentHealth::Down { reason: None } };
        agent(fixture, AgentReply { health: Some(health), ..AgentReply::default() });
    },
];

#[test]
fn failing_shard_gets_no_new_rooms_and_loses_its_rooms_after_the_grace_period() {
    for report in HEALTH_SOURCES {
        let mut fixture = fixture();
        let (a, b) = (fixture.id("a"), fixture.id("b"));
        report(&fixture, false);
        assert!((10..40).all(|room| fixture.decide(room).shard == b));
        fixture.advance(GRACE - INSTANT);
        report(&fixture, false);
        assert_eq!(fixture.router.decide(key(1), fixture.now, &[], None), Err(Refusal::Awaited));
        assert_eq!(fixture.router.choose(key(1), fixture.now, None), Err(Refusal::Awaited));
        assert_eq!(fixture.router.preview(key(1), fixture.now, || None), Some(a));
        fixture.advance(INSTANT);
        assert_eq!(fixture.decide(1), Decision { shard: b, outcome: PinEffect::Moved { from: a } });
    }
}

#[test]
fn every_outage_has_its_own_grace_period() {
    for report in HEALTH_SOURCES {
        let mut fixture = fixture();
        for _ in 0..3 {
            report(&fixture, false);
            fixture.advance(GRACE - INSTANT);
            assert_eq!(fixture.route(1), Route::Awaited(fixture.id("a")));
            report(&fixture, true);
            assert_eq!(fixture.route(1), Route::Pinned(fixture.id("a")));
        }
    }
}

#[test]
fn shard_that_is_set_down_loses_its_rooms_at_once() {
    let commands: [fn(&Fixture); 3] = [
        |fixture| fixture.operator(fixture.id("a"), ShardState::Down),
        |fixture| _ = fixture.list_all(specs(ShardState::Down)),
        |fixture| agent(fixture, AgentReply { admin: Some(AgentAdmin::Maint), ..AgentReply::default() }),
    ];
    for set_down in commands {
        for healthy in [true, false] {
            let fixture = fixture();
            probe(&fixture, "a", healthy);
            set_down(&fixture);
            assert_eq!(fixture.route(1), Route::Lost(fixture.id("a")));
        }
    }
}
