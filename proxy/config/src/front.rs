//! The `front` and `tunnels` sections: connections from clients.

use std::{net::SocketAddr, time::Duration};

use http::{HeaderName, HeaderValue};
use ipnet::IpNet;

use crate::{
    defaults,
    list_file::{self, ListFile},
    manual::InExample,
    read::{
        front::{MAX_NETWORKS, error_page, headers, memory, redirect_port, request_headers, trusted_network},
        listen::listeners,
        rejoin::muc_domain,
    },
    setting::{
        kinds::{boolean, derived, duration, limit, list, list_or, number, optional, size, switch, value},
        settings,
    },
    units::{DAY, HOUR, KIB, MILLISECOND, MINUTE, SECOND},
};

settings! {
    /// The `front` section: limits and timeouts for client connections.
    #[derive(Clone, Debug, PartialEq)]
    pub struct Front {
        /// Load balancers whose [forwarding headers](configuration/front.md#client-address) are trusted. With
        /// `shards.kubernetes` in the proxy's own cluster, the default includes `100.64.0.0/10`.
        pub trusted_proxies: Vec<IpNet> = list_or(defaults::TRUSTED_PROXIES.to_vec(), MAX_NETWORKS, trusted_network)
            .values("networks")
            .haproxy("`option forwardfor`")
            .example("[10.0.0.2]"),
        /// Whether `trusted_proxies` is the default. It then also contains clients, so a claimed address gains no
        /// access.
        pub has_default_trust: bool = derived(true),
        /// Listeners that require the [PROXY protocol](configuration/front.md#proxy-protocol).
        pub accept_proxy: Vec<SocketAddr> = listeners().haproxy("`accept-proxy`"),
        /// [Redirects HTTP to HTTPS](configuration/tls.md#redirecting-to-https). The value is the HTTPS port, and
        /// `true` means 443.
        pub redirect_https: Option<u16> =
            value(None, redirect_port).written_as("off").values("`true`, a port, `off`").haproxy("`redirect scheme`"),
        /// Allows listening on addresses that the machine does not hold yet, as with keepalived.
        pub freebind: bool = boolean(false).haproxy("`transparent`"),
        /// Clients that receive 403.
        pub deny: Vec<IpNet> =
            list(10_000, |field| field.network()).values("up to {max} networks").haproxy("`http-request deny`"),
        /// Additional networks to deny.
        pub deny_file: Option<ListFile<IpNet>> = optional(list_file::from_field::<IpNet>)
            .values("[list file](configuration.md#list-files)")
            .haproxy("`src -f`")
            .example("denied.txt"),
        /// [Headers to set](configuration/front.md#headers) on requests to shards. An empty value removes the header.
        pub request_headers: Vec<(HeaderName, HeaderValue)> = headers()
            .read_with(request_headers)
            .haproxy("`http-request set-header`")
            .example("\nX-Proxy-Region: eu-west"),
        /// Headers to set on every response. An empty value removes the header.
        pub response_headers: Vec<(HeaderName, HeaderValue)> = headers()
            .haproxy("`http-after-response set-header`")
            .example("\nStrict-Transport-Security: max-age=63072000"),
        /// Body of the proxy's own 502, 503 and 504 responses. By default, a browser that finds no shard gets a page
        /// that retries. After two minutes, that page no longer reloads by itself, so that an unattended browser does
        /// not join.
        pub error_page: Option<bytes::Bytes> = optional(error_page)
            .values("HTML file")
            .default_text("built-in")
            .haproxy("`errorfile`")
            .example("error.html"),
        /// Maximum number of client connections, including WebSockets. The default is lowered if `ulimit -n` does not
        /// allow two file descriptors for each.
        // The default is far above the needs of one Jitsi region. So many idle tunnels take 60 MB, at 1.2 KiB each.
        pub max_connections: usize = number(50_000, 1..=10_000_000).haproxy("`maxconn`"),
        /// Maximum number of connections from one [source](configuration/front.md#limits). Addresses in
        /// `trusted_proxies` are exempt.
        // A university can have thousands of participants behind one address, so only the operator can choose a limit.
        pub source_connections: Option<usize> = limit(1..=10_000_000).haproxy("`src_conn_cur`"),
        /// Maximum requests per second from one source, averaged over 10 s.
        pub source_requests: Option<usize> = limit(1..=10_000_000).haproxy("`sc_http_req_rate`"),
        /// Memory from which the [budgets](configuration/front.md#budgets) are derived. `auto` is the machine's memory
        /// or a lower cgroup limit. Set a size if other programs share that memory.
        pub memory: Option<usize> = value(None, memory).written_as("auto").values("size, `auto`").haproxy("`-m`"),
        /// Time that a request waits for a budget. A wait for memory or buffers is extended while transfers make
        /// progress.
        pub budget_timeout: Duration =
            duration(30 * SECOND, Duration::ZERO..=5 * MINUTE).haproxy("`timeout queue`").rare(),
        /// Time for receiving the request headers. It also limits a TLS handshake.
        // The value in HAProxy's guides: long enough for any browser, and short enough to limit Slowloris attacks.
        pub head_timeout: Duration =
            duration(10 * SECOND, 100 * MILLISECOND..=5 * MINUTE).haproxy("`timeout http-request`"),
        /// Maximum size of the request line and its at most 100 headers. A larger request receives 431.
        // HAProxy's default, so that this proxy accepts every request head that HAProxy accepts.
        pub head_max_bytes: usize = size(16 * KIB, KIB..=64 * KIB).values("up to `{max}`").haproxy("`tune.bufsize`"),
        /// Maximum idle time between requests. It should exceed your load balancer's idle timeout: 60 s for
        /// ingress-nginx and AWS, 90 s for Traefik, and 600 s for Google Cloud.
        // The client should close first; otherwise a request can race with the close.
        pub keepalive: Duration = duration(95 * SECOND, SECOND..=HOUR).haproxy("`timeout http-keep-alive`"),
        /// Maximum idle time of an HTTP/2 connection. It can safely be below your load balancer's idle timeout.
        // An idle connection needs far more memory than a WebSocket, and a browser in a meeting sends a request only
        // every one to two minutes. No request is lost, because the proxy sends GOAWAY first.
        pub http2_keepalive: Duration =
            duration(10 * SECOND, SECOND..=HOUR).haproxy("`timeout http-keep-alive`").rare(),
        /// Maximum number of requests on one connection.
        pub keepalive_requests: Option<u32> = limit(1..=u32::MAX).rare(),
        /// Maximum pause in a request body. It also limits the body's total time, which `body_rate` extends. Waits for
        /// the shard do not count.
        // The default matches nginx's `client_body_timeout`, and is long enough for a short loss of mobile coverage.
        pub body_timeout: Duration = duration(MINUTE, 100 * MILLISECOND..=HOUR).haproxy("`timeout client`"),
        /// Minimum rate of a request body, in bytes per second. Each such amount adds one second to the time limit.
        // The default matches Apache's `MinRate=500`, a tenth of the speed of a dial-up modem.
        pub body_rate: u32 = number(500, 1..=1_000_000_000).rare(),
        /// Time for a client to receive each 64 KiB of a response.
        // Even a client far slower than a dial-up modem meets the default.
        pub write_timeout: Duration = duration(MINUTE, SECOND..=5 * MINUTE).haproxy("`timeout client`"),
    }
}

