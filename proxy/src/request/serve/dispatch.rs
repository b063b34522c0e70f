//! The steps between reading a request head and forwarding the request, for both HTTP/1.1 and HTTP/2.

use std::{
    mem,
    net::SocketAddr,
    time::{Duration, Instant},
};

use common::net::is_private;
use router_core::room::Target;
use tokio::time::timeout;

use super::ConnectionHandler;
use crate::{
    joining::Failure,
    metrics::RequestOutcome,
    request::{
        bosh,
        forward::RequestContext,
        grace::wait_for_restart,
        http1::{
            client::ClientStream,
            head::{Head, HeadError, Simple},
            refusal::Refusal,
        },
        info::RequestInfo,
        join_steps,
        limits::{Reservation, Source},
        room_api::Api,
        routes::{Arrival, Decision, Reply},
        settings::Settings,
    },
};

/// The sender of a request: an HTTP/1.1 connection or an HTTP/2 stream.
pub(super) trait Requester {
    /// Whether `Expect: 100-continue` is forwarded, so that the server can decline the body.
    const FORWARDS_EXPECT: bool;

    /// Returns the request's properties for the fast path, or `None` if it does not qualify. The body must have been
    /// buffered.
    fn simple(&self, head: &Head, method: &[u8]) -> Option<Simple>;

    /// Returns the reservation that covers the state of the request.
    fn reservation(&mut self) -> &mut Reservation;

    /// Sends `100 Continue`. An error is ignored, because reading the body then fails too.
    async fn send_continue(&mut self, limit: Duration);

    /// Buffers the start of the body and returns it.
    ///
    /// # Errors
    /// Fails with a refusal if the body is malformed or too slow, and with `None` if the client is gone.
    async fn buffer(&mut self) -> Result<&[u8], Option<Refusal>>;

    /// Resolves when the client no longer waits for a response.
    async fn gone(&mut self);

    /// Returns the source and destination for a PROXY header.
    fn proxy_addresses(&self) -> Option<(SocketAddr, SocketAddr)>;
}

impl Requester for ClientStream {
    const FORWARDS_EXPECT: bool = true;

    fn simple(&self, head: &Head, _method: &[u8]) -> Option<Simple> {
        head.simple
    }

    fn reservation(&mut self) -> &mut Reservation {
        &mut self.permit.reservation
    }

    async fn send_continue(&mut self, limit: Duration) {
        let _ = timeout(limit, self.send(b"HTTP/1.1 100 Continue\r\n\r\n")).await;
    }

    async fn buffer(&mut self) -> Result<&[u8], Option<Refusal>> {
        self.buffer_body().await?;
        Ok(self.buffered_body())
    }

    async fn gone(&mut self) {
        self.disconnected().await;
    }

    fn proxy_addresses(&self) -> Option<(SocketAddr, SocketAddr)> {
        self.addresses()
    }
}

/// The reason why [`ConnectionHandler::dispatch`] does not forward a request.
pub(super) enum NotForwarded {
    /// The proxy responds itself. The reply has been logged and counted.
    Reply(Box<Reply>),
    /// The caller must record and send this refusal.
    Refused(Refusal),
    ClientGone,
}

impl<R: Into<Option<Refusal>>> From<R> for NotForwarded {
    fn from(refusal: R) -> Self {
        refusal.into().map_or(Self::ClientGone, Self::Refused)
    }
}

