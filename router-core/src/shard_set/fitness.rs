//! The verdict of the meeting check, and the speed at which a shard responds.

/// Whether clients can meet on a shard, according to the meeting check. The string in a variant describes the fault.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Fitness {
    /// No fault is known.
    #[default]
    Fit,
    /// The shard is expected to require a login, but the check has not confirmed that it does. The shard gets no new
    /// rooms, and requests for its rooms wait.
    Unverified,
    /// The shard admits clients that it should not. It is marked as down, even if no other shard is available.
    Exposed(String),
    /// The shard may admit clients that it should not, or spoil meetings, but that is only inferred from its setup. It
    /// gets no new rooms as long as a shard that is not suspected can start meetings.
    Suspect(String),
    /// The check timed out. This has the same effect as a health check that times out.
    Slow(String),
    /// The shard is new, and the check has no result yet. It gets no new rooms as long as a shard that has passed the
    /// check accepts them.
    Unchecked,
    /// No meeting can start on the shard. It gets no new rooms as long as a shard that is `Fit` accepts them. The
    /// registry decides whether and when its rooms move.
    Failing {
        /// A description of the fault.
        why: String,
        /// Whether running calls cannot continue either.
        ends_calls: bool,
        /// Whether the shard is also `Unverified`.
        is_unverified: bool,
    },
}

impl Fitness {
    /// Returns whether meetings can start, as far as the check knows.
    #[must_use]
    pub fn allows_meetings(&self) -> bool {
        matches!(self, Self::Fit | Self::Slow(_) | Self::Suspect(_) | Self::Unchecked)
    }

    /// Returns whether clients must wait until the shard's login has been verified.
    #[must_use]
    pub fn is_unverified(&self) -> bool {
        matches!(self, Self::Unverified | Self::Failing { is_unverified: true, .. })
    }

    /// Returns the fault that keeps meetings from starting.
    pub(crate) fn fault(&self) -> Option<&str> {
        match self {
            Self::Failing { why, .. } => Some(why),
            _ => None,
        }
    }
}

/// How quickly a shard that accepts connections responds, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Responsiveness {
    /// No check times out.
    Prompt,
    /// A check times out or has recently done so, but Prosody responds.
    Slow,
    /// Prosody has sent nothing for several seconds.
    Silent,
    /// Prosody has sent nothing for so long that Jitsi's clients have given up their connections.
    Lost,
}
