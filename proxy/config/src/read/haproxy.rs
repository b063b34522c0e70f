//! Reader for the `haproxy` section.

use std::{collections::HashSet, net::SocketAddr};

use ipnet::IpNet;

use super::listen::{conflict_message, conflicts};
use crate::{
    Config, Haproxy, HaproxyKey, HaproxyPeer, HaproxyServer,
    haproxy::ServerItem,
    report::clip,
    section::{Field, Section, Switch},
};

/// Maximum length of a peer or table name.
const MAX_NAME: usize = 255;

pub(super) fn read(root: &mut Section<'_>, config: &Config) -> Option<Haproxy> {
    let Switch::On(mut s) = root.switch("haproxy") else {
        return None;
    };

    let haproxy = Haproxy::read_fields(&mut s);
    let Haproxy { peers, servers, .. } = &haproxy;
    check_address_conflicts(&s, haproxy.listen, config);

    if haproxy.key == HaproxyKey::TenantRoom && !config.rooms.tenant_in_key {
        s.error("key", "requires rooms.tenant_in_key: true, because HAProxy places each tenant's rooms separately");
    }

    if peers.is_empty() && s.all_valid(&["peers"]) {
        s.error("peers", "must list at least one HAProxy, by the name in its own peers section");
    }

    let mut names = HashSet::new();
    for peer in peers {
        if !names.insert(&peer.name) {
            s.error("peers", format!("\"{}\" is listed more than once", peer.name));
        } else if peer.name == haproxy.name {
            s.error("peers", format!("\"{}\" is this replica's own name", peer.name));
        }
    }

    let mut texts = HashSet::new();
    if let Some(duplicate) = servers.iter().find(|server| !texts.insert(&server.server)) {
        s.error("servers", format!("\"{}\" is listed more than once", duplicate.server));
    }

    if haproxy.allow.is_none()
        && let Some(peer) = peers.iter().find(|peer| peer.address.is_none())
    {
        s.warn(
            "peers",
            format!("\"{}\" can connect only from this machine; give it an address, or set allow", peer.name),
        );
    }

    (!haproxy.name.is_empty() && !haproxy.table.is_empty()).then_some(haproxy)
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
pub(crate) fn name(field: &Field<'_>) -> Result<String, String> {
    let text = field.text_up_to(MAX_NAME)?;
    if text.chars().all(|c| c.is_ascii_graphic()) {
        Ok(text.to_owned())
    } else {
        Err(format!("must be a name of visible ASCII without spaces, not \"{}\"", clip(text)))
    }
}

pub(crate) fn allowed_network(field: &Field<'_>) -> Result<IpNet, String> {
    let network = field.network()?;
    if network.prefix_len() == 0 {
        field.warn("lets any host change room placements, because the peers protocol has no authentication");
    }
    Ok(network)
}

pub(crate) fn peer(s: &mut Section<'_>) -> Option<HaproxyPeer> {
    Some(HaproxyPeer::read_fields(s)).filter(|peer| !peer.name.is_empty())
}

pub(crate) fn server(s: &mut Section<'_>) -> Option<HaproxyServer> {
    let ServerItem { server, shard } = ServerItem::read_fields(s);
    Some(HaproxyServer { server: server?, shard: shard? })
}
