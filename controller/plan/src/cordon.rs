//! Eviction rules for a shard on a node that is being drained.
//!
//! A web pod is stateless, so it may be evicted once a replacement pod has started. Prosody and Jicofo hold the
//! conferences, so their disruption budgets refuse evictions while the controller replaces the whole shard.

use std::{collections::BTreeSet, time::Duration};

use jiff::Timestamp;

use crate::elapsed;

/// Time that an empty shard on a cordoned node waits for its replacement. After that, the shard's pods may be evicted,
/// because the cluster may have capacity for those pods but not for a whole new shard.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(300);

/// Drain time for a shard or bridge whose node is interrupted, that is, whose machine is about to be terminated. The
/// proxies and Jicofo need this long to stop selecting the shard or bridge.
const INTERRUPTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the time for which a shard or bridge on a cordoned node may drain, if the node limits that time.
pub fn node_deadline(interrupted: bool, configured: Option<Duration>) -> Option<Duration> {
    if interrupted { Some(INTERRUPTION_TIMEOUT) } else { configured }
}

/// Returns how long a drain that began at `drain_started` may take, if it must end `deadline` after the node's removal
/// was `announced`. A drain that starts late still gets `INTERRUPTION_TIMEOUT`, or `deadline` if that is shorter.
pub fn time_to_drain(deadline: Duration, announced: Timestamp, drain_started: Timestamp) -> Duration {
    let remaining =
        deadline.saturating_add(elapsed(drain_started, announced)).saturating_sub(elapsed(announced, drain_started));
    remaining.max(deadline.min(INTERRUPTION_TIMEOUT))
}

/// The pods of a shard that run on cordoned nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cordoned {
    /// Cordoned nodes that run Prosody or Jicofo.
    pub signalling_nodes: BTreeSet<String>,
    /// Number of web pods on cordoned nodes.
    pub web_pods: i32,
    /// Whether the machine of one of the `signalling_nodes` is about to be terminated.
    pub interrupted: bool,
}

impl Cordoned {
    /// Returns text such as `the cordoned node a`, or `None` if neither Prosody nor Jicofo is on a cordoned node.
    pub fn describe(&self) -> Option<String> {
        let names: Vec<&str> = self.signalling_nodes.iter().map(String::as_str).collect();
        match names.as_slice() {
            [] => None,
            [one] => Some(format!("the cordoned node {one}")),
            several => Some(format!("the cordoned nodes {}", several.join(" and "))),
        }
    }
}

/// Input for deciding whether a shard's pods may be evicted.
#[derive(Clone, Copy, Debug)]
pub struct Eviction {
    /// Whether the shard has conferences. Also true if the number of conferences is unknown.
    pub in_use: bool,
    /// Whether the shard can be replaced: it is announced to the proxies, it belongs to a Jitsi, and the controller can
    /// read its nodes.
    pub replaceable: bool,
    /// Length of time that Prosody or Jicofo has been on a cordoned node, or zero if neither is on such a node.
    pub cordoned_for: Duration,
    /// Whether no other node takes even a web server, so that evicted pods could not start again.
    pub has_no_other_node: bool,
}

impl Eviction {
    /// Returns whether evictions must be refused.
    ///
    /// A replaceable shard is protected even while it is empty: a conference can start at any moment, and the
    /// disruption budget would be updated only seconds later.
    pub fn is_refused(self) -> bool {
        let should_wait = self.cordoned_for < REPLACEMENT_TIMEOUT || self.has_no_other_node;
        self.in_use || (self.replaceable && should_wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_empty_shard_without_a_replacement_may_be_evicted() {
        for (in_use, replaceable, seconds, refused) in [
            (true, false, 0, true),
            (true, true, 3600, true),
            (false, true, 0, true),
            (false, true, 299, true),
            (false, true, 300, false),
            (false, false, 0, false),
        ] {
            let cordoned_for = Duration::from_secs(seconds);
            let eviction = Eviction { in_use, replaceable, cordoned_for, has_no_other_node: false };
            assert_eq!(eviction.is_refused(), refused, "{eviction:?}");
        }
    }
}
