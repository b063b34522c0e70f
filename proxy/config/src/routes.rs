//! The `routes` list: requests that are restricted, or that do not go to a shard.

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use http::{HeaderName, HeaderValue};
use ipnet::IpNet;

use crate::{
    Peer, ShardTls,
    manual::Manual,
    read::{
        front::{MAX_NETWORKS, headers},
        listen::listeners,
        routes::{body, location, path, replacement},
        shards,
    },
    setting::{
        kinds::{boolean, derived, flatten, list, number, optional, optional_list, switch, value},
        settings,
    },
    shards::{ProxyVersion, send_proxy},
    units::{DAY, MIB, MILLISECOND},
};

pub(crate) const MAX_ROUTES: usize = 1000;
/// Maximum number of values in one condition.
const MAX_VALUES: usize = 1000;
const MAX_BODY_LIMIT: usize = MIB.saturating_mul(1024 * 1024);
const TEXT_PLAIN: &str = "text/plain; charset=utf-8";
const STATUSES: [(&str, u16); 5] = [("301", 301), ("302", 302), ("303", 303), ("307", 307), ("308", 308)];

/// The routes of the full example. Most settings of a route exclude others, so it takes several routes to show them.
pub(crate) const EXAMPLE: &str = r#"
- host: [pad.example.org, "*.example.net"]
  to: [10.0.0.5:9001, pad.internal:9001]
  tls: { verify: false }
  send_proxy: off
- path: /etherpad/
  to: 10.0.0.5:9001
  replace_prefix: /
  request_headers: { X-Proxy-Path: /etherpad }
  response_headers: { X-Powered-By: "" }
  timeout: 10m
  max_body: 50MiB
- host: www.example.org
  redirect: https://meet.example.org
  keep_path: true
  status: 301
- exact_path: /robots.txt
  respond: 200
  body: "User-agent: *\nDisallow: /\n"
  content_type: text/plain; charset=utf-8
  before_redirect: true
- exact_path: /health
  listen: "[::]:8080"
  readiness: true
- exact_path: /stats
  ignore_case: true
  ignore_trailing_slash: true
  respond: 403
