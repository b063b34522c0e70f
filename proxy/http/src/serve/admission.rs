//! Admission control: the checks that can refuse or queue a client between accept and forwarding.

use std::{
    net::SocketAddr,
    time::{Duration, Instant as StdInstant},
};

use proxy_routing::{metrics::RequestOutcome, routing::Routed};
use router_core::{room::Target, router::Route};
use tokio::{
    net::TcpStream,
    time::{Instant, timeout},
};

use super::{
    ConnectionHandler,
    proxy_protocol::{self, ReceiveError},
};
use crate::{
    ProxyState,
    http1::refusal::Refusal,
    limits::{
        Admission, ConnectionPermit, Cost, Destination, OverBudget, Reservation, ShardPermit, Source, TableLevel,
    },
    metrics::{Budget, FrontRefusal},
    settings::Settings,
};

/// Time for which a denied client may keep its connection, in order to receive its 403.
const DENIED_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of connections of a denied source, which is the number that a browser opens.
const MAX_DENIED_CONNECTIONS: u64 = 6;

/// A newly accepted connection.
#[derive(Debug)]
pub(crate) struct AcceptedConnection {
    /// Remote address of the TCP connection.
    pub(crate) peer: SocketAddr,
    /// The listener's address as written in the configuration.
    pub(crate) listener: SocketAddr,
    /// Whether the connection must start with a PROXY header.
    pub(crate) proxied: bool,
    pub(crate) permit: ConnectionPermit,
}

impl ConnectionHandler {
    /// Reads the PROXY header if the listener requires one, and counts the connection against its source. Returns the
    /// client's address, the connection permit and the deadline for the first request head. Must be called before
    /// anything else is read, including the TLS handshake.
    ///
    /// Returns `None` if the connection must be closed without a response. The metrics are already updated in that
    /// case.
    pub(crate) async fn admit(
        &self,
        tcp: &mut TcpStream,
        connection: AcceptedConnection,
    ) -> Option<(SocketAddr, ConnectionPermit, Instant)> {
        let AcceptedConnection { peer, proxied, mut permit, .. } = connection;
        let settings = self.shared.settings.load_full();
        let mut deadline = Instant::now() + settings.front.head_timeout;
        let client = if proxied { self.read_proxy_header(tcp, peer, &settings, deadline).await? } else { peer };

        let budgets = &self.shared.budgets;
        let source = Source::new(client.ip());
        let is_denied = settings.routes.denies(client.ip());
        if settings.trusts(client.ip()) && !is_denied {
            return Some((client, permit, deadline));
        }

        permit.reservation.assign(Some(source)).map_err(|over| self.shared.count_closed(over)).ok()?;
        if is_denied {
            deadline = deadline.min(Instant::now() + DENIED_TIMEOUT);
            let should_close = budgets.connections_of(source) > MAX_DENIED_CONNECTIONS
                || budgets.is_under_pressure(&[Budget::Connections, Budget::Files, Budget::Memory]);
            if should_close {
                self.shared.metrics.refusals.inc(FrontRefusal::Denied);
                return None;
            }
        }

        if let Some(max) = settings.front.source_connections
            && budgets.connections_of(source) > max as u64
        {
            self.shared.metrics.refusals.inc(FrontRefusal::SourceConnections);
            if let Some(times) = self.shared.limits.throttles.source_connections.due(StdInstant::now()) {
                tracing::warn!(%client, times, "connection closed: source has {max} connections \
                    (front.source_connections)");
            }
            return None;
        }

        Some((client, permit, deadline))
    }

    /// Reads the PROXY header and returns the client's address, or the load balancer's address if the header names no
    /// client.
    async fn read_proxy_header(
        &self,
        tcp: &mut TcpStream,
        peer: SocketAddr,
        settings: &Settings,
        deadline: Instant,
    ) -> Option<SocketAddr> {
        let throttles = &self.shared.limits.throttles;
        if !settings.trusts(peer.ip()) {
            self.shared.metrics.refusals.inc(FrontRefusal::ProxyUntrusted);
            if let Some(times) = throttles.proxy_untrusted.due(StdInstant::now()) {
                tracing::warn!(%peer, times, "connection closed: this listener is in front.accept_proxy, but \
                     the peer is not in front.trusted_proxies");
            }
            return None;
        }

        match proxy_protocol::receive(tcp, deadline).await {
            // A dual-stack load balancer may send an IPv4-mapped IPv6 address.
            Ok(client) => Some(client.map_or(peer, |client| (client.ip().to_canonical(), client.port()).into())),
            // A load balancer's TCP health check connects and sends nothing.
            Err(ReceiveError::NoData) => None,
            Err(error) => {
                self.shared.metrics.refusals.inc(FrontRefusal::ProxyHeader);
                if let Some(times) = throttles.proxy_header.due(StdInstant::now()) {
                    tracing::warn!(%peer, times, "connection closed: {error}; does the peer send the PROXY protocol \
                        (front.accept_proxy)?");
                }
                None
            }
        }
    }

    /// Returns whether the request's source is within its rate limit (`front.source_requests`).
    pub(super) fn check_rate_limit(&self, client: SocketAddr, source: Option<Source>, settings: &Settings) -> bool {
        let Some(per_second) = settings.front.source_requests else { return true };
        let Some(source) = source else { return true };

        let allowed = self.shared.limits.requests.admit(source, per_second, StdInstant::now());
        if !allowed && let Some(times) = self.shared.limits.throttles.source_requests.due(StdInstant::now()) {
            tracing::warn!(%client, times, "request refused: source exceeds {per_second} requests per second \
                 (front.source_requests)");
        }
        allowed
    }

