//! Classifies each recorder by its pod, label and reports.

use std::time::Duration;

use jiff::Timestamp;

use super::{
    Busy, DeleteReason, PodPhase, REPORT_TIMEOUT, Recorder, SESSION_START_TIMEOUT, STARTUP_TIMEOUT, UNHEALTHY_TIMEOUT,
};
use crate::elapsed;

/// Time within which a recorder must report the outcome of its recording, or that the recording waits, after it has
/// reported the status `Expired`.
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(60);

/// State of a recorder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecorderState {
    /// Starting up.
    Starting,
    /// Idle and available for a recording.
    Spare,
    /// Idle but unhealthy, so Jicofo does not select it.
    Unhealthy,
    /// Recording, according to the latest information.
    Busy,
    /// Holds a recording that is waiting to be uploaded or collected.
    Waiting,
    /// Restarted while recording.
    Crashed,
    /// Running, but without a recent report.
    Unknown,
    /// Already being deleted.
    Leaving,
    /// Must be deleted for the given reason.
    Over(DeleteReason),
}

/// Number of recorders in each state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Recorders that are starting.
    pub starting: i32,
    /// Recorders that are available for a recording.
    pub spare: i32,
    /// Recorders that are idle but unhealthy.
    pub unhealthy: i32,
    /// Recorders that are recording.
    pub busy: i32,
    /// Recorders that hold a recording awaiting upload or collection, including crashed recorders.
    pub waiting: i32,
    /// Running recorders without a recent report.
    pub unknown: i32,
    /// Pods that are being deleted or must be deleted.
    pub leaving: i32,
    /// Pods whose process has not exited, and that therefore use node resources.
    pub pods: i32,
    /// Whether all running recorders are unresponsive. The fault is then probably in the controller's own connectivity.
    pub all_unresponsive: bool,
}

impl Tally {
    /// Returns the number of recorders that count towards the desired number.
    #[must_use]
    pub fn count(self) -> i32 {
        self.starting + self.spare + self.busy + self.unknown
    }

    /// Returns the number of recorders that count towards the desired number but are unavailable: the busy and the
    /// unresponsive ones. If no recorder responds at all, the unresponsive ones are left out, so that a controller with
    /// a network fault does not keep creating pods.
    #[must_use]
    pub fn taken(self) -> i32 {
        if self.all_unresponsive { self.busy } else { self.busy + self.unknown }
    }
}

/// Returns the state of each recorder in input order, and the counts by state.
#[must_use]
pub fn classify_all(recorders: &[Recorder], now: Timestamp) -> (Vec<RecorderState>, Tally) {
    let states: Vec<RecorderState> = recorders.iter().map(|recorder| classify(recorder, now)).collect();

    let mut tally = Tally::default();
    for (recorder, state) in recorders.iter().zip(&states) {
        let counter = match state {
            RecorderState::Starting => &mut tally.starting,
            RecorderState::Spare => &mut tally.spare,
            RecorderState::Unhealthy => &mut tally.unhealthy,
            RecorderState::Busy => &mut tally.busy,
            RecorderState::Waiting | RecorderState::Crashed => &mut tally.waiting,
            RecorderState::Unknown => &mut tally.unknown,
            RecorderState::Leaving | RecorderState::Over(_) => &mut tally.leaving,
        };
        *counter += 1;

        if !matches!(recorder.pod, PodPhase::Succeeded | PodPhase::Failed) && !recorder.is_lost_spare() {
            tally.pods += 1;
        }
    }

    let any_reported = recorders.iter().any(|recorder| latest_status(recorder, now).is_some());
    tally.all_unresponsive = tally.unknown > 0 && !any_reported;
    (states, tally)
}

/// Returns the latest (busy status, health), from this reconcile's poll or else from a recent stored report.
fn latest_status(recorder: &Recorder, now: Timestamp) -> Option<(Busy, bool)> {
    let fresh = |at: Option<Timestamp>| at.is_some_and(|at| elapsed(at, now) <= REPORT_TIMEOUT);
    let report = recorder.response.as_ref().or_else(|| recorder.report.as_ref().filter(|report| fresh(report.at)))?;
    Some((report.busy?, report.healthy.unwrap_or(true)))
}

