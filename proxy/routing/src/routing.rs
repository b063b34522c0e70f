//! Resolves a request to a shard. A known room is looked up in the local pin table. A new room is placed by this
//! replica or by the replica that owns it. After a hand-over, the new process resolves all rooms.

mod bridges;
pub mod decider;
mod media_loss;
pub mod overrides;
pub mod retries;
pub mod service;
mod spellings;
#[cfg(test)]
mod tests;

use std::sync::{Arc, OnceLock};

use arc_swap::ArcSwapOption;
use http::{HeaderName, HeaderValue};
use proxy_base::{clock::Clock, events::Events};
use proxy_config::Front;
use router_core::{
    preference::{Preference, Releases},
    room::{KeyHasher, RoomKey, RoomName, Target},
    router::{Decision, PinEffect, Refusal, Route, Router},
    shard::{ShardId, ShardName},
    shard_set::{Shard, ShardSet},
    time::Timestamp,
};

use self::{
    decider::{Decider, Query, QueryResult, Reply},
    service::Service,
};
use crate::{
    metrics::Metrics,
    moves::Moves,
    replicas::{ClusterHandle, sessions::SuspendedSessions},
    tunnel_registry::Tunnels,
};

/// The value of [`Routed::shard`] for a request to a service. No shard has this ID, because the router assigns IDs
/// upwards from 0.
pub const NO_SHARD: ShardId = ShardId(u16::MAX);

/// The state needed for routing decisions. There is one instance per process.
pub struct Routing {
    pub router: Arc<Router>,
    pub hasher: KeyHasher,
    /// The tenant that requests seem to have because the site is served below `jitsi.path`.
    pub path_tenant: ArcSwapOption<String>,
    pub clock: Clock,
    pub metrics: Arc<Metrics>,
    pub events: Events,
    pub moves: Moves,
    pub tunnels: Arc<Tunnels>,
    /// Handle to the other replicas, if clustering is configured.
    pub cluster: Option<ClusterHandle>,
    /// What is known about XMPP sessions that their clients may resume through any replica.
    pub sessions: Arc<SuspendedSessions>,
    /// Set once peering with HAProxy has started.
    pub pin_listener: OnceLock<Box<dyn PinListener>>,
    /// Tracks whether this process or its successor places rooms.
    pub decider: Arc<Decider>,
}

/// Learns where rooms are routed, in order to keep another sticky table current.
pub trait PinListener: Send + Sync {
    /// Records that a request was routed to `shard`. `already_pinned` is true if the room was on that shard before the
    /// request.
    fn used(&self, key: RoomKey, name: &RoomName, shard: Option<&ShardName>, already_pinned: bool);
}

/// The routing target of a request, and the Jitsi releases that its query parameter and its tenant select.
#[derive(Clone, Debug)]
pub struct RequestTarget {
    pub target: Target,
    pub releases: Releases,
}

/// The role of the room's pin in a routing decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PinOutcome {
    /// The room was already pinned.
    Found,
    /// A new pin was created.
    Created,
    /// The room was moved because its shard is down or removed.
    Moved,
    /// A page load: the room was looked up but not pinned.
    Previewed,
    /// The request has no room.
    Roomless,
    /// The request has no room and opens a BOSH session. The response contains the session ID for
    /// [`Routing::session_opened`].
    OpensSession,
    /// The request is for a bridge whose shard is unknown. If the shard rejects it, [`Routing::next_bridge_shard`]
    /// names another.
    SearchesBridge,
}

impl PinOutcome {
    fn from_outcome(outcome: PinEffect) -> Self {
        match outcome {
            PinEffect::Found => Self::Found,
            PinEffect::Made => Self::Created,
            PinEffect::Moved { .. } => Self::Moved,
        }
    }

    /// Returns the value used in the access log.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Found => "found",
            Self::Created => "made",
            Self::Moved => "moved",
            Self::Previewed => "page",
            Self::Roomless | Self::OpensSession | Self::SearchesBridge => "none",
        }
    }
}

/// A routed request: its room and the chosen shard, or the service of its route.
#[derive(Clone, Debug)]
pub struct Routed {
    pub room: Option<(RoomKey, RoomName)>,
    pub shard: ShardId,
    pub pin: PinOutcome,
    shards: Arc<ShardSet>,
    /// The Jitsi releases that the request's query parameter and tenant select.
    pub releases: Releases,
    /// The service that receives the request instead of a shard.
    pub service: Option<Arc<Service>>,
    /// The path and query that the service receives, if the route changes them.
    pub target: Option<Box<[u8]>>,
    /// Whether the request was admitted for this shard only, so that a retry must not send it to another.
    pub is_bound: bool,
}

