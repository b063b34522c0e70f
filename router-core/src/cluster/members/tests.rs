use std::net::Ipv4Addr;

use bytes::BufMut;
use foca::{Codec as _, Header, Message};
use proptest::prelude::*;

use super::*;

fn node(n: u64) -> Node {
    let host = u8::try_from(n).expect("node number fits in a byte");
    Node { id: ReplicaId(n), address: ([127, 0, 0, host], 7946).into(), started: Timestamp(5) }
}

fn at(millis: u64) -> Timestamp {
    Timestamp(1_000_000 + millis)
}

fn members(n: u64) -> Members {
    Members::new(node(n), n, at(0))
}

/// Delivers datagrams between `a` and `b` until none remain. Returns the other effects of `a` and of `b`.
fn exchange_datagrams(
    a: &mut Members,
    b: &mut Members,
    effects: Vec<MemberEffect>,
    now: Timestamp,
) -> [Vec<MemberEffect>; 2] {
    let mut rest = [Vec::new(), Vec::new()];
    let mut queue: Vec<_> = effects.into_iter().map(|effect| (0, effect)).collect();
    while !queue.is_empty() {
        let (by, effect) = queue.remove(0);
        let MemberEffect::Send { datagram, .. } = effect else {
            rest[by].push(effect);
            continue;
        };
        let (from, to) = if by == 0 { (a.me.id, &mut *b) } else { (b.me.id, &mut *a) };
        queue.extend(to.gossip(from, &datagram, now).into_iter().map(|effect| (1 - by, effect)));
    }
    rest
}

/// Returns two replicas that know each other as members.
fn connected_pair() -> (Members, Members) {
    let (mut a, mut b) = (members(1), members(2));
    assert_eq!(b.link_up(node(1), at(0)).len(), 1);
    let effects = a.link_up(node(2), at(0));
    let [ours, theirs] = exchange_datagrams(&mut a, &mut b, effects, at(0));
    assert_eq!((ours, theirs), (vec![MemberEffect::Up(node(2))], vec![MemberEffect::Up(node(1))]));
    (a, b)
}

