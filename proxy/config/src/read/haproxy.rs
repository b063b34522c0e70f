//! Reader for the `haproxy` section.

use std::{collections::HashSet, net::SocketAddr};

use super::{
    front::MAX_NETWORKS,
    listen::{conflict_message, conflicts},
};
use crate::{
    Config, Haproxy, HaproxyKey, HaproxyPeer, HaproxyServer, HaproxyServerKey, defaults,
    report::clip,
    section::{Field, Section, Switch},
};

/// Maximum number of HAProxy peers.
const MAX_PEERS: usize = 64;
/// Maximum number of server mappings. A server with the same name as its shard needs none.
const MAX_SERVERS: usize = 4096;
/// Maximum length of a peer or table name.
const MAX_NAME: usize = 255;

pub(super) fn read(root: &mut Section<'_>, config: &Config) -> Option<Haproxy> {
    let Switch::On(mut s) = root.switch("haproxy") else {
        return None;
    };

    let listen = s.read("listen", defaults::HAPROXY_LISTEN, Field::bind_address);
    check_address_conflicts(&s, listen, config);
    let own_name = s.require("name", name);
    let table = s.require("table", name);

    let key_formats = [("room", HaproxyKey::Room), ("tenant/room", HaproxyKey::TenantRoom)];
    let key = s.read("key", HaproxyKey::Room, |field| field.choice(&key_formats));
    if key == HaproxyKey::TenantRoom && !config.rooms.tenant_in_key {
        s.error("key", "requires rooms.tenant_in_key: true, because HAProxy places each tenant's rooms separately");
    }

    let server_keys = [("name", HaproxyServerKey::Name), ("addr", HaproxyServerKey::Address)];
    let server_key = s.read("server_key", HaproxyServerKey::Name, |field| field.choice(&server_keys));

    let peers: Vec<_> = s.sections("peers", MAX_PEERS).into_iter().filter_map(peer).collect();
    if peers.is_empty() && s.all_valid(&["peers"]) {
        s.error("peers", "must list at least one HAProxy, by the name in its own peers section");
    }

    let mut names = HashSet::new();
    for peer in &peers {
        if !names.insert(&peer.name) {
            s.error("peers", format!("\"{}\" is listed more than once", peer.name));
        } else if Some(&peer.name) == own_name.as_ref() {
            s.error("peers", format!("\"{}\" is this replica's own name", peer.name));
        }
    }

    let servers: Vec<_> = s.sections("servers", MAX_SERVERS).into_iter().filter_map(server).collect();
    let mut texts = HashSet::new();
    if let Some(duplicate) = servers.iter().find(|server| !texts.insert(&server.server)) {
        s.error("servers", format!("\"{}\" is listed more than once", duplicate.server));
    }

    let allow = s.list("allow", MAX_NETWORKS, Field::network);
    for (field, network) in allow.iter().flatten() {
        if network.prefix_len() == 0 {
            field.warn("lets any host change room placements, because the peers protocol has no authentication");
        }
    }

    if allow.is_none()
        && let Some(peer) = peers.iter().find(|peer| peer.address.is_none())
    {
        s.warn(
            "peers",
            format!("\"{}\" can connect only from this machine; give it an address, or set allow", peer.name),
        );
    }

    let teach = s.read("teach", true, Field::boolean);
    let max_rooms = s.number("max_rooms", defaults::HAPROXY_MAX_ROOMS, 1, 10_000_000);
    Some(Haproxy {
        listen,
        name: own_name?,
        table: table?,
        key,
        server_key,
        peers,
        servers,
        allow: allow.map(|given| given.into_iter().map(|(_, network)| network).collect()),
        teach,
        max_rooms,
    })
}

fn check_address_conflicts(s: &Section<'_>, listen: SocketAddr, config: &Config) {
    let cluster = config.cluster.iter().map(|cluster| ("cluster.listen", cluster.listen));
    let others = config.listen.iter().map(|address| ("listen", *address));
    let all = others.chain([("admin.address", config.admin.address)]).chain(cluster);
    for (field, other) in all.filter(|(_, other)| conflicts(listen, *other)) {
        s.error("listen", conflict_message(listen, field, other));
    }
}

/// Reads a name as it appears in HAProxy's configuration and in the peers protocol.
fn name(field: &Field<'_>) -> Result<String, String> {
    let text = field.text_up_to(MAX_NAME)?;
    if text.chars().all(|c| c.is_ascii_graphic()) {
        Ok(text.to_owned())
    } else {
        Err(format!("must be a name of visible ASCII without spaces, not \"{}\"", clip(text)))
    }
}

fn peer(mut s: Section<'_>) -> Option<HaproxyPeer> {
    let name = s.require("name", name);
    let address = s.optional("address", |field| field.text()?.parse().map_err(|error| format!("{error}")));
    Some(HaproxyPeer { name: name?, address })
}

fn server(mut s: Section<'_>) -> Option<HaproxyServer> {
    let server = s.require("server", name);
    let shard = s.require("shard", Field::shard_name);
    Some(HaproxyServer { server: server?, shard: shard? })
}
