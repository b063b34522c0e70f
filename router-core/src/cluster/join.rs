//! Joining: a new replica loads a snapshot of another replica's table before it becomes ready, and later serves
//! snapshots itself.
//!
//! A joining replica gets pins in two ways. Pins created after it connected are pushed to it as to any peer, and older
//! pins arrive in the snapshot. Merging is independent of the order.
//!
//! Without a snapshot, a replica becomes ready only if no other can have the pins: it knows its peers, and each of them
//! is joining too or does not respond. Waiting alone never makes it ready.

mod snapshot_server;
#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, time::Duration};

#[allow(unused_imports, reason = "called by Cluster")]
pub(super) use self::snapshot_server::SnapshotServer;
use super::{ReplicaId, ReplicaState};
use crate::{placement::mix, time::Timestamp};

/// Time for which the replica with the lowest ID waits if all its peers are connected and joining. A replica that
/// discovery does not list may still connect.
const BOOTSTRAP_DELAY: Duration = Duration::from_secs(1);
/// Time after which a peer that is dialled in vain counts as stopped.
const PEER_TIMEOUT: Duration = Duration::from_secs(5);
/// Idle time after which the snapshot is requested from another replica, if there is one.
const SNAPSHOT_IDLE_TIMEOUT: Duration = Duration::from_secs(1);
/// Idle time after which the snapshot is requested again from the same replica.
const SNAPSHOT_RETRY_TIMEOUT: Duration = Duration::from_secs(3);

/// The next action of a joining replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JoinStep {
    /// Request a snapshot from this replica.
    RequestSnapshot(ReplicaId),
    /// Become ready, with or without a snapshot.
    Ready,
}

/// A requested snapshot that has not completed yet.
#[derive(Debug)]
struct PendingSnapshot {
    replica: ReplicaId,
    last_activity: Timestamp,
    pins: u64,
}

/// Progress of a replica from startup to readiness.
#[derive(Debug)]
pub(super) struct Join {
    /// The last time at which the peers changed, or another replica may have had the pins.
    since: Timestamp,
    /// Number of replicas that discovery found, including this one. `None` means no result yet, not that there are no
    /// peers.
    expected: Option<usize>,
    /// Whether a reachable peer rejects this replica's handshake.
    refused: bool,
    /// Whether the caller has suspended joining, for example because the local clock differs so much from the other
    /// replicas' that the pins of a snapshot could not be used.
    pub(super) is_held: bool,
    /// Whether the caller keeps this replica from becoming ready after the snapshot.
    pub(super) is_deferred: bool,
    /// Whether the table comes from a replica that was serving until now, so that failing lookups need not delay this one.
    pub(super) has_inherited_pins: bool,
    /// Snapshots that have been requested, with the most recent request last. A slow snapshot that was requested
    /// earlier may still complete first.
    snapshots: Vec<PendingSnapshot>,
    tried: BTreeSet<ReplicaId>,
    done: bool,
}

impl Join {
    /// Creates the state of a replica that has just started.
    pub(super) fn new(now: Timestamp) -> Self {
        Self {
            since: now,
            expected: None,
            refused: false,
            is_held: false,
            is_deferred: false,
            has_inherited_pins: false,
            snapshots: Vec::new(),
            tried: BTreeSet::new(),
            done: false,
        }
    }

    /// Records the number of replicas that discovery found, including this one.
    pub(super) fn set_expected(&mut self, replicas: usize, now: Timestamp) {
        self.expected = Some(replicas);
        self.since = now;
    }

    /// Records whether an expected peer rejects this replica's handshake.
    pub(super) fn set_refused(&mut self, refused: bool) {
        self.refused = refused;
    }

    /// Returns whether as many peers are connected as discovery found, or `false` before its first result.
    pub(super) fn all_expected_linked(&self, linked: usize) -> bool {
        self.expected.is_some_and(|expected| linked + 1 >= expected)
    }

