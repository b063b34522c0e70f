//! The configuration as plain data. The submodules parse and validate the file; sockets are bound elsewhere.
//!
//! Every default is a named constant in [`defaults`], with its rationale. `docs/reference/configuration.md` describes each field
//! for operators. [`Config::load`] reads a file and reports all of its errors at once.
//!
//! This crate is internal. Other programs use its stable items through `proxy::config`.

pub mod account_key;
mod acme;
pub mod address;
pub mod certificate;
pub mod defaults;
mod files;
mod haproxy_names;
mod hosts;
pub mod list_file;
mod load;
mod lookalikes;
mod media;
pub mod mesh_key;
mod node;
mod read;
mod relays;
mod reload;
mod report;
mod routes;
pub mod secret;
mod section;
pub mod shard_tls;
mod static_hosts;
mod summary;
#[cfg(test)]
mod tests;
mod text;
pub mod units;
mod unquoted;
mod value;
pub(crate) mod x509;

use std::{
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

pub use acme::Acme;
pub use address::loops_back_to;
pub use haproxy_names::HaproxyNames;
pub use hosts::HostError;
pub use list_file::ListFile;
pub use load::{Checked, Loaded, MAX_FILE_BYTES};
pub use media::{BridgeSource, MachinesSource, Media};
pub use relays::{MAX_PASSTHROUGH, Passthrough, Relays, TURN_SERVER};
pub use report::{At, ConfigErrors, Finding, report_warnings};
use router_core::{
    bans::{Bans, Pattern},
    preference::Rules,
    registry::ProbeKind,
    shard::{Labels, ShardName, ShardSpec},
};
pub use routes::{Backend, FixedResponse, ProxyVersion, Redirect, Route, RouteAction};

/// Maximum number of addresses of one shard, from any source.
pub const MAX_SHARD_ADDRESSES: usize = 64;

/// The complete configuration of `roompin-proxy run`.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// Addresses on which to accept client connections. Empty in a process that only routes media.
    pub listen: Vec<SocketAddr>,
    /// TLS termination on some of the `listen` addresses; `None` disables it.
    pub tls: Option<Tls>,
    /// Worker threads; 0 means one per core.
    pub threads: usize,
    /// Limits and timeouts for client connections.
    pub front: Front,
    /// Routes in order of precedence. A request that matches none goes to a shard.
    pub routes: Vec<Route>,
    /// Room identification and pin lifetime.
    pub rooms: Rooms,
    /// Limits and timeouts for upgraded (WebSocket) connections.
    pub tunnels: Tunnels,
    /// Connections to shards for ordinary requests.
    pub upstream: Upstream,
    /// Static shards and shard discovery.
    pub shards: Shards,
    /// Health checks of shards.
    pub probes: Probes,
    /// The admin port.
    pub admin: Admin,
    /// Names for the additional HAProxy-compatible metrics; `None` disables those metrics.
    pub haproxy_names: Option<HaproxyNames>,
    /// Persistence of pins on disk; `None` keeps them in memory only.
    pub snapshot: Option<Snapshot>,
    /// Sharing of pins with other replicas; `None` runs this replica standalone.
    pub cluster: Option<Cluster>,
    /// Peering with a running HAProxy during a migration, while clients still connect through it.
    pub haproxy: Option<Haproxy>,
    /// The media router, which serves all bridges on one UDP port; `None` disables it.
    pub media: Option<Media>,
    /// Graceful shutdown.
    pub shutdown: Shutdown,
    /// In-place upgrade, in which a new process takes over from this one; `None` disables it.
    pub upgrade: Option<Upgrade>,
    /// Logging.
    pub log: Log,
}

impl Config {
    /// Returns whether the process has HTTP clients to wait for during a shutdown, which is not the case if it only
    /// handles media.
    pub fn serves_http(&self) -> bool {
        self.media.is_none() || !self.shards.is_empty() || !self.routes.is_empty()
    }
}

