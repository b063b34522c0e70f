//! The `routes` list: requests that are restricted, or that do not go to a shard.

use std::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use http::{HeaderName, HeaderValue};
use ipnet::IpNet;

use crate::{Peer, ShardTls, shards::ProxyVersion};

/// One entry of `routes`. It matches a request if all of its non-empty conditions hold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Route {
    /// Host names in lower case, without a trailing dot. `*.example.org` matches subdomains at any depth.
    pub hosts: Vec<String>,
    /// Path prefixes, as written in the file. A leading `/*/` stands for any number of directories, including none.
    pub paths: Vec<String>,
    /// Complete paths, in the same form as `paths`.
    pub exact_paths: Vec<String>,
    /// Whether paths match regardless of their case.
    pub ignore_case: bool,
    /// Whether each path also matches with its trailing slash added or removed.
    pub ignore_trailing_slash: bool,
    /// Addresses from the top-level `listen`, on one of which the request must have arrived.
    pub listen: Vec<SocketAddr>,
    /// Networks of the clients that may use the route; other clients receive 403. `None` allows all clients.
    pub allow: Option<Vec<IpNet>>,
    /// Handling of a matching request.
    pub action: RouteAction,
    /// Whether the route also applies to requests that `front.redirect_https` would redirect.
    pub before_redirect: bool,
    /// Headers to set on the route's responses, after `front.response_headers`. An empty value removes the header.
    pub response_headers: Vec<(HeaderName, HeaderValue)>,
    /// Changes and limits for the requests of [`RouteAction::Forward`].
    pub forwarding: Forwarding,
}

/// The settings of a route that forwards to another service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Forwarding {
    /// Replacement for the part of the path that `path` or `exact_path` has matched.
    pub replace_prefix: Option<String>,
    /// Headers to set on requests, after the proxy has added its own, such as `X-Forwarded-For`. An empty value removes
    /// the header.
    pub request_headers: Vec<(HeaderName, HeaderValue)>,
    /// Replacement for `upstream.response_timeout`.
    pub timeout: Option<Duration>,
    /// Maximum size of a request body in bytes.
    pub max_body: Option<usize>,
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

/// The service to which a route forwards requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backend {
    /// Servers in order of preference; never empty.
    pub servers: Vec<Peer>,
    /// TLS for connections to the servers; `None` uses plain HTTP.
    pub tls: Option<ShardTls>,
    /// Version of the PROXY protocol header to send; `None` sends no header.
    pub send_proxy: Option<ProxyVersion>,
}

/// The redirect of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redirect {
    /// URL or absolute path to redirect to. `None` redirects to the request's own host with HTTPS.
    pub location: Option<String>,
    /// Whether to append the request's path and query. Default `true`.
    pub keep_path: bool,
    /// Status code. `None` means 301 for `GET` and `HEAD`, and 308 for other methods.
    pub status: Option<u16>,
}

/// The fixed response of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FixedResponse {
    /// Status code, from 200 to 599.
    pub status: u16,
    /// Response body. Empty by default.
    pub body: Bytes,
    /// Value of `Content-Type`. Default `text/plain; charset=utf-8`.
    pub content_type: HeaderValue,
}
