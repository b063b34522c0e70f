//! Delays requests while their room's shard is expected to recover.
//!
//! After a failed attempt, Jitsi's client waits 3 to 9 s before it tries again. A request that waits in the proxy
//! instead reaches the shard as soon as it recovers, or the room's new shard as soon as the room moves.

use std::time::Duration;

use router_core::{
    room::{RoomKey, Target},
    router::{Refusal, Route},
    shard::ShardState,
};
use tokio::time::{Instant, sleep};

use super::settings::Settings;
use crate::{
    metrics::GaugeGuard,
    routing::{Location, RequestTarget, Routing},
};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Additional time that a request waits after the shard's grace period, because that period starts slightly later on
/// other replicas.
const EXTRA_DELAY: Duration = Duration::from_secs(1);

/// Repeats the routing decision until the shard has recovered, the room has moved, or the grace period has passed.
pub(super) async fn wait_for_shard(
    routing: &Routing,
    target: &RequestTarget,
    settings: &Settings,
) -> Result<Location, Refusal> {
    let gauge = &routing.metrics.requests_waiting;
    // Limit the number of waiting requests separately. The connection limit alone does not bound it, because an HTTP/2
    // request can outlive its connection.
    let full = usize::try_from(gauge.get()).is_ok_and(|waiting| waiting >= settings.front.max_connections);
    if full || (settings.grace.is_zero() && !is_contested(routing, target)) {
        return Err(Refusal::Awaited);
    }

    let _waiting = GaugeGuard::new(gauge);
    let mut deadline = Instant::now() + settings.grace + EXTRA_DELAY;
    tracing::debug!(room = room_of(routing, target).map(tracing::field::display), "request waits for its room's shard");

    loop {
        sleep(POLL_INTERVAL).await;
        if is_recovering(routing, target) {
            deadline = deadline.max(Instant::now() + EXTRA_DELAY);
        }

        match routing.locate(target).await {
            Err(Refusal::Awaited) if Instant::now() < deadline || is_contested(routing, target) => {}
            location => return location,
        }
    }
}

/// Returns whether the replicas are still choosing the room's shard, which takes about a second at most.
fn is_contested(routing: &Routing, request: &RequestTarget) -> bool {
    room_of(routing, request).is_some_and(|room| routing.router.is_contested(room, routing.clock.now()))
}

/// Returns whether the room waits for a shard that is down. After an outage of all shards, it does so for longer than
/// the grace period.
fn is_recovering(routing: &Routing, request: &RequestTarget) -> bool {
    let now = routing.clock.now();
    let Some(Route::Awaited(shard)) = room_of(routing, request).map(|room| routing.router.look(room, now)) else {
        return false;
    };

    routing.router.shards().get(shard).is_some_and(|shard| {
        shard.health == ShardState::Down && shard.state == ShardState::Down && shard.keeps_rooms(now)
    })
}

fn room_of(routing: &Routing, request: &RequestTarget) -> Option<RoomKey> {
    match &request.target {
        Target::Room(name) | Target::Page(name) | Target::File(name) => Some(routing.room_key(name)),
        _ => None,
    }
}