/// The `front` section: limits and timeouts for client connections.
#[derive(Clone, Debug, PartialEq)]
pub struct Front {
    /// HTTPS port to which plain HTTP requests are redirected; `None` (the default) serves them instead.
    pub redirect_https: Option<u16>,
    /// Total time allowed for a request head, from its first byte (or from accept) to the blank line. Default 10 s (the
    /// `timeout http-request` that HAProxy's guides use).
    pub head_timeout: Duration,
    /// Maximum size of a request head in bytes, from 1 KiB to 64 KiB. Default 16 KiB (HAProxy's `tune.bufsize`).
    pub head_max_bytes: usize,
    /// Idle timeout of a keep-alive connection between requests. Default 95 s.
    pub keepalive: Duration,
    /// Maximum number of requests per connection; `None` (the default, as in HAProxy) means unlimited.
    pub keepalive_requests: Option<u32>,
    /// Base timeout for receiving a request body. `body_rate` extends it as data arrives. Default 60 s.
    pub body_timeout: Duration,
    /// Number of body bytes that extend the body timeout by one second; at least 1. Default 500.
    pub body_rate: u32,
    /// Time allowed for a client to accept the next 64 KiB of a response, or the response head that opens a tunnel.
    /// Default 60 s.
    pub write_timeout: Duration,
    /// Maximum number of concurrent client connections, including tunnels. Excess connections are closed on accept and
    /// counted. Default 50,000.
    pub max_connections: usize,
    /// Maximum number of concurrent connections per source address; trusted proxies are exempt. `None` (the default)
    /// means unlimited.
    pub source_connections: Option<usize>,
    /// Maximum requests per second per source address, averaged over ten seconds. `None` (the default) means unlimited.
    pub source_requests: Option<usize>,
    /// Listen addresses on which every connection must start with a PROXY protocol header and come from one of
    /// `trusted_proxies`. Empty by default.
    pub accept_proxy: Vec<SocketAddr>,
    /// Networks whose `X-Forwarded-*` headers are trusted and appended to; those of other clients are replaced.
    /// Default: loopback and private ranges, because the client is usually an ingress.
    pub trusted_proxies: Vec<ipnet::IpNet>,
    /// Whether to bind addresses that the machine does not hold yet (`IP_FREEBIND`). Default `false`.
    pub freebind: bool,
    /// Networks whose clients receive 403. Empty by default.
    pub deny: Vec<ipnet::IpNet>,
    /// File with more such networks, which is reloaded when it changes.
    pub deny_file: Option<ListFile<ipnet::IpNet>>,
    /// Headers to set on every response. An empty value removes the header.
    pub response_headers: Vec<(http::HeaderName, http::HeaderValue)>,
    /// HTML body of the proxy's own 502, 503 and 504 responses.
    pub error_page: Option<bytes::Bytes>,
}

/// The `tls` section: TLS termination for clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tls {
    /// Listen addresses that use TLS; never empty.
    pub listen: Vec<SocketAddr>,
    /// Server certificates; empty only with `acme`. The first is served to clients that send no SNI name or an unknown
    /// one.
    pub certificates: Vec<CertificateFiles>,
    /// Automatic certificates; `None` disables them.
    pub acme: Option<Acme>,
    /// Minimum TLS version. Default 1.2.
    pub min_version: TlsVersion,
    /// Whether to offer HTTP/2. Default `true`.
    pub http2: bool,
    /// TURN and TLS passthrough.
    pub relays: Relays,
}

/// The files of one certificate (`tls.certificates[]`). They are re-read periodically.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateFiles {
    /// Certificate chain in PEM, with the server certificate first. With `directory`, the directory.
    pub chain: PathBuf,
    /// Private key in PEM: PKCS#8, PKCS#1 or SEC 1. It may be the same file as `chain`. With `directory`, the directory.
    pub key: PathBuf,
    /// Names in lower case that replace the certificate's own names for SNI, if not empty.
    pub names: Vec<String>,
    /// Whether the entry stands for all certificates in the directory `chain`.
    pub directory: bool,
}

