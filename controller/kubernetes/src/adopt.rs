//! Manages recorders that belong to external Deployments, as jibri-pod-controller does. A busy pod is relabelled, so
//! that its ReplicaSet releases it and creates a replacement. A pod that has finished recording is deleted. The
//! Deployment's replica count is therefore the number of spares, and this controller does not change it.
//!
//! Labels are written by server-side apply under jibri-pod-controller's field manager, which takes over the fields that
//! jibri-pod-controller set before a migration.

use std::{convert::Infallible, sync::Arc};

use controller_api::REPORT;
use controller_objects::validate::Adoption;
use controller_plan::{
    Note,
    recorders::{self, DeleteReason, Recorder, RecorderState},
    report::{Busy, Report},
};
use futures_util::{StreamExt, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{DeleteParams, ListParams, Patch, PatchParams, Preconditions},
};
use serde_json::json;

use crate::{
    apply::{self, read, scoped, write},
    observe::{PodView, recorder::recorder},
    reconcile::Context,
};

/// jibri-pod-controller's field manager.
pub const MANAGER: &str = "jibri-pod-controller";
const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict";
/// Maximum number of recorders that are polled concurrently.
const MAX_CONCURRENT_POLLS: usize = 16;

/// Returns whether the pod has the busy labels and is marked as unsafe to evict.
pub(crate) fn is_isolated(pod: &Pod, adoption: &Adoption) -> bool {
    let labelled = adoption.busy_labels.iter().all(|(key, value)| pod.labels().get(key) == Some(value));
    labelled && PodView(pod).annotation(SAFE_TO_EVICT) == Some("false")
}

/// Sets the busy labels on a pod, even if another field manager owns them. The UID is a precondition, so a newer pod
/// with the same name is not affected.
pub(crate) async fn isolate(
    client: &Client,
    pod: &Pod,
    adoption: &Adoption,
    last_report: &Report,
) -> kube::Result<Pod> {
    let api: Api<Pod> = Api::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
    let report = serde_json::to_string(last_report).unwrap_or_default();
    let document = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": pod.name_any(),
            "uid": pod.uid(),
            "labels": adoption.busy_labels,
            "annotations": {SAFE_TO_EVICT: "false", REPORT: report},
        },
    });

    api.patch(&pod.name_any(), &PatchParams::apply(MANAGER).force(), &Patch::Apply(&document)).await
}

/// Action to take on an adopted recorder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Isolate,
    Delete(DeleteReason),
}

impl Action {
    /// Returns the event to publish for this action.
    fn note(self, one: &Recorder) -> Option<Note> {
        match self {
            Self::Isolate => Some(recorders::isolated_event(&one.name)),
            Self::Delete(why) => recorders::deletion_event(one, why),
        }
    }
}

/// Chooses the action for a recorder in the given state. The controller normally leaves a pod alone while the pod
/// belongs to a ReplicaSet. There are two exceptions: it isolates a busy pod from the ReplicaSet, and it deletes a pod
/// that has finished recording so that the ReplicaSet creates a replacement. A pod whose Jibri has crashed stays,
/// because it has the recorded part.
fn step(state: RecorderState, isolated: bool) -> Option<Action> {
    match state {
        RecorderState::Busy if !isolated => Some(Action::Isolate),
        RecorderState::Over(DeleteReason::Expired) => Some(Action::Delete(DeleteReason::Expired)),
        RecorderState::Over(why) if isolated => Some(Action::Delete(why)),
        _ => None,
    }
}

/// Polls and manages the adopted recorders periodically, until the future is dropped.
pub async fn sweep(context: &Arc<Context>, namespace: Option<&str>) -> Infallible {
    let Some(adoption) = &context.defaults.adoption else { std::future::pending().await };

    loop {
        if let Err(error) = round(context, namespace, adoption).await {
            // jibri-pod-controller exits on this error. This controller continues, because the next attempt may
            // succeed.
            tracing::warn!(%error, "failed to check adopted recorders, retrying");
        }
        tokio::time::sleep(adoption.interval).await;
    }
}

