//! Compares the running objects and pods with the desired ones. No I/O.

use std::time::Duration;

use controller_api::{DRAIN_REQUESTED, GroupKind, TEMPLATE_REVISION};
use controller_objects::build::Object;
use controller_plan::{count, elapsed};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{ResourceExt, api::DynamicObject};

use super::{PodView, admission, recorder::holds_recording, shard_pods::trouble};
use crate::apply::LiveObjects;

/// Time for which a pod may fail to pull its image or to start before the rollout counts as blocked.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for which a pod may wait for a node, or stay unready without an error, before the rollout counts as blocked. It
/// equals a Deployment's progress deadline.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(600);

/// The steps that remain until all desired objects are applied and their pods are up to date and ready.
#[derive(Default)]
pub(crate) struct Rollout {
    /// Each step's description, and whether it is blocked.
    steps: Vec<(String, bool)>,
}

impl Rollout {
    pub(crate) fn add(&mut self, what: String, is_blocked: bool) {
        self.steps.push((what, is_blocked));
    }

    pub(crate) fn is_blocked(&self) -> bool {
        self.steps.iter().any(|(_, is_blocked)| *is_blocked)
    }

    /// Describes the first blocked step, or else the first step. Returns `None` if the rollout is complete.
    pub(crate) fn pending(&self) -> Option<String> {
        self.steps.iter().min_by_key(|(_, is_blocked)| !is_blocked).map(|(what, _)| what.clone())
    }

    /// Adds a step for each object that has not been applied, and for each workload with outdated or unready pods.
    pub(crate) fn add_objects(&mut self, live: &LiveObjects, desired: &[&Object], pods: &[Pod], now: Timestamp) {
        for object in desired {
            let kind = object.kind();
            let name = object.name();
            let Some(existing) = live.get(&kind, name).filter(|_| live.is_applied(object)) else {
                self.add("its objects to be applied".to_owned(), false);
                continue;
            };

            if object.pod_template().is_some() && !is_rolled_out(&kind, existing) {
                let selector = existing.data["spec"]["selector"]["matchLabels"].as_object();
                let own = pods.iter().filter(|pod| {
                    selector.into_iter().flatten().all(|(key, value)| PodView(pod).label(key) == value.as_str())
                });
                self.add_pods(format!("{kind} {name} to roll out"), own, admission::refusal(live, existing), now);
            }
        }
    }

    /// Adds a step if a group of bare pods has outdated pods or fewer than `minimum` ready ones. `refusal` is the reason
    /// why no pod can be created.
    pub(crate) fn add_group(
        &mut self,
        kind: GroupKind,
        (revision, minimum): (&str, i32),
        pods: &[Pod],
        refusal: Option<String>,
        now: Timestamp,
    ) {
        let members = || {
            pods.iter().map(PodView).filter(|pod| {
                pod.component() == Some(kind.as_str())
                    && !pod.is_deleting()
                    && pod.annotation(TEMPLATE_REVISION).is_some()
            })
        };
        let (current, outdated): (Vec<_>, Vec<_>) =
            members().partition(|pod| pod.annotation(TEMPLATE_REVISION) == Some(revision));

        // Outdated pods that are draining or hold a recording do not delay the rollout. They take no new work, and can
        // stay for days.
        let is_out_of_service =
            |pod: &&PodView<'_>| holds_recording(pod.0) || pod.annotation(DRAIN_REQUESTED) == Some("true");
        let outdated = outdated.iter().filter(|pod| !is_out_of_service(pod)).count() as u64;
        let is_untested = !current.is_empty() && !current.iter().any(|pod| pod.is_ready());
        let has_too_few =
            || members().filter(|pod| pod.is_ready()).count() < usize::try_from(minimum).unwrap_or_default();

        let what = if outdated > 0 {
            format!("{} to be replaced", count(outdated, &format!("outdated {} pod", kind.as_str())))
        } else if is_untested || has_too_few() {
            format!("the {} pods to be ready", kind.as_str())
        } else {
            return;
        };

        self.add_pods(what, current.iter().map(|pod| pod.0), refusal, now);
    }

    fn add_pods<'a>(
        &mut self,
        what: String,
        pods: impl Iterator<Item = &'a Pod>,
        failure: Option<String>,
        now: Timestamp,
    ) {
        let mut cause = None;
        let mut is_blocked = failure.is_some();
        for pod in pods.map(PodView).filter(|pod| !pod.is_ready() && !pod.is_deleting() && !pod.has_terminated()) {
            let trouble = trouble(pod);
            let timeout = if trouble.is_some() && !pod.is_unschedulable() { FAILURE_TIMEOUT } else { PROGRESS_TIMEOUT };
            let since =
                pod.condition_changed_at("Ready").or(pod.condition_changed_at("PodScheduled")).or(pod.created_at());
            is_blocked |= since.is_some_and(|since| elapsed(since, now) >= timeout);
            cause = cause.or(trouble);
        }

        let description = match cause.or(failure) {
            Some(cause) => format!("{what} ({cause})"),
            None => what,
        };
        self.add(description, is_blocked);
    }
}

/// Returns whether all pods of a workload are up to date and ready.
pub(crate) fn is_rolled_out(kind: &str, workload: &DynamicObject) -> bool {
    let status = |field: &str| workload.data["status"][field].as_i64().unwrap_or_default();
    let (desired, [all, updated, ready]) = match kind {
        "DaemonSet" => (
            status("desiredNumberScheduled"),
            ["currentNumberScheduled", "updatedNumberScheduled", "numberReady"].map(status),
        ),
        _ => (
            workload.data["spec"]["replicas"].as_i64().unwrap_or(1),
            ["replicas", "updatedReplicas", "readyReplicas"].map(status),
        ),
    };

    Some(status("observedGeneration")) >= workload.metadata.generation
        && updated >= desired.max(all)
        && ready >= desired
}

/// Returns the StatefulSet pods that are outdated and cannot start. The caller must delete them: a StatefulSet waits
/// for such a pod to become ready before replacing it, so a corrected spec would never take effect.
pub(crate) fn blocking_pods<'a>(live: &LiveObjects, pods: &'a [Pod]) -> Vec<&'a Pod> {
    let is_outdated = |pod: PodView<'_>| {
        let owner = live
            .of_kind("StatefulSet")
            .find(|set| pod.0.owner_references().iter().any(|owner| Some(&owner.uid) == set.metadata.uid.as_ref()));
        let desired = owner.and_then(|set| set.data["status"]["updateRevision"].as_str());
        desired.is_some_and(|desired| pod.label("controller-revision-hash") != Some(desired))
    };

    let stopped = pods.iter().map(PodView).filter(|pod| !pod.is_deleting() && pod.main_started_at().is_none());
    stopped
        .filter(|pod| (pod.phase() == "Pending" || pod.is_main_crash_looping()) && is_outdated(*pod))
        .map(|pod| pod.0)
        .collect()
}
