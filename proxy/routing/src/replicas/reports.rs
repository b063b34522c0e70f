//! Status reports that replicas exchange to detect differing configurations and clocks, to agree on the source of each
//! shard, and to show each other's evacuations.

use std::{
    collections::{BTreeMap, HashMap},
    iter::{self, Peekable},
    net::SocketAddr,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use router_core::{
    cluster::ReplicaId,
    registry::{Binding, Bindings},
    shard::ShardName,
    shard_set::{Shard, ShardSet},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};

use super::mesh::{MAX_URGENT_BYTES, MeshEvent, MeshHandle};

/// First byte of a mesh frame that carries a status report. The rest of the frame is the report as JSON.
pub(super) const FRAME_TYPE: u8 = 130;
/// Age at which a peer's report no longer shows that the peer can serve clients. Replicas report once per second.
const REPORT_TTL: Duration = Duration::from_secs(4);
/// Maximum size of a list of shards in a report. A frame has room for two of them, and for the settings.
const MAX_LIST_BYTES: usize = MAX_URGENT_BYTES * 2 / 5;
/// Difference between two replicas' clocks that is tolerated, because a delayed report can cause an apparent difference
/// of this size.
pub const CLOCK_TOLERANCE: Duration = Duration::from_secs(10);

/// A replica's settings and shards, which must be the same on all replicas.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
#[serde(default)]
pub struct Setup {
    /// The values of the compared settings, keyed by the name of the configuration field.
    pub settings: BTreeMap<String, String>,
    pub shard_count: usize,
    /// The shards by name, or `None` if they do not fit into a report.
    pub shards: Option<BTreeMap<String, ShardIdentity>>,
}

/// Identifies the server behind a shard's name, so that replicas can detect that they use one name for different
/// servers.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct ShardIdentity {
    pub address: SocketAddr,
    /// ID of the running instance of the shard module (Roompin's Prosody module), or `None` if it is unknown.
    pub boot: Option<String>,
}

impl Setup {
    pub fn new(settings: BTreeMap<String, String>, set: &ShardSet, boot: impl Fn(&Shard) -> Option<String>) -> Self {
        let listed = || set.iter().filter(|shard| shard.present);
        let identify = |shard: &Shard| {
            Some((shard.name.to_string(), ShardIdentity { address: *shard.addresses.iter().min()?, boot: boot(shard) }))
        };

        let mut shards = listed().filter_map(identify).peekable();
        let fitting = take_fitting(&mut shards);
        Self { settings, shard_count: listed().count(), shards: shards.peek().is_none().then_some(fitting) }
    }
}

