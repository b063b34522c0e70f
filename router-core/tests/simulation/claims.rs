//! Claim tests with a few replicas and manual message delivery. They cover message orderings that random runs rarely
//! reach, and code mutations that those runs did not detect.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use router_core::{
    cluster::{
        Cluster, ClusterEvent, Input, Node, Output, ReplicaId, ReplicaState,
        message::{ClaimRefusal, Message, ShardReport, Status},
    },
    pin::{DeciderId, Pin},
    preference::Preference,
    registry::{ProbeKind, RegistrySettings, ShardInput},
    room::RoomKey,
    router::{PinEffect, Refusal, Router},
    shard::{Labels, ShardName, ShardState},
    time::Timestamp,
};

use super::replica::{address, discovered_shards, new_process, shard_name};

struct Replica {
    node: Node,
    router: Arc<Router>,
    cluster: Cluster,
}

/// A fully connected cluster. Messages are queued until the test delivers them.
struct TestCluster {
    now: Timestamp,
    replicas: Vec<Replica>,
    /// Messages in flight, with their sender and receiver.
    in_flight: VecDeque<(usize, usize, Message)>,
    completed: Vec<(usize, u64)>,
    /// Number of requests whose response says that they created the pin.
    creators: usize,
    /// The replica and ticket of each request that was refused because its replica had left the cluster.
    refused: Vec<(usize, u64)>,
    unconfirmed: usize,
}

impl TestCluster {
    /// Returns a cluster of `count` ready replicas with no messages in flight.
    fn with_replicas(count: u8) -> Self {
        let replicas = (0..count).map(Replica::new).collect();
        let mut cluster = Self {
            now: Timestamp(1_000_000),
            replicas,
            in_flight: VecDeque::new(),
            completed: Vec::new(),
            creators: 0,
            refused: Vec::new(),
            unconfirmed: 0,
        };
        let addresses: Vec<_> = cluster.replicas.iter().map(|replica| replica.node.address).collect();
        for n in 0..usize::from(count) {
            cluster.input(n, Input::Peers(addresses.clone()));
        }
        for (a, b) in pairs(count.into()) {
            let node = cluster.replicas[b].node;
            cluster.input(a, Input::LinkUp(node));
        }
        let ready = |replica: &Replica| {
            let mut live = replica.cluster.live();
            live.by_ref().filter(|(_, state)| *state == ReplicaState::Ready).count() == usize::from(count)
        };
        for _ in 0..1_000 {
            cluster.tick();
            if cluster.replicas.iter().all(ready) {
                break;
            }
        }
        assert!(cluster.replicas.iter().all(ready), "all replicas must see each other as ready");
        cluster
    }

    fn tick(&mut self) {
        self.now = self.now + Duration::from_millis(10);
        for n in 0..self.replicas.len() {
            self.input(n, Input::Tick);
        }
        self.deliver_all();
    }

    fn input(&mut self, n: usize, input: Input) {
        for output in self.replicas[n].cluster.handle(input, self.now) {
            match output {
                Output::Send { to, message, .. } => {
                    let to = self.replicas.iter().position(|replica| replica.node.id == to);
                    self.in_flight.extend(to.map(|to| (n, to, message)));
                }
                Output::Answer { ticket, result: Err(Refusal::Joining) } => self.refused.push((n, ticket)),
                Output::Answer { ticket, result } => {
                    self.creators += usize::from(result.expect("a shard accepts the room").outcome != PinEffect::Found);
                    self.completed.push((n, ticket));
                }
                Output::Event(ClusterEvent::Unconfirmed) => self.unconfirmed += 1,
                _ => {}
            }
        }
    }

    fn deliver(&mut self, at: usize) {
        let (from, to, message) = self.in_flight.remove(at).expect("message is in flight");
        let from = self.replicas[from].node.id;
        self.input(to, Input::Received { from, message });
    }

    fn deliver_all(&mut self) {
        while !self.in_flight.is_empty() {
            self.deliver(0);
        }
    }

    /// Delivers the first message from `from` to `to` that matches `kind`.
    fn deliver_one(&mut self, from: usize, to: usize, kind: fn(&Message) -> bool) {
        let at = self.in_flight.iter().position(|(a, b, message)| (*a, *b) == (from, to) && kind(message));
        self.deliver(at.unwrap_or_else(|| panic!("no matching message from {from} to {to}: {:?}", self.in_flight)));
    }

    fn pin(&self, n: usize, room: RoomKey) -> Option<Pin> {
        self.replicas[n].router.get(room, self.now).map(|(pin, ..)| pin)
    }
}

