//! Makes an autoscaled bridge report its packet rate as its stress.
//!
//! By default, a bridge reports the CPU load. Without a CPU limit, that is the load of its whole node, so each further
//! bridge on a busy node would call for yet another. Jicofo reads the same value to place and to move participants.

use serde_json::json;

use crate::{
    model::{BridgesModel, Strategy},
    quantity::amount,
};

/// Packets per second, received and sent, that one core forwards. A load test with calls of 2 Mbit/s reached about
/// 70,000 at 80 % of four cores: <https://github.com/jitsi/jitsi-videobridge/issues/609>.
const PACKETS_PER_CORE: f64 = 20_000.0;
/// The cores on which a bridge without a limit counts. They give the bridge's own default of 50,000 packets per second.
const DEFAULT_CORES: f64 = 2.5;
const SECTION: &str = "-Dvideobridge.load-management.load-measurements";
/// The mounts with which an operator configures the bridge. A Java option would override that configuration.
const CUSTOM_CONFIGURATION: [&str; 2] = ["/config", "/config/custom-jvb.conf"];

/// Returns the packets per second at which a bridge reports a stress of 1, or `None` if it keeps its own measure.
pub fn packet_capacity(bridges: &BridgesModel) -> Option<f64> {
    let mut mounts = bridges.pod.mounts.iter();
    let is_configured = mounts.any(|mount| CUSTOM_CONFIGURATION.contains(&mount.mount_path.trim_end_matches('/')));
    if is_configured || !matches!(bridges.strategy, Strategy::Autoscaled { .. }) {
        return None;
    }

    if let Some(capacity) = own_threshold(bridges) {
        return Some(capacity);
    }

    let resources = json!(bridges.pod.resources);
    let cores = |list: &str| amount(&resources[list]["cpu"]).filter(|cores| *cores > 0.0);
    let cores = cores("limits").unwrap_or_else(|| cores("requests").unwrap_or_default().max(DEFAULT_CORES));

    Some((cores * PACKETS_PER_CORE).round())
}

/// Returns the threshold that the operator has set with a Java option.
fn own_threshold(bridges: &BridgesModel) -> Option<f64> {
    let options =
        bridges.pod.env.iter().filter_map(|variable| variable.value.as_deref()).flat_map(str::split_whitespace);
    let mut values =
        options.filter_map(|option| option.strip_prefix(SECTION)?.strip_prefix(".packet-rate.load-threshold="));

    values.next_back()?.parse().ok().filter(|threshold: &f64| threshold.is_normal() && *threshold > 0.0)
}

/// Returns the Java options that select the measure, if there are any.
pub(crate) fn java_options(bridges: &BridgesModel) -> Option<String> {
    let capacity = packet_capacity(bridges)?;

    Some(format!(
        "{SECTION}.load-measurement=packet-rate {SECTION}.packet-rate.load-threshold={capacity} \
         {SECTION}.packet-rate.recovery-threshold={:.0}",
        capacity * 0.8
    ))
}
