//! Failures that affect one shard. They must neither disturb its participants nor block its deletion forever.

use controller_api::{JitsiShard, Phase, ShardState, ShardStatus};
use k8s_openapi::api::{apps::v1::StatefulSet, core::v1::Service};
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use testkit::{Fault, MERGE};

use crate::support::{MINUTE, TestController, groups::ShardFixture};

/// Creates a standalone shard with this spec, and waits until it is ready.
async fn create_shard(kit: &TestController, name: &str, mut spec: Value) {
    spec["domain"] = json!("meet.example.org");
    // With `podIP`, several shards fit on one node.
    spec["jvb"] = json!({"exposure": "podIP"});
    let shard =
        json!({"apiVersion": "apps.jit.si/v1alpha1", "kind": "JitsiShard", "metadata": {"name": name}, "spec": spec});
    let shard: JitsiShard = serde_json::from_value(shard).unwrap();
    kit.shards().create(&PostParams::default(), &shard).await.unwrap();
    kit.wait_for_phase(name, Phase::Ready).await;
}

async fn one_shard() -> TestController {
    let kit = TestController::start().await.with_leader().await;
    create_shard(&kit, "alone", json!({})).await;
    kit
}

async fn patch_spec(kit: &TestController, name: &str, spec: Value) {
    let patch = Patch::Merge(json!({"spec": spec}));
    kit.shards().patch(name, &PatchParams::default(), &patch).await.unwrap();
}

async fn status(kit: &TestController, name: &str) -> ShardStatus {
    kit.shards().get(name).await.unwrap().status.unwrap()
}

/// Returns the state label that proxies read from the shard's Service.
async fn state_label(kit: &TestController, shard: &str) -> String {
    let labels = kit.namespaced::<Service>().get(&format!("{shard}-web")).await.unwrap().metadata.labels.unwrap();
    labels.get("apps.jit.si/shard-state").cloned().unwrap_or_default()
}

/// Prosody is reported as not ready during conferences, because a probe is late or the kubelet cannot reach the API
/// server.
#[tokio::test(start_paused = true)]
async fn failed_probe_does_not_mark_shard_with_conferences_down() {
    let kit = one_shard().await;
    // A second shard that can take new rooms.
    create_shard(&kit, "other", json!({})).await;
    kit.set_conferences("alone", 3);
    let prosody = |ready| kit.nodes().set_ready("alone-prosody-0", ready);
    prosody(false);
    kit.wait_for_phase("alone", Phase::Degraded).await;
    tokio::time::sleep(5 * MINUTE).await;
    assert_eq!(state_label(&kit, "alone").await, "draining");
    kit.set_conferences("alone", 0);
    kit.eventually("the empty shard is marked down", async || state_label(&kit, "alone").await == "down").await;
    prosody(true);
    kit.eventually("the shard is ready again", async || state_label(&kit, "alone").await == "ready").await;
}

/// After Prosody restarts, Jicofo keeps reporting the bridge until Jicofo itself has logged in again. Jicofo then
/// reports zero bridges until the bridge has logged in too.
#[tokio::test(start_paused = true)]
async fn shard_takes_no_new_rooms_after_prosody_restart_until_bridge_rejoins() {
    for own_bridges in [1, 0] {
        let kit = one_shard().await;
        create_shard(&kit, "other", json!({})).await;
        kit.set_conferences("alone", 3);
        kit.conferences.set_bridges("alone", 1);
        patch_spec(&kit, "alone", json!({"jvb": {"strategy": {"replicas": own_bridges}}})).await;
        tokio::time::sleep(5 * MINUTE).await;
        assert_eq!(status(&kit, "alone").await.bridges.unwrap().ready, own_bridges);
        kit.nodes().exit("alone-prosody-0", 1);
        kit.wait_for_phase("alone", Phase::Degraded).await;
        for counted in [1, 0] {
            kit.conferences.set_bridges("alone", counted);
            tokio::time::sleep(MINUTE / 5).await;
            assert_eq!(
                state_label(&kit, "alone").await,
                "draining",
                "{own_bridges} own bridges, {counted} counted by Jicofo"
            );
        }
        patch_spec(&kit, "other", json!({"drain": true})).await;
        kit.eventually("the last usable shard takes new rooms", async || state_label(&kit, "alone").await == "ready")
            .await;
        kit.conferences.set_bridges("alone", 1);
        kit.wait_for_phase("alone", Phase::Ready).await;
    }
}

/// The API server rejects a Prosody update while the shard is empty. By the time the update would be accepted,
/// participants have joined.
#[tokio::test(start_paused = true)]
async fn delayed_prosody_update_waits_for_new_conferences() {
    let kit = one_shard().await;
    let sets = kit.namespaced::<StatefulSet>();
    let image = async || {
        let spec = sets.get("alone-prosody").await.unwrap().spec.unwrap().template.spec.unwrap();
        spec.containers[0].image.clone().unwrap()
    };
    let (old, new) = (image().await, "registry.example.org/prosody:2");
    let refusal = kit.faults().add(Fault::status(403).by("one").on("statefulsets").verbs(&["patch"]));
    patch_spec(&kit, "alone", json!({"prosody": {"image": new}})).await;
    kit.eventually("the update is rejected", async || kit.event_reasons().await.contains(&"Refused".to_owned())).await;
    kit.set_conferences("alone", 2);
    // A reconcile that is in progress has already found the shard empty, so its update must still be rejected.
    tokio::time::sleep(MINUTE / 60).await;
    kit.faults().remove(refusal);
    tokio::time::sleep(5 * MINUTE).await;
    assert_eq!(image().await, old);
    let waiting_for = status(&kit, "alone").await.waiting_for.unwrap_or_default();
    assert!(waiting_for.contains("2 conferences to end before prosody or jicofo restart"), "{waiting_for}");
    kit.set_conferences("alone", 0);
    kit.eventually("Prosody is updated after the conferences end", async || image().await == new).await;
}

