//! Adapter between [`Members`] and foca: validates its input and processes its output.

use std::{
    collections::btree_map::Entry,
    net::SocketAddr,
    num::{NonZeroU8, NonZeroUsize},
    time::Duration,
};

use bytes::{Buf, BufMut};
use foca::{Codec as _, Config, Header, Member, PeriodicParams, State, Timer};

use super::{
    DIAL_INTERVAL, DOWN_MEMBER_TTL, MAX_DATAGRAM, MAX_KNOWN_MEMBERS, MemberEffect, Members, RENEW_INTERVAL,
    SUSPICION_TIMEOUT, Swim,
    identity::{Codec, Identity},
    round_trips::{awaits_response, scale_to},
    timers::FocaActions,
};
use crate::cluster::{Node, ReplicaId};

/// Returns the SWIM parameters. They were chosen by measurement; see `tests/simulation/membership.rs`.
pub(super) fn config() -> Config {
    let non_zero = |n| NonZeroUsize::new(n).unwrap_or(NonZeroUsize::MIN);
    let every = |millis, members| {
        Some(PeriodicParams { frequency: Duration::from_millis(millis), num_members: non_zero(members) })
    };

    Config {
        probe_period: Duration::from_millis(300),
        probe_rtt: Duration::from_millis(100),
        num_indirect_probes: non_zero(3),
        // Number of times that an update is gossiped. foca's default for ten members is 4, with which news of a failure
        // takes seconds to reach every member.
        max_transmissions: NonZeroU8::new(15).unwrap_or(NonZeroU8::MIN),
        suspect_to_down_after: SUSPICION_TIMEOUT,
        remove_down_after: Some(DOWN_MEMBER_TTL),
        max_packet_size: non_zero(MAX_DATAGRAM),
        notify_down_members: true,
        periodic_announce: every(5_000, 1),
        // Sending an announcement to a member that is down starts a connection attempt to it. This reconnects the two
        // sides of a partition.
        periodic_announce_to_down_members: every(5_000, 2),
        // Gossip often, because the refutation of a suspicion must arrive within `SUSPICION_TIMEOUT`. Gossip is sent
        // only while there are updates, so an idle cluster is not affected.
        periodic_gossip: every(100, 3),
    }
}

impl Members {
    /// Returns foca's record of a replica.
    pub(super) fn known(&self, id: ReplicaId) -> Option<Member<Identity>> {
        self.foca.iter_membership_state().find(|member| member.id().node.id == id).cloned()
    }

    /// Declares the disconnected member at the address of a new process down. Earlier ones are forgotten, so that
    /// frequent restarts cannot fill the list of members.
    pub(super) fn replace_predecessors(&mut self, successor: Node) {
        let is_replaced = |node: Node| node.address == successor.address && !self.links.contains_key(&node.id);
        let replaced = self.foca.iter_membership_state().filter(|member| is_replaced(member.id().node));

        for member in replaced.cloned().collect::<Vec<_>>() {
            if member.state() == State::Down {
                self.with_foca(|foca, runtime| foca.handle_timer(Timer::RemoveDown(*member.id()), runtime));
            } else {
                self.apply(Member::down(*member.id()));
            }
        }
    }

    /// Returns whether a datagram is well-formed, names `from` as its sender, and stays within the member limit.
    pub(super) fn is_acceptable(&self, from: ReplicaId, mut bytes: &[u8]) -> bool {
        if bytes.len() > MAX_DATAGRAM {
            return false;
        }
        let Ok(header) = Codec.decode_header(&mut bytes) else { return false };

        let known = |identity: &Identity| self.known(identity.node.id).is_some();
        let mut member_count = self.foca.iter_membership_state().len() + usize::from(!known(&header.src));
        if bytes.remaining() >= 2 {
            for _ in 0..bytes.get_u16() {
                let Ok(member) = Codec.decode_member(&mut bytes) else { return false };
                member_count += usize::from(!known(member.id()));
            }
        }

        header.src.node.id == from && member_count <= MAX_KNOWN_MEMBERS && !bytes.has_remaining()
    }

    /// Calls foca and processes the actions that it requests. Errors are ignored: they report either a dropped datagram
    /// or an internal inconsistency from which foca recovers.
    pub(super) fn with_foca(&mut self, call: impl FnOnce(&mut Swim, &mut FocaActions) -> Result<(), foca::Error>) {
        let mut runtime = FocaActions::default();
        let _ = call(&mut self.foca, &mut runtime);

        self.token = runtime.token.unwrap_or(self.token);
        for (timer, after) in runtime.timers {
            let after = if awaits_response(&timer) { self.round_trips.scale_timeout(after) } else { after };
            self.timers.add(timer, after);
        }
        for (to, datagram) in runtime.sends {
            self.send(to.node, datagram);
        }

        if runtime.defunct && !self.left {
            self.renew_at = Some(self.earliest_renewal.max(self.timers.now()));
        }
        if runtime.changed {
            self.refresh_live();
        }
    }

