//! Applies an authenticated report. Any replica may do so. Every write includes the pod's UID, so it cannot affect a
//! newer pod of the same name.

use controller_plan::{
    Note,
    recorders::{self, DeleteReason, mark},
    report::{Busy, Report},
};
use controller_rest::audit::Entry;
use k8s_openapi::api::core::v1::{ObjectReference, Pod};
use kube::{
    Api, Resource, ResourceExt,
    api::{DeleteParams, Patch, Preconditions},
};

use super::{RecorderOwner, Refusal, WebhookState};
use crate::{
    adopt,
    apply::{patching, read},
    observe::{
        PodView,
        recorder::{label, recorder},
    },
    rest::{MANAGER, kubernetes::audit},
};

/// Records the recorder's state, or deletes the pod once it has finished recording. Returns the outcome as a metric
/// label.
pub(super) async fn apply_report(
    hooks: &WebhookState,
    pod: &Pod,
    owner: RecorderOwner,
    received: Report,
) -> Result<&'static str, Refusal> {
    let now = hooks.rest.now();
    let received = Report { at: Some(now), ..received };
    if PodView(pod).is_deleting() {
        return Ok("leaving");
    }

    match (received.busy, owner) {
        // This pod also reports the outcome of its recording, so keep it. The leader deletes it once the outcome is
        // known.
        (Some(Busy::Expired), _) if recorder(pod, None).reports_outcome => Ok("held"),
        (Some(Busy::Expired), _) => delete(hooks, pod, owner).await,
        (_, RecorderOwner::Managed) => note(hooks, pod, &received).await,
        (Some(Busy::Busy), RecorderOwner::Adopted) => {
            let Some(adoption) = &hooks.rest.defaults.adoption else { return Err(Refusal::NotRecorder) };
            if adopt::is_isolated(pod, adoption) && !mark::is_due(PodView(pod).report().as_ref(), &received, now) {
                return Ok("same");
            }

            let newly_busy = !adopt::is_isolated(pod, adoption);
            let isolated = adopt::isolate(&hooks.rest.client, pod, adoption, &received);
            let written = write_outcome(read("isolate a recorder", isolated).await, "busy")?;
            if written == "busy" && newly_busy {
                publish_event(hooks, pod, Some(recorders::isolated_event(&pod.name_any()))).await;
            }
            Ok(written)
        }
        // An idle adopted recorder needs no action, because its ReplicaSet still manages it.
        (_, RecorderOwner::Adopted) => Ok("idle"),
    }
}

async fn note(hooks: &WebhookState, pod: &Pod, received: &Report) -> Result<&'static str, Refusal> {
    let now = hooks.rest.now();
    let before = label(pod);
    let received = &received.clone().after(PodView(pod).report().as_ref());
    let busy = received.busy.unwrap_or(Busy::Idle);

    if busy == Busy::Idle && before.is_some_and(|before| before != Busy::Idle) {
        // Reports can arrive out of order, so ignore a change back to idle. Polling detects a real restart.
        return Ok("held");
    }
    let new_state = (before != Some(busy)).then_some(busy);
    if new_state.is_none() && !mark::is_due(PodView(pod).report().as_ref(), received, now) {
        return Ok("same");
    }

    let api: Api<Pod> = Api::namespaced(hooks.rest.client.clone(), &pod.namespace().unwrap_or_default());
    let params = patching(MANAGER);
    let version = pod.resource_version();
    let patch =
        Patch::Merge(mark::patch(&pod.uid().unwrap_or_default(), version.as_deref(), new_state, Some(received)));
    let outcome = if busy == Busy::Busy { "busy" } else { "idle" };
    let result = read("record a recorder's state", api.patch(&pod.name_any(), &params, &patch)).await;
    let written = write_outcome(result, outcome)?;

    if written == "busy" && new_state.is_some() {
        publish_event(hooks, pod, Some(recorders::isolated_event(&pod.name_any()))).await;
    }
    Ok(written)
}

async fn delete(hooks: &WebhookState, pod: &Pod, owner: RecorderOwner) -> Result<&'static str, Refusal> {
    let api: Api<Pod> = Api::namespaced(hooks.rest.client.clone(), &pod.namespace().unwrap_or_default());
    let params = DeleteParams {
        preconditions: Some(Preconditions { uid: pod.uid(), resource_version: None }),
        // An adopted pod keeps its own grace period, because the controller does not know what work the pod still has
        // to finish.
        grace_period_seconds: if owner == RecorderOwner::Managed { DeleteReason::Expired.grace() } else { None },
        ..DeleteParams::default()
    };
    let result = read("delete a finished recorder", api.delete(&pod.name_any(), &params)).await;
    let written = write_outcome(result, "expired")?;

    if written == "expired" {
        // This is a no-op for an adopted pod, which has no shard and so no audit log.
        audit::record(&hooks.rest, pod, |instances| Entry::Ended { instances }).await;
        publish_event(hooks, pod, recorders::deletion_event(&recorder(pod, None), DeleteReason::Expired)).await;
    }
    Ok(written)
}

/// Publishes an event on the recorder's shard, or on the pod itself if it is adopted.
pub(super) async fn publish_event(hooks: &WebhookState, pod: &Pod, note: Option<Note>) {
    let shard = pod.owner_references().iter().find(|owner| owner.kind == "JitsiShard");
    let subject = match shard {
        Some(owner) => ObjectReference {
            api_version: Some(owner.api_version.clone()),
            kind: Some(owner.kind.clone()),
            name: Some(owner.name.clone()),
            namespace: pod.namespace(),
            uid: Some(owner.uid.clone()),
            ..ObjectReference::default()
        },
        None => pod.object_ref(&()),
    };

    hooks.events.publish(&subject, note.as_slice()).await;
}

/// Maps the result of a write to an outcome label. A pod that was deleted or replaced is not an error.
pub(super) fn write_outcome<T>(
    result: Result<T, crate::apply::Error>,
    outcome: &'static str,
) -> Result<&'static str, Refusal> {
    match result {
        Ok(_) => Ok(outcome),
        Err(error) if error.is_gone() => Ok("gone"),
        Err(error) => {
            tracing::warn!(%error, "cannot store a recorder's report");
            Err(Refusal::ApiError)
        }
    }
}
