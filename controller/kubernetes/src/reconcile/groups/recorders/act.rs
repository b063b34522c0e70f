//! Executes a recorder group's plan. A failed action is retried in the next reconcile and does not block the other
//! actions.

use controller_objects::build::{self, RecorderSettings};
use controller_plan::{
    Note,
    recorders::{Action, DeleteReason, Recorder, crashed_event, deletion_event, isolated_event},
    report::Busy,
};
use controller_rest::audit::Entry;
use futures_util::{StreamExt, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Resource, ResourceExt,
    api::{DeleteParams, Patch, Preconditions},
};

use super::{Mark, RecorderPlan, by_uid};
use crate::{
    apply::{self, patching, read, write},
    audit,
    clients::recorder::PORT,
    observe::{PodView, recorder::label},
    reconcile::{
        Context, Error,
        groups::{create::create, state::GroupsState, status::MANAGER},
    },
};

/// Maximum number of pods that are patched concurrently.
const MAX_CONCURRENT_PATCHES: usize = 8;

/// Executes the plan: first updates labels and annotations, then deletes pods, then creates pods.
///
/// # Errors
/// Returns the first error. Actions that do not depend on the failed action are still executed.
pub(in crate::reconcile::groups) async fn execute(
    context: &Context,
    observed: &GroupsState,
    recorder_plan: RecorderPlan,
) -> Result<(), Error> {
    let RecorderPlan { kind, found, marks, actions, mut notes, tally, desired, scaled, .. } = recorder_plan;
    let api: Api<Pod> = Api::namespaced(context.client.clone(), &observed.model.namespace);

    let mut deletes = Vec::new();
    let mut creates = Vec::new();
    for action in actions {
        match action {
            Action::Mark { .. } => {}
            Action::Delete { name, uid, why } => deletes.push((name, uid, why)),
            Action::Create { name, protected_until } => creates.push((name, protected_until)),
            Action::Note(note) => notes.push(note),
        }
    }

    let mut first_error = mark_all(context, &api, &found, marks, &mut notes).await.err();

    let mut ended = Vec::new();
    let mut retired = Vec::new();
    for (name, uid, why) in deletes {
        let Some(recorder) = found.iter().find(|recorder| recorder.uid == uid) else { continue };
        let deleted = delete(context, &api, recorder, why).await;
        if !matches!(deleted, Ok(true)) {
            // The pod was not deleted, so drop the event that announces its deletion. The next attempt publishes it.
            notes.retain(|note| Some(note) != deletion_event(recorder, why).as_ref());
        }

        match deleted {
            Ok(true) => {
                quote_kubelet(observed, recorder, why, &mut notes);
                let outcome = if recorder.deleting { None } else { recorder.outcome.as_ref() };
                notes.extend(outcome.and_then(|outcome| outcome.event(&name)));
                tracing::info!(recorder = name, why = why.label(), "deleted recorder");
                if why.needs_idle_check() {
                    retired.push(name.clone());
                }
                ended.push(name);
            }
            Ok(false) => tracing::debug!(recorder = name, why = why.label(), "recorder changed, skipping deletion"),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }

    let mut launched = Vec::new();
    for (name, protected_until) in creates {
        let webhook = context.defaults.webhook.as_ref().filter(|webhook| webhook.has_key());
        let settings = RecorderSettings { name: &name, webhook, protected_until, unsettled: !observed.env_current };
        let Some(pod) = build::recorder(&observed.model, kind, &settings) else { continue };
        let pod = build::passwords::read_from_copy(pod, &observed.model, observed.passwords.as_ref());

        match create(context, MANAGER, pod).await {
            Ok(_) => {
                notes.push(Note::normal("RecorderCreated", format!("Created recorder {name}.")));
                launched.push(name);
            }
            // The pod was created concurrently. The next reconcile picks it up.
            Err(error) if error.is_already_exists() => {}
            Err(error) => first_error = first_error.or(Some(error.into())),
        }
    }

    let count = tally.count();
    let mut entries: Vec<_> = scaled.into_iter().collect();
    if !launched.is_empty() {
        entries.push(Entry::Launched { instances: launched, count, desired });
    }
    if !retired.is_empty() {
        entries.push(Entry::Retired { instances: retired, count, desired });
    }
    if !ended.is_empty() {
        entries.push(Entry::Ended { instances: ended });
    }

    audit::record(context.audit_handles(), &observed.shard, kind, observed.now, &entries).await;
    context.events.publish(&observed.shard.object_ref(&()), &notes).await;
    first_error.map_or(Ok(()), Err)
}

/// Adds the kubelet's reason for ending a pod, such as an eviction, to the event about its deletion.
fn quote_kubelet(observed: &GroupsState, recorder: &Recorder, why: DeleteReason, notes: &mut [Note]) {
    let pod = observed.pods.iter().find(|pod| pod.metadata.uid.as_ref() == Some(&recorder.uid));
    let message = pod.and_then(|pod| pod.status.as_ref()?.message.as_ref());
    let event = deletion_event(recorder, why);

    if let Some((note, message)) = notes.iter_mut().find(|note| Some(&**note) == event.as_ref()).zip(message) {
        note.text = format!("{} The kubelet reports: {}", note.text, message.trim());
    }
}

async fn mark_all(
    context: &Context,
    api: &Api<Pod>,
    found: &[Recorder],
    marks: Vec<Mark>,
    notes: &mut Vec<Note>,
) -> Result<(), Error> {
    let known = by_uid(found);

    let mut patches = Vec::new();
    for Mark { uid, busy, patch } in marks {
        patches.extend(known.get(uid.as_str()).map(|one| mark_one(context, api, one, busy, patch)));
    }

    let results: Vec<_> = stream::iter(patches).buffered(MAX_CONCURRENT_PATCHES).collect().await;
    let mut first_error = None;
    for (one, busy, response) in results {
        match response {
            Ok(_) if busy == Some(Busy::Busy) => {
                let before = known.get(one.uid.as_str()).and_then(|one| one.label);
                tracing::info!(recorder = one.name, ?before, "recorder became busy");
                notes.push(isolated_event(&one.name));
            }
            Ok(_) if busy == Some(Busy::Expired) && one.reports_outcome => {
                let text =
                    format!("Recorder {} crashed while recording, and tries to store the recorded part.", one.name);
                notes.push(Note::warning("RecorderFailed", text));
            }
            Ok(_) if busy == Some(Busy::Expired) => notes.push(crashed_event(&one.name)),
            Ok(_) => {}
            Err(error) if error.is_gone() => {}
            Err(error) => first_error = first_error.or(Some(error.into())),
        }
    }
    first_error.map_or(Ok(()), Err)
}

async fn mark_one<'a>(
    context: &Context,
    api: &Api<Pod>,
    one: &'a Recorder,
    busy: Option<Busy>,
    patch: serde_json::Value,
) -> (&'a Recorder, Option<Busy>, Result<Pod, apply::Error>) {
    let params = patching(MANAGER);
    let what = format!("label Pod {}", one.name);
    let patch = Patch::Merge(patch);
    let response = write(&context.leadership, &what, api.patch(&one.name, &params, &patch)).await;
    (one, busy, response)
}

