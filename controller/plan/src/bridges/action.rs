//! The actions that the planner requests for a group of bridges.

use jiff::Timestamp;

use super::{input::BridgeDrainState, ports::Port};
use crate::Note;

/// A step of a [`Plan`](super::Plan).
///
/// Actions are executed in order. If an action fails, or finds that the pod changed since it was read
/// (`StoreDrainState` and `Delete` compare `uid` and `resourceVersion`), the remaining actions for that bridge are left
/// to the next reconcile. Actions for other bridges continue.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Create a pod with this name and host port. It is not an error if the pod already exists.
    Create {
        /// Name of the pod, with the lowest free ordinal: `meet-0-jvb-3`.
        name: String,
        /// Media port, if the controller allocates ports.
        port: Option<Port>,
        /// Number of preceding failed starts, to be recorded on the pod and read back as [`super::Bridge::attempt`].
        attempt: u32,
        /// End of the pod's scale-down protection.
        protected_until: Option<Timestamp>,
    },
    /// Write the drain state to the pod's annotations. Precedes all other actions for this bridge.
    StoreDrainState {
        /// Name of the pod.
        name: String,
        /// UID of the pod.
        uid: String,
        /// The complete new drain state.
        drain_state: BridgeDrainState,
    },
    /// Enable drain mode on the bridge. Repeated until the bridge reports that it is draining.
    Drain {
        /// Name of the pod.
        name: String,
    },
    /// Disable drain mode on the bridge.
    Undrain {
        /// Name of the pod.
        name: String,
    },
    /// Request that Jicofo move all participants off the bridge.
    Move {
        /// Name of the pod.
        name: String,
    },
    /// Request a graceful shutdown: the bridge exits after its last participant has left. This cannot be undone.
    Shutdown {
        /// Name of the pod.
        name: String,
    },
    /// Delete the bridge's pod.
    Delete {
        /// Name of the pod.
        name: String,
        /// UID of the pod.
        uid: String,
        /// Value of `gracePeriodSeconds`; 0 if there is no process to wait for, as on a lost node. Every deletion sets
        /// it, because the grace period in the pod's spec is hours long.
        grace: u32,
    },
    /// Publish an event about something that happened in this reconcile. The next reconcile does not repeat the event.
    Note {
        /// Name of the pod concerned. The event is dropped if an action for that pod failed.
        about: Option<String>,
        /// The event.
        note: Note,
    },
}

impl Action {
    /// Returns the name of the pod that the action applies to.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        match self {
            Self::Create { name, .. }
            | Self::StoreDrainState { name, .. }
            | Self::Drain { name }
            | Self::Undrain { name }
            | Self::Move { name }
            | Self::Shutdown { name }
            | Self::Delete { name, .. } => Some(name),
            Self::Note { about, .. } => about.as_deref(),
        }
    }
}
