//! Cluster membership: SWIM (the `foca` crate), with its datagrams carried over the connections between replicas.
//!
//! A member is live as long as any replica can reach it. A member that does not respond is probed indirectly through
//! other members, then suspected, and then declared down unless it refutes the suspicion in time. A lost connection
//! raises a suspicion immediately. Unlike UDP, an open connection loses no datagrams, so a member is never declared
//! down merely because of packet loss.

mod identity;
mod round_trips;
mod swim;
#[cfg(test)]
mod tests;
mod timers;
mod view;

use std::{collections::BTreeMap, fmt, net::SocketAddr, time::Duration};

use foca::{Foca, Member, NoCustomBroadcast, State, Timer, TimerToken};
use rand::{SeedableRng, rngs::SmallRng};

use self::{
    identity::{Codec, Identity, normalize_address},
    round_trips::RoundTrips,
    swim::config,
    timers::Timers,
};
use super::{Node, ReplicaId, ReplicaState};
use crate::time::Timestamp;

/// Maximum number of connections. Further connections are ignored.
const MAX_LINKS: usize = 64;
/// Maximum number of known members, including those that are down. Datagrams that would exceed it are dropped.
const MAX_KNOWN_MEMBERS: usize = 256;
/// Time for which a departed replica stays excluded and a down member is remembered. It far exceeds the time for which
/// stale gossip about the member can circulate.
const DOWN_MEMBER_TTL: Duration = Duration::from_mins(5);
/// Minimum interval between connection attempts to one address.
const DIAL_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum interval between identity renewals, by which a replica rejoins after it was declared down. Without this
/// limit, a replica that is declared down again and again would flood the network.
const RENEW_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which this replica repeats its announcement to a connected replica that is not a member yet. It is
/// repeated because a full send queue may have dropped the first one.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(1);
/// Time that a suspected member has to refute the suspicion. It is scaled up for long round trips.
const SUSPICION_TIMEOUT: Duration = Duration::from_millis(600);
/// Maximum datagram size in bytes.
const MAX_DATAGRAM: usize = 1_400;

/// An action or notification produced by the membership protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum MemberEffect {
    /// Send [`super::Message::Gossip`] to a linked replica.
    Send {
        /// The recipient.
        to: ReplicaId,
        /// The encoded SWIM datagram.
        datagram: Vec<u8>,
    },
    /// A replica became live.
    Up(Node),
    /// A replica is no longer live.
    Down(Node),
    /// A connected replica reported a new state.
    State(ReplicaId, ReplicaState),
    /// Connect to a member that has no connection yet.
    Dial(SocketAddr),
}

type Swim = Foca<Identity, Codec, SmallRng, NoCustomBroadcast>;

/// This replica's view of the membership, and its own state.
pub(super) struct Members {
    me: Node,
    state: ReplicaState,
    foca: Swim,
    timers: Timers,
    round_trips: RoundTrips,
    token: TimerToken,
    links: BTreeMap<ReplicaId, Node>,
    /// The latest lifecycle state reported by each replica that is connected or live, and the time at which it changed.
    /// That time is 0 for a replica's first report.
    states: BTreeMap<ReplicaId, (ReplicaState, Timestamp)>,
    live: BTreeMap<ReplicaId, Node>,
    /// Replicas that sent `Goodbye`, with the time of receipt.
    departed: BTreeMap<ReplicaId, Timestamp>,
    dialled: BTreeMap<SocketAddr, Timestamp>,
    /// Time at which to rejoin with a new generation, set when other replicas have declared this one down.
    renew_at: Option<Timestamp>,
    earliest_renewal: Timestamp,
    /// Time of the next announcement to connected replicas that are not members.
    next_announce: Timestamp,
    left: bool,
    out: Vec<MemberEffect>,
}

/// Written by hand because `Foca` does not implement `Debug`.
impl fmt::Debug for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut all = f.debug_struct("Members");
        all.field("me", &self.me).field("state", &self.state).field("live", &self.live).field("links", &self.links);
        all.finish_non_exhaustive()
    }
}

impl Members {
    /// Creates the view of a joining replica with no known peers.
    pub(super) fn new(me: Node, seed: u64, now: Timestamp) -> Self {
        let me = Node { address: normalize_address(me.address), ..me };
        Self {
            me,
            state: ReplicaState::Joining,
            foca: Foca::new(Identity::first(me), config(), SmallRng::seed_from_u64(seed), Codec),
            timers: Timers::new(now),
            round_trips: RoundTrips::default(),
            token: TimerToken::default(),
            links: BTreeMap::new(),
            states: BTreeMap::new(),
            live: BTreeMap::new(),
            departed: BTreeMap::new(),
            dialled: BTreeMap::new(),
            renew_at: None,
            earliest_renewal: now,
            next_announce: now + ANNOUNCE_INTERVAL,
            left: false,
            out: Vec::new(),
        }
    }

