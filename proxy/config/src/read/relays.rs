//! Reader for `tls.turn`, `tls.passthrough` and `tls.relay_idle`.

use std::net::IpAddr;

use super::shards;
use crate::{
    MAX_PASSTHROUGH, Peer, ProxyVersion, Relays,
    relays::{Passthrough, PassthroughItem},
    section::{Field, Section},
    units::parse_switch,
};

/// The ports on which TURN servers listen by default.
const TURN_PORTS: [u16; 4] = [3478, 3479, 5349, 5350];

/// Returns whether the `tls` section names a server to relay to, even if that field is invalid.
pub(super) fn are_given(tls: &mut Section<'_>) -> bool {
    let is_given = |field: Field<'_>| !field.is_off() && !field.is_blank() && !field.is_empty_list();
    ["turn", "passthrough"].into_iter().any(|name| tls.field(name).is_some_and(is_given))
}

/// Reads the fields from the `tls` section.
pub(crate) fn read(tls: &mut Section<'_>) -> Relays {
    let relays = Relays::read_fields(tls);
    if relays.idle != Relays::default().idle && !are_given(tls) {
        tls.warn("relay_idle", "has no effect without tls.turn or tls.passthrough; WebSockets use tunnels.idle");
    }
    relays
}

pub(crate) fn turn(field: &Field<'_>) -> Result<Option<Peer>, String> {
    if field.is_off() { Ok(None) } else { field.server_address().map(Some) }
}

pub(crate) fn passthrough(tls: &mut Section<'_>, name: &'static str) -> Vec<Passthrough> {
    let mut passthrough: Vec<Passthrough> = Vec::new();
    for mut item in tls.sections(name, MAX_PASSTHROUGH) {
        let PassthroughItem { mut server_name, address, send_proxy } = PassthroughItem::read_fields(&mut item);
        if let Some(name) = server_name.take_if(|name| passthrough.iter().any(|other| other.server_name == *name)) {
            item.error("server_name", format!("{name} is listed more than once"));
        }

        let is_loopback_turn =
            matches!(address, Some(Peer::Address(to)) if to.ip().is_loopback() && TURN_PORTS.contains(&to.port()));
        if is_loopback_turn && send_proxy.is_none() {
            let message = "a TURN server on a loopback address reports that address to its clients, and Firefox then \
                           discards the relay; use another address of the machine, or tls.turn";
            item.warn("address", message);
        }

        if let (Some(server_name), Some(address)) = (server_name, address) {
            passthrough.push(Passthrough { server_name, address, send_proxy });
        }
    }
    passthrough
}

pub(crate) fn server_name(field: &Field<'_>) -> Result<String, String> {
    let name = field.host_pattern()?;
    if name.parse::<IpAddr>().is_ok() {
        return Err("must be a DNS name, because clients do not send an IP address as the server name".into());
    }
    Ok(name)
}

/// Reads a version of the PROXY protocol, or `true` for version 2.
pub(crate) fn proxy_version(field: &Field<'_>) -> Result<Option<ProxyVersion>, String> {
    if parse_switch(field.text()?) == Some(true) { Ok(Some(ProxyVersion::V2)) } else { shards::proxy_version(field) }
}
