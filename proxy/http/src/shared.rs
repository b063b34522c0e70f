//! State shared by all client connections, and the routing helpers built on it.

use std::{sync::Arc, time::Instant};

use arc_swap::{ArcSwap, ArcSwapOption};
use proxy_base::readiness::Readiness;
use proxy_routing::{
    metrics::{RequestOutcome, ShardMetrics},
    routing::{NO_SHARD, PinOutcome, RequestTarget, Routed, Routing, retries::Reconsidered},
    shards::{connect::Connector, probe::FailureReports},
    tunnel_registry::Tunnels,
};
use router_core::{
    room::{RoomName, Target},
    router,
    shard::ShardId,
};

use super::{
    file_cache::FileCache,
    grace,
    http1::refusal::Refusal,
    limits::{Admission, Budgets, Limits, ShardPermit},
    meetings::MeetingHooks,
    pool::Pool,
    settings::Settings,
};
use crate::metrics::HttpMetrics;

/// The proxy's state, shared by all connections of the process.
pub struct ProxyState {
    pub routing: Arc<Routing>,
    pub metrics: Arc<HttpMetrics>,
    pub tunnels: Arc<Tunnels>,
    pub meetings: Arc<dyn MeetingHooks>,
    pub limits: Limits,
    pub budgets: Arc<Budgets>,
    /// Idle connections to shards, and to the servers of routes.
    pub pools: [Pool; 2],
    pub files: FileCache,
    pub connector: Connector,
    /// Reports shards that a request failed to reach, which triggers an early health check.
    pub failure_reports: FailureReports,
    pub settings: ArcSwap<Settings>,
    /// Thumbprint of the ACME account key, with which the proxy responds to HTTP-01 challenges.
    pub acme_thumbprint: ArcSwapOption<String>,
    pub readiness: Readiness,
}

impl ProxyState {
    /// Returns whether a room is in `rooms.banned` or `rooms.banned_file`.
    pub fn is_banned(&self, name: &RoomName) -> bool {
        self.settings.load().banned.matches(|bans| bans.forbid(name))
    }

    /// Routes a request. Waits while the room's shard is in its grace period.
    ///
    /// # Errors
    /// Fails if no shard can take the request, or if the room is banned.
    pub(crate) async fn route(&self, request: RequestTarget) -> Result<Routed, Refusal> {
        if let Target::Room(name) | Target::Page(name) = &request.target
            && self.is_banned(name)
        {
            return Err(Refusal::Banned);
        }

        let started = Instant::now();
        let mut location = self.routing.locate(&request).await;
        self.metrics.decision_seconds.observe(started.elapsed().as_secs_f64());

        if matches!(location, Err(router::Refusal::Awaited)) {
            let settings = self.settings.load_full();
            location = Box::pin(grace::wait_for_shard(&self.routing, &request, &settings)).await;
        }
        Ok(Routed::new(request, location?))
    }

    /// Like [`Self::route`], for a BOSH request without a room. `id` is the session ID, or `None` if the request
    /// creates a session.
    ///
    /// # Errors
    /// Fails if no shard can take the request.
    pub(crate) async fn route_session(&self, request: RequestTarget, id: Option<String>) -> Result<Routed, Refusal> {
        match id {
            Some(id) => self.route(RequestTarget { target: Target::Session(id), ..request }).await,
            None => {
                let mut routed = self.route(request).await?;
                routed.pin = PinOutcome::OpensSession;
                Ok(routed)
            }
        }
    }

    /// Requests a permit for the request's shard. Returns `None` if shards have no limit, or if the request goes to a
    /// service.
    pub(crate) fn request_permit(&self, routed: &Routed) -> Option<Admission> {
        let upstream = &self.settings.load().upstream;
        if routed.service.is_some() {
            return None;
        }

        let limit = upstream.shard_connections?;
        Some(self.limits.shards.enter(routed.shard, limit, upstream.queue, || self.counters(routed)))
    }

    /// Acquires a permit for the request's shard without waiting. Returns `Ok(None)` if shards have no limit.
    pub(crate) fn try_acquire_permit(&self, routed: &Routed) -> Result<Option<ShardPermit>, Refusal> {
        match self.request_permit(routed) {
            None => Ok(None),
            Some(Admission::Granted(permit)) => Ok(Some(permit)),
            Some(Admission::Wait(_) | Admission::Full) => Err(Refusal::QueueFull),
        }
    }

    /// Routes a room's request again, because its shard may have been marked down in the meantime. If the shard
    /// changes, `permit` is replaced with a permit for the new shard.
    ///
    /// # Errors
    /// Fails if the room has moved to a shard that has no free permit, or if the room is no longer pinned to the
    /// request's shard and `Routed::is_bound` forbids another.
    pub(crate) async fn route_again(
        &self,
        routed: &mut Routed,
        permit: &mut Option<ShardPermit>,
    ) -> Result<(), Refusal> {
        let request = match self.routing.reconsider(routed) {
            Reconsidered::Stays => return Ok(()),
            Reconsidered::HasNoShard => return Err(Refusal::Unreachable),
            Reconsidered::NeedsRouting(request) => request,
        };
        // If routing fails at the moment, retry on the previous shard.
        let Ok(rerouted) = self.route(request).await else { return Ok(()) };

        if rerouted.shard != routed.shard {
            *permit = self.try_acquire_permit(&rerouted)?;
        }
        *routed = rerouted;
        Ok(())
    }

    /// Moves a request to the shard that [`Routing::fallback`] selects, with a permit for that shard. A request is never
    /// queued twice: if the other shard has no free permit, the request keeps its current shard and permit.
    ///
    /// # Errors
    /// Fails if the room has moved to a shard that has no free permit, because retrying the old shard would split the
    /// room.
    pub(crate) fn fail_over(
        &self,
        routed: &mut Routed,
        tried: &[ShardId],
        permit: &mut Option<ShardPermit>,
    ) -> Result<(), Refusal> {
        let Some(other) = self.routing.fallback(routed, tried) else { return Ok(()) };
        if other.shard != routed.shard {
            match self.try_acquire_permit(&other) {
                Ok(free) => *permit = free,
                Err(full) if matches!(other.pin, PinOutcome::Created | PinOutcome::Moved) => return Err(full),
                Err(_) => return Ok(()),
            }
        }

        *routed = other;
        Ok(())
    }

    /// Returns the connector for the request's shard or service.
    pub(crate) fn connector_for<'a>(&'a self, routed: &'a Routed) -> &'a Connector {
        routed.service.as_ref().map_or(&self.connector, |service| &service.connector)
    }

    pub(crate) fn pool_for(&self, routed: &Routed) -> &Pool {
        &self.pools[usize::from(routed.service.is_some())]
    }

    /// Triggers an early health check of a shard that has failed. Services have no health checks, and their failures
    /// must not displace reports about shards.
    pub(crate) fn report_failure(&self, shard: ShardId) {
        if shard != NO_SHARD {
            self.failure_reports.report(shard);
        }
    }

    /// Counts the outcome of a request or connection attempt for its shard or route.
    pub(crate) fn count(&self, routed: &Routed, outcome: RequestOutcome) {
        match routed.route() {
            Some(route) => self.metrics.route_request(route, outcome),
            None => self.counters(routed).requests.inc(outcome),
        }
    }

    /// Returns the metrics of the request's shard. For a service, they are placeholders that are not exported.
    pub(crate) fn counters(&self, routed: &Routed) -> Arc<ShardMetrics> {
        self.routing.metrics.shard(routed.shard)
    }
}
