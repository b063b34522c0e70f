//! Moves all rooms off a draining shard at a bounded rate.
//!
//! Each room is unpinned, so that its next request places it by the usual placement rules. The evacuation cannot choose
//! the new shard itself, because those rules depend on the room's name, which the pin table does not store.

mod backpressure;

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use proxy_base::events::{Category, Severity};
use proxy_meetings::shard_module::Modules;
use proxy_routing::{
    replicas::ClusterHandle,
    routing::Routing,
    shards::{
        connect::Connector,
        updates::{ShardUpdates, is_in_service},
    },
};
use rand::seq::SliceRandom;
use router_core::{
    shard::{ShardName, ShardState},
    shard_set::{Fitness, Shard},
};
use serde::{Deserialize, Serialize};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep_until, timeout},
};

use self::backpressure::Backpressure;

/// Participants per second that an evacuation moves by default.
pub(super) const DEFAULT_RATE: u32 = 20;
/// Limits the burst after a delay: an evacuation that has fallen behind its rate makes up for at most this much time.
const MAX_BURST: Duration = Duration::from_millis(100);
/// Delay before each scan for the shard's rooms. It lets the other replicas learn of the drain, and report their latest
/// rooms and tunnels.
const SCAN_DELAY: Duration = Duration::from_secs(2);
/// Time for the tunnels to close after the last room has moved.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(15);
const CANCELLED: &str = "the shard was returned to service";

/// The evacuations of this process.
#[derive(Default)]
pub(super) struct Evacuations {
    states: Mutex<HashMap<ShardName, Evacuation>>,
    connector: Connector,
}

/// An evacuation that is not complete.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Evacuation {
    Running { rate: u32 },
    Stopped { reason: String },
}

impl Evacuations {
    pub(super) fn new(connector: Connector) -> Self {
        Self { connector, ..Self::default() }
    }

    pub(super) fn state(&self, shard: &ShardName) -> Option<Evacuation> {
        self.states.lock().get(shard).cloned()
    }

    /// Returns the rate of the shard's evacuation, if this process runs one.
    pub(super) fn rate(&self, shard: &ShardName) -> Option<u32> {
        match self.state(shard)? {
            Evacuation::Running { rate } => Some(rate),
            Evacuation::Stopped { .. } => None,
        }
    }

    pub(super) fn is_running(&self, shard: &ShardName) -> bool {
        self.rate(shard).is_some()
    }

    pub(super) fn all(&self) -> HashMap<ShardName, Evacuation> {
        let Self { states, connector: _ } = self;
        states.lock().clone()
    }

    /// Takes over an evacuation from the previous process.
    pub(super) fn resume(
        self: &Arc<Self>,
        routing: &Arc<Routing>,
        modules: Arc<Modules>,
        updates: &ShardUpdates,
        shard: ShardName,
        state: Evacuation,
    ) {
        match state {
            Evacuation::Running { rate } => self.start(routing, modules, updates, shard, rate),
            Evacuation::Stopped { .. } => _ = self.states.lock().insert(shard, state),
        }
    }

    /// Starts an evacuation, unless one is in progress.
    pub(super) fn start(
        self: &Arc<Self>,
        routing: &Arc<Routing>,
        modules: Arc<Modules>,
        updates: &ShardUpdates,
        shard: ShardName,
        rate: u32,
    ) {
        let mut states = self.states.lock();
        if matches!(states.get(&shard), Some(Evacuation::Running { .. })) {
            return;
        }
        states.insert(shard.clone(), Evacuation::Running { rate });

        let this = Arc::clone(self);
        let routing = Arc::clone(routing);
        let cancelled = updates.return_to_service(shard.clone());
        tokio::spawn(async move {
            let report = |severity, text: String| {
                tracing::info!(%shard, "{text}");
                routing.events.record(Category::Order, severity, Some(&shard), text);
            };
            report(Severity::Info, format!("evacuating {shard} at up to {rate} participants per second"));

            if let Err(why) = evacuate(&routing, &this.connector, &modules, &shard, rate, cancelled).await {
                this.states.lock().insert(shard.clone(), Evacuation::Stopped { reason: why.into() });
                report(Severity::Warn, format!("the evacuation of {shard} has stopped: {why}"));
            } else {
                this.states.lock().remove(&shard);
                report(Severity::Info, format!("the evacuation of {shard} is complete"));
            }
        });
    }
}

/// Returns whether another replica reports that it is evacuating the shard. A report can be two seconds old, so it does
/// not count for a shard that is in service.
pub(super) fn runs_elsewhere(routing: &Routing, shard: &Shard) -> bool {
    let Some(cluster) = &routing.cluster else { return false };
    !is_in_service(shard) && cluster.reports().is_evacuated_by_peer(&shard.name)
}

