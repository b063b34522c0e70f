//! Per-shard metrics, with handles that the hot path can use without a label lookup.

use std::{
    marker::PhantomData,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use common::metrics::{counters, gauges, histograms};
use parking_lot::{Mutex, MutexGuard};
use prometheus::{
    Histogram, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry, core::MetricVecBuilder,
};
use proxy_api::shards::LastCheck;
use router_core::{
    registry::{ByKind, ProbeKind},
    shard::{ShardName, ShardState},
};

use super::{
    joining::{JoinFamilies, JoinRecorder},
    labels::{CloseReason, Direction, JoinOutcome, Label, ProbeResult, RequestOutcome, TunnelOutcome},
};
use crate::{clock::Clock, joining::Step};

/// One counter for each value of the label `L`, indexed by that value.
#[derive(Debug)]
pub struct Counters<L> {
    counters: Box<[IntCounter]>,
    label: PhantomData<L>,
}

impl<L: Label> Counters<L> {
    pub fn new(counter: impl Fn(&'static str) -> IntCounter) -> Self {
        Self { counters: L::ALL.iter().map(|label| counter(label.as_str())).collect(), label: PhantomData }
    }

    /// Increments the counter for `label`.
    pub fn inc(&self, label: L) {
        self.get(label).inc();
    }

    /// Adds `n` to the counter for `label`.
    pub fn inc_by(&self, label: L, n: u64) {
        self.get(label).inc_by(n);
    }

    /// Returns the counter for `label`.
    #[must_use]
    pub fn get(&self, label: L) -> &IntCounter {
        &self.counters[label.index()]
    }
}

/// The metrics of one shard. Obtaining them from [`super::Metrics::shard`] is cheap, and a tunnel may keep them for its
/// lifetime.
#[derive(Debug)]
pub struct ShardMetrics {
    /// Requests sent to the shard.
    pub requests: Counters<RequestOutcome>,
    /// Attempts to open a tunnel.
    pub tunnels: Counters<TunnelOutcome>,
    pub joins: Counters<JoinOutcome>,
    pub joining: JoinRecorder,
    /// Participants' XMPP WebSockets that have ended. Not exported.
    pub sessions_ended: AtomicU64,
    /// Those of them that the client closed first. Not exported.
    pub sessions_left: AtomicU64,
    /// XMPP sessions that the shard has resumed. Not exported.
    pub sessions_resumed: AtomicU64,
    /// Open tunnels.
    pub tunnels_open: IntGauge,
    /// Closed tunnels, by reason.
    pub tunnels_closed: Counters<CloseReason>,
    /// Payload relayed, in bytes.
    pub tunnel_bytes: Counters<Direction>,
    /// New rooms pinned to this shard.
    pub pins_made: IntCounter,
    /// Rooms moved to this shard from another.
    pub pins_moved_here: IntCounter,
    /// Rooms moved from this shard to another.
    pub pins_moved_away: IntCounter,
    /// Duration of successful TCP connects.
    pub connect_seconds: Histogram,
    /// Connection slots in use, if `upstream.shard_connections` limits them.
    pub places: IntGauge,
    /// Requests and upgrades that are waiting for a connection slot.
    pub queued: IntGauge,
    response_seconds: Histogram,
    pub(super) pins: IntGauge,
    pub(super) weight: IntGauge,
    pub(super) present: IntGauge,
    pub(super) state: [IntGauge; 3],
    probes: ByKind<Counters<ProbeResult>>,
    recent_status: Mutex<RecentStatus>,
    /// Not exported. See `shards::activity`.
    prosody_responses: AtomicU64,
}

/// A shard's latest state change and health check, for diagnosing a shard that is down.
#[derive(Clone, Debug, Default)]
pub struct RecentStatus {
    /// Time of the last state change, in Unix milliseconds.
    pub since_ms: u64,
    /// The latest health check; `None` before the first.
    pub last_check: Option<LastCheck>,
    pub last_failure: Option<CheckFailure>,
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

    pub fn prosody_responses(&self) -> u64 {
        self.prosody_responses.load(Relaxed)
    }

    /// Records the result and duration of a health check.
    pub(super) fn record_check(&self, probe: ProbeKind, ok: bool, took: Duration) {
        self.probed(probe, if ok { ProbeResult::Ok } else { ProbeResult::Failed });
        let took_ms = (took.as_secs_f64() * 10_000.0).round() / 10.0;
        let check = LastCheck { probe: probe.as_str().into(), ok, took_ms, at_ms: Clock::wall().0 };
        self.lock().last_check = Some(check);
    }

    pub fn record_check_failure(&self, probe: ProbeKind, failure: CheckFailure) {
        // A failed connection to the agent has no effect on the shard's state.
        if probe != ProbeKind::Agent {
            self.lock().last_failure = Some(failure);
        }
    }

    /// Counts the result of a health check.
    pub fn probed(&self, probe: ProbeKind, result: ProbeResult) {
        self.probes[probe as usize].inc(result);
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
    pub(super) fn set_state(&self, state: ShardState, weight: u32, present: bool) {
        for (gauge, each) in self.state.iter().zip(STATES) {
            gauge.set((each == state).into());
        }
        self.weight.set(weight.into());
        self.present.set(present.into());

        let mut status = self.lock();
        if status.state != Some(state) {
            status.state = Some(state);
            status.since_ms = Clock::wall().0;
        }
    }

    /// Counts a request, and records the time until the response head if there was one.
    pub fn request_ended(&self, outcome: RequestOutcome, response_time: Option<Duration>) {
        self.requests.inc(outcome);
        if let Some(time) = response_time {
            self.response_seconds.observe(time.as_secs_f64());
        }
    }

    /// Records the duration of a successful TCP connect.
    pub fn connected_in(&self, took: Duration) {
        self.connect_seconds.observe(took.as_secs_f64());
    }
}

/// The states in the order of [`ShardMetrics::state`].
pub(super) const STATES: [ShardState; 3] = [ShardState::Ready, ShardState::Draining, ShardState::Down];

/// The metric families that have a `shard` label.
pub(super) struct ShardFamilies {
    requests: IntCounterVec,
    tunnels: IntCounterVec,
    joins: IntCounterVec,
    pub(super) joining: JoinFamilies,
    tunnels_open: IntGaugeVec,
    tunnels_closed: IntCounterVec,
    tunnel_bytes: IntCounterVec,
    pins_made: IntCounterVec,
    pins_moved_here: IntCounterVec,
    pins_moved_away: IntCounterVec,
    connect_seconds: HistogramVec,
    response_seconds: HistogramVec,
    places: IntGaugeVec,
    queued: IntGaugeVec,
    pins: IntGaugeVec,
    weight: IntGaugeVec,
    present: IntGaugeVec,
    state: IntGaugeVec,
    probes: IntCounterVec,
}

/// Histogram buckets for connect times, from 100 µs (same host) to 10 s, which exceeds any reasonable
/// `upstream.connect_timeout`.
const CONNECT_BUCKETS: [f64; 10] = [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.01, 0.05, 0.25, 1.0, 10.0];
/// Histogram buckets for response times, from 1 ms to just above the 60 s for which Prosody holds a BOSH request.
const RESPONSE_BUCKETS: [f64; 12] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 2.5, 10.0, 65.0];

impl ShardFamilies {
    pub(super) fn new(to: &Registry) -> Self {
        Self {
            requests: counters(
                to,
                "roompin_requests_total",
                "Requests for the shard, by outcome: the response's status class, or the reason for no response. Each \
                 failed connection attempt also counts, as connect_failed.",
                &["shard", "outcome"],
            ),
            tunnels: counters(
                to,
                "roompin_tunnels_total",
                "Attempts to open a tunnel (WebSocket) to the shard, by outcome.",
                &["shard", "outcome"],
            ),
            joins: counters(
                to,
                "roompin_joins_total",
                "Attempts of clients to open an XMPP session for a room over a WebSocket, by outcome, and refused \
                 WebSockets to bridges.",
                &["shard", "outcome"],
            ),
            joining: JoinFamilies::new(to),
            tunnels_open: gauges(to, "roompin_tunnels_open", "Open tunnels.", &["shard"]),
            tunnels_closed: counters(
                to,
                "roompin_tunnels_closed_total",
                "Closed tunnels, by reason. 'shard' includes a clean close by the client, 'client' is an abort, and \
                 'moved' means that the room has moved.",
                &["shard", "reason"],
            ),
            tunnel_bytes: counters(
                to,
                "roompin_tunnel_bytes_total",
                "Bytes relayed through tunnels.",
                &["shard", "direction"],
            ),
            pins_made: counters(to, "roompin_pins_made_total", "New rooms pinned to the shard.", &["shard"]),
            pins_moved_here: counters(
                to,
                "roompin_pins_moved_total",
                "Rooms moved to this shard, for example by an operator or because their previous shard failed.",
                &["to"],
            ),
            pins_moved_away: counters(
                to,
                "roompin_pins_moved_away_total",
                "Rooms moved away from this shard; their participants had to rejoin. HAProxy calls this a redispatch.",
                &["from"],
            ),
            connect_seconds: histograms(
                to,
                "roompin_connect_seconds",
                "Duration of successful TCP handshakes with the shard.",
                &["shard"],
                &CONNECT_BUCKETS,
            ),
            response_seconds: histograms(
                to,
                "roompin_response_seconds",
                "Time between receiving the request headers and the response headers. BOSH long polls take up to 60 s.",
                &["shard"],
                &RESPONSE_BUCKETS,
            ),
            places: gauges(
                to,
                "roompin_shard_connections",
                "Active requests and tunnels to the shard if upstream.shard_connections is set; otherwise 0.",
                &["shard"],
            ),
            queued: gauges(
                to,
                "roompin_shard_queue",
                "Requests and upgrades waiting for a connection slot (upstream.shard_connections).",
                &["shard"],
            ),
            pins: gauges(to, "roompin_pins", "Rooms currently pinned to the shard.", &["shard"]),
            weight: gauges(
                to,
                "roompin_shard_weight",
                "Share of new rooms relative to the other shards, including agent check adjustments; \
                 a configured weight of 1 is exported as 100.",
                &["shard"],
            ),
            present: gauges(
                to,
                "roompin_shard_present",
                "1 if discovery lists the shard, or 0 if it is kept for another reason, such as the hold-down period, \
                 its calls or a restored pin.",
                &["shard"],
            ),
            state: gauges(
                to,
                "roompin_shard_state",
                "1 for the shard's current state, 0 for the others: ready (accepts new rooms), draining (keeps its \
                 rooms) or down (serves no requests).",
                &["shard", "state"],
            ),
            probes: counters(
                to,
                "roompin_probe_results_total",
                "Health checks of the shard, by kind and result.",
                &["shard", "probe", "result"],
            ),
        }
    }

    /// Creates a shard's handles and initialises its series to zero, so that `rate()` includes the first event.
    pub(super) fn register(&self, shard: &ShardName) -> ShardMetrics {
        let shard = shard.as_str();
        let probe =
            |kind: ProbeKind| Counters::new(|result| self.probes.with_label_values(&[shard, kind.as_str(), result]));

        ShardMetrics {
            requests: Counters::new(|outcome| self.requests.with_label_values(&[shard, outcome])),
            tunnels: Counters::new(|outcome| self.tunnels.with_label_values(&[shard, outcome])),
            joins: Counters::new(|outcome| self.joins.with_label_values(&[shard, outcome])),
            joining: self.joining.register(shard, &Step::OF_SHARD),
            sessions_ended: AtomicU64::new(0),
            sessions_left: AtomicU64::new(0),
            sessions_resumed: AtomicU64::new(0),
            tunnels_open: self.tunnels_open.with_label_values(&[shard]),
            tunnels_closed: Counters::new(|reason| self.tunnels_closed.with_label_values(&[shard, reason])),
            tunnel_bytes: Counters::new(|direction| self.tunnel_bytes.with_label_values(&[shard, direction])),
            pins_made: self.pins_made.with_label_values(&[shard]),
            pins_moved_here: self.pins_moved_here.with_label_values(&[shard]),
            pins_moved_away: self.pins_moved_away.with_label_values(&[shard]),
            connect_seconds: self.connect_seconds.with_label_values(&[shard]),
            response_seconds: self.response_seconds.with_label_values(&[shard]),
            places: self.places.with_label_values(&[shard]),
            queued: self.queued.with_label_values(&[shard]),
            pins: self.pins.with_label_values(&[shard]),
            weight: self.weight.with_label_values(&[shard]),
            present: self.present.with_label_values(&[shard]),
            state: STATES.map(|state| self.state.with_label_values(&[shard, state.as_str()])),
            probes: ProbeKind::ALL.map(probe),
            prosody_responses: AtomicU64::new(0),
            recent_status: Mutex::default(),
        }
    }

    /// Removes all series of a shard. Remaining handles still work but are no longer exported.
    pub(super) fn unregister(&self, shard: &ShardName) {
        let shard = shard.as_str();
        for family in [&self.pins_made, &self.pins_moved_here, &self.pins_moved_away] {
            remove(family, &[shard]);
        }
        for family in [&self.tunnels_open, &self.places, &self.queued, &self.pins, &self.weight, &self.present] {
            remove(family, &[shard]);
        }
        remove(&self.connect_seconds, &[shard]);
        remove(&self.response_seconds, &[shard]);
        self.joining.unregister(shard);

        remove_each::<RequestOutcome>(&self.requests, shard);
        remove_each::<TunnelOutcome>(&self.tunnels, shard);
        remove_each::<JoinOutcome>(&self.joins, shard);
        remove_each::<CloseReason>(&self.tunnels_closed, shard);
        remove_each::<Direction>(&self.tunnel_bytes, shard);

        for state in STATES {
            remove(&self.state, &[shard, state.as_str()]);
        }
        for kind in ProbeKind::ALL {
            for result in ProbeResult::ALL {
                remove(&self.probes, &[shard, kind.as_str(), result.as_str()]);
            }
        }
    }
}

fn remove_each<L: Label>(family: &IntCounterVec, shard: &str) {
    for label in L::ALL {
        remove(family, &[shard, label.as_str()]);
    }
}

/// Removes a series, ignoring the error if it does not exist.
fn remove<B: MetricVecBuilder>(family: &prometheus::core::MetricVec<B>, labels: &[&str]) {
    drop(family.remove_label_values(labels));
}
