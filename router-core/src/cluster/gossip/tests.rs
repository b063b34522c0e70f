use super::*;
use crate::{
    cluster::{ClusterSettings, Input, Node, ReplicaState},
    pin::DeciderId,
    registry::{ProbeKind, RegistrySettings},
    router::{Router, RouterSettings},
    shard::ShardSpec,
};

const START: Timestamp = Timestamp(1_000_000);
const PEER: ReplicaId = ReplicaId(2);

fn name(n: u64) -> ShardName {
    ShardName::new(&format!("s{n}")).unwrap()
}

/// Creates a replica that has `count` shards and is connected to [`PEER`].
fn replica(count: u64) -> Cluster {
    replica_with((0..count).map(name))
}

fn replica_with(shards: impl Iterator<Item = ShardName>) -> Cluster {
    let (ttl, registry) = (Duration::from_secs(600), RegistrySettings::default());
    let router = Router::new(RouterSettings { ttl, max_pins: 10, decider: DeciderId(1), registry, restored_hold: ttl });
    let shards = shards.map(|name| ShardSpec::new(name, ([192, 0, 2, 1], 80).into())).collect();
    router.handle(ShardInput::Discovered { source: "static".into(), shards, hold_down: ttl }, START);
    let node = |id, port| Node { id, address: ([192, 0, 2, 2], port).into(), started: START };
    let settings = ClusterSettings { claim_timeout: Duration::from_secs(1), seed: 1 };
    let mut cluster = Cluster::new(node(ReplicaId(1), 1), Arc::new(router), settings, START);
    cluster.handle(Input::LinkUp(node(PEER, 2)), START);
    cluster
}

#[test]
fn series_of_changes_is_reported_less_often_with_more_shards() {
    for (count, expected) in [(20, vec![0, 10, 20, 30, 40]), (1_000, vec![0, 50])] {
        let mut cluster = replica(count);
        let sends_status = |ms: &u64| {
            let now = START + Duration::from_millis(*ms);
            if *ms < 50 {
                cluster.router.handle(ShardInput::OperatorWeight { shard: name(ms / 10), weight: Some(2) }, now);
            }
            let outputs = cluster.handle(Input::Tick, now);
            outputs.iter().any(|output| matches!(output, Output::Send { message: Message::Status(_), .. }))
        };
        assert_eq!((0..200).step_by(10).filter(sends_status).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn tunnel_counts_of_all_replicas_are_added() {
    let mut cluster = replica(3);
    cluster.handle(Input::Tunnels(vec![(name(0), 1), (name(1), 2)]), START);
    let shards = [(1, 10), (2, 20)].map(|(n, tunnels)| ShardReport { shard: name(n), down: false, tunnels }).into();
    let status = Status { is_continued: false, state: ReplicaState::Ready, shards, overrides: Vec::new() };
    cluster.handle(Input::Received { from: PEER, message: Message::Status(status) }, START);
    assert_eq!(cluster.tunnels_by_shard(), [(name(0), 1), (name(1), 12), (name(2), 20)].into());
}

#[test]
fn status_and_overrides_of_the_most_shards_with_the_longest_names_arrive() {
    let names = || (0..MAX_SHARD_NAMES).map(|n| ShardName::new(&format!("{n:x>253}")).unwrap());
    let (mut sender, mut receiver) = (replica_with(names()), replica(0));

    let passed = |shard| ShardInput::Probed { shard, probe: ProbeKind::Tcp, result: Ok(()) };
    sender.router.set_registry(RegistrySettings::default().with(ProbeKind::Http, None));
    sender.router.handle_all(names().map(passed), START);
    sender.handle(Input::Tunnels(names().map(|name| (name, 1)).collect()), START);
    let drained =
        |shard| ShardOverride { shard, state: Some(ShardState::Draining), weight: Some(2), at: START, by: PEER };
    sender.router.merge_overrides(names().map(drained), START);

    for message in sender.status_messages(START) {
        let message = Message::decode(&message.encode()).unwrap();
        receiver.handle(Input::Received { from: PEER, message }, START);
    }
    assert_eq!(receiver.tunnels_by_shard().len(), MAX_SHARD_NAMES);
    assert_eq!(receiver.router.overrides(), sender.router.overrides());
}
