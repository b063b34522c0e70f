//! HAProxy configuration templates (see `loadtest/haproxy/`) and a client for its runtime API.

use std::{fmt::Write as _, io, net::SocketAddr, path::Path, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::UnixStream,
    time::timeout,
};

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
/// Timeout for one runtime API command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum size of a runtime API response.
const MAX_RESPONSE_BYTES: u64 = 64 << 10;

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

/// Sends a command to HAProxy's runtime API and returns the response.
///
/// # Errors
/// Fails on a socket error or timeout.
pub async fn send_command(socket: &Path, command: &str) -> io::Result<String> {
    let exchange = async {
        let mut stream = UnixStream::connect(socket).await?;
        stream.write_all(format!("{command}\n").as_bytes()).await?;
        let mut response = String::new();
        stream.take(MAX_RESPONSE_BYTES).read_to_string(&mut response).await?;
        Ok(response)
    };
    timeout(COMMAND_TIMEOUT, exchange).await.unwrap_or(Err(io::ErrorKind::TimedOut.into()))
}

/// Returns whether a `show peers` response lists exactly `expected` remote peers, all of them connected.
pub(crate) fn peers_connected(response: &str, expected: usize) -> bool {
    let remote = || response.lines().filter(|line| line.contains("(remote,"));
    remote().count() == expected && remote().all(|line| line.contains("last_status=ESTA"))
}
