//! Each shard keeps valid login values, and a changed login takes effect for all new rooms at once.

use controller_api::Phase;
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{Secret, Service},
};
use kube::{ResourceExt, api::DeleteParams};
use serde_json::{Value, json};
use testkit::MERGE;

use crate::support::TestController;

fn shard(ordinal: u32) -> String {
    format!("jitsi-sample-{ordinal}")
}

/// Starts a Jitsi whose tokens are signed with the key `first`.
async fn with_tokens(mut spec: Value) -> TestController {
    let kit = TestController::start().await.with_leader().await;
    kit.api().post("v1/secrets", &json!({"metadata": {"name": "jwt"}, "stringData": {"key": "first"}})).await.ok();

    spec["jwt"] = json!({"appId": "meet", "secret": {"name": "jwt", "key": "key"}});
    kit.create_jitsi(spec).await;
    kit
}

async fn set_key(kit: &TestController, key: &str) {
    kit.api().patch("v1/secrets/jwt", MERGE, &json!({"stringData": {"key": key}})).await.ok();
}

/// Returns the value that a variable gets from a Secret when the shard's Prosody starts.
async fn at_start(kit: &TestController, ordinal: u32, variable: &str) -> String {
    let prosody = kit.namespaced::<StatefulSet>().get(&format!("{}-prosody", shard(ordinal))).await.unwrap();
    let main = prosody.spec.unwrap().template.spec.unwrap().containers.remove(0);

    let own = main.env.unwrap().into_iter().find(|one| one.name == variable);
    let (secret, key) = match own {
        Some(own) => own.value_from.unwrap().secret_key_ref.map(|source| (source.name, source.key)).unwrap(),
        None => (main.env_from.unwrap().pop().unwrap().secret_ref.unwrap().name, variable.to_owned()),
    };

    let secret = kit.namespaced::<Secret>().get(&secret).await.unwrap();
    String::from_utf8(secret.data.unwrap()[&key].0.clone()).unwrap()
}

#[tokio::test(start_paused = true)]
async fn secret_that_breaks_the_login_is_not_rolled_out() {
    let kit = with_tokens(json!({"prosody": {"envFrom": [{"configMapRef": {"name": "more"}}]}})).await;
    let switch = |value| json!({"metadata": {"name": "more"}, "data": {"ENABLE_AUTH": value}});
    kit.api().post("v1/configmaps", &switch("1")).await.ok();
    kit.wait_ready(1).await;

    kit.api().patch("v1/configmaps/more", MERGE, &switch("0")).await.ok();
    kit.wait_for_condition("Stalled", "True", "turns this login off").await;
    set_key(&kit, "\n").await;
    kit.wait_for_condition("Stalled", "True", "is empty").await;
    assert_eq!([at_start(&kit, 0, "JWT_APP_SECRET").await, at_start(&kit, 0, "ENABLE_AUTH").await], ["first", "1"]);

    // A new shard takes the valid values from the one that it replaces.
    kit.shards().delete(&shard(0), &DeleteParams::default()).await.unwrap();
    kit.wait_for_phase(&shard(1), Phase::Ready).await;
    assert_eq!([at_start(&kit, 1, "JWT_APP_SECRET").await, at_start(&kit, 1, "ENABLE_AUTH").await], ["first", "1"]);

    kit.api().patch("v1/configmaps/more", MERGE, &switch("1")).await.ok();
    set_key(&kit, "first").await;
    kit.wait_ready(1).await;
    kit.wait_for_phase(&shard(1), Phase::Ready).await;
}

