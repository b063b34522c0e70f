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
    recorders::{self, Action, REPORT_TIMEOUT, Recorder, RecorderState, Rules, Tally},
    report::Report,
    scaling::{self, Basis, Sample},
};
use controller_rest::audit::Entry;
use futures_util::{StreamExt, stream};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

pub(super) use self::act::execute;
use super::context::GroupContext;
use crate::{
    clients::recorder::PORT,
    observe::{PodView, recorder::recorder},
};

/// Maximum number of recorders that are polled concurrently.
const MAX_CONCURRENT_POLLS: usize = 16;
/// Status message for a group in which no recorder is reachable.
const UNREACHABLE_MESSAGE: &str = "no recorder is reachable";

/// Result of planning one recorder group.
pub(super) struct RecorderPlan {
    pub(super) kind: GroupKind,
    found: Vec<Recorder>,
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

/// Polls and plans one recorder group, without modifying the cluster. Returns `None` if the group cannot start yet, or
/// if it is disabled, has no pods, and has no recording whose outcome is still to be reported.
pub(super) async fn plan_group(ctx: &GroupContext<'_>, kind: GroupKind, allowance: Allowance) -> Option<RecorderPlan> {
    if ctx.awaits_env(kind) {
        return None;
    }

    let wanted = build::recorders_of(ctx.model, kind);
    let found = observe(ctx, kind).await;
    let pending_before = ctx.previous_status(kind).map(|before| before.recordings.clone()).unwrap_or_default();
    if wanted.is_none() && found.is_empty() && pending_before.is_empty() {
        return None;
    }

    let (states, tally) = recorders::classify_all(&found, ctx.now);

    // Default rules for a disabled group: busy recorders may finish, and the others are deleted.
    let mut rules = Rules { desired: 0, max: 0, launch: true, protect_until: None };
    let mut status = None;
    let mut scaled = None;
    let mut notes = Vec::new();
    let mut period_changed = false;

    if let Some(recorders) = wanted {
        let decision = decide(ctx, &recorders.group, &found, &states, tally);
        rules = Rules {
            desired: decision.desired,
            max: decision.options.max,
            launch: recorders.group.launch,
            protect_until: ctx.protect_until(&recorders.group),
        };

        scaled = decision.change.as_ref().map(|change| Entry::scaled(change, tally.count(), &decision.why));
        let waiting_for = if tally.count() < rules.desired { allowance.describe().map(str::to_owned) } else { None };
        let uploads = (tally.waiting > 0).then(|| waiting_recordings_message(recorders, kind, tally.waiting));
        status = Some(GroupStatus {
            limited: uploads.or_else(|| waiting_for.clone()),
            waiting_for,
            ..group_status(kind, tally, &decision)
        });
        period_changed = decision.memory.period != ctx.previous_status(kind).and_then(|before| before.period.clone());
        notes = decision.notes;
    }

    let (pending, outcomes) = recorders::pending::track(&pending_before, &found, &states);
    notes.extend(outcomes);
    if !pending.is_empty() {
        status.get_or_insert_with(|| GroupStatus { kind, ..GroupStatus::default() }).recordings = pending;
    }

    let prefix = build::name(&ctx.model.name, kind.into());
    let mut actions = allowance.plan_recorders(&prefix, &found, &rules, ctx.now);
    let new_names = actions.iter_mut().filter_map(|action| match action {
        Action::Create { name, .. } => Some(name),
        _ => None,
    });
    ctx.avoid_taken_names(kind, new_names);

    let already_reported =
        ctx.previous_status(kind).is_some_and(|before| before.why.as_deref() == Some(UNREACHABLE_MESSAGE));
    actions.retain(
        |action| !matches!(action, Action::Note(note) if already_reported && note.reason == "RecordersUnreachable"),
    );

    Some(RecorderPlan { kind, found, actions, notes, tally, desired: rules.desired, status, scaled, period_changed })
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
        why: Some(if tally.deaf { UNREACHABLE_MESSAGE.to_owned() } else { decision.why.clone() }),
        ..GroupStatus::default()
    };
    scaling::write_state(&decision.memory, &mut status);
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
async fn observe(ctx: &GroupContext<'_>, kind: GroupKind) -> Vec<Recorder> {
    let revision = build::recorder_revision(ctx.model, kind);
    // While an update of the shared environment ConfigMap is deferred, no pod counts as outdated, because a replacement
    // pod would load the old environment too.
    let revision = if ctx.env_current { revision.as_deref() } else { None };

    let now = ctx.now;
    let mut polls = Vec::new();
    for pod in ctx.pods_of(kind) {
        polls.push(poll_recorder(ctx, pod, revision));
    }
    let mut found: Vec<_> = stream::iter(polls).buffered(MAX_CONCURRENT_POLLS).collect().await;

    let node_of = |pod: &Pod| PodView(pod).node_name().map(str::to_owned);
    let node_by_uid: BTreeMap<_, _> =
        ctx.pods_of(kind).filter_map(|pod| Some((pod.uid().unwrap_or_default(), node_of(pod)?))).collect();
    for one in &mut found {
        let Some(node) = node_by_uid.get(&one.uid).and_then(|name| ctx.nodes.get(name)) else { continue };
        one.lost = node.gone;
        one.cordoned = node.cordoned;
        one.unreachable |= node.unreachable_since.is_some();
    }

    let cache = &ctx.context.fleet;
    let shard = ctx.shard.uid().unwrap_or_default();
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
    let reports = found.iter().filter_map(|one| Some((one.uid.clone(), now, Some(one.answer.clone()?))));
    cache.store_reports(&shard, kind, &existing, now, reports.collect::<Vec<_>>());
    found
}

async fn poll_recorder(ctx: &GroupContext<'_>, pod: &Pod, revision: Option<&str>) -> Recorder {
    let mut one = recorder(pod, revision);
    if let Some(ip) = PodView(pod).assigned_addresses().first()
        && let Ok(report) = ctx.context.media.recorder(&ip.to_string(), PORT).await
    {
        one.answer = Some(Report { at: Some(ctx.now), ..report });
    }
    one
}

/// Decides the desired number of recorders.
fn decide(
    ctx: &GroupContext<'_>,
    model: &scaling::GroupModel,
    found: &[Recorder],
    states: &[RecorderState],
    tally: Tally,
) -> scaling::Decision {
    let scaling_state = ctx.previous_status(model.kind).map(scaling::read_state).unwrap_or_default();
    let samples = samples(ctx, model, found, states);
    scaling::decide(&scaling::ScalingInput {
        model,
        step: scaling::Step::Fixed,
        memory: &scaling_state,
        count: tally.count(),
        busy: tally.taken(),
        samples: &samples,
        now: ctx.now,
    })
}

/// Stores a sample of each recorder's availability (1 if it is a spare, 0 if it is busy or unhealthy), and returns all
/// stored samples that are recent enough for the scaling decision. Recorders that did not respond add no sample,
/// because their state is unknown.
fn samples(
    ctx: &GroupContext<'_>,
    model: &scaling::GroupModel,
    found: &[Recorder],
    states: &[RecorderState],
) -> Vec<Sample> {
    if model.spares.is_some() || model.basis != Basis::Availability {
        return Vec::new();
    }

    let value = |state: &RecorderState| match state {
        RecorderState::Spare => Some(1.0),
        RecorderState::Busy | RecorderState::Unwell => Some(0.0),
        RecorderState::Starting
        | RecorderState::Waiting
        | RecorderState::Crashed
        | RecorderState::Unknown
        | RecorderState::Leaving
        | RecorderState::Over(_) => None,
    };
    let new = found
        .iter()
        .zip(states)
        .filter(|(one, _)| one.answer.is_some())
        .filter_map(|(one, state)| Some(Sample { instance: one.uid.clone(), at: ctx.now, value: value(state)? }));

    let shard = ctx.shard.uid().unwrap_or_default();
    let existing = by_uid(found);
    let counts = |uid: &str| existing.contains_key(uid);
    ctx.context.fleet.samples(&shard, model.kind, new.collect(), counts, ctx.now, scaling::retention(model))
}

/// Indexes the recorders by pod UID.
fn by_uid(found: &[Recorder]) -> BTreeMap<&str, &Recorder> {
    found.iter().map(|one| (one.uid.as_str(), one)).collect()
}