    /// Returns the next action. Call this on every tick and whenever connections or replica states change. `linked`
    /// lists the connected peers. Returns [`JoinStep::Ready`] at most once, and `None` afterwards.
    pub(super) fn next(
        &mut self,
        me: ReplicaId,
        linked: impl Iterator<Item = (ReplicaId, ReplicaState)>,
        now: Timestamp,
    ) -> Option<JoinStep> {
        if self.done {
            return None;
        }
        if self.is_held {
            self.since = now;
            self.snapshots.clear();
            return None;
        }

        let linked: Vec<_> = linked.collect();
        if self.may_miss_pins(&linked) {
            self.since = now;
        }

        let goes_first = self.all_expected_linked(linked.len()) && linked.iter().all(|(id, _)| me < *id);
        self.done = now.since(self.since) >= if goes_first { BOOTSTRAP_DELAY } else { PEER_TIMEOUT };
        if self.done {
            return Some(JoinStep::Ready);
        }

        let replica = self.choose(me, &linked, now)?;
        self.snapshots.retain(|snapshot| snapshot.replica != replica);
        self.snapshots.push(PendingSnapshot { replica, last_activity: now, pins: 0 });
        self.tried.insert(replica);
        Some(JoinStep::RequestSnapshot(replica))
    }

    /// Records that `pins` snapshot pins were received from a replica.
    pub(super) fn on_snapshot_pins(&mut self, from: ReplicaId, pins: usize, now: Timestamp) {
        if let Some(snapshot) = self.snapshots.iter_mut().find(|snapshot| snapshot.replica == from) {
            snapshot.last_activity = now;
            snapshot.pins += pins as u64;
        }
    }

    /// Handles the end of a snapshot of `pins` pins. Returns `true` if it is the first complete snapshot, which ends
    /// joining.
    pub(super) fn on_snapshot_end(&mut self, from: ReplicaId, pins: u64) -> bool {
        let Some(index) = self.snapshots.iter().position(|snapshot| snapshot.replica == from) else { return false };
        let complete = self.snapshots.remove(index).pins >= pins;
        let first = !self.done;
        self.done |= complete;
        complete && first
    }

    /// Abandons the snapshot of a replica that disconnected.
    pub(super) fn link_down(&mut self, replica: ReplicaId) {
        self.snapshots.retain(|snapshot| snapshot.replica != replica);
    }

    /// Chooses the replica to request a snapshot from, if a request is due.
    fn choose(&mut self, me: ReplicaId, linked: &[(ReplicaId, ReplicaState)], now: Timestamp) -> Option<ReplicaId> {
        let current = self.snapshots.last().map(|snapshot| (snapshot.replica, now.since(snapshot.last_activity)));
        if current.is_some_and(|(_, idle)| idle < SNAPSHOT_IDLE_TIMEOUT) {
            return None;
        }

        // A draining replica has the table too. It is the only source when a single replica is being replaced.
        let peers_in_state = |state| linked.iter().filter(move |peer| peer.1 == state).map(|peer| peer.0);
        let mut sources: Vec<_> = peers_in_state(ReplicaState::Ready).collect();
        if sources.is_empty() {
            sources.extend(peers_in_state(ReplicaState::Draining));
        }

        // Order the sources by a hash of this replica's ID and the source's ID, so that different joining replicas
        // choose different sources.
        sources.sort_unstable_by_key(|replica| mix(me.0 ^ mix(replica.0)));
        if let Some(replica) = sources.iter().find(|replica| !self.tried.contains(replica)) {
            return Some(*replica);
        }

        let retry_due = current.is_none_or(|(_, idle)| idle >= SNAPSHOT_RETRY_TIMEOUT);
        if !retry_due {
            return None;
        }

        let again = sources.first().copied()?;
        self.tried.clear();
        Some(again)
    }

    /// Returns whether another replica may have pins that this one lacks.
    fn may_miss_pins(&self, linked: &[(ReplicaId, ReplicaState)]) -> bool {
        let may_have_unknown_peers = self.expected.is_none() && !self.has_inherited_pins;
        may_have_unknown_peers || self.refused || linked.iter().any(|(_, state)| *state != ReplicaState::Joining)
    }
}