    /// Updates the round-trip time from a response. If the timeouts grow, running timers are extended in proportion.
    pub(super) fn measure_round_trip(&mut self, from: ReplicaId, mut datagram: &[u8]) {
        let Ok(header) = Codec.decode_header(&mut datagram) else { return };
        let before = self.round_trips.scale_timeout(SUSPICION_TIMEOUT);
        let Some(round_trip) = self.round_trips.received(from, &header.message, self.timers.now()) else { return };

        let after = self.round_trips.scale_timeout(SUSPICION_TIMEOUT);
        if after > before {
            self.timers.scale(after.as_secs_f64() / before.as_secs_f64(), awaits_response);
        }

        // If the sender is suspected, extend its deadline to match this round trip. A suspect that responds late is
        // alive, and its refutation will be just as late. The general estimate would not cover that, because it follows
        // a rise in latency only after several probes.
        let is_suspicion = |timer: &Timer<Identity>| matches!(timer, Timer::ChangeSuspectToDown { member_id, .. } if member_id.node.id == from);
        self.timers.postpone(scale_to(round_trip, SUSPICION_TIMEOUT), is_suspicion);
    }

    pub(super) fn apply(&mut self, member: Member<Identity>) {
        self.with_foca(|foca, runtime| foca.apply_many(std::iter::once(member), true, runtime));
    }

    /// Announces this replica to connected peers that are not members, since they may have missed the first
    /// announcement.
    pub(super) fn announce_to_non_members(&mut self) {
        let silent = |node: &&Node| !self.live.contains_key(&node.id) && !self.departed.contains_key(&node.id);
        let silent: Vec<_> = self.links.values().filter(silent).copied().collect();
        for node in silent {
            self.announce(node);
        }
    }

    pub(super) fn announce(&mut self, node: Node) {
        let known = self.known(node.id).map(|member| *member.id());
        let identity = known.filter(|identity| identity.node == node).unwrap_or(Identity::first(node));
        self.with_foca(|foca, runtime| foca.announce(identity, runtime));
    }

    /// Sends a connected member the record that this replica has of that member, so that the member can refute a
    /// suspicion.
    pub(super) fn send_member_record(&mut self, member: &Member<Identity>) {
        // An incarnation number of 0 is a harmless placeholder: the receiver updates its record of the sender only if
        // the number is higher than the one that it knows.
        let header = Header {
            src: *self.foca.identity(),
            src_incarnation: 0,
            dst: *member.id(),
            message: foca::Message::Gossip,
        };

        let mut datagram = Vec::new();
        let encoded = Codec.encode_header(&header, &mut datagram).and_then(|()| {
            datagram.put_u16(1);
            Codec.encode_member(member, &mut datagram)
        });
        if encoded.is_ok() {
            self.send(member.id().node, datagram);
        }
    }

    fn send(&mut self, to: Node, datagram: Vec<u8>) {
        if self.links.contains_key(&to.id) {
            if let Ok(header) = Codec.decode_header(&mut &datagram[..]) {
                self.round_trips.sent(to.id, &header.message, self.timers.now());
            }
            self.out.push(MemberEffect::Send { to: to.id, datagram });
        } else if !self.departed.contains_key(&to.id) && !self.left {
            self.dial(to.address);
        }
    }

    fn dial(&mut self, address: SocketAddr) {
        let now = self.timers.now();
        self.dialled.retain(|_, at| now.since(*at) < DIAL_INTERVAL);
        if let Entry::Vacant(entry) = self.dialled.entry(address) {
            entry.insert(now);
            self.out.push(MemberEffect::Dial(address));
        }
    }

    /// Rebuilds the set of live members and emits `Up` and `Down` for the changes.
    fn refresh_live(&mut self) {
        let nodes = self.foca.iter_members().map(|member| member.id().node);
        let live = nodes.filter(|node| !self.departed.contains_key(&node.id)).map(|node| (node.id, node)).collect();
        let before = std::mem::replace(&mut self.live, live);

        for (id, node) in &before {
            if self.live.get(id) != Some(node) {
                self.out.push(MemberEffect::Down(*node));
                if !self.links.contains_key(id) {
                    self.states.remove(id);
                }
            }
        }

        let new = self.live.iter().filter(|(id, node)| before.get(id) != Some(node));
        self.out.extend(new.map(|(_, node)| MemberEffect::Up(*node)));
    }

    /// Renews this replica's identity if it was declared down, then returns the pending effects.
    pub(super) fn finish(&mut self) -> Vec<MemberEffect> {
        let now = self.timers.now();
        let is_renewal_due = self.renew_at.is_some_and(|at| at <= now);
        if is_renewal_due && !self.left {
            self.renew_at = None;
            self.earliest_renewal = now + RENEW_INTERVAL;

            let generation = self.foca.identity().generation.saturating_add(1);
            let next = Identity { node: self.me, generation };
            self.with_foca(|foca, runtime| foca.change_identity(next, runtime));
            // Applying an update, even an empty one, makes foca resume probing.
            self.with_foca(|foca, runtime| foca.apply_many(std::iter::empty(), true, runtime));

            let links: Vec<_> = self.links.values().copied().collect();
            for node in links {
                self.announce(node);
            }
        }

        std::mem::take(&mut self.out)
    }
}
