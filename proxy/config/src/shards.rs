//! The `shards` and `upstream` sections: discovery of shards, and connections to them.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use router_core::shard::{Label, Labels, ShardName, ShardSpec, ShardState};

use crate::{
    Peer,
    manual::{InExample, Manual},
    read::shards::{
        self, PROXY_VERSIONS, alpn_protocol,
        kubernetes::{self, label_key, selector, service_port},
        proxy_version,
    },
    setting::{
        Setting,
        kinds::{
            boolean, choice, duration, file, flatten, label, limit, list, non_empty, number, optional, port, required,
            scalars, sections, switch, text,
        },
        settings,
    },
    units::{DAY, HOUR, MILLISECOND, MINUTE, SECOND},
};

/// Maximum number of addresses of one shard, from any source.
pub const MAX_SHARD_ADDRESSES: usize = 64;
/// Default time for which a shard is kept after discovery stops listing it. It matches HAProxy's default for every
/// `hold` status except `obsolete`, whose default of 0 s would remove shards after one incomplete DNS response.
const HOLD_DOWN: Duration = Duration::from_secs(30);
const STATES: [(&str, ShardState); 3] =
    [("ready", ShardState::Ready), ("draining", ShardState::Draining), ("down", ShardState::Down)];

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

settings! {
    /// The `shards` section: static shards and shard discovery.
    #[derive(Clone, Debug, PartialEq)]
    pub struct Shards {
        /// Shards with fixed addresses.
        // Only their IP addresses are stored here; their host names are in `dns`.
        pub fixed: Vec<ShardSpec> = sections(StaticShard::manual).named("static").haproxy("`server`"),
        /// [DNS names](configuration/shards.md#dns-discovery) to resolve. Each entry needs either `srv` or `host`.
        // Each host name of a static shard is a `DnsRecord::Host` with that shard's name.
        pub dns: Vec<DnsSource> =
            sections(DnsSource::manual).haproxy("`server-template`").in_example(InExample::Active),
        /// [Services to watch](configuration/shards.md#kubernetes-discovery). Each matching Service is one shard,
        /// unless `pod_label` is set.
        pub kubernetes: Vec<KubernetesSource> = sections(KubernetesSource::manual),
        /// [Connects to all shards with TLS](configuration/shards.md#tls-to-shards).
        pub tls: Option<ShardTls> = switch(ShardTls::manual).read_with(shards::tls).haproxy("`server … ssl`"),
        /// Sends the client's address in a PROXY header, which prevents connection reuse.
        pub send_proxy: Option<ProxyVersion> = send_proxy().haproxy("`send-proxy`"),
    }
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

settings! {
    /// An item of `shards.static`, which becomes a [`ShardSpec`].
    pub(crate) struct StaticShard {
        /// Name of the shard, to which pins refer.
        pub(crate) name: Option<ShardName> =
            required(|field| field.shard_name()).values("shard name").haproxy("server name").example("alpha"),
        /// The shard's web server. A host name is looked up in `/etc/hosts` and then in DNS, and is refreshed
        /// regularly.
        pub(crate) address: Option<Peer> = non_empty(|field| field.server_address())
            .values("host and port")
            .default_text("required without `addresses`")
            .haproxy("`server`")
            .example("10.0.0.11:80"),
        /// Several interchangeable web servers of this shard.
        pub(crate) addresses: Option<Vec<Peer>> = scalars()
            .read_with(shards::addresses)
            .values("hosts with ports")
            .example("Or addresses: [10.0.0.11:80, 10.0.0.12:80]")
            .in_example(InExample::Comment),
        /// The shard's relative share of new rooms.
        pub(crate) weight: u16 = weight().haproxy("`weight` (default 1)"),
        /// A draining shard gets no new rooms. A shard that is down also loses its existing rooms.
        pub(crate) state: ShardState = choice(ShardState::Ready, STATES).haproxy("`set server … state`"),
        /// The shard's release, for `rooms.prefer`.
        pub(crate) release: Option<Label> = label().example("r42"),
        /// The shard's region, for `rooms.prefer`.
        pub(crate) region: Option<Label> = label().example("europe"),
        /// Port for the agent check. Jitsi's signal-sidecar uses 6060.
        pub(crate) agent_port: Option<u16> = port().haproxy("`agent-port`").example("6060"),
    }
}

settings! {
    /// The `shards.tls` section: TLS for connections to shards.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct ShardTls {
        /// CAs that verify the shards. A change to the file needs a reload.
        pub ca: Option<PathBuf> =
            file().values("PEM file").default_text("the system's CAs").haproxy("`ca-file`").example("tls.crt"),
        /// Name for which the shards' certificates must be valid, unless they are themselves in `ca`.
        pub name: Option<String> = optional(|field| field.text().map(str::to_owned))
            .values("DNS name or IP address")
            .default_text("any name")
            .haproxy("`verifyhost`")
            .example("meet.example.org"),
        /// Server name to send. It does not affect verification.
        pub sni: Option<String> = optional(|field| field.text().map(str::to_owned))
            .values("DNS name")
            .default_text("`name`")
            .haproxy("`sni`")
            .example("meet.example.org"),
        /// Protocols to offer with ALPN. The proxy always uses HTTP/1.1.
        pub alpn: Vec<String> =
            list(8, alpn_protocol).values("protocols").haproxy("`alpn`").rare().example("[http/1.1]"),
        /// `true` requires `ca` or `name`. `false` accepts any certificate.
        pub verify: bool = boolean(true).haproxy("`verify`"),
    }
}

