//! Per-shard metrics, with handles that the hot path can use without a label lookup.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use common::metrics::{Counter, Counters, Histogram, IntCounter, IntGauge, Label, Registry, as_gauge, raise};
use parking_lot::{Mutex, MutexGuard};
use proxy_api::shards::LastCheck;
use proxy_base::clock::Clock;
use router_core::{
    registry::{ByKind, ProbeKind},
    router::Router,
    shard::{ShardId, ShardName, ShardState},
    shard_set::ShardSet,
};

use super::{
    health::{CheckStatus, Health, Outages},
    joining::{JoinMetrics, JoinRecorder},
    labels::{CloseReason, Direction, JoinOutcome, ProbeResult, RequestKind, RequestOutcome, TunnelOutcome},
};
use crate::{joining::Step, moves::Cause, participants::ByShard};

/// Histogram buckets for connect times, from 100 µs (same host) to 10 s, which exceeds any reasonable
/// `upstream.connect_timeout`.
const CONNECT_BUCKETS: [f64; 10] = [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.01, 0.05, 0.25, 1.0, 10.0];
/// Histogram buckets for response times, from 1 ms to just above the 60 s for which Prosody holds a BOSH request.
const RESPONSE_BUCKETS: [f64; 12] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 2.5, 10.0, 65.0];
/// Histogram buckets for whole joins, which take about a second on a working site.
const JOIN_BUCKETS: [f64; 12] = [0.1, 0.25, 0.5, 0.75, 1.0, 1.5, 2.0, 3.0, 5.0, 10.0, 20.0, 60.0];
const KINDS: [RequestKind; 3] = [RequestKind::Page, RequestKind::Bosh, RequestKind::WebSocket];
const STATES: [ShardState; 3] = [ShardState::Ready, ShardState::Draining, ShardState::Down];

