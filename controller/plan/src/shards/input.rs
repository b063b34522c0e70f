//! Input of the planner: the observed state of each shard and the desired state of the Jitsi.

use controller_api::Phase;

/// Load on a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Load {
    /// Number of participants.
    pub people: u64,
    /// Number of conferences.
    pub conferences: u64,
}

/// Observed state of a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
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
pub struct Wanted {
    /// Desired number of active shards.
    pub shards: usize,
    /// Number of additional standby shards, or `None` without autoscaling.
    pub spares: Option<usize>,
    /// Whether to update Prosody and Jicofo in place, even if that interrupts conferences.
    pub at_once: bool,
}
