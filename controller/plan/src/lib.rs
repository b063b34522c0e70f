//! The controller's decisions, without I/O: observed and desired state in, actions and status messages out.
//!
//! - [`demand`]: the number of shards that the load requires.
//! - [`shards`]: which shards of a Jitsi to create, drain and delete.
//! - [`forecast`]: the course of a whole rollout of shards.
//! - [`verdict`]: whether the proxies send rooms to a shard.
//! - [`drain`]: when a draining shard is empty and can be deleted.
//! - [`shard`]: a shard's phase, the state it publishes to the proxies, and the changes that must be deferred.
//! - [`cordon`]: eviction rules for a shard on a node that is being drained.
//! - [`scaling`]: the desired number of bridges, recorders and Jigasi instances.
//! - [`bridges`]: which bridges to create, drain and shut down.
//! - [`bridge_group`]: both of these for one group, within the limits of its shard.
//! - [`capacity`]: which pods give way if not all of them fit into the cluster.
//! - [`recorders`]: which recorders to create, isolate and delete.
//! - [`recording`]: whether a shard can record.
//! - [`machines`]: which virtual machines to launch, shut down and delete.
//! - [`report`]: the status that an instance reports.
//!
//! Persistent state, such as the time a drain started or a shard became empty, is not kept in this crate. The caller
//! stores it, in a resource's status, in pod annotations or on disk, so that another process can resume where this one
//! stopped.

pub mod bridge_group;
pub mod bridges;
pub mod capacity;
pub mod cordon;
pub mod demand;
pub mod drain;
pub mod forecast;
#[allow(missing_docs, reason = "not part of the stable API, so fields with obvious names have no comment")]
pub mod machines;
pub mod recorders;
pub mod recording;
pub mod report;
pub mod scaling;
pub mod shard;
pub mod shards;
pub mod verdict;

use std::time::Duration;

use jiff::Timestamp;

/// A Kubernetes event, as shown by `kubectl describe`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// Whether the event's type is `Warning` (a failure or a loss) rather than `Normal`.
    pub warning: bool,
    /// Machine-readable reason in CamelCase.
    pub reason: &'static str,
    /// Human-readable message.
    pub text: String,
}

impl Note {
    /// Creates an event of type `Normal`.
    #[must_use]
    pub fn normal(reason: &'static str, text: impl Into<String>) -> Self {
        Self { warning: false, reason, text: text.into() }
    }

    /// Creates an event of type `Warning`.
    #[must_use]
    pub fn warning(reason: &'static str, text: impl Into<String>) -> Self {
        Self { warning: true, reason, text: text.into() }
    }
}

/// Returns the time elapsed from `start` to `end`, or zero if `start` is later.
pub fn elapsed(start: Timestamp, end: Timestamp) -> Duration {
    Duration::try_from(end.duration_since(start)).unwrap_or_default()
}

/// Formats a number with its noun: `1 conference`, `2 conferences`.
pub fn count(number: u64, singular: &str) -> String {
    if number == 1 { format!("1 {singular}") } else { format!("{number} {singular}s") }
}

/// Formats a duration: `4h`, `1h30m`, `45s`.
pub(crate) fn format_duration(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let parts = [(seconds / 3600, "h"), (seconds / 60 % 60, "m"), (seconds % 60, "s")];
    let text: String =
        parts.iter().filter(|(number, _)| *number > 0).map(|(number, unit)| format!("{number}{unit}")).collect();
    if text.is_empty() { "0s".to_owned() } else { text }
}
