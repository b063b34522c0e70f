//! Behaviour under API server faults: expired resource versions, failed requests, and stored objects that cannot be
//! parsed.

use std::time::Duration;

use controller_api::Phase;
use k8s_openapi::api::events::v1::Event;
use kube::ResourceExt;
use serde_json::json;
use testkit::{Fault, MERGE};

use crate::support::TestController;

/// Returns the reason and note of each event about an object.
async fn events_about(kit: &TestController, name: &str) -> Vec<(String, String)> {
    let matching = kit
        .events()
        .await
        .into_iter()
        .filter(|event| event.regarding.as_ref().is_some_and(|object| object.name.as_deref() == Some(name)));
    matching.map(|event| (event.reason.unwrap_or_default(), event.note.unwrap_or_default())).collect()
}

/// Some API servers reject an expired resource version with a plain HTTP 410. kube's watcher then retries that version
/// forever, and would never see the new shard.
#[tokio::test(start_paused = true)]
async fn expired_resource_version_triggers_relist() {
    let kit = TestController::sample().await;
    let outage = kit.faults().outage("one");
    tokio::time::sleep(Duration::from_secs(5)).await;
    kit.scale(2).await;
    let now = kit.jitsis().get("jitsi-sample").await.unwrap().resource_version().unwrap();
    kit.faults().add(Fault::expired(now.parse().unwrap(), true).by("one"));
    tokio::time::sleep(Duration::from_secs(15)).await;
    kit.faults().remove(outage);
    kit.wait_ready(2).await;
}

/// Requests are rejected, throttled, aborted or time out. The controller continues once the fault ends.
#[tokio::test(start_paused = true)]
async fn controller_recovers_from_api_errors() {
    let kit = TestController::sample().await;
    let codes = [409, 429, 500, 503].map(Fault::status);
    let all = codes.into_iter().chain([Fault::broken(), Fault::hang()]);
    for (fault, shards) in all.zip([2, 1].into_iter().cycle()) {
        kit.faults().add(fault.by("one").verbs(&["get", "list", "create", "patch", "delete"]).times(4));
        kit.scale(shards).await;
        kit.wait_ready(shards).await;
    }
    assert_eq!(kit.interrupted(), Vec::<String>::new());
}

/// A resource is deleted just as its status is written.
#[tokio::test(start_paused = true)]
async fn deletion_during_reconcile_is_not_an_error() {
    let kit = TestController::start().await.with_leader().await;
    for status in ["jitsis/status", "jitsishards/status"] {
        kit.faults().add(Fault::status(404).by("one").on(status).times(1));
    }
    kit.faults().add(Fault::status(404).by("one").on("rolebindings").verbs(&["patch"]).times(1));
    kit.apply_sample().await;
    kit.wait_ready(1).await;
    let refused = |event: &Event| event.reason.as_deref() == Some("Refused");
    let events: Vec<_> = kit.events().await.into_iter().filter(refused).map(|event| event.note).collect();
    assert_eq!(events, []);
}

/// A conflict aborts a plan halfway. Events are still emitted for the completed steps, because the next reconcile does
/// not repeat those steps.
#[tokio::test(start_paused = true)]
async fn partly_applied_plan_emits_events_for_completed_steps() {
    let kit = TestController::sample().await;
    kit.faults().add(Fault::status(409).verbs(&["patch"]).by("one").on("jitsishards").named("jitsi-sample-2").times(1));
    kit.scale(3).await;
    kit.wait_ready(3).await;
    let notes: Vec<_> = kit.events().await.into_iter().filter_map(|event| event.note).collect();
    for number in 0..3 {
        let note = format!("Created shard {number}.");
        assert_eq!(notes.iter().filter(|one| **one == note).count(), 1, "{note} {notes:?}");
    }
}

