//! The normal lifecycle of a recorder group. `crash.rs` covers this lifecycle without webhook reports.

use controller_api::Phase;
use controller_objects::validate::Defaults;
use kube::{
    ResourceExt,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::json;

use super::kit::RecorderFixture;
use crate::support::MINUTE;

/// The pod is deleted promptly, although its container would keep running for hours after Jibri has finished.
#[tokio::test(start_paused = true)]
async fn busy_recorder_is_isolated_replaced_and_deleted_after_recording() {
    let kit = RecorderFixture::with_idle(2, 4).await;
    kit.nodes().stops_after("jibri", 300 * MINUTE);
    let first = kit.start_recording().await;
    kit.wait_for_states("busy idle idle").await;
    let pod = kit.pods().get(&first).await.unwrap();
    assert_eq!(pod.labels()["apps.jit.si/protected"], "true");
    assert_eq!(pod.annotations()["cluster-autoscaler.kubernetes.io/safe-to-evict"], "false");
    assert_eq!(pod.owner_references()[0].kind, "JitsiShard", "the shard still owns it");
    let group = kit.eventually("the status counts the busy recorder", async || {
        let groups = kit.shards().get("x-0").await.unwrap().status.unwrap_or_default().groups;
        let found = groups.into_iter().find(|group| group.kind.as_str() == "jibri");
        found.filter(|group| (group.busy, group.idle) == (1, 2))
    });
    assert_eq!(group.await.desired, 3);

    // The group reaches its maximum size.
    let second = kit.start_recording().await;
    let third = kit.start_recording().await;
    kit.assert_states_hold("busy busy busy idle", 3 * MINUTE).await;
    kit.finish_recording(&second);
    kit.wait_for_states("busy busy idle idle").await;
    kit.finish_recording(&first);
    kit.finish_recording(&third);
    kit.assert_states_hold("idle idle", 5 * MINUTE).await;
    assert_eq!(kit.interrupted(), Vec::<String>::new());
    let statuses = kit.jibris.response_counts();
    assert!(statuses.keys().all(|status| *status == 200), "{statuses:?}");
    let reasons = kit.event_reasons().await;
    assert!(reasons.contains(&"RecorderIsolated".to_owned()), "{reasons:?}");
}

#[tokio::test(start_paused = true)]
async fn dead_recorder_is_deleted_but_unresponsive_ready_one_is_kept() {
    let kit = RecorderFixture::with_idle(2, 9).await;
    let names: Vec<_> = kit.recorder_labels().await.into_keys().collect();
    // Both recorders stop responding. The kubelet still reports the first as ready, but not the second.
    kit.jibris.change(&names[0], |jibri| jibri.unresponsive = true);
    kit.jibris.change(&names[1], |jibri| jibri.unresponsive = true);
    kit.nodes().set_ready(&names[1], false);
    kit.eventually("the dead recorder is reported as stuck", async || {
        kit.event_reasons().await.contains(&"RecorderStuck".to_owned())
            && kit.recorder_labels().await.contains_key(&names[0])
    })
    .await;
    // The unresponsive recorder does not count as a spare, so two others are kept.
    kit.assert_states_hold("idle idle idle", 10 * MINUTE).await;
    assert!(kit.recorder_labels().await.contains_key(&names[0]));
    // A recording on the unresponsive recorder continues, although the controller does not know about the recording.
    kit.jibris.set(&names[0], "BUSY", kit.cluster.now());
    tokio::time::sleep(10 * MINUTE).await;
    kit.jibris.change(&names[0], |jibri| jibri.unresponsive = false);
    kit.wait_for_states("busy idle idle").await;
    assert_eq!(kit.interrupted(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn scaling_to_zero_removes_only_idle_recorders() {
    let kit = RecorderFixture::with_idle(3, 9).await;
    // A manually changed state label is corrected.
    let name = kit.recorder_labels().await.into_keys().next().unwrap();
    let wrong = Patch::Merge(json!({"metadata": {"labels": {"apps.jit.si/state": "tired"}}}));
    kit.pods().patch(&name, &PatchParams::default(), &wrong).await.unwrap();
    kit.wait_for_states("idle idle idle").await;
    let recording = kit.start_recording().await;
    kit.wait_for_states("busy idle idle idle").await;
    kit.set_spares(0, 9).await;
    kit.assert_states_hold("busy", 5 * MINUTE).await;
    // With recorders disabled, the last recording may still finish.
    kit.apply_shard(json!({"enabled": false})).await;
    kit.assert_states_hold("busy", 5 * MINUTE).await;
    kit.finish_recording(&recording);
    kit.wait_for_states("").await;
    assert_eq!(kit.interrupted(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn template_change_replaces_only_idle_recorders() {
    let kit = RecorderFixture::with_idle(2, 6).await;
    let recording = kit.start_recording().await;
    kit.wait_for_states("busy idle idle").await;
    kit.apply_shard(json!({"enabled": true, "replicas": 2, "maxReplicas": 6, "image": "example.org/jibri:2"})).await;
    kit.eventually("only the busy recorder has the old image", async || {
        let pods = kit.pods().list(&ListParams::default().labels("app.kubernetes.io/component=jibri")).await.unwrap();
        let image = |pod: &k8s_openapi::api::core::v1::Pod| pod.spec.as_ref()?.containers[0].image.clone();
        let old = pods.iter().filter(|pod| image(pod).as_deref() != Some("example.org/jibri:2"));
        let old: Vec<_> = old.map(ResourceExt::name_any).collect();
        if old == [recording.clone()] { Ok(()) } else { Err(format!("{old:?}")) }
    })
    .await;
    kit.wait_for_states("busy idle idle").await;
    assert_eq!(kit.interrupted(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn newly_enabled_groups_wait_until_the_shard_can_use_them() {
    let kit = RecorderFixture::with_leader(Defaults::default()).await;
    kit.apply_shard(json!({"enabled": false})).await;
    kit.wait_for_phase("x-0", Phase::Ready).await;
    let selector = ListParams::default().labels("app.kubernetes.io/component in (jibri,sip-jibri,jigasi)");
    let count_pods = async || kit.pods().list_metadata(&selector).await.unwrap().items.len();

    // The conference defers the restart of Prosody and Jicofo.
    kit.set_conferences("x-0", 1);
    let enabled = json!({"enabled": true});
    let patch = json!({"spec": {"jibri": enabled, "sipJibri": enabled, "jigasi": enabled}});
    kit.shards().patch("x-0", &PatchParams::default(), &Patch::Merge(patch)).await.unwrap();
    tokio::time::sleep(MINUTE).await;

    assert_eq!(count_pods().await, 0);
    let groups = kit.shards().get("x-0").await.unwrap().status.unwrap().groups;
    assert_eq!(groups.len(), 1, "a group without its pods would raise an alert: {groups:?}");

    kit.set_conferences("x-0", 0);
    kit.wait_for_states("idle idle").await;
    assert_eq!(count_pods().await, 3);
}
