//! Metrics for peering with HAProxy.

use common::metrics::{counter, counters, gauge, gauges};
use prometheus::{IntCounter, IntGauge, IntGaugeVec, Registry};
use proxy_base::metrics::{Counters, HaproxyRefusal, HaproxyUpdateOutcome, as_gauge};

use crate::{PeerState, UpdateOutcome};

/// The `roompin_haproxy_*` metrics.
pub struct PeeringMetrics {
    updates: Counters<HaproxyUpdateOutcome>,
    /// Entries sent to HAProxy, counted once per peer.
    pub(crate) sent: IntCounter,
    /// Notifications of a local request for a room that were dropped because the peering task's queue was full.
    pub(crate) dropped: IntCounter,
    /// Inbound connections that were rejected.
    pub(crate) refusals: Counters<HaproxyRefusal>,
    rooms: IntGauge,
    learned: IntGauge,
    peers: IntGaugeVec,
}

impl PeeringMetrics {
    pub fn new(to: &Registry) -> Self {
        let updates = counters(
            to,
            "roompin_haproxy_words_total",
            "Entries received from HAProxy, by result: new, same (matches the local pin), followed (the room moved to \
             HAProxy's shard), kept (the local pin was kept), split (HAProxy has two spellings of a room on different \
             shards), unknown_server, unusable (the key is not a valid room name), full.",
            &["result"],
        );
        let refusals = counters(
            to,
            "roompin_haproxy_refusals_total",
            "Connections to haproxy.listen that were refused, by reason.",
            &["reason"],
        );

        Self {
            updates: Counters::new(|result| updates.with_label_values(&[result])),
            sent: counter(to, "roompin_haproxy_told_total", "Entries sent to HAProxy, counted once per peer."),
            dropped: counter(
                to,
                "roompin_haproxy_dropped_total",
                "Room updates not sent to HAProxy because the queue was full. They are sent on a later request.",
            ),
            refusals: Counters::new(|reason| refusals.with_label_values(&[reason])),
            rooms: gauge(to, "roompin_haproxy_rooms", "Rooms in HAProxy's stick table that this replica tracks."),
            learned: gauge(to, "roompin_haproxy_learned", "1 once a full resync from one HAProxy has completed."),
            peers: gauges(
                to,
                "roompin_haproxy_peers",
                "Peers in haproxy.peers, by state: away (not connected), learning (resync in progress), joined.",
                &["state"],
            ),
        }
    }

    /// Counts a received entry by its outcome.
    pub(crate) fn count_update(&self, outcome: UpdateOutcome) {
        self.updates.inc(match outcome {
            UpdateOutcome::New => HaproxyUpdateOutcome::New,
            UpdateOutcome::Same => HaproxyUpdateOutcome::Same,
            UpdateOutcome::Followed => HaproxyUpdateOutcome::Followed,
            UpdateOutcome::Kept => HaproxyUpdateOutcome::Kept,
            UpdateOutcome::Split => HaproxyUpdateOutcome::Split,
            UpdateOutcome::UnknownServer => HaproxyUpdateOutcome::UnknownServer,
            UpdateOutcome::Unusable => HaproxyUpdateOutcome::Unusable,
            UpdateOutcome::Full => HaproxyUpdateOutcome::Full,
        });
    }

    /// Updates the gauges from the current peering status.
    pub(crate) fn set_status(&self, rooms: usize, learned: bool, peers: &(impl Iterator<Item = PeerState> + Clone)) {
        self.rooms.set(as_gauge(rooms));
        self.learned.set(learned.into());

        let states = [(PeerState::Away, "away"), (PeerState::Learning, "learning"), (PeerState::Joined, "joined")];
        for (state, name) in states {
            let count = peers.clone().filter(|peer| *peer == state).count();
            self.peers.with_label_values(&[name]).set(as_gauge(count));
        }
    }
}
