//! The media router's `roompin_media_*` metrics, and the same data for the admin API.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
};

use arc_swap::ArcSwapOption;
use common::metrics::{counter, counters, gauge, gauges};
use prometheus::{IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry};
use proxy_api::media::{BridgeView, MediaView};
use proxy_base::{
    label,
    metrics::{Counters, Label, as_gauge},
};
use proxy_config::Media;
use router_core::media::{BridgeName, Bridges, Census, Dropped, End};

const STATES: [&str; 3] = ["asking", "open", "resting"];
const DIRECTIONS: [&str; 2] = ["to_bridge", "to_client"];
const END_REASONS: [(End, &str); 4] = [
    (End::BridgeSilent, "bridge_silent"),
    (End::Unanswered, "unanswered"),
    (End::Idle, "idle"),
    (End::BridgeGone, "bridge_gone"),
];

label! {
/// Reason why a packet was dropped: one of those in [`Dropped`], or `TooLong` or `SendFailed` from socket I/O.
    #[allow(unreachable_pub, reason = "the macro makes public enums")]
    DropReason {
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

pub struct MediaMetrics {
    pub(super) drops: Counters<DropReason>,
    pub(super) state_failures: IntCounter,
    max_flows: IntGauge,
    flows: IntGaugeVec,
    ended: IntCounterVec,
    packets: IntCounterVec,
    bytes: IntCounterVec,
    view: ArcSwapOption<MediaView>,
}

impl MediaMetrics {
    pub(crate) fn new(to: &Registry) -> Self {
        let drops = counters(to, "roompin_media_drops_total", "Packets that were dropped, by reason.", &["reason"]);
        let by_direction = ["bridge", "direction"];

        Self {
            drops: Counters::new(|reason| drops.with_label_values(&[reason])),
            state_failures: counter(to, "roompin_media_state_failures_total", "Failed writes of media.state."),
            max_flows: gauge(to, "roompin_media_max_flows", "Maximum number of unconfirmed and open flows."),
            flows: gauges(
                to,
                "roompin_media_flows",
                "Flows by state: asking (not yet confirmed), open, or resting (ended, port not yet reusable).",
                &["bridge", "state"],
            ),
            ended: counters(
                to,
                "roompin_media_flows_ended_total",
                "Flows that have ended, by reason.",
                &["bridge", "reason"],
            ),
            packets: counters(to, "roompin_media_packets_total", "Packets relayed.", &by_direction),
            bytes: counters(
                to,
                "roompin_media_bytes_total",
                "Bytes relayed, excluding UDP and IP headers.",
                &by_direction,
            ),
            view: ArcSwapOption::empty(),
        }
    }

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
            self.remove_bridge(&gone.name);
        }
    }

    fn record_bridge(&self, name: &BridgeName, address: SocketAddr, census: &Census) -> BridgeView {
        let bridge = name.as_str();
        let &Census { asking, open, resting, .. } = census;

        for (state, count) in STATES.into_iter().zip([asking, open, resting]) {
            self.flows.with_label_values(&[bridge, state]).set(as_gauge(count));
        }
        for (end, reason) in END_REASONS {
            let count = census.ended.iter().filter(|ended| **ended == end).count();
            self.ended.with_label_values(&[bridge, reason]).inc_by(count as u64);
        }

        let [bytes_to_bridge, bytes_to_clients] = [0, 1].map(|direction| {
            let labels = [bridge, DIRECTIONS[direction]];
            self.packets.with_label_values(&labels).inc_by(census.traffic[direction].packets);
            let bytes = self.bytes.with_label_values(&labels);
            bytes.inc_by(census.traffic[direction].bytes);
            bytes.get()
        });

        BridgeView {
            name: bridge.into(),
            address: address.to_string(),
            asking,
            open,
            resting,
            bytes_to_bridge,
            bytes_to_clients,
        }
    }

    /// Removes a bridge's time series. Autoscaling replaces bridges often, so the series would otherwise accumulate.
    fn remove_bridge(&self, bridge: &str) {
        for state in STATES {
            let _ = self.flows.remove_label_values(&[bridge, state]);
        }

        let traffic =
            DIRECTIONS.into_iter().flat_map(|direction| [(&self.packets, direction), (&self.bytes, direction)]);
        for (family, label) in traffic.chain(END_REASONS.map(|(_, reason)| (&self.ended, reason))) {
            let _ = family.remove_label_values(&[bridge, label]);
        }
    }
}
