//! Holds an evacuation back until the participants that it has moved have arrived on their new shards.

use std::time::Duration;

use futures_util::future::join_all;
use http::Method;
use proxy_routing::{
    routing::Routing,
    shards::{
        connect::Connector,
        http::{Connection, Request},
    },
    tunnel_registry::arrivals::Watch,
};
use router_core::{room::RoomKey, shard_set::Shard};
use tokio::time::{Instant, sleep, timeout};

/// Maximum number of participants, per destination shard, who have been disconnected but have not reconnected yet. It
/// is well below Prosody's listen backlog of 128.
const MAX_IN_TRANSIT: f64 = 40.0;
/// Time for which the participants of a moved room count as in transit. A client that rejoins automatically sends its
/// first request within this time. Other clients may take much longer, or never return.
const RETURN_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for which the WebSocket handshakes of a moved room are watched. It covers the up to 30 s after which a
/// disconnected client reloads its page.
const WATCH_TTL: Duration = Duration::from_secs(40);
/// Interval between checks of the destination shards. Between two checks, rooms move until the allowance is used up.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// Time after which an evacuation that makes no progress stops.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

struct MovedRoom<'a> {
    watch: Watch<'a>,
    participants: f64,
    moved_at: Instant,
}

pub(super) struct Backpressure<'a> {
    routing: &'a Routing,
    connector: &'a Connector,
    moved: Vec<MovedRoom<'a>>,
    /// Participants that may still be moved before the next check.
    allowance: f64,
    next_check: Instant,
}

impl<'a> Backpressure<'a> {
    pub(super) fn new(routing: &'a Routing, connector: &'a Connector) -> Self {
        Self { routing, connector, moved: Vec::new(), allowance: 0.0, next_check: Instant::now() }
    }

    /// Records a room that is about to move.
    pub(super) fn record(&mut self, room: RoomKey, participants: f64) {
        if participants > 0.0 {
            let watch = self.routing.tunnels.arrivals.watch(room);
            self.moved.push(MovedRoom { watch, participants, moved_at: Instant::now() });
            self.allowance -= participants;
        }
    }

    /// Waits until another room may move.
    pub(super) async fn ready(&mut self) -> Result<(), &'static str> {
        if self.allowance > 0.0 && Instant::now() < self.next_check {
            return Ok(());
        }

        let allowance = timeout(STALL_TIMEOUT, self.wait_for_allowance()).await;
        self.allowance = allowance.map_err(|_| "another shard has not responded for a minute")??;
        self.next_check = Instant::now() + CHECK_INTERVAL;

        Ok(())
    }

    async fn wait_for_allowance(&mut self) -> Result<f64, &'static str> {
        loop {
            self.moved.retain(|room| room.moved_at.elapsed() < WATCH_TTL);

            let shards = self.routing.router.shards();
            let destinations: Vec<_> = shards.destinations(None).collect();
            let allowance = MAX_IN_TRANSIT * destinations.len() as f64 - self.participants_in_transit();

            // Wait for pending handshakes last, because more of them can start during `destinations_respond`.
            if allowance > 0.0 && self.destinations_respond(&destinations).await? {
                self.wait_for_handshakes().await?;
                return Ok(allowance);
            }

            sleep(POLL_INTERVAL).await;
        }
    }

    /// Counts the participants of the rooms that have just moved, and that no replica has placed again yet.
    fn participants_in_transit(&self) -> f64 {
        let now = self.routing.clock.now();
        let recent = self.moved.iter().filter(|room| room.moved_at.elapsed() < RETURN_TIMEOUT);
        let unplaced = recent.filter(|room| self.routing.router.lookup(room.watch.room, now).is_none());

        unplaced.map(|room| room.participants).sum()
    }

    pub(super) async fn wait_for_handshakes(&self) -> Result<(), &'static str> {
        for room in &self.moved {
            while room.watch.has_pending_handshake() && room.moved_at.elapsed() < WATCH_TTL {
                sleep(POLL_INTERVAL).await;
            }

            if room.watch.has_failed_handshake() {
                return Err("a participant could not connect to the room's new shard");
            }
        }

        Ok(())
    }

    /// Sends a request to each destination's Prosody, and returns whether all that are reachable respond. The request
    /// queues behind the participants who arrive through other replicas, so their load slows the evacuation too. It
    /// also reveals a failure seconds before the health checks do.
    async fn destinations_respond(&self, destinations: &[&Shard]) -> Result<bool, &'static str> {
        let request = async |shard: &Shard| {
            let connector = self.connector;
            let stream = connector.connect_any(&shard.addresses, Duration::MAX).await.ok()?;
            let request =
                Request::new(Method::GET, &connector.bosh_path(), connector.site().as_deref(), shard.name.as_str());
            Some(Connection::new(stream).send(&request).await.map(|response| response.status))
        };
        let results = join_all(destinations.iter().map(|shard| timeout(RESPONSE_TIMEOUT, request(shard)))).await;

        // One reachable destination is enough, because a new room that cannot connect to its shard falls back to
        // another.
        if results.iter().all(|result| matches!(result, Ok(None))) {
            return Err("this proxy cannot connect to another shard");
        }

        Ok(!results.iter().any(|result| matches!(result, Err(_) | Ok(Some(Err(_) | Ok(502..=504))))))
    }
}
