//! A simulated replica process: a router, a cluster state machine, and the handling of its outputs.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    sync::Arc,
    time::Duration,
};

use rand::RngExt;
use router_core::{
    cluster::{ClaimOutcome, Cluster, ClusterEvent, ClusterSettings, Input, Node, Output, ReplicaId, message::Message},
    pin::{DeciderId, Pin},
    registry::{Bindings, ProbeKind, RegistrySettings, ShardInput},
    room::RoomKey,
    router::{PinEffect, Router, RouterSettings},
    shard::{Labels, ShardId, ShardName, ShardSpec, ShardState},
};

use super::{
    meetings::Defect,
    world::{Event, Host, MS, Micros, SECOND, Slot, TICK, World, trace},
};

/// Time for which a shard that discovery does not list is kept in any case.
pub(crate) const HOLD_DOWN: Duration = Duration::from_secs(2);

pub(crate) struct Replica {
    pub(crate) host: Host,
    pub(crate) node: Node,
    pub(crate) router: Arc<Router>,
    pub(crate) cluster: Cluster,
    pub(crate) alive: bool,
    /// Whether the replica is draining, in which case the load balancer sends it no new requests.
    pub(crate) leaving: bool,
    pub(crate) stopped_until: Micros,
    /// Bytes sent and bytes received.
    pub(crate) bytes: [u64; 2],
    pub(crate) tickets: u64,
    /// Waiting clients, by ticket.
    pub(crate) waiting: BTreeMap<u64, usize>,
    /// The last bindings that each peer has reported.
    pub(crate) peer_bindings: BTreeMap<Slot, Bindings>,
    pub(crate) failing_sources: usize,
}

/// The actual state of a shard, regardless of what the replicas believe.
#[derive(Debug, Default)]
pub(crate) struct ActualShard {
    pub(crate) down: bool,
    pub(crate) defect: Option<Defect>,
    /// Time until which Prosody is occupied with earlier work.
    pub(crate) busy_until: Micros,
    /// Hosts that cannot reach the shard although it is healthy.
    pub(crate) unreachable_from: Vec<Host>,
    /// Time at which each of those hosts could reach the shard again.
    pub(crate) reachable_since: BTreeMap<Host, Micros>,
    /// Hosts whose discovery omits the shard by mistake.
    pub(crate) omitted_on: BTreeSet<Host>,
    /// Hosts from whose configuration an operator has removed the shard.
    pub(crate) removed_on: BTreeSet<Host>,
    /// Time and state of the latest operator override.
    pub(crate) last_override: Option<(Micros, Option<ShardState>)>,
    /// Time until which a majority of the replicas may consider the shard down. The shard's rooms may move until then.
    pub(crate) lost_until: Option<Micros>,
}

pub(crate) fn shard_name(shard: usize) -> ShardName {
    ShardName::new(&format!("shard-{shard}")).expect("valid shard name")
}

pub(crate) fn shard_number(name: &ShardName) -> usize {
    name.as_str().strip_prefix("shard-").and_then(|n| n.parse().ok()).expect("name has the form shard-N")
}

pub(crate) fn address(host: Host) -> SocketAddr {
    ([10, 0, 0, u8::try_from(host).expect("few hosts")], 7946).into()
}

/// Creates the router and the cluster state machine of one process.
pub(crate) fn new_process(node: Node, seed: u64, ttl: Duration, max_pins: usize) -> (Arc<Router>, Cluster) {
    let router = Arc::new(Router::new(RouterSettings {
        ttl,
        max_pins,
        decider: DeciderId(node.id.0).automatic(),
        registry: RegistrySettings::default().with(ProbeKind::Http, None),
        restored_hold: HOLD_DOWN,
    }));
    let settings = ClusterSettings { claim_timeout: Duration::from_millis(150), seed };
    let cluster = Cluster::new(node, Arc::clone(&router), settings, node.started);
    (router, cluster)
}

/// Returns a discovery result with the given number of shards.
pub(crate) fn discovered_shards(shards: usize, labels: impl Fn(usize) -> Labels) -> ShardInput {
    let address = |shard| ([127, 0, 1, u8::try_from(shard).expect("few shards")], 80).into();
    let spec = |shard| ShardSpec { labels: labels(shard), ..ShardSpec::new(shard_name(shard), address(shard)) };
    let shards = (0..shards).map(spec).collect();
    ShardInput::Discovered { source: "list".into(), shards, hold_down: HOLD_DOWN }
}

