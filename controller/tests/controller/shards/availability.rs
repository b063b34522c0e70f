//! A working shard stays in service, and a lost one is replaced.

use controller_api::{Phase, ShardState};
use k8s_openapi::api::core::v1::Pod;
use kube::{ResourceExt, api::DeleteParams};
use serde_json::json;
use testkit::MERGE;
use tokio::time::{Instant, sleep};

use crate::support::{MINUTE, TestController};

const OLD: &str = "jitsi-sample-0";
const NEW: &str = "jitsi-sample-1";

async fn state(kit: &TestController, shard: &str) -> Option<ShardState> {
    kit.shards().get(shard).await.unwrap().status?.state
}

async fn prosody(kit: &TestController, shard: &str) -> Pod {
    kit.pods().get(&format!("{shard}-prosody-0")).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn only_working_shard_serves_and_scales_during_a_stuck_upgrade() {
    let kit = TestController::sample().await;
    kit.patch_sample(json!({"spec": {"prosody": {"image": "prosody:missing"}}})).await;
    kit.wait_for_phase(NEW, Phase::Starting).await;

    for (is_healthy, phase) in [(false, Phase::Degraded), (true, Phase::Ready)] {
        kit.nodes().set_ready(&prosody(&kit, OLD).await.name_any(), is_healthy);
        kit.wait_for_phase(OLD, phase).await;
    }
    for (paused, phase) in [(true, Phase::Paused), (false, Phase::Ready)] {
        kit.patch_sample(json!({"spec": {"paused": paused}})).await;
        kit.wait_for_phase(OLD, phase).await;
    }

    kit.patch_sample(json!({"spec": {"drainDeadline": "8h", "jvb": {"strategy": {"replicas": 2}}}})).await;
    kit.eventually("the old shard gets a bridge", async || kit.instances.get(&format!("{OLD}-jvb-1")).is_some()).await;
    assert!(!kit.event_reasons().await.contains(&"ShardDraining".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn outdated_shard_returns_if_its_replacement_fails_unless_its_login_is_outdated() {
    for (change, expected) in [
        (json!({"timezone": "Asia/Tokyo"}), ShardState::Ready),
        (json!({"variables": {"ENABLE_AUTO_OWNER": "0"}}), ShardState::Draining),
    ] {
        let kit = TestController::sample().await;
        kit.set_conferences(OLD, 1);
        kit.patch_sample(json!({"spec": change})).await;
        kit.wait_for_phase(OLD, Phase::Draining).await;

        kit.nodes().set_ready(&prosody(&kit, NEW).await.name_any(), false);
        kit.wait_for_phase(NEW, Phase::Degraded).await;
        sleep(MINUTE).await;
        kit.eventually(&change.to_string(), async || state(&kit, OLD).await == Some(expected)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn shard_on_an_unreachable_node_is_replaced_and_its_name_is_not_reused() {
    let kit = TestController::sample().await;
    let pod = prosody(&kit, OLD).await;
    let node = pod.spec.clone().unwrap().node_name.unwrap();
    let path = format!("/api/v1/nodes/{node}");

    kit.nodes().set_ready(&pod.name_any(), false);
    kit.conferences.set(kit.cluster.now(), OLD, Err("timed out".to_owned()));
    kit.wait_for_phase(OLD, Phase::Degraded).await;
    kit.nodes().disconnect(&node);
    kit.pods().delete(&pod.name_any(), &DeleteParams::default()).await.unwrap();

    let condition = json!({"type": "Ready", "status": "Unknown", "lastTransitionTime": kit.cluster.now()});
    let taint = json!({"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"});
    kit.api().patch(&path, MERGE, &json!({"spec": {"taints": [taint]}})).await.ok();
    kit.api().patch(&format!("{path}/status"), MERGE, &json!({"status": {"conditions": [condition]}})).await.ok();

    let started = Instant::now();
    kit.eventually("a replacement starts", async || kit.shards().get_opt(NEW).await.unwrap().is_some()).await;
    assert!(started.elapsed() < 4 * MINUTE, "the timeout for failing shards must not apply");
    kit.wait_deleted(OLD).await;

    kit.scale(2).await;
    kit.wait_for_phase("jitsi-sample-2", Phase::Ready).await;
}

#[tokio::test(start_paused = true)]
async fn invalid_switch_to_autoscaling_keeps_all_shards() {
    let kit = TestController::start().await.with_leader().await;
    kit.create_jitsi(json!({"shards": 2})).await;
    kit.wait_ready(2).await;

    let autoscaling = json!({"minShards": 2, "maxShards": 4});
    kit.patch_sample(json!({"spec": {"shards": null, "autoscaling": autoscaling, "existingSecret": "absent"}})).await;

    assert_eq!(super::rollout::wait_stalled(&kit, "no Secret 'absent'").await.desired_shards, Some(2));
}
