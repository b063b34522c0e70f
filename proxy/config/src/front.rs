//! The `front` and `tunnels` sections: connections from clients.

use std::{net::SocketAddr, time::Duration};

use crate::list_file::ListFile;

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
    /// Maximum idle time of an HTTP/2 connection. Default 10 s.
    pub http2_keepalive: Duration,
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
    /// Number of bytes that the process may use. `None` (the default) uses the limit of its cgroup or machine.
    pub memory: Option<usize>,
    /// Maximum time for which a request waits for an upstream socket or for buffers. Default 30 s.
    pub budget_timeout: Duration,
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
    /// Whether `trusted_proxies` is the default. It then also contains clients, so a claimed address gains no access.
    pub has_default_trust: bool,
    /// Whether to bind addresses that the machine does not hold yet (`IP_FREEBIND`). Default `false`.
    pub freebind: bool,
    /// Networks whose clients receive 403. Empty by default.
    pub deny: Vec<ipnet::IpNet>,
    /// File with more networks to deny. It is reloaded when it changes.
    pub deny_file: Option<ListFile<ipnet::IpNet>>,
    /// Headers to set on every request to a shard. An empty value removes the header.
    pub request_headers: Vec<(http::HeaderName, http::HeaderValue)>,
    /// Headers to set on every response. An empty value removes the header.
    pub response_headers: Vec<(http::HeaderName, http::HeaderValue)>,
    /// HTML body of the proxy's own 502, 503 and 504 responses.
    pub error_page: Option<bytes::Bytes>,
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
    /// Which clients are asked to rejoin when their room moves.
    pub rejoin: Rejoin,
}

/// The `tunnels.rejoin` section: rejoining a moved room without a page reload.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rejoin {
    /// The values of `hosts.muc` in `config.js`, in lower case and without a tenant. The list is empty if the feature is
    /// off, or if the proxy reads the values from the shards.
    pub muc_domains: Vec<String>,
    /// Whether the domains come from the shards' `config.js` instead.
    pub is_automatic: bool,
    /// Whether clients other than browsers are also asked to rejoin. Default `false`.
    pub mobile_apps: bool,
}
