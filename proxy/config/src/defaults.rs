//! Default values of the configuration, each with its rationale.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use router_core::bans::Bans;

use crate::{
    AccessLog, Admin, Config, Front, HttpProbe, Log, LogFormat, ProbeTiming, Probes, Rejoin, Rooms, Shards, Shutdown,
    TcpProbe, TlsVersion, Tunnels, Upstream,
};

const fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

/// The proxy listens on all IPv6 and IPv4 interfaces, on the conventional unprivileged HTTP port.
pub const LISTEN: SocketAddr = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 8080);
/// Every browser with WebRTC supports at least TLS 1.2.
pub(crate) const TLS_MIN_VERSION: TlsVersion = TlsVersion::Tls12;
/// With HTTP/2, a browser loads the page's many files over one connection instead of six.
pub const HTTP2: bool = true;
/// The idle timeout of a relayed connection exceeds an hour, because a TURN client without media may be silent until it
/// refreshes its allocation, which lasts up to an hour (RFC 8656 §7.2).
pub const RELAY_IDLE: Duration = secs(65 * 60);
/// One worker per core.
pub(crate) const THREADS: usize = 0;

/// The JVB's default media port, which firewalls already allow.
pub const MEDIA_PORT: u16 = 10_000;
/// The media router listens on all IPv6 and IPv4 interfaces.
pub(crate) const MEDIA_LISTEN: SocketAddr = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), MEDIA_PORT);
/// Pod label in which roompin-controller stores a bridge's name.
pub const MEDIA_LABEL: &str = "apps.jit.si/media";
/// Time for which a bridge is kept after DNS or the `roompin-controller machines` process stops listing it. It covers
/// several reports of the bridge's sidecar, because a restarted process lists a bridge only after the next report.
pub(crate) const BRIDGE_HOLD_DOWN: Duration = secs(300);
/// The `roompin-controller machines` process is polled often for new bridges, because a bridge gets conferences as soon
/// as it has joined a shard.
pub(crate) const MACHINES_POLL_INTERVAL: Duration = secs(2);
/// The flow limit exceeds the number of participants that the network interface of one machine can serve.
pub(crate) const MAX_FLOWS: usize = 20_000;
/// Maximum number of unconfirmed (`asking`) media flows per source address. A new flow is unconfirmed for only one
/// round trip, so this is enough for a school behind one address.
pub(crate) const SOURCE_ASKING: usize = 256;
/// The media drain timeout matches the time that the controller waits for a bridge's conferences to end.
pub(crate) const MEDIA_DRAIN: Duration = secs(4 * 3600);

/// The timeout for a request head matches the `timeout http-request` in HAProxy's guides: long enough for any browser,
/// and short enough to limit Slowloris attacks.
pub(crate) const HEAD_TIMEOUT: Duration = secs(10);
/// The size limit matches HAProxy's `tune.bufsize`, so that this proxy accepts every request head that HAProxy accepts.
pub(crate) const HEAD_MAX_BYTES: usize = 16 * 1024;
/// The keep-alive timeout is longer than the idle timeout of load balancers (ingress-nginx and ALB 60 s, Traefik 90 s).
/// The client should close first; otherwise a request can race with the close.
pub const KEEPALIVE: Duration = secs(95);
/// The HTTP/2 idle timeout is short, because an idle connection needs far more memory than a WebSocket, and a browser in
/// a meeting sends a request only every one to two minutes. No request is lost, because the proxy sends GOAWAY first.
pub(crate) const HTTP2_KEEPALIVE: Duration = secs(10);
/// The body timeout matches nginx's `client_body_timeout` and is long enough for a short loss of mobile coverage.
pub(crate) const BODY_TIMEOUT: Duration = secs(60);
/// The minimum body rate matches Apache's `MinRate=500`, a tenth of the speed of a dial-up modem.
pub(crate) const BODY_RATE: u32 = 500;
/// The write timeout applies to each 64 KiB of a response, so even a client far slower than a dial-up modem meets it.
pub const WRITE_TIMEOUT: Duration = secs(60);
/// The connection limit is far above the needs of one Jitsi region. This many idle tunnels take about 60 MB, at 1.2 KiB
/// each.
pub const MAX_CONNECTIONS: usize = 50_000;
/// Forwarding headers are trusted from loopback and the private ranges, because the direct client is usually an
/// ingress.
pub const TRUSTED_PROXIES: [IpNet; 6] = [
    IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::new(127, 0, 0, 0), 8)),
    IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::new(10, 0, 0, 0), 8)),
    IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::new(172, 16, 0, 0), 12)),
    IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::new(192, 168, 0, 0), 16)),
    IpNet::V6(Ipv6Net::new_assert(Ipv6Addr::LOCALHOST, 128)),
    IpNet::V6(Ipv6Net::new_assert(Ipv6Addr::new(0xfc00, 0, 0, 0, 0, 0, 0, 0), 7)),
];
/// The network of RFC 6598, which a proxy in a Kubernetes cluster trusts too. Many clusters give their pods, and so
/// their ingress, addresses from it. Elsewhere, it holds the customers of an ISP.
pub(crate) const SHARED_ADDRESS_SPACE: IpNet = IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::new(100, 64, 0, 0), 10));

