//! Two discovery sources that list different servers under the name of the first shard.

use std::net::SocketAddr;

use router_core::{
    registry::{Bindings, ShardInput},
    shard::{ShardId, ShardSpec},
};

use super::{
    plan::Class,
    replica::{HOLD_DOWN, shard_name},
    world::{Host, Slot, World, trace},
};

const SOURCES: [&str; 2] = ["east", "west"];

impl World {
    /// Prepares a starting replica for the sources, which respond later.
    pub(crate) fn configure_sources(&mut self, slot: Slot) {
        if self.plan.class == Class::Sources {
            self.shards[0].omitted_on.insert(self.replicas[slot].host);
            self.replicas[slot].router.set_lookups(SOURCES.map(|source| (source.into(), None)).into());
            self.replicas[slot].failing_sources = SOURCES.len();
        }
    }

    pub(crate) fn source_responds(&mut self, host: Host, source: usize) {
        let Some(slot) = self.hosts[host] else { return };
        let address = SocketAddr::from(([127, 0, 2, u8::try_from(source).expect("few sources")], 80));
        let shards = vec![ShardSpec { labels: self.plan.labels(0), ..ShardSpec::new(shard_name(0), address) }];

        let input = ShardInput::Discovered { source: SOURCES[source].into(), shards, hold_down: HOLD_DOWN };
        self.replicas[slot].router.handle(input, self.clock(slot));
        self.replicas[slot].failing_sources -= 1;
        self.probe_soon(host, 0);
    }

    /// Sends a replica's bindings to its connected peers, as the proxy's report does.
    pub(crate) fn report_bindings(&mut self, from: Slot) {
        if self.plan.class != Class::Sources {
            return;
        }
        for to in self.living() {
            if self.conn_between(from, to).is_some_and(|conn| self.net.conns[conn].up == [true, true]) {
                self.receive_bindings(to, from, self.replicas[from].router.bindings());
            }
        }
    }

    fn receive_bindings(&mut self, slot: Slot, from: Slot, bindings: Bindings) {
        let now = self.clock(slot);
        let replica = &mut self.replicas[slot];
        replica.peer_bindings.insert(from, bindings);

        let events =
            replica.router.set_peer_bindings(replica.peer_bindings.values().flat_map(Bindings::clone).collect(), now);
        if !events.is_empty() {
            trace!(self, "replica {slot}: {events:?}");
        }
    }

    /// Checks that all of a room's requests reach one server, whatever the shard's name is.
    pub(crate) fn check_server(&mut self, slot: Slot, room: usize, shard: ShardId) {
        let address = self.replicas[slot].router.shards().get(shard).and_then(|shard| shard.addresses.first().copied());
        if let Some(address) = address.filter(|_| self.plan.class == Class::Sources)
            && let Some(other) = self.check.servers.insert(room, address).filter(|other| *other != address)
        {
            self.fail(&format!("split: replica {slot} sends room {room} to {address}, but it is on {other}"));
        }
    }

    /// Checks that every replica reports the conflict, and names the same source as the one in use.
    pub(crate) fn check_conflict_is_reported(&mut self) {
        let conflicts: Vec<_> = self.living().iter().map(|slot| self.replicas[*slot].router.name_conflicts()).collect();
        self.count("name conflicts");
        if conflicts.iter().any(|reported| reported.len() != 1 || *reported != conflicts[0]) {
            self.fail(&format!("the replicas report the conflicts {conflicts:?}"));
        }
    }
}
