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

const PROXIES: &str = "apps/v1/statefulsets/jitsi-sample-proxy";
const CONFIG: &str = "v1/configmaps/jitsi-sample-proxy-config";
const MESH: &str = "v1/secrets/jitsi-sample-proxy-mesh-key";
const COPIES: &str = "v1/secrets/jitsi-sample-key-copies";

/// Waits until the sample has settled, and returns the room key that a starting proxy would read.
async fn room_key(kit: &TestController) -> Option<Value> {
    tokio::time::sleep(MINUTE).await;
    kit.wait_ready(1).await;

    let config = kit.api().get(CONFIG).await.ok()["data"]["roompin.yaml"].to_string();
    let key = config.contains("/etc/roompin/mesh/room.key").then_some(data(kit, "proxy-mesh-key").await);
    key.map(|data| data.get("room.key").unwrap().clone())
}

/// Writes the proxies' objects as release 0.4.0 does, without a room key. The proxies are replaced, unless the
/// rollout `stalls` at the last one, as it does while the first one runs with another key.
async fn write_as_earlier_release(kit: &TestController, stalls: bool) {
    let api = kit.api();
    api.patch(MESH, MERGE, &json!({"data": {"room.key": null}})).await.ok();
    api.patch(CONFIG, MERGE, &json!({"data": {"roompin.yaml": "{}"}})).await.ok();

    let template = json!({"metadata": {"annotations": {"apps.jit.si/room-key": null}}});
    let strategy = json!({"rollingUpdate": {"partition": i32::from(stalls)}});
    api.patch(PROXIES, MERGE, &json!({"spec": {"template": template, "updateStrategy": strategy}})).await.ok();
    tokio::time::sleep(5 * MINUTE).await;
}

async fn delete_proxies(kit: &TestController) {
    kit.api().delete(&format!("{PROXIES}?propagationPolicy=Foreground")).await.ok();
    tokio::time::sleep(5 * MINUTE).await;
}

#[tokio::test(start_paused = true)]
async fn new_site_gets_a_room_key_and_keeps_it() {
    let kit = TestController::start().await;
    let controller = kit.run("one").await;
    kit.apply_sample().await;
    let key = room_key(&kit).await;
    assert!(key.is_some());

    for path in [MESH, COPIES, CONFIG, PROXIES] {
        kit.api().delete(path).await.ok();
        assert_eq!(room_key(&kit).await, key, "{path} was deleted");
    }

    controller.end().await;
    write_as_earlier_release(&kit, true).await;
    let _controller = kit.run("two").await;
    tokio::time::sleep(MINUTE).await;
    kit.api().patch(PROXIES, MERGE, &json!({"spec": {"updateStrategy": null}})).await.ok();
    assert_eq!(room_key(&kit).await, key, "after a rollback");
}

#[tokio::test(start_paused = true)]
async fn new_site_gets_a_room_key_after_a_crash_at_any_of_its_first_writes() {
    for writes in 1..=5 {
        let kit = TestController::start().await;
        kit.apply_sample().await;
        kit.faults().crash_after_writes("crashing", writes, false);
        let crashing = kit.run("crashing").await;
        tokio::time::sleep(MINUTE).await;
        crashing.kill();

        let kit = kit.with_leader().await;
        assert!(room_key(&kit).await.is_some(), "crash after {writes} writes");
    }
}

#[tokio::test(start_paused = true)]
async fn existing_site_keeps_the_built_in_room_key_until_an_operator_adds_one() {
    let kit = TestController::start().await;
    let controller = kit.run("one").await;
    kit.apply_sample().await;
    kit.wait_ready(1).await;
    controller.end().await;
    write_as_earlier_release(&kit, false).await;

    let controller = kit.run("two").await;
    assert_eq!(room_key(&kit).await, None, "the stored key is not the one that the proxies use");
    controller.end().await;

    for path in [MESH, COPIES, CONFIG, "v1/secrets/jitsi-sample-proxy-admin"] {
        kit.api().delete(path).await.ok();
    }
    let _controller = kit.run("three").await;
    assert_eq!(room_key(&kit).await, None, "only the proxies were left");

    delete_proxies(&kit).await;
    assert_eq!(room_key(&kit).await, None, "only the Secrets were left, as after a restore");

    let added = kit.api().patch(MESH, MERGE, &json!({"stringData": {"room.key": "mine"}})).await.ok();
    assert_eq!(room_key(&kit).await, None, "the proxies still run");
    delete_proxies(&kit).await;
    assert_eq!(room_key(&kit).await.as_ref(), Some(&added["data"]["room.key"]));
}
