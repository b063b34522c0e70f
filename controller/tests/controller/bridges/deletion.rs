//! Tests of bridges whose pods an operator deletes, and of the update that adds a preStop hook to bridge pods.

use controller_api::{Phase, ShardState};
use kube::api::DeleteParams;

use crate::support::{MINUTE, TestController};

#[tokio::test(start_paused = true)]
async fn shard_keeps_its_rooms_and_gets_no_new_ones_while_its_only_bridge_terminates() {
    let (shard, bridge, replacement) = ("jitsi-sample-0", "jitsi-sample-0-jvb-0", "jitsi-sample-0-jvb-1");
    let kit = TestController::sample().await;
    kit.scale(2).await;
    kit.wait_ready(2).await;
    kit.set_conferences(shard, 1);
    kit.conferences.set_bridges(shard, 1);
    kit.instances.set(bridge, |bridge| bridge.participants = 2);
    kit.nodes().stops_after("jvb", 60 * MINUTE);
    kit.nodes().set_ready(replacement, false);
    kit.pods().delete(bridge, &DeleteParams::default()).await.unwrap();

    kit.wait_for_phase(shard, Phase::Degraded).await;
    tokio::time::sleep(3 * MINUTE).await;
    let status = kit.shards().get(shard).await.unwrap().status.unwrap();
    assert_eq!(status.state, Some(ShardState::Draining));
    assert_eq!(status.waiting_for.unwrap(), "a bridge to be ready (1 bridge shutting down; no pod is ready yet)");
    kit.nodes().set_ready(replacement, true);
    kit.conferences.set_bridges(shard, 2);
    kit.wait_for_phase(shard, Phase::Ready).await;
    assert_eq!(kit.interrupted(), Vec::<String>::new());
}