    /// Handles a new authenticated connection.
    pub(super) fn link_up(&mut self, node: Node, now: Timestamp) -> Vec<MemberEffect> {
        self.timers.advance(now);
        let node = Node { address: normalize_address(node.address), ..node };
        let is_excluded = self.left || node.id == self.me.id || self.departed.contains_key(&node.id);
        if is_excluded || self.links.len() >= MAX_LINKS {
            return Vec::new();
        }

        self.links.insert(node.id, node);
        self.replace_predecessors(node);
        if let Some(member) = self.known(node.id).filter(|member| member.state() == State::Suspect) {
            // Send the suspicion to the member again. It can refute the suspicion only if it learns of it, and the
            // original message may have been lost with the previous connection.
            self.send_member_record(&member);
        }
        self.announce(node);
        self.finish()
    }

    /// Handles a closed connection.
    pub(super) fn link_down(&mut self, id: ReplicaId, now: Timestamp) -> Vec<MemberEffect> {
        self.timers.advance(now);
        if self.left || self.links.remove(&id).is_none() {
            return Vec::new();
        }

        self.round_trips.forget(id);
        if !self.live.contains_key(&id) {
            self.states.remove(&id);
        } else if let Some(member) = self.known(id) {
            let identity = *member.id();
            let incarnation = member.incarnation();
            self.apply(Member::new(identity, incarnation, State::Suspect));

            // Set the timer that foca sets after a failed probe. If a member is suspected twice, the earlier timer
            // applies.
            let token = self.token;
            let down = Timer::ChangeSuspectToDown { member_id: identity, incarnation, token };
            self.timers.add(down, self.round_trips.scale_timeout(SUSPICION_TIMEOUT));
            self.with_foca(|foca, runtime| foca.gossip(runtime));
        }

        self.finish()
    }

    /// Handles a datagram from a connected replica. Drops it if it is malformed or names a different sender.
    pub(super) fn gossip(&mut self, from: ReplicaId, bytes: &[u8], now: Timestamp) -> Vec<MemberEffect> {
        self.timers.advance(now);
        if !self.left && self.links.contains_key(&from) && self.is_acceptable(from, bytes) {
            self.measure_round_trip(from, bytes);
            self.with_foca(|foca, runtime| foca.handle_data(bytes, runtime));
        }
        self.finish()
    }

    /// Records the state that a replica reported.
    pub(super) fn status(&mut self, from: ReplicaId, state: ReplicaState, now: Timestamp) -> Vec<MemberEffect> {
        let before = self.states.get(&from).map(|(state, _)| *state);
        if self.links.contains_key(&from) && before != Some(state) {
            self.states.insert(from, (state, before.map_or(Timestamp(0), |_| now)));
            self.out.push(MemberEffect::State(from, state));
        }
        std::mem::take(&mut self.out)
    }

    /// Handles a graceful departure: marks the replica down immediately and ignores it from then on.
    pub(super) fn goodbye(&mut self, from: ReplicaId, now: Timestamp) -> Vec<MemberEffect> {
        self.timers.advance(now);
        let link = self.links.remove(&from);
        let identity = self.known(from).map(|member| *member.id()).or(link.map(Identity::first));
        if self.left {
            return Vec::new();
        }

        let Some(identity) = identity else { return Vec::new() };

        if self.departed.len() >= MAX_KNOWN_MEMBERS {
            let oldest = self.departed.iter().min_by_key(|(_, at)| **at).map(|(id, _)| *id);
            oldest.and_then(|id| self.departed.remove(&id));
        }
        self.departed.insert(from, now);
        self.states.remove(&from);

        self.apply(Member::down(identity));
        self.finish()
    }

    /// Leaves the cluster gracefully: notifies a few members and stops taking part in the protocol.
    pub(super) fn leave(&mut self, now: Timestamp) -> Vec<MemberEffect> {
        self.timers.advance(now);
        if self.left {
            return Vec::new();
        }

        self.with_foca(|foca, runtime| foca.leave_cluster(runtime));
        self.left = true;
        self.finish()
    }

    /// Returns whether this replica has left the cluster.
    pub(super) fn has_left(&self) -> bool {
        self.left
    }

    /// Runs the timers that are due.
    pub(super) fn tick(&mut self, now: Timestamp) -> Vec<MemberEffect> {
        self.timers.advance(now);
        if self.left {
            return Vec::new();
        }

        while let Some(timer) = self.timers.due() {
            self.with_foca(|foca, runtime| foca.handle_timer(timer, runtime));
        }

        if self.next_announce <= now {
            self.next_announce = now + ANNOUNCE_INTERVAL;
            self.announce_to_non_members();
        }

        self.departed.retain(|_, at| now.since(*at) < DOWN_MEMBER_TTL);
        self.finish()
    }
}
