//! Plans the Jibri and SIP Jibri groups: polls every pod, records its state on the pod, creates missing recorders and
//! deletes finished ones.
//!
//! Only the leader runs this code. Webhooks from recorders are handled by whichever replica receives them
//! ([`crate::rest::webhook`]). The polls in this module catch state changes that no webhook reported.

mod act;

use std::collections::BTreeMap;

use controller_api::{GroupKind, GroupStatus};
use controller_objects::{build, model::RecordersModel};
use controller_plan::{
    Note,
    capacity::Allowance,
    recorders::{self, Action, REPORT_TIMEOUT, Recorder, RecorderState, Rules, Tally, mark},
    report::{Busy, Report},
    scaling::{self, Basis, Sample},
};
use controller_rest::audit::Entry;
use futures_util::{StreamExt, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::Value;

pub(super) use self::act::execute;
use super::state::GroupsState;
use crate::{
    clients::recorder::PORT,
    observe::{PodView, recorder::recorder},
    reconcile::Context,
};

/// Maximum number of recorders that are polled concurrently.
const MAX_CONCURRENT_POLLS: usize = 16;
/// Status message for a group in which no recorder is reachable.
const UNREACHABLE_MESSAGE: &str = "no recorder is reachable";

/// The recorders of one group, with their responses.
pub(super) struct PolledRecorders {
    pub(super) kind: GroupKind,
    found: Vec<Recorder>,
    states: Vec<RecorderState>,
    tally: Tally,
    samples: Vec<Sample>,
}

/// A change of a recorder's busy label or stored report.
struct Mark {
    uid: String,
    busy: Option<Busy>,
    patch: Value,
}

/// Result of planning one recorder group.
pub(super) struct RecorderPlan {
    pub(super) kind: GroupKind,
    pub(super) found: Vec<Recorder>,
    marks: Vec<Mark>,
    actions: Vec<Action>,
    notes: Vec<Note>,
    tally: Tally,
    desired: i32,
    /// The new status, or `None` if the group is disabled and holds no recording.
    pub(super) status: Option<GroupStatus>,
    /// Audit entry for a change of the desired count.
    scaled: Option<Entry>,
    /// Whether the schedule entered a different period.
    pub(super) period_changed: bool,
}

impl RecorderPlan {
    /// Returns whether executing the plan would do nothing.
    pub(super) fn is_empty(&self) -> bool {
        self.marks.is_empty() && self.actions.is_empty() && self.notes.is_empty() && self.scaled.is_none()
    }
}

/// Polls one recorder group. Returns `None` if the group cannot start yet, or if it is disabled, has no pods, and has
/// no recording whose outcome is still to be reported.
pub(super) async fn poll(context: &Context, observed: &GroupsState, kind: GroupKind) -> Option<PolledRecorders> {
    if observed.awaits_env(kind) {
        return None;
    }

    let wanted = build::recorders_of(&observed.model, kind);
    let found = observe(context, observed, kind).await;
    let has_pending = observed.previous_status(kind).is_some_and(|before| !before.recordings.is_empty());
    if wanted.is_none() && found.is_empty() && !has_pending {
        return None;
    }

    let (states, tally) = recorders::classify_all(&found, observed.now);
    let samples = wanted.map(|wanted| samples(context, observed, &wanted.group, &found, &states)).unwrap_or_default();
    Some(PolledRecorders { kind, found, states, tally, samples })
}

/// Plans a recorder group's actions and its status. No I/O.
pub(super) fn plan(observed: &GroupsState, polled: PolledRecorders, allowance: Allowance) -> RecorderPlan {
    let PolledRecorders { kind, found, states, tally, samples } = polled;
    let wanted = build::recorders_of(&observed.model, kind);
    let pending_before = observed.previous_status(kind).map(|before| before.recordings.clone()).unwrap_or_default();

    // Default rules for a disabled group: busy recorders may finish, and the others are deleted.
    let mut rules = Rules { desired: 0, max: 0, launch: true, protect_until: None };
    let mut status = None;
    let mut scaled = None;
    let mut notes = Vec::new();
    let mut period_changed = false;

    if let Some(recorders) = wanted {
        let decision = decide(observed, &recorders.group, &samples, tally);
        rules = Rules {
            desired: decision.desired,
            max: decision.options.max,
            launch: recorders.group.launch,
            protect_until: observed.protect_until(&recorders.group),
        };

        scaled = decision.change.as_ref().map(|change| Entry::from_count_change(change, tally.count(), &decision.why));
        let waiting_for = if tally.count() < rules.desired { allowance.describe().map(str::to_owned) } else { None };
        let uploads = (tally.waiting > 0).then(|| waiting_recordings_message(recorders, kind, tally.waiting));
        status = Some(GroupStatus {
            limited: uploads.or_else(|| waiting_for.clone()),
            waiting_for,
            ..group_status(kind, tally, &decision)
        });
        period_changed =
            decision.state.period != observed.previous_status(kind).and_then(|before| before.period.clone());
        notes = decision.notes;
    }

    let (pending, outcomes) = recorders::pending::track(&pending_before, &found, &states);
    notes.extend(outcomes);
    if !pending.is_empty() {
        status.get_or_insert_with(|| GroupStatus { kind, ..GroupStatus::default() }).recordings = pending;
    }

    let prefix = build::name(&observed.model.name, kind.into());
    let mut actions = allowance.plan_recorders(&prefix, &found, &rules, observed.now);
    let new_names = actions.iter_mut().filter_map(|action| match action {
        Action::Create { name, .. } => Some(name),
        _ => None,
    });
    observed.avoid_taken_names(kind, new_names);

    let already_reported =
        observed.previous_status(kind).is_some_and(|before| before.why.as_deref() == Some(UNREACHABLE_MESSAGE));
    actions.retain(
        |action| !matches!(action, Action::Note(note) if already_reported && note.reason == "RecordersUnreachable"),
    );

    let marks = marks(observed, &found, &actions);
    RecorderPlan { kind, found, marks, actions, notes, tally, desired: rules.desired, status, scaled, period_changed }
}

/// Returns the patches that write each recorder's busy label and latest report to its pod, if they have changed.
fn marks(observed: &GroupsState, found: &[Recorder], actions: &[Action]) -> Vec<Mark> {
    let pods: BTreeMap<_, _> = observed.pods.iter().map(|pod| (pod.uid().unwrap_or_default(), pod)).collect();

    let mut marks = Vec::new();
    for one in found.iter().filter(|one| !one.deleting) {
        let busy = actions.iter().find_map(|action| match action {
            Action::Mark { uid, busy, .. } if *uid == one.uid => Some(*busy),
            _ => None,
        });
        // An unchanged report is not written just to refresh its timestamp. The poll itself shows that the recorder is
        // alive, and the recorder's webhooks keep the timestamp in the annotation current.
        let pod = pods.get(&one.uid).copied();
        let old = pod.map(PodView).and_then(PodView::report);
        let changed_report =
            one.response.as_ref().filter(|response| old.as_ref().is_none_or(|old| mark::differs(old, response)));

        if busy.is_some() || changed_report.is_some() {
            let version = pod.and_then(ResourceExt::resource_version);
            let mut patch = mark::patch(&one.uid, version.as_deref(), busy, changed_report);
            if busy == Some(Busy::Expired) {
                mark::set_waiting_since(&mut patch, observed.now);
            }
            marks.push(Mark { uid: one.uid.clone(), busy, patch });
        }
    }
    marks
}

/// Builds the group's status.
fn group_status(kind: GroupKind, tally: Tally, decision: &scaling::Decision) -> GroupStatus {
    let mut status = GroupStatus {
        kind,
        count: tally.count(),
        ready: tally.spare + tally.busy,
        starting: tally.starting,
        draining: tally.leaving + tally.waiting,
        idle: tally.spare,
        busy: tally.busy,
        why: Some(if tally.all_unresponsive { UNREACHABLE_MESSAGE.to_owned() } else { decision.why.clone() }),
        ..GroupStatus::default()
    };
    scaling::write_state(&decision.state, &mut status);
    status
}

/// Returns advice about recordings that await upload, for the `ScalingLimited` condition and the status page.
fn waiting_recordings_message(recorders: &RecordersModel, kind: GroupKind, number: i32) -> String {
    let advice = match kind {
        _ if recorders.bucket.is_some() || recorders.finalize.is_some() => "see the pods' logs for the cause",
        GroupKind::SipJibri => "copy and remove them, and set spec.sipJibri.bucket",
        _ => "copy and remove them, and set spec.jibri.bucket",
    };
    format!("recordings await upload in {number} of its pods; {advice}")
}

/// Reads and polls all recorders of this kind.
async fn observe(context: &Context, observed: &GroupsState, kind: GroupKind) -> Vec<Recorder> {
    let revision = build::recorder_revision(&observed.model, kind);
    // While an update of the shared environment ConfigMap is deferred, no pod counts as outdated, because a replacement
    // pod would load the old environment too.
    let revision = if observed.env_current { revision.as_deref() } else { None };

    let now = observed.now;
    let mut polls = Vec::new();
    for pod in observed.pods_of(kind) {
        polls.push(poll_recorder(context, observed, pod, revision));
    }
    let mut found: Vec<_> = stream::iter(polls).buffered(MAX_CONCURRENT_POLLS).collect().await;

    let node_of = |pod: &Pod| PodView(pod).node_name().map(str::to_owned);
    let node_by_uid: BTreeMap<_, _> =
        observed.pods_of(kind).filter_map(|pod| Some((pod.uid().unwrap_or_default(), node_of(pod)?))).collect();
    for one in &mut found {
        let Some(node) = node_by_uid.get(&one.uid).and_then(|name| observed.nodes.get(name)) else { continue };
        one.lost = node.gone;
        one.cordoned = node.cordoned;
        one.unreachable |= node.unreachable_since.is_some();
    }

    let cache = &context.state;
    let shard = observed.shard.uid().unwrap_or_default();
    for one in &mut found {
        // Fall back to the cached response of an earlier poll, so that one failed poll does not make a recorder count
        // as unresponsive. Like a recent webhook report, a recent poll response shows that the recorder is alive.
        let before = cache.cached_report(&shard, kind, &one.uid, now, REPORT_TIMEOUT).flatten();
        let newer = |before: &Report| one.report.as_ref().is_none_or(|report| report.at < before.at);
        if let Some(before) = before.filter(newer) {
            one.report = Some(before);
        }
    }

    let existing: Vec<_> = found.iter().map(|one| one.uid.clone()).collect();
    let reports = found.iter().filter_map(|one| Some((one.uid.clone(), now, Some(one.response.clone()?))));
    cache.store_reports(&shard, kind, &existing, now, reports.collect::<Vec<_>>());
    found
}

async fn poll_recorder(context: &Context, observed: &GroupsState, pod: &Pod, revision: Option<&str>) -> Recorder {
    let mut one = recorder(pod, revision);
    if let Some(ip) = PodView(pod).assigned_addresses().first()
        && let Ok(report) = context.pod_client.recorder(&ip.to_string(), PORT).await
    {
        one.response = Some(Report { at: Some(observed.now), ..report });
    }
    one
}

/// Decides the desired number of recorders.
fn decide(observed: &GroupsState, model: &scaling::GroupModel, samples: &[Sample], tally: Tally) -> scaling::Decision {
    let scaling_state = observed.previous_status(model.kind).map(scaling::read_state).unwrap_or_default();
    scaling::decide(&scaling::ScalingInput {
        model,
        step: scaling::Step::Fixed,
        state: &scaling_state,
        count: tally.count(),
        busy: tally.taken(),
        samples,
        now: observed.now,
    })
}

/// Stores a sample of each recorder's availability (1 if it is a spare, 0 if it is busy or unhealthy), and returns all
/// stored samples that are recent enough for the scaling decision. Recorders that did not respond add no sample,
/// because their state is unknown.
fn samples(
    context: &Context,
    observed: &GroupsState,
    model: &scaling::GroupModel,
    found: &[Recorder],
    states: &[RecorderState],
) -> Vec<Sample> {
    if model.spares.is_some() || model.basis != Basis::Availability {
        return Vec::new();
    }

    let value = |state: &RecorderState| match state {
        RecorderState::Spare => Some(1.0),
        RecorderState::Busy | RecorderState::Unhealthy => Some(0.0),
        RecorderState::Starting
        | RecorderState::Waiting
        | RecorderState::Crashed
        | RecorderState::Unknown
        | RecorderState::Leaving
        | RecorderState::Over(_) => None,
    };
    let new =
        found.iter().zip(states).filter(|(one, _)| one.response.is_some()).filter_map(|(one, state)| {
            Some(Sample { instance: one.uid.clone(), at: observed.now, value: value(state)? })
        });

    let shard = observed.shard.uid().unwrap_or_default();
    let existing = by_uid(found);
    let counts = |uid: &str| existing.contains_key(uid);
    context.state.samples(&shard, model.kind, new.collect(), counts, observed.now, scaling::retention(model))
}

/// Indexes the recorders by pod UID.
fn by_uid(found: &[Recorder]) -> BTreeMap<&str, &Recorder> {
    found.iter().map(|one| (one.uid.as_str(), one)).collect()
}
