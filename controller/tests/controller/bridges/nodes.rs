//! Lost nodes, and a controller without permission to read nodes.

use std::time::Duration;

use controller_api::Phase;
use k8s_openapi::api::apps::v1::DaemonSet;
use serde_json::json;
use testkit::{Fault, MERGE};

use crate::support::{TestController, groups::ShardFixture};

#[tokio::test(start_paused = true)]
async fn bridge_on_deleted_node_is_replaced() {
    // A shard that has lost its signalling gets no bridges, so that runs on another node.
    let kit = TestController::start().await.with_leader().await;
    let last = json!({"nodeSelector": {"kubernetes.io/hostname": format!("{}-c", kit.namespace())}});
    let spec = json!({"jvb": {"strategy": {"replicas": 2}}, "web": last, "prosody": last, "jicofo": last});
    let fixture = ShardFixture::on(kit, spec).await;
    fixture.wait_active(&["alone-jvb-0", "alone-jvb-1"]).await;

    let lost = fixture.pod("alone-jvb-0").await.metadata.uid;
    let node = fixture.node_of("alone-jvb-0").await;
    fixture.nodes().disconnect(&node);
    fixture.instances.set("alone-jvb-0", |one| one.unresponsive = true);
    fixture.api().delete(&format!("/api/v1/nodes/{node}")).await.ok();
    fixture
        .eventually("two bridges are ready and the lost one is deleted", async || {
            let group = fixture.group(controller_api::GroupKind::Jvb).await.unwrap_or_default();
            let now = fixture.members().await;
            let is_replaced = group.ready == 2 && now.len() == 2 && now.values().all(|pod| pod.metadata.uid != lost);
            if is_replaced { Ok(()) } else { Err(format!("{:?} {group:?}", now.keys())) }
        })
        .await;
}

/// Only the kubelet has failed, and the bridge's load is too steady for a new report in its pod.
#[tokio::test(start_paused = true)]
async fn busy_bridge_on_unreachable_node_survives_a_failed_poll() {
    const BRIDGE: &str = "alone-jvb-0";
    let fixture = ShardFixture::bridges(1, json!({})).await;
    let uid = fixture.pod(BRIDGE).await.metadata.uid;
    fixture.instances.set(BRIDGE, |one| one.participants = 40);

    let node = fixture.node_of(BRIDGE).await;
    let condition = json!({"type": "Ready", "status": "Unknown", "lastTransitionTime": fixture.cluster.now()});
    let status = json!({"status": {"conditions": [condition]}});
    fixture.nodes().disconnect(&node);
    fixture.api().patch(&format!("/api/v1/nodes/{node}/status"), MERGE, &status).await.ok();
    tokio::time::sleep(Duration::from_secs(400)).await;
    fixture.instances.set(BRIDGE, |one| one.unresponsive = true);
    tokio::time::sleep(Duration::from_secs(25)).await;

    let pod = fixture.pod(BRIDGE).await.metadata;
    assert_eq!((pod.uid, pod.deletion_timestamp), (uid, None));
}

#[tokio::test(start_paused = true)]
async fn controller_works_without_permission_to_read_nodes() {
    let fixture = ShardFixture::start(json!({"jvb": {"strategy": {"replicas": 2}}})).await;
    fixture.faults().add(Fault::status(403).on("nodes").by("one"));
    let _controller = fixture.run("one").await;
    fixture.wait_active(&["alone-jvb-0", "alone-jvb-1"]).await;
    fixture.patch_jvb(json!({"strategy": {"replicas": 1}})).await;
    fixture.eventually("one bridge is left", async || fixture.members().await.len() == 1).await;
    fixture.assert_settled_cleanly(&[]).await;
}

#[tokio::test(start_paused = true)]
async fn daemon_set_of_an_earlier_strategy_is_deleted_once_replaced() {
    let fixture = ShardFixture::start(json!({"jvb": {"strategy": {"type": "daemonset"}}})).await;
    let _controller = fixture.run("one").await;
    fixture.wait_for_phase("alone", Phase::Ready).await;

    fixture.patch_jvb(json!({"strategy": {"type": "static", "replicas": 1}})).await;
    let daemon_set = async || fixture.namespaced::<DaemonSet>().get_opt("alone-jvb").await.unwrap();
    fixture.eventually("the DaemonSet is deleted", async || daemon_set().await.is_none()).await;
    fixture.wait_for_state("alone-jvb-0", "active").await;
}
