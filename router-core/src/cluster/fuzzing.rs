//! Fuzz targets for the messages that a replica receives from its peers.

use std::{sync::Arc, time::Duration};

use super::{
    Cluster, ClusterSettings, Input, Node, Output, ReplicaId,
    members::Members,
    message::{MAX_MESSAGE, Message},
};
use crate::{
    pin::DeciderId,
    registry::{RegistrySettings, ShardInput},
    room::RoomKey,
    router::{Router, RouterSettings},
    shard::{ShardName, ShardSpec},
    time::Timestamp,
};

/// Capacity of the fuzzed replica's table.
const MAX_PINS: usize = 64;
/// Maximum number of steps in one fuzz input.
const MAX_STEPS: usize = 200;

fn node(number: u8) -> Node {
    let address = ([127, 0, 0, number], 7946).into();
    Node { id: ReplicaId(number.into()), address, started: Timestamp(5) }
}

/// Splits the next record off `data`: a kind byte, a two-byte length, and the payload.
fn part<'a>(data: &mut &'a [u8]) -> Option<(u8, &'a [u8])> {
    let (&[kind, high, low], rest) = data.split_first_chunk()?;
    let length = usize::from(u16::from_be_bytes([high, low])).min(rest.len());
    let (part, rest) = rest.split_at(length);
    *data = rest;
    Some((kind, part))
}

/// Fuzzes the codec: any input that decodes must encode to the same bytes, within the size limit.
pub fn message(data: &[u8]) {
    let Ok(message) = Message::decode(data) else { return };
    let encoded = message.encode();
    assert!(encoded.len() <= MAX_MESSAGE, "{message:?}");
    assert_eq!(Message::decode(&encoded), Ok(message));
    assert_eq!(encoded, data, "a message has two encodings");
}

/// Fuzzes membership with datagrams from connected replicas, advancing the time between them.
pub fn gossip(data: &[u8]) {
    let mut now = Timestamp(1_000_000);
    let mut members = Members::new(node(1), 1, now);
    for number in [2, 3] {
        members.link_up(node(number), now);
    }
    let mut data = data;
    for _ in 0..MAX_STEPS {
        let Some((kind, datagram)) = part(&mut data) else { break };
        members.gossip(ReplicaId(u64::from(kind & 3)), datagram, now);
        now = now + Duration::from_millis(u64::from(kind >> 2) * 10);
        members.tick(now);
        assert!(members.live().any(|(node, _)| node.id == ReplicaId(1)), "a replica must always consider itself live");
    }
    // Run long enough for every suspicion to time out.
    for _ in 0..20 {
        now = now + Duration::from_millis(100);
        members.tick(now);
    }
}

/// Fuzzes a whole replica with peer messages in any order, interleaved with requests, disconnects and ticks.
pub fn conversation(data: &[u8]) {
    let mut now = Timestamp(1_000_000);
    let (router, mut cluster) = replica(now);
    for number in [2, 3] {
        cluster.handle(Input::LinkUp(node(number)), now);
    }
    let mut data = data;
    for ticket in 0..MAX_STEPS as u64 {
        let Some((kind, bytes)) = part(&mut data) else { break };
        let from = ReplicaId(2 + u64::from(kind & 1));
        let input = match kind >> 1 & 7 {
            0 => Input::Tick,
            1 => Input::LinkDown(from),
            2 => Input::LinkUp(node(2 + (kind & 1))),
            3 => {
                let key = RoomKey(u128::from(bytes.first().copied().unwrap_or_default()));
                Input::RoomRequest { key, ticket, preference: None }
            }
            4 => Input::BulkDrained(from),
            _ => match Message::decode(bytes) {
                Ok(message) => Input::Received { from, message },
                Err(_) => continue,
            },
        };
        let outputs = cluster.handle(input, now);
        for output in outputs {
            if let Output::Send { message, .. } = output {
                assert!(message.encode().len() <= MAX_MESSAGE, "{message:?}");
            }
        }
        assert!(router.len() <= MAX_PINS, "the table must not exceed {MAX_PINS} pins");
        now = now + Duration::from_millis(u64::from(kind >> 4) * 20);
    }
    for _ in 0..20 {
        now = now + Duration::from_millis(100);
        cluster.handle(Input::Tick, now);
    }
    let waiting = cluster.in_progress();
    assert_eq!(waiting.claims, 0, "every request must get a response: {waiting:?}");
}

fn replica(now: Timestamp) -> (Arc<Router>, Cluster) {
    let router = Arc::new(Router::new(RouterSettings {
        ttl: Duration::from_secs(600),
        max_pins: MAX_PINS,
        decider: DeciderId(1),
        registry: RegistrySettings::default(),
        restored_hold: Duration::from_secs(30),
    }));
    let name = |number| ShardName::new(&format!("shard-{number}")).expect("valid shard name");
    let shard = |number: u8| ShardSpec::new(name(number), ([127, 0, 1, number], 80).into());
    let shards = [1, 2].map(shard).into();
    router.handle(ShardInput::Discovered { source: "list".into(), shards, hold_down: Duration::ZERO }, now);
    let settings = ClusterSettings { claim_timeout: Duration::from_millis(150), seed: 1 };
    let mut cluster = Cluster::new(node(1), Arc::clone(&router), settings, now);
    cluster.handle(Input::Peers(Vec::new()), now);
    (router, cluster)
}

/// Seed inputs for the fuzz targets: each kind of message, and sequences of them.
#[cfg(test)]
pub(crate) mod seeds {
    use super::{MAX_STEPS, node};
    use crate::{
        cluster::{
            ReplicaId, ReplicaState,
            members::Members,
            message::{ClaimRefusal, Message, ShardOverride, ShardReport, Status},
        },
        pin::{DeciderId, Pin},
        preference::Preference,
        room::RoomKey,
        shard::{Label, ShardName, ShardState},
        time::Timestamp,
    };