/// The CRDs accept some malformed specs that the controller cannot parse. Such an object blocks only its own
/// reconciliation.
#[tokio::test(start_paused = true)]
async fn malformed_object_does_not_block_others() {
    let kit = TestController::start().await;
    let api = kit.api();
    let object = |kind: &str, name: &str| {
        json!({"apiVersion": "apps.jit.si/v1alpha1", "kind": kind, "metadata": {"name": name},
            "spec": {"domain": "meet.example.org", "web": {"volumes": [{"name": "x", "configMap": "my-map"}]}}})
    };
    api.post("apps.jit.si/v1alpha1/jitsis", &object("Jitsi", "another")).await.ok();
    // This shard has the name that the sample would give to its first shard.
    api.post("apps.jit.si/v1alpha1/jitsishards", &object("JitsiShard", "jitsi-sample-0")).await.ok();

    let _controller = kit.run("one").await;
    kit.apply_sample().await;
    kit.wait_ready(1).await;
    kit.scale(2).await;
    kit.wait_ready(2).await;
    for name in ["jitsi-sample-1", "jitsi-sample-2"] {
        let shard = kit.shards().get(name).await.unwrap();
        assert_eq!(shard.status.unwrap().phase, Some(Phase::Ready));
    }
    let broken = api.get("apps.jit.si/v1alpha1/jitsishards/jitsi-sample-0").await.ok();
    assert_eq!(broken["spec"]["web"]["volumes"][0]["configMap"], "my-map", "the malformed shard is not modified");
    let names_field = |(reason, text): &(String, String)| reason == "Malformed" && text.contains("spec.web.volumes: ");
    for name in ["another", "jitsi-sample-0"] {
        let events = events_about(&kit, name).await;
        assert!(events.iter().any(names_field), "{name}: {events:?}");
    }
}

/// One rejected object blocks neither scaling nor status updates. The status and an event report the rejection.
#[tokio::test(start_paused = true)]
async fn rejected_object_does_not_block_scaling_or_status() {
    let kit = TestController::sample().await;
    let refusal = kit.faults().add(Fault::status(422).by("one").on("ingresses").verbs(&["patch"]));
    kit.patch_sample(json!({"spec": {"ingress": {"enabled": true}}})).await;
    kit.scale(2).await;
    kit.wait_for_phase("jitsi-sample-1", Phase::Ready).await;
    kit.eventually("the status names the rejected object", async || {
        let status = kit.jitsis().get("jitsi-sample").await.unwrap().status.unwrap();
        let waits = status.waiting_for.clone().unwrap_or_default();
        let in_status =
            status.phase == Some(Phase::Progressing) && waits.contains("refuses to apply Ingress jitsi-sample");
        let events = events_about(&kit, "jitsi-sample").await;
        let in_event = events.iter().any(|(reason, note)| reason == "Refused" && note.contains("Ingress jitsi-sample"));
        if in_status && in_event && status.ready_shards == 2 { Ok(()) } else { Err(format!("{status:?} {events:?}")) }
    })
    .await;
    kit.scale(1).await;
    kit.wait_deleted("jitsi-sample-1").await;
    kit.faults().remove(refusal);
    kit.wait_ready(1).await;
}

/// All pods of the shard run, but the proxies cannot find it.
#[tokio::test(start_paused = true)]
async fn shard_without_its_web_service_is_not_ready() {
    let kit = TestController::sample().await;
    let refusal = Fault::status(403).by("one").on("services").verbs(&["patch"]).named("jitsi-sample-1-web");
    let refusal = kit.faults().add(refusal);
    kit.scale(2).await;
    kit.wait_for_condition("Ready", "False", "refuses to apply Service jitsi-sample-1-web").await;

    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(kit.jitsis().get("jitsi-sample").await.unwrap().status.unwrap().ready_shards, 1);
    kit.faults().remove(refusal);
    kit.wait_ready(2).await;
}

/// The CRD accepts a spec that the controller cannot parse. The Jitsi's status reports the error, and its shards are
/// still reconciled.
#[tokio::test(start_paused = true)]
async fn shards_of_malformed_jitsi_are_still_reconciled() {
    const JITSI: &str = "apps.jit.si/v1alpha1/jitsis/jitsi-sample";
    const SERVICE: &str = "v1/services/jitsi-sample-0-web";
    let kit = TestController::sample().await;
    let api = kit.api();
    let malformed = json!({"spec": {"web": {"volumes": [{"name": "x", "configMap": "my-map"}]}}});
    api.patch(JITSI, MERGE, &malformed).await.ok();
    kit.eventually("the status reports the malformed spec", async || {
        let status = api.get(JITSI).await.ok()["status"].clone();
        let waits = status["waitingFor"].as_str().unwrap_or_default().contains("a spec that can be parsed");
        if waits && status["phase"] == "Invalid" { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
    api.delete(SERVICE).await.ok();
    kit.eventually("the shard's Service is recreated", async || api.get(SERVICE).await.code == 200).await;
    api.patch(JITSI, MERGE, &json!({"spec": {"web": {"volumes": null}}})).await.ok();
    kit.wait_ready(1).await;
    assert_eq!(kit.jitsis().get("jitsi-sample").await.unwrap().status.unwrap().waiting_for, None);
}