/// Values of `tls.min_version`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsVersion {
    /// TLS 1.2 (RFC 5246).
    Tls12,
    /// TLS 1.3 (RFC 8446).
    Tls13,
}

/// The `rooms` section: room identification, placement and pin lifetime.
#[derive(Clone, Debug, PartialEq)]
pub struct Rooms {
    /// Rooms for which requests are rejected. Empty by default.
    pub banned: Bans,
    /// File with more such rooms, which is reloaded when it changes.
    pub banned_file: Option<ListFile<Pattern>>,
    /// Whether rooms with the same name in different tenants are placed independently. Default `true`.
    pub tenant_in_key: bool,
    /// Rules for preferring some shards when a new room is placed. Default: no preference.
    pub prefer: Arc<Rules>,
    /// Query parameter that names the room. Default `room`.
    pub parameter: String,
    /// Fallback query parameters that pin a request without the room parameter. Default `padId`, which Etherpad uses.
    pub other_parameters: Vec<String>,
    /// Lifetime of a pin after its last request, unless an open tunnel keeps it alive. Default 10 min.
    pub ttl: Duration,
    /// Maximum number of pins; at the limit, new rooms are rejected with 503. Default 1,000,000 (at most 58 MB).
    pub max_pins: usize,
    /// File with the key for hashing room names, which must be the same on all replicas. Default: a built-in key.
    pub key_file: Option<PathBuf>,
}

/// The `tunnels` section: limits and timeouts for upgraded connections.
#[derive(Clone, Debug, PartialEq)]
pub struct Tunnels {
    /// Idle timeout: a tunnel without traffic in either direction for this long is closed. Default 1 h.
    pub idle: Duration,
    /// Maximum bytes buffered per direction for a slow reader; at the limit, reading from the sender pauses. Default 64
    /// KiB.
    pub buffer_max_bytes: usize,
    /// Timeout for the shard's response to a forwarded upgrade request. Default 10 s.
    pub handshake_timeout: Duration,
}

/// The `upstream` section: connections to shards.
#[derive(Clone, Debug, PartialEq)]
pub struct Upstream {
    /// Timeout for a TCP connection attempt to a shard. Default 2 s.
    pub connect_timeout: Duration,
    /// Connection attempts per request before responding with 503. Attempts cycle through the shard's addresses.
    /// Default 3.
    pub connect_attempts: u32,
    /// Maximum time without response data from a shard before responding with 504. Default 65 s, because BOSH holds a
    /// request for 60 s.
    pub response_timeout: Duration,
    /// Maximum number of idle connections: in total for requests on the fast path, and per worker thread for all other
    /// requests. 0 disables pooling. Default 256.
    pub pool_size: usize,
    /// Idle timeout of a pooled connection. Default 55 s, below nginx's keep-alive timeout of 60–75 s.
    pub pool_idle: Duration,
    /// Maximum number of concurrent requests and tunnels from this replica to one shard. `None` (the default) means
    /// unlimited.
    pub shard_connections: Option<usize>,
    /// Maximum number of requests queued per shard when `shard_connections` is reached; 0 disables queueing. Default
    /// 1,000.
    pub queue: usize,
    /// Maximum time in the queue before responding with 503. Default 5 s.
    pub queue_timeout: Duration,
}

/// The `shards` section: static shards and shard discovery.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Shards {
    /// Statically configured shards (`shards.static[]`), with those of their addresses that are IP addresses.
    pub fixed: Vec<ShardSpec>,
    /// DNS discovery sources. Each host name of a static shard is a [`DnsRecord::Host`] with that shard's name.
    pub dns: Vec<DnsSource>,
    /// Kubernetes discovery sources.
    pub kubernetes: Vec<KubernetesSource>,
    /// TLS for connections to shards; `None` (the default) uses plain HTTP.
    pub tls: Option<ShardTls>,
    /// Version of the PROXY protocol header to send to shards; `None` (the default) sends no header.
    pub send_proxy: Option<ProxyVersion>,
}