settings! {
    /// Services of a Kubernetes cluster to watch (`shards.kubernetes[]`).
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct KubernetesSource {
        /// Selects the Services. The default matches the controller's shards.
        pub selector: String = text("apps.jit.si/shard-state", selector).values("label selector"),
        /// Namespace of the Services.
        pub namespace: Option<String> = namespace().example("jitsi"),
        /// Port of the web server, as declared in the Service or its pods.
        pub port: Option<ServicePort> =
            optional(service_port).values("number or name").default_text("`http`, or else the first").example("http"),
        /// Pod label with the shard's name, for a Service that has the web pods of several shards.
        pub pod_label: Option<String> = optional(label_key).values("label key").example("shard"),
        /// Service label with the shard's name. Without this label, the shard has the Service's name.
        pub shard_label: String = text("apps.jit.si/shard", label_key).values("label key").rare(),
        /// Service label with the shard's [state](configuration/shards.md#kubernetes-discovery).
        // A Service without it is ready.
        pub state_label: String = text("apps.jit.si/shard-state", label_key).values("label key").rare(),
        /// Kubeconfig for a proxy outside the cluster.
        pub kubeconfig: Option<PathBuf> = kubeconfig().example("kube.config"),
        /// Time for which a shard stays listed after its Service or last pod is deleted. Health checks still apply.
        pub hold_down: Duration = hold_down(HOLD_DOWN).haproxy("`hold obsolete`"),
        /// Weight of these shards.
        pub weight: u16 = weight().haproxy("`weight`"),
        /// Port for the agent check.
        pub agent_port: Option<u16> = port().haproxy("`agent-port`").example("6060"),
        /// Service label with the shard's release.
        pub release_label: String = text("apps.jit.si/release", label_key).values("label key").rare(),
        /// Service label with the shard's region.
        pub region_label: String = text("apps.jit.si/region", label_key).values("label key").rare(),
        /// Default release and region of discovered shards whose Service lacks the labels.
        pub labels: Labels = flatten(Labels::default(), fallback_labels).read_with(|s, _| shards::labels(s)),
    }
}

fn fallback_labels() -> Manual {
    SourceLabels::manual()
        .about("release", "Release of Services without a release label.")
        .about("region", "Region of Services without a region label.")
}

settings! {
    /// The [`Labels`] of discovered shards.
    pub(crate) struct SourceLabels {
        /// Release of these shards.
        pub(crate) release: Option<Label> = label().example("r42"),
        /// Region of these shards.
        pub(crate) region: Option<Label> = label().example("europe"),
    }
}

/// A port of a Service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServicePort {
    /// The port's name.
    Name(String),
    /// The Service's port number, or that of its pods.
    Number(u16),
}

