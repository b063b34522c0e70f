//! The `shards` and `upstream` sections: discovery of shards, and connections to them.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use router_core::shard::{Labels, ShardName, ShardSpec};

/// Maximum number of addresses of one shard, from any source.
pub const MAX_SHARD_ADDRESSES: usize = 64;

/// The kind of a discovery source that is not static.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourceKind {
    /// `shards.dns`
    Dns,
    /// `shards.kubernetes`
    Kubernetes,
}

impl SourceKind {
    /// Returns the name of the source that finds shards at `target`. Metrics and the admin API show this name.
    #[must_use]
    pub fn name(self, target: &str) -> String {
        format!("{}{target}", self.prefix())
    }

    /// The inverse of [`Self::name`].
    #[must_use]
    pub fn of(name: &str) -> Option<Self> {
        [Self::Dns, Self::Kubernetes].into_iter().find(|kind| name.starts_with(kind.prefix()))
    }

    fn prefix(self) -> &'static str {
        match self {
            Self::Dns => "dns:",
            Self::Kubernetes => "kubernetes:",
        }
    }
}

/// The `shards` section: static shards and shard discovery.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Shards {
    /// Statically configured shards (`shards.static[]`). Only their IP addresses are stored here; their host names are
    /// in `dns`.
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

impl Shards {
    /// Returns whether there is neither a static shard nor a discovery source, as in a process that only handles media.
    pub fn is_empty(&self) -> bool {
        self.fixed.is_empty() && self.dns.is_empty() && self.kubernetes.is_empty()
    }

    /// Returns whether any shard or discovery source has an agent-check port.
    #[must_use]
    pub(crate) fn has_agents(&self) -> bool {
        self.fixed.iter().any(|shard| shard.agent_port.is_some())
            || self.dns.iter().any(|source| source.agent_port.is_some())
            || self.kubernetes.iter().any(|source| source.agent_port.is_some())
    }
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
    /// Label of the pods with their shard's name. If it is set, one Service can have the pods of several shards.
    pub pod_label: Option<String>,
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
    /// Maximum total number of idle connections to shards and to the servers of routes. 0 disables pooling. Default
    /// 256.
    pub pool_size: usize,
    /// Idle timeout of a pooled connection. Default 55 s, below nginx's keep-alive timeout of 60–75 s.
    pub pool_idle: Duration,
    /// Whether simple requests to shards bypass pingora. Default `true`.
    pub fast_path: bool,
    /// Maximum number of concurrent requests and tunnels from this replica to one shard. `None` (the default) means
    /// unlimited.
    pub shard_connections: Option<usize>,
    /// Maximum number of requests queued per shard when `shard_connections` is reached; 0 disables queueing. Default
    /// 1,000.
    pub queue: usize,
    /// Maximum time in the queue before responding with 503. Default 5 s.
    pub queue_timeout: Duration,
}

/// Version of the PROXY protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyVersion {
    /// The text format.
    V1,
    /// The binary format.
    V2,
}
