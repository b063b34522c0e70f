//! Tests a cluster in which some replicas run the last release.

use std::{collections::BTreeMap, env, path::PathBuf, time::Duration};

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use crate::support::{
    cluster::{ReplicaConfig, TestCluster},
    proxy::rooms,
    until,
};

/// The shards that served each room, in order and without repetitions.
type History = BTreeMap<String, Vec<String>>;

/// Requests every room from every replica at the same time, and returns the number of failed requests.
async fn request_all(cluster: &TestCluster, history: &mut History) -> usize {
    let requests = history.keys().flat_map(|room| cluster.replicas.iter().map(move |replica| (room.clone(), replica)));
    let responses = requests.map(async |(room, replica)| {
        let response = replica.proxy.get(&format!("/http-bind?room={room}")).await;
        (room, response.shard.filter(|_| response.status == 200))
    });
    let mut failed = 0;
    for (room, shard) in join_all(responses).await {
        let shards = history.entry(room).or_default();
        failed += usize::from(shard.is_none());
        shards.extend(shard);
        shards.dedup();
    }
    failed
}

async fn until_state(cluster: &TestCluster, state: &str) {
    join_all(cluster.replicas.iter().map(|replica| replica.proxy.until_state("s0", state))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of a release: make released-mesh"]
async fn mixed_mesh_agrees_while_a_shard_fails_and_returns() {
    let released = PathBuf::from(env::var_os("ROOMPIN_RELEASED").expect("the path of a release's binary"));
    for (old_replicas, outage) in [(1, 2), (2, 2), (1, 9), (2, 9)] {
        let mut cluster = TestCluster::new(3).await;
        let configure = |n, config: &mut ReplicaConfig| {
            config.probes = "probes: {http: {path: /http-bind}}\n";
            if n < old_replicas {
                config.program.clone_from(&released);
            }
        };
        cluster.start_replicas(3, configure).await;
        let mut history: History = rooms("mixed", 45).into_iter().map(|room| (room, Vec::new())).collect();
        assert_eq!(request_all(&cluster, &mut history).await, 0);
        assert!(cluster.proxy(2).shard("s0").await["participants"].is_null(), "the release reports no participants");

        cluster.shards[0].set_prosody(false);
        let failed = Instant::now();
        until_state(&cluster, "down").await;
        let mut returned = false;
        let restore = async {
            sleep(Duration::from_secs(outage).saturating_sub(failed.elapsed())).await;
            cluster.shards[0].set_prosody(true);
            until_state(&cluster, "ready").await;
        };
        let mut restore = Box::pin(restore);
        while !returned {
            let mut round = Box::pin(request_all(&cluster, &mut history));
            tokio::select! {
                _ = &mut round => {}
                () = &mut restore => {
                    round.await;
                    returned = true;
                }
            }
        }
        drop(restore);
        assert_eq!(request_all(&cluster, &mut history).await, 0);

        // A room either stays on its shard, or leaves the failed shard exactly once and on all replicas together.
        let moved = history.values().filter(|shards| shards.len() > 1).count();
        for (room, shards) in &history {
            assert!(shards.len() == 1 || (shards.len() == 2 && shards[0] == "s0"), "{room}: {shards:?}");
            assert!(outage < 9 || shards.last().unwrap() != "s0", "{room} did not leave the failed shard");
        }
        assert!(outage < 9 || moved > 0);
        until("all replicas have the same pins", async || {
            let tables = join_all(cluster.replicas.iter().map(|replica| replica.proxy.pins())).await;
            tables[0].len() == history.len() && tables.iter().all(|table| *table == tables[0])
        })
        .await;
        assert_eq!(cluster.sum("roompin_conflicts_total", "").await, 0.0);

        // The release skips the history and the requests for a room's participants.
        assert_eq!(cluster.proxy(2).json("/v1/explain?room=mixed0").await["silent_replicas"], old_replicas);
        assert_eq!(cluster.sum("roompin_mesh_undecodable_total", "").await, 0.0);
        println!("{old_replicas} of 3 replicas old, outage of {outage} s: {moved} of 45 rooms moved");
    }
}
