//! HAProxy configuration templates (see `loadtest/haproxy/`).

use std::{fmt::Write as _, net::SocketAddr, path::Path};

/// Template of the configuration published for Jitsi on Kubernetes.
pub const KUBERNETES: &str = include_str!("../haproxy/kubernetes.cfg.in");
/// Template of a configuration that places rooms by consistent hashing.
pub const CONSISTENT_HASH: &str = include_str!("../haproxy/consistent-hash.cfg.in");
/// Template of a configuration that is tuned for speed and routes by a consistent hash alone.
pub(crate) const HASH_ONLY: &str = include_str!("../haproxy/hash.cfg.in");
/// [`HASH_ONLY`] with a stick table.
pub(crate) const TUNED: &str =
    concat!(include_str!("../haproxy/hash.cfg.in"), include_str!("../haproxy/stick-table.cfg.in"));
/// [`TUNED`] with splicing and large buffers.
pub(crate) const TUNED_FOR_LARGE_BODIES: &str = concat!(
    include_str!("../haproxy/hash.cfg.in"),
    include_str!("../haproxy/stick-table.cfg.in"),
    include_str!("../haproxy/large-bodies.cfg.in")
);
/// [`TUNED`] with a cache for the application's files.
pub(crate) const TUNED_WITH_CACHE: &str = concat!(
    include_str!("../haproxy/hash.cfg.in"),
    include_str!("../haproxy/stick-table.cfg.in"),
    include_str!("../haproxy/cache.cfg.in")
);

/// Maximum number of concurrent connections. Each tunnel needs two file descriptors, and processes are commonly limited
/// to 20,000 descriptors.
const MAX_CONNECTIONS: &str = "8000";
/// Path that returns a success status once HAProxy is serving.
pub(crate) const READY_PATH: &str = "/haproxy-ready";
/// Name of the backend in [`KUBERNETES`] that contains the shards.
pub(crate) const BACKEND: &str = "jitsi-meet";

/// Values for the placeholders of a template.
#[derive(Clone, Copy, Debug)]
pub struct TemplateValues<'a> {
    /// Address of the frontend.
    pub listen: SocketAddr,
    /// Path of the runtime API socket.
    pub socket: &'a Path,
    /// Name and peer address of each replica, including this one.
    pub peers: &'a [(String, SocketAddr)],
    /// Name, address and additional `server` options of each shard.
    pub shards: &'a [(String, SocketAddr, String)],
    /// Size of the stick table, in entries.
    pub table: usize,
}

/// Fills in a template.
pub fn render(template: &str, values: &TemplateValues<'_>) -> String {
    let (mut peers, mut servers) = (String::new(), String::new());
    for (name, address) in values.peers {
        // Writing into a String cannot fail.
        let _ = writeln!(peers, "    peer {name} {address}");
    }
    for (name, address, rest) in values.shards {
        let _ = writeln!(servers, "    server {name} {address} check {rest}");
    }
    template
        .replace("@MAXCONN@", MAX_CONNECTIONS)
        .replace("@LISTEN@", &values.listen.to_string())
        .replace("@SOCKET@", &values.socket.display().to_string())
        .replace("@TABLE@", &values.table.to_string())
        .replace("@PEERS@", peers.trim_end())
        .replace("@SERVERS@", servers.trim_end())
}

/// Returns whether a template defines the ring `access` for the access log.
pub(crate) fn has_log_ring(template: &str) -> bool {
    template.contains("\nring access\n")
}

/// Returns whether the replicas of a template share a stick table. Otherwise they do not connect to each other.
pub(crate) fn has_stick_table(template: &str) -> bool {
    template.contains("\n    stick-table ")
}

/// Returns whether a `show peers` response lists exactly `expected` remote peers, all of them connected.
pub(crate) fn peers_connected(response: &str, expected: usize) -> bool {
    let remote = || response.lines().filter(|line| line.contains("(remote,"));
    remote().count() == expected && remote().all(|line| line.contains("last_status=ESTA"))
}