fn datagram(from: Identity, to: Identity, message: Message<Identity>, members: &[Member<Identity>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let header = Header { src: from, src_incarnation: 0, dst: to, message };
    Codec.encode_header(&header, &mut bytes).unwrap();
    if !members.is_empty() {
        bytes.put_u16(u16::try_from(members.len()).unwrap());
    }
    for member in members {
        Codec.encode_member(member, &mut bytes).unwrap();
    }
    bytes
}

fn identities() -> impl Strategy<Value = Identity> {
    (any::<(u64, u64, u16)>(), any::<std::net::IpAddr>(), any::<u16>()).prop_map(
        |((id, started, generation), ip, port)| Identity {
            node: Node { id: ReplicaId(id), address: (ip, port).into(), started: Timestamp(started) },
            generation,
        },
    )
}

fn messages() -> impl Strategy<Value = Message<Identity>> {
    prop_oneof![
        any::<u8>().prop_map(Message::Ping),
        any::<u8>().prop_map(Message::Ack),
        (identities(), any::<u8>()).prop_map(|(target, probe_number)| Message::PingReq { target, probe_number }),
        (identities(), any::<u8>()).prop_map(|(origin, probe_number)| Message::IndirectPing { origin, probe_number }),
        (identities(), any::<u8>()).prop_map(|(target, probe_number)| Message::IndirectAck { target, probe_number }),
        (identities(), any::<u8>()).prop_map(|(origin, probe_number)| Message::ForwardedAck { origin, probe_number }),
        Just(Message::Announce),
        Just(Message::Feed),
        Just(Message::Gossip),
        Just(Message::TurnUndead),
    ]
}

proptest! {
    #[test]
    fn header_round_trips(src in identities(), dst in identities(), src_incarnation: u16, message in messages()) {
        let header = Header { src, src_incarnation, dst, message };
        let mut bytes = Vec::new();
        Codec.encode_header(&header, &mut bytes).unwrap();
        prop_assert!(bytes.len() <= 4 * 37, "{}", bytes.len());
        let mut rest = &bytes[..];
        prop_assert_eq!(Codec.decode_header(&mut rest).unwrap(), header);
        prop_assert!(rest.is_empty());
        for len in 0..bytes.len() {
            prop_assert!(Codec.decode_header(&bytes[..len]).is_err());
        }
    }

    #[test]
    fn member_round_trips(identity in identities(), incarnation: u16, state in 0u8..3) {
        let state = [State::Alive, State::Suspect, State::Down][usize::from(state)];
        let member = Member::new(identity, incarnation, state);
        let mut bytes = Vec::new();
        Codec.encode_member(&member, &mut bytes).unwrap();
        prop_assert_eq!(Codec.decode_member(&bytes[..]).unwrap(), member.clone());
        // Nothing is written if the buffer is too small.
        let mut short = Vec::new().limit(bytes.len() - 1);
        prop_assert_eq!(Codec.encode_member(&member, &mut short), Err(identity::Malformed));
        prop_assert!(short.into_inner().is_empty());
    }

    /// Well-formed but arbitrary datagrams, including updates about the receiver, must not break the invariants.
    #[test]
    fn arbitrary_datagrams_are_tolerated(
        datagrams in prop::collection::vec((messages(), prop::collection::vec((identities(), any::<u16>(), 0u8..3, 0u8..4), 0..20)), 1..20)
    ) {
        let (mut a, b) = connected_pair();
        for (n, (message, about)) in datagrams.into_iter().enumerate() {
            let now = at(10 + n as u64 * 50);
            let about: Vec<_> = about.into_iter().map(|(other, incarnation, state, who)| {
                let id = [*a.foca.identity(), *b.foca.identity(), other, other][usize::from(who)];
                Member::new(id, incarnation, [State::Alive, State::Suspect, State::Down][usize::from(state)])
            }).collect();
            let bytes = datagram(*b.foca.identity(), *a.foca.identity(), message, &about);
            a.gossip(ReplicaId(2), &bytes, now);
            a.tick(now);
            prop_assert!(a.foca.iter_membership_state().len() <= MAX_KNOWN_MEMBERS);
            prop_assert!(!a.live.contains_key(&ReplicaId(1)));
        }
    }
}

#[test]
fn datagram_with_wrong_sender_is_dropped() {
    let (mut a, b) = connected_pair();
    let down_update = Member::down(*a.foca.identity());
    let (ours, theirs) = (*a.foca.identity(), *b.foca.identity());
    let valid_datagram = datagram(theirs, ours, Message::Gossip, &[down_update]);
    // The datagram is dropped if it arrives from a different replica or from an unconnected one.
    a.link_up(node(3), at(0));
    assert_eq!(a.gossip(ReplicaId(3), &valid_datagram, at(1)), []);
    assert_eq!(a.gossip(ReplicaId(4), &valid_datagram, at(1)), []);
    assert_eq!(a.foca.identity().generation, 0);
    assert_ne!(a.gossip(ReplicaId(2), &valid_datagram, at(1)), []);
    assert_eq!(a.foca.identity().generation, 1);
}

#[test]
fn gossip_cannot_exceed_member_limit() {
    let (mut a, b) = connected_pair();
    let (ours, theirs) = (*a.foca.identity(), *b.foca.identity());
    for n in 0..100u16 {
        let unknown_member = |k: u16| {
            let address = (Ipv4Addr::from_bits(0x0a00_0000 + u32::from(n) * 20 + u32::from(k)), 1).into();
            Member::alive(Identity::first(Node {
                id: ReplicaId(u64::from(n) * 20 + 100 + u64::from(k)),
                address,
                started: at(0),
            }))
        };
        let about: Vec<_> = (0..20).map(unknown_member).collect();
        a.gossip(ReplicaId(2), &datagram(theirs, ours, Message::Gossip, &about), at(1));
    }
    let known = a.foca.iter_membership_state().len();
    assert!((200..=MAX_KNOWN_MEMBERS).contains(&known), "{known}");
    // Dials are limited by the number of known members and by the dial interval.
    assert!(a.dialled.len() <= MAX_KNOWN_MEMBERS);
}

#[test]
fn goodbye_is_permanent() {
    let (mut a, mut b) = connected_pair();
    b.leave(at(50));
    assert_eq!(b.tick(at(60)), []);
    assert_eq!(b.link_up(node(3), at(60)), []);
    assert_eq!(
        a.status(ReplicaId(2), ReplicaState::Draining, at(5)),
        [MemberEffect::State(ReplicaId(2), ReplicaState::Draining)]
    );

    let effects = a.goodbye(ReplicaId(2), at(60));
    assert!(effects.contains(&MemberEffect::Down(node(2))), "{effects:?}");
    assert!(!a.is_live(ReplicaId(2)) && !a.is_linked(ReplicaId(2)));
    assert_eq!(a.link_up(node(2), at(70)), []);
    // Gossip about a later generation does not readmit the replica either.
    a.link_up(node(3), at(80));
    let later = Identity { node: node(2), generation: 9 };
    let gossip_datagram =
        datagram(Identity::first(node(3)), *a.foca.identity(), Message::Gossip, &[Member::alive(later)]);
    assert_eq!(a.gossip(ReplicaId(3), &gossip_datagram, at(90)), [MemberEffect::Up(node(3))]);
    assert_eq!(a.live().count(), 2);
}

/// A `Goodbye` can arrive before the first datagram.
#[test]
fn goodbye_before_first_datagram_excludes_replica() {
    let mut a = members(1);
    a.link_up(node(2), at(0));
    assert_eq!(a.goodbye(ReplicaId(2), at(1)), []);
    assert_eq!(a.goodbye(ReplicaId(3), at(1)), []);
    a.link_up(node(3), at(1));
    let gossip_datagram = datagram(
        Identity::first(node(3)),
        Identity::first(node(1)),
        Message::Gossip,
        &[Member::alive(Identity::first(node(2)))],
    );
    assert_eq!(
        a.gossip(ReplicaId(3), &gossip_datagram, at(2)).iter().filter(|e| matches!(e, MemberEffect::Up(_))).count(),
        1
    );
    assert!(!a.is_live(ReplicaId(2)));
}

#[test]
fn member_states_follow_status_reports() {
    let (mut a, _) = connected_pair();
    assert_eq!(a.linked().collect::<Vec<_>>(), [(ReplicaId(2), ReplicaState::Joining)]);
    assert_eq!(a.ready().count(), 0);
    a.set_state(ReplicaState::Ready);
    assert_eq!(a.ready().collect::<Vec<_>>(), [ReplicaId(1)]);
    let ready = ReplicaState::Ready;
    assert_eq!(a.status(ReplicaId(2), ready, at(5)), [MemberEffect::State(ReplicaId(2), ready)]);
    assert_eq!(a.status(ReplicaId(2), ready, at(5)), []);
    assert_eq!(a.status(ReplicaId(3), ready, at(5)), [], "no connection");
    assert_eq!(a.ready().collect::<Vec<_>>(), [ReplicaId(1), ReplicaId(2)]);
    assert!(a.is_ready(ReplicaId(1)) && a.is_ready(ReplicaId(2)) && !a.is_ready(ReplicaId(3)));
    // The state is kept while the replica is disconnected but live, and forgotten once it is down.
    a.link_down(ReplicaId(2), at(10));
    assert!(a.is_ready(ReplicaId(2)));
    for millis in (20..1_000).step_by(50) {
        a.tick(at(millis));
    }
    assert!(!a.is_live(ReplicaId(2)));
    assert!(!a.states.contains_key(&ReplicaId(2)));
}

/// The suspect has little time to refute, so the suspicion is gossiped immediately.
#[test]
fn suspicion_is_gossiped_immediately() {
    let (mut a, _) = connected_pair();
    a.link_up(node(3), at(0));
    let hello = datagram(Identity::first(node(3)), *a.foca.identity(), Message::Gossip, &[]);
    assert_eq!(a.gossip(ReplicaId(3), &hello, at(0)), [MemberEffect::Up(node(3))]);
    let effects = a.link_down(ReplicaId(2), at(10));
    let is_sent_to_third =
        |effect: &MemberEffect| matches!(effect, MemberEffect::Send { to, .. } if *to == ReplicaId(3));
    assert!(effects.iter().any(is_sent_to_third), "{effects:?}");
    assert!(effects.contains(&MemberEffect::Dial(node(2).address)), "{effects:?}");
}

#[test]
fn restarted_replica_replaces_its_predecessor_whatever_its_clock_shows() {
    let (mut a, mut b) = connected_pair();
    for n in 1..=2 * MAX_KNOWN_MEMBERS as u64 {
        a.link_down(b.me.id, at(n));
        let restarted = Node { id: ReplicaId(100 + n), started: Timestamp(n % 3), ..node(2) };
        b = Members::new(restarted, n, at(n));
        b.link_up(node(1), at(n));
        let effects = a.link_up(restarted, at(n));
        exchange_datagrams(&mut a, &mut b, effects, at(n));

        assert_eq!(a.live().map(|(node, _)| node).collect::<Vec<_>>(), [node(1), restarted]);
    }
}

#[test]
fn replica_that_is_declared_down_repeatedly_does_not_flood_network() {
    let mut a = members(1);
    let (same, other) = (node(1).address, node(3));
    a.link_up(other, at(0));
    let rival = Identity::first(Node { id: ReplicaId(9), address: same, started: Timestamp(6) });
    let mut sent = 0;
    for millis in (0..10_000).step_by(10) {
        let undead = datagram(Identity::first(other), *a.foca.identity(), Message::TurnUndead, &[Member::alive(rival)]);
        sent += a.gossip(other.id, &undead, at(millis)).len() + a.tick(at(millis)).len();
    }
    assert!((5..=12).contains(&a.foca.identity().generation), "{}", a.foca.identity().generation);
    assert!(sent < 600, "{sent}");
}

#[test]
fn ipv6_scope_and_flow_label_are_ignored() {
    let scoped = std::net::SocketAddrV6::new(std::net::Ipv6Addr::LOCALHOST, 7946, 3, 4);
    let mut a = members(1);
    a.link_up(Node { address: scoped.into(), ..node(2) }, at(0));
    let theirs = Node { address: (std::net::Ipv6Addr::LOCALHOST, 7946).into(), ..node(2) };
    let hello = datagram(Identity::first(theirs), Identity::first(node(1)), Message::Gossip, &[]);
    assert_eq!(a.gossip(ReplicaId(2), &hello, at(0)), [MemberEffect::Up(theirs)]);
}

#[test]
fn links_to_self_and_beyond_limit_are_ignored() {
    let mut a = members(1);
    assert_eq!(a.link_up(node(1), at(0)), []);
    for n in 2..100 {
        a.link_up(node(n), at(0));
    }
    assert_eq!(a.linked().count(), MAX_LINKS);
}