/// Deletes the recorder's pod, and returns whether it was deleted. A surplus or outdated recorder is first fetched and
/// polled again. It is deleted only if it is still free and its pod has not changed since that check. If a recording
/// starts between the check and the deletion, the preStop hook lets the recording finish.
async fn delete(context: &Context, api: &Api<Pod>, recorder: &Recorder, why: DeleteReason) -> Result<bool, Error> {
    let name = recorder.name.as_str();
    let uid = recorder.uid.as_str();

    let mut version = None;
    if why.needs_idle_check() {
        let Some(pod) = read("get a recorder", api.get_opt(name)).await? else { return Ok(false) };
        let same = pod.uid().as_deref() == Some(uid) && !PodView(&pod).is_deleting();
        if !same || !is_free(context, &pod).await {
            return Ok(false);
        }
        version = pod.resource_version();
    }

    let params = DeleteParams {
        preconditions: Some(Preconditions { uid: Some(uid.to_owned()), resource_version: version }),
        // The kubelet ignores a shorter grace period for a pod that is already terminating. Such a pod is therefore
        // force-deleted from the API server, which frees its name and its requested resources.
        grace_period_seconds: if recorder.deleting { Some(0) } else { why.grace() },
        ..DeleteParams::default()
    };
    match write(&context.leadership, &format!("delete Pod {name}"), api.delete(name, &params)).await {
        Ok(_) => Ok(true),
        Err(error) if error.is_gone() => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Returns whether the recorder is free. It is free if it reports that it is idle. It is also free if it has not
/// started yet, and so has never reported and does not respond.
async fn is_free(context: &Context, pod: &Pod) -> bool {
    if label(pod).is_some_and(|label| label != Busy::Idle) {
        return false;
    }

    let address = PodView(pod).assigned_addresses().first().copied();
    let response = match address {
        Some(ip) => context.pod_client.recorder(&ip.to_string(), PORT).await.ok(),
        None => None,
    };
    match response {
        Some(report) => report.busy == Some(Busy::Idle),
        None => label(pod).is_none() && PodView(pod).report().is_none(),
    }
}
