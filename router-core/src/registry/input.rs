//! Inputs, events and settings of the registry.

use std::{sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};

use super::Votes;
use crate::{
    agent_check::AgentReply,
    shard::{ShardName, ShardSpec, ShardState},
};

/// The kind of a health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProbeKind {
    /// A TCP connection.
    Tcp,
    /// An HTTP request with an expected status.
    Http,
    /// The connection to the agent. As in HAProxy, a failed connection changes nothing: only the agent's replies count.
    Agent,
}

impl ProbeKind {
    /// All kinds, in the index order of [`ByKind`].
    pub const ALL: ByKind<Self> = [Self::Tcp, Self::Http, Self::Agent];

    /// Returns the name used in the configuration, metrics and the admin API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Tcp => "tcp",
            Self::Http => "http",
            Self::Agent => "agent",
        }
    }
}

/// One value for each kind of health check, indexed by `kind as usize`.
pub type ByKind<T> = [T; 3];

/// A failed health check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeFailure {
    /// Human-readable reason.
    pub why: String,
    /// Category of the failure.
    pub sign: Sign,
}

/// Category of a failed health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sign {
    /// The shard refuses connections or reports a failure itself.
    Down,
    /// The connection attempt timed out.
    Silent,
    /// The shard accepted the connection but did not serve the request in time. It may only be busy, so its rooms stay
    /// until Prosody has been silent for [`MAX_SILENCE`](super::MAX_SILENCE).
    Slow,
    /// The shard responded that the requested path does not exist.
    NoPage,
}

impl<T: Into<String>> From<T> for ProbeFailure {
    fn from(why: T) -> Self {
        Self { why: why.into(), sign: Sign::Down }
    }
}

/// A mismatch between the proxy's configuration and a shard, such as plain HTTP on a TLS port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Diagnosis {
    /// The problem, and the setting that corrects it.
    pub advice: String,
    /// Whether every request is known to fail, which marks the shard as down.
    pub is_fatal: bool,
}

/// An input to the registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShardInput {
    /// The complete shard list of one discovery source, which replaces its previous list.
    Discovered {
        /// The source's name.
        source: Arc<str>,
        /// All shards of the source. A shard without an address is treated as not listed.
        shards: Vec<ShardSpec>,
        /// Time for which a shard is kept unchanged after it first goes missing from the list.
        hold_down: Duration,
    },
    /// The result of one health check.
    Probed {
        /// The shard.
        shard: ShardName,
        /// The kind of health check.
        probe: ProbeKind,
        /// Success, or the reason for the failure.
        result: Result<(), ProbeFailure>,
    },
    /// A reply from a shard's agent.
    Agent {
        /// The shard.
        shard: ShardName,
        /// The parsed reply.
        reply: AgentReply,
    },
    /// An operator's override of a shard's state. It still applies if the shard is removed and later returns.
    Operator {
        /// The shard, which must be known or have been known earlier.
        shard: ShardName,
        /// The state to impose, or `None` to clear the override.
        state: Option<ShardState>,
    },
    /// An operator's override of a shard's configured weight. Like a state override, it survives the shard's removal.
    OperatorWeight {
        /// The shard, which must be known or have been known earlier.
        shard: ShardName,
        /// The weight, at most [`MAX_WEIGHT`](crate::agent_check::MAX_WEIGHT), or `None` to clear the override.
        weight: Option<u16>,
    },
    /// The health votes of all replicas, including this one, which replace the previous votes. For a shard without
    /// votes, or without a cluster, the local health checks decide.
    Voted {
        /// Vote counts for each shard.
        votes: Vec<(ShardName, Votes)>,
        /// Number of ready replicas, including this one and those that have not voted.
        replicas: u32,
    },
    /// A timer tick, which removes shards whose hold-down has expired.
    Tick,
    /// The result of diagnosing a shard, which replaces the previous result.
    Diagnosed {
        /// The shard.
        shard: ShardName,
        /// The mismatch, or `None` if there is none.
        diagnosis: Option<Diagnosis>,
    },
}

/// A change in the registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShardEvent {
    /// A shard was discovered.
    Added(ShardName),
    /// A shard was removed. This is also emitted when a placeholder (a shard that only pins referred to) is removed.
    Gone(ShardName),
    /// A shard's state changed.
    Changed {
        /// The shard.
        shard: ShardName,
        /// The previous state.
        from: ShardState,
        /// The new state.
        to: ShardState,
        /// Human-readable reason.
        why: String,
    },
    /// A shard's addresses changed. Its pins are kept.
    Readdressed(ShardName),
    /// A shard's name belongs to another server than this replica has assumed, so its tunnels lead to the wrong one.
    Replaced(ShardName),
    /// A shard's effective weight changed.
    Reweighted {
        /// The shard.
        shard: ShardName,
        /// The previous weight, in hundredths.
        from: u32,
        /// The new weight, in hundredths.
        to: u32,
    },
    /// A shard or an override was rejected. The event is not repeated when a source sends the same list again.
    Refused {
        /// The shard.
        shard: ShardName,
        /// Human-readable reason.
        why: String,
    },
}

/// Settings that determine when a shard counts as healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegistrySettings {
    /// Number of consecutive results that change the state, as `(rise, fall)`, for each kind of health check. For the
    /// agent check, the results are its `up` and `down` reports. `None` disables that kind of check and discards its
    /// earlier results, since no later result could correct them.
    pub counts: ByKind<Option<(u32, u32)>>,
    /// Time for which rooms keep waiting for their own shard after an outage of all shards, measured from the recovery
    /// of the first shard. Health checks detect recoveries one at a time, so the first shard would otherwise get all
    /// rooms.
    pub recovery: Duration,
    /// Time for which rooms stay on a shard that is down only because of health checks or its agent's health report.
    pub grace: Duration,
}

/// Uses HAProxy's defaults: health checks have `rise 2 fall 3`, agent reports apply at once, and there is no grace
/// period. The default `recovery` is long enough if health checks run every two seconds.
impl Default for RegistrySettings {
    fn default() -> Self {
        Self {
            counts: [Some((2, 3)), Some((2, 3)), Some((1, 1))],
            recovery: Duration::from_secs(8),
            grace: Duration::ZERO,
        }
    }
}

impl RegistrySettings {
    /// Returns these settings with different thresholds for one kind of health check.
    #[must_use]
    pub const fn with(mut self, kind: ProbeKind, counts: Option<(u32, u32)>) -> Self {
        self.counts[kind as usize] = counts;
        self
    }
}
