//! Per-request state, shared by the fast path and the pingora hooks.

use std::{
    fmt,
    net::SocketAddr,
    time::{Duration, Instant},
};

use proxy_base::metrics::RequestOutcome;
use proxy_routing::{routing::Routed, shards::connect::ShardStream};

use crate::{
    ProxyState,
    access_log::{self, EndedRequest, Served},
    http1::{forwarded::Origin, head::Simple, refusal::Refusal},
    info::{GeneratedId, RequestInfo},
    join_steps,
    limits::{Reservation, ShardPermit},
    upstream::Attempts,
};

/// Time without data from the server after which a request returns its share of the buffers budget. Long polls, event
/// streams and a hung server would otherwise use up the budget that all other requests need.
pub(super) const QUIET_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum size of a message that is forwarded without a reservation in the buffers budget. The memory that is reserved
/// for every request covers it.
pub(super) const MAX_SMALL_MESSAGE: u32 = 8 * 1024;

/// State of one request, created by the connection handler and updated during forwarding.
#[derive(Debug)]
pub(crate) struct RequestContext {
    pub(crate) routed: Routed,
    /// Connection permit for the shard, if shards have a connection limit.
    pub(crate) permit: Option<ShardPermit>,
    /// The request's share of the budgets: its upstream socket and its buffers.
    pub(crate) reservation: Reservation,
    pub(crate) origin: Origin,
    pub(crate) client: SocketAddr,
    /// Source and destination for the PROXY header, if one is sent. Such a connection is never shared with another
    /// request.
    pub(crate) proxy_addresses: Option<(SocketAddr, SocketAddr)>,
    /// Whether the client has logged in on the upstream connection (as with NTLM), so that no other client may reuse
    /// it.
    pub(crate) is_private: bool,
    pub(crate) generated_id: GeneratedId,
    /// Whether to close the connection after this request, even if the client requested keep-alive.
    pub(crate) close_connection: bool,
    /// Time at which the request head was fully received.
    pub(crate) started: Instant,
    pub(crate) attempts: Attempts,
    /// Set if the request takes the fast path.
    pub(crate) simple: Option<Simple>,
    /// A hash of the BOSH session ID, if the fast path has found one.
    pub(super) bosh_session: Option<u64>,
    /// Whether `Expect: 100-continue` is forwarded, so that the server and not the proxy sends `100 Continue`.
    pub(crate) forwards_expect: bool,
    /// Duration of the last connection attempt; zero for a pooled connection.
    pub(crate) connect: Option<Duration>,
    /// Time from `started` until the shard's response head arrived.
    pub(crate) response: Option<Duration>,
}

/// Details of a failed request.
pub(super) struct Failed<'a> {
    /// The error response for the client, which is sent only if no response has started. `None` if the client
    /// disconnected.
    pub(super) refusal: Option<Refusal>,
    pub(super) cause: &'a dyn fmt::Display,
}

impl Failed<'_> {
    fn outcome(&self) -> RequestOutcome {
        match self.refusal {
            None | Some(Refusal::WriteTimeout) => RequestOutcome::ClientGone,
            Some(Refusal::ShardTimeout | Refusal::ServiceTimeout) => RequestOutcome::ShardTimeout,
            // An unreachable server counts only as `Refused` here, because each failed connection attempt has already
            // been counted as `ConnectFailed`.
            Some(
                Refusal::Unreachable
                | Refusal::ServiceUnreachable
                | Refusal::QueueFull
                | Refusal::Overloaded
                | Refusal::Head(_)
                | Refusal::BodyTooLarge
                | Refusal::BodyTimeout,
            ) => RequestOutcome::Refused,
            Some(_) => RequestOutcome::ShardFailed,
        }
    }
}

