//! Decides which recorders to create, isolate while they record, and delete. Performs no I/O.
//!
//! A recorder is a bare pod that records once: starting → idle (a *spare*) → busy → expired → deleted. Its state is
//! stored on its pod: a label holds its last known busy status, and an annotation holds its latest report. Any replica
//! can thus mark a recorder as busy, and a new leader can resume where the previous one stopped.
//!
//! A recorder stays busy until its recording has been uploaded to a bucket or collected (copied from the pod by an
//! operator). The recording may have to wait, because no bucket is configured or the bucket does not respond. A
//! waiting recorder counts neither as busy nor towards the maximum, so that other recordings can start. If Jibri
//! crashes, a script in the pod stores the partial recording. If Jibri restarts instead, the pod is kept.
//!
//! Two rules take precedence over all others. A busy recorder is not deleted until it reports that it has finished, its
//! process has exited, or its node is gone. An unresponsive recorder is neither idle nor busy: it does not count as a
//! spare, and is deleted only if its kubelet also reports it as not ready, and it cannot store a recording.

mod act;
pub mod mark;
pub mod outcome;
pub mod pending;
#[cfg(test)]
mod simulation;
mod state;
#[cfg(test)]
mod tests;

use std::time::Duration;

use jiff::Timestamp;

pub use self::{
    act::{crashed_event, deletion_event, isolated_event, plan},
    state::{RecorderState, Tally, classify_all},
};
use super::{
    Note,
    bridges::PodPhase,
    report::{Busy, Report},
};

/// Time without a report after which a recorder is unresponsive. Recorders are polled every 10 s, and externally
/// managed ones report every minute.
pub const REPORT_TIMEOUT: Duration = Duration::from_secs(180);
/// Time after which a pod that never became ready counts as stuck. Pulling the image and starting Chrome take less
/// time than this.
pub(crate) const STARTUP_TIMEOUT: Duration = Duration::from_secs(600);
/// Time that an unhealthy recorder gets to recover.
pub(crate) const UNHEALTHY_TIMEOUT: Duration = Duration::from_secs(300);
/// Time after which a busy recorder without a session has failed to start recording. A session starts once all webhook
/// subscribers have responded, which can take 2 s.
pub(crate) const SESSION_START_TIMEOUT: Duration = Duration::from_secs(30);
/// Deletion grace period, in seconds, for a recorder that has no recording to finish. The pod's own grace period is
/// long enough for a whole recording, so a container that hangs would otherwise keep the pod for that long.
pub const SHORT_GRACE_SECS: u32 = 60;

/// A recorder's pod as read from the API server, with its latest reports.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Recorder {
    /// Name of the pod.
    pub name: String,
    /// UID of the pod. Every action applies only to the pod with this UID.
    pub uid: String,
    /// Creation time of the pod.
    pub created: Timestamp,
    /// Phase of the pod.
    pub pod: PodPhase,
    /// Time at which the kubelet began to report the pod as not ready, or `None` if the pod is ready.
    pub unready_since: Option<Timestamp>,
    /// Whether the pod is being deleted.
    pub deleting: bool,
    /// Whether the pod is being deleted with a grace period longer than [`SHORT_GRACE_SECS`].
    pub has_long_grace: bool,
    /// Whether the pod was created from the current template.
    pub current: bool,
    /// Whether the node is gone, together with any recording on it.
    pub lost: bool,
    /// Whether the node is unreachable, so that the kubelet's last status cannot be trusted.
    pub unreachable: bool,
    /// Whether the node is cordoned.
    pub cordoned: bool,
    /// Last known busy status, from the pod's label.
    pub label: Option<Busy>,
    /// Latest report that any replica received, from the pod's annotation.
    pub report: Option<Report>,
    /// Response to the poll in this reconcile, or `None` if the poll failed or was not possible.
    pub response: Option<Report>,
    /// Time at which the recorder began to report being busy without a session.
    pub no_session_since: Option<Timestamp>,
    /// Time at which a finished recording in the pod began waiting to be uploaded or collected.
    pub waits: Option<Timestamp>,
    /// Whether the pod reports the outcome of its session.
    pub reports_outcome: bool,
    /// Outcome of the session, once the pod has reported it.
    pub outcome: Option<outcome::SessionOutcome>,
    /// Time at which the recorder first reported the status `Expired`, which means that it has finished its recording.
    pub expired_since: Option<Timestamp>,
    /// End of the recorder's scale-down protection.
    pub protected_until: Option<Timestamp>,
}

