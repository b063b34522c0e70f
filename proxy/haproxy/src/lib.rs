//! Peering with a running HAProxy. This replica joins HAProxy's `peers` section and exchanges room placements through a
//! stick table, so that a room's participants reach the same shard through either proxy. See `docs/migrate-haproxy.md`.
//!
//! HAProxy's doc/peers.txt describes the peers protocol 2.1. The protocol has no leader and no timestamps: the last
//! update wins. The migration guide lists the resulting limits, and [`table`] describes how conflicts are resolved.
//!
//! [`exporter`] gives the metrics the names of HAProxy's. This crate may use `proxy-routing` and the crates below that.
#![allow(missing_docs, reason = "internal crate: as for private items, a comment must add to the name")]

mod connect;
pub mod exporter;
#[cfg(any(fuzzing, test, feature = "testing"))]
pub mod fuzzing;
mod hello;
mod link;
mod message;
pub mod metrics;
mod servers;
mod session;
mod spelling;
mod table;
mod task;
mod wire;

use std::{sync::Arc, time::Duration};

use dashmap::DashMap;
use proxy_api::haproxy::{PeerState, PeeringView};
use proxy_base::clock::Clock;
use proxy_config::{Haproxy, HaproxyKey};
use proxy_routing::{moves::Moves, replicas::ClusterHandle, routing::PinListener};
use router_core::{
    pin::DeciderId,
    room::{KeyHasher, RoomKey, RoomName},
    router::Router,
    shard::ShardName,
    time::Timestamp,
};
use tokio::{
    net::TcpListener,
    sync::{mpsc, watch},
};

use self::metrics::PeeringMetrics;
pub(crate) use crate::table::UpdateOutcome;

/// Capacity of the queue that notifies the peering task of routed requests, which may have to be reported to HAProxy.
/// When the queue is full, notifications are dropped and counted.
const MAX_QUEUED_USES: usize = 4_096;

/// Configuration and shared handles for peering with HAProxy.
pub struct HaproxyParts {
    pub config: Haproxy,
    pub router: Arc<Router>,
    pub hasher: KeyHasher,
    pub decider: DeciderId,
    pub clock: Clock,
    pub peering_metrics: Arc<PeeringMetrics>,
    pub moves: Moves,
    pub cluster: Option<ClusterHandle>,
}

/// Notification that a request for a room was routed to a shard.
#[derive(Debug)]
struct RoomUse {
    key: RoomKey,
    name: RoomName,
    shard: ShardName,
}

/// Cloneable handle to the HAProxy peering task.
#[derive(Clone)]
pub struct HaproxyHandle {
    key_format: HaproxyKey,
    known: Arc<DashMap<RoomKey, ()>>,
    uses: mpsc::Sender<RoomUse>,
    view: watch::Receiver<Arc<PeeringView>>,
    peering_metrics: Arc<PeeringMetrics>,
}

impl HaproxyHandle {
    /// Returns the peering status, which is at most one second old.
    pub fn view(&self) -> Arc<PeeringView> {
        Arc::clone(&self.view.borrow())
    }

    /// Resolves once a full resync from one HAProxy has completed.
    pub async fn learned(&self) {
        let mut view = self.view.clone();
        let _ = view.wait_for(|view| view.learned).await;
    }
}

impl PinListener for HaproxyHandle {
    /// Costs a single map lookup for a room that HAProxy already knows.
    fn used(&self, key: RoomKey, name: &RoomName, shard: Option<&ShardName>, already_pinned: bool) {
        if already_pinned && self.known.contains_key(&key) {
            return;
        }
        if self.key_format == HaproxyKey::Room && !name.tenant().is_empty() {
            // HAProxy's keys do not include the tenant, so this room has no key of its own.
            return;
        }

        let Some(shard) = shard.cloned() else { return };
        if self.uses.try_send(RoomUse { key, name: name.clone(), shard }).is_err() {
            self.peering_metrics.dropped.inc();
        }
    }
}

/// Starts accepting and dialling peers. Call this after the shards are known, or HAProxy's servers cannot be mapped to
/// shards.
pub fn start(parts: HaproxyParts, listener: TcpListener) -> HaproxyHandle {
    let (uses, inbox) = mpsc::channel(MAX_QUEUED_USES);
    let known = Arc::new(DashMap::new());
    let key_format = parts.config.key;
    let peering_metrics = Arc::clone(&parts.peering_metrics);

    let view = task::start(parts, listener, Arc::clone(&known), inbox);
    HaproxyHandle { key_format, known, uses, view, peering_metrics }
}

/// Converts a timestamp to Unix milliseconds for a [`PeeringView`].
fn unix_millis(at: Timestamp) -> u64 {
    at.0
}

/// Maximum time that startup waits for HAProxy's stick table.
pub const INITIAL_RESYNC_TIMEOUT: Duration = Duration::from_secs(5);