    fn part(kind: u8, bytes: &[u8]) -> Vec<u8> {
        let length = u16::try_from(bytes.len()).expect("a seed is short");
        [&[kind], length.to_be_bytes().as_slice(), bytes].concat()
    }

    /// Returns the datagrams that a replica sends in the first moments after connecting to a peer.
    fn datagrams(from: u8) -> Vec<Vec<u8>> {
        use crate::cluster::members::MemberEffect;
        let now = Timestamp(1_000_000);
        let mut members = Members::new(node(from), from.into(), now);
        let mut effects = members.link_up(node(1), now);
        // The response to the announcement makes the peer a member, which starts the SWIM probes.
        let mut other = Members::new(node(1), 1, now);
        other.link_up(node(from), now);
        for _ in 0..20 {
            let sent = effects.iter().filter_map(|effect| match effect {
                MemberEffect::Send { datagram, .. } => Some(datagram.clone()),
                _ => None,
            });
            let responses = sent.flat_map(|datagram| other.gossip(ReplicaId(from.into()), &datagram, now));
            for response in responses.collect::<Vec<_>>() {
                if let MemberEffect::Send { datagram, .. } = response {
                    effects.extend(members.gossip(ReplicaId(1), &datagram, now));
                }
            }
            effects.extend(members.tick(now + std::time::Duration::from_millis(400)));
            if effects.len() > 6 {
                break;
            }
        }
        let datagram = |effect| if let MemberEffect::Send { datagram, .. } = effect { Some(datagram) } else { None };
        effects.into_iter().filter_map(datagram).take(6).collect()
    }

    pub(crate) fn messages() -> Vec<Message> {
        let name = |number| ShardName::new(&format!("shard-{number}")).expect("valid shard name");
        let pin = |shard| Pin {
            shard: name(shard),
            epoch: 1,
            ended: false,
            created: Timestamp(999_000),
            decider: DeciderId(2),
            last_seen: Timestamp(999_500),
        };
        let key = RoomKey(7);
        let shard_override =
            |state| ShardOverride { shard: name(1), state, weight: None, at: Timestamp(5), by: ReplicaId(2) };
        let status = Status {
            is_continued: false,
            state: ReplicaState::Ready,
            shards: vec![ShardReport { shard: name(1), down: true, tunnels: 3 }],
            overrides: vec![shard_override(Some(ShardState::Draining)), shard_override(None)],
        };
        let label = |text| Some(Label::new(text).expect("valid label"));
        let preference =
            Preference { shard: Some(name(2)), release: label("r42"), or_release: label("r41"), region: label("eu-1") };
        vec![
            Message::Status(status),
            Message::Claim { id: 1, key, relayed: true, preference: None },
            Message::Claim { id: 2, key, relayed: false, preference: None },
            Message::Claim { id: 3, key, relayed: false, preference: Some(preference) },
            Message::Granted { id: 1, pin: pin(1) },
            Message::Refused { id: 1, why: ClaimRefusal::Awaited },
            Message::Propose { id: 1, key, pin: pin(1) },
            Message::Accepted { id: 1 },
            Message::Existing { id: 1, pin: pin(2) },
            Message::Pins(vec![(key, pin(1)), (RoomKey(8), pin(2))]),
            Message::Seen(vec![(key, 1, Timestamp(999_900))]),
            Message::Census(vec![(key, name(1), 2)]),
            Message::Settled(vec![(key, pin(2))]),
            Message::Digest(vec![7; 256]),
            Message::Leaves { group: 0, leaves: vec![9; 256] },
            Message::LeafPins { group: 0, leaf: 0, pins: vec![(key, pin(1))], answer: true },
            Message::SnapshotRequest,
            Message::SnapshotEnd { pins: 2 },
            Message::Page { key, shard: name(1) },
            Message::FailureReport(name(1)),
            Message::Overrides(vec![
                ShardOverride { weight: Some(50), ..shard_override(None) },
                shard_override(Some(ShardState::Down)),
            ]),
            Message::Goodbye,
            Message::SnapshotPins(vec![(key, pin(1))]),
        ]
    }

    pub(crate) fn message() -> Vec<Vec<u8>> {
        let gossip = datagrams(2).into_iter().map(|datagram| Message::Gossip(datagram).encode());
        messages().iter().map(Message::encode).chain(gossip.take(1)).collect()
    }

    pub(crate) fn gossip() -> Vec<Vec<u8>> {
        let all = datagrams(2);
        assert!(!all.is_empty(), "a replica must send datagrams to a new peer");
        let each = all.iter().map(|datagram| part(0x12, datagram));
        let combined = each.clone().take(MAX_STEPS).collect::<Vec<_>>().concat();
        each.chain([combined]).collect()
    }

    pub(crate) fn conversation() -> Vec<Vec<u8>> {
        // Record kinds: 10 and 11 are messages from replicas 2 and 3, 6 is a request, 0 a tick, 2 a disconnect and 4 a
        // connect.
        let records: Vec<_> = message().iter().map(|bytes| part(10, bytes)).collect();
        let first = [part(6, &[7]), part(0xf0, &[])].concat();
        let single_messages =
            records.iter().map(|records| [first.clone(), records.clone(), part(6, &[8]), part(0xf0, &[])].concat());
        let combined =
            [first.clone(), records.concat(), part(2, &[]), part(4, &[]), records.concat(), part(0xf0, &[])].concat();
        single_messages.chain([combined]).collect()
    }
}
