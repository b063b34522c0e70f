//! Registry of links, and the rules that decide which connection between two replicas is kept as their link.
//!
//! These rules keep exactly one stable link per pair. Each is applied atomically under the lock.
//! 1. Once a dialler knows the peer's ID, it continues only if it has no link to that replica and no other dial to it
//!    in progress. It then *claims* the replica until the dial ends.
//! 2. An acceptor that already has a link responds with "duplicate".
//! 3. If an acceptor has no link but has itself claimed the dialler, both replicas are dialling each other. The
//!    acceptor then waits for its own dial to end if it has the smaller ID, and ignores its claim if it has the larger
//!    ID. The dial from the smaller ID therefore wins. The other dial is rejected only once the link exists, and
//!    becomes the link if the winning dial fails.
//! 4. An accepted dialler replaces any link that it has, because an acceptor accepts only when it has none.
//! 5. A "duplicate" response carries the tag (connection identifier) of the acceptor's link. A dialler that has lost
//!    that link dials again and sends the tag back. If the tag matches the acceptor's link, the acceptor drops the
//!    link. A half-open connection therefore cannot keep a pair disconnected.

use std::{
    collections::{HashMap, HashSet},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use router_core::cluster::{Node, ReplicaId};
use tokio::sync::{oneshot, watch};

use super::{
    counters::{Counters, LinkOutcome},
    hello::Hello,
    lanes::{LaneBounds, Lanes},
};

/// Maximum number of links to other replicas.
pub(crate) const MAX_LINKS: usize = 64;

/// Status of a link, for monitoring.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkInfo {
    /// The replica at the other end.
    pub node: Node,
    /// Negotiated protocol version, which is the newest that both sides support.
    pub version: u16,
    /// Queued bytes of the urgent and the bulk lane.
    pub waiting: (usize, usize),
    /// Age of the oldest queued urgent frame.
    pub lag: Duration,
}

#[derive(Debug)]
pub(super) struct Table {
    inner: Mutex<Inner>,
    /// Change counter that wakes the tasks waiting on the table.
    changed: watch::Sender<u64>,
    counters: Arc<Counters>,
    bounds: LaneBounds,
}

#[derive(Debug, Default)]
struct Inner {
    links: HashMap<ReplicaId, LinkRecord>,
    claims: HashSet<ReplicaId>,
    leaving: bool,
}

#[derive(Debug)]
struct LinkRecord {
    node: Node,
    tag: u64,
    version: u16,
    lanes: Arc<Lanes>,
    /// Channel that closes when the link's last event has been sent.
    ended: oneshot::Receiver<()>,
}

/// A link's registration in the table, owned by the task that runs the link.
#[derive(Debug)]
pub(super) struct LinkRegistration {
    pub(super) node: Node,
    pub(super) tag: u64,
    pub(super) lanes: Arc<Lanes>,
    /// Channel that closes when the replaced link has finished. The new link reports no events until then.
    pub(super) replaced: Option<oneshot::Receiver<()>>,
    /// Sender that signals the end of this link when dropped. It must be dropped only after the link's last event.
    pub(super) ended: oneshot::Sender<()>,
}

/// The acceptor's decision about an inbound connection.
#[derive(Debug)]
pub(super) enum Admission {
    Link(LinkRegistration),
    Duplicate(u64),
    /// The decision must be retried after the table has changed.
    Wait,
    Rejected(LinkOutcome),
}

