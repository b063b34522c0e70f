//! The steps between reading a request head and forwarding the request, for both HTTP/1.1 and HTTP/2.

use std::{net::IpAddr, sync::Arc, time::Instant};

use common::net::is_private;
use proxy_routing::{
    joining::JoinFailure,
    metrics::RequestOutcome,
    routing::{RequestTarget, Routed, service::Service},
};
use router_core::room::{Request, Target};

use super::ConnectionHandler;
use crate::{
    bosh,
    exchange::{Admitted, Client, Exchange, RequestBody},
    grace::wait_for_restart,
    http1::refusal::Refusal,
    info::{Framing, HeadError, RequestInfo},
    join_steps,
    limits::Source,
    room_api::Api,
    routes::{Arrival, Decision, Reply},
    settings::Settings,
};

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
    /// Applies the limits and the routes, chooses the destination, buffers the body and waits for a permit.
    pub(super) async fn dispatch<'a>(
        &'a self,
        client: &mut impl Client,
        request: &'a RequestInfo<'a>,
        arrival: Arrival<'a>,
        settings: &'a Settings,
    ) -> Result<Exchange<'a>, NotForwarded> {
        let mut steps = Steps::begin(self, client, request, arrival, settings)?;

        let destination = steps.find_room().await?;
        let routed = steps.choose_shard(destination).await?;
        steps.admit(routed).await
    }
}

/// What a request is for, before a shard has been chosen.
enum Destination<'a> {
    /// A room, or anything else that a shard serves.
    Shard(RequestTarget),
    /// A BOSH session without a room. A request that creates the session has no ID yet.
    Session(RequestTarget, Option<String>),
    /// A route's service, and the new request target if the route rewrites it.
    Service(&'a Arc<Service>, Option<Box<[u8]>>),
}

/// A request on its way through [`ConnectionHandler::dispatch`].
struct Steps<'a, 'c, C> {
    handler: &'a ConnectionHandler,
    client: &'c mut C,
    request: &'a RequestInfo<'a>,
    arrival: Arrival<'a>,
    settings: &'a Settings,
    address: Option<IpAddr>,
    source: Option<Source>,
    started: Instant,
    body: RequestBody,
}

impl<'a, 'c, C: Client> Steps<'a, 'c, C> {
    /// Applies the limits of the request's source.
    fn begin(
        handler: &'a ConnectionHandler,
        client: &'c mut C,
        request: &'a RequestInfo<'a>,
        arrival: Arrival<'a>,
        settings: &'a Settings,
    ) -> Result<Self, Refusal> {
        let started = Instant::now();
        let address = request.client_address(arrival.peer.ip(), settings.trusted());
        let source = Source::of_request(arrival.peer.ip(), address, settings.trusted());
        if !handler.check_rate_limit(arrival.peer, source, settings) {
            return Err(Refusal::TooManyRequests);
        }

        // Charge the reservation to the request's source. Behind a trusted proxy, the source is not known before the
        // head has been read.
        client.reservation().assign(source)?;

        let body = RequestBody::new(request, &settings.front);
        Ok(Self { handler, client, request, arrival, settings, address, source, started, body })
    }

    /// Applies the routes, and reads the room from the URL or the body.
    async fn find_room(&mut self) -> Result<Destination<'a>, NotForwarded> {
        let request = self.request;
        match self.handler.apply_routes(request, self.arrival, self.settings)? {
            Decision::Shard => {}
            Decision::Service(service, target) => return Ok(Destination::Service(service, target)),
            Decision::Respond(reply) => return Err(self.reply(reply)),
        }

        let mut target = self.settings.request_target(&request.url).map_err(Refusal::from)?;
        if bosh::is_roomless(request.method, &request.url, &target.target) {
            let session = bosh::session(self.read_body().await?);
            return Ok(Destination::Session(target, session));
        }