/// The `shards.tls` section: TLS for connections to shards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardTls {
    /// Whether to verify the shards' certificates. Default `true`.
    pub verify: bool,
    /// PEM file with the trusted CA certificates. Default: the system's trust store.
    pub ca: Option<PathBuf>,
    /// Name that the certificates must be valid for. Default: any name is accepted.
    pub name: Option<String>,
    /// Name to send as SNI. If `None`, `name` is sent.
    pub sni: Option<String>,
    /// Protocols to offer with ALPN. Empty by default.
    pub alpn: Vec<String>,
}

impl Shards {
    /// Returns whether there is neither a static shard nor a discovery source, as in a process that only handles media.
    pub fn is_empty(&self) -> bool {
        self.fixed.is_empty() && self.dns.is_empty() && self.kubernetes.is_empty()
    }

    /// Returns whether any shard or discovery source has an agent-check port.
    #[must_use]
    pub fn has_agents(&self) -> bool {
        self.fixed.iter().any(|shard| shard.agent_port.is_some())
            || self.dns.iter().any(|source| source.agent_port.is_some())
            || self.kubernetes.iter().any(|source| source.agent_port.is_some())
    }
}

/// Services of a Kubernetes cluster to watch (`shards.kubernetes[]`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KubernetesSource {
    /// Namespace of the Services; `None` uses the namespace of this process or of the kubeconfig.
    pub namespace: Option<String>,
    /// Label selector for the Services, each of which is a shard. The default selects those created by
    /// roompin-controller.
    pub selector: String,
    /// Port of the web server. If `None`, the port named `http` is used, or the first port if none has that name.
    pub port: Option<ServicePort>,
    /// Label with the shard's name; without the label, the Service's name is used. Default `apps.jit.si/shard`.
    pub shard_label: String,
    /// Label with the shard's state; a Service without it is ready. Default `apps.jit.si/shard-state`.
    pub state_label: String,
    /// Label with the shard's release. Default `apps.jit.si/release`.
    pub release_label: String,
    /// Label with the shard's region. Default `apps.jit.si/region`.
    pub region_label: String,
    /// Kubeconfig for the API server; `None` uses the pod's service account.
    pub kubeconfig: Option<PathBuf>,
    /// Time for which a shard is kept after its Service disappears. Default 30 s.
    pub hold_down: Duration,
    /// Weight of the discovered shards. Default 100.
    pub weight: u16,
    /// Agent-check port of the discovered shards (6060 for signal-sidecar).
    pub agent_port: Option<u16>,
    /// Default release and region of discovered shards whose Service lacks the labels.
    pub labels: Labels,
}

/// A port of a Service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServicePort {
    /// The port's name.
    Name(String),
    /// The Service's port number, or that of its pods.
    Number(u16),
}

/// One DNS name to watch (`shards.dns[]`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsSource {
    /// The record to resolve.
    pub record: DnsRecord,
    /// DNS servers to query; if empty, those in `/etc/resolv.conf` are used.
    pub servers: Vec<SocketAddr>,
    /// Time for which a shard is kept after it disappears from DNS responses. Default 30 s.
    pub hold_down: Duration,
    /// Minimum interval between lookups, regardless of the TTL. Default 1 s.
    pub min_refresh: Duration,
    /// Maximum interval between lookups, regardless of the TTL. Default 30 s.
    pub max_refresh: Duration,
    /// Weight of the discovered shards, unless an SRV record has a weight above 0. Default 100.
    pub weight: u16,
    /// Agent-check port of the discovered shards (6060 for signal-sidecar).
    pub agent_port: Option<u16>,
    /// Release and region of the discovered shards.
    pub labels: Labels,
}