    /// Limits the creation of pins while the table is filling up. `starts_session` is set for WebSockets and `POST`
    /// requests, with which a participant joins.
    ///
    /// # Errors
    /// Fails if the request would create a pin, and its source has used up its share of the table.
    pub(super) fn admit_room(
        &self,
        target: &mut Target,
        source: Option<Source>,
        starts_session: bool,
    ) -> Result<(), Refusal> {
        let routing = &self.shared.routing;
        let limits = &self.shared.limits;
        let level = TableLevel { pins: routing.router.len(), max: routing.router.limits().1 };
        let key = match &*target {
            _ if !level.is_under_pressure() => return Ok(()),
            Target::Room(name) => routing.room_key(name),
            Target::Session(id) => routing.hasher.session(id),
            _ => return Ok(()),
        };
        if routing.router.peek(key, routing.clock.now()) != Route::Unknown {
            return Ok(());
        }

        if let Target::Room(name) = target
            && level.is_reserved()
            && !starts_session
        {
            *target = Target::Page(name.clone());
        } else if let Some(source) = source
            && !limits.new_rooms.admit(source, level, StdInstant::now())
        {
            if let Some(times) = limits.throttles.source_rooms.due(StdInstant::now()) {
                tracing::warn!(%source, times, "request refused: source has created too many rooms (rooms.max_pins)");
            }
            return Err(Refusal::TooManyRooms);
        }

        Ok(())
    }

    /// Reserves an upstream socket for a request, and also buffers if `is_transfer` is set. If the budgets are full,
    /// the request waits instead of being refused at once, because a browser does not repeat a refused request for a
    /// file.
    ///
    /// # Errors
    /// Fails with a refusal if the wait times out, and with `None` if `disconnected` resolves first.
    pub(super) async fn reserve_upstream(
        &self,
        disconnected: impl Future<Output = ()>,
        routed: &mut Routed,
        source: Option<Source>,
        is_transfer: bool,
        uses_pingora: bool,
    ) -> Result<Reservation, Option<Refusal>> {
        let shared = &*self.shared;
        let route = routed.route().and_then(|route| u16::try_from(route).ok());
        let destination = route.map_or(Destination::Shard(routed.shard), Destination::Route);
        let cost = Cost::upstream(destination, shared.connector_for(routed).uses_tls(), is_transfer);
        let cost = if uses_pingora { cost.with_pingora() } else { cost };

        if let Ok(reservation) = shared.budgets.try_reserve(source, cost) {
            return Ok(reservation);
        }

        // The futures below are boxed, so that they do not enlarge the future of requests that do not wait.
        let limit = shared.settings.load().front.budget_timeout;
        let reservation = tokio::select! {
            reserved = Box::pin(shared.budgets.wait(source, cost, limit)) => reserved.map_err(Refusal::from)?,
            () = disconnected => return Err(None),
        };

        // The room may have moved during the wait.
        Box::pin(shared.route_again(routed, &mut None)).await?;
        Ok(reservation)
    }

    /// Acquires a permit for the request's shard, waiting in its queue if necessary. Returns `Ok(None)` if shards have
    /// no limit.
    ///
    /// # Errors
    /// Fails with a refusal if the queue is full or the wait times out, and with `None` if `disconnected` resolves
    /// first.
    pub(super) async fn acquire_shard_permit(
        &self,
        disconnected: impl Future<Output = ()>,
        routed: &Routed,
        settings: &Settings,
    ) -> Result<Option<ShardPermit>, Option<Refusal>> {
        let waiting = match self.shared.request_permit(routed) {
            None => return Ok(None),
            Some(Admission::Granted(permit)) => return Ok(Some(permit)),
            Some(Admission::Wait(waiting)) => Some(waiting),
            Some(Admission::Full) => None,
        };

        let counters = self.shared.counters(routed);
        let refusal = if let Some(waiting) = waiting {
            counters.queued.inc();
            let result = tokio::select! {
                result = timeout(settings.upstream.queue_timeout, waiting) => Some(result),
                () = disconnected => None,
            };
            counters.queued.dec();
            match result {
                // The channel fails only if the queue was dropped, which happens only at process exit.
                Some(Ok(permit)) => return Ok(permit.ok()),
                Some(Err(_)) => Refusal::QueueTimeout,
                None => {
                    counters.requests.inc(RequestOutcome::ClientGone);
                    return Err(None);
                }
            }
        } else {
            Refusal::QueueFull
        };

        counters.requests.inc(RequestOutcome::Refused);
        if let Some(times) = self.shared.limits.throttles.queue.due(StdInstant::now()) {
            let shard = routed.shard().map_or("", |shard| shard.name.as_str());
            tracing::warn!(shard, times, "request refused: {refusal} (upstream.shard_connections, upstream.queue)");
        }
        Err(Some(refusal))
    }
}

impl ProxyState {
    /// Counts a connection that is closed because it does not fit into a budget.
    pub(super) fn count_closed(&self, OverBudget(budget): OverBudget) {
        self.metrics.refusals.inc(match budget {
            Budget::Connections => FrontRefusal::TooManyConnections,
            _ => FrontRefusal::Overloaded,
        });
    }

    /// Logs that a request body timed out. The caller updates the metrics.
    pub(crate) fn log_slow_body(&self, client: SocketAddr) {
        if let Some(times) = self.limits.throttles.body.due(StdInstant::now()) {
            tracing::warn!(%client, times, "request body timed out (front.body_timeout, front.body_rate)");
        }
    }
}