common::metrics! {
    /// The metrics of one shard. Obtaining them from [`super::Metrics::shard`] is cheap, and a tunnel may keep them for
    /// its lifetime.
    #[derive(Debug)]
    pub struct ShardMetrics in ShardFamilies {
        /// Requests for the shard, by outcome: the response's status class, or the reason for no response. Each failed
        /// connection attempt also counts, as connect_failed.
        pub requests: Counters<RequestOutcome> = "roompin_requests_total" ["shard", "outcome"],
        /// Attempts to open a tunnel (WebSocket) to the shard, by outcome.
        pub tunnels: Counters<TunnelOutcome> = "roompin_tunnels_total" ["shard", "outcome"],
        /// Attempts of clients to open an XMPP session for a room over a WebSocket, by outcome, and refused WebSockets
        /// to bridges.
        pub joins: Counters<JoinOutcome> = "roompin_joins_total" ["shard", "outcome"],
        /// Time from a participant's WebSocket request until it enters the conference. Resumptions are left out, and so
        /// are joins that wait for a host, a password or a moderator.
        pub join_seconds: Histogram = "roompin_join_seconds" ["shard"] buckets JOIN_BUCKETS,
        /// Participants on this replica: WebSockets and BOSH sessions that name a room. The replicas' values add up.
        participants: IntGauge = "roompin_participants" ["shard"],
        /// Time for which participants have been connected through this replica, summed over all of them.
        participant_seconds: Counter = "roompin_participant_seconds_total" ["shard"],
        /// Open tunnels.
        pub tunnels_open: IntGauge = "roompin_tunnels_open" ["shard"],
        /// Closed tunnels, by reason. 'shard' includes a clean close by the client, 'client' is an abort, and 'moved'
        /// means that the room has moved.
        pub tunnels_closed: Counters<CloseReason> = "roompin_tunnels_closed_total" ["shard", "reason"],
        /// Bytes relayed through tunnels.
        pub tunnel_bytes: Counters<Direction> = "roompin_tunnel_bytes_total" ["shard", "direction"],
        /// Bytes in tunnels and in the bodies of requests and responses, including files that the proxy has served from
        /// its copies.
        bytes: Counters<Direction> = "roompin_shard_bytes_total" ["shard", "direction"],
        /// New rooms pinned to the shard.
        pub(super) pins_made: IntCounter = "roompin_pins_made_total" ["shard"],
        /// Rooms moved to this shard, by cause. Only the replica that decides a move counts it.
        pub(super) pins_moved_here: Counters<Cause> = "roompin_pins_moved_total" ["to", "cause"],
        /// Rooms moved away from this shard; their participants had to rejoin. HAProxy calls this a redispatch.
        pub pins_moved_away: IntCounter = "roompin_pins_moved_away_total" ["from"],
        /// Duration of successful TCP handshakes with the shard.
        connect_seconds: Histogram = "roompin_connect_seconds" ["shard"] buckets CONNECT_BUCKETS,
        /// Time between receiving the request headers and the response headers. 'page' includes files, 'websocket' is
        /// the handshake, and 'bosh' includes long polls of up to 60 s.
        response_seconds: [Histogram; 3] =
            "roompin_response_seconds" ["shard", "kind" = KINDS.map(Label::as_str)] buckets RESPONSE_BUCKETS,
        /// Active requests and tunnels to the shard if upstream.shard_connections is set; otherwise 0.
        pub connections: IntGauge = "roompin_shard_connections" ["shard"],
        /// Requests and upgrades waiting for a connection slot (upstream.shard_connections).
        pub queued: IntGauge = "roompin_shard_queue" ["shard"],
        /// Rooms currently pinned to the shard.
        pins: IntGauge = "roompin_pins" ["shard"],
        /// Share of new rooms relative to the other shards, including agent check adjustments; a configured weight of 1
        /// is exported as 100.
        weight: IntGauge = "roompin_shard_weight" ["shard"],
        /// 1 if discovery lists the shard, or 0 if it is kept for another reason, such as the hold-down period, its
        /// calls or a restored pin.
        present: IntGauge = "roompin_shard_present" ["shard"],
        /// 1 for the shard's current state, 0 for the others: ready (accepts new rooms), draining (keeps its rooms) or
        /// down (serves no requests).
        state: [IntGauge; 3] = "roompin_shard_state" ["shard", "state" = STATES.map(ShardState::as_str)],
        /// Health checks of the shard, by kind and result.
        probes: ByKind<Counters<ProbeResult>> =
            "roompin_probe_results_total" ["shard", "probe" = ProbeKind::ALL.map(ProbeKind::as_str), "result"],
    } with {
        pub joining: JoinRecorder,
        /// Participants' XMPP WebSockets that have ended.
        pub sessions_ended: AtomicU64,
        /// Those of them that the client closed first.
        pub sessions_left: AtomicU64,
        /// XMPP sessions that the shard has resumed.
        pub sessions_resumed: AtomicU64,
        /// Bytes in the bodies of requests and responses, by [`Direction`].
        body_bytes: [AtomicU64; 2],
        recent_status: Mutex<RecentStatus>,
        /// See `shards::activity`.
        prosody_responses: AtomicU64,
    }
}

/// A shard's latest state change and health check, for diagnosing a shard that is down.
#[derive(Clone, Debug, Default)]
pub struct RecentStatus {
    /// Time of the last state change, in Unix milliseconds.
    pub since_ms: u64,
    /// The latest health check; `None` before the first.
    pub last_check: Option<LastCheck>,
    pub last_failure: Option<CheckFailure>,
    /// The result and the duration of the latest health check of each kind.
    pub checks: ByKind<Option<(CheckStatus, Duration)>>,
    pub outages: Outages,
    /// Attempts to connect that followed a failed attempt for the same request.
    pub retries: u64,
    state: Option<ShardState>,
}

