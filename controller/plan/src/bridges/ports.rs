//! Allocation of host ports: the port of a new bridge, and the next port to try after a conflict.
//!
//! Only the scheduler knows which ports are in use on which node, by bridges of other shards and namespaces or by other
//! pods. A shard therefore requests the lowest port, and moves to the next one if no node has that port free. A shard
//! that already has a bridge keeps its ports, because operators have opened their firewalls for them and a free node
//! may still be added.

use std::{collections::BTreeMap, time::Duration};

/// Time after which an unschedulable pod is no longer expected to get a node.
pub(super) const SCHEDULING_TIMEOUT: Duration = Duration::from_secs(300);

/// Range of host ports that a group may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    /// First port of the range.
    pub first: i32,
    /// Last port of the range, inclusive.
    pub last: i32,
    /// Maximum number of distinct ports that the group uses. This is also the number of the group's bridges that fit on
    /// one node.
    pub most: usize,
}

/// Host port of one bridge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Port {
    /// Port number.
    pub number: i32,
    /// Whether other bridges of the group used this port when it was chosen. If so, the port is free only on nodes that
    /// run none of those bridges.
    pub shared: bool,
}

impl Ports {
    /// Returns the number of bridges on each port of the range that is in use.
    fn used(self, by: &[i32]) -> BTreeMap<i32, usize> {
        let mut used = BTreeMap::new();
        for port in by.iter().filter(|port| (self.first..=self.last).contains(*port)) {
            *used.entry(*port).or_default() += 1;
        }
        used
    }

    /// Returns the port for an additional bridge: an unused port, or else the least used one, so that nodes fill
    /// evenly.
    pub(super) fn next(self, group: &[i32]) -> Port {
        let used = self.used(group);
        let new = (self.first..=self.last).find(|port| !used.contains_key(port)).filter(|_| used.len() < self.most);
        match new.or_else(|| least_used(&used)) {
            Some(number) => Port { number, shared: used.contains_key(&number) },
            None => Port { number: self.first, shared: false },
        }
    }

    /// Returns the port to try instead of `taken`, or `None` to wait for a node. `waited` is the time for which no node
    /// has had `taken` free.
    ///
    /// `placed` holds the ports of the group's scheduled pods. `leads` is true for the one pod that searches for a free
    /// port; the other unscheduled pods follow it.
    pub(super) fn alternative(self, taken: Port, placed: &[i32], leads: bool, waited: Duration) -> Option<Port> {
        let used = self.used(placed);
        let is_used = |port: &i32| used.contains_key(port);

        if used.len() >= self.most {
            return (!is_used(&taken.number)).then(|| self.next(placed));
        }
        if !leads {
            return None;
        }
        if taken.shared && !is_used(&taken.number) {
            // The bridge of this group that used the port has been deleted, and the scheduler may not have retried this
            // pod since then.
            return Some(self.next(placed));
        }

        // A lower port was in use when it was tried, but it may be free by now, so try it again after the timeout.
        let retry_lower =
            || (self.first..taken.number).find(|port| !is_used(port)).filter(|_| waited >= SCHEDULING_TIMEOUT);
        let number = (taken.number + 1..=self.last).find(|port| !is_used(port)).or_else(retry_lower)?;
        Some(Port { number, shared: false })
    }
}

/// Returns the least used port, preferring the lowest.
fn least_used(used: &BTreeMap<i32, usize>) -> Option<i32> {
    used.iter().min_by_key(|(_, number)| **number).map(|(port, _)| *port)
}
