//! Metrics for peering with HAProxy.

use common::metrics::{Counters, IntCounter, IntGauge, IntGaugeVec, as_gauge};

use crate::{PeerState, UpdateOutcome};

common::label! {
    /// Reason why a connection to `haproxy.listen` was refused.
    pub(crate) enum HaproxyRefusal {
        /// The peer's address is not in `haproxy.allow`.
        Address = "address",
        /// The peer does not use the peers protocol, or uses an unsupported version.
        Protocol = "protocol",
        /// The peer uses a name that is not configured.
        Name = "name",
    }
}

common::metrics! {
    pub struct PeeringMetrics {
        /// Entries received from HAProxy, by result: new, same (matches the local pin), followed (the room moved to
        /// HAProxy's shard), kept (the local pin was kept), split (HAProxy has two spellings of a room on different
        /// shards), unknown_server, unusable (the key is not a valid room name), full.
        pub(crate) updates: Counters<UpdateOutcome> = "roompin_haproxy_words_total" ["result"],
        /// Entries sent to HAProxy, counted once per peer.
        pub(crate) sent: IntCounter = "roompin_haproxy_told_total",
        /// Room updates not sent to HAProxy because the queue was full. They are sent on a later request.
        pub(crate) dropped: IntCounter = "roompin_haproxy_dropped_total",
        /// Connections to haproxy.listen that were refused, by reason.
        pub(crate) refusals: Counters<HaproxyRefusal> = "roompin_haproxy_refusals_total" ["reason"],
        /// Rooms in HAProxy's stick table that this replica tracks.
        rooms: IntGauge = "roompin_haproxy_rooms",
        /// 1 once a full resync from one HAProxy has completed.
        learned: IntGauge = "roompin_haproxy_learned",
        /// Peers in haproxy.peers, by state: away (not connected), learning (resync in progress), joined.
        peers: IntGaugeVec = "roompin_haproxy_peers" ["state"],
    }
}

impl PeeringMetrics {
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
