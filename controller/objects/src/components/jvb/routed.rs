//! Settings of bridges behind media routers.

use std::net::IpAddr;

use controller_api::{ExposureType, Failover, JITSI_LABEL, MEDIA_LABEL, TURN_LABEL};

use super::exposure;
use crate::{
    components::JAVA_OPTIONS,
    model::ShardModel,
    resources::{bare_pod::InstanceSettings, labels::Labels, object::checksum},
};

/// Properties that make a bridge accept ICE checks from a new address at any time, and send media to the address from
/// which it last received a packet.
const KEEP_CALLS_OPTIONS: &str = " -Dvideobridge.ice.keep-alive-strategy=all_succeeded -Dice4j.send-to-last-received-from-address=true \
                    -Dice4j.ice.termination-delay=24h";

/// Value of [`TURN_LABEL`] on a bridge that does not use the routers' public UDP port.
const DIRECT: &str = "direct";

/// Returns the selector of the bridges of a Jitsi that advertise the routers' public UDP port.
pub fn udp_bridges(jitsi: &str) -> String {
    format!("{MEDIA_LABEL},{TURN_LABEL}!={DIRECT},{JITSI_LABEL}={jitsi}")
}

/// Returns the selector of the bridges of a Jitsi that advertise the address for TURN clients.
pub fn turn_bridges(jitsi: &str) -> String {
    format!("{TURN_LABEL},{JITSI_LABEL}={jitsi}")
}

/// Returns the labels that show how a bridge uses the routers.
pub(super) fn labels(model: &ShardModel, pod: &str) -> Labels {
    let mut labels = Labels::new();
    if model.uses_routers() {
        labels.insert(MEDIA_LABEL.to_owned(), name(model, pod));
    }
    if model.turn_server.is_some() {
        let path = if model.bridges.exposure == ExposureType::Router { "routed" } else { DIRECT };
        labels.insert(TURN_LABEL.to_owned(), path.to_owned());
    }
    labels
}

/// Returns the name by which routers identify a bridge: `shard0jvb3` for the pod `meet-0-jvb-3`.
fn name(model: &ShardModel, pod: &str) -> String {
    let numbers = || pod.strip_prefix(model.jitsi.as_deref()?)?.strip_prefix('-')?.split_once("-jvb-");
    match numbers().filter(|(shard, _)| shard.parse::<u8>().is_ok()) {
        Some((shard, bridge)) => format!("shard{shard}jvb{bridge}"),
        None => checksum(&pod),
    }
}

pub(super) fn variables(model: &ShardModel, instance: &InstanceSettings) -> Vec<(&'static str, String)> {
    let mut variables = Vec::new();
    if model.uses_routers() {
        let keep = if model.media.failover == Failover::Keep { KEEP_CALLS_OPTIONS } else { "" };
        let options = format!("-Dvideobridge.ice.ufrag-prefix={}+{keep}", name(model, &instance.name));
        variables.push((JAVA_OPTIONS, options));
    }

    if model.bridges.exposure == ExposureType::Router {
        // If the routers' address is private, the bridge must advertise private addresses, or clients would never
        // learn that address.
        let known_addresses = exposure::known_addresses(&model.bridges, instance);
        let private = known_addresses.is_empty() || known_addresses.iter().any(|address| is_private(address));
        variables.push(("JVB_ADVERTISE_PRIVATE_CANDIDATES", private.to_string()));
    }

    variables
}

fn is_private(advertised: &str) -> bool {
    match advertised.split('#').next().unwrap_or_default().parse() {
        Ok(IpAddr::V4(ip)) => ip.is_private(),
        Ok(IpAddr::V6(ip)) => ip.is_unique_local(),
        Err(_) => true,
    }
}
