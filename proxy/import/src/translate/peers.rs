//! Translates `peers` sections.

use proxy_config::{Peer, defaults::HAPROXY_LISTEN};

use super::{address, input::Input, names::is_protocol_name};
use crate::{
    draft::Draft,
    report::Report,
    sections::{Block, Line},
    tokens::Tokens,
    verdict::{LineVerdict, built_in, carried, not_carried},
};

/// The start of the names of Roompin replicas among HAProxy's peers.
const REPLICA_PREFIX: &str = "roompin";

/// Translates the `peers` section named `used`, which replicates the stick table of rooms. `own_name` is this replica's
/// name, which is not added as a peer.
pub(super) fn read(input: &Input<'_>, used: Option<&str>, own_name: &str, draft: &mut Draft, report: &mut Report) {
    for block in input.blocks.iter().filter(|block| block.kind == "peers") {
        for line in &block.lines {
            report.translate(line, |tokens| match line.word(0) {
                _ if used != Some(&block.name) => tokens.not_needed("these peers do not share the table of rooms"),
                "peer" | "server" => peer(tokens, own_name, draft),
                "bind" if !line.has("ssl") => tokens.not_needed("HAProxy's own address for its peers"),
                "log" => tokens.not_needed("this line has no effect on traffic"),
                _ => not_carried("only the list of peers is carried over"),
            });
        }
    }

    let section = input.blocks.iter().find(|block| block.kind == "peers" && used == Some(&block.name));
    draft.shares_machine = section.is_some_and(|section| shares_machine(input, section, own_name));
}

/// Whether this replica's `peer` line has a loopback address, or an address that HAProxy uses too.
fn shares_machine(input: &Input<'_>, section: &Block, own_name: &str) -> bool {
    let is_peer = |line: &&Line| matches!(line.word(0), "peer" | "server");
    let (own, others): (Vec<_>, Vec<_>) = section.lines.iter().filter(is_peer).partition(|it| it.word(1) == own_name);
    let Some((own_host, _)) = own.first().and_then(|line| line.word(2).rsplit_once(':')) else { return false };

    let is_loopback = address::socket(&format!("{own_host}:1")).is_some_and(|address| address.ip().is_loopback());
    let binds = section.lines.iter().filter(|line| line.word(0) == "bind").chain(input.binds.iter().map(|it| it.1));
    let mut addresses = others.iter().map(|line| line.word(2)).chain(binds.map(|line| line.word(1)));

    is_loopback || addresses.any(|address| address.rsplit_once(':').is_some_and(|(host, _)| host == own_host))
}

fn peer(tokens: &mut Tokens<'_>, own_name: &str, draft: &mut Draft) -> LineVerdict {
    let name = tokens.word();
    let text = tokens.word();
    if !is_protocol_name(name) {
        return not_carried(
            "the name of a peer must be 1 to 255 visible ASCII characters: if it comes from a variable, set it for the \
             import",
        );
    }

    if name == own_name {
        let Some(port) = text.rsplit_once(':').and_then(|(_, port)| port.parse().ok()) else {
            return built_in("this peer is the replica itself (haproxy.name)");
        };

        // The peers protocol has no authentication, so a loopback address is not widened to the default address.
        let loopback = address::socket(text).filter(|address| address.ip().is_loopback());
        draft.peer_listen = Some(loopback.unwrap_or((HAPROXY_LISTEN.ip(), port).into()));
        return carried("haproxy.listen, where HAProxy connects to this replica");
    }

    // The address may be empty, because HAProxy's entry for its own peer does not need one.
    let address = text.parse::<Peer>().map(|peer| peer.to_string()).unwrap_or_default();

    // Another replica must not go into `haproxy.peers`: it would present its own empty table as HAProxy's complete
    // stick table.
    if name.starts_with(REPLICA_PREFIX) {
        draft.replicas.push((name.to_owned(), address));
        tokens.decide(
            "this peer is Roompin: give it the same keys, or remove it from cluster.peers if it serves another Jitsi",
        );
        return carried("cluster.peers");
    }

    let verdict = if address.is_empty() {
        carried("haproxy.peers, without an address: HAProxy opens the connection; fill in cluster.peers manually")
    } else {
        carried("haproxy.peers, and cluster.peers: replicas share pins over their own protocol")
    };
    draft.peers.push((name.to_owned(), address));
    verdict
}