        if let Some(api) = Api::at(request.url.path) {
            self.find_room_of_api(api, &mut target).await?;
        }
        Ok(Destination::Shard(target))
    }

    /// Finds the room's pin, or creates one.
    async fn choose_shard(&mut self, destination: Destination<'_>) -> Result<Routed, NotForwarded> {
        let (handler, shared) = (self.handler, &self.handler.shared);
        let mut target = match destination {
            Destination::Shard(target) => target,
            Destination::Session(target, id) => return Ok(Box::pin(self.route_session(target, id)).await?),
            Destination::Service(service, target) => return Ok(shared.routing.to_service(service, target)),
        };

        if let Some(reply) = handler.media_loss_reply(self.request, &target).await {
            return Err(self.reply(reply));
        }

        handler.admit_room(&mut target.target, self.source, self.request.is_websocket || self.is_post())?;
        if self.request.is_websocket {
            self.await_restart(&target.target).await?;
        }
        let is_file = matches!(target.target, Target::File(_) | Target::Roomless);
        let mut routed = shared.route(target).await?;

        if is_file && let Some(number) = release_number(&self.request.url) {
            let shards = shared.meetings.shards_of_release(number).await;
            if !shards.is_empty() && !routed.bind_to_one_of(&shards) {
                return Err(Refusal::NoShard.into());
            }
        }
        Ok(routed)
    }

    /// Refuses what the shard must not get, buffers the body, and waits for memory and for the shard's permit.
    async fn admit(mut self, mut routed: Routed) -> Result<Exchange<'a>, NotForwarded> {
        let Self { handler, request, arrival, settings, source, started, .. } = self;

        self.refuse_lost_upgrade(&routed)?;
        if self.is_post() && bosh::is_call(&request.url) {
            self.check_telephone_call(&mut routed).await?;
        }

        let forwards_expect = C::FORWARDS_EXPECT && self.body.needs_continue();
        if !forwards_expect && let Err(refusal) = self.read_body().await {
            handler.shared.count(&routed, refusal.map_or(RequestOutcome::ClientGone, |_| RequestOutcome::Refused));
            return Err(refusal.into());
        }

        // Signalling needs no buffers, so it never waits behind downloads.
        let is_signalling = request.is_websocket || (self.is_post() && self.body.is_received());
        let is_simple = routed.service.is_none() && self.body.is_received() && request.framing != Framing::Chunked;
        let uses_pingora = !(request.is_websocket || (is_simple && settings.upstream.fast_path));

        let reservation =
            handler.reserve_upstream(self.client.gone(), &mut routed, source, !is_signalling, uses_pingora).await?;
        let permit = handler.acquire_shard_permit(self.client.gone(), &routed, settings).await?;

        let proxy_addresses = if settings.needs_proxy_header(&routed) { self.client.proxy_addresses() } else { None };
        let origin = arrival.origin.for_client(self.address);
        let (shared, shutting_down, peer) = (&*handler.shared, &handler.shutting_down, arrival.peer);
        let admitted =
            Admitted { shared, settings, shutting_down, request, origin, peer, proxy_addresses, uses_pingora, started };
        Ok(Exchange::new(admitted, self.body, routed, permit, reservation))
    }

    /// Replaces `target` if a request to one of Jitsi's HTTP APIs names its room in another way than a client does.
    async fn find_room_of_api(&mut self, api: &Api, target: &mut RequestTarget) -> Result<(), NotForwarded> {
        let Self { handler, request, settings, .. } = *self;
        let body = if api.needs_body(request.method, &target.target) { self.read_body().await? } else { &[] };

        let muc_domains = handler.shared.meetings.muc_domains();
        let domains = settings.xmpp_domains(request.host, &muc_domains);

        if let Some(named) = api.target(&request.url, &target.target, body, &domains) {
            target.releases = settings.prefer.releases_of(&named, &request.url);
            target.target = named;
        }
        Ok(())
    }

    async fn route_session(&mut self, target: RequestTarget, id: Option<String>) -> Result<Routed, Refusal> {
        // A request that creates a session is checked under an empty ID, because the new session will get a pin too.
        self.handler.admit_room(&mut Target::Session(id.clone().unwrap_or_default()), self.source, true)?;
        self.handler.shared.route_session(target, id).await
    }

    /// Holds an attempt to resume a session while its room has no shard.
    async fn await_restart(&mut self, target: &Target) -> Result<(), NotForwarded> {
        let Target::Room(name) = target else { return Ok(()) };
        let shared = &self.handler.shared;
        if !shared.meetings.is_known_resumption(self.request) {
            return Ok(());
        }

        let room = shared.routing.room_key(name);
        tokio::select! {
            biased;
            () = Box::pin(wait_for_restart(&shared.routing, room, self.started)) => Ok(()),
            () = self.client.gone() => Err(NotForwarded::ClientGone),
        }
    }

    /// Refuses a WebSocket handshake from which another proxy has removed `Upgrade`. Prosody would accept it, and the
    /// client would then wait for a minute.
    fn refuse_lost_upgrade(&self, routed: &Routed) -> Result<(), Refusal> {
        let path = self.request.url.path;
        if !self.request.has_lost_upgrade || routed.service.is_some() || !join_steps::is_websocket_path(path) {
            return Ok(());
        }

        let peer = self.arrival.peer.ip().to_canonical();
        let failure = JoinFailure::NoUpgrade { is_from_front: is_private(peer) || self.settings.trusts(peer) };

        join_steps::record_websocket(&self.handler.shared, routed, self.request, Err(failure));
        Err(HeadError::LostUpgrade.into())
    }

    /// Refuses a new telephone call if its room may have lost its protection.
    async fn check_telephone_call(&mut self, routed: &mut Routed) -> Result<(), NotForwarded> {
        let handler = self.handler;
        if let Some(reply) = handler.call_refusal(routed, self.read_body().await?) {
            return Err(self.reply(reply));
        }

        // The call was checked for this shard only, so a retry must not send it to another. If the room moves, Jigasi
        // gets an error and sends a new request, which is checked for the new shard.
        routed.is_bound = true;
        Ok(())
    }

    async fn read_body(&mut self) -> Result<&[u8], Option<Refusal>> {
        self.body.buffer(self.client, &self.settings.front).await
    }

    /// Logs and counts a response of the proxy itself.
    fn reply(&self, reply: Box<Reply>) -> NotForwarded {
        self.handler.record_reply(&reply, self.request, self.arrival.peer, self.started);
        NotForwarded::Reply(reply)
    }

    fn is_post(&self) -> bool {
        self.request.method == b"POST"
    }
}

/// Returns the release that a page names in the URL of one of Jitsi's scripts or of its style sheet.
fn release_number<'a>(url: &Request<'a>) -> Option<&'a [u8]> {
    let is_versioned = url.path.ends_with(b".min.js") || url.path.ends_with(b"/all.css");
    if is_versioned { url.query?.strip_prefix(b"v=") } else { None }
}