/// The likely origin of a failed health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckFailure {
    /// The web server is not reached, or does not understand the request.
    Connection,
    /// The web server is at a limit.
    Overload,
    /// The web server gets no response from Prosody.
    Prosody,
    /// The shard refuses the request, or lacks its path.
    Request,
    /// The request has come back to the proxy.
    Loop,
}

impl ShardMetrics {
    /// Records a sign of life of the shard's Prosody.
    pub fn record_prosody_response(&self) {
        self.prosody_responses.fetch_add(1, Relaxed);
    }

    pub(crate) fn prosody_responses(&self) -> u64 {
        self.prosody_responses.load(Relaxed)
    }

    /// Records the result and duration of a health check.
    pub(super) fn record_check(&self, probe: ProbeKind, ok: bool, took: Duration) {
        self.probes[probe as usize].inc(if ok { ProbeResult::Ok } else { ProbeResult::Failed });
        let took_ms = (took.as_secs_f64() * 10_000.0).round() / 10.0;
        let check = LastCheck { probe: probe.as_str().into(), ok, took_ms, at_ms: Clock::wall().0 };
        self.lock().last_check = Some(check);
    }

    pub(crate) fn record_check_status(&self, probe: ProbeKind, status: CheckStatus, took: Duration) {
        self.lock().checks[probe as usize] = Some((status, took));
    }

    /// Counts an attempt to connect that follows a failed one.
    pub fn record_retry(&self) {
        self.lock().retries += 1;
    }

    pub(crate) fn record_check_failure(&self, probe: ProbeKind, failure: CheckFailure) {
        // A failed connection to the agent has no effect on the shard's state.
        if probe != ProbeKind::Agent {
            self.lock().last_failure = Some(failure);
        }
    }

    /// Returns the time of the latest state change and the latest health check.
    pub fn recent_status(&self) -> RecentStatus {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, RecentStatus> {
        self.recent_status.lock()
    }

    /// Sets the gauges for the shard's state, its weight and whether discovery lists it. Records the time if the state
    /// has changed.
    fn set_state(&self, state: ShardState, weight: u32, present: bool) {
        for (gauge, each) in self.state.iter().zip(STATES) {
            gauge.set((each == state).into());
        }
        self.weight.set(weight.into());
        self.present.set(present.into());

        let mut status = self.lock();
        if status.state != Some(state) {
            status.state = Some(state);
            status.since_ms = Clock::wall().0;
            status.outages.observe(state == ShardState::Down, Clock::wall());
        }
    }

    /// Records the time until a response's head arrived.
    pub fn responded_in(&self, kind: RequestKind, took: Duration) {
        self.response_seconds[kind.index()].observe(took.as_secs_f64());
    }

    /// Counts the bytes in the body of a request or response.
    pub fn count_body(&self, direction: Direction, bytes: u64) {
        if bytes > 0 {
            self.body_bytes[direction.index()].fetch_add(bytes, Relaxed);
        }
    }

    /// Records the duration of a successful TCP connect.
    pub fn connected_in(&self, took: Duration) {
        self.connect_seconds.observe(took.as_secs_f64());
    }
}

/// The metrics of all shards.
pub(super) struct Shards {
    families: ShardFamilies,
    joining: JoinMetrics,
    pub(super) tls_joining: JoinRecorder,
    /// Indexed by [`ShardId`].
    known: ArcSwap<Vec<Option<Arc<ShardEntry>>>>,
    /// Placeholder counters for shards that [`Self::sync`] has not seen. They are never exported.
    unknown: Arc<ShardMetrics>,
    /// The times in which no shard was ready. Its lock also serialises [`Self::sync`] and [`Self::sample`].
    outages: Mutex<Outages>,
}

struct ShardEntry {
    name: ShardName,
    metrics: Arc<ShardMetrics>,
}

impl Shards {
    pub(super) fn register(registry: &Registry) -> Self {
        let joining = JoinMetrics::register(registry);
        Self {
            families: ShardFamilies::register(registry),
            tls_joining: joining.recorder("", &[Step::Tls]),
            joining,
            known: ArcSwap::default(),
            unknown: Arc::new(ShardFamilies::register(&Registry::new()).get(&["unknown"])),
            outages: Mutex::default(),
        }
    }

