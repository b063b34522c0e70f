//! The keys of a Jitsi reach their users, and change only when an operator changes them.

use kube::ResourceExt;
use serde_json::{Value, json};
use testkit::MERGE;

use crate::support::{MINUTE, TestController};

/// Returns the data of one of the sample's Secrets, once it exists.
async fn data(kit: &TestController, suffix: &str) -> Value {
    let path = format!("v1/secrets/jitsi-sample-{suffix}");
    kit.eventually(&format!("{path} exists"), async || kit.api().get(&path).await.code == 200).await;
    kit.api().get(&path).await.ok()["data"].clone()
}

/// Deletes one of the sample's Secrets, and returns the data with which it comes back.
async fn recreate(kit: &TestController, suffix: &str) -> Value {
    kit.api().delete(&format!("v1/secrets/jitsi-sample-{suffix}")).await.ok();
    data(kit, suffix).await
}

#[tokio::test(start_paused = true)]
async fn changed_admin_token_reaches_the_proxies_and_the_controller() {
    let kit = TestController::sample().await;
    let first_proxy = async || kit.pods().get_opt("jitsi-sample-proxy-0").await.unwrap()?.uid();
    let before = kit.eventually("the proxy exists", first_proxy).await;

    kit.conferences.require_token("new");
    kit.wait_for_condition("ProxyChecksPassed", "Unknown", "403").await;
    kit.api()
        .patch("v1/secrets/jitsi-sample-proxy-admin", MERGE, &json!({"stringData": {"token": "new\n"}}))
        .await
        .ok();
    kit.eventually("the proxy has restarted", async || first_proxy().await.is_some_and(|uid| uid != before)).await;

    // The drain of a shard ends only if the controller can read the proxies.
    kit.patch_sample(json!({"spec": {"timezone": "Asia/Tokyo"}})).await;
    kit.wait_deleted("jitsi-sample-0").await;
}

#[tokio::test(start_paused = true)]
async fn secrets_of_a_later_release_are_not_pruned() {
    let kit = TestController::sample().await;
    let api = kit.api();
    let names = ["jitsi-sample-shard-key", "jitsi-sample-0-secrets"];
    for name in names {
        let known = &api.get(&format!("v1/secrets/{name}")).await.ok()["metadata"];
        let (labels, owners) = (&known["labels"], &known["ownerReferences"]);
        let later = json!({"metadata": {"name": format!("{name}-later"), "labels": labels, "ownerReferences": owners}});
        api.post("v1/secrets", &later).await.ok();
        api.post("v1/configmaps", &later).await.ok();
    }
    tokio::time::sleep(6 * MINUTE).await;

    for name in names {
        assert_eq!(api.get(&format!("v1/configmaps/{name}-later")).await.code, 404);
        api.get(&format!("v1/secrets/{name}-later")).await.ok();
    }
}

#[tokio::test(start_paused = true)]
async fn deleted_key_is_replaced_unless_running_pods_depend_on_it() {
    let kit = TestController::start().await.with_leader().await;
    kit.create_jitsi(json!({"jigasi": {"enabled": true}, "jvb": {"exposure": "podIP"}})).await;
    kit.wait_ready(1).await;

    for (suffix, is_replaced) in [("shard-key", true), ("proxy-mesh-key", true), ("jigasi-password", false)] {
        let before = data(&kit, suffix).await;
        assert_eq!(recreate(&kit, suffix).await != before, is_replaced, "{suffix}");
    }
}
