//! Cluster membership of this process: it joins, leaves for an upgrade, and rejoins if the new process fails.

use std::time::Duration;

use proxy_base::carry::Carry;
use router_core::cluster::{Node, ReplicaId};
use tokio::{
    net::TcpListener,
    time::{Instant, sleep},
};

use crate::replicas::{
    ClusterHandle, ClusterParts,
    mesh::{Mesh, MeshConfig},
};

/// Maximum time to wait for links to the other replicas when this process takes over from another during an upgrade.
/// Without these links, it cannot send claims for new rooms.
const LINK_WAIT_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Everything needed to join, leave and rejoin the cluster.
pub struct Membership {
    handle: ClusterHandle,
    parts: ClusterParts,
    config: MeshConfig,
    node: Node,
}

impl Membership {
    /// Creates a membership that has not joined yet. Until it joins, unknown rooms cannot be placed.
    pub fn new(parts: ClusterParts, mesh: &Mesh, node: Node) -> Self {
        Self { handle: ClusterHandle::default(), parts, config: mesh.config().clone(), node }
    }

    /// Returns the handle to the cluster task, which stays valid across a rejoin.
    pub fn handle(&self) -> &ClusterHandle {
        &self.handle
    }

    /// Joins the cluster.
    pub fn join(&self, mesh: Mesh) {
        super::start(&self.handle, mesh, self.node, self.parts.clone());
    }

    /// Waits until all discovered replicas are linked, or until [`LINK_WAIT_TIMEOUT`] has passed.
    pub async fn wait_for_links(&self) {
        let deadline = Instant::now() + LINK_WAIT_TIMEOUT;
        while !self.handle.is_linked() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Leaves the cluster and releases the mesh port for another process.
    pub async fn leave(&mut self) {
        if let Some(mesh) = self.handle.mesh() {
            // Save the mesh's current keys and peers for a rejoin. After a reload, the other replicas may no longer
            // accept the ones that this process started with.
            self.config.keys = mesh.keys();
            (self.config.peers, self.config.servers) = mesh.peers();
        }

        // A rejoin continues like a new process.
        self.handle.import(self.handle.export(self.parts.clock), self.parts.clock);

        self.handle.leave().await;
        self.handle.quit().await;
        self.handle.detach();
    }

    /// Rejoins the cluster under a new replica ID, because peers ignore a replica that has left.
    ///
    /// # Errors
    /// Fails if the mesh cannot use `listener`.
    pub async fn rejoin(&self, listener: TcpListener) -> anyhow::Result<()> {
        let mesh = Mesh::on(self.config.clone(), listener)?;
        let node = Node { id: ReplicaId(rand::random()), started: self.parts.clock.now(), ..self.node };
        super::start(&self.handle, mesh, node, self.parts.clone());
        self.wait_for_links().await;
        Ok(())
    }
}
