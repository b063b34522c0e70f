//! A shard serves only if the proxies send rooms to it.

use controller_api::Phase;
use controller_kubernetes::status::holds;
use serde_json::json;
use tokio::time::sleep;

use super::rollout::wait_stalled;
use crate::support::{MINUTE, TestController};

const OLD: &str = "jitsi-sample-0";
const NEW: &str = "jitsi-sample-1";
const FAULT: &str = "the handshake gets status 502";

async fn has_drained_a_shard(kit: &TestController) -> bool {
    kit.event_reasons().await.contains(&"ShardDraining".to_owned())
}

#[tokio::test(start_paused = true)]
async fn working_shard_stays_while_the_proxies_refuse_its_replacement() {
    let kit = TestController::sample().await;
    kit.conferences.set_fault(NEW, Some(FAULT));
    kit.patch_sample(json!({"spec": {"web": {"image": "web:broken"}}})).await;

    let status = wait_stalled(&kit, FAULT).await;
    assert!(holds(&status.conditions, "Available"), "{status:#?}");
    kit.wait_for_phase(NEW, Phase::Degraded).await;
    assert!(!has_drained_a_shard(&kit).await);

    kit.patch_sample(json!({"spec": {"web": {"image": null}}})).await;
    kit.wait_deleted(NEW).await;
    kit.wait_ready(1).await;
    kit.wait_for_phase(OLD, Phase::Ready).await;
}

#[tokio::test(start_paused = true)]
async fn no_shard_is_given_up_while_the_proxies_cannot_be_asked() {
    let kit = TestController::sample().await;
    kit.conferences.silence_proxies(true);
    let status = kit.wait_for_condition("ProxyChecksPassed", "Unknown", "no connection").await;
    assert!(holds(&status.conditions, "Ready"), "{status:#?}");

    kit.patch_sample(json!({"spec": {"timezone": "Asia/Tokyo"}})).await;
    kit.wait_for_condition("Progressing", "True", "the proxies to send it rooms").await;
    sleep(2 * MINUTE).await;
    assert!(!has_drained_a_shard(&kit).await);

    kit.conferences.silence_proxies(false);
    kit.wait_deleted(OLD).await;
}

#[tokio::test(start_paused = true)]
async fn critical_finding_ends_readiness_until_it_is_repaired() {
    let kit = TestController::sample().await;
    kit.conferences.set_fault(OLD, Some(FAULT));

    let status = kit.wait_for_condition("Ready", "False", &format!("{OLD}: {FAULT}")).await;
    assert_eq!(status.phase, Some(Phase::Degraded));
    assert!(status.waiting_for.unwrap().contains(FAULT));

    kit.conferences.set_fault(OLD, None);
    kit.wait_ready(1).await;
}
