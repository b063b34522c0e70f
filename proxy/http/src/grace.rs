//! Delays requests while their room's shard is expected to recover.
//!
//! After a failed attempt, Jitsi's client waits 3 to 9 s before it tries again. A request that waits in the proxy
//! instead reaches the shard as soon as it recovers, or the room's new shard as soon as the room moves.

use std::time::Duration;

use common::metrics::GaugeGuard;
use proxy_routing::routing::{Location, RequestTarget, Routing};
use router_core::{
    room::{RoomKey, Target},
    router::{Refusal, Route},
    shard::ShardState,
};
use tokio::time::{Instant, sleep};

use super::settings::Settings;

pub const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Time for which a participant waits for its shard to restart if the room has nowhere else to go. It is enough for a
/// reboot, and less than the two minutes for which the shard module keeps a seat.
pub const RESTART_TIMEOUT: Duration = Duration::from_secs(100);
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

/// Waits until the room has a shard, for up to [`RESTART_TIMEOUT`] after `started`. This is for a client that resumes
/// its session, because it reloads after three refusals although its call may still work.
pub(super) async fn wait_for_restart(routing: &Routing, room: RoomKey, started: std::time::Instant) {
    let has_shard = || match routing.router.peek(room, routing.clock.now()) {
        Route::Pinned(_) => true,
        Route::Awaited(_) => false,
        Route::Lost(_) | Route::Unknown => routing.router.any(0, None).is_some(),
    };
    let _waiting = GaugeGuard::new(&routing.metrics.requests_waiting);

    // After a hand-over, this process's view is out of date.
    while !has_shard() && routing.decider.is_local() && started.elapsed() < RESTART_TIMEOUT {
        sleep(POLL_INTERVAL).await;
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
    let Some(Route::Awaited(shard)) = room_of(routing, request).map(|room| routing.router.peek(room, now)) else {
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