fn pairs(count: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..count).flat_map(move |a| (0..count).filter(move |b| *b != a).map(move |b| (a, b)))
}

impl Replica {
    fn new(n: u8) -> Self {
        let (id, started) = (ReplicaId(u64::from(n) + 1), Timestamp(1_000_000));
        let node = Node { id, address: address(n.into()), started };
        let (router, cluster) = new_process(node, id.0, Duration::from_secs(600), 1_000);
        router.handle(discovered_shards(3, |_| Labels::default()), started);
        let replica = Self { node, router, cluster };
        (0..3).for_each(|shard| replica.probe(shard, Ok(()), started));
        replica
    }

    fn probe(&self, shard: usize, result: Result<(), &str>, now: Timestamp) {
        let result = result.map_err(Into::into);
        self.router.handle(ShardInput::Probed { shard: shard_name(shard), probe: ProbeKind::Tcp, result }, now);
    }
}

fn is_proposal(message: &Message) -> bool {
    matches!(message, Message::Propose { .. })
}

/// Returns a room for which the replicas rank 0, 1, 2. It is found by trial in an identical cluster.
fn room() -> RoomKey {
    let mut others = TestCluster::with_replicas(3);
    for n in 0..1_000 {
        let room = RoomKey(n << 64 | n);
        others.input(0, Input::RoomRequest { key: room, ticket: 0, preference: None });
        let first_two = others.in_flight.iter().any(|(a, b, message)| (*a, *b) == (0, 1) && is_proposal(message));
        others.deliver_all();
        if first_two {
            return room;
        }
    }
    panic!("no room found, although one in six should have this ranking");
}

#[test]
fn placement_reaches_all_replicas_without_a_tick() {
    let (mut cluster, room) = (TestCluster::with_replicas(3), room());
    cluster.input(2, Input::RoomRequest { key: room, ticket: 7, preference: None });
    assert_eq!(cluster.pin(0, room), None, "the owner has not received the claim yet");
    cluster.deliver_one(2, 0, |message| matches!(message, Message::Claim { .. }));
    cluster.deliver_one(0, 1, is_proposal);
    assert!(cluster.completed.is_empty(), "no response before the second replica confirms");
    cluster.deliver_all();
    assert_eq!(cluster.completed, [(2, 7)]);
    let pin = cluster.pin(0, room);
    assert!(pin.is_some() && cluster.pin(1, room) == pin && cluster.pin(2, room) == pin);
}

#[test]
fn only_one_concurrent_request_creates_the_pin() {
    let (mut cluster, room) = (TestCluster::with_replicas(3), room());
    for n in [0, 1] {
        cluster.input(n, Input::RoomRequest { key: room, ticket: 1, preference: None });
    }
    cluster.deliver_all();
    assert_eq!((cluster.completed.len(), cluster.creators), (2, 1));
}

/// The owner places a room for a local request while the second replica places it for a forwarded claim. Each proposes
/// to the other, and the lower-ranked one yields immediately. If both waited, both would time out and commit
/// unconfirmed placements.
#[test]
fn lower_ranked_replica_yields_on_mutual_proposals() {
    for owner_receives_first in [true, false] {
        let (mut cluster, room) = (TestCluster::with_replicas(3), room());
        cluster.input(0, Input::RoomRequest { key: room, ticket: 1, preference: None });
        let third = cluster.replicas[2].node.id;
        let message = Message::Claim { id: 99, key: room, relayed: true, preference: None };
        cluster.input(1, Input::Received { from: third, message });
        assert_eq!(
            cluster.in_flight.iter().filter(|(.., message)| is_proposal(message)).count(),
            2,
            "{:?}",
            cluster.in_flight
        );
        let order = if owner_receives_first { [(1, 0), (0, 1)] } else { [(0, 1), (1, 0)] };
        for (from, to) in order {
            cluster.deliver_one(from, to, is_proposal);
        }
        let granted = |message: &(usize, usize, Message)| match message {
            (1, 2, Message::Granted { id: 99, pin }) => Some(pin.clone()),
            _ => None,
        };
        // Deliver without ticks, so that no timeout can fire.
        let mut granted_pin = None;
        while !cluster.in_flight.is_empty() {
            granted_pin = granted_pin.or_else(|| granted(&cluster.in_flight[0]));
            cluster.deliver(0);
        }
        assert_eq!(cluster.completed, [(0, 1)], "the owner's request got a response");
        let pin = cluster.pin(0, room).expect("the room is pinned");
        assert_eq!(pin.decider, DeciderId(cluster.replicas[0].node.id.0).automatic(), "the owner's placement wins");
        assert_eq!(granted_pin.map(|pin| pin.shard), Some(pin.shard.clone()), "the third replica got the same shard");
        for n in 1..3 {
            assert_eq!(cluster.pin(n, room).as_ref(), Some(&pin), "{n}");
        }
        for _ in 0..20 {
            cluster.tick();
        }
        assert_eq!(cluster.unconfirmed, 0);
    }
}

