//! Reader for the `media` section.

use std::{net::SocketAddr, time::Duration};

use router_core::media::{BridgeName, Bridges};

use super::{
    shards::{MAX_STATIC, checked_max_refresh},
    systemd::{systemd_default, systemd_dir},
};
use crate::{
    BridgeSource, BridgeSources, Config, DnsRecord, DnsSource, MachinesSource, Media, MediaPeers, Peer, loops_back_to,
    media::{BridgeLookup, StaticBridge},
    node::Value,
    report::clip,
    section::{Field, Section, Switch},
};

pub(super) fn read(mut s: Section<'_>, config: &Config) -> Media {
    let mut media = Media::read_fields(&mut s);
    if media.listen.port() == 0 {
        s.error("listen", "requires a port other than 0, because bridges advertise it to their clients");
    }

    if media.peers.as_ref().is_some_and(|peers| peers.port == media.listen.port()) {
        s.error("peers", "needs a port other than that of media.listen");
    }

    let mut bridges = s.section("bridges");
    let fixed = static_bridges(&mut bridges, media.listen);
    media.bridges = BridgeSources { fixed, ..BridgeSources::read_fields(&mut bridges) };

    let mut sources = ["static", "kubernetes", "dns", "machines"].into_iter().filter_map(|name| bridges.field(name));
    if sources.all(|field| field.is_empty_list() || matches!(field.node.value, Value::Empty)) {
        s.error("bridges", "no source of bridges: set static, kubernetes, dns or machines");
    }

    let systemd = systemd_dir("STATE_DIRECTORY");
    // Under systemd, the default is not to drain. systemd starts the next process only after this one has exited, so
    // draining would not help any client.
    if systemd.is_some() && !s.has("drain") {
        media.drain = Duration::ZERO;
    }

    media.state = if s.field("state").is_some() {
        s.output("state")
    } else {
        // An in-place upgrade passes flows to the new process through the state file. Outside systemd, that file
        // therefore defaults to a path beside the upgrade socket.
        let beside_socket = config.upgrade.as_ref().map(|upgrade| upgrade.socket.with_added_extension("flows"));
        match beside_socket {
            Some(path) if systemd.is_none() => Some(path),
            _ => systemd_default(&s, "media.state", "STATE_DIRECTORY").map(|directory| directory.join("flows")),
        }
    };
    if config.snapshot.as_ref().is_some_and(|snapshot| Some(&snapshot.path) == media.state.as_ref()) {
        s.error("state", "must not be the same file as snapshot.path");
    }
    media
}

/// Reads `media.bridges.static`. `listen` is the address of the router.
fn static_bridges(bridges: &mut Section<'_>, listen: SocketAddr) -> Bridges {
    let mut fixed = Bridges::new();
    for mut item in bridges.sections("static", MAX_STATIC) {
        let StaticBridge { name, mut address } = StaticBridge::read_fields(&mut item);
        if let Some(address) = address.take_if(|address| loops_back_to(*address, listen)) {
            item.error("address", format!("{address} is this router itself, which listens on {listen}"));
        }

        let Some(name) = name else { continue };
        match fixed.get_key_value(&name).map(|(other, _)| other.as_str()) {
            None => fixed.extend(address.map(|address| (name, address))),
            Some(other) if other == name.as_str() => {
                item.error("name", format!("\"{other}\" is listed more than once"));
            }
            Some(other) => {
                item.error("name", format!("has the same ufrag prefix as \"{other}\", {}", name.ufrag_prefix()));
            }
        }
    }
    fixed
}

pub(crate) fn peers(media: &mut Section<'_>, name: &'static str) -> Option<MediaPeers> {
    let Switch::On(mut s) = media.switch(name) else { return None };
    Some(MediaPeers::read_fields(&mut s))
}

pub(crate) fn bridge_name(field: &Field<'_>) -> Result<BridgeName, String> {
    let text = field.text()?;
    BridgeName::try_from(text.to_owned()).map_err(|why| format!("{why}, not \"{}\"", clip(text)))
}

pub(crate) fn kubernetes_source(s: &mut Section<'_>) -> Option<BridgeSource> {
    let mut source = BridgeSource::read_fields(s);
    if !s.has("selector") {
        source.selector.clone_from(&source.name_label);
    }
    Some(source)
}

pub(crate) fn dns_source(s: &mut Section<'_>) -> Option<DnsSource> {
    let BridgeLookup { srv, servers, hold_down, min_refresh, max_refresh } = BridgeLookup::read_fields(s);
    let max_refresh = checked_max_refresh(s, min_refresh, max_refresh);

    let record = DnsRecord::Srv { service: srv? };
    Some(DnsSource { record, servers, hold_down, min_refresh, max_refresh, ..DnsSource::default() })
}

pub(crate) fn srv_name(field: &Field<'_>) -> Result<String, String> {
    let text = field.text()?;
    field.dns_name().map_err(|_| format!("must be a DNS name such as _jvb._udp.example.org, not \"{}\"", clip(text)))
}

pub(crate) fn machines_source(s: &mut Section<'_>) -> Option<MachinesSource> {
    Some(MachinesSource::read_fields(s)).filter(|source| !source.address.is_empty())
}

pub(crate) fn machines_address(field: &Field<'_>) -> Result<String, String> {
    let text = field.text()?;
    match field.host_address() {
        Ok(Peer::Address(address)) => Ok(address.to_string()),
        Ok(Peer::Name { host, port }) => Ok(format!("{host}:{port}")),
        Err(_) => Err(format!("must be a host and a port, such as 10.0.0.5:9091, not \"{}\"", clip(text))),
    }
}