settings! {
    /// The `tunnels` section: limits and timeouts for upgraded connections.
    #[derive(Clone, Debug, PartialEq)]
    pub struct Tunnels {
        /// Time without traffic after which a WebSocket is closed with code 1001. A half-closed connection gets at most
        /// 30 s.
        // The default is the usual value in HAProxy. XMPP clients ping every 10 s, so only dead tunnels time out.
        pub idle: Duration = duration(HOUR, SECOND..=7 * DAY).haproxy("`timeout tunnel`"),
        /// Buffer for a slow receiver, in each direction. When it is full, the sender waits.
        // The default holds a few hundred XMPP stanzas.
        pub buffer_max_bytes: usize =
            size(64 * KIB, 4 * KIB..=64 * KIB).values("`{min}` to `{max}`").haproxy("`tune.bufsize`").rare(),
        /// Time for a shard to respond to a WebSocket handshake. A room's handshake waits up to 60 s for a slow or busy
        /// shard, because a failure would reload the page.
        // The default is the same as for a client's request head.
        pub handshake_timeout: Duration =
            duration(10 * SECOND, 100 * MILLISECOND..=5 * MINUTE).haproxy("`timeout server`"),
        /// The [silent rejoin](../moving-rooms.md#silent-rejoin) of a moved room, without a reload. `true` is short for
        /// `muc_domains: auto`.
        pub rejoin: Rejoin = switch(Rejoin::manual)
            .values("section, `true`, `off`")
            .default_text("`true` if `jitsi` is set")
            .in_example(InExample::Active),
    }
}

settings! {
    /// The `tunnels.rejoin` section: rejoining a moved room without a page reload.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Rejoin {
        /// The shards' `hosts.muc` values, without a tenant. With a list, clients of any version are asked to rejoin.
        /// `auto` needs the `jitsi` section, reads the values from the shards, and checks that their web application
        /// can rejoin.
        // In lower case. The list is empty if the feature is off, or if the proxy reads the values from the shards.
        pub muc_domains: Vec<String> = list(16, muc_domain)
            .values("`auto`, or DNS names")
            .default_text("`auto` if `jitsi` is set")
            .example("auto"),
        /// Whether the domains come from the shards' `config.js` instead.
        pub is_automatic: bool = derived(false),
        /// Also asks [mobile apps](../moving-rooms.md#mobile-apps) to rejoin, although they then lose their microphone
        /// and camera.
        pub mobile_apps: bool = boolean(false).rare(),
    }
}
