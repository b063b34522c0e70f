//! Mesh configuration: addresses, keys and limits.

use std::{net::SocketAddr, ops::RangeInclusive, time::Duration};

use proxy_config::{
    Advertise, Cluster, Peer,
    secret::{self, SecretError},
};
use router_core::cluster::message::PROTOCOL;

use super::{Keys, LaneBounds};

/// Configuration of a mesh.
#[derive(Clone, Debug)]
pub struct MeshConfig {
    /// Address on which to accept connections from other replicas.
    pub listen: SocketAddr,
    /// Address that other replicas should dial. `None` detects it automatically.
    pub advertise: Option<Advertise>,
    /// Peers to dial.
    pub peers: Vec<Peer>,
    /// DNS servers that resolve the peers' names. If empty, those in `/etc/resolv.conf` are used.
    pub servers: Vec<SocketAddr>,
    /// Pre-shared keys that authenticate a peer.
    pub keys: Keys,
    /// Value of `KeyHasher::peer_fingerprint`. Replicas with a different one are rejected, because they hash room names
    /// differently.
    pub room_key: u64,
    /// Protocol versions that this process supports.
    pub versions: RangeInclusive<u16>,
    /// Capacities of each link's send queues.
    pub lanes: LaneBounds,
    /// Timeouts and connection limits.
    pub limits: Limits,
}

impl MeshConfig {
    /// Builds the configuration from the `cluster` section and reads the key files. `advertise` comes from the command
    /// line and takes precedence over the configuration file.
    ///
    /// # Errors
    /// Returns the name of the setting whose key file is unusable, and the cause.
    pub fn new(
        cluster: &Cluster,
        advertise: Option<Advertise>,
        room_key: u64,
    ) -> Result<Self, (&'static str, SecretError)> {
        Ok(Self {
            listen: cluster.listen,
            advertise: advertise.or(cluster.advertise),
            peers: cluster.peers.clone(),
            servers: cluster.servers.clone(),
            keys: Keys::load(cluster)?,
            room_key,
            versions: PROTOCOL..=PROTOCOL,
            lanes: LaneBounds::default(),
            limits: Limits::default(),
        })
    }
}

impl Keys {
    /// Reads the key files. Called at startup, and on reload for [`super::MeshHandle::set_keys`].
    ///
    /// # Errors
    /// Returns the name of the setting whose key file is unusable, and the cause.
    pub fn load(cluster: &Cluster) -> Result<Self, (&'static str, SecretError)> {
        let current = secret::read_mesh_key(&cluster.key_file).map_err(|error| ("cluster.key_file", error))?;
        let previous = cluster.previous_key_file.as_deref().map(secret::read_mesh_key).transpose();
        let previous = previous.map_err(|error| ("cluster.previous_key_file", error))?;
        Ok(Self { current, previous })
    }
}

/// Timeouts and limits that bound the resources used for peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Timeout for a complete handshake, on either side. Default: 2 s.
    pub handshake: Duration,
    /// Timeout for establishing a TCP connection. Default: 1 s.
    pub connect: Duration,
    /// Maximum number of unauthenticated connections. Beyond it, the oldest is closed. Default: 256.
    pub half_open: usize,
    /// Initial delay between attempts to dial an address. Default: 100 ms.
    pub backoff_min: Duration,
    /// Maximum delay between attempts. Default: 500 ms, so that a healed partition is noticed within a second.
    pub backoff_max: Duration,
    /// Interval between DNS lookups of peers while there are no links. Default: 5 s.
    pub refresh_alone: Duration,
    /// Interval between DNS lookups of peers while there is at least one link. Default: 30 s.
    pub refresh: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            handshake: Duration::from_secs(2),
            connect: Duration::from_secs(1),
            half_open: 256,
            backoff_min: Duration::from_millis(100),
            backoff_max: Duration::from_millis(500),
            refresh_alone: Duration::from_secs(5),
            refresh: Duration::from_secs(30),
        }
    }
}
