//! Recordings that are disturbed by a pod deletion, a crash or a missing bucket.

use controller_api::Phase;
use kube::{
    ResourceExt,
    api::{DeleteParams, ListParams},
};
use serde_json::json;

use super::kit::RecorderFixture;
use crate::support::MINUTE;

/// The pod is removed when the recording ends, although its container would keep running for hours after that.
#[tokio::test(start_paused = true)]
async fn deleted_recorder_finishes_recording_and_is_then_removed() {
    let kit = RecorderFixture::with_idle(1, 9).await;
    kit.nodes().stops_after("jibri", 300 * MINUTE);
    let recording = kit.start_recording().await;
    kit.wait_for_states("busy idle").await;
    kit.pods().delete(&recording, &DeleteParams::default()).await.unwrap();
    kit.assert_states_hold("busy- idle", 10 * MINUTE).await;
    kit.finish_recording(&recording);
    kit.nodes().set_ready(&recording, false);
    kit.wait_for_states("idle").await;
    assert_eq!(outcomes(&kit).await, ["RecordingStored"]);
    assert_eq!(kit.interrupted(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn recorder_crash_emits_event_and_pod_is_not_reused() {
    let kit = RecorderFixture::with_idle(1, 2).await;
    let recording = kit.start_recording().await;
    kit.wait_for_states("busy idle").await;
    kit.jibris.set(&recording, "IDLE", kit.cluster.now());
    kit.assert_states_hold("expired idle", 10 * MINUTE).await;
    let pod = kit.pods().get(&recording).await.unwrap();
    assert_eq!(pod.labels()["apps.jit.si/state"], "expired");
    assert_eq!(pod.labels()["apps.jit.si/protected"], "true", "the pod still holds the partial recording");
    assert!(pod.annotations().contains_key("apps.jit.si/recording-waits"));
    let reasons = kit.event_reasons().await;
    assert_eq!(reasons.iter().filter(|reason| *reason == "RecorderFailed").count(), 1, "{reasons:?}");
    assert!(!reasons.contains(&"RecordingLost".to_owned()), "the recorded part may still be stored");
}

#[tokio::test(start_paused = true)]
async fn recording_without_bucket_waits_and_does_not_block_others() {
    let kit = RecorderFixture::with_idle(1, 1).await;
    let recording = kit.start_recording().await;
    kit.assert_states_hold("busy", 2 * MINUTE).await;
    // Once a minute, the finalize script reports why it cannot finish.
    kit.jibris.change(&recording, |jibri| jibri.recording_waits = Some("NO_BUCKET"));
    let standby = kube::api::Patch::Merge(json!({"spec": {"standby": true}}));
    kit.shards().patch("x-0", &Default::default(), &standby).await.unwrap();
    kit.assert_states_hold("busy idle", 10 * MINUTE).await;
    let waiting = kit.shards().get("x-0").await.unwrap().status.unwrap().waiting_for;
    assert_eq!(waiting.unwrap(), "1 recording to be collected", "a waiting recording keeps a standby shard");
    let reasons = kit.event_reasons().await;
    assert_eq!(reasons.iter().filter(|reason| *reason == "RecordingWaits").count(), 1, "{reasons:?}");
    kit.eventually("the condition names the missing setting", async || {
        let conditions = kit.shards().get("x-0").await.unwrap().status.unwrap_or_default().conditions;
        let limited = conditions.into_iter().find(|one| one.type_ == "ScalingLimited").unwrap();
        if limited.message.contains("spec.jibri.bucket") { Ok(()) } else { Err(limited.message) }
    })
    .await;
    kit.finish_recording(&recording);
    kit.wait_for_states("idle").await;
    assert_eq!(kit.interrupted(), Vec::<String>::new());
}

async fn outcomes(kit: &RecorderFixture) -> Vec<String> {
    let mut reasons = kit.event_reasons().await;
    reasons.retain(|reason| reason.starts_with("Recording"));
    reasons.sort();
    reasons
}

#[tokio::test(start_paused = true)]
async fn waiting_recording_outlives_an_upgrade_and_its_jitsi_and_its_loss_is_reported() {
    let kit = RecorderFixture::with_leader(Default::default()).await;
    kit.create_jitsi(json!({"jibri": {"enabled": true}})).await;
    kit.wait_ready(1).await;
    kit.wait_for_states("idle").await;
    let recording = kit.start_recording().await;
    kit.jibris.change(&recording, |jibri| jibri.recording_waits = Some("NOT_TAKEN"));
    kit.wait_for_states("busy idle").await;

    kit.patch_sample(json!({"spec": {"image": {"tag": "2"}}})).await;
    kit.wait_ready(1).await;
    kit.eventually("the old shard has only its recorder", async || {
        kit.pods()
            .list_metadata(&ListParams::default().labels("apps.jit.si/shard=jitsi-sample-0"))
            .await
            .unwrap()
            .items
            .len()
            == 1
    })
    .await;
    kit.jitsis().delete("jitsi-sample", &DeleteParams::default()).await.unwrap();
    kit.assert_states_hold("busy", 2 * MINUTE).await;
    kit.api().get("networking.k8s.io/v1/networkpolicies/jitsi-sample-0-jibri").await.ok();
    kit.api().get("policy/v1/poddisruptionbudgets/jitsi-sample-0-protected").await.ok();

    kit.pods().delete(&recording, &DeleteParams::default().grace_period(0)).await.unwrap();
    kit.wait_deleted("jitsi-sample-0").await;
    kit.eventually("the loss is reported", async || outcomes(&kit).await == ["RecordingLost", "RecordingWaits"]).await;
}

#[tokio::test(start_paused = true)]
async fn pods_of_an_earlier_shard_do_not_block_their_names() {
    let kit = RecorderFixture::with_leader(Default::default()).await;
    for name in ["x-0-jibri-0", "x-0-jvb-0"] {
        let metadata =
            json!({"name": name, "labels": {"apps.jit.si/shard": "x-0"}, "finalizers": ["example.org/busy"]});
        kit.api()
            .post("v1/pods", &json!({"metadata": metadata, "spec": {"containers": [{"name": "a", "image": "a"}]}}))
            .await
            .ok();
        kit.api().delete(&format!("v1/pods/{name}")).await.ok();
    }
    kit.set_spares(1, 1).await;
    kit.wait_for_states("idle").await;
    kit.wait_for_phase("x-0", Phase::Ready).await;
}
