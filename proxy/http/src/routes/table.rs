//! Finds the first route whose conditions hold for a request.

use std::{borrow::Cow, net::SocketAddr, sync::Arc};

use http::{HeaderName, HeaderValue};
use proxy_config::{FixedResponse, Redirect, RouteAction, shard_tls::TrustStore};
use proxy_routing::routing::service::{RouteTlsError, Service};

use super::{
    ACME_PATH, host,
    networks::Networks,
    path::{self, NormalPath, PathPattern},
};
use crate::{
    http1::response::LocalResponse,
    info::{HeadError, RequestInfo},
};

/// All routes, in order of precedence.
#[derive(Debug)]
pub(super) struct RouteTable {
    pub(super) routes: Vec<Route>,
    /// Whether any route has a condition on the host (`uses_hosts`) or on the path (`uses_paths`). If none has, that
    /// part of a request is not examined.
    uses_hosts: bool,
    uses_paths: bool,
}

/// A route whose paths are normalised. An empty condition holds for every request.
#[derive(Debug)]
pub(super) struct Route {
    /// Position in `routes`, which identifies the route in logs and metrics.
    pub(super) index: usize,
    hosts: Vec<Vec<u8>>,
    paths: Vec<PathPattern>,
    listen: Vec<SocketAddr>,
    before_redirect: bool,
    pub(super) allow: Option<Networks>,
    pub(super) action: Action,
    pub(super) response_headers: Vec<(HeaderName, HeaderValue)>,
}

/// The action of a route, ready for use.
#[derive(Debug)]
pub(super) enum Action {
    Shard,
    Forward(Arc<Service>),
    Redirect(Redirect),
    Respond(LocalResponse),
    Readiness,
}

/// The result of a lookup.
#[derive(Debug, Default)]
pub(super) struct Found<'a> {
    pub(super) route: Option<&'a Route>,
    /// The path and query for the route's server, if the route changes them.
    pub(super) target: Option<Box<[u8]>>,
    /// Whether the route applies even if `front.redirect_https` would redirect the request.
    pub(super) precedes_redirect: bool,
    /// Whether the path has a `.` or `..` segment. Always `false` if no route has a condition on the path.
    pub(super) has_dot_segments: bool,
    /// Whether the path has a percent-encoded control character. Always `false` if no route has a condition on the
    /// path.
    pub(super) has_control_characters: bool,
}

impl RouteTable {
    pub(super) fn new(routes: &[proxy_config::Route], front: &proxy_config::Front) -> Result<Self, RouteTlsError> {
        let system = TrustStore::default();
        let routes = routes.iter().enumerate().map(|(index, route)| Route::new(index, route, front, &system));
        let routes = routes.collect::<Result<Vec<_>, _>>()?;
        Ok(Self {
            uses_hosts: routes.iter().any(|route| !route.hosts.is_empty()),
            uses_paths: routes.iter().any(|route| !route.paths.is_empty()),
            routes,
        })
    }

    /// Finds the route for a request.
    ///
    /// # Errors
    /// Fails if the server behind the proxy could read another host or path from the request.
    pub(super) fn find(
        &self,
        request: &RequestInfo<'_>,
        listener: SocketAddr,
        is_https: impl Fn() -> bool,
    ) -> Result<Found<'_>, HeadError> {
        if self.routes.is_empty() {
            return Ok(Found::default());
        }
        if request.is_ambiguous {
            return Err(HeadError::AmbiguousTarget);
        }

        let host = match self.uses_hosts && !request.host.is_empty() {
            true => host::for_matching(request.host).ok_or(HeadError::InvalidHost)?,
            false => Cow::Borrowed(&[][..]),
        };
        let path = if self.uses_paths { path::normalise(request.url.path) } else { NormalPath::default() };

        let first_match = |path: &[u8]| {
            self.routes.iter().find(|route| {
                (route.paths.is_empty() || route.paths.iter().any(|pattern| pattern.matches(path)))
                    && (route.hosts.is_empty() || route.hosts.iter().any(|pattern| host::matches(pattern, &host)))
                    && (route.listen.is_empty() || route.listen.contains(&listener))
                    // Skip a redirect to HTTPS if the request already uses HTTPS, because it would loop forever.
                    && !(matches!(route.action, Action::Redirect(Redirect { location: None, .. })) && is_https())
            })
        };
        let bytes = &*path.bytes;
        let route = first_match(bytes);

