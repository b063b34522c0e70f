//! People can record during an upgrade, and a recording that cannot be stored is visible.

use controller_api::Phase;
use kube::ResourceExt;
use serde_json::json;
use testkit::MERGE;

use super::kit::RecorderFixture;
use crate::support::MINUTE;

const OLD: &str = "jitsi-sample-0";
const NEW: &str = "jitsi-sample-1";

#[tokio::test(start_paused = true)]
async fn shard_with_a_broken_recorder_gets_rooms_only_when_the_old_shard_fails() {
    let kit = RecorderFixture::with_leader(Default::default()).await;
    kit.create_jitsi(json!({"jibri": {"enabled": true}})).await;
    kit.wait_ready(1).await;
    kit.wait_for_condition("RecordersAvailable", "True", "1 of 1").await;

    kit.patch_sample(json!({"spec": {"timezone": "Asia/Tokyo", "jibri": {"image": "example.org/jibri:missing"}}}))
        .await;
    kit.wait_for_condition("Stalled", "True", "jibri:missing cannot be pulled").await;
    tokio::time::sleep(2 * MINUTE).await;
    assert!(!kit.shards().get(OLD).await.unwrap().spec.drain);
    assert_eq!(kit.shards().get(NEW).await.unwrap().status.unwrap().state, None);

    kit.nodes().set_ready(&format!("{OLD}-prosody-0"), false);
    kit.wait_for_phase(NEW, Phase::Ready).await;
}

#[tokio::test(start_paused = true)]
async fn recorders_are_available_only_while_one_is_idle() {
    let kit = RecorderFixture::with_leader(Default::default()).await;
    kit.create_jitsi(json!({})).await;
    kit.wait_ready(1).await;

    let prosody = json!({"nodeSelector": {"pool": "none"}});
    kit.patch_sample(json!({"spec": {"jibri": {"enabled": true, "maxReplicas": 1}, "prosody": prosody}})).await;
    kit.wait_for_condition("RecordersAvailable", "False", "0 of 2").await;

    kit.patch_sample(json!({"spec": {"prosody": null}})).await;
    kit.wait_for_condition("RecordersAvailable", "True", "1 of 1").await;

    let bridge = format!("{NEW}-jvb-0");
    kit.nodes().set_ready(&bridge, false);
    kit.wait_for_condition("RecordersAvailable", "False", "0 of 1").await;
    kit.nodes().set_ready(&bridge, true);
    kit.wait_for_condition("RecordersAvailable", "True", "1 of 1").await;

    kit.set_conferences(NEW, 1);
    tokio::time::sleep(MINUTE).await;
    let time_without_spare = || kit.shard_metric(NEW, "without_spare_seconds_total").unwrap();
    assert!(time_without_spare() < 1.0);

    kit.start_recording().await;
    kit.wait_for_condition("RecordersAvailable", "False", "0 of 1").await;
    kit.eventually("the time is counted", async || time_without_spare() >= 60.0).await;
}