/// The result of a routing decision.
#[derive(Debug)]
pub struct Location {
    key: Option<RoomKey>,
    pub(crate) shard: ShardId,
    pub(crate) pin: PinOutcome,
    shards: Arc<ShardSet>,
}

impl Routed {
    /// Returns the headers to set on the response.
    pub fn response_headers<'a>(&'a self, front: &'a Front) -> &'a [(HeaderName, HeaderValue)] {
        self.service.as_ref().map_or(&front.response_headers, |service| &service.response_headers)
    }

    pub fn new(RequestTarget { target, releases }: RequestTarget, location: Location) -> Self {
        let Location { key, shard, pin, shards } = location;
        let room = match target {
            Target::Room(name) | Target::Page(name) => key.map(|key| (key, name)),
            _ => None,
        };
        Self { room, shard, pin, shards, releases, service: None, target: None, is_bound: false }
    }

    /// Returns the index of the route, if the request goes to a service.
    pub fn route(&self) -> Option<usize> {
        self.service.as_ref().map(|service| service.route)
    }

    /// Returns the shard as it was at the time of the decision.
    pub fn shard(&self) -> Option<&Shard> {
        self.shards.get(self.shard)
    }

    /// Restricts a request without a room to these shards. Returns false if all of them are down.
    pub fn bind_to_one_of(&mut self, names: &[ShardName]) -> bool {
        let named = names.iter().filter_map(|name| self.shards.by_name(name.as_str()));
        let usable: Vec<_> = named.filter(|shard| shard.can_carry_calls()).map(|shard| shard.id).collect();
        if usable.is_empty() {
            return false;
        }

        if !usable.contains(&self.shard) {
            self.shard = usable[rand::random_range(0..usable.len())];
        }
        self.is_bound = true;
        true
    }

    pub fn key(&self) -> Option<RoomKey> {
        self.room.as_ref().map(|(key, _)| *key)
    }
}

impl Routing {
    /// Returns the destination of a request that a route forwards to a service.
    pub fn to_service(&self, service: &Arc<Service>, target: Option<Box<[u8]>>) -> Routed {
        let shards = self.router.shards();
        let releases = Releases::default();
        let service = Some(Arc::clone(service));

        Routed {
            room: None,
            shard: NO_SHARD,
            pin: PinOutcome::Roomless,
            shards,
            releases,
            service,
            target,
            is_bound: false,
        }
    }

    /// Chooses the shard for a request. A known room costs one table lookup.
    ///
    /// # Errors
    /// Fails if no shard can serve the request at the moment.
    pub async fn locate(&self, RequestTarget { target, releases }: &RequestTarget) -> Result<Location, Refusal> {
        let roomless = |shard: Option<ShardId>| Ok((None, shard.ok_or(Refusal::NoShard)?, PinOutcome::Roomless));
        let (key, shard, pin) = match target {
            Target::Room(name) => {
                let key = self.room_key(name);
                let (shard, pin) = self.resolve_and_pin(key, || self.preference(key, name, releases)).await?;
                self.notify_listener(key, name, shard, pin);
                (Some(key), shard, pin)
            }
            Target::Page(name) => {
                let key = self.room_key(name);
                let shard = self.page_shard(key, name, releases).await?;
                if let Some(announcement) = self.record_page(key, shard) {
                    Box::pin(announcement).await;
                }
                (Some(key), shard, PinOutcome::Previewed)
            }
            Target::File(name) => roomless(Some(self.page_shard(self.room_key(name), name, releases).await?))?,
            Target::Session(id) => {
                let key = self.hasher.session(id);
                let (shard, pin) = self.resolve_and_pin(key, || None).await?;

                // Responses count as calls only if they have a room.
                if self.router.shards().get(shard).is_some_and(Shard::only_carries_calls) {
                    self.router.bosh_responded(key, shard, None, self.clock.now());
                }
                (None, shard, pin)
            }
            Target::Bridge(id) => {
                let (shard, pin) = self.bridge_shard(id, releases).ok_or(Refusal::NoShard)?;
                (None, shard, pin)
            }
            Target::Roomless => roomless(self.any_shard(releases))?,
        };

        // Load the shard set after the decision, because another replica may have chosen a shard that this replica has
        // only just discovered.
        let shards = self.router.shards();
        match shards.get(shard) {
            Some(known) if !known.addresses.is_empty() => Ok(Location { key, shard, pin, shards }),
            _ => Err(Refusal::Awaited),
        }
    }