- path: /*/room-size
  allow: [10.0.0.0/8]"#;

settings! {
    /// One entry of `routes`. It matches a request if all of its non-empty conditions hold.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Route {
        /// Hosts to match. `*.example.org` matches subdomains at any depth, but not `example.org`.
        // In lower case, without a trailing dot.
        pub hosts: Vec<String> = list(MAX_VALUES, |field| field.host_pattern())
            .named("host")
            .values("names, wildcards, IP addresses")
            .default_text("any")
            .haproxy("`hdr(host)`"),
        /// Path prefixes to match. `/pad` also matches `/padlock`. A leading `/*/` matches zero or more directories.
        pub paths: Vec<String> =
            list(MAX_VALUES, path).named("path").values("URL paths").default_text("any").haproxy("`path_beg`"),
        /// Complete paths to match, instead of `path`.
        pub exact_paths: Vec<String> =
            list(MAX_VALUES, path).named("exact_path").values("URL paths").default_text("any").haproxy("`path`"),
        /// Makes the paths case-insensitive.
        pub ignore_case: bool = boolean(false).haproxy("`-i`"),
        /// Makes `/stats` match `/stats/`, and vice versa.
        pub ignore_trailing_slash: bool = boolean(false),
        /// Listeners to match.
        pub listen: Vec<SocketAddr> = listeners().default_text("any").haproxy("`dst_port`"),
        /// [Clients](configuration/front.md#client-address) that may use the route. Others receive 403.
        pub allow: Option<Vec<IpNet>> = optional_list(MAX_NETWORKS, |field| field.network())
            .values("networks")
            .default_text("all")
            .haproxy("`deny unless`"),
        /// Exempts the route from `front.redirect_https`.
        pub before_redirect: bool = boolean(false),
        /// Handling of a matching request.
        pub action: RouteAction =
            flatten(RouteAction::Shard, || actions().into_iter().fold(Manual::default(), Manual::and)),
        /// Headers to set on this route's responses, overriding `front.response_headers`.
        pub response_headers: Vec<(HeaderName, HeaderValue)> = headers().haproxy("`http-response set-header`"),
        /// Changes and limits for the requests of [`RouteAction::Forward`].
        pub forwarding: Forwarding = derived(Forwarding::default()),
    }
}

pub(crate) fn manual() -> Manual {
    Route::manual().move_before("response_headers", "timeout")
}

/// Returns the settings of each action. The first of them selects the action, and the others are its options.
pub(crate) fn actions() -> [Manual; 4] {
    [Backend::manual().and(Forwarding::manual()), Redirect::manual(), FixedResponse::manual(), Readiness::manual()]
}

settings! {
    /// The settings of a route that forwards to another service.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Forwarding {
        /// Replaces the matched part of the path. With `path: /pad/`, the value `/` forwards `/pad/p/a` as `/p/a`.
        pub replace_prefix: Option<String> = optional(replacement).values("URL path").haproxy("`replace-path`"),
        /// Headers to set on forwarded requests, which may include `Host` and the forwarding headers. An empty value
        /// removes the header.
        // They are set after the proxy has added its own, such as `X-Forwarded-For`.
        pub request_headers: Vec<(HeaderName, HeaderValue)> = headers().haproxy("`http-request set-header`"),
        /// Time for a server in `to` to send or accept data. WebSockets use the timeouts in `tunnels`.
        pub timeout: Option<Duration> = optional(|field| field.duration(100 * MILLISECOND, 30 * DAY))
            .values("duration")
            .default_text("`upstream.response_timeout`")
            .haproxy("`timeout server`"),
        /// Maximum size of a forwarded request body. A larger request receives 413.
        pub max_body: Option<usize> =
            optional(|field| field.size(0, MAX_BODY_LIMIT)).values("size").haproxy("`req.body_size`"),
    }
}

/// Handling of a request that matches a route.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RouteAction {
    /// Forward the request to a shard.
    #[default]
    Shard,
    /// Forward the request to another service.
    Forward(Backend),
    /// Respond with a redirect.
    Redirect(Redirect),
    /// Respond with fixed content.
    Respond(FixedResponse),
    /// Respond with 200 if this replica is ready, and with 503 otherwise.
    Readiness,
}

settings! {
    /// The service to which a route forwards requests.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Backend {
        /// Action: forwards the request to the first reachable server.
        // Never empty.
        pub servers: Vec<Peer> =
            list(64, |field| field.server_address()).named("to").values("hosts with ports").haproxy("`use_backend`"),
        /// Connects to the servers in `to` with TLS.
        pub tls: Option<ShardTls> = switch(backend_tls).read_with(shards::tls).haproxy("`server … ssl`"),
        /// Sends the client's address in a PROXY header, which prevents connection reuse.
        pub send_proxy: Option<ProxyVersion> = send_proxy().haproxy("`send-proxy`"),
    }
}

fn backend_tls() -> Manual {
    ShardTls::manual()
        .move_before("verify", "ca")
        .about("ca", "CAs that verify the servers.")
        .about("name", "Name for which the certificates must be valid, unless they are themselves in `ca`.")
        .about("sni", "Server name to send.")
        .about("alpn", "Protocols to offer with ALPN.")
}

settings! {
    /// The redirect of a route.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Redirect {
        /// Action: redirects the request. With `https`, the route matches only plain HTTP, and redirects to HTTPS on
        /// the same host.
        // `None` stands for `https`.
        pub location: Option<String> =
            value(None, location).named("redirect").values("URL, path, `https`").haproxy("`http-request redirect`"),
        /// Appends the request's path and query to the `redirect` target.
        pub keep_path: bool = boolean(true).haproxy("`prefix`"),
        /// Status of the redirect.
        pub status: Option<u16> = optional(|field| field.choice(&STATUSES))
            .keywords(&STATUSES.map(|(keyword, _)| keyword))
            .default_text("301 for `GET` and `HEAD`, otherwise 308")
            .haproxy("`code`"),
    }
}

settings! {
    /// The fixed response of a route.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct FixedResponse {
        /// Action: responds with this status.
        pub status: u16 = number(200, 200..=599)
            .values("{min} to {max}")
            .named("respond")
            .default_text("")
            .haproxy("`http-request return`"),
        /// Body for `respond`.
        pub body: Bytes = value(Bytes::new(), body).values("text").haproxy("`string`"),
        /// `Content-Type` for `respond`.
        pub content_type: HeaderValue = value(HeaderValue::from_static(TEXT_PLAIN), |field| field.header_value())
            .written_as(TEXT_PLAIN)
            .values("media type")
            .haproxy("`content-type`"),
    }
}

settings! {
    /// The setting of [`RouteAction::Readiness`].
    pub(crate) struct Readiness {
        /// Action: responds with 200 while this replica is ready, and otherwise with 503.
        pub(crate) readiness: bool = boolean(false).haproxy("`monitor-uri`"),
    }
}