/// The query parameter in which every Jitsi client sends the room's name.
pub const ROOM_PARAMETER: &str = "room";
/// A pin lasts long enough to survive page reloads, reconnects and a network outage. Pins with open tunnels do not
/// expire.
pub(crate) const PIN_TTL: Duration = secs(10 * 60);
/// This many pins take at most 58 MB.
pub const MAX_PINS: usize = 1_000_000;

/// The idle timeout matches HAProxy's usual `timeout tunnel`. XMPP clients ping every 10 s, so only dead tunnels time
/// out.
pub(crate) const TUNNEL_IDLE: Duration = secs(60 * 60);
/// The buffer holds a few hundred XMPP stanzas. In the worst case, every slow tunnel uses two such buffers, one per
/// direction.
pub const TUNNEL_BUFFER_MAX_BYTES: usize = 64 * 1024;
/// The upgrade handshake has the same timeout as a client's request head.
pub const HANDSHAKE_TIMEOUT: Duration = secs(10);

/// The connect timeout allows for several lost SYNs within a data centre.
pub const CONNECT_TIMEOUT: Duration = secs(2);
/// HAProxy's `retries 3`.
pub(crate) const CONNECT_ATTEMPTS: u32 = 3;
/// The response timeout exceeds the 60 s for which BOSH holds a request open.
pub const RESPONSE_TIMEOUT: Duration = secs(65);
/// The pool holds more idle connections than a worker needs concurrently behind one ingress. The cost of a larger pool
/// is that each idle connection occupies a socket on the shard.
pub const POOL_SIZE: usize = 256;
/// The pool's idle timeout is below nginx's keep-alive timeout of 60–75 s, so that the shard does not close a
/// connection just as it is reused.
pub(crate) const POOL_IDLE: Duration = secs(55);
/// The queue is large enough for the audience of a lecture to join at once. Each queued request holds its connection
/// and request head.
pub(crate) const QUEUE: usize = 1_000;
/// The queue timeout is roughly the time that a user waits before retrying.
pub(crate) const QUEUE_TIMEOUT: Duration = secs(5);

/// The default weight leaves room to give smaller shards a lower weight and larger shards a higher one.
pub const WEIGHT: u16 = 100;
/// Time for which a shard is kept after discovery stops listing it. It matches HAProxy's default for every `hold`
/// status except `obsolete`, whose default of 0 s would remove shards after one incomplete DNS response.
pub const HOLD_DOWN: Duration = secs(30);
/// Selects the web Services of all shards that roompin-controller has created and found responsive.
pub const KUBERNETES_SELECTOR: &str = "apps.jit.si/shard-state";
/// Service label in which roompin-controller stores a shard's name.
pub const SHARD_LABEL: &str = "apps.jit.si/shard";
/// Service label in which roompin-controller stores a shard's state.
pub const STATE_LABEL: &str = "apps.jit.si/shard-state";
/// Service label with a shard's release, for installations that run several releases.
pub const RELEASE_LABEL: &str = "apps.jit.si/release";
/// Service label in which roompin-controller stores a shard's region.
pub const REGION_LABEL: &str = "apps.jit.si/region";
/// Kubernetes DNS records have a TTL of 5 s, so querying more than once a second gains nothing.
pub(crate) const MIN_REFRESH: Duration = secs(1);
/// A new shard is discovered within this time, regardless of the TTL.
pub(crate) const MAX_REFRESH: Duration = secs(30);