    fn notify_listener(&self, key: RoomKey, name: &RoomName, shard: ShardId, pin: PinOutcome) {
        if let Some(listener) = self.pin_listener.get() {
            listener.used(
                key,
                &self.hasher.keyed_name(name),
                self.router.shards().name(shard),
                pin == PinOutcome::Found,
            );
        }
    }

    /// Returns the placement preference for a room that has no shard yet.
    fn preference(&self, key: RoomKey, name: &RoomName, releases: &Releases) -> Option<Preference> {
        let preference = self.router.preference_for_room(key, name, releases, self.clock.now());

        match self.shard_of_jid_spelling(name) {
            None => preference,
            shard => Some(Preference { shard, ..preference.unwrap_or_default() }),
        }
    }

    /// Returns the shard that serves a room's page and files.
    async fn page_shard(&self, key: RoomKey, name: &RoomName, releases: &Releases) -> Result<ShardId, Refusal> {
        let (shard, pin) = self.preview(key, || self.preference(key, name, releases)).await?;
        if pin != PinOutcome::Previewed {
            self.notify_listener(key, name, shard, pin);
        }
        Ok(shard)
    }

    /// Records the shard that serves a room's page, so that the conference starts there. Returns a future that
    /// announces it to the other replicas, if that is needed.
    fn record_page(&self, key: RoomKey, shard: ShardId) -> Option<impl Future<Output = ()> + use<>> {
        let must_announce = self.router.page_loaded(key, shard, self.clock.now());
        if !must_announce {
            return None;
        }

        let cluster = self.cluster.clone()?;
        let shard = self.router.shards().name(shard)?.clone();
        Some(async move { cluster.page_loaded(key, shard).await })
    }

    /// Pins a BOSH session without a room to the shard that opened it, so that its later requests reach that shard
    /// through any replica.
    pub async fn session_opened(&self, id: &str, shard: ShardId) {
        let name = self.router.shards().name(shard).cloned();
        let on_shard = Preference { shard: name, ..Preference::default() };
        if let Err(refusal) = self.resolve_and_pin(self.hasher.session(id), || Some(on_shard.clone())).await {
            tracing::debug!("cannot pin a BOSH session that has no room name: {refusal}");
        }
    }

    /// Chooses a shard for a request without a room.
    fn any_shard(&self, releases: &Releases) -> Option<ShardId> {
        let preference = self.router.preference(releases.with_page(None).as_ref(), None);
        self.router.any(rand::random(), preference.as_ref())
    }

    /// Returns a room's shard, pinning the room if necessary. `preference` is evaluated only if the local pin cannot be
    /// used.
    async fn resolve_and_pin(
        &self,
        key: RoomKey,
        preference: impl Fn() -> Option<Preference>,
    ) -> Result<(ShardId, PinOutcome), Refusal> {
        if self.decider.is_local()
            && let Some(answer) = self.pin_without_successor(key, &preference).await
        {
            return answer;
        }

        let known = || match self.router.route(key, self.clock.now()) {
            Route::Pinned(shard) => Some((shard, PinOutcome::Found)),
            _ => None,
        };
        if self.decider.is_vacant()
            && let Some(found) = known()
        {
            return Ok(found);
        }

        match Box::pin(self.decider.query(Query::Pin(key), preference())).await {
            Reply::QueryResult(answer) => Ok((self.shard_id(&answer?)?, PinOutcome::Found)),
            Reply::Local => match self.pin_without_successor(key, &preference).await {
                Some(answer) => answer,
                None => self.place_standalone(key, preference().as_ref(), self.clock.now()),
            },
            // Placing the room here could split it, because the new process may already have placed it.
            Reply::TimedOut => known().ok_or(Refusal::Joining),
        }
    }

    /// Returns the shard that a room is on or would be placed on, without pinning a new room.
    ///
    /// If the room's shard is down, the request is handled like any other: it waits for the shard, or the room moves.
    /// Serving the page from another shard without moving the room would be unsafe. The room's shard could recover, and
    /// Jitsi's client disconnects if its page and its session come from different shards.
    async fn preview(
        &self,
        key: RoomKey,
        preference: impl Fn() -> Option<Preference>,
    ) -> Result<(ShardId, PinOutcome), Refusal> {
        if !self.decider.is_local()
            && let Reply::QueryResult(answer) = Box::pin(self.decider.query(Query::Preview(key), preference())).await
        {
            return Ok((self.shard_id(&answer?)?, PinOutcome::Previewed));
        }

        let now = self.clock.now();
        let shard = match self.router.peek(key, now) {
            Route::Pinned(shard) => shard,
            Route::Unknown => self.router.preview(key, now, preference).ok_or(Refusal::NoShard)?,
            Route::Lost(_) | Route::Awaited(_) => return Box::pin(self.resolve_and_pin(key, preference)).await,
        };
        Ok((shard, PinOutcome::Previewed))
    }