impl ConnectionHandler {
    /// Applies the limits and the routes, chooses the destination, buffers the body and waits for a permit. Returns the
    /// context with which to forward the request.
    pub(super) async fn dispatch<R: Requester>(
        &self,
        client: &mut R,
        head: &Head,
        request: &RequestInfo<'_>,
        arrival: Arrival<'_>,
        settings: &Settings,
    ) -> Result<RequestContext, NotForwarded> {
        let shared = &*self.shared;
        let started = Instant::now();
        let mut needs_continue = head.expects_continue;

        let address = request.client_address(arrival.peer.ip(), settings.trusted());
        let source = Source::of_request(arrival.peer.ip(), address, settings.trusted());
        if !self.check_rate_limit(arrival.peer, source, settings) {
            return Err(Refusal::TooManyRequests.into());
        }

        // Charge the reservation to the request's source. Behind a trusted proxy, the source is not known before the
        // head has been read.
        client.reservation().assign(source).map_err(Refusal::from)?;

        let is_post = request.method == b"POST";
        let mut routed = match self.decide(request, arrival, settings)? {
            Decision::Shard => {
                let mut target = settings.request_target(&request.url).map_err(Refusal::from)?;
                let is_roomless_bosh = bosh::is_roomless(request.method, &request.url, &target.target);
                let api = Api::at(request.url.path);

                let mut body: &[u8] = &[];
                if is_roomless_bosh || api.is_some_and(|api| api.needs_body(request.method, &target.target)) {
                    // The shard is not known until the body has been read, so the proxy must send `100 Continue`
                    // itself.
                    if mem::take(&mut needs_continue) {
                        client.send_continue(settings.front.write_timeout).await;
                    }
                    body = client.buffer().await?;
                }

                if let Some(api) = api {
                    let muc_domains = shared.meetings.muc_domains();
                    let domains = settings.xmpp_domains(request.host, &muc_domains);

                    if let Some(named) = api.target(&request.url, &target.target, body, &domains) {
                        target.releases = settings.prefer.releases_of(&named, &request.url);
                        target.target = named;
                    }
                }

                if is_roomless_bosh {
                    let session = bosh::session(body);
                    // A request that creates a session has no session ID yet. It is checked under an empty ID, because
                    // the new session will get a pin too.
                    self.admit_room(&mut Target::Session(session.clone().unwrap_or_default()), source, true)?;
                    Box::pin(shared.route_session(target, session)).await?
                } else {
                    if let Some(reply) = self.media_loss_reply(request, &target).await {
                        self.record_reply(&reply, request, arrival.peer, started);
                        return Err(NotForwarded::Reply(reply));
                    }

                    self.admit_room(&mut target.target, source, head.websocket || is_post)?;
                    if head.websocket {
                        self.await_restart(client, request, &target.target, started).await?;
                    }
                    shared.route(target).await?
                }
            }
            Decision::Service(service, target) => shared.routing.to_service(service, target),
            Decision::Respond(reply) => {
                self.record_reply(&reply, request, arrival.peer, started);
                return Err(NotForwarded::Reply(reply));
            }
        };

        // Prosody would accept this handshake, and the client would then wait for a minute.
        if head.has_lost_upgrade && routed.service.is_none() && join_steps::is_websocket_path(request.url.path) {
            let peer = arrival.peer.ip().to_canonical();
            let is_from_front = is_private(peer) || settings.trusted().iter().any(|network| network.contains(&peer));

            join_steps::record_websocket(shared, &routed, request, Err(Failure::NoUpgrade { is_from_front }));
            return Err(Refusal::from(HeadError::LostUpgrade).into());
        }

        if is_post && bosh::is_call(&request.url) {
            if mem::take(&mut needs_continue) {
                client.send_continue(settings.front.write_timeout).await;
            }

            if let Some(reply) = self.call_refusal(&routed, client.buffer().await?) {
                self.record_reply(&reply, request, arrival.peer, started);
                return Err(NotForwarded::Reply(reply));
            }

            // The call was checked for this shard only, so a retry must not send it to another. If the room moves,
            // Jigasi gets an error and sends a new request, which is checked for the new shard.
            routed.is_bound = true;
        }

        if !R::FORWARDS_EXPECT && mem::take(&mut needs_continue) {
            client.send_continue(settings.front.write_timeout).await;
        }
        if !needs_continue && let Err(refusal) = client.buffer().await {
            shared.count(&routed, refusal.map_or(RequestOutcome::ClientGone, |_| RequestOutcome::Refused));
            return Err(refusal.into());
        }

        let simple = client.simple(head, request.method);
        // Signalling needs no buffers, so it never waits behind downloads.
        let is_signalling = head.websocket || (is_post && simple.is_some());
        let simple = if settings.upstream.fast_path && routed.service.is_none() { simple } else { None };
        let uses_pingora = simple.is_none() && !head.websocket;

        let reservation =
            self.reserve_upstream(client.gone(), &mut routed, source, !is_signalling, uses_pingora).await?;
        let permit = self.acquire_shard_permit(client.gone(), &routed, settings).await?;

        let proxy_addresses = settings.needs_proxy_header(&routed).then(|| client.proxy_addresses()).flatten();
        let origin = arrival.origin.for_client(address);
        let mut ctx = RequestContext::new(routed, permit, reservation, origin, arrival.peer, proxy_addresses, started);
        ctx.is_private = head.authenticates_connection;
        ctx.simple = simple;
        ctx.forwards_expect = needs_continue;
        Ok(ctx)
    }

    /// Holds an attempt to resume a session while its room has no shard.
    async fn await_restart(
        &self,
        client: &mut impl Requester,
        request: &RequestInfo<'_>,
        target: &Target,
        started: Instant,
    ) -> Result<(), NotForwarded> {
        let Target::Room(name) = target else { return Ok(()) };
        if !self.shared.meetings.is_known_resumption(request) {
            return Ok(());
        }

        let routing = &self.shared.routing;
        tokio::select! {
            biased;
            () = Box::pin(wait_for_restart(routing, routing.room_key(name), started)) => Ok(()),
            () = client.gone() => Err(NotForwarded::ClientGone),
        }
    }
}