impl World {
    pub(crate) fn start(&mut self, host: Host, snapshot: Vec<(RoomKey, Pin)>) {
        let slot = self.replicas.len();
        let id = ReplicaId(self.rng.random());
        let skew = self.skew[host];
        let started = self.clock_at(host);
        let node = Node { id, address: address(host), started };
        let (router, cluster) = new_process(node, self.rng.random(), self.plan.ttl, self.plan.max_pins);
        let restored = snapshot.len();
        trace!(self, "replica {slot} = {id} starts at host {host}, clock {skew} ms off, {restored} pins restored");
        router.restore(snapshot, started);
        self.replicas.push(Replica {
            host,
            node,
            router,
            cluster,
            alive: true,
            leaving: false,
            stopped_until: 0,
            bytes: [0; 2],
            tickets: 0,
            waiting: BTreeMap::new(),
            peer_bindings: BTreeMap::new(),
            failing_sources: 0,
        });
        self.slots.insert(id, slot);
        self.hosts[host] = Some(slot);
        self.configure_sources(slot);
        self.discover(host, HOLD_DOWN);
        for shard in 0..self.plan.shards {
            self.probe(host, shard);
            // The first health checks of a new shard run in quick succession.
            for n in 1..3 {
                self.after(n * 300 * MS, Event::Probe { host, shard });
            }
        }
        let late = self.discovery_delay(host);
        if late == 0 {
            self.report_peers(slot);
        } else {
            self.after(late, Event::PeersDiscovered(slot));
        }
        let phase = self.rng.random_range(0..TICK);
        self.after(phase, Event::Tick(slot));
        for peer in self.living() {
            if peer != slot {
                let after = self.rng.random_range(MS..60 * MS);
                // A peer does not find the new replica either while its own lookups fail.
                let peer_fails_until = self.net.lookups_fail_until.get(&self.replicas[peer].host).copied().unwrap_or(0);
                self.at((self.now + late).max(peer_fails_until) + after, Event::Connect(slot, peer));
            }
        }
    }

    /// Passes the result of a host's shard discovery to its replica.
    pub(crate) fn discover(&mut self, host: Host, hold_down: Duration) {
        let Some(slot) = self.hosts[host] else { return };
        let all = discovered_shards(self.plan.shards, |shard| self.plan.labels(shard));
        let ShardInput::Discovered { source, mut shards, .. } = all else { unreachable!() };

        shards.retain(|spec| {
            let actual = &self.shards[shard_number(&spec.name)];
            !actual.omitted_on.contains(&host) && !actual.removed_on.contains(&host)
        });
        self.replicas[slot].router.handle(ShardInput::Discovered { source, shards, hold_down }, self.clock(slot));
    }

    /// Advances a replica's hold-downs, and passes its tunnel counts to its state machine.
    pub(crate) fn report_shards(&mut self, slot: Slot) {
        if self.replicas[slot].failing_sources > 0 {
            self.replicas[slot].router.await_discovery(self.clock(slot));
        }
        let events = self.replicas[slot].router.handle(ShardInput::Tick, self.clock(slot));
        if !events.is_empty() {
            trace!(self, "replica {slot}: {events:?}");
        }

        let count = |shard| {
            self.clients.all.iter().map(|client| u32::from(client.open && client.route == Some((slot, shard)))).sum()
        };
        let tunnels = (0..self.plan.shards).map(|shard| (shard_name(shard), count(shard))).collect();
        self.input(slot, Input::Tunnels(tunnels));
        self.report_bindings(slot);

        let Replica { router, cluster, .. } = &self.replicas[slot];
        let totals = cluster.tunnels_by_shard();
        router.count_participants(|shard| totals.get(&shard.name).copied().unwrap_or(0), self.clock(slot));
    }

    /// Reports the discovered peers to a replica.
    pub(crate) fn report_peers(&mut self, slot: Slot) {
        let expected = self.plan.expected;
        if self.replicas[slot].alive {
            self.input(slot, Input::Peers((0..expected).map(address).collect()));
        }
    }

    /// Returns the discovery delay for a replica that starts now. DNS is slow for some seeds, but never shortly before
    /// a fault, which could kill the last replica that has the table.
    fn discovery_delay(&self, host: Host) -> Micros {
        if let Some(until) = self.net.lookups_fail_until.get(&host) {
            return until.saturating_sub(self.now);
        }

        let quiet = !self.plan.faults.iter().any(|(at, _)| *at > self.now && *at < self.now + 3 * SECOND);
        if self.plan.seed.is_multiple_of(4) && self.now > SECOND && quiet { 1_200 * MS } else { 0 }
    }

    pub(crate) fn fails_health_check(&self, host: Host, shard: usize) -> bool {
        self.shards[shard].down || self.shards[shard].unreachable_from.contains(&host)
    }

