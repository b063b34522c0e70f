//! The part of the configuration that the request path uses. A reload replaces it atomically.

mod relays;

use std::{net::IpAddr, sync::Arc, time::Duration};

use http::{HeaderName, HeaderValue};
use ipnet::IpNet;
use proxy_base::socket_options::LOST_PEER_TIMEOUT;
use proxy_config::{AccessLog, AcmeChallenge, Config, Front, Jitsi, RouteAction, Tunnels, Upstream};
use proxy_routing::routing::{RequestTarget, Routed, service::RouteTlsError};
use router_core::{
    bans::Bans,
    preference::Rules,
    room::{self, NameTooLong, Request},
};

pub(crate) use self::relays::RelayServer;
use self::relays::RelayServers;
use super::{
    room_api::DOCKER_DOMAIN,
    routes::{Reply, Routes, lists::List},
};

/// Snapshot of the configuration for handling requests.
#[derive(Debug)]
pub struct Settings {
    pub(crate) front: Front,
    pub(crate) http2_keepalive: Duration,
    /// `front.request_headers`
    shard_headers: Vec<(HeaderName, HeaderValue)>,
    pub(crate) room_parameters: Vec<String>,
    /// Names that the XMPP domain may have, according to the configuration.
    xmpp_domains: Vec<String>,
    pub(crate) routes: Routes,
    pub relays: RelayServers,
    /// The domains whose TLS-ALPN-01 challenges are answered. Another replica must not obtain certificates for others.
    pub(crate) tls_alpn_domains: Vec<String>,
    pub(crate) banned: List<Bans>,
    /// Whether connections to shards start with a PROXY header (`shards.send_proxy`).
    sends_proxy: bool,
    /// Whether any route forwards to another service.
    has_services: bool,
    pub(crate) prefer: Arc<Rules>,
    pub tunnels: Tunnels,
    pub upstream: Upstream,
    pub(crate) access: AccessLog,
    /// Grace period in which a failing shard can recover before its rooms are moved (`probes.grace`).
    pub(crate) grace: Duration,
}

impl Settings {
    /// Extracts the settings from a validated configuration.
    ///
    /// # Errors
    /// Fails if a route's CA file has become unusable since validation.
    pub fn of(config: &Config) -> Result<Self, RouteTlsError> {
        let public = config.jitsi.as_ref().map(Jitsi::host_name);
        let acme = config.tls.as_ref().and_then(|tls| tls.acme.as_ref());
        let tls_alpn = acme.filter(|acme| acme.challenge == AcmeChallenge::TlsAlpn01);

        Ok(Self {
            front: config.front.clone(),
            http2_keepalive: config.front.http2_keepalive,
            shard_headers: config.front.request_headers.clone(),
            room_parameters: [&config.rooms.parameter]
                .into_iter()
                .chain(&config.rooms.other_parameters)
                .cloned()
                .collect(),
            xmpp_domains: public.into_iter().chain([DOCKER_DOMAIN]).map(str::to_owned).collect(),
            routes: Routes::new(config)?,
            relays: RelayServers::new(config)?,
            tls_alpn_domains: tls_alpn.map(|acme| acme.domains.clone()).unwrap_or_default(),
            banned: List::new("rooms.banned_file", config.rooms.banned.clone(), config.rooms.banned_file.as_ref()),
            sends_proxy: config.shards.send_proxy.is_some(),
            has_services: config.routes.iter().any(|route| matches!(route.action, RouteAction::Forward(_))),
            prefer: Arc::clone(&config.rooms.prefer),
            tunnels: config.tunnels.clone(),
            upstream: config.upstream.clone(),
            access: config.log.access,
            grace: config.probes.grace,
        })
    }

    /// Extracts the routing target from a request.
    ///
    /// # Errors
    /// Fails if the room name is too long.
    pub(crate) fn request_target(&self, request: &Request<'_>) -> Result<RequestTarget, NameTooLong> {
        let target = room::classify(request, &self.room_parameters)?;
        let releases = self.prefer.releases_of(&target, request);
        Ok(RequestTarget { target, releases })
    }

    /// Returns the names that the XMPP domain may have, for a request with this `Host`.
    pub(crate) fn xmpp_domains<'a>(&'a self, host: &'a [u8], muc_domains: &'a [String]) -> Vec<&'a str> {
        let from_muc = muc_domains.iter().filter_map(|domain| Some(domain.split_once('.')?.1));
        let host_name = str::from_utf8(host).ok().and_then(|host| host.split(':').next());

        from_muc.chain(self.xmpp_domains.iter().map(String::as_str)).chain(host_name).collect()
    }

    /// Returns the headers to set on the request.
    pub(crate) fn request_headers<'a>(&'a self, routed: &'a Routed) -> &'a [(HeaderName, HeaderValue)] {
        routed.service.as_ref().map_or(&self.shard_headers, |service| &service.forwarding.request_headers)
    }

    /// Returns whether the connection for this request starts with a PROXY header.
    pub(crate) fn needs_proxy_header(&self, routed: &Routed) -> bool {
        routed.service.as_ref().map_or(self.sends_proxy, |service| service.connector.sends_proxy())
    }

    /// Returns the time for which the request's server may be silent.
    pub(crate) fn response_timeout(&self, routed: &Routed) -> Duration {
        routed.service.as_ref().and_then(|service| service.forwarding.timeout).unwrap_or(self.upstream.response_timeout)
    }

    /// Returns the time within which a shard's machine must acknowledge a request. If the machine has disappeared, a
    /// request on a pooled connection then fails or is retried, at about the time when the shard's rooms move.
    pub(crate) fn delivery_timeout(&self, routed: &Routed) -> Option<Duration> {
        routed.service.is_none().then(|| LOST_PEER_TIMEOUT + self.grace)
    }

    /// Returns the size of the request's pool. Routes get a quarter of `upstream.pool_size`, and shards the rest.
    pub(crate) fn pool_size(&self, routed: &Routed) -> usize {
        let total = self.upstream.pool_size;
        match routed.service {
            Some(_) => total.div_ceil(4),
            None if self.has_services => total - total / 4,
            None => total,
        }
    }

    /// Returns the headers to set on a response of the proxy itself.
    pub(crate) fn reply_headers(&self, reply: &Reply) -> &[(HeaderName, HeaderValue)] {
        reply.route.and_then(|route| self.routes.response_headers(route)).unwrap_or(&self.front.response_headers)
    }

    pub(crate) fn trusted(&self) -> &[IpNet] {
        &self.front.trusted_proxies
    }

    /// Returns whether the address belongs to a trusted proxy.
    pub(crate) fn trusts(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.trusted().iter().any(|net| net.contains(&address))
    }
}