settings! {
    /// One DNS name to watch (`shards.dns[]`).
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct DnsSource {
        /// The record to resolve.
        pub record: DnsRecord =
            flatten(DnsRecord::Srv { service: String::new() }, || SrvRecord::manual().and(HostRecord::manual())),
        /// DNS servers, which are queried in order. The default port is 53.
        pub servers: Vec<SocketAddr> = dns_servers().haproxy("`nameserver`"),
        /// Time for which a shard stays fully usable after it [disappears from
        /// DNS](configuration/probes.md#missing-shards). With 0, one incomplete response removes shards.
        pub hold_down: Duration = hold_down(HOLD_DOWN).haproxy("`hold obsolete`"),
        /// Minimum interval between lookups, regardless of the TTL.
        pub min_refresh: Duration = min_refresh().haproxy("`hold valid`").rare(),
        /// Maximum interval between lookups, regardless of the TTL.
        pub max_refresh: Duration = max_refresh().haproxy("`hold valid`").rare(),
        /// Weight of the shards, unless the SRV record has one above 0.
        pub weight: u16 = weight().haproxy("`weight`"),
        /// Port for the agent check.
        pub agent_port: Option<u16> = port().haproxy("`agent-port`").example("6060"),
        /// Release and region of the discovered shards.
        pub labels: Labels = flatten(Labels::default(), SourceLabels::manual).read_with(|s, _| shards::labels(s)),
    }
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

settings! {
    /// The setting of a [`DnsRecord::Srv`].
    pub(crate) struct SrvRecord {
        /// SRV name, each of whose targets is one shard.
        pub(crate) srv: Option<String> = non_empty(|field| field.dns_name())
            .values("DNS name")
            .example("_http._tcp.web.jitsi.svc.cluster.local")
            .in_example(InExample::Active),
    }
}

settings! {
    /// The settings of a [`DnsRecord::Host`].
    pub(crate) struct HostRecord {
        /// Name whose A and AAAA records are the addresses of one shard.
        pub(crate) host: Option<String> = non_empty(|field| field.dns_name())
            .values("DNS name")
            .haproxy("`server … resolvers`")
            .example("meet-b.example.org")
            .in_example(InExample::SecondItem),
        /// Name of the shard at `host`.
        pub(crate) shard: Option<ShardName> = required(|field| field.shard_name())
            .values("shard name")
            .default_text("required with `host`")
            .example("beta")
            .in_example(InExample::SecondItem),
        /// Port of the web server at `host`.
        pub(crate) port: Option<u16> = required(|field| field.number(1, u16::MAX))
            .values("port")
            .default_text("required with `host`")
            .example("80")
            .in_example(InExample::SecondItem),
    }
}

settings! {
    /// The `upstream` section: connections to shards.
    #[derive(Clone, Debug, PartialEq)]
    pub struct Upstream {
        /// Timeout for a TCP connection to a shard.
        // The default allows for several lost SYNs within a data centre.
        pub connect_timeout: Duration = duration(2 * SECOND, 10 * MILLISECOND..=MINUTE).haproxy("`timeout connect`"),
        /// Connection attempts for a request, including the first. If all fail, the client receives 503.
        // Attempts cycle through the shard's addresses. The default is HAProxy's.
        pub connect_attempts: u32 = number(3, 1..=20).haproxy("`retries`").rare(),
        /// Time for a shard to send or accept more data, after which the client receives 504. It should exceed the 60 s
        /// for which Prosody holds a BOSH request.
        pub response_timeout: Duration = duration(65 * SECOND, 100 * MILLISECOND..=HOUR).haproxy("`timeout server`"),
        /// Maximum number of idle connections, capped at a quarter of the open file limit and of the local ports. 0
        /// disables reuse.
        // The total for shards and the servers of routes. The default is more than a worker needs concurrently behind
        // one ingress. The cost of a larger pool is that each idle connection occupies a socket on the shard.
        pub pool_size: usize = number(256, 0..=65_536).haproxy("`pool-max-conn`").rare(),
        /// Idle timeout of pooled connections. Keep it below the keep-alive timeout of the shards' nginx, which is 60
        /// to 75 s.
        // Otherwise, the shard could close a connection just as it is reused.
        pub pool_idle: Duration = duration(55 * SECOND, SECOND..=HOUR).haproxy("`pool-purge-delay`"),
        /// Forwards simple requests on a faster code path. Set `false` to test whether that path causes a problem.
        pub fast_path: bool = boolean(true).rare(),
        /// Maximum concurrent requests and WebSockets from this replica to one shard. Each participant keeps a
        /// WebSocket open.
        pub shard_connections: Option<usize> = limit(1..=10_000_000).haproxy("`server … maxconn`"),
        /// Maximum number of requests that wait for a shard at `shard_connections`. Unlike in HAProxy, 0 disables the
        /// queue.
        // The default lets the audience of a lecture join at once. Each queued request holds its connection and head.
        pub queue: usize = number(1_000, 0..=1_000_000).haproxy("`maxqueue`"),
        /// Maximum wait in the queue, after which the client receives 503.
        // The default is roughly the time that a user waits before retrying.
        pub queue_timeout: Duration = duration(5 * SECOND, 10 * MILLISECOND..=5 * MINUTE).haproxy("`timeout queue`"),
    }
}

/// Version of the PROXY protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyVersion {
    /// The text format.
    V1,
    /// The binary format.
    V2,
}

// Kinds of settings that several sections have.

/// The default leaves room for lower and higher weights. The maximum is HAProxy's.
fn weight() -> Setting<u16> {
    number(100, 0..=256).values("{min} to {max}")
}

pub(crate) fn send_proxy() -> Setting<Option<ProxyVersion>> {
    choice(None, PROXY_VERSIONS).parse_with(proxy_version)
}

pub(crate) fn hold_down(default: Duration) -> Setting<Duration> {
    duration(default, Duration::ZERO..=DAY)
}

pub(crate) fn dns_servers() -> Setting<Vec<SocketAddr>> {
    list(64, |field| field.dns_server()).values("IP addresses").default_text("from `/etc/resolv.conf`")
}

/// Kubernetes DNS records have a TTL of 5 s, so querying more than once a second gains nothing.
pub(crate) fn min_refresh() -> Setting<Duration> {
    duration(SECOND, 100 * MILLISECOND..=HOUR)
}

pub(crate) fn max_refresh() -> Setting<Duration> {
    duration(30 * SECOND, 100 * MILLISECOND..=DAY).default_text("{}, or a longer `min_refresh`")
}

pub(crate) fn namespace() -> Setting<Option<String>> {
    optional(kubernetes::namespace).values("namespace").default_text("the proxy's or the kubeconfig's")
}

pub(crate) fn kubeconfig() -> Setting<Option<PathBuf>> {
    file().default_text("the pod's service account")
}