/// Takes as many items as fit into a report.
pub(super) fn take_fitting<T: Serialize, C: FromIterator<T>>(items: &mut Peekable<impl Iterator<Item = T>>) -> C {
    let mut bytes = 0;
    let mut fits = |item: &T| {
        let is_first = bytes == 0;
        bytes += serde_json::to_vec(item).map_or(0, |json| json.len());
        is_first || bytes <= MAX_LIST_BYTES
    };
    iter::from_fn(|| items.next_if(&mut fits)).collect()
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct Condition {
    pub(super) has_joined: bool,
    /// Whether the replica is ready and reaches a shard.
    pub can_serve: bool,
    /// Whether the replica cannot reach any shard although another replica can.
    pub is_isolated: bool,
    /// Whether the replica has the pins of all recent rooms. See [`router_core::router::Router::is_complete`].
    #[serde(default)]
    pub has_complete_pins: bool,
}

#[derive(Deserialize, Serialize)]
struct Report {
    time_ms: u64,
    condition: Condition,
    /// The sender's settings and shards. They are included only in the first report after a link is established or they
    /// have changed. `None` means that the previous ones still apply.
    setup: Option<Setup>,
    /// The shards that the sender is evacuating.
    #[serde(default)]
    evacuating: Vec<ShardName>,
    /// The sources of the sender's shards. Like `setup`, they are included only if the receiver may not know them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    bindings: Option<Bindings>,
    /// Whether the next report has further bindings.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_continued: bool,
}

/// The latest report of another replica.
#[derive(Clone, Debug)]
pub struct PeerReport {
    received: Instant,
    pub condition: Condition,
    /// The absolute difference between that replica's clock and the local one, including the report's transit time.
    pub clock_offset: Duration,
    pub setup: Option<Setup>,
    evacuating: Vec<ShardName>,
    bindings: Option<Bindings>,
    /// The first parts of the next bindings.
    partial_bindings: Bindings,
}

impl PeerReport {
    /// Returns the replica's bindings. If it reports none, the addresses of its shards show which sources it uses.
    fn bindings(&self) -> Bindings {
        self.bindings.clone().unwrap_or_else(|| {
            let shards = self.setup.iter().flat_map(|setup| &setup.shards).flatten();
            let binding = |address| Binding { since: Timestamp(0), source: None, address };
            shards.filter_map(|(name, it)| Some((ShardName::new(name).ok()?, binding(it.address)))).collect()
        })
    }
}

/// The reports of all replicas.
#[derive(Debug, Default)]
pub struct Reports(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    own: Option<Setup>,
    bindings: Bindings,
    /// The replicas to which the current values of `own` and `bindings` have been sent.
    informed: Vec<ReplicaId>,
    /// Whether the other replicas' bindings may have changed since they were last taken.
    has_new_bindings: bool,
    /// The shards that this replica is evacuating.
    evacuating: Vec<ShardName>,
    peers: HashMap<ReplicaId, PeerReport>,
}

impl Reports {
    pub fn set_own(&self, setup: &Setup) {
        let mut state = self.0.lock();
        if state.own.as_ref() != Some(setup) {
            state.own = Some(setup.clone());
            state.informed.clear();
        }
    }

    pub fn set_evacuating(&self, shards: Vec<ShardName>) {
        self.0.lock().evacuating = take_fitting(&mut shards.into_iter().peekable());
    }

    pub fn is_evacuated_by_peer(&self, shard: &ShardName) -> bool {
        self.0.lock().peers.values().any(|peer| peer.evacuating.contains(shard))
    }

    pub fn of(&self, replica: ReplicaId) -> Option<PeerReport> {
        self.0.lock().peers.get(&replica).cloned()
    }

    /// Sends this replica's report to all others.
    pub(super) fn send(&self, mesh: &MeshHandle, now: Timestamp, condition: Condition, bindings: Bindings) {
        let mut state = self.0.lock();
        if state.bindings != bindings {
            state.bindings = bindings;
            state.informed.clear();
        }

        let evacuating = state.evacuating.clone();
        for peer in mesh.links().iter().map(|link| link.node.id) {
            let send = |setup, bindings, is_continued| {
                let evacuating = evacuating.clone();
                let report = Report { time_ms: now.0, condition, setup, evacuating, bindings, is_continued };
                mesh.send_json(peer, FRAME_TYPE, &report);
            };

            if state.informed.contains(&peer) {
                send(None, None, false);
                continue;
            }

            let mut rest = state.bindings.clone().into_iter().peekable();
            let mut is_continued = true;
            while is_continued {
                let part = take_fitting(&mut rest);
                is_continued = rest.peek().is_some();
                send(None, Some(part), is_continued);
            }
            send(state.own.clone(), None, false);
            state.informed.push(peer);
        }
    }

    /// Returns the bindings of all other replicas, if they may have changed since the last call.
    pub(super) fn take_bindings(&self) -> Option<Vec<(ShardName, Binding)>> {
        let mut state = self.0.lock();
        let has_changed = std::mem::take(&mut state.has_new_bindings);
        has_changed.then(|| state.peers.values().flat_map(PeerReport::bindings).collect())
    }

    /// Returns the addresses at which the replicas that have joined know a shard.
    pub(super) fn addresses_of(&self, shard: &ShardName) -> Vec<SocketAddr> {
        let state = self.0.lock();
        let joined = state.peers.values().filter(|peer| peer.condition.has_joined);
        joined.filter_map(|peer| Some(peer.bindings.as_ref()?.get(shard)?.address)).collect()
    }

    /// Processes a mesh event. Returns true if it was a status report, which the caller need not handle further.
    pub(super) fn handle(&self, event: &MeshEvent, now: Timestamp) -> bool {
        match event {
            MeshEvent::Frame { from, bytes } if bytes.first() == Some(&FRAME_TYPE) => {
                if let Ok(report) = serde_json::from_slice(&bytes[1..]) {
                    self.store(*from, report, now);
                }
                return true;
            }
            MeshEvent::Up(_) | MeshEvent::Overflowed(_) => self.0.lock().informed.clear(),
            MeshEvent::Down(replica) => {
                let mut state = self.0.lock();
                state.peers.remove(replica);
                state.has_new_bindings = true;
            }
            _ => {}
        }

        false
    }

    fn store(&self, from: ReplicaId, report: Report, now: Timestamp) {
        let Report { time_ms, condition, setup, evacuating, bindings, is_continued } = report;
        let mut state = self.0.lock();

        let known = state.peers.remove(&from).map(|it| (it.setup, it.bindings, it.partial_bindings));
        let (known_setup, known_bindings, mut partial_bindings) = known.unwrap_or_default();
        let is_last_part = bindings.is_some() && !is_continued;
        partial_bindings.extend(bindings.into_iter().flatten());
        state.has_new_bindings |= setup.is_some() || is_last_part;

        let report = PeerReport {
            received: Instant::now(),
            condition,
            clock_offset: Duration::from_millis(time_ms.abs_diff(now.0)),
            setup: setup.or(known_setup),
            evacuating,
            bindings: if is_last_part { Some(std::mem::take(&mut partial_bindings)) } else { known_bindings },
            partial_bindings,
        };
        state.peers.insert(from, report);
    }

    /// Returns whether another replica is ready and reaches a shard.
    pub fn another_can_serve(&self) -> bool {
        self.0.lock().peers.values().any(|peer| peer.condition.can_serve && peer.received.elapsed() < REPORT_TTL)
    }

    /// Returns the smallest difference between the local clock and that of a peer that has finished joining, or `None`
    /// if no such peer has reported.
    pub(super) fn clock_offset(&self) -> Option<Duration> {
        self.0.lock().peers.values().filter(|peer| peer.condition.has_joined).map(|peer| peer.clock_offset).min()
    }
}