/// The interval between health checks matches the default of HAProxy's `inter`.
pub(crate) const PROBE_INTERVAL: Duration = secs(2);
/// The timeout is half the check interval, so that a check ends before the next one starts.
pub(crate) const PROBE_TIMEOUT: Duration = secs(1);
/// Consecutive successful checks that mark a shard as up. It matches the default of HAProxy's `rise`.
pub(crate) const RISE: u32 = 2;
/// Consecutive failed checks that mark a shard as down. It matches the default of HAProxy's `fall`.
pub(crate) const FALL: u32 = 3;
/// The grace period is long enough for a web server to restart, and short compared with the 10 to 30 s interruption
/// caused by moving a room to another shard.
pub(crate) const PROBE_GRACE: Duration = secs(5);
/// Path of the HTTP check. The web server forwards it to Prosody, so the check covers both components that a
/// conference needs.
pub const BOSH_PATH: &str = "/http-bind";
/// The status range that HAProxy's `option httpchk` accepts.
pub(crate) const PROBE_EXPECT: (u16, u16) = (200, 399);

/// The admin port listens only on loopback, because the admin API can move rooms.
pub const ADMIN_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9090);

/// A crash loses at most the pins created during one snapshot interval. Writing a million pins takes a fraction of that
/// interval.
pub(crate) const SNAPSHOT_INTERVAL: Duration = secs(30);

/// Replicas listen for each other on all interfaces, on the conventional port for gossip protocols.
pub const CLUSTER_LISTEN: SocketAddr = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 7946);
/// The claim timeout allows for ten intercontinental round trips. A request is delayed only if it opens a new room and
/// the replica responsible for that room has just stopped responding. Each queried replica has a third of the timeout
/// to respond. Delaying a conference is better than splitting it across shards.
pub(crate) const CLAIM_TIMEOUT: Duration = Duration::from_secs(1);

/// Port 1024 is the port of the `peers` section in both known HAProxy configurations for Jitsi.
pub const HAPROXY_LISTEN: SocketAddr = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 1024);
/// The entry limit exceeds the size of the largest known stick table, which has 200,000 entries.
pub(crate) const HAPROXY_MAX_ROOMS: usize = 250_000;

/// The drain delay gives a typical load balancer time for two health checks.
pub const DRAIN_DELAY: Duration = secs(5);
/// The drain window and the drain delay together stay below the 30 s after which Kubernetes sends SIGKILL.
pub const DRAIN_WINDOW: Duration = secs(20);

/// After an in-place upgrade, the old process keeps its tunnels for longer than most conferences last. Clients that
/// remain after this time are asked to reconnect.
pub(crate) const UPGRADE_WINDOW: Duration = secs(60 * 60);

/// Logs notable events, without debug output.
pub const LOG_LEVEL: &str = "info";
/// Directory of Let's Encrypt, which issues certificates without prior registration.
pub(crate) const ACME_DIRECTORY: &str = "https://acme-v02.api.letsencrypt.org/directory";
/// `tls.acme.challenge`: every authority offers HTTP-01.
pub(crate) const ACME_CHALLENGE: crate::AcmeChallenge = crate::AcmeChallenge::Http01;

