//! Classifies a bridge by its pod, its drain state and its latest report.

use std::time::Duration;

use jiff::Timestamp;

use super::{Bridge, PodPhase};
use crate::{elapsed, report::Report};

/// Maximum age of a usable report. A sidecar reports every 60 s.
pub const MAX_REPORT_AGE: Duration = Duration::from_secs(90);
/// Time after which a bridge that is not ready is replaced.
pub(crate) const STUCK_TIMEOUT: Duration = Duration::from_secs(900);
/// A bridge that has been neither ready nor responsive for this long since it started is assumed to have no
/// participants.
const NEVER_READY_TIMEOUT: Duration = Duration::from_secs(120);
/// Maximum plausible clock skew. A timestamp further in the future is treated as invalid.
pub(super) const MAX_CLOCK_SKEW: Duration = Duration::from_secs(3600);

/// Lifecycle state of a bridge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum State {
    /// Not ready yet, or no longer ready.
    Starting,
    /// Accepts new conferences.
    Active,
    /// The bridge gets new conferences only if no other bridge is available. The drain can be cancelled.
    Draining,
    /// Shutting down, which cannot be cancelled.
    Stopping,
    /// Not ready for [`STUCK_TIMEOUT`] or longer.
    Stuck,
    /// Unresponsive, on a node that is gone.
    Lost,
    /// The process has exited.
    Ended,
}

impl State {
    /// Returns the value for the label [`controller_api::STATE_LABEL`].
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Active => "active",
            Self::Draining => "draining",
            Self::Stopping => "stopping",
            Self::Stuck => "stuck",
            Self::Lost => "lost",
            Self::Ended => "ended",
        }
    }
}

/// A bridge with its classification in the current reconcile.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct BridgeStatus<'a> {
    /// The bridge.
    pub bridge: &'a Bridge,
    /// Lifecycle state.
    pub state: State,
    /// Latest report, if it is recent enough to use.
    pub fresh: Option<&'a Report>,
}

impl BridgeStatus<'_> {
    /// Returns the number of participants, if known.
    #[must_use]
    pub fn participants(&self) -> Option<u64> {
        if self.has_no_process() { Some(0) } else { self.fresh.and_then(|report| report.endpoints) }
    }

    /// Returns whether no process is running, so that the bridge has no participants regardless of earlier reports.
    #[must_use]
    pub fn has_no_process(&self) -> bool {
        matches!(
            self.bridge.pod,
            PodPhase::Pending
                | PodPhase::Unschedulable(_)
                | PodPhase::Crashing(_)
                | PodPhase::Succeeded
                | PodPhase::Failed
        )
    }

    /// Returns whether the bridge may have participants, because it was once ready or has sent a report. This includes
    /// a bridge that was ready only briefly between two reconciles. Such a bridge is recognised by a Ready condition
    /// that last changed after the process started.
    #[must_use]
    pub fn served(&self) -> bool {
        let was_ready = match (self.bridge.pod, self.bridge.started) {
            (PodPhase::Starting(then), Some(started)) => then > started,
            _ => false,
        };
        self.bridge.served || was_ready
    }

    /// Returns whether the bridge uses the current template and its node is not cordoned.
    #[must_use]
    pub fn fits(&self) -> bool {
        self.bridge.current && !self.bridge.cordoned
    }

    /// Returns whether the bridge counts towards the desired number.
    #[must_use]
    pub fn counted(&self) -> bool {
        matches!(self.state, State::Starting | State::Active)
    }

    /// Returns whether the pod is neither terminated nor lost, and so counts towards the maximum.
    #[must_use]
    pub fn living(&self) -> bool {
        !matches!(self.state, State::Ended | State::Lost)
    }
}

/// Number of pods in each state. Each pod is counted once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Bridges that are not ready but still count towards the desired number.
    pub starting: i32,
    /// Bridges that accept new conferences.
    pub active: i32,
    /// Bridges that get new conferences only if no other bridge is available. Their drain can be cancelled.
    pub draining: i32,
    /// Bridges that are shutting down irreversibly or are being deleted.
    pub stopping: i32,
    /// Bridges that have not been ready for [`STUCK_TIMEOUT`].
    pub stuck: i32,
    /// Bridges whose node is gone.
    pub lost: i32,
    /// Bridges whose process has exited.
    pub ended: i32,
}

impl Counts {
    /// Returns the number of bridges that count towards the desired number: starting or active ones.
    #[must_use]
    pub fn counted(&self) -> i32 {
        self.starting + self.active
    }

    /// Returns the number of pods that are neither terminated nor lost, which [`super::Rules::max`] limits.
    #[must_use]
    pub fn living(&self) -> i32 {
        self.starting + self.active + self.draining + self.stopping + self.stuck
    }
}

/// Returns whether the pod can be deleted without a drain: it has no running process, or the process has been neither
/// ready nor responsive since it started.
pub(super) fn can_delete_now(status: &BridgeStatus<'_>, now: Timestamp) -> bool {
    let timed_out = matches!(status.bridge.pod, PodPhase::Starting(then) if elapsed(then, now) >= NEVER_READY_TIMEOUT);
    status.has_no_process() || (timed_out && !status.served())
}

/// Determines the state of one bridge.
pub(super) fn classify(bridge: &Bridge, now: Timestamp) -> BridgeStatus<'_> {
    let fresh = bridge.report.as_ref().filter(|report| {
        report.at.is_some_and(|at| elapsed(at, now) <= MAX_REPORT_AGE && elapsed(now, at) <= MAX_REPORT_AGE)
    });
    let reports_shutdown =
        fresh.is_some_and(|report| report.graceful_shutdown == Some(true) || report.shutting_down == Some(true));

    let state = if matches!(bridge.pod, PodPhase::Succeeded | PodPhase::Failed) {
        State::Ended
    } else if bridge.lost.is_some() && fresh.is_none() {
        State::Lost
    } else if bridge.deleting || bridge.drain_state.shutdown_since.is_some() || reports_shutdown {
        State::Stopping
    } else if bridge.drain_state.drain_since.is_some() {
        State::Draining
    } else {
        match bridge.pod {
            PodPhase::Starting(then) | PodPhase::Crashing(then) if elapsed(then, now) >= STUCK_TIMEOUT => State::Stuck,
            PodPhase::Ready => State::Active,
            _ => State::Starting,
        }
    };
    BridgeStatus { bridge, state, fresh }
}

/// Counts the bridges by state.
pub(super) fn counts(statuses: &[BridgeStatus<'_>]) -> Counts {
    let mut counts = Counts::default();
    for status in statuses {
        *match status.state {
            State::Starting => &mut counts.starting,
            State::Active => &mut counts.active,
            State::Draining => &mut counts.draining,
            State::Stopping => &mut counts.stopping,
            State::Stuck => &mut counts.stuck,
            State::Lost => &mut counts.lost,
            State::Ended => &mut counts.ended,
        } += 1;
    }
    counts
}