    /// Runs one health check of a shard from a host.
    pub(crate) fn probe(&mut self, host: Host, shard: usize) {
        let Some(slot) = self.hosts[host] else { return };
        let result = if self.fails_health_check(host, shard) {
            Err("no response".into())
        } else {
            self.check_latency(host, shard)
        };
        let now = self.clock(slot);
        let input = ShardInput::Probed { shard: shard_name(shard), probe: ProbeKind::Tcp, result };
        let events = self.replicas[slot].router.handle(input, now);
        if !events.is_empty() {
            trace!(self, "replica {slot} health check events: {events:?}");
        }
    }

    /// Passes an input to a replica and performs the resulting outputs.
    pub(crate) fn input(&mut self, slot: Slot, input: Input) {
        let now = self.clock(slot);
        if self.verbose && is_traced(&input) {
            trace!(self, "replica {slot} <- {input:?}");
        }
        let outputs = self.replicas[slot].cluster.handle(input, now);
        for output in outputs {
            self.output(slot, output);
        }
    }

    fn output(&mut self, slot: Slot, output: Output) {
        match output {
            Output::Send { to, lane, message } => {
                if self.verbose && is_traced_message(&message) {
                    trace!(self, "replica {slot} -> {} {lane:?} {message:?}", self.slots[&to]);
                }
                let to = self.slots[&to];
                self.send(slot, to, lane, &message);
            }
            Output::Dial(_) => self.count("dials"),
            Output::Answer { ticket, result } => {
                let Some(client) = self.replicas[slot].waiting.remove(&ticket) else {
                    return self.fail(&format!("replica {slot} responded to unknown or completed ticket {ticket}"));
                };
                match result {
                    Ok(decision) => {
                        trace!(self, "replica {slot} responds to client {client}: {decision:?}");
                        self.on_routed(slot, client, decision.shard);
                    }
                    Err(refusal) => {
                        trace!(self, "replica {slot} refuses client {client}: {refusal}");
                        self.count("refusals");
                        self.reconnect(client, 400 * MS..900 * MS);
                    }
                }
            }
            Output::CloseTunnels { key, except } => {
                let shard = except.map(|shard| self.shard_at(slot, shard));
                self.close_tunnels(slot, key, shard);
            }
            Output::CloseShard(shard) => {
                let shard = self.shard_at(slot, shard);
                let closed = self.disconnect_clients(50 * MS..500 * MS, |route| route == (slot, shard));
                *self.counts.entry("closed").or_default() += closed;
            }
            Output::Shards(events) => {
                trace!(self, "replica {slot}: {events:?}");
            }
            Output::Probe(shard) => {
                self.fail(&format!("replica {slot} requested a check of {shard:?} without a failure report"));
            }
            Output::ShareBindings => self.report_bindings(slot),
            Output::Event(event) => self.on_cluster_event(slot, &event),
        }
    }

    fn on_cluster_event(&mut self, slot: Slot, event: &ClusterEvent) {
        trace!(self, "replica {slot}: {event:?}");
        match event {
            ClusterEvent::Claimed { outcome: ClaimOutcome::Fallback, .. } => self.count("fallbacks"),
            ClusterEvent::Decided { decision, .. } => {
                self.count("decided");
                if !matches!(decision.outcome, PinEffect::Found) {
                    self.check_new_room(slot, decision.shard);
                }
            }
            ClusterEvent::Unconfirmed => self.count("unconfirmed"),
            ClusterEvent::Conflict { key } => {
                self.count("conflicts");
                self.check.contested.insert(*key);
            }
            ClusterEvent::MemberDown(node) => {
                let of = self.slots[&node.id];
                self.downs.push((self.now, slot, of));
                self.check_down(slot, of);
            }
            _ => {}
        }
    }

    /// Converts a replica's local shard ID to the simulation's shard number.
    pub(crate) fn shard_at(&self, slot: Slot, shard: ShardId) -> usize {
        shard_number(self.replicas[slot].router.shards().name(shard).expect("the ID came from this router"))
    }

    /// Returns the pins that a snapshot of the replica would contain.
    pub(crate) fn pins_of(&self, slot: Slot) -> Vec<(RoomKey, Pin)> {
        let mut pins = Vec::new();
        self.replicas[slot].router.for_each_pin(self.clock(slot), |key, view| pins.push((key, view.pin)));
        pins.sort_unstable_by_key(|(key, _)| *key);
        pins
    }
}

fn is_traced(input: &Input) -> bool {
    match input {
        Input::Tick | Input::Tunnels(_) | Input::BulkDrained(_) => false,
        Input::Received { message, .. } => is_traced_message(message),
        _ => true,
    }
}

/// Returns whether a message is traced. Periodic messages are omitted because they would flood the trace.
fn is_traced_message(message: &Message) -> bool {
    !matches!(
        message,
        Message::Gossip(_) | Message::Status(_) | Message::Digest(_) | Message::Leaves { .. } | Message::Seen(_)
    )
}
