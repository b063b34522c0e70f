//! Input of the planner: the observed state of each bridge and the desired state of the group.

use std::time::Duration;

use jiff::Timestamp;

use super::ports::{Port, Ports};
use crate::report::Report;

/// Reasons for draining a bridge: the values of [`BridgeDrainState::reason`].
pub mod reason {
    /// There are more bridges than desired.
    pub(crate) const SCALE_DOWN: &str = "ScaleDown";
    /// The bridge was created from an outdated template.
    pub(crate) const OUTDATED: &str = "Outdated";
    /// The bridge is outdated and empty, and there is no capacity to start its replacement while it is still running.
    pub(crate) const IN_PLACE: &str = "ReplacedInPlace";
    /// The bridge's node is cordoned.
    pub const CORDONED: &str = "NodeCordoned";
    /// An operator requested the drain with an annotation.
    pub(crate) const REQUESTED: &str = "Asked";
    /// The bridge has not been ready for a long time, and may have participants.
    pub(crate) const UNREADY: &str = "NotReady";
    /// The bridge's shutdown was requested outside of the controller.
    pub const STOPPED: &str = "StoppedByHand";
}

/// A bridge's pod as read from the API server, with its latest report.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Bridge {
    /// Name of the pod.
    pub name: String,
    /// UID of the pod. Every action applies only to the pod with this UID.
    pub uid: String,
    /// Creation time of the pod.
    pub created: Timestamp,
    /// Number of preceding pods that failed right after starting, as given by [`super::Action::Create`]. It is 0 if the
    /// pod does not record it.
    pub attempt: u32,
    /// Phase of the pod.
    pub pod: PodPhase,
    /// Reason why no node fits the pod, if it is [`PodPhase::Unschedulable`].
    pub obstacle: Obstacle,
    /// Start time of the bridge's current process (the container's `startedAt`). A restarted process has forgotten the
    /// drain and shutdown commands that were sent before this time.
    pub started: Option<Timestamp>,
    /// Whether the bridge was ever ready or sent a report, and so may have participants. True if the bridge is ready
    /// now, if its state label was ever set to `active`, or if its pod carries a report.
    pub served: bool,
    /// Whether the pod is being deleted.
    pub deleting: bool,
    /// Whether the pod was created from the current template.
    pub current: bool,
    /// Name of the pod's node.
    pub node: Option<String>,
    /// Whether the node is cordoned. False if the node cannot be read.
    pub cordoned: bool,
    /// Maximum duration of the bridge's drain, if its node is being removed and sets such a limit.
    pub node_deadline: Option<Duration>,
    /// Time at which the node became unreachable. If the node is known to be deleted, this is the pod's creation time.
    pub lost: Option<Timestamp>,
    /// Media port on the node.
    pub port: Option<Port>,
    /// Drain state, from the pod's annotations.
    pub drain_state: BridgeDrainState,
    /// Whether an operator requested a drain with an annotation.
    pub drain_requested: bool,
    /// Latest report, regardless of age. This module decides whether it is recent enough to use.
    pub report: Option<Report>,
}

/// Phase of a pod.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PodPhase {
    /// No container is running yet (`status.phase: Pending`), so the pod has no participants.
    #[default]
    Pending,
    /// Pending, and the scheduler has found no suitable node since the given time.
    Unschedulable(Timestamp),
    /// Running, but not ready since the given time (the last transition of the Ready condition).
    Starting(Timestamp),
    /// The container is in `CrashLoopBackOff` and is not running. The pod has not been ready since the given time.
    Crashing(Timestamp),
    /// Running and ready.
    Ready,
    /// The process exited successfully.
    Succeeded,
    /// The process failed permanently, or the node rejected the pod.
    Failed,
}

/// The scheduler's reason why no node fits a pod.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Obstacle {
    /// Insufficient resources, or an unknown reason. The pod may fit once another pod is deleted.
    #[default]
    Resources,
    /// The pod's host port is in use on some nodes. As with `Resources`, the pod may fit once another pod is deleted.
    Port,
    /// The nodes' labels or taints exclude the pod, so deleting other pods does not help.
    Nodes,
}

/// A bridge's drain state, stored in pod annotations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BridgeDrainState {
    /// Start time of the drain ([`controller_api::DRAIN_SINCE`]).
    pub drain_since: Option<Timestamp>,
    /// Reason for the drain ([`controller_api::DRAIN_REASON`]): one of the constants in [`reason`].
    pub reason: Option<String>,
    /// Start of the current period in which the bridge has been observed empty ([`controller_api::QUIET_SINCE`]).
    pub quiet_since: Option<Timestamp>,
    /// Time of the shutdown request ([`controller_api::SHUTDOWN_SINCE`]).
    pub shutdown_since: Option<Timestamp>,
    /// End of the bridge's scale-down protection ([`controller_api::PROTECTED_UNTIL`]).
    pub protected_until: Option<Timestamp>,
}

/// Desired state of a group of bridges.
#[derive(Clone, Debug, PartialEq)]
pub struct Rules {
    /// Prefix of the pod names, such as `meet-0-jvb`. A dash and an ordinal follow it.
    pub prefix: String,
    /// Desired number of bridges.
    pub desired: i32,
    /// Maximum number of pods, including draining ones. For a group with the `static` strategy, set it to `desired + 1`
    /// to leave capacity for a replacement.
    pub max: i32,
    /// Whether pods are created and removed to reach the desired count.
    pub launch: bool,
    /// Whether a scale-down only moves the participants at its deadline, and disconnects nobody.
    pub waits_for_calls: bool,
    /// Maximum duration of a drain.
    pub drain_deadline: Duration,
    /// Time that a bridge gets to exit after the shutdown request, before it is deleted.
    pub stop_deadline: Duration,
    /// Policy for moving participants off a draining bridge.
    pub move_endpoints: controller_api::MoveEndpoints,
    /// Range of host ports, or `None` if the controller does not allocate ports.
    pub ports: Option<Ports>,
    /// Description of a missing prerequisite that blocks the creation of pods.
    pub awaits: Option<String>,
    /// End of the scale-down protection for new pods.
    pub protect_until: Option<Timestamp>,
}

impl Rules {
    /// Returns the time for which this bridge may drain.
    pub(super) fn deadline_of(&self, bridge: &Bridge) -> Duration {
        self.drain_deadline.min(bridge.node_deadline.unwrap_or(Duration::MAX))
    }
}
