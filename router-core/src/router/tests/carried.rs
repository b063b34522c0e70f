//! The next process continues with the timers and the check results of the previous one.

use super::*;
use crate::{
    agent_check,
    registry::{ProbeFailure, Sign},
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

/// Advances the clock by a second, and returns what requests and operators see.
fn step(fixture: &mut Fixture, input: &ShardInput) -> (Route, ShardState, u32, String) {
    fixture.now = fixture.now + Duration::from_secs(1);
    fixture.router.handle_all([input.clone(), ShardInput::Tick], fixture.now);

    let shard = fixture.router.shards().by_name("a").cloned().unwrap();
    (fixture.router.look(key(1), fixture.now), shard.state, shard.weight, shard.why)
}

#[test]
fn upgrade_at_any_moment_changes_neither_a_state_nor_a_deadline() {
    let success = ShardInput::Probed { shard: name("a"), probe: ProbeKind::Http, result: Ok(()) };
    let histories = [
        vec![(failure(Sign::Down), 15), (success.clone(), 5)],
        vec![(failure(Sign::Slow), 45)],
        vec![(failure(Sign::Slow), 5), (success, 25)],
        vec![(agent("drain 50%"), 1), (ShardInput::Tick, 3), (agent("down"), 1), (ShardInput::Tick, 10)],
    ];

    for history in histories {
        let inputs: Vec<_> = history.into_iter().flat_map(|(input, times)| vec![input; times]).collect();

        for upgrade_at in 0..inputs.len() {
            let mut old = start(Timestamp(1_000_000));
            inputs[..upgrade_at].iter().for_each(|input| _ = step(&mut old, input));

            let mut new = start(Timestamp(old.now.0 + OFFSET));
            let encoded = serde_json::to_string(&old.router.export(|time| time)).unwrap();
            new.router.import(serde_json::from_str(&encoded).unwrap(), |time| Timestamp(time.0 + OFFSET), new.now);

            for input in &inputs[upgrade_at..] {
                assert_eq!(step(&mut new, input), step(&mut old, input), "upgrade after {:?}", &inputs[..upgrade_at]);
            }
        }
    }
}
