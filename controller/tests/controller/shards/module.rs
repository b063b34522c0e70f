//! The shard module reaches existing shards without interrupting a conference, and its key can be rotated.

use controller_api::{Phase, SIGNALLING_REVISION};
use serde_json::{Value, json};
use testkit::MERGE;

use crate::support::{MINUTE, TestController};

const SHARD: &str = "jitsi-sample-0";

fn prosody_path(shard: &str) -> String {
    format!("apps/v1/statefulsets/{shard}-prosody")
}

async fn prosody(kit: &TestController, shard: &str) -> Value {
    kit.api().get(&prosody_path(shard)).await.ok()["spec"]["template"].clone()
}

async fn has_module(kit: &TestController, shard: &str) -> bool {
    prosody(kit, shard).await.to_string().contains("XMPP_MUC_MODULES")
}

/// Starts the controller on a shard that has conferences, and the revision and variables of an earlier release.
async fn update_controller(is_graceful: bool) -> TestController {
    let kit = TestController::start().await;
    let earlier = kit.run("earlier").await;
    kit.create_jitsi(json!({"disableGracefulUpgrade": !is_graceful, "jvb": {"exposure": "podIP"}})).await;
    kit.wait_ready(1).await;
    earlier.end().await;

    let api = kit.api();
    let path = format!("apps.jit.si/v1alpha1/jitsishards/{SHARD}");
    let current = kit.shards().get(SHARD).await.unwrap().status.unwrap().signalling_revision.unwrap();
    let revision = current.split_once('-').unwrap().0;
    api.patch(&path, MERGE, &json!({"metadata": {"labels": {SIGNALLING_REVISION: revision}}})).await.ok();
    api.patch(&format!("{path}/status"), MERGE, &json!({"status": {"signallingRevision": revision}})).await.ok();

    let mut template = prosody(&kit, SHARD).await;
    template["spec"]["containers"][0]["env"].as_array_mut().unwrap().retain(|one| one["name"] != "XMPP_MUC_MODULES");
    let patch = json!({"metadata": {"annotations": {SIGNALLING_REVISION: revision}}, "spec": {"template": template}});
    api.patch(&prosody_path(SHARD), MERGE, &patch).await.ok();
    api.delete("v1/secrets/jitsi-sample-shard-key").await.ok();
    tokio::time::sleep(MINUTE).await;

    kit.set_conferences(SHARD, 3);
    let kit = kit.with_leader().await;
    tokio::time::sleep(6 * MINUTE).await;

    assert_eq!(prosody(&kit, SHARD).await, template, "Prosody restarted during a conference");
    api.get("v1/secrets/jitsi-sample-shard-key").await.ok();
    kit
}

#[tokio::test(start_paused = true)]
async fn shard_without_the_module_is_replaced() {
    let kit = update_controller(true).await;
    kit.wait_for_phase(SHARD, Phase::Draining).await;
    assert!(has_module(&kit, "jitsi-sample-1").await);

    kit.set_conferences(SHARD, 0);
    kit.wait_deleted(SHARD).await;
}

#[tokio::test(start_paused = true)]
async fn module_waits_for_an_empty_shard_despite_disable_graceful_upgrade() {
    let kit = update_controller(false).await;

    kit.set_conferences(SHARD, 0);
    kit.eventually("Prosody has the module", async || has_module(&kit, SHARD).await).await;
    kit.wait_ready(1).await;
}

#[tokio::test(start_paused = true)]
async fn edited_shard_key_is_kept_and_changes_no_other_object() {
    let kit = TestController::sample().await;
    let path = "v1/secrets/jitsi-sample-shard-key";
    let before = kit.settled_versions().await;

    let keys = format!("{}\n{}\n", "a".repeat(32), "b".repeat(32));
    let edited = kit.api().patch(path, MERGE, &json!({"stringData": {"shard.key": keys}})).await.ok();
    tokio::time::sleep(6 * MINUTE).await;
    assert_eq!(kit.api().get(path).await.ok()["data"], edited["data"]);

    let mut changed = kit.versions().await;
    changed.retain(|object, version| before.get(object) != Some(version) && !object.contains("shard-key"));
    assert!(changed.is_empty(), "{changed:?}");
}
