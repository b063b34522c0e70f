//! Status reports that replicas exchange to detect differing configurations and clocks.

use std::{
    collections::{BTreeMap, HashMap},
    net::SocketAddr,
    time::{Duration, Instant},
};

use bytes::Bytes;
use parking_lot::Mutex;
use router_core::{
    cluster::{Lane, ReplicaId},
    shard_set::{Shard, ShardSet},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::mesh::{MeshEvent, MeshHandle};

/// First protocol version with these messages.
const VERSION: u16 = 6;
/// The first byte of a frame, which is followed by the report as JSON.
const FRAME_TYPE: u8 = 130;
/// Each replica reports once per second.
const REPORT_TTL: Duration = Duration::from_secs(4);
/// More shards might not fit into a frame, and are only counted.
const MAX_LISTED_SHARDS: usize = 256;
/// A smaller difference between two clocks may be a delay of the report.
pub(crate) const CLOCK_TOLERANCE: Duration = Duration::from_secs(10);

/// The facts on which all replicas must agree.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
#[serde(default)]
pub(crate) struct Setup {
    /// Values by the name of their field in the configuration.
    pub(crate) settings: BTreeMap<String, String>,
    pub(crate) shard_count: usize,
    /// `None` if there are too many.
    pub(crate) shards: Option<BTreeMap<String, ShardIdentity>>,
}

/// The server that a replica means by a shard's name.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(crate) struct ShardIdentity {
    pub(crate) address: SocketAddr,
    /// Identifies the run of the shard module.
    pub(crate) boot: Option<String>,
}

impl Setup {
    pub(crate) fn new(
        settings: BTreeMap<String, String>,
        set: &ShardSet,
        boot: impl Fn(&Shard) -> Option<String>,
    ) -> Self {
        let listed = || set.iter().filter(|shard| shard.present);
        let identify = |shard: &Shard| {
            Some((shard.name.to_string(), ShardIdentity { address: *shard.addresses.iter().min()?, boot: boot(shard) }))
        };

        let shard_count = listed().count();
        let shards = (shard_count <= MAX_LISTED_SHARDS).then(|| listed().filter_map(identify).collect());
        Self { settings, shard_count, shards }
    }
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) struct Condition {
    pub(super) has_joined: bool,
    /// Whether the replica is ready and reaches a shard.
    pub(super) can_serve: bool,
    /// Whether it reaches no shard, although another replica does.
    pub(crate) is_isolated: bool,
    /// See [`router_core::router::Router::is_complete`].
    #[serde(default)]
    pub(crate) has_complete_pins: bool,
}

#[derive(Deserialize, Serialize)]
struct Report {
    time_ms: u64,
    condition: Condition,
    /// Sent on a new link, and whenever it changes.
    setup: Option<Setup>,
}

/// The latest report of another replica.
#[derive(Clone, Debug)]
pub(crate) struct PeerReport {
    received: Instant,
    pub(crate) condition: Condition,
    /// The difference between its clock and ours.
    pub(crate) clock_offset: Duration,
    pub(crate) setup: Option<Setup>,
}

/// The reports of all replicas.
#[derive(Debug, Default)]
pub(crate) struct Reports(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    own: Option<Setup>,
    /// The replicas that have received `own`.
    informed: Vec<ReplicaId>,
    peers: HashMap<ReplicaId, PeerReport>,
}

impl Reports {
    pub(crate) fn set_own(&self, setup: &Setup) {
        let mut state = self.0.lock();
        if state.own.as_ref() != Some(setup) {
            state.own = Some(setup.clone());
            state.informed.clear();
        }
    }

    pub(crate) fn of(&self, replica: ReplicaId) -> Option<PeerReport> {
        self.0.lock().peers.get(&replica).cloned()
    }

    /// Sends this replica's report to all others.
    pub(super) fn send(&self, mesh: &MeshHandle, now: Timestamp, condition: Condition) {
        let mut state = self.0.lock();

        for peer in mesh.links().iter().filter(|link| link.version >= VERSION).map(|link| link.node.id) {
            let setup = state.own.as_ref().filter(|_| !state.informed.contains(&peer)).cloned();
            state.informed.extend(setup.is_some().then_some(peer));

            let Ok(json) = serde_json::to_vec(&Report { time_ms: now.0, condition, setup }) else {
                continue;
            };
            let _ = mesh.send(peer, Lane::Urgent, Bytes::from([&[FRAME_TYPE], &json[..]].concat()));
        }
    }

    /// Processes an event. Returns true if it is a message of this module.
    pub(super) fn handle(&self, event: &MeshEvent, now: Timestamp) -> bool {
        match event {
            MeshEvent::Frame { from, bytes } if bytes.first() == Some(&FRAME_TYPE) => {
                if let Ok(report) = serde_json::from_slice(&bytes[1..]) {
                    self.store(*from, report, now);
                }
                return true;
            }
            MeshEvent::Up(_) | MeshEvent::Overflowed(_) => self.0.lock().informed.clear(),
            MeshEvent::Down(replica) => drop(self.0.lock().peers.remove(replica)),
            _ => {}
        }

        false
    }

    fn store(&self, from: ReplicaId, report: Report, now: Timestamp) {
        let Report { time_ms, condition, setup } = report;
        let mut state = self.0.lock();

        let setup = setup.or_else(|| state.peers.remove(&from)?.setup);
        let clock_offset = Duration::from_millis(time_ms.abs_diff(now.0));
        state.peers.insert(from, PeerReport { received: Instant::now(), condition, clock_offset, setup });
    }

    /// Returns whether another replica is ready and reaches a shard.
    pub(super) fn another_can_serve(&self) -> bool {
        self.0.lock().peers.values().any(|peer| peer.condition.can_serve && peer.received.elapsed() < REPORT_TTL)
    }

    /// Returns the smallest difference from the clock of a replica that has the pin table.
    pub(super) fn clock_offset(&self) -> Option<Duration> {
        self.0.lock().peers.values().filter(|peer| peer.condition.has_joined).map(|peer| peer.clock_offset).min()
    }
}