impl Recorder {
    /// Returns whether the recorder was not in use when its node failed. Its last report may still be recent.
    fn is_lost_spare(&self) -> bool {
        self.unreachable && self.response.is_none() && self.label.is_none_or(|label| label == Busy::Idle)
    }

    /// Returns whether the pod may have a recording that is not stored yet.
    fn holds_recording(&self) -> bool {
        self.label.is_some_and(|label| label != Busy::Idle) && self.outcome.is_none()
    }

    fn is_ready(&self) -> bool {
        self.unready_since.is_none()
    }
}

/// Desired state of a group of recorders.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Rules {
    /// Desired number of recorders, including busy ones.
    pub desired: i32,
    /// Maximum number of pods.
    pub max: i32,
    /// Whether pods are created and removed to reach the desired count.
    pub launch: bool,
    /// End of the scale-down protection for new pods.
    pub protect_until: Option<Timestamp>,
}

/// A step of the plan for a group of recorders.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Create a pod with this name.
    Create {
        /// Name of the pod, with the lowest free ordinal: `meet-0-jibri-3`.
        name: String,
        /// End of the pod's scale-down protection.
        protected_until: Option<Timestamp>,
    },
    /// Write the busy status to the pod. A busy recorder is isolated and protected from eviction, whereas an idle
    /// recorder may be evicted. `Expired` marks a crashed recorder whose pod is retained.
    Mark {
        /// Name of the pod.
        name: String,
        /// UID of the pod.
        uid: String,
        /// The status to write.
        busy: Busy,
    },
    /// Delete the recorder's pod.
    Delete {
        /// Name of the pod.
        name: String,
        /// UID of the pod.
        uid: String,
        /// Reason for the deletion, which also determines the checks and the grace period.
        why: DeleteReason,
    },
    /// Publish an event.
    Note(Note),
}

/// Reason for deleting a recorder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeleteReason {
    /// The recorder has finished its recording.
    Expired,
    /// The process has exited.
    Ended,
    /// The node is gone, so the pod is deleted without a grace period.
    NodeGone,
    /// The recorder failed to start a requested recording, and Jicofo still considers it busy.
    NeverBegan,
    /// The recorder did not become ready in time.
    Stuck,
    /// The recorder neither reports nor responds, and its kubelet reports it as not ready.
    Silent,
    /// The recorder is idle and not needed. It is polled again before deletion, because a recording may have just
    /// started.
    Surplus,
    /// The recorder is idle and has an outdated template or a cordoned node. It is polled again before deletion.
    Outdated,
}

impl DeleteReason {
    /// Returns whether the recorder must be polled again, and deleted only if it is still idle and its pod is
    /// unchanged.
    #[must_use]
    pub fn needs_idle_check(self) -> bool {
        matches!(self, Self::Surplus | Self::Outdated)
    }

    /// Returns the deletion grace period in seconds. `None` keeps the pod's own long grace period, for recorders that
    /// may be recording after all: a recording may be starting right now, or may have been requested over HTTP, in
    /// which case the recorder reports no session.
    #[must_use]
    pub fn grace(self) -> Option<u32> {
        match self {
            Self::NodeGone => Some(0),
            Self::Expired | Self::Ended | Self::Stuck | Self::Silent => Some(SHORT_GRACE_SECS),
            Self::NeverBegan | Self::Surplus | Self::Outdated => None,
        }
    }

    /// Returns the label value for metrics and logs.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Expired => "expired",
            Self::Ended => "ended",
            Self::NodeGone => "node_gone",
            Self::NeverBegan => "never_began",
            Self::Stuck => "stuck",
            Self::Silent => "silent",
            Self::Surplus => "surplus",
            Self::Outdated => "outdated",
        }
    }
}
