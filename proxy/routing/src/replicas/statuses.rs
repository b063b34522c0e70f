//! Exchanges the replicas' findings, so that each replica can show the problems of the whole site.
//!
//! The messages have the frame type of status reports, because a replica skips a report that it cannot read.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use router_core::cluster::{Lane, ReplicaId};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::Notify;

use super::{ClusterHandle, mesh::MeshEvent, reports::FRAME_TYPE};

/// Age at which a replica's status is discarded. Replicas send theirs once per second.
const STATUS_TTL: Duration = Duration::from_secs(10);
/// Time without a status after which nobody waits for a replica's next one.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Deserialize, Serialize)]
enum Message {
    /// The sender's status, and the time since the start of its latest finished refresh.
    Status(Value, Option<Duration>),
    /// Asks the receiver to repeat its checks, and then to send its status.
    Refresh,
}

#[derive(Debug)]
struct Received {
    status: Value,
    time: Instant,
    refreshed: Option<Instant>,
}

#[derive(Debug, Default)]
pub(super) struct Statuses {
    peers: Mutex<HashMap<ReplicaId, Received>>,
    arrived: Notify,
    refresh_requested: Notify,
}

impl ClusterHandle {
    /// Sends this replica's status to all others. `refreshed` is the start of its latest finished refresh.
    pub fn publish_status(&self, status: Value, refreshed: Option<Instant>) {
        self.broadcast(&Message::Status(status, refreshed.map(|time| time.elapsed())));
    }

    /// Returns the latest status of each other replica.
    pub fn peer_statuses(&self) -> Vec<Value> {
        let mut peers = self.statuses.peers.lock();
        peers.retain(|_, peer| peer.time.elapsed() < STATUS_TTL);
        peers.values().map(|peer| peer.status.clone()).collect()
    }

    /// Asks the other replicas to repeat their checks, and waits for those that keep sending their status.
    pub async fn refresh_peers(&self) {
        let requested = Some(Instant::now());
        self.broadcast(&Message::Refresh);

        loop {
            let arrived = self.statuses.arrived.notified();
            let Some(last_received) = self.statuses.last_received_without_refresh(requested) else { return };
            let _ = tokio::time::timeout_at((last_received + SILENCE_TIMEOUT).into(), arrived).await;
        }
    }

    /// Waits until another replica calls [`Self::refresh_peers`].
    pub async fn refresh_requested(&self) {
        self.statuses.refresh_requested.notified().await;
    }

    fn broadcast(&self, message: &Message) {
        let (Some(mesh), Ok(json)) = (self.mesh(), serde_json::to_vec(message)) else { return };
        let frame = bytes::Bytes::from([&[FRAME_TYPE], &json[..]].concat());

        for link in &mesh.links() {
            let _ = mesh.send(link.node.id, Lane::Urgent, frame.clone());
        }
    }
}

impl Statuses {
    /// Returns the time of the latest status from a responsive replica that has not refreshed since `requested`.
    fn last_received_without_refresh(&self, requested: Option<Instant>) -> Option<Instant> {
        let peers = self.peers.lock();
        let awaited = peers.values().filter(|peer| peer.refreshed < requested && peer.time.elapsed() < SILENCE_TIMEOUT);
        awaited.map(|peer| peer.time).max()
    }

    /// Processes a mesh event. Returns true if it was one of these messages, which the caller need not handle further.
    pub(super) fn handle(&self, event: &MeshEvent) -> bool {
        if let MeshEvent::Down(replica) = event {
            self.peers.lock().remove(replica);
        }

        let MeshEvent::Frame { from, bytes } = event else { return false };
        let Some(Ok(message)) = bytes.strip_prefix(&[FRAME_TYPE]).map(serde_json::from_slice) else { return false };

        match message {
            Message::Refresh => self.refresh_requested.notify_one(),
            Message::Status(status, age) => {
                let time = Instant::now();
                let refreshed = age.and_then(|age| time.checked_sub(age));

                self.peers.lock().insert(*from, Received { status, time, refreshed });
                self.arrived.notify_waiters();
            }
        }
        true
    }
}
