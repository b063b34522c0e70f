//! Decides where a request goes before any room is considered: ACME challenges, the deny list, the redirect to HTTPS
//! and `routes`. HTTP/1, HTTP/2 and WebSockets share this decision, which performs no I/O.

mod host;
pub(crate) mod lists;
mod networks;
mod path;
mod redirect;
mod table;
#[cfg(test)]
mod tests;

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use arc_swap::ArcSwapOption;
use http::{HeaderName, HeaderValue};
use ipnet::IpNet;
use proxy_base::readiness::Readiness;
use proxy_config::Config;
use proxy_routing::routing::service::{RouteTlsError, Service};

use self::{
    lists::List,
    networks::Networks,
    table::{Action, Route, RouteTable},
};
use super::{
    forwarded::Origin,
    http1::{
        refusal::Refusal,
        response::{LocalResponse, PLAIN_TEXT},
    },
    info::{HeadError, RequestInfo},
    limits::hops,
};

/// Paths that load balancers poll every few seconds over plain HTTP.
pub(crate) const HEALTH_CHECK_PATHS: [&[u8]; 2] = [b"/about/health", b"/_health"];
/// End of the path that reports the site's verdict. A room's name cannot contain a colon, so the path hides no room, and
/// Jitsi's nginx responds to it with status 404 while it serves the site without the proxy.
const VERDICT_PATH: &[u8] = b"/roompin:health";
/// Path prefix of HTTP-01 challenges (RFC 8555 §8.3).
const ACME_PATH: &[u8] = b"/.well-known/acme-challenge/";
/// Maximum length of a challenge token. Let's Encrypt's tokens have 43 characters.
const MAX_TOKEN: usize = 256;

/// The rules of the configuration, prepared for matching.
#[derive(Debug)]
pub(crate) struct Routes {
    table: RouteTable,
    pub(crate) deny: List<Networks>,
    trusted: Vec<IpNet>,
    has_default_trust: bool,
    accept_proxy: Vec<SocketAddr>,
    redirect_https: Option<u16>,
    acme_domains: Vec<String>,
    has_shards: bool,
}

/// The connection on which a request has arrived.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival<'a> {
    /// The listener's address as written in the configuration.
    pub(crate) listener: SocketAddr,
    /// The TCP peer, or the source address from a PROXY header.
    pub(crate) peer: SocketAddr,
    pub(crate) origin: &'a Origin,
}

/// The state that readiness routes and responses to ACME challenges report. Other requests do not read it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProcessState<'a> {
    pub(crate) readiness: &'a Readiness,
    pub(crate) acme_thumbprint: &'a ArcSwapOption<String>,
}

/// The destination of a request.
#[derive(Debug)]
pub(crate) enum Decision<'a> {
    /// Forward the request to a shard.
    Shard,
    /// Forward the request to a route's service. The second field is the new request target if the route rewrites it.
    Service(&'a Arc<Service>, Option<Box<[u8]>>),
    /// Respond without forwarding.
    Respond(Box<Reply>),
}

/// A response of the proxy itself, and its reason.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) response: LocalResponse,
    pub(crate) kind: ReplyKind,
    /// Index of the route that matched, if any.
    pub(crate) route: Option<usize>,
}

/// The reason for a [`Reply`], which determines how it is logged and counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplyKind {
    /// The redirect of `front.redirect_https`.
    ToHttps,
    /// The client is in `front.deny` or is not in the route's `allow`, or its telephone call is refused.
    Denied,
    /// `Content-Length` exceeds the route's `max_body`.
    TooLarge,
    /// The response of a readiness route, or the site's verdict.
    Readiness,
    /// A route's redirect or fixed response, the response to an ACME challenge, or the 404 of a process without shards.
    Content,
}

impl Decision<'_> {
    fn respond(response: LocalResponse, kind: ReplyKind, route: Option<usize>) -> Self {
        Self::Respond(Box::new(Reply { response, kind, route }))
    }

    fn denied(route: Option<usize>) -> Self {
        Self::respond(Refusal::Denied.response(None, false), ReplyKind::Denied, route)
    }
}

/// Responds to an uptime monitor. The response names no cause, because this port is public.
fn verdict(readiness: &Readiness) -> Decision<'static> {
    let (status, text) = if readiness.has_critical_problem() { (503, "critical\n") } else { (200, "ok\n") };
    Decision::respond(LocalResponse::uncached(status, PLAIN_TEXT, text), ReplyKind::Readiness, None)
}

impl Routes {
    /// Prepares the rules of a validated configuration.
    ///
    /// # Errors
    /// Fails if a route's CA file has become unusable since validation.
    pub(crate) fn new(config: &Config) -> Result<Self, RouteTlsError> {
        let front = &config.front;
        Ok(Self {
            table: RouteTable::new(&config.routes, front)?,
            deny: List::new("front.deny_file", front.deny.iter().copied().collect(), front.deny_file.as_ref()),
            trusted: front.trusted_proxies.clone(),
            has_default_trust: front.has_default_trust,
            accept_proxy: front.accept_proxy.clone(),
            redirect_https: front.redirect_https,
            acme_domains: config.tls.iter().flat_map(|tls| &tls.acme).flat_map(|acme| acme.domains.clone()).collect(),
            has_shards: !config.shards.is_empty(),
        })
    }

    /// Decides where a request goes. For an ordinary request to a shard, this neither allocates nor locks.
    ///
    /// # Errors
    /// Fails if the request is in a forwarding loop, or if its host or path cannot be matched safely.
    pub(crate) fn decide(
        &self,
        request: &RequestInfo<'_>,
        arrival: Arrival<'_>,
        state: ProcessState<'_>,
    ) -> Result<Decision<'_>, Refusal> {
        if let Some(response) = self.acme_response(request, state) {
            return Ok(Decision::respond(response, ReplyKind::Content, None));
        }
        if self.is_denied(request, arrival) {
            return Ok(Decision::denied(None));
        }

