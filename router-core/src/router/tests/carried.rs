//! The next process continues with the timers and the check results of the previous one.

use super::*;
use crate::{
    agent_check,
    registry::{Diagnosis, ProbeFailure, Sign},
    replica::ReplicaId,
};

/// Difference between the clocks of the two processes, in milliseconds.
const OFFSET: u64 = 3_600_000;

fn start(now: Timestamp) -> Fixture {
    let settings = RegistrySettings { grace: Duration::from_secs(8), ..RegistrySettings::default() };
    let mut fixture = Fixture::new(&[]);
    fixture.now = now;
    fixture.router.set_registry(settings);

    let spec = |shard| ShardSpec { agent_port: Some(6060), ..ShardSpec::new(name(shard), ([127, 0, 0, 1], 80).into()) };
    fixture.list_all(vec![spec("a"), spec("b")]);
    fixture.router.pin(key(1), &name("a"), now).unwrap();
    fixture
}

fn failure(sign: Sign) -> ShardInput {
    ShardInput::Probed { shard: name("a"), probe: ProbeKind::Http, result: Err(ProbeFailure { why: "x".into(), sign }) }
}

fn agent(line: &str) -> ShardInput {
    ShardInput::Agent { shard: name("a"), reply: agent_check::parse(line.as_bytes()).unwrap() }
}

fn diagnosed(is_wrong: bool) -> ShardInput {
    let diagnosis = is_wrong.then(|| Diagnosis { advice: "enable TLS".into(), is_fatal: true });
    ShardInput::Diagnosed { shard: name("a"), diagnosis }
}

fn hand_over(old: &Fixture, new: &Fixture) {
    let encoded = serde_json::to_string(&old.router.export(|time| time)).unwrap();
    new.router.import(serde_json::from_str(&encoded).unwrap(), |time| Timestamp(time.0 + OFFSET), new.now);
}

/// Advances the clock by a second, and returns what requests and operators see.
fn step(fixture: &mut Fixture, input: &ShardInput) -> (Route, ShardState, u32, String) {
    fixture.now = fixture.now + Duration::from_secs(1);
    fixture.router.handle_all([input.clone(), ShardInput::Tick], fixture.now);

    let shard = fixture.router.shards().by_name("a").cloned().unwrap();
    (fixture.router.peek(key(1), fixture.now), shard.state, shard.weight, shard.why)
}

#[test]
fn upgrade_at_any_moment_changes_neither_a_state_nor_a_deadline() {
    let success = ShardInput::Probed { shard: name("a"), probe: ProbeKind::Http, result: Ok(()) };
    let histories = [
        vec![(failure(Sign::Down), 15), (success.clone(), 5)],
        vec![(failure(Sign::Slow), 45)],
        vec![(failure(Sign::Slow), 5), (success, 25)],
        vec![(agent("drain 50%"), 1), (ShardInput::Tick, 3), (agent("down"), 1), (ShardInput::Tick, 10)],
        vec![(diagnosed(true), 1), (ShardInput::Tick, 10), (diagnosed(false), 1)],
    ];

    for history in histories {
        let inputs: Vec<_> = history.into_iter().flat_map(|(input, times)| vec![input; times]).collect();

        for upgrade_at in 0..inputs.len() {
            let mut old = start(Timestamp(1_000_000));
            inputs[..upgrade_at].iter().for_each(|input| _ = step(&mut old, input));

            let mut new = start(Timestamp(old.now.0 + OFFSET));
            hand_over(&old, &new);

            for input in &inputs[upgrade_at..] {
                assert_eq!(step(&mut new, input), step(&mut old, input), "upgrade after {:?}", &inputs[..upgrade_at]);
            }
        }
    }
}

#[test]
fn upgrade_that_corrects_a_setting_discards_its_diagnosis() {
    let mut old = start(Timestamp(1_000_000));
    assert_eq!(step(&mut old, &diagnosed(true)).1, ShardState::Down);

    let mut new = start(Timestamp(old.now.0 + OFFSET));
    step(&mut new, &diagnosed(false));
    hand_over(&old, &new);

    assert_eq!(step(&mut new, &ShardInput::Tick).1, ShardState::Ready);
}

#[test]
fn calls_without_a_local_tunnel_count_for_as_long_as_without_an_upgrade() {
    let has_call = |fixture: &Fixture| {
        let shards = fixture.router.shards();
        fixture.router.has_call(key(1), shards.by_name("a").unwrap(), fixture.now)
    };

    for is_bosh in [true, false] {
        let mut old = start(Timestamp(1_000_000));
        let shard = old.router.shards().by_name("a").unwrap().id;
        if is_bosh {
            old.router.bosh_responded(key(1), shard, Some(7), old.now);
        } else {
            old.router.record_call(key(1), shard, ReplicaId(7), old.now);
        }

        let mut new = start(Timestamp(old.now.0 + OFFSET));
        hand_over(&old, &new);
        assert!(has_call(&new));

        for _ in 0..70 {
            for fixture in [&mut old, &mut new] {
                fixture.now = fixture.now + Duration::from_secs(1);
                fixture.router.calls.expire(fixture.now);
            }
            assert_eq!(has_call(&new), has_call(&old), "BOSH: {is_bosh}");
        }
        assert!(!has_call(&new));
    }
}