    /// Responds to a routing query from an old process that this one has replaced.
    pub async fn handle_query(&self, query: Query, preference: Option<Preference>) -> QueryResult {
        let shard = match query {
            Query::Pin(key) => self.resolve_and_pin(key, || preference.clone()).await?.0,
            Query::Preview(key) => self.preview(key, || preference.clone()).await?.0,
        };
        self.router.shards().name(shard).cloned().ok_or(Refusal::NoShard)
    }

    fn shard_id(&self, shard: &ShardName) -> Result<ShardId, Refusal> {
        self.router.shards().by_name(shard.as_str()).map(|shard| shard.id).ok_or(Refusal::NoShard)
    }

    /// Like [`Self::resolve_and_pin`], alone or with the other replicas. Returns `None` if the successor of an in-place
    /// upgrade has taken over placement.
    async fn pin_without_successor(
        &self,
        key: RoomKey,
        preference: impl Fn() -> Option<Preference>,
    ) -> Option<Result<(ShardId, PinOutcome), Refusal>> {
        let now = self.clock.now();
        match self.router.route(key, now) {
            Route::Pinned(shard) => {
                self.metrics.pins_found.inc();
                return Some(Ok((shard, PinOutcome::Found)));
            }
            Route::Awaited(_) => return Some(Err(Refusal::Awaited)),
            Route::Unknown | Route::Lost(_) => {}
        }

        if let Some(cluster) = &self.cluster {
            // The replica that makes the decision updates the placement metrics.
            let preference = preference();
            let decision = match Box::pin(cluster.place_room(key, preference.clone())).await {
                Ok(decision) => decision,
                // This process left the cluster during a hand-over, before the claim got a response.
                Err(_) if !self.decider.is_local() => return None,
                Err(refusal) => {
                    self.report_refusal(key, refusal);
                    return Some(Err(refusal));
                }
            };

            // The room's owner may not know yet that the shard is down.
            let is_down = self.router.shards().get(decision.shard).is_some_and(|shard| !shard.can_carry_calls());
            if decision.outcome == PinEffect::Found && is_down {
                return Some(Err(Refusal::Awaited));
            }
            return Some(Ok((decision.shard, self.report_decision(key, decision, preference.as_ref()))));
        }

        let _deciding = self.decider.decide()?;
        Some(self.place_standalone(key, preference().as_ref(), now))
    }

    fn place_standalone(
        &self,
        key: RoomKey,
        preference: Option<&Preference>,
        now: Timestamp,
    ) -> Result<(ShardId, PinOutcome), Refusal> {
        let decision =
            self.router.decide(key, now, &[], preference).inspect_err(|refusal| self.report_refusal(key, *refusal))?;
        Ok((decision.shard, self.record_decision(key, decision, preference, &[])))
    }

    fn report_refusal(&self, key: RoomKey, refusal: Refusal) {
        tracing::debug!(room = %key, reason = %refusal, "room not placed");

        if refusal == Refusal::TableFull {
            self.metrics.table_refusals.inc();
        }
    }

    fn record_decision(
        &self,
        key: RoomKey,
        decision: Decision,
        preference: Option<&Preference>,
        tried: &[ShardId],
    ) -> PinOutcome {
        let missed = self.router.missed(decision, preference);
        self.moves.record_decision(key, decision, missed.as_ref(), tried);

        if matches!(decision.outcome, PinEffect::Moved { .. }) {
            self.tunnels.close_room(key, Some(decision.shard));
        }
        self.report_decision(key, decision, preference)
    }

    /// Reports the result of a placement to the replica's own request, whichever replica has decided it.
    fn report_decision(&self, key: RoomKey, decision: Decision, preference: Option<&Preference>) -> PinOutcome {
        if decision.outcome == PinEffect::Found {
            self.metrics.pins_found.inc();
        }

        let pin = PinOutcome::from_outcome(decision.outcome);
        tracing::debug!(room = %key, shard = self.shard_name(decision.shard), pin = pin.as_str(), ?preference, "room placed");
        pin
    }

    /// Returns a shard's name for the log.
    pub(crate) fn shard_name(&self, shard: ShardId) -> Option<String> {
        self.router.shards().name(shard).map(ShardName::to_string)
    }
}
