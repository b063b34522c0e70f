use proxy_config::{ProbeTiming, TcpProbe};
use router_core::{shard::ShardSpec, shard_set::Fitness, time::Timestamp};

use super::*;
use crate::fixtures;

/// The health checks use the published shard set, and a reload can add an agent port.
#[tokio::test]
async fn agent_port_added_by_reload_is_published() {
    let routing = fixtures::routing(&[]);
    let updates = fixtures::updates(&routing);
    let (sender, inbox) = mpsc::channel(4);
    let mut published = updates.watch();
    tokio::spawn(updates.run(inbox, routing.clock));
    for agent_port in [None, Some(6060), None] {
        let shard = ShardSpec { agent_port, ..fixtures::shard("a") };
        sender.send(fixtures::listed(vec![shard])).await.unwrap();
        let updated = published.wait_for(|set| set.by_name("a").is_some_and(|shard| shard.agent_port == agent_port));
        tokio::time::timeout(Duration::from_secs(10), updated).await.expect("published").unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn list_that_marks_a_shard_down_closes_its_tunnels_despite_a_later_list() {
    let routing = fixtures::routing(&[]);
    routing.router.handle_all([fixtures::listed(vec![fixtures::shard("a")])], routing.clock.now());
    let registered = routing.tunnels.register(None, routing.router.shards().by_name("a").unwrap().id);
    let (sender, inbox) = mpsc::channel(4);
    for state in [ShardState::Down, ShardState::Ready] {
        sender.send(fixtures::listed(vec![ShardSpec { state, ..fixtures::shard("a") }])).await.unwrap();
    }
    drop(sender);
    fixtures::updates(&routing).run(inbox, routing.clock).await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert!(registered.tunnel().close_cause().is_some());
}

#[tokio::test(start_paused = true)]
async fn discovery_closes_the_tunnels_of_a_shard_that_only_carried_calls() {
    let routing = fixtures::routing(&["a", "b"]);
    let (router, updates, now) = (&routing.router, fixtures::updates(&routing), routing.clock.now());
    let registered = routing.tunnels.register(None, router.shards().by_name("a").unwrap().id);

    let failing = Fitness::Failing { why: "stopping".into(), ends_calls: false, is_unverified: false };
    router.set_fitness(vec![(fixtures::name("a"), failing)], now);
    let later = now + Duration::from_secs(30);
    updates.publish(&router.handle(ShardInput::Tick, later));
    assert_eq!(router.shards().by_name("a").unwrap().state, ShardState::Down);

    let shards = vec![ShardSpec { state: ShardState::Down, ..fixtures::shard("a") }, fixtures::shard("b")];
    updates.publish(&router.handle(fixtures::listed(shards), later));
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert!(registered.tunnel().close_cause().is_some());
}

/// The clock is paused, so the counts do not depend on the machine's speed.
#[tokio::test(start_paused = true)]
async fn failures_of_many_shards_are_published_in_few_batches() {
    let names: Vec<_> = (0..1_000).map(|n| format!("s{n}")).collect();
    let routing = fixtures::routing(&names.iter().map(String::as_str).collect::<Vec<_>>());
    routing.router.set_registry(RegistrySettings::default().with(ProbeKind::Tcp, Some((1, 1))));
    let updates = fixtures::updates(&routing);
    let (sender, inbox) = mpsc::channel(4);
    let mut published = updates.watch();
    tokio::spawn(updates.run(inbox, routing.clock));
    let mut down_counts = Vec::new();
    for (n, result) in (0..400).map(|n| (n, if n < 200 { Err("refused".into()) } else { Ok(()) })) {
        let shard = fixtures::name(&names[n]);
        sender.send(ShardInput::Probed { shard, probe: ProbeKind::Tcp, result }).await.unwrap();
        tokio::time::sleep(Duration::from_millis(1)).await;
        if published.has_changed().unwrap() {
            let set = published.borrow_and_update();
            down_counts.push(set.iter().filter(|shard| shard.state == ShardState::Down).count());
        }
    }
    assert_eq!((down_counts.first(), down_counts.last()), (Some(&1), Some(&200)), "{down_counts:?}");
    assert!(down_counts.len() <= 10, "{down_counts:?}");
}

#[test]
fn recovery_time_follows_the_check_interval() {
    let with = |interval| {
        let tcp = ProbeTiming { interval, ..ProbeTiming::default() };
        registry_settings(&Probes { tcp: Some(TcpProbe { timing: tcp, port: None }), ..Probes::default() }).recovery
    };
    assert_eq!(with(Duration::from_secs(2)), RegistrySettings::default().recovery);
    assert_eq!(with(Duration::from_secs(3600)), MAX_RECOVERY_DELAY);
}

#[tokio::test]
async fn shard_has_only_the_overrides_that_were_set_after_its_creation() {
    let routing = fixtures::routing(&["a"]);
    let report = forget_earlier_shards(&fixtures::updates(&routing), routing.clock);
    let drain = |at| {
        let state = Some(ShardState::Draining);
        let drain = ShardOverride { shard: fixtures::name("a"), state, weight: Some(0), at, by: ReplicaId(7) };
        routing.router.merge_override(drain, routing.clock.now());
    };
    let takes_rooms = || routing.router.shards().by_name("a").unwrap().takes_rooms();

    drain(Timestamp(1000));
    report(vec![(fixtures::name("a"), Timestamp(2000))]);
    assert!(takes_rooms());

    drain(Timestamp(1500));
    assert!(takes_rooms(), "another replica may still have the old override");

    drain(Timestamp(3000));
    report(vec![(fixtures::name("a"), Timestamp(2000))]);
    assert!(!takes_rooms());
}

#[tokio::test]
async fn new_shard_does_not_inherit_the_failed_checks_of_an_unlisted_namesake() {
    let routing = fixtures::routing(&[]);
    let report = forget_earlier_shards(&fixtures::updates(&routing), routing.clock);
    let handle = |input| routing.router.handle(input, routing.clock.now());
    let list =
        |shards| handle(ShardInput::Discovered { source: "k".into(), shards, hold_down: Duration::from_secs(30) });
    let takes_rooms = || routing.router.shards().by_name("a").unwrap().takes_rooms();

    for (created, is_new) in [(1000, true), (1000, false), (2000, true)] {
        report(vec![(fixtures::name("a"), Timestamp(created))]);
        list(vec![fixtures::shard("a")]);
        assert_eq!(takes_rooms(), is_new, "created at {created}");

        for _ in 0..3 {
            handle(ShardInput::Probed { shard: fixtures::name("a"), probe: ProbeKind::Tcp, result: Err("x".into()) });
        }
        list(Vec::new());
    }
}