#[tokio::test(start_paused = true)]
async fn shard_that_has_lost_its_node_cannot_record() {
    let kit = RecorderFixture::with_leader(Default::default()).await;
    kit.create_jitsi(json!({"jibri": {"enabled": true}})).await;
    kit.wait_for_condition("RecordersAvailable", "True", "1 of 1").await;

    let prosody = format!("{OLD}-prosody-0");
    let node = kit.pods().get(&prosody).await.unwrap().spec.unwrap().node_name.unwrap();
    let condition = json!({"type": "Ready", "status": "Unknown", "lastTransitionTime": kit.cluster.now()});
    kit.nodes().set_ready(&prosody, false);
    kit.wait_for_condition("RecordersAvailable", "False", "on 0 of").await;

    kit.api()
        .patch(&format!("/api/v1/nodes/{node}/status"), MERGE, &json!({"status": {"conditions": [condition]}}))
        .await
        .ok();

    kit.eventually("the shard reports it", async || {
        let conditions = kit.shards().get(OLD).await.unwrap().status.unwrap().conditions;
        conditions.iter().any(|one| one.type_ == "RecordersAvailable" && one.reason == "NodeUnreachable")
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn waiting_recording_is_shown_and_gets_the_corrected_bucket_after_its_shard_has_gone() {
    let kit = RecorderFixture::with_leader(Default::default()).await;
    let keys = json!({"metadata": {"name": "keys"}, "stringData": {"ACCESS_KEY": "a", "SECRET_KEY": "b"}});
    kit.api().post("v1/secrets", &keys).await.ok();
    let bucket = json!({"host": "typo.example.org", "name": "talks", "secret": {"name": "keys"}});
    kit.create_jitsi(json!({"jibri": {"enabled": true, "bucket": bucket}})).await;
    kit.wait_for_states("idle").await;

    kit.jibris.change(&format!("{OLD}-jibri-0"), |jibri| jibri.bucket_error = Some(6));
    kit.wait_for_condition("RecordingsAtRisk", "True", "Check bucket.host").await;
    kit.wait_for_condition("RecordersAvailable", "True", "1 of 1").await;

    let recording = kit.start_recording().await;
    kit.jibris.change(&recording, |jibri| jibri.recording_waits = Some("NOT_TAKEN"));
    kit.patch_sample(json!({"spec": {"timezone": "Asia/Tokyo"}})).await;
    kit.wait_for_phase(OLD, Phase::Drained).await;
    kit.wait_ready(1).await;
    kit.wait_for_condition("RecordingsAtRisk", "True", &recording).await;
    kit.eventually("the gauge shows it", async || kit.shard_metric(OLD, "waiting_recordings") == Some(1.0)).await;

    kit.patch_sample(json!({"spec": {"jibri": {"bucket": {"host": "s3.example.org"}}}})).await;
    kit.eventually("the recorder has the new address", async || {
        let pod = kit.pods().get(&recording).await.unwrap();
        pod.annotations().get("apps.jit.si/bucket").is_some_and(|text| text == "https://s3.example.org talks us-east-1")
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn recording_on_an_unreachable_node_is_at_risk() {
    let kit = RecorderFixture::with_leader(Default::default()).await;
    kit.create_jitsi(json!({"jibri": {"enabled": true}})).await;
    kit.wait_for_states("idle").await;
    let recording = kit.start_recording().await;
    kit.wait_for_states("busy idle").await;

    let spec = kit.pods().get(&recording).await.unwrap().spec.unwrap();
    let tolerations = spec.tolerations.unwrap();
    assert!(
        tolerations.len() == 2 && tolerations.iter().all(|one| one.toleration_seconds.is_none()),
        "{tolerations:?}"
    );

    // The node lifecycle controller leaves the containers' condition as it is.
    kit.nodes().disconnect(&spec.node_name.unwrap());
    let conditions = json!([{"type": "Ready", "status": "False"}, {"type": "ContainersReady", "status": "True"}]);
    let status = json!({"status": {"conditions": conditions}});
    kit.api().patch(&format!("v1/pods/{recording}/status"), MERGE, &status).await.ok();

    kit.eventually("the gauge shows it", async || kit.shard_metric(OLD, "waiting_recordings") == Some(1.0)).await;
    kit.wait_for_condition("RecordingsAtRisk", "True", "is unreachable").await;
}

#[tokio::test(start_paused = true)]
async fn recorder_starts_within_a_small_limit_range_and_its_eviction_is_quoted() {
    let kit = RecorderFixture::with_leader(Default::default()).await;
    let limits = json!([{"type": "Container", "default": {"ephemeral-storage": "100Mi"}}]);
    kit.api().post("v1/limitranges", &json!({"metadata": {"name": "disk"}, "spec": {"limits": limits}})).await.ok();
    kit.set_spares(1, 1).await;
    kit.wait_for_states("idle").await;

    let recording = kit.start_recording().await;
    kit.wait_for_states("busy").await;
    let evicted = json!({"status": {"phase": "Failed", "message": "The node was low on resource."}});
    kit.api().patch(&format!("v1/pods/{recording}/status"), MERGE, &evicted).await.ok();

    kit.eventually("the event has the cause", async || {
        json!(kit.events().await).to_string().contains("low on resource")
    })
    .await;
}
