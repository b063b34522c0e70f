//! The media router's `roompin_media_*` metrics, and the same data for the admin API.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
};

use arc_swap::ArcSwapOption;
use common::metrics::{Counters, IntCounter, IntGauge, Label, as_gauge};
use proxy_api::media::{BridgeView, MediaView};
use proxy_config::Media;
use router_core::media::{BridgeName, Bridges, Census, Dropped, End};

const DIRECTIONS: [&str; 2] = ["to_bridge", "to_client"];
const END_REASONS: [(End, &str); 4] = [
    (End::BridgeSilent, "bridge_silent"),
    (End::Unanswered, "unanswered"),
    (End::Idle, "idle"),
    (End::BridgeGone, "bridge_gone"),
];

common::label! {
    /// Reason why a packet was dropped: one of those in [`Dropped`], or `TooLong` or `SendFailed` from socket I/O.
    pub(crate) enum DropReason {
        NoFlow = "no_flow",
        UnknownBridge = "unknown_bridge",
        Relay = "relay",
        Early = "early",
        Amplification = "amplification",
        Full = "full",
        AskingFull = "asking_full",
        SourceFull = "source_full",
        NoPort = "no_port",
        TooLong = "too_long",
        SendFailed = "send_failed",
    }
}

impl From<Dropped> for DropReason {
    fn from(dropped: Dropped) -> Self {
        match dropped {
            Dropped::NoFlow => Self::NoFlow,
            Dropped::UnknownBridge => Self::UnknownBridge,
            Dropped::Relay => Self::Relay,
            Dropped::Early => Self::Early,
            Dropped::Amplification => Self::Amplification,
            Dropped::Full => Self::Full,
            Dropped::AskingFull => Self::AskingFull,
            Dropped::SourceFull => Self::SourceFull,
            Dropped::NoPort => Self::NoPort,
        }
    }
}

/// Returns the number of packets that were dropped because a new flow was refused.
pub fn refused_packets(view: &MediaView) -> u64 {
    let reasons = [DropReason::Full, DropReason::AskingFull, DropReason::NoPort];
    reasons.iter().filter_map(|reason| view.dropped.get(reason.as_str())).sum()
}

common::metrics! {
    pub struct MediaMetrics {
        /// Packets that were dropped, by reason.
        pub(super) drops: Counters<DropReason> = "roompin_media_drops_total" ["reason"],
        /// Failed writes of media.state.
        pub(super) state_failures: IntCounter = "roompin_media_state_failures_total",
        /// Flows that the load balancer has moved here, and that are passed to the router that opened them.
        pub(super) moved_flows: IntGauge = "roompin_media_moved_flows",
        /// Maximum number of unconfirmed and open flows.
        max_flows: IntGauge = "roompin_media_max_flows",
    } with {
        bridges: BridgeFamilies = BridgeFamilies::register,
        view: ArcSwapOption<MediaView>,
    }
}

common::metrics! {
    struct BridgeMetrics in BridgeFamilies {
        /// Flows by state: asking (not yet confirmed), open, or resting (ended, port not yet reusable).
        flows: [IntGauge; 3] = "roompin_media_flows" ["bridge", "state" = ["asking", "open", "resting"]],
        /// Flows that have ended, by reason.
        ended: [IntCounter; 4] =
            "roompin_media_flows_ended_total" ["bridge", "reason" = END_REASONS.map(|(_, reason)| reason)],
        /// Packets relayed.
        packets: [IntCounter; 2] = "roompin_media_packets_total" ["bridge", "direction" = DIRECTIONS],
        /// Bytes relayed, excluding UDP and IP headers.
        bytes: [IntCounter; 2] = "roompin_media_bytes_total" ["bridge", "direction" = DIRECTIONS],
    }
}

impl MediaMetrics {
    /// Returns the latest state, or `None` until the router has started.
    pub fn view(&self) -> Option<MediaView> {
        self.view.load().as_deref().cloned()
    }

    pub(super) fn update(&self, config: &Media, known: &Bridges, census: &BTreeMap<BridgeName, Census>) {
        self.max_flows.set(as_gauge(config.bounds.flows));

        let bridges = census
            .iter()
            .filter_map(|(name, census)| {
                known.get_key_value(name).map(|(name, at)| self.record_bridge(name, *at, census))
            })
            .collect();
        let dropped =
            DropReason::ALL.iter().map(|&reason| (reason.as_str().into(), self.drops.get(reason).get())).collect();
        let view = MediaView { listen: config.listen.to_string(), max_flows: config.bounds.flows, bridges, dropped };
        let before = self.view.swap(Some(Arc::new(view)));

        let names: BTreeSet<_> = known.keys().map(BridgeName::as_str).collect();
        for gone in before.iter().flat_map(|view| &view.bridges).filter(|bridge| !names.contains(&*bridge.name)) {
            // Autoscaling replaces bridges often, so their series would otherwise accumulate.
            self.bridges.remove(&[&gone.name]);
        }
    }

    fn record_bridge(&self, name: &BridgeName, address: SocketAddr, census: &Census) -> BridgeView {
        let metrics = self.bridges.get(&[name.as_str()]);
        let &Census { asking, open, resting, .. } = census;

        for (gauge, count) in metrics.flows.iter().zip([asking, open, resting]) {
            gauge.set(as_gauge(count));
        }
        for (counter, (end, _)) in metrics.ended.iter().zip(END_REASONS) {
            counter.inc_by(census.ended.iter().filter(|ended| **ended == end).count() as u64);
        }
        for (direction, traffic) in census.traffic.iter().enumerate() {
            metrics.packets[direction].inc_by(traffic.packets);
            metrics.bytes[direction].inc_by(traffic.bytes);
        }

        let [bytes_to_bridge, bytes_to_clients] = metrics.bytes.map(|bytes| bytes.get());
        BridgeView {
            name: name.as_str().into(),
            address: address.to_string(),
            asking,
            open,
            resting,
            bytes_to_bridge,
            bytes_to_clients,
        }
    }
}