impl Table {
    pub(super) fn new(counters: Arc<Counters>, bounds: LaneBounds) -> Self {
        Self { inner: Mutex::default(), changed: watch::Sender::new(0), counters, bounds }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    fn notify_changed(&self) {
        self.changed.send_modify(|n| *n = n.wrapping_add(1));
    }

    /// Subscribes to changes of the table.
    pub(super) fn changes(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    /// Records that a dial to the replica `id` is in progress, until the returned guard is dropped. Fails if there is
    /// already a link or another dial to that replica (rule 1 in the module documentation).
    pub(super) fn claim(self: &Arc<Self>, id: ReplicaId) -> Result<DialClaim, LinkOutcome> {
        let mut inner = self.lock();
        if inner.leaving {
            return Err(LinkOutcome::Leaving);
        }
        if inner.links.contains_key(&id) || !inner.claims.insert(id) {
            return Err(LinkOutcome::Duplicate);
        }
        Ok(DialClaim { table: Arc::clone(self), id })
    }

    /// Decides whether an inbound connection becomes the link to its replica (rules 2, 3 and 5 in the module
    /// documentation).
    pub(super) fn admit(&self, me: ReplicaId, other: &Hello, version: u16, tag: u64) -> Admission {
        let mut inner = self.lock();
        let id = other.node.id;
        if inner.leaving {
            return Admission::Rejected(LinkOutcome::Leaving);
        }

        match inner.links.get(&id) {
            Some(link) if link.tag != other.lost => return Admission::Duplicate(link.tag),
            Some(_) => {}
            None if inner.claims.contains(&id) && me < id => return Admission::Wait,
            None if inner.links.len() >= MAX_LINKS => return Admission::Rejected(LinkOutcome::Full),
            None => {}
        }

        Admission::Link(self.put(&mut inner, other.node, tag, version))
    }

    fn put(&self, inner: &mut Inner, node: Node, tag: u64, version: u16) -> LinkRegistration {
        let lanes = Arc::new(Lanes::new(self.bounds));
        let (ended, ending) = oneshot::channel();
        let entry = LinkRecord { node, tag, version, lanes: Arc::clone(&lanes), ended: ending };
        let replaced = inner.links.insert(node.id, entry).map(|replaced| {
            replaced.lanes.kill();
            replaced.ended
        });

        self.counters.set_links(inner.links.len());
        self.notify_changed();
        LinkRegistration { node, tag, lanes, replaced, ended }
    }

    /// Removes a link, unless it has already been replaced.
    pub(super) fn remove(&self, id: ReplicaId, tag: u64) {
        let mut inner = self.lock();
        if inner.links.get(&id).is_some_and(|link| link.tag == tag) {
            inner.links.remove(&id);
            self.counters.set_links(inner.links.len());
            self.notify_changed();
        }
    }

    pub(super) fn has(&self, id: ReplicaId) -> bool {
        self.lock().links.contains_key(&id)
    }

    /// Returns whether there is a link to `address`, or to the replica `id` that was last seen at that address.
    pub(super) fn is_linked(&self, address: SocketAddr, id: Option<ReplicaId>) -> bool {
        let inner = self.lock();
        id.is_some_and(|id| inner.links.contains_key(&id))
            || inner.links.values().any(|link| link.node.address == address)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lock().links.is_empty()
    }

    pub(super) fn lanes(&self, id: ReplicaId) -> Option<Arc<Lanes>> {
        Some(Arc::clone(&self.lock().links.get(&id)?.lanes))
    }

    pub(super) fn list(&self) -> Vec<LinkInfo> {
        let info = |link: &LinkRecord| LinkInfo {
            node: link.node,
            version: link.version,
            waiting: link.lanes.waiting(),
            lag: link.lanes.lag(),
        };
        self.lock().links.values().map(info).collect()
    }

    /// Rejects new links and closes the existing ones.
    pub(super) fn leave(&self) {
        let mut inner = self.lock();
        inner.leaving = true;
        inner.links.values().for_each(|link| link.lanes.close());
    }
}

/// Guard for a dial in progress to a replica whose ID is known.
#[derive(Debug)]
pub(super) struct DialClaim {
    table: Arc<Table>,
    id: ReplicaId,
}

impl DialClaim {
    /// Registers the dialled connection as the link, replacing any existing one (rule 4 in the module documentation).
    pub(super) fn succeed(self, node: Node, version: u16, tag: u64) -> Result<LinkRegistration, LinkOutcome> {
        let mut inner = self.table.lock();
        if inner.leaving {
            return Err(LinkOutcome::Leaving);
        }
        if !inner.links.contains_key(&node.id) && inner.links.len() >= MAX_LINKS {
            return Err(LinkOutcome::Full);
        }

        // Release the claim under the same lock, so that an acceptor always sees either the claim or the link.
        inner.claims.remove(&self.id);
        Ok(self.table.put(&mut inner, node, tag, version))
    }
}

impl Drop for DialClaim {
    fn drop(&mut self) {
        if self.table.lock().claims.remove(&self.id) {
            self.table.notify_changed();
        }
    }
}

#[cfg(test)]
mod tests;
