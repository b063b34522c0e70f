//! Test harness for the mesh: setup, event tracking and helpers that wait for conditions.

use std::{
    collections::BTreeSet,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use proxy_config::{Peer, mesh_key::MeshKey};
use proxy_routing::replicas::mesh::{
    Counters, Keys, LaneBounds, Limits, Mesh, MeshConfig, MeshEvent, MeshHandle, Sent,
};
use router_core::{
    cluster::{Lane, Node, ReplicaId},
    time::Timestamp,
};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout},
};

/// Timeout for a single operation. Only a failing test waits this long.
pub(crate) const TEST_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn key(n: u8) -> MeshKey {
    MeshKey::parse(&(0..32).map(|i: u8| i.wrapping_mul(41) ^ n ^ 0x80).collect::<Vec<_>>()).unwrap()
}

pub(crate) fn config() -> MeshConfig {
    MeshConfig {
        listen: (Ipv4Addr::LOCALHOST, 0).into(),
        advertise: None,
        peers: Vec::new(),
        servers: Vec::new(),
        keys: Keys { current: key(1), previous: None },
        room_key: 0,
        versions: 1..=1,
        lanes: LaneBounds::default(),
        limits: Limits { backoff_max: Duration::from_millis(400), ..Limits::default() },
    }
}

/// A running mesh node and the state derived from its events.
pub(crate) struct Replica {
    pub(crate) id: ReplicaId,
    pub(crate) address: SocketAddr,
    pub(crate) handle: MeshHandle,
    pub(crate) events: mpsc::Receiver<MeshEvent>,
    pub(crate) links: BTreeSet<ReplicaId>,
    pub(crate) up_events: usize,
    pub(crate) found: Vec<SocketAddr>,
}

impl Replica {
    pub(crate) async fn start(id: u64, config: MeshConfig) -> Self {
        Self::serve(id, Mesh::bind(config).await.unwrap(), 64).await
    }

    pub(crate) async fn serve(id: u64, mesh: Mesh, capacity: usize) -> Self {
        let (sender, events) = mpsc::channel(capacity);
        let (id, address) = (ReplicaId(id), mesh.advertised().await.unwrap());
        let handle = mesh.start(Node { id, address, started: Timestamp(0) }, sender);
        Self { id, address, handle, events, links: BTreeSet::new(), up_events: 0, found: Vec::new() }
    }

    pub(crate) async fn event(&mut self) -> MeshEvent {
        let event =
            timeout(TEST_TIMEOUT, self.events.recv()).await.expect("an event").expect("the mesh is still running");
        match &event {
            MeshEvent::Up(node) => {
                assert!(self.links.insert(node.id), "up twice: {node:?}");
                self.up_events += 1;
            }
            MeshEvent::Down(id) => assert!(self.links.remove(id), "down without up: {id}"),
            MeshEvent::Frame { from, .. } => assert!(self.links.contains(from), "a frame before up"),
            MeshEvent::Found(found) => self.found.clone_from(found),
            MeshEvent::BulkDrained(_) | MeshEvent::Overflowed(_) => {}
        }
        event
    }

    pub(crate) async fn until(&mut self, done: impl Fn(&Self) -> bool) {
        while !done(self) {
            self.event().await;
        }
    }

    pub(crate) async fn linked(&mut self, others: &[u64]) {
        let others: BTreeSet<_> = others.iter().copied().map(ReplicaId).collect();
        self.until(|replica| replica.links == others).await;
    }

    pub(crate) async fn frame(&mut self) -> (ReplicaId, Bytes) {
        loop {
            if let MeshEvent::Frame { from, bytes } = self.event().await {
                return (from, bytes);
            }
        }
    }

    pub(crate) fn send(&self, to: &Self, body: &'static str) {
        assert_eq!(self.handle.send(to.id, Lane::Urgent, Bytes::from_static(body.as_bytes())), Sent::Queued);
    }

    pub(crate) fn counters(&self) -> Arc<Counters> {
        self.handle.counters()
    }

    pub(crate) fn peer(&self) -> Peer {
        Peer::Address(self.address)
    }
}

/// Polls a condition until it is true. Panics with the description `what` on timeout.
pub(crate) async fn eventually(what: &str, mut done: impl FnMut() -> bool) {
    let deadline = Instant::now() + TEST_TIMEOUT;
    while !done() {
        assert!(Instant::now() < deadline, "timed out waiting until: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Performs a round trip, which proves that all earlier frames on the link have arrived.
pub(crate) async fn ping(a: &mut Replica, b: &mut Replica) {
    a.send(b, "ping");
    assert_eq!(b.frame().await, (a.id, Bytes::from_static(b"ping")));
    b.send(a, "pong");
    assert_eq!(a.frame().await, (b.id, Bytes::from_static(b"pong")));
}

/// Starts two replicas and waits until they are linked.
pub(crate) async fn linked_pair() -> (Replica, Replica) {
    linked_pair_with(config()).await
}

/// Like [`linked_pair`], with a custom configuration for the replica that is dialled.
pub(crate) async fn linked_pair_with(first: MeshConfig) -> (Replica, Replica) {
    let mut a = Replica::start(1, first).await;
    let mut b = Replica::start(2, MeshConfig { peers: vec![a.peer()], ..config() }).await;
    a.linked(&[2]).await;
    b.linked(&[1]).await;
    (a, b)
}