impl RequestContext {
    pub(crate) fn new(
        routed: Routed,
        permit: Option<ShardPermit>,
        reservation: Reservation,
        origin: Origin,
        client: SocketAddr,
        proxy_addresses: Option<(SocketAddr, SocketAddr)>,
        started: Instant,
    ) -> Self {
        Self {
            routed,
            permit,
            reservation,
            origin,
            client,
            proxy_addresses,
            is_private: false,
            close_connection: false,
            generated_id: GeneratedId::random(),
            started,
            attempts: Attempts::default(),
            simple: None,
            bosh_session: None,
            forwards_expect: false,
            connect: None,
            response: None,
        }
    }

    /// Takes an idle connection to `server` from the pool, or to any address of the request's shard if `server` is
    /// `None`. A connection that is private to this client is preferred, because an NTLM login takes several requests
    /// on the same connection.
    pub(super) fn take_pooled(
        &mut self,
        shared: &ProxyState,
        server: Option<SocketAddr>,
    ) -> Option<(ShardStream, SocketAddr)> {
        if self.proxy_addresses.is_some() {
            return None;
        }

        let routed = &self.routed;
        let idle_timeout = shared.settings.load().upstream.pool_idle;
        let addresses = if server.is_some() { server.as_slice() } else { &routed.shard()?.addresses[..] };
        let take = |owner| {
            shared.pool_for(routed).take(shared.connector_for(routed), (routed.shard, owner), addresses, idle_timeout)
        };

        let own = (self.is_private || routed.service.is_some()).then(|| take(Some(self.origin.client))).flatten();
        self.is_private |= own.is_some();
        own.or_else(|| take(None))
    }

    /// Returns a connection to the pool after a complete response.
    pub(super) fn keep_pooled(&self, shared: &ProxyState, stream: ShardStream, address: SocketAddr) {
        if self.proxy_addresses.is_none() {
            let key = (self.routed.shard, address, self.is_private.then_some(self.origin.client));
            shared.pool_for(&self.routed).keep(
                shared.connector_for(&self.routed),
                key,
                stream,
                shared.settings.load().pool_size(&self.routed),
            );
        }
    }

    /// Updates the metrics and writes the access log line for a finished request.
    pub(super) fn record_outcome(
        &self,
        shared: &ProxyState,
        request: &RequestInfo<'_>,
        served: Served,
        failed: Option<&Failed<'_>>,
    ) {
        let outcome = failed.map_or_else(|| RequestOutcome::from_status(served.status), Failed::outcome);
        match self.routed.route() {
            Some(route) => shared.metrics.routes.request(route, outcome),
            None => shared.counters(&self.routed).request_ended(outcome, self.response),
        }

        if failed.is_none() {
            join_steps::record_file(shared, &self.routed, request, served.status);
        }

        let is_bosh = served.status == 200 && request.method == b"POST" && request.url.path.ends_with(b"/http-bind");
        if let Some(room) = self.routed.key()
            && is_bosh
        {
            shared.counters(&self.routed).record_prosody_response();
            shared.routing.router.bosh_responded(
                room,
                self.routed.shard,
                self.bosh_session,
                shared.routing.clock.now(),
            );
        }

        let failed = failed.filter(|failed| failed.refusal.is_some());
        if let Some(refusal) = failed.and_then(|failed| failed.refusal) {
            shared.metrics.refusals.inc(refusal.label());
        }
        self.log(shared, request, served, failed.map(|failed| failed.cause));
    }

    /// Logs a request that was still in progress when the process exited.
    pub(super) fn record_interruption(&self, shared: &ProxyState, request: &RequestInfo<'_>, served: Served) {
        self.log(shared, request, served, Some(&"the proxy stopped before the response was complete"));
    }

    fn log(&self, shared: &ProxyState, request: &RequestInfo<'_>, served: Served, error: Option<&dyn fmt::Display>) {
        let ended = EndedRequest {
            client: self.client,
            request,
            generated_id: &self.generated_id,
            routed: Some(&self.routed),
            route: self.routed.route(),
            is_health_check: false,
            attempts: self.attempts.count(),
            connect: self.connect,
            response: self.response,
            total: self.started.elapsed(),
            served,
            error,
        };
        access_log::request(shared, &ended);
    }
}