/// The record type to resolve, which also determines how a shard gets its stable name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DnsRecord {
    /// SRV: each target is one shard. Its name is the target without the service's domain, or the whole target (in
    /// lower case, without the trailing dot) if the target is in another domain.
    Srv {
        /// The service name, such as `_http._tcp.web.jitsi.svc.cluster.local`.
        service: String,
    },
    /// A and AAAA: all addresses belong to one shard with the given name.
    Host {
        /// The shard's name.
        shard: ShardName,
        /// The host to look up.
        host: String,
        /// Port of the shard's web server.
        port: u16,
    },
}

/// The `probes` section: health checks of shards.
#[derive(Clone, Debug, PartialEq)]
pub struct Probes {
    /// TCP connect check. Enabled by default unless `http` is configured. An agent check does not replace it: failed
    /// connections to an agent are ignored, so an agent check alone would never detect a dead shard.
    pub tcp: Option<ProbeTiming>,
    /// HTTP GET check. If no health check is configured, it requests `/http-bind`; otherwise it is disabled by default.
    pub http: Option<HttpProbe>,
    /// HAProxy agent check, for shards with an agent port. Enabled by default if there is such a shard.
    pub agent: Option<ProbeTiming>,
    /// Grace period in which a failing shard can recover before its rooms are moved.
    pub grace: Duration,
}

impl Probes {
    /// Returns the timing of the given kind of health check, or `None` if it is disabled.
    #[must_use]
    pub fn timing(&self, kind: ProbeKind) -> Option<&ProbeTiming> {
        match kind {
            ProbeKind::Tcp => self.tcp.as_ref(),
            ProbeKind::Http => self.http.as_ref().map(|probe| &probe.timing),
            ProbeKind::Agent => self.agent.as_ref(),
        }
    }
}

/// Interval, timeout and thresholds of a health check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeTiming {
    /// Interval between checks (±10% jitter). Default 2 s.
    pub interval: Duration,
    /// Timeout of one check, at most `interval`. Default 1 s, or `interval` if that is shorter.
    pub timeout: Duration,
    /// Consecutive successes that mark a shard as up. Default 2 (HAProxy's `rise`).
    pub rise: u32,
    /// Consecutive failures that mark a shard as down. Default 3 (HAProxy's `fall`).
    pub fall: u32,
    /// Whether to check at a quarter of the interval while the health state is about to change (HAProxy's `fastinter`).
    /// Default `true`, unless `interval`, `rise` or `fall` is configured.
    pub fast: bool,
}

/// The `probes.http` section: the HTTP health check.
#[derive(Clone, Debug, PartialEq)]
pub struct HttpProbe {
    /// Interval, timeout and thresholds.
    pub timing: ProbeTiming,
    /// Path to request, such as `/about/health`. Default `/`, which every Jitsi web server serves.
    pub path: String,
    /// `Host` header to send. `None`: the shard's name.
    pub host: Option<String>,
    /// Accepted status codes, as inclusive ranges. Default 200–399, as HAProxy's `option httpchk`.
    pub expect: Vec<(u16, u16)>,
    /// Whether a shard may lack the path. If so, failed checks count only after the shard has passed one. This is set
    /// for the default check, which runs when no health check is configured.
    pub may_lack: bool,
}

/// The `admin` section: the admin port.
#[derive(Clone, Debug, PartialEq)]
pub struct Admin {
    /// Address that serves metrics, health endpoints and the admin API. Default `127.0.0.1:9090`.
    pub address: SocketAddr,
    /// File with the bearer token for write requests. Required if `address` is not a loopback address.
    pub token_file: Option<PathBuf>,
    /// Whether to store and show the names of rooms with open tunnels. Default `false`, because anyone who knows a
    /// room's name can join it.
    pub room_names: bool,
}

/// The `snapshot` section: persistence of pins on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// Path of the snapshot. It is written to a temporary file in the same directory and then renamed.
    pub path: PathBuf,
    /// Time between writes. Default 30 s.
    pub interval: Duration,
}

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