fn classify(recorder: &Recorder, now: Timestamp) -> RecorderState {
    // A lost node or an exited process overrides any report.
    if recorder.lost {
        return RecorderState::Over(DeleteReason::NodeGone);
    }
    if matches!(recorder.pod, PodPhase::Succeeded | PodPhase::Failed) {
        return if recorder.deleting { RecorderState::Leaving } else { RecorderState::Over(DeleteReason::Ended) };
    }

    let unready =
        recorder.unready_since.map(|at| elapsed(at.max(recorder.created), now)).filter(|_| !recorder.unreachable);
    if recorder.deleting {
        return classify_terminating(recorder, unready, now);
    }

    if recorder.is_lost_spare() {
        return RecorderState::Unhealthy;
    }

    let has_just_expired = recorder.expired_since.is_none_or(|at| elapsed(at, now) < OUTCOME_TIMEOUT);
    let awaits_outcome = recorder.reports_outcome && (has_just_expired || recorder.waits.is_some());
    match (latest_status(recorder, now), recorder.label) {
        _ if recorder.outcome.is_some() => RecorderState::Over(DeleteReason::Expired),
        (Some((Busy::Expired, _)), _) if awaits_outcome => busy(recorder),
        (Some((Busy::Expired, _)), _) => RecorderState::Over(DeleteReason::Expired),
        (Some((Busy::Busy, _)), _) if failed_to_start_session(recorder, now) => {
            RecorderState::Over(DeleteReason::NeverBegan)
        }
        (Some((Busy::Busy, _)), _) => busy(recorder),
        // Reports can arrive out of order, so a stored idle report may predate the recording. Only a direct poll can
        // show that the recorder is idle.
        (Some((Busy::Idle, _)), Some(Busy::Busy)) if recorder.response.is_none() => busy(recorder),
        // A recorder records once and never returns to idle, so its process must have restarted.
        (Some((Busy::Idle, _)), Some(Busy::Busy)) => RecorderState::Crashed,
        (Some((Busy::Idle, _)), Some(Busy::Expired)) => RecorderState::Waiting,
        // An unhealthy recorder gets a limited time to recover.
        (Some((Busy::Idle, false)), _) if unready.is_some_and(|time| time > UNHEALTHY_TIMEOUT) => {
            RecorderState::Over(DeleteReason::Stuck)
        }
        (Some((Busy::Idle, false)), _) if elapsed(recorder.created, now) <= REPORT_TIMEOUT => RecorderState::Starting,
        (Some((Busy::Idle, false)), _) => RecorderState::Unhealthy,
        (Some((Busy::Idle, true)), _) => RecorderState::Spare,
        (None, label) => classify_unresponsive(recorder, label, unready, now),
    }
}

/// Classifies a busy recorder. It is either recording, or its recording waits for an upload, an operator or its node.
fn busy(recorder: &Recorder) -> RecorderState {
    let is_stranded = recorder.unreachable && recorder.response.is_none();
    if (recorder.waits.is_some() || is_stranded) && recorder.label == Some(Busy::Busy) {
        RecorderState::Waiting
    } else {
        RecorderState::Busy
    }
}

/// Returns whether the recorder has been busy without a session for the whole timeout, and the current poll confirms
/// that it still has no session.
fn failed_to_start_session(recorder: &Recorder, now: Timestamp) -> bool {
    let confirmed = recorder.response.as_ref().is_some_and(|response| response.session == Some(false));
    confirmed && recorder.no_session_since.is_some_and(|at| elapsed(at, now) >= SESSION_START_TIMEOUT)
}

/// Classifies a terminating recorder. The pod's grace period is long enough for a whole recording, which is too long if
/// the recorder has finished or if its container keeps running after the process has exited.
fn classify_terminating(recorder: &Recorder, unready: Option<Duration>, now: Timestamp) -> RecorderState {
    match latest_status(recorder, now) {
        _ if !recorder.has_long_grace || unready.is_none_or(|time| time <= REPORT_TIMEOUT) => RecorderState::Leaving,
        Some((Busy::Expired, _)) => RecorderState::Over(DeleteReason::Expired),
        None if !recorder.holds_recording() => RecorderState::Over(DeleteReason::Silent),
        _ => RecorderState::Leaving,
    }
}

/// Classifies a recorder without a response or a recent report, by the readiness that its kubelet reports.
fn classify_unresponsive(
    recorder: &Recorder,
    label: Option<Busy>,
    unready: Option<Duration>,
    now: Timestamp,
) -> RecorderState {
    let ever_reported = label.is_some() || recorder.report.is_some();
    // The wait for a node is no part of the start.
    let started =
        if let PodPhase::Starting(since) = recorder.pod { since.max(recorder.created) } else { recorder.created };

    match (recorder.pod, unready) {
        // No node fits the pod, and a replacement would be unschedulable too.
        (PodPhase::Unschedulable(_), _) if !ever_reported => RecorderState::Starting,
        // The container may only be slow to start, and its volume still has the recording.
        (_, Some(time)) if label == Some(Busy::Busy) && time > REPORT_TIMEOUT => RecorderState::Waiting,
        _ if label == Some(Busy::Expired) => RecorderState::Waiting,
        (_, Some(time)) if ever_reported && time > REPORT_TIMEOUT => RecorderState::Over(DeleteReason::Silent),
        (_, Some(_)) if !ever_reported && elapsed(started, now) > STARTUP_TIMEOUT => {
            RecorderState::Over(DeleteReason::Stuck)
        }
        (_, Some(_)) if !ever_reported => RecorderState::Starting,
        _ if label == Some(Busy::Busy) => busy(recorder),
        // The pod is ready, but its first report has not arrived yet.
        (_, None) if !ever_reported && elapsed(recorder.created, now) <= REPORT_TIMEOUT => RecorderState::Starting,
        _ => RecorderState::Unknown,
    }
}