impl Default for Config {
    /// Returns the configuration of an empty file, which has all defaults but no shards.
    fn default() -> Self {
        Self {
            listen: vec![LISTEN],
            tls: None,
            threads: THREADS,
            front: Front::default(),
            routes: Vec::new(),
            rooms: Rooms::default(),
            tunnels: Tunnels::default(),
            upstream: Upstream::default(),
            shards: Shards::default(),
            probes: Probes::default(),
            jitsi: None,
            shard_module: None,
            admin: Admin::default(),
            haproxy_names: None,
            snapshot: None,
            cluster: None,
            haproxy: None,
            media: None,
            shutdown: Shutdown::default(),
            upgrade: None,
            log: Log::default(),
        }
    }
}

impl Default for Front {
    fn default() -> Self {
        Self {
            head_timeout: HEAD_TIMEOUT,
            head_max_bytes: HEAD_MAX_BYTES,
            keepalive: KEEPALIVE,
            http2_keepalive: HTTP2_KEEPALIVE,
            keepalive_requests: None,
            body_timeout: BODY_TIMEOUT,
            body_rate: BODY_RATE,
            write_timeout: WRITE_TIMEOUT,
            max_connections: MAX_CONNECTIONS,
            memory: None,
            budget_timeout: Duration::from_secs(30),
            redirect_https: None,
            // There is no default limit per source address. A university can have thousands of participants behind
            // one address, so only the operator can choose a limit.
            source_connections: None,
            source_requests: None,
            accept_proxy: Vec::new(),
            trusted_proxies: TRUSTED_PROXIES.to_vec(),
            freebind: false,
            deny: Vec::new(),
            has_default_trust: true,
            deny_file: None,
            request_headers: Vec::new(),
            response_headers: Vec::new(),
            error_page: None,
        }
    }
}

impl Default for Rooms {
    fn default() -> Self {
        Self {
            parameter: ROOM_PARAMETER.into(),
            other_parameters: vec!["padId".into()],
            ttl: PIN_TTL,
            max_pins: MAX_PINS,
            banned: Bans::default(),
            banned_file: None,
            tenant_in_key: true,
            fail_over_to_drained: true,
            prefer: Arc::default(),
            key_file: None,
        }
    }
}

impl Default for Tunnels {
    fn default() -> Self {
        Self {
            idle: TUNNEL_IDLE,
            buffer_max_bytes: TUNNEL_BUFFER_MAX_BYTES,
            handshake_timeout: HANDSHAKE_TIMEOUT,
            rejoin: Rejoin::default(),
        }
    }
}

impl Default for Upstream {
    fn default() -> Self {
        Self {
            connect_timeout: CONNECT_TIMEOUT,
            connect_attempts: CONNECT_ATTEMPTS,
            response_timeout: RESPONSE_TIMEOUT,
            pool_size: POOL_SIZE,
            pool_idle: POOL_IDLE,
            fast_path: true,
            shard_connections: None,
            queue: QUEUE,
            queue_timeout: QUEUE_TIMEOUT,
        }
    }
}

impl Default for Probes {
    fn default() -> Self {
        Self { tcp: Some(TcpProbe::default()), http: Some(HttpProbe::default()), agent: None, grace: PROBE_GRACE }
    }
}

impl Default for ProbeTiming {
    fn default() -> Self {
        Self { interval: PROBE_INTERVAL, timeout: PROBE_TIMEOUT, rise: RISE, fall: FALL, fast: true }
    }
}

impl Default for HttpProbe {
    fn default() -> Self {
        Self {
            timing: ProbeTiming::default(),
            port: None,
            path: BOSH_PATH.into(),
            host: None,
            expect: vec![PROBE_EXPECT],
            may_lack: true,
        }
    }
}

impl Default for Admin {
    fn default() -> Self {
        Self { address: ADMIN_ADDRESS, token_file: None, room_names: false }
    }
}

impl Default for Shutdown {
    fn default() -> Self {
        Self { drain_delay: DRAIN_DELAY, drain_window: DRAIN_WINDOW, skips_window: true }
    }
}

impl Default for Log {
    fn default() -> Self {
        Self { format: LogFormat::Text, level: LOG_LEVEL.into(), access: AccessLog::Requests }
    }
}
