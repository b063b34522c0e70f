//! Input of the planner: the observed state of each shard and the desired state of the Jitsi.

use std::{collections::BTreeMap, time::Duration};

use controller_api::{GroupKind, Phase};
use jiff::Timestamp;

use crate::recording::Recording;

/// Load on a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Load {
    /// Number of participants.
    pub people: u64,
    /// Number of conferences.
    pub conferences: u64,
}

/// The ability of a shard to host meetings, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    /// The shard's current status confirms that it takes new rooms.
    Serving,
    /// All components worked at the last observation, but the shard is not known to take new rooms.
    Working,
    /// The shard has been in service, but has no status, as after a restore.
    Unknown,
    /// A component has failed or the proxies refuse the shard, and it may recover soon.
    Failing,
    /// The shard has never been in service.
    #[default]
    Starting,
    /// The shard is not expected to recover: it has been failing for too long, or its node is unreachable.
    Lost,
}

/// Observed state of a shard.
#[derive(Clone, Debug, Default)]
pub struct Shard {
    /// Name of the JitsiShard.
    pub name: String,
    /// Ordinal in the name, or `None` for a manually named shard that was assigned to the Jitsi.
    pub ordinal: Option<u32>,
    /// Whether the spec requests a drain.
    pub drain: bool,
    /// Whether the shard is on standby: it accepts no new conferences, but is not draining.
    pub standby: bool,
    /// Region of the shard.
    pub region: Option<String>,
    /// Load reported by Jicofo.
    pub load: Option<Load>,
    /// Whether the shard is marked to be removed first.
    pub retire: bool,
    /// Whether the shard is being deleted.
    pub deleting: bool,
    /// Phase of the shard, or `None` if its status refers to an older spec.
    pub phase: Option<Phase>,
    /// Whether the shard was ever announced to the proxies, and so may have participants.
    pub announced: bool,
    /// Whether Prosody and Jicofo match the Jitsi's current template.
    pub current: bool,
    /// Whether Prosody or Jicofo runs on a cordoned node.
    pub cordoned: bool,
    /// Whether the cordoned node has a drain deadline, so that replacing this shard cannot wait for other replacements.
    pub urgent: bool,
    /// Whether the cordoned node's machine is about to be terminated or its drain deadline has passed, so that the
    /// shard's drain cannot wait for a replacement.
    pub interrupted: bool,
    /// Whether the shard's spec differs from the Jitsi's current template.
    pub differs: bool,
    /// Description of what the shard is waiting for, from its status.
    pub waiting_for: Option<String>,
    /// The shard's ability to host meetings.
    pub health: Health,
    /// Whether the shard runs with outdated login settings, and so may admit participants whom the current spec
    /// refuses. Once such a shard drains, it is never returned to service.
    pub has_outdated_login: bool,
    /// Whether the login settings themselves have changed, whereas `has_outdated_login` covers every change that might
    /// affect them. Such a shard drains as soon as any shard with the new login serves.
    pub has_changed_login: bool,
    /// Whether the current spec has other images, requests or nodes for the essential pods, so that they may not start.
    pub has_other_pods: bool,
    /// Whether the shard is outdated, and a copy of its spec would also differ from the Jitsi's current template.
    pub can_be_copied: bool,
    /// Whether the proxies refuse to send rooms to the shard, although its components are ready.
    pub is_refused: bool,
    /// Whether the shard was created as a copy of an outdated one.
    pub(crate) is_copy: bool,
    /// Whether the shard's pods are unlikely to start unless an operator intervenes.
    pub(crate) is_stalled: bool,
    /// The time for which the shard's essential pods have not fitted into the cluster.
    pub(crate) lacks_capacity_for: Option<Duration>,
    /// The time for which the shard's bridges have been overloaded while further ones have not fitted.
    pub(crate) overloaded_for: Option<Duration>,
    /// Whether further bridges of the shard do not fit into the cluster.
    pub(crate) lacks_bridges: bool,
    pub(crate) recording: Recording,
    /// The size with which each scaling group of a replacement starts.
    pub(crate) sizes: BTreeMap<GroupKind, i32>,
    /// The signalling revision that the shard runs.
    pub(crate) revision: Option<String>,
    pub(crate) created: Option<Timestamp>,
    /// Whether the shard is unused and has been failing for `ABANDON_TIMEOUT`. It is then removed without waiting for
    /// its replacement, because it may hold resources that the replacement needs.
    pub(crate) is_abandoned: bool,
}

impl Shard {
    pub(crate) fn active(&self) -> bool {
        !self.is_leaving() && !self.standby
    }

    pub(super) fn is_leaving(&self) -> bool {
        self.drain || self.deleting
    }

    /// Returns whether the shard is draining or being deleted.
    #[must_use]
    pub fn drains(&self) -> bool {
        self.is_leaving() || self.phase == Some(Phase::Draining)
    }

    pub(crate) fn works(&self) -> bool {
        self.announced && self.phase != Some(Phase::Degraded)
    }

    /// Returns whether this is a standby shard that can accept conferences immediately.
    pub(crate) fn is_available_spare(&self) -> bool {
        self.standby
            && !self.is_leaving()
            && self.current
            && !self.cordoned
            && matches!(self.phase, Some(Phase::Spare | Phase::Draining))
    }

    pub(super) fn ready(&self) -> bool {
        self.active() && self.phase == Some(Phase::Ready)
    }
}

/// Desired state of a Jitsi's shards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DesiredShards {
    /// Desired number of active shards.
    pub shards: usize,
    /// Number of additional standby shards, or `None` without autoscaling.
    pub spares: Option<usize>,
    /// Maximum number of additional shards during ordinary replacements. One is always allowed.
    pub surge: usize,
    /// Whether to update Prosody and Jicofo in place, even if that interrupts conferences.
    pub at_once: bool,
}