/// A replica defers a proposal while its own is unconfirmed, and then cannot store any pin for the room. Accepting the
/// proposal would make its sender believe that two replicas know the placement.
#[test]
fn deferred_proposal_is_refused_by_a_replica_with_a_full_table() {
    let (mut cluster, room) = (TestCluster::with_replicas(3), room());
    let from = cluster.replicas[2].node.id;
    let pin = cluster.replicas[2].router.choose(room, cluster.now, None).expect("a shard accepts the room");
    let claim = Message::Claim { id: 98, key: room, relayed: true, preference: None };
    for message in [claim, Message::Propose { id: 99, key: room, pin }] {
        cluster.input(0, Input::Received { from, message });
    }
    cluster.replicas[0].router.set_limits(Duration::from_secs(600), 0);
    cluster.deliver_one(0, 1, is_proposal);
    cluster.deliver_one(1, 0, |message| matches!(message, Message::Accepted { .. }));
    assert_eq!(cluster.pin(0, room), None);
    assert_eq!(cluster.in_flight, [98, 99].map(|id| (0, 2, Message::Refused { id, why: ClaimRefusal::TableFull })));
}

/// The owner responds to a client and dies before broadcasting the pin. The second replica, which accepted the
/// proposal, broadcasts it instead.
#[test]
fn second_replica_broadcasts_pin_of_dead_owner() {
    let (mut cluster, room) = (TestCluster::with_replicas(3), room());
    cluster.input(0, Input::RoomRequest { key: room, ticket: 1, preference: None });
    cluster.deliver_one(0, 1, is_proposal);
    cluster.deliver_one(1, 0, |message| matches!(message, Message::Accepted { .. }));
    assert_eq!(cluster.completed, [(0, 1)], "the owner responded to its client");
    let dead = cluster.replicas[0].node.id;
    // The owner's last messages are lost.
    cluster.in_flight.retain(|(from, to, _)| *from != 0 && *to != 0);
    assert_eq!(cluster.pin(2, room), None);
    for n in [1, 2] {
        cluster.input(n, Input::LinkDown(dead));
    }
    cluster.deliver_all();
    let pin = cluster.pin(0, room);
    assert!(pin.is_some());
    assert_eq!(cluster.pin(2, room), pin, "the pin is broadcast without a tick or a repair");
}

/// Peers ignore a replica after its `Goodbye`, so they could place the rooms that it is claiming on different shards.
/// If a new process replaces the replica, that process has already taken over its table.
#[test]
fn departed_replica_places_no_rooms() {
    let (mut cluster, room) = (TestCluster::with_replicas(3), room());
    cluster.input(0, Input::RoomRequest { key: room, ticket: 1, preference: None });
    assert!(cluster.in_flight.iter().any(|(.., message)| is_proposal(message)), "the proposal awaits confirmation");
    cluster.input(0, Input::Quit);
    for other in [1, 2] {
        let id = cluster.replicas[other].node.id;
        cluster.input(0, Input::LinkDown(id));
    }
    cluster.input(0, Input::RoomRequest { key: room, ticket: 2, preference: None });
    assert_eq!(cluster.refused, [(0, 1), (0, 2)], "both requests are refused");
    assert_eq!((cluster.pin(0, room), cluster.completed.len()), (None, 0));
}

#[test]
fn failure_report_makes_the_other_replicas_check_the_shard() {
    let mut cluster = TestCluster::with_replicas(2);
    let reporter = cluster.replicas[0].node.id;
    cluster.input(0, Input::CheckFailed(shard_name(1)));
    let message = Message::FailureReport(shard_name(1));
    assert_eq!(cluster.in_flight, [(0, 1, message.clone())]);
    let receiver = &mut cluster.replicas[1];
    let shard = receiver.router.shards().by_name(shard_name(1).as_str()).expect("shard exists").id;
    assert_eq!(
        receiver.cluster.handle(Input::Received { from: reporter, message }, cluster.now),
        [Output::Probe(shard)]
    );
}

/// Returns a preference for the named shard.
fn preference_for(shard: &ShardName) -> Option<Preference> {
    Some(Preference { shard: Some(shard.clone()), ..Preference::default() })
}