#[tokio::test(start_paused = true)]
async fn late_secret_is_noticed_promptly_and_its_passwords_are_validated() {
    let fixture = ShardFixture::with_leader(json!({"existingSecret": "mine"})).await;
    fixture.wait_for_phase("alone", Phase::Invalid).await;
    // Wait until the reconciles triggered by the controller's own writes are over.
    tokio::time::sleep(MINUTE).await;
    let created_at = tokio::time::Instant::now();
    fixture.create_password_secret("mine", "two words").await;
    let warned = async || status(&fixture, "alone").await.conditions.into_iter().find(|one| one.type_ == "HasWarnings");
    let warning = fixture.eventually("the Secret is read", warned).await.message;
    assert!(created_at.elapsed() < MINUTE, "{:?}", created_at.elapsed());
    assert!(warning.contains("cannot read JVB_AUTH_PASSWORD of Secret 'mine'"), "{warning}");
}

/// A shard can be deleted even while the API server rejects updates to its objects.
#[tokio::test(start_paused = true)]
async fn shard_is_deleted_despite_rejected_updates() {
    let kit = one_shard().await;
    kit.faults().add(Fault::status(422).by("one").on("deployments").verbs(&["patch"]));
    patch_spec(&kit, "alone", json!({"web": {"image": "registry.example.org/web:2"}})).await;
    kit.eventually("the update is rejected", async || kit.event_reasons().await.contains(&"Refused".to_owned())).await;
    kit.shards().delete("alone", &DeleteParams::default()).await.unwrap();
    kit.wait_deleted("alone").await;
}

/// Deleting a namespace also ends its conferences. No objects can be created in a terminating namespace, so its shards
/// are deleted without waiting for a drain.
#[tokio::test(start_paused = true)]
async fn shards_do_not_block_namespace_deletion() {
    let kit = one_shard().await;
    kit.create_password_secret("mine", "xx").await;
    // This shard's spec becomes invalid once the Secret is deleted.
    create_shard(&kit, "other", json!({"existingSecret": "mine"})).await;
    for name in ["alone", "other"] {
        kit.set_conferences(name, 3);
    }

    // The namespace controller runs in real time. It deletes the shards only once the pods are gone, and these pods
    // outlast its first two checks, as real ones do.
    tokio::time::resume();
    kit.nodes().stops_after("jvb", MINUTE / 4);
    let namespace = format!("/api/v1/namespaces/{}", kit.namespace());
    kit.api().delete(&namespace).await.ok();
    kit.eventually("the pods are deleted", async || kit.cluster.pods().is_empty()).await;

    // Because of the pods' long grace periods, the next check is minutes away unless the namespace changes.
    let reply = kit.api().patch(&namespace, MERGE, &json!({"metadata": {"annotations": {"recheck": "true"}}})).await;
    assert!(matches!(reply.code, 200 | 404), "status {}", reply.code);
    for name in ["alone", "other"] {
        kit.wait_deleted(name).await;
    }
}

/// Pausing a shard neither cancels nor restarts its drain.
#[tokio::test(start_paused = true)]
async fn drain_continues_after_pause() {
    let kit = one_shard().await;
    kit.set_conferences("alone", 2);
    patch_spec(&kit, "alone", json!({"drain": true})).await;
    kit.eventually("the Service is labelled as draining", async || state_label(&kit, "alone").await == "draining")
        .await;
    let since = status(&kit, "alone").await.drain_started_at;
    assert!(since.is_some());
    patch_spec(&kit, "alone", json!({"paused": true})).await;
    kit.wait_for_phase("alone", Phase::Paused).await;
    tokio::time::sleep(10 * MINUTE).await;
    let paused = status(&kit, "alone").await;
    assert_eq!((paused.state, &paused.drain_started_at), (Some(ShardState::Draining), &since));
    let ready = paused.conditions.iter().find(|condition| condition.type_ == "Ready").unwrap();
    assert_eq!((ready.status.as_str(), ready.reason.as_str()), ("False", "Draining"));
    patch_spec(&kit, "alone", json!({"paused": false})).await;
    kit.wait_for_phase("alone", Phase::Draining).await;
    assert_eq!(status(&kit, "alone").await.drain_started_at, since);
    assert_eq!(state_label(&kit, "alone").await, "draining");
    assert!(!kit.event_reasons().await.contains(&"DrainCancelled".to_owned()));
}

/// The participant count differs at every reconcile while participants join and leave. Writing each value to the status
/// would trigger another reconcile.
#[tokio::test(start_paused = true)]
async fn participant_counts_are_written_once_a_minute() {
    let kit = TestController::sample().await;
    kit.set_conferences("jitsi-sample-0", 1);
    tokio::time::sleep(MINUTE / 2).await;
    assert_eq!(
        kit.jitsis().get("jitsi-sample").await.unwrap().status.unwrap().conferences,
        Some(1),
        "except the first"
    );

    kit.settled_versions().await;
    kit.clear_requests();
    for number in 0..300 {
        kit.set_conferences("jitsi-sample-0", 10 + number);
        tokio::time::sleep(MINUTE / 60).await;
    }
    let writes = kit.writes_by("one");
    for status in ["/jitsishards/jitsi-sample-0/status", "/jitsis/jitsi-sample/status"] {
        let number = writes.iter().filter(|write| write.ends_with(status)).count();
        assert!((3..=7).contains(&number), "{status}: {number} in five minutes");
    }
}