/// Returns the number of connected replicas, and the number of their tunnels to the shard.
fn replicas_and_tunnels(routing: &Routing, shard: &ShardName) -> (usize, u32) {
    let own = routing.router.shards().by_name(shard.as_str()).map_or(0, |shard| routing.tunnels.open_on(shard.id));
    let view = routing.cluster.as_ref().map(ClusterHandle::view).unwrap_or_default();
    let tunnels = view.tunnels.get(shard).copied().unwrap_or(0).max(u32::try_from(own).unwrap_or(u32::MAX));
    (view.members.iter().filter(|member| member.link.is_some()).count(), tunnels)
}

/// Fails if the shard's rooms would have nowhere to go.
pub(super) fn check_destination(routing: &Routing, shard: &ShardName) -> Result<(), &'static str> {
    let shards = routing.router.shards();

    // A working meeting must only move to a shard that can start meetings, and whose login is no more doubtful. If the
    // source shard is failing, or the controller is about to delete it, any shard that accepts rooms will do.
    let is_suspect = |shard: &Shard| matches!(shard.fitness, Fitness::Suspect(_));
    let source = shards.by_name(shard.as_str());
    let working = source.filter(|source| source.discovery == ShardState::Ready && source.fitness.allows_meetings());

    let is_suitable = |other: &Shard| match working {
        Some(source) => other.can_start_meetings() && (is_suspect(source) || !is_suspect(other)),
        None => true,
    };
    let mut destinations = shards.destinations(source.map(|source| source.id)).peekable();

    if destinations.peek().is_none() {
        return Err("no other shard accepts new rooms");
    }
    if !destinations.any(is_suitable) {
        return Err("no other shard accepts new rooms and passes the meeting check");
    }
    Ok(())
}

/// Moves the rooms. `cancelled` interrupts only the waits, because a room that has been unpinned must also have its
/// tunnels closed.
async fn evacuate(
    routing: &Routing,
    connector: &Connector,
    modules: &Modules,
    shard: &ShardName,
    rate: u32,
    mut cancelled: oneshot::Receiver<()>,
) -> Result<(), &'static str> {
    let mut max_replicas = replicas_and_tunnels(routing, shard).0;
    let mut backpressure = Backpressure::new(routing, connector);
    let mut next = Instant::now();
    let mut mean_size = None;

    loop {
        if timeout(SCAN_DELAY, &mut cancelled).await.is_ok() {
            return Err(CANCELLED);
        }

        let (replicas, participants) = replicas_and_tunnels(routing, shard);
        max_replicas = max_replicas.max(replicas);

        let mut rooms = Vec::new();
        for group in 0..=u8::MAX {
            routing.router.for_each_pin_of(group, routing.clock.now(), |key, view| {
                rooms.extend((view.pin.shard == *shard).then_some(key));
            });
            tokio::task::yield_now().await;
        }

        if rooms.is_empty() {
            if replicas < max_replicas {
                return Err("a replica was lost, and may still hold calls");
            }
            if participants == 0 {
                return backpressure.wait_for_handshakes().await;
            }
            if next.elapsed() > CLOSE_TIMEOUT {
                return Err("WebSockets to the shard are still open");
            }
            continue;
        }

        // This replica does not know a room's tunnels on other replicas, so the rate limit assumes that every room has
        // at least the mean number of participants.
        let mean_size = *mean_size.get_or_insert(f64::from(participants) / rooms.len() as f64);

        // The meetings that lose most go last, because they may end by themselves meanwhile.
        let fragile = modules.fragile_rooms();
        rooms.shuffle(&mut rand::rng());
        rooms.sort_by_key(|room| fragile.contains(room));

        for room in rooms {
            let turn = async {
                sleep_until(next).await;
                check_destination(routing, shard)?;
                backpressure.ready().await
            };
            tokio::select! {
                biased;
                _ = &mut cancelled => return Err(CANCELLED),
                result = turn => result?,
            }

            let shards = routing.router.shards();
            let source = shards.by_name(shard.as_str()).ok_or("the shard was removed")?;
            if is_in_service(source) {
                return Err(CANCELLED);
            }

            let view = routing.router.lookup(room, routing.clock.now());
            let Some(view) = view.filter(|view| view.pin.shard == *shard) else { continue };
            let size = f64::from(view.tunnels).max(mean_size);

            tracing::debug!(%room, %shard, "evacuating room");
            backpressure.record(room, size);
            routing.unpin(room).await.map_err(|_| "another process has taken over")?;
            // A participant of another replica may already have placed the room again.
            let current = routing.router.get(room, routing.clock.now()).filter(|(pin, ..)| !pin.ended);
            routing.tunnels.close_room(room, current.map(|(_, id, _)| id));

            next = next.max(Instant::now() - MAX_BURST) + Duration::from_secs_f64(size) / rate;
        }
    }
}