/// Requests a room through replica 2. Returns the room's shard and the preference in the claim that the owner received.
fn request_with(
    cluster: &mut TestCluster,
    room: RoomKey,
    preference: Option<Preference>,
) -> (ShardName, Option<Preference>) {
    cluster.input(2, Input::RoomRequest { key: room, ticket: 7, preference });
    let claim = cluster.in_flight.iter().find_map(|(from, to, message)| match message {
        Message::Claim { preference, .. } if (*from, *to) == (2, 0) => Some(preference.clone()),
        _ => None,
    });
    cluster.deliver_all();
    let pin = cluster.pin(0, room).expect("the room is pinned");
    for n in 1..3 {
        assert_eq!(cluster.pin(n, room).as_ref(), Some(&pin), "{n}");
    }
    (pin.shard, claim.expect("the owner received a claim"))
}

/// The owner places the room, but only the claiming replica knows the preference.
#[test]
fn owner_honours_preference_in_claim() {
    let room = room();
    for shard in &[0, 1, 2].map(shard_name) {
        let (pinned, claimed_preference) =
            request_with(&mut TestCluster::with_replicas(3), room, preference_for(shard));
        assert_eq!((&pinned, claimed_preference), (shard, preference_for(shard)));
    }
}

/// The owner dies before responding, and the next replica in rank gets the same preference.
#[test]
fn preference_survives_owner_failure() {
    let room = room();
    for shard in [0, 1, 2].map(shard_name) {
        let mut cluster = TestCluster::with_replicas(3);
        cluster.input(2, Input::RoomRequest { key: room, ticket: 7, preference: preference_for(&shard) });
        let dead = cluster.replicas[0].node.id;
        cluster.in_flight.clear();
        for n in [1, 2] {
            cluster.input(n, Input::LinkDown(dead));
        }
        // Drop all messages to and from replica 0.
        for _ in 0..30 {
            cluster.now = cluster.now + Duration::from_millis(10);
            (1..3).for_each(|n| cluster.input(n, Input::Tick));
            cluster.in_flight.retain(|(from, to, _)| *from != 0 && *to != 0);
            cluster.deliver_all();
        }
        assert_eq!(cluster.completed, [(2, 7)]);
        assert_eq!(cluster.pin(2, room).map(|pin| pin.shard), Some(shard));
    }
}

/// A replica's last status can arrive after it was declared down, while its connection is still open.
#[test]
fn tunnel_counts_of_dead_replica_are_discarded() {
    let mut cluster = TestCluster::with_replicas(3);
    let (dead, shard) = (cluster.replicas[2].node.id, shard_name(0));
    let report = ShardReport { shard: shard.clone(), down: false, tunnels: 7 };
    let last = Status { is_continued: false, state: ReplicaState::Ready, shards: vec![report], overrides: Vec::new() };
    for message in [Message::Status(last.clone()), Message::Goodbye, Message::Status(last)] {
        cluster.input(0, Input::Received { from: dead, message });
    }
    cluster.input(0, Input::LinkDown(dead));
    assert_eq!(cluster.replicas[0].cluster.tunnels_by_shard().get(&shard).copied().unwrap_or(0), 0);
}

/// A dead shard stays down for all replicas when a new replica has not checked it yet.
#[test]
fn replica_without_health_check_result_does_not_vote() {
    let mut cluster = TestCluster::with_replicas(2);
    let states = |cluster: &mut TestCluster, shard| {
        // Wait until the replicas have exchanged their health check results.
        (0..250).for_each(|_| cluster.tick());
        let routers = cluster.replicas.iter().map(|replica| replica.router.shards());
        routers.map(|shards| shards.by_name(shard).expect("shard exists").state).collect::<Vec<_>>()
    };
    (0..3).for_each(|_| cluster.replicas[0].probe(0, Err("refused"), cluster.now));
    assert_eq!(states(&mut cluster, "shard-0"), [ShardState::Ready; 2], "a tied vote keeps the shard ready");
    // Disabling and re-enabling health checks discards their results, as a restart does.
    for tcp in [None, Some((2, 3))] {
        let settings = RegistrySettings::default().with(ProbeKind::Tcp, tcp).with(ProbeKind::Http, None);
        cluster.replicas[1].router.set_registry(settings);
    }
    assert_eq!(states(&mut cluster, "shard-0"), [ShardState::Down; 2]);
    assert_eq!(states(&mut cluster, "shard-1"), [ShardState::Ready; 2]);
}
