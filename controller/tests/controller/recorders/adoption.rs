//! Adoption of a recorder Deployment that the user created. Like jibri-pod-controller, the controller manages its pods
//! only through labels.

use std::time::Duration;

use controller_objects::validate::{Adoption, Defaults};
use k8s_openapi::{api::core::v1::Pod, apimachinery::pkg::apis::meta::v1::LabelSelector};
use kube::{ResourceExt, api::ListParams};
use serde_json::json;

use super::kit::RecorderFixture;
use crate::support::MINUTE;

fn adoption(unauthenticated: bool) -> Defaults {
    let selector =
        LabelSelector { match_labels: Some([("app".to_owned(), "jibri".to_owned())].into()), match_expressions: None };
    Defaults {
        adoption: Some(Adoption {
            selector: selector.try_into().unwrap(),
            busy_labels: [("state".to_owned(), "busy".to_owned())].into(),
            port: 2222,
            interval: Duration::from_secs(30),
            unauthenticated,
        }),
        ..Defaults::default()
    }
}

/// Starts a controller with adoption enabled, and a Deployment of two idle recorders.
async fn start_with_deployment(unauthenticated: bool) -> RecorderFixture {
    let kit = RecorderFixture::with_leader(adoption(unauthenticated)).await;
    let labels = json!({"app": "jibri", "state": "idle"});
    let pod = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "jibri", "image": "jibri:1"}]}});
    let deployment = json!({"metadata": {"name": "jibri"},
        "spec": {"replicas": 2, "selector": {"matchLabels": labels}, "template": pod}});
    kit.api().post("apps/v1/deployments", &deployment).await.ok();
    wait_for_states(&kit, "idle idle").await;
    kit.eventually("both recorders are running", async || {
        pods(&kit).await.iter().all(|pod| kit.jibris.status(&pod.name_any()) == Some("IDLE"))
    })
    .await;
    kit
}

async fn pods(kit: &RecorderFixture) -> Vec<Pod> {
    kit.pods().list(&ListParams::default().labels("app=jibri")).await.unwrap().items
}

/// Waits until the pods' sorted `state` labels are `expected`, such as `(busy) idle idle`. Parentheses mark pods that
/// their ReplicaSet has released.
async fn wait_for_states(kit: &RecorderFixture, expected: &str) {
    kit.eventually(&format!("pods are '{expected}'"), async || {
        let mut states: Vec<String> = pods(kit)
            .await
            .iter()
            .map(|pod| {
                let state = pod.labels()["state"].clone();
                if pod.owner_references().is_empty() { format!("({state})") } else { state }
            })
            .collect();
        states.sort();
        if states.join(" ") == expected { Ok(()) } else { Err(states.join(" ")) }
    })
    .await;
}

async fn start_recording(kit: &RecorderFixture) -> String {
    let all = pods(kit).await;
    let idle = all.iter().map(ResourceExt::name_any).find(|name| kit.jibris.status(name) == Some("IDLE"));
    let name = idle.unwrap();
    kit.jibris.set(&name, "BUSY", kit.cluster.now());
    name
}

#[tokio::test(start_paused = true)]
async fn adopted_deployment_gets_new_spare_for_each_busy_recorder() {
    let kit = start_with_deployment(true).await;
    let recording = start_recording(&kit).await;
    wait_for_states(&kit, "(busy) idle idle").await;
    let pod = kit.pods().get(&recording).await.unwrap();
    assert_eq!(pod.annotations()["cluster-autoscaler.kubernetes.io/safe-to-evict"], "false");
    let manager = |field: &k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry| {
        field.manager.as_deref() == Some("jibri-pod-controller") && field.operation.as_deref() == Some("Apply")
    };
    assert!(pod.managed_fields().iter().any(manager), "the field manager is still jibri-pod-controller");
    tokio::time::sleep(30 * MINUTE).await;
    wait_for_states(&kit, "(busy) idle idle").await;
    kit.finish_recording(&recording);
    wait_for_states(&kit, "idle idle").await;
    assert!(!pods(&kit).await.iter().any(|pod| pod.name_any() == recording));
    assert_eq!(kit.interrupted(), Vec::<String>::new());
    assert!(kit.jibris.response_counts().keys().all(|status| *status == 200), "{:?}", kit.jibris.response_counts());
    assert_events(&kit, &["RecorderIsolated", "RecorderFinished"]).await;
}

/// Asserts that events with these reasons were emitted, by any replica.
async fn assert_events(kit: &RecorderFixture, reasons: &[&str]) {
    let seen = kit.event_reasons().await;
    assert!(reasons.iter().all(|reason| seen.iter().any(|one| one == reason)), "{reasons:?} are not all in {seen:?}");
}

/// This test does not allow unauthenticated reports, so all of the recorders' reports are rejected.
#[tokio::test(start_paused = true)]
async fn periodic_sweep_manages_adopted_recorders_without_reports() {
    let kit = start_with_deployment(false).await;
    let (first, second) = (start_recording(&kit).await, start_recording(&kit).await);
    wait_for_states(&kit, "(busy) (busy) idle idle").await;
    kit.finish_recording(&first);
    wait_for_states(&kit, "(busy) idle idle").await;
    // The second recorder hangs: it stops responding, and later its kubelet marks it as not ready.
    kit.jibris.change(&second, |jibri| jibri.unresponsive = true);
    tokio::time::sleep(10 * MINUTE).await;
    wait_for_states(&kit, "(busy) idle idle").await;
    kit.nodes().set_ready(&second, false);
    tokio::time::sleep(10 * MINUTE).await;
    wait_for_states(&kit, "(busy) idle idle").await;
    assert_events(&kit, &["RecorderIsolated", "RecorderFinished"]).await;
    assert_eq!(kit.jibris.response_counts().into_keys().collect::<Vec<_>>(), [401]);
}
