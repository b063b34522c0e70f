//! The status is accurate and complete from creation on, even when the API server rejects requests.

use controller_api::Phase;
use controller_kubernetes::metrics::LoadSample;
use serde_json::json;
use testkit::{Fault, MERGE};

use crate::support::{MINUTE, TestController};

#[tokio::test(start_paused = true)]
async fn new_jitsi_is_pending_before_any_controller_runs() {
    let kit = TestController::start().await;
    kit.apply_sample().await;
    let status = kit.jitsis().get("jitsi-sample").await.unwrap().status.unwrap();
    assert_eq!((status.phase, status.observed_generation), (Some(Phase::Pending), Some(-1)));
}

#[tokio::test(start_paused = true)]
async fn pod_security_refusal_is_shown_with_the_setting_that_avoids_it() {
    let kit = TestController::start().await;
    let restricted = json!({"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}});
    kit.api().patch(&format!("/api/v1/namespaces/{}", kit.namespace()), MERGE, &restricted).await.ok();
    kit.apply_sample().await;
    kit.patch_sample(json!({"spec": {"jibri": null}})).await;
    let kit = kit.with_leader().await;
    kit.eventually("the Jitsi reports the refusal", async || {
        let text = kit.jitsis().get("jitsi-sample").await.unwrap().status.unwrap().waiting_for.unwrap_or_default();
        let complete = text.contains("violates PodSecurity") && text.contains("set spec.jvb.exposure to router");
        if complete { Ok(()) } else { Err(text) }
    })
    .await;
    kit.patch_sample(json!({"spec": {"jvb": {"exposure": "nodePort"}}})).await;
    kit.wait_ready(1).await;
    kit.eventually("the refusal is gone", async || {
        let groups = kit.shards().get("jitsi-sample-0").await.unwrap().status.unwrap().groups;
        groups.iter().all(|group| group.limited.is_none())
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn jitsi_follows_its_degraded_shard_while_its_other_writes_fail() {
    let kit = TestController::sample().await;
    kit.faults().add(Fault::status(503).on("statefulsets").by("one").verbs(&["patch"]));
    kit.patch_sample(json!({"spec": {"proxy": {"replicas": 3}}})).await;
    kit.nodes().set_ready("jitsi-sample-0-prosody-0", false);
    kit.wait_for_phase("jitsi-sample-0", Phase::Degraded).await;
    kit.eventually("the Jitsi is degraded", async || {
        kit.jitsis().get("jitsi-sample").await.unwrap().status.unwrap().phase == Some(Phase::Degraded)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn jitsi_is_critical_only_while_no_shard_is_ready() {
    let kit = TestController::sample().await;
    kit.scale(2).await;
    kit.wait_ready(2).await;

    for (prosody, is_ready, text, is_critical) in [
        ("jitsi-sample-0-prosody-0", false, "1 of 2", false),
        ("jitsi-sample-1-prosody-0", false, "0 of 2", true),
        ("jitsi-sample-1-prosody-0", true, "1 of 2", false),
    ] {
        kit.nodes().set_ready(prosody, is_ready);
        let status = kit.wait_for_condition("Available", "False", text).await;

        let load = LoadSample { jitsis: vec![(["a", "b"].map(str::to_owned), status)], ..LoadSample::default() };
        let series = r#"roompin_controller_jitsi_critical{jitsi="b",namespace="a",reason="NoMeeting"} 1"#;
        assert_eq!(kit.metrics_with(load).contains(series), is_critical, "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn failing_watch_is_counted() {
    let kit = TestController::start().await;
    kit.faults().add(Fault::status(403).on("jitsis").by("one").verbs(&["watch"]));
    let controller = kit.run("one").await;
    let series = r#"roompin_controller_errors_total{kind="Jitsi",reason="watch"}"#;
    kit.eventually("the error is counted", async || controller.metrics.text().contains(series)).await;
}

#[tokio::test(start_paused = true)]
async fn status_reports_no_problem_for_disabled_recording_or_a_pod_that_has_vanished() {
    let kit = TestController::start().await.with_leader().await;
    kit.create_jitsi(json!({})).await;
    kit.wait_ready(1).await;
    kit.wait_for_condition("RecordersAvailable", "True", "Recording is disabled").await;

    kit.faults().add(Fault::status(404).on("pods").by("one").verbs(&["patch"]).times(2));
    kit.clear_requests();

    // The controller records the requested drain in the pod. Only the patch that follows the faults is listed.
    let drain = json!({"metadata": {"annotations": {"apps.jit.si/drain": "true"}}});
    kit.api().patch("v1/pods/jitsi-sample-0-jvb-0", MERGE, &drain).await.ok();
    kit.eventually("a pod is patched", async || {
        kit.writes_by("one").iter().any(|write| write.starts_with("patch") && write.contains("/pods/"))
    })
    .await;

    tokio::time::sleep(MINUTE).await;
    assert!(!kit.event_reasons().await.contains(&"Refused".to_owned()));
}