/// Polls every adopted recorder once, and isolates or deletes it as needed.
///
/// # Errors
/// Fails if the pods cannot be listed.
pub async fn round(context: &Context, namespace: Option<&str>, adoption: &Adoption) -> Result<(), apply::Error> {
    let params = ListParams::default().labels(&adoption.selector.to_string());
    let list = read("list recorders", scoped::<Pod>(&context.client, namespace).list(&params)).await?;

    // Pods that a JitsiShard owns may match the selector too. The shard's reconciler manages those.
    let foreign =
        list.items.into_iter().filter(|pod| !pod.owner_references().iter().any(|one| one.kind == "JitsiShard"));

    let mut tasks = Vec::new();
    for pod in foreign {
        tasks.push(manage_recorder(context, pod, adoption));
    }
    stream::iter(tasks).buffer_unordered(MAX_CONCURRENT_POLLS).collect::<Vec<()>>().await;

    Ok(())
}

async fn manage_recorder(context: &Context, pod: Pod, adoption: &Adoption) {
    let isolated = is_isolated(&pod, adoption);

    // `None` disables the deletion of recorders that are busy without a session. A recording that was started over HTTP
    // shows no session in a poll, and an external pod may lack a preStop hook that would let that recording finish.
    let no_session_since = None;
    let label = isolated.then_some(Busy::Busy);
    let mut one = Recorder { label, has_long_grace: false, no_session_since, ..recorder(&pod, None) };

    let now = (context.clock)();
    if let Some(ip) = PodView(&pod).assigned_addresses().first()
        && let Ok(report) = context.pod_client.recorder(&ip.to_string(), adoption.port).await
    {
        one.response = Some(Report { at: Some(now), ..report });
    }

    let (states, _) = recorders::classify_all(std::slice::from_ref(&one), now);
    let Some(step) = step(states[0], isolated) else { return };

    match act(context, &pod, adoption, &one, step).await {
        Ok(()) => {
            tracing::info!(pod = one.name, ?step, "isolated or deleted an adopted recorder during the periodic check");
            context.events.publish(&pod.object_ref(&()), step.note(&one).as_slice()).await;
        }
        Err(error) if error.is_gone() => {}
        Err(error) => tracing::warn!(%error, pod = one.name, "failed to isolate or delete an adopted recorder"),
    }
}

async fn act(
    context: &Context,
    pod: &Pod,
    adoption: &Adoption,
    one: &Recorder,
    step: Action,
) -> Result<(), apply::Error> {
    if step == Action::Isolate {
        let last_report = one.response.clone().unwrap_or_default();
        let isolated = isolate(&context.client, pod, adoption, &last_report);
        return write(&context.leadership, "isolate a recorder", isolated).await.map(drop);
    }

    let api: Api<Pod> = Api::namespaced(context.client.clone(), &pod.namespace().unwrap_or_default());
    let params = DeleteParams {
        preconditions: Some(Preconditions { uid: pod.uid(), resource_version: None }),
        ..DeleteParams::default()
    };

    write(&context.leadership, &format!("delete Pod {}", one.name), api.delete(&one.name, &params)).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_are_left_to_their_replica_set_unless_busy_or_expired() {
        assert_eq!(step(RecorderState::Busy, false), Some(Action::Isolate));
        assert_eq!(step(RecorderState::Busy, true), None);
        for isolated in [false, true] {
            assert_eq!(
                step(RecorderState::Over(DeleteReason::Expired), isolated),
                Some(Action::Delete(DeleteReason::Expired))
            );
            assert_eq!(step(RecorderState::Unknown, isolated), None);
            assert_eq!(step(RecorderState::Leaving, isolated), None);
        }
        for why in [DeleteReason::Ended, DeleteReason::Silent, DeleteReason::Stuck] {
            assert_eq!(step(RecorderState::Over(why), false), None, "the pod is left to its ReplicaSet");
            assert_eq!(step(RecorderState::Over(why), true), Some(Action::Delete(why)));
        }
        assert_eq!(step(RecorderState::Spare, false), None);
        assert_eq!(step(RecorderState::Crashed, true), None, "the pod has the recorded part");
    }
}
