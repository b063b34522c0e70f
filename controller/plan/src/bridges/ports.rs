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
    /// Whether other bridges of the group already used this port when it was chosen for this bridge. If so, the port is
    /// free only on nodes that run none of those bridges.
    pub shared: bool,
}

impl Ports {
    /// Counts the bridges on each port, given one port for each bridge in `by`. Ports outside the range are ignored.
    fn used(self, by: &[i32]) -> BTreeMap<i32, usize> {
        let mut used = BTreeMap::new();
        for port in by.iter().filter(|port| (self.first..=self.last).contains(*port)) {
            *used.entry(*port).or_default() += 1;
        }
        used
    }

    /// Returns the port for a new bridge, given the ports of the group's other bridges. This is an unused port while
    /// the group may use more ports, and otherwise the least used one, so that nodes fill evenly.
    pub(super) fn next(self, group: &[i32]) -> Port {
        let used = self.used(group);
        let new =
            if used.len() < self.most { (self.first..=self.last).find(|port| !used.contains_key(port)) } else { None };
        match new.or_else(|| least_used(&used)) {
            Some(number) => Port { number, shared: used.contains_key(&number) },
            None => Port { number: self.first, shared: false },
        }
    }

    /// Returns the port to try instead of `taken`, or `None` to wait for a node. `waited` is the time for which no node
    /// has had `taken` free.
    ///
    /// `placed` holds the ports of the group's scheduled pods. `leads` is true for the one unscheduled pod that
    /// searches for a free port. The others wait, and switch to the ports of the scheduled pods once the group uses its
    /// maximum number of ports.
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
            // The pod shared `taken` with a bridge of this group that has since been deleted. The port may be free now
            // without the scheduler having retried the pod, so choose as for a new bridge instead of moving up.
            return Some(self.next(placed));
        }

        // The ports below `taken` were in use when they were tried, but may be free by now. If no higher port is left,
        // try them again after `SCHEDULING_TIMEOUT`.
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
