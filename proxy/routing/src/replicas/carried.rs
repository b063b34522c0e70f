//! What a replica needs from its predecessor to join the cluster while the lookups of its peers fail.

use std::net::SocketAddr;

use proxy_base::{carry::Carry, clock::Clock};
use serde::{Deserialize, Serialize};

use super::ClusterHandle;

/// A replica's place in the cluster when it leaves for an upgrade.
#[derive(Debug, Default, Deserialize, Serialize)]
pub struct Predecessor {
    /// Whether it was still waiting for the pins.
    pub(super) lacks_pins: bool,
    /// The addresses of the other members.
    pub(super) peers: Vec<SocketAddr>,
}

impl Carry for ClusterHandle {
    const SECTION: &'static str = "membership";

    type Item = Predecessor;

    fn export(&self, _: Clock) -> Vec<Predecessor> {
        let view = self.view();
        let peers = view.members.iter().filter(|member| !member.own).map(|member| member.node.address);
        // The peers of a process that has only just taken over may not be members yet.
        let inherited = self.predecessor.lock();
        let is_joining = view.is_joining();
        let inherited_peers = inherited.iter().filter(|_| is_joining).flat_map(|it| it.peers.iter().copied());

        let lacks_pins = is_joining && inherited.as_ref().is_none_or(|it| it.lacks_pins);
        vec![Predecessor { lacks_pins, peers: peers.chain(inherited_peers).collect() }]
    }

    fn import(&self, mut items: Vec<Predecessor>, _: Clock) {
        *self.predecessor.lock() = items.pop();
    }
}