#[tokio::test(start_paused = true)]
async fn all_shards_with_an_old_key_drain_once_the_new_key_serves() {
    let kit = with_tokens(json!({"shards": 2})).await;
    kit.wait_ready(2).await;
    (0..4).for_each(|ordinal| kit.set_conferences(&shard(ordinal), 1));

    for (key, old, conferences) in [("second", 0..2, "2 conferences"), ("third", 2..4, "4 conferences")] {
        set_key(&kit, key).await;
        for ordinal in old.clone() {
            kit.wait_for_phase(&shard(ordinal), Phase::Draining).await;
        }
        for ordinal in old.map(|ordinal| ordinal + 2) {
            kit.wait_for_phase(&shard(ordinal), Phase::Ready).await;
            assert_eq!(at_start(&kit, ordinal, "JWT_APP_SECRET").await, key);
        }
        kit.wait_for_condition("OutdatedLogin", "True", conferences).await;
    }
    assert_eq!(at_start(&kit, 0, "JWT_APP_SECRET").await, "first");

    // With this setting, the deadline is far in the past, and the rooms must still be moved.
    tokio::time::sleep(5 * crate::support::MINUTE).await;
    kit.conferences.set_evacuation_response(Ok(true));
    kit.patch_sample(json!({"spec": {"drainDeadline": "1s"}})).await;
    kit.eventually("the rooms move", async || kit.event_reasons().await.contains(&"Evacuating".to_owned())).await;

    (0..4).for_each(|ordinal| kit.set_conferences(&shard(ordinal), 0));
    kit.wait_ready(2).await;
    assert_eq!(kit.interrupted(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn lost_shard_is_replaced_by_a_copy_while_an_upgrade_is_stuck() {
    let kit = with_tokens(json!({})).await;
    kit.wait_ready(1).await;
    kit.patch_sample(json!({"spec": {"prosody": {"image": "prosody:missing"}}})).await;
    set_key(&kit, "second").await;
    kit.wait_for_condition("Stalled", "True", "cannot be pulled").await;
    kit.wait_for_condition("OutdatedLogin", "True", "New rooms get it too").await;

    kit.nodes().set_ready(&format!("{}-prosody-0", shard(0)), false);
    kit.wait_for_condition("ProxyChecksPassed", "Unknown", "No shard is ready").await;
    kit.wait_for_phase(&shard(2), Phase::Ready).await;
    assert_eq!(at_start(&kit, 2, "JWT_APP_SECRET").await, "first");

    kit.patch_sample(json!({"spec": {"prosody": {"image": null}}})).await;
    kit.wait_ready(1).await;
    assert_eq!(at_start(&kit, 1, "JWT_APP_SECRET").await, "second");
}

#[tokio::test(start_paused = true)]
async fn new_shard_does_not_serve_with_the_prosody_of_its_predecessor() {
    let kit = with_tokens(json!({})).await;
    kit.wait_ready(1).await;

    // These finalizers act like a slow garbage collector.
    let objects = ["v1/services/{}-web", "apps/v1/statefulsets/{}-prosody"];
    let objects = objects.into_iter().chain(["apps/v1/deployments/{}-web", "apps/v1/deployments/{}-jicofo"]);
    let set_finalizers = async |finalizers: Value| {
        for path in objects.clone().map(|path| path.replace("{}", &shard(0))) {
            kit.api().patch(&path, MERGE, &json!({"metadata": {"finalizers": finalizers}})).await.ok();
        }
    };
    set_finalizers(json!(["example.org/hold"])).await;

    set_key(&kit, "second").await;
    kit.wait_deleted(&shard(0)).await;
    set_key(&kit, "third").await;
    kit.wait_for_phase(&shard(0), Phase::Starting).await;
    tokio::time::sleep(crate::support::MINUTE).await;
    assert_eq!(kit.shards().get(&shard(0)).await.unwrap().status.unwrap().state, None);

    set_finalizers(Value::Null).await;
    kit.wait_for_phase(&shard(0), Phase::Ready).await;
    assert_eq!(at_start(&kit, 0, "JWT_APP_SECRET").await, "third");
}

#[tokio::test(start_paused = true)]
async fn draining_shard_is_a_last_resort_until_its_login_is_outdated() {
    let kit = with_tokens(json!({"shards": 2})).await;
    kit.wait_ready(2).await;
    (0..2).for_each(|ordinal| kit.set_conferences(&shard(ordinal), 1));
    let is_last_resort = async || {
        let service = kit.namespaced::<Service>().get(&format!("{}-web", shard(1))).await.unwrap();
        service.annotations().get("apps.jit.si/last-resort").is_some_and(|value| value == "true")
    };

    kit.patch_sample(json!({"spec": {"shards": 1}})).await;
    kit.wait_for_phase(&shard(1), Phase::Draining).await;
    kit.eventually("the shard is a last resort", is_last_resort).await;

    set_key(&kit, "second").await;
    kit.wait_for_phase(&shard(2), Phase::Ready).await;
    assert!(!is_last_resort().await);
}
