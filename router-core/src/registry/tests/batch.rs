//! Tests that skipping and sharing rebuilds of the view changes no result.

use proptest::prelude::*;

use super::*;

const SHARDS: [&str; 3] = ["a", "b", "c"];

fn check(shard: &str, failure: Option<Sign>) -> ShardInput {
    let result = failure.map_or(Ok(()), |sign| Err(ProbeFailure { why: "failed".into(), sign }));
    ShardInput::Probed { shard: name(shard), probe: ProbeKind::Tcp, result }
}

#[test]
fn inputs_that_change_nothing_do_not_rebuild_the_view() {
    let mut fixture = Fixture::with(&SHARDS);
    fixture.fail("b", ProbeKind::Tcp);
    fixture.agent("a", "up 50%\n");
    fixture.operator("c", Some(Draining));
    let view = fixture.registry.view();
    // A rebuild would reveal this change, which bypasses the inputs.
    fixture.registry.votes.insert(name("c"), Votes { down: 2, voters: 2 });
    fixture.now += 3600 * SECOND;
    for (shard, ok) in [("a", true), ("a", false), ("b", false), ("b", true), ("unknown", false)] {
        fixture.probe(shard, ProbeKind::Tcp, ok);
    }
    fixture.agent("a", "up 50%\n");
    fixture.input(ShardInput::Diagnosed { shard: name("a"), diagnosis: None });
    fixture.list("dns", &SHARDS.map(|shard| spec(shard, 80)));
    fixture.list("empty", &[]);
    fixture.input(ShardInput::Tick);
    fixture.registry.merge_overrides(fixture.registry.overrides(), Timestamp(fixture.now));
    assert!(Arc::ptr_eq(&view, &fixture.registry.view()));
    fixture.probe("b", ProbeKind::Tcp, true);
    assert_eq!(SHARDS.map(|shard| fixture.state(shard)), [Ready, Ready, Down]);
}

#[test]
fn shards_that_time_out_together_go_down_except_for_the_last() {
    let names: Vec<_> = (0..2_000).map(|n| format!("s{n:04}")).collect();
    let mut fixture = Fixture::with(&names.iter().map(String::as_str).collect::<Vec<_>>());
    let timeouts = names.iter().chain(&names).map(|shard| check(shard, Some(Sign::Silent)));
    assert_eq!(fixture.registry.handle_all(timeouts, Timestamp(fixture.now)).len(), 1_999);
    assert_eq!((fixture.state("s1998"), fixture.state("s1999")), (Down, Ready));
}

fn check_results() -> impl Strategy<Value = ShardInput> {
    let shard = || prop::sample::select(&SHARDS[..]);
    let failure = prop::sample::select(vec![None, Some(Sign::Down), Some(Sign::Silent)]);
    let line = prop::sample::select(vec!["up ready\n", "down\n", "drain\n"]);
    prop_oneof![
        3 => (shard(), failure).prop_map(|(shard, failure)| check(shard, failure)),
        1 => (shard(), line).prop_map(|(shard, line)| {
            ShardInput::Agent { shard: name(shard), reply: agent_check::parse(line.as_bytes()).unwrap() }
        }),
    ]
}

fn other_inputs() -> impl Strategy<Value = ShardInput> {
    let some_shards = || prop::sample::subsequence(&SHARDS[..], 0..=3);
    prop_oneof![
        Just(ShardInput::Tick),
        (prop::sample::select(vec!["dns", "static"]), some_shards()).prop_map(|(source, shards)| {
            let shards = shards.into_iter().map(|shard| spec(shard, 80)).collect();
            ShardInput::Discovered { source: source.into(), shards, hold_down: HOLD_DOWN }
        }),
        (some_shards(), 0u32..=2, 1u32..=3).prop_map(|(shards, down, replicas)| {
            let votes = shards.into_iter().map(|shard| (name(shard), Votes { down, voters: 2 })).collect();
            ShardInput::Voted { votes, replicas }
        }),
    ]
}

proptest! {
    #[test]
    fn batches_give_the_same_view_as_a_rebuild_after_every_input(
        rounds in prop::collection::vec((0u64..40, other_inputs(), prop::collection::vec(check_results(), 0..12)), 1..20),
    ) {
        let settings = RegistrySettings { counts: [Some((1, 1)); 3], grace: HOLD_DOWN, ..RegistrySettings::default() };
        let (mut batched, mut eager, mut now) = (Registry::new(settings), Registry::new(settings), Timestamp(1));
        for (seconds, first, results) in rounds {
            now = now + Duration::from_secs(seconds);
            // The first input ends any wait that has timed out, before the results are evaluated.
            batched.handle(first.clone(), now);
            batched.handle_all(results.clone(), now);
            for input in [first].into_iter().chain(results) {
                eager.sources.lists.values_mut().for_each(|list| list.push(spec("never-repeated", 80)));
                eager.next_refresh = Timestamp(0);
                eager.handle(input, now);
            }
            prop_assert_eq!(batched.view.iter().as_slice(), eager.view.iter().as_slice());
        }
    }
}
