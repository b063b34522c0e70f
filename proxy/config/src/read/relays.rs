//! Reader for `tls.turn`, `tls.passthrough` and `tls.relay_idle`.

use std::net::{IpAddr, SocketAddr};

use super::shards::send_proxy;
use crate::{
    MAX_PASSTHROUGH, Passthrough, Peer, ProxyVersion, Relays, defaults, loops_back_to,
    section::{Field, Section},
    units::{DAY, SECOND, parse_switch},
};

/// The ports on which TURN servers listen by default.
const TURN_PORTS: [u16; 4] = [3478, 3479, 5349, 5350];

/// Returns whether the `tls` section names a server to relay to, even if that field is invalid.
pub(super) fn are_given(tls: &mut Section<'_>) -> bool {
    let is_given = |field: Field<'_>| !field.is_off() && !field.is_blank() && !field.is_empty_list();
    ["turn", "passthrough"].into_iter().any(|name| tls.field(name).is_some_and(is_given))
}

/// Reads the fields from the `tls` section. `own` contains the proxy's listen addresses.
pub(super) fn read(tls: &mut Section<'_>, own: &[SocketAddr]) -> Relays {
    let turn = tls.optional("turn", |field| if field.is_off() { Ok(None) } else { address(field, own).map(Some) });

    let mut passthrough: Vec<Passthrough> = Vec::new();
    for mut item in tls.sections("passthrough", MAX_PASSTHROUGH) {
        let server_name = item.require("server_name", |field| match field.host_pattern()? {
            name if name.parse::<IpAddr>().is_ok() => {
                Err("must be a DNS name, because clients do not send an IP address as the server name".into())
            }
            name if passthrough.iter().any(|other| other.server_name == name) => {
                Err(format!("{name} is listed more than once"))
            }
            name => Ok(name),
        });
        let address = item.require("address", |field| address(field, own));

        let is_on =
            item.field("send_proxy").is_some_and(|field| field.text().ok().and_then(parse_switch) == Some(true));
        let send_proxy = if is_on { Some(ProxyVersion::V2) } else { send_proxy(&mut item) };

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

    let idle = tls.duration("relay_idle", defaults::RELAY_IDLE, SECOND, 7 * DAY);
    if idle != defaults::RELAY_IDLE && !are_given(tls) {
        tls.warn("relay_idle", "has no effect without tls.turn or tls.passthrough; WebSockets use tunnels.idle");
    }

    Relays { turn: turn.flatten(), passthrough, idle }
}

fn address(field: &Field<'_>, own: &[SocketAddr]) -> Result<Peer, String> {
    let peer = field.host_address()?;
    if let Peer::Address(address) = peer
        && let Some(listen) = own.iter().find(|listen| loops_back_to(address, **listen))
    {
        return Err(format!("{address} is this proxy itself, which listens on {listen}"));
    }
    Ok(peer)
}
