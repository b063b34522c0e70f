//! The `cluster` section.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use crate::hosts::{Advertise, Peer};

/// The `cluster` section: sharing of pins with other replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// Address on which to accept connections from other replicas. Default `[::]:7946`.
    pub listen: SocketAddr,
    /// Address at which other replicas reach this one. If `None`, it comes from the command line or is detected.
    pub advertise: Option<Advertise>,
    /// Replicas to connect to; the list may include this replica.
    pub peers: Vec<Peer>,
    /// DNS servers for resolving peer names; if empty, those in `/etc/resolv.conf` are used.
    pub servers: Vec<SocketAddr>,
    /// File with the key that all replicas share.
    pub key_file: PathBuf,
    /// File with a second key that is also accepted during key rotation.
    pub previous_key_file: Option<PathBuf>,
    /// Maximum time that a request for an unknown room waits for other replicas. Default 1 s.
    pub claim_timeout: Duration,
}