        let is_other_route = |path: &[u8]| first_match(path).map(|route| route.index) != route.map(|route| route.index);
        // Java servers read `/admin;x/` as `/admin/` and other servers do not, so both readings must match the same
        // route.
        if path.without_parameters().is_some_and(|plain| is_other_route(&plain)) {
            return Err(HeadError::PathParameters);
        }

        let precedes_redirect = route.is_some_and(|route| route.before_redirect || route.is_for_challenge(bytes));
        let target = match route.filter(|_| !path.had_dot_segments) {
            Some(route) => route.target(request, |path| !is_other_route(path))?,
            None => None,
        };

        Ok(Found {
            target,
            route,
            precedes_redirect,
            has_dot_segments: path.had_dot_segments,
            has_control_characters: path.has_control_characters(),
        })
    }
}

impl Route {
    fn new(
        index: usize,
        route: &proxy_config::Route,
        front: &proxy_config::Front,
        system: &TrustStore,
    ) -> Result<Self, RouteTlsError> {
        let prefixes = route.paths.iter().map(|prefix| PathPattern::new(prefix, false, route.ignore_case));
        let variants = route.paths.iter().chain(&route.exact_paths).filter(|_| route.ignore_trailing_slash);
        let variants = variants.map(|path| path.strip_suffix('/').map_or_else(|| format!("{path}/"), str::to_owned));
        let exact = route.exact_paths.iter().cloned().chain(variants);
        let exact = exact.map(|exact| PathPattern::new(&exact, true, route.ignore_case));

        let inherited =
            front.response_headers.iter().filter(|(name, _)| route.response_headers.iter().all(|(own, _)| own != name));
        let response_headers: Vec<_> = inherited.chain(&route.response_headers).cloned().collect();

        let action = match &route.action {
            RouteAction::Shard => Action::Shard,
            RouteAction::Forward(backend) => {
                let mut service = Service::new(index, backend, system)?;
                service.forwarding = route.forwarding.clone();
                service.response_headers = response_headers.clone();
                Action::Forward(Arc::new(service))
            }
            RouteAction::Redirect(redirect) => Action::Redirect(redirect.clone()),
            RouteAction::Respond(FixedResponse { status, body, content_type }) => {
                let headers = vec![("Content-Type", content_type.clone())];
                Action::Respond(LocalResponse { status: *status, headers, body: body.clone() })
            }
            RouteAction::Readiness => Action::Readiness,
        };

        Ok(Self {
            index,
            hosts: route.hosts.iter().map(|host| host.as_bytes().to_vec()).collect(),
            paths: prefixes.chain(exact).collect(),
            listen: route.listen.clone(),
            before_redirect: route.before_redirect || matches!(action, Action::Readiness),
            allow: route.allow.as_ref().map(|networks| networks.iter().copied().collect()),
            action,
            response_headers,
        })
    }

    /// Returns the request target for the route's server, or `None` to leave it unchanged. `is_own` tells whether a
    /// normalised path belongs to this route.
    fn target(
        &self,
        request: &RequestInfo<'_>,
        is_own: impl Fn(&[u8]) -> bool,
    ) -> Result<Option<Box<[u8]>>, HeadError> {
        let Action::Forward(service) = &self.action else { return Ok(None) };
        let sent = if request.url.path.is_empty() { b"/" } else { request.url.path };
        let mut target = match &service.forwarding.replace_prefix {
            Some(replacement) => path::replace_prefix(sent, &self.paths, replacement.as_bytes(), is_own)?,
            None if service.forwarding.request_headers.is_empty() => return Ok(None),
            // The route may set `Host`. Send only the path, because an absolute URL as the target would override that
            // header.
            None => sent.to_vec(),
        };

        if let Some(query) = request.url.query {
            target.push(b'?');
            target.extend_from_slice(query);
        }
        Ok(Some(target.into()))
    }

    /// Returns whether `path` is that of an ACME challenge, and this route is configured specifically for such paths.
    fn is_for_challenge(&self, path: &[u8]) -> bool {
        let without_slash = &ACME_PATH[..ACME_PATH.len() - 1];
        path.starts_with(ACME_PATH) && self.paths.iter().any(|own| own.bytes.starts_with(without_slash))
    }
}