    pub(super) fn get(&self, id: ShardId) -> Arc<ShardMetrics> {
        let shards = self.known.load();
        let known = shards.get(usize::from(id.0)).and_then(Option::as_ref);
        Arc::clone(known.map_or(&self.unknown, |known| &known.metrics))
    }

    pub(super) fn health(&self) -> Health {
        let known = self.known.load();
        let shards = known.iter().flatten().map(|shard| (shard.name.to_string(), shard.metrics.recent_status()));
        Health { shards: shards.collect(), site: *self.outages.lock() }
    }

    pub(super) fn sync(&self, set: &ShardSet) {
        let mut outages = self.outages.lock();
        outages.observe(set.iter().all(|shard| shard.state != ShardState::Ready), Clock::wall());
        let mut known: Vec<Option<Arc<ShardEntry>>> = self.known.load().as_ref().clone();

        for shard in set.iter() {
            let index = usize::from(shard.id.0);
            if known.len() <= index {
                known.resize_with(index + 1, || None);
            }

            // If this shard has reused the ID of a removed shard that still had open tunnels, delete the removed
            // shard's series, unless a shard of that name exists again.
            if let Some(previous) = known[index].take_if(|known| known.name != shard.name)
                && set.by_name(previous.name.as_str()).is_none()
            {
                self.remove(&previous.name);
            }

            let entry = known[index].get_or_insert_with(|| {
                Arc::new(ShardEntry { name: shard.name.clone(), metrics: Arc::new(self.create(&shard.name)) })
            });
            entry.metrics.set_state(shard.state, shard.weight, shard.present);
        }

        let ids = 0_u16..;
        for (id, slot) in ids.map(ShardId).zip(&mut known) {
            if let Some(entry) = slot.as_ref()
                && set.get(id).is_none()
            {
                entry.metrics.set_state(ShardState::Down, 0, false);
                if entry.metrics.tunnels_open.get() <= 0 {
                    self.remove(&entry.name);
                    *slot = None;
                }
            }
        }

        self.known.store(Arc::new(known));
    }

    /// Updates the metrics that are counted elsewhere.
    pub(super) fn sample(&self, router: &Router) {
        // Two scrapes must not raise a counter by the same difference.
        let _guard = self.outages.lock();

        for (id, known) in (0_u16..).map(ShardId).zip(self.known.load().iter()) {
            let Some(ShardEntry { metrics, .. }) = known.as_deref() else { continue };
            metrics.pins.set(router.rooms_on(id).into());

            for &direction in Direction::ALL {
                let in_bodies = metrics.body_bytes[direction.index()].load(Relaxed);
                raise(metrics.bytes.get(direction), metrics.tunnel_bytes.get(direction).get() + in_bodies);
            }
        }
    }

    pub(super) fn record_participants(&self, participants: &ByShard, elapsed: Duration) {
        for known in self.known.load().iter().flatten() {
            let count = participants.get(&known.name).copied().unwrap_or(0);
            known.metrics.participants.set(as_gauge(count));
            known.metrics.participant_seconds.inc_by(count as f64 * elapsed.as_secs_f64());
        }
    }

    /// Creates a shard's series with a value of zero, so that `rate()` includes the first event.
    fn create(&self, shard: &ShardName) -> ShardMetrics {
        let shard = shard.as_str();
        ShardMetrics { joining: self.joining.recorder(shard, &Step::OF_SHARD), ..self.families.get(&[shard]) }
    }

    fn remove(&self, shard: &ShardName) {
        self.families.remove(&[shard.as_str()]);
        self.joining.remove(shard.as_str());
    }
}
