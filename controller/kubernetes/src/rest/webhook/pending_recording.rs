//! Handles reports of a finished recording that has not been uploaded or fetched yet. The finalize script repeats the
//! report and keeps Jibri busy, so a lost report loses no data. The controller publishes a warning event and marks the
//! pod as waiting, so that other recorders take the new recordings.

use controller_api::RECORDING_WAITS;
use controller_plan::{Note, recorders::mark, report::Busy};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::Patch};

use super::{
    Refusal, WebhookState,
    body::WaitReason,
    effect::{publish_event, write_outcome},
};
use crate::{
    apply::{patching, read},
    rest::MANAGER,
};

/// Marks the pod as holding a waiting recording and publishes a warning event, unless the pod is already marked.
/// Returns the outcome as a metric label.
pub(super) async fn note(hooks: &WebhookState, pod: &Pod, reason: WaitReason) -> Result<&'static str, Refusal> {
    let name = pod.name_any();
    let note = warning_event(&name, reason);
    if pod.annotations().contains_key(RECORDING_WAITS) {
        return Ok("same");
    }

    let api: Api<Pod> = Api::namespaced(hooks.rest.client.clone(), &pod.namespace().unwrap_or_default());
    let params = patching(MANAGER);
    let mut patch = mark::patch(&pod.uid().unwrap_or_default(), None, Some(Busy::Busy), None);
    mark::set_waiting_since(&mut patch, hooks.rest.now());
    let patch = Patch::Merge(patch);

    let patched = api.patch(&name, &params, &patch);
    let written = write_outcome(read("mark a pending recording", patched).await, "waits")?;
    if written == "waits" {
        publish_event(hooks, pod, Some(note)).await;
    }
    Ok(written)
}

fn warning_event(name: &str, reason: WaitReason) -> Note {
    match reason {
        WaitReason::NoBucket => Note::warning(
            "RecordingWaits",
            format!(
                "Recorder {name} has finished a recording, but no bucket is configured: \
                 copy the files from its pod, and then remove them."
            ),
        ),
        WaitReason::NotTaken => Note::warning(
            "RecordingWaits",
            format!(
                "Recorder {name} has finished a recording, but the upload to its bucket failed. It keeps retrying."
            ),
        ),
        WaitReason::ScriptFailed => Note::warning(
            "RecordingWaits",
            format!("The finalize script of recorder {name} failed, so its recording waits in the pod."),
        ),
    }
}