/// The address at which other replicas reach this one. The port defaults to that of `cluster.listen`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Advertise {
    /// The IP address; never `0.0.0.0` or `::`.
    pub ip: IpAddr,
    /// The port, if it differs from the listen port.
    pub port: Option<u16>,
}

/// A host and port at which one or several replicas listen.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Peer {
    /// The address of one replica.
    Address(SocketAddr),
    /// A DNS name; each of its addresses is a replica.
    Name {
        /// The DNS name.
        host: String,
        /// The port that all of these replicas listen on.
        port: u16,
    },
}

/// The `haproxy` section: peering with HAProxy during a migration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Haproxy {
    /// Address on which to accept peer connections from HAProxy. Default `[::]:1024`.
    pub listen: SocketAddr,
    /// Name of this replica in HAProxy's `peers` section.
    pub name: String,
    /// Name of the stick table in the peers protocol, which is the backend's name.
    pub table: String,
    /// Format of the stick table's keys. Default: the room.
    pub key: HaproxyKey,
    /// Identifier of servers in the stick table (`srvkey`). Default: the server name.
    pub server_key: HaproxyServerKey,
    /// The HAProxy instances to peer with.
    pub peers: Vec<HaproxyPeer>,
    /// Explicit mapping for HAProxy servers that match no shard by name or address.
    pub servers: Vec<HaproxyServer>,
    /// Networks from which HAProxy may connect, because the peers protocol has no authentication. Default: loopback and
    /// private ranges.
    pub allow: Vec<ipnet::IpNet>,
    /// Whether to send local placements to HAProxy. Default `true`; if disabled, only one of the two proxies may serve
    /// clients.
    pub teach: bool,
    /// Maximum number of stick table entries kept in memory. Default 250,000 (about 60 MB).
    pub max_rooms: usize,
}

/// Format of the keys in HAProxy's stick table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HaproxyKey {
    /// `urlp(room)`, exactly as it appears in the request.
    Room,
    /// `tenant/room` in lower case and percent-decoded once, or only the room if there is no tenant.
    TenantRoom,
}

/// Identifier of servers in HAProxy's stick table (`srvkey`, §11.1 of the manual for HAProxy 2.4 and later).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HaproxyServerKey {
    /// The server's name.
    Name,
    /// The server's address and port.
    Address,
}

/// One HAProxy instance (`haproxy.peers[]`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HaproxyPeer {
    /// Name of the instance in its own `peers` section.
    pub name: String,
    /// Address to connect to; `None` waits for HAProxy to connect.
    pub address: Option<Peer>,
}

/// Mapping of an HAProxy server to a shard (`haproxy.servers[]`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HaproxyServer {
    /// The server's name, its address and port (if the table uses `srvkey addr`), or its `id`.
    pub server: String,
    /// The corresponding shard.
    pub shard: ShardName,
}

/// The `shutdown` section: graceful shutdown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shutdown {
    /// Time for which the proxy reports not ready but keeps serving, so that load balancers can remove it. Default 5 s.
    pub drain_delay: Duration,
    /// Period over which tunnels are closed, with uniform jitter. Default 20 s, so that together with the delay it
    /// stays below Kubernetes' grace period of 30 s.
    pub drain_window: Duration,
}

/// The `upgrade` section: in-place upgrades.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// Unix socket through which the new process contacts the running one.
    pub socket: PathBuf,
    /// Maximum time for which the old process keeps its tunnels open. Default 1 h.
    pub window: Duration,
}

/// The `log` section.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Log {
    /// Format of all log lines. Default: text.
    pub format: LogFormat,
    /// `tracing` filter, such as `info` or `info,proxy=debug`. Default `info`.
    pub level: String,
    /// Access log, which records each request and tunnel. Default: enabled, except for health checks.
    pub access: AccessLog,
}

/// Values of `log.format`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

/// Values of `log.access`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessLog {
    /// Log no requests.
    Off,
    /// Log all requests except health checks (`/about/health`, `/_health`).
    Requests,
    /// Log all requests.
    All,
}