        let is_https = || arrival.origin.is_https(Some(request.forwarded_proto).filter(|proto| !proto.is_empty()));
        let found = self.table.find(request, arrival.listener, is_https)?;
        if let Some(port) = self.redirect_https
            && !found.precedes_redirect
            && !is_https()
            && !HEALTH_CHECK_PATHS.contains(&request.url.path)
        {
            let response = redirect::to_https(request, arrival.origin, port)?;
            return Ok(Decision::respond(response, ReplyKind::ToHttps, None));
        }

        let decision = match found.route {
            Some(route) => self.apply(route, found.target, request, arrival, state)?,
            None => Decision::Shard,
        };
        match decision {
            Decision::Respond(_) => Ok(decision),
            Decision::Shard if !self.has_shards => {
                Ok(Decision::respond(LocalResponse::uncached(404, PLAIN_TEXT, "not found\n"), ReplyKind::Content, None))
            }
            Decision::Shard if request.url.path.ends_with(VERDICT_PATH) => Ok(verdict(state.readiness)),
            _ if request.is_loop => Err(Refusal::Loop),
            // The path is forwarded unchanged, and servers resolve dot segments in different ways. The server could
            // therefore see a restricted path where this proxy has seen another one.
            _ if found.has_dot_segments => Err(HeadError::DotSegments.into()),
            _ if found.has_control_characters => Err(HeadError::ControlCharacter.into()),
            _ => Ok(decision),
        }
    }

    fn apply<'a>(
        &self,
        route: &'a Route,
        target: Option<Box<[u8]>>,
        request: &RequestInfo<'_>,
        arrival: Arrival<'_>,
        state: ProcessState<'_>,
    ) -> Result<Decision<'a>, Refusal> {
        if route.allow.as_ref().is_some_and(|allow| !self.is_allowed(allow, request, arrival)) {
            return Ok(Decision::denied(Some(route.index)));
        }

        let (response, kind) = match &route.action {
            Action::Shard => return Ok(Decision::Shard),
            Action::Forward(service) if service.is_too_large(request.content_length()) => {
                (Refusal::BodyTooLarge.response(None, false), ReplyKind::TooLarge)
            }
            Action::Forward(service) => return Ok(Decision::Service(service, target)),
            Action::Redirect(rule) => {
                let https_port = self.redirect_https.unwrap_or(redirect::HTTPS_PORT);
                (redirect::response(rule, request, arrival.origin, https_port)?, ReplyKind::Content)
            }
            Action::Respond(response) => (response.clone(), ReplyKind::Content),
            Action::Readiness => {
                // The response does not say why the proxy is not ready, because the reason can contain internal
                // addresses and this port is public.
                let (status, text) = if state.readiness.is_ready() { (200, "ready\n") } else { (503, "not ready\n") };
                (LocalResponse::uncached(status, PLAIN_TEXT, text), ReplyKind::Readiness)
            }
        };

        Ok(Decision::respond(response, kind, Some(route.index)))
    }

    /// Returns the response headers of the route with this index, merged with `front.response_headers`.
    pub(crate) fn response_headers(&self, route: usize) -> Option<&[(HeaderName, HeaderValue)]> {
        Some(&self.table.routes.get(route)?.response_headers)
    }

    /// Returns whether the address is in the deny list.
    pub(crate) fn denies(&self, address: IpAddr) -> bool {
        self.deny.matches(|networks| networks.contains(address.to_canonical()))
    }

    /// Returns whether the client, or a host that has named it, is in the deny list. A denied host in a trusted network
    /// could otherwise evade the list by naming another client in `X-Forwarded-For`.
    fn is_denied(&self, request: &RequestInfo<'_>, arrival: Arrival<'_>) -> bool {
        self.deny.matches(|networks| {
            hops(arrival.peer.ip(), &request.forwarded_for, &self.trusted).flatten().any(|hop| networks.contains(hop))
        })
    }

    /// Returns whether the client is in a route's `allow` list. Under the default trust, any of the hosts that have
    /// named it could be the real client, so all must be in the list. The sender of a PROXY header is not known here.
    fn is_allowed(&self, allow: &Networks, request: &RequestInfo<'_>, arrival: Arrival<'_>) -> bool {
        let mut hops = hops(arrival.peer.ip(), &request.forwarded_for, &self.trusted);
        let is_listed = |hop: Option<IpAddr>| hop.is_some_and(|hop| allow.contains(hop));

        if self.has_default_trust {
            !self.accept_proxy.contains(&arrival.listener) && hops.all(is_listed)
        } else {
            hops.last().is_some_and(is_listed)
        }
    }

    /// Returns the key authorisation if the request is an HTTP-01 challenge for one of `tls.acme.domains`.
    fn acme_response(&self, request: &RequestInfo<'_>, state: ProcessState<'_>) -> Option<LocalResponse> {
        if self.acme_domains.is_empty() {
            return None;
        }

        let token = str::from_utf8(request.url.path.strip_prefix(ACME_PATH)?).ok()?;
        let is_token = (1..=MAX_TOKEN).contains(&token.len())
            && token.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'));
        let host = host::for_matching(request.host)?;
        let is_own_host = self.acme_domains.iter().any(|domain| host.eq_ignore_ascii_case(domain.as_bytes()));
        let is_challenge = is_token && is_own_host && matches!(request.method, b"GET" | b"HEAD");
        if !is_challenge {
            return None;
        }

        let thumbprint = state.acme_thumbprint.load_full()?;
        Some(LocalResponse::uncached(200, PLAIN_TEXT, format!("{token}.{thumbprint}")))
    }
}
