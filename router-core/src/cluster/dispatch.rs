//! Dispatches each input to the part of the protocol that handles it.

use std::time::Duration;

use super::{
    Cluster, ClusterEvent, Lane, Node, Output, ReplicaId, ReplicaState,
    claim::ClaimOptions,
    join::JoinStep,
    members::MemberEffect,
    message::Message,
    repair::{RepairEffect, RepairOutput, Table},
};
use crate::{registry::ShardEvent, time::Timestamp};

/// Time that a joining replica waits, after receiving the snapshot, for connections to discovered peers that are not
/// members yet.
const DISCOVERED_PEER_TIMEOUT: Duration = Duration::from_millis(500);
/// Time that a joining replica waits, after receiving the snapshot, for connections to live members.
const MEMBER_CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

impl Cluster {
    pub(super) fn tick(&mut self, now: Timestamp) {
        let effects = self.members.tick(now);
        self.apply_member_effects(effects, now);

        self.handle_claim_timeouts(now);
        self.advance_healing(now);
        self.advance_gossip(now);
        self.advance_join(now);

        let chunks = self.snapshot_server.tick(Table(&self.router, now));
        self.send_bulk(chunks);

        let joining = self.members.state() == ReplicaState::Joining;
        let repair_peer = |(id, state)| (state != ReplicaState::Joining && !joining).then_some(id);
        let effects = self.repair.tick(self.members.linked().filter_map(repair_peer), Table(&self.router, now), now);
        self.apply_repair_effects(effects);
    }

    pub(super) fn link_up(&mut self, node: Node, now: Timestamp) {
        let effects = self.members.link_up(node, now);
        self.apply_member_effects(effects, now);

        for message in self.status_messages(now) {
            self.send_urgent(node.id, message);
        }

        self.repair.link_up(node.id);
        self.links_changed(now);
        self.send_tunnel_counts(node.id, now);
    }

    pub(super) fn link_down(&mut self, id: ReplicaId, now: Timestamp) {
        self.links_changed(now);
        let effects = self.members.link_down(id, now);
        if !self.members.live().any(|(node, _)| node.id == id) {
            // A replica that was declared down may still have sent a status over this connection. Discard the shard
            // reports from that status now, because no later event would remove them.
            self.gossip.forget(id);
        }

        self.join.link_down(id);
        self.repair.link_down(id);

        let chunks = self.snapshot_server.link_down(id, Table(&self.router, now));
        self.send_bulk(chunks);

        self.on_peer_lost(id, now);
        self.apply_member_effects(effects, now);
    }

    pub(super) fn on_message(&mut self, from: ReplicaId, message: Message, now: Timestamp) {
        match message {
            Message::Gossip(datagram) => {
                let effects = self.members.gossip(from, &datagram, now);
                self.apply_member_effects(effects, now);
            }
            Message::Status(status) => self.on_status(from, status, now),
            Message::Claim { id, key, relayed, preference, .. } => {
                self.on_claim(from, id, key, ClaimOptions { relayed, preference }, now);
            }
            Message::Granted { id, pin } => self.on_granted(from, id, pin, now),
            Message::Refused { id, why } => self.on_refused(from, id, why, now),
            Message::Propose { id, key, pin } => self.on_proposal(from, id, key, pin, now),
            Message::Accepted { id } => self.on_accepted(id, now),
            Message::Existing { id, pin } => self.on_existing(id, pin, now),
            Message::Pins(pins) => self.merge_all(pins, now),
            Message::SnapshotPins(pins) => {
                self.join.on_snapshot_pins(from, pins.len(), now);
                self.merge_all(pins, now);
            }
            Message::Seen(uses) => self.on_usage(from, uses, now),
            Message::Census(counts) => self.on_census(from, counts, now),
            Message::Settled(pins) => self.on_settled(pins, now),
            Message::Digest(_) | Message::Leaves { .. } | Message::LeafPins { .. } => {
                let RepairOutput { effects, pins } = self.repair.received(from, message, Table(&self.router, now), now);
                self.apply_repair_effects(effects);
                self.merge_all(pins, now);
            }
            Message::SnapshotRequest => {
                let chunks = self.snapshot_server.request(from, Table(&self.router, now));
                self.send_bulk(chunks);
            }
            Message::SnapshotEnd { pins } => {
                if self.join.on_snapshot_end(from, pins) {
                    self.snapshot_completed_at = Some(now);
                    self.advance_join(now);
                }
            }
            Message::Overrides(overrides) => self.apply_overrides(overrides, now),
            Message::Page { key, shard } => self.router.page_loaded_by_peer(key, &shard, now),
            Message::FailureReport(shard) => {
                self.out.extend(self.router.shards().by_name(shard.as_str()).map(|shard| Output::Probe(shard.id)));
            }
            Message::Goodbye => {
                let effects = self.members.goodbye(from, now);
                self.on_peer_lost(from, now);
                self.apply_member_effects(effects, now);
            }
        }
    }

    pub(super) fn bulk_drained(&mut self, id: ReplicaId, now: Timestamp) {
        let chunks = self.snapshot_server.drained(id, Table(&self.router, now));
        self.send_bulk(chunks);
    }

    /// Starts draining. This replica stops owning rooms but still responds to messages.
    pub(super) fn leave(&mut self, now: Timestamp) {
        self.transition_to(ReplicaState::Draining, now);
    }

    pub(super) fn quit(&mut self, now: Timestamp) {
        let effects = self.members.leave(now);
        self.refuse_pending_claims(now);
        self.apply_member_effects(effects, now);
        self.broadcast(Lane::Urgent, &Message::Goodbye);
    }

    pub(super) fn apply_member_effects(&mut self, effects: Vec<MemberEffect>, now: Timestamp) {
        for effect in effects {
            match effect {
                MemberEffect::Send { to, datagram } => self.send_urgent(to, Message::Gossip(datagram)),
                MemberEffect::Dial(address) => self.out.push(Output::Dial(address)),
                MemberEffect::Up(node) => self.emit(ClusterEvent::MemberUp(node)),
                MemberEffect::State(id, state) => self.emit(ClusterEvent::MemberState(id, state)),
                MemberEffect::Down(node) => {
                    self.gossip.forget(node.id);
                    self.emit(ClusterEvent::MemberDown(node));
                    self.on_peer_lost(node.id, now);
                }
            }
        }
        self.retry_idle_claims(now);
    }

    pub(super) fn emit_shard_events(&mut self, events: Vec<ShardEvent>) {
        if !events.is_empty() {
            self.out.push(Output::Shards(events));
        }
    }

    fn advance_join(&mut self, now: Timestamp) {
        if self.members.state() != ReplicaState::Joining {
            return;
        }

        if let Some(since) = self.snapshot_completed_at {
            // Once this replica is ready, it owns rooms and needs another member to confirm each placement. Any member
            // can be the one to confirm, so wait until all members are connected.
            let linked = |node: Node| node.id == self.me.id || self.members.is_linked(node.id);
            let reaches_members = self.members.live().all(|(node, _)| linked(node));
            let reaches_discovered = self.join.all_expected_linked(self.members.linked().count());
            let waited = now.since(since);

            let reaches_all = reaches_members && (reaches_discovered || waited >= DISCOVERED_PEER_TIMEOUT);
            if !self.join.is_deferred && (reaches_all || waited >= MEMBER_CONNECT_TIMEOUT) {
                self.withhold_unknown_shards(now);
                self.transition_to(ReplicaState::Ready, now);
            }
            return;
        }

        match self.join.next(self.me.id, self.members.linked(), now) {
            Some(JoinStep::RequestSnapshot(replica)) => {
                self.out.push(Output::Send { to: replica, lane: Lane::Bulk, message: Message::SnapshotRequest });
            }
            Some(JoinStep::Ready) => self.transition_to(ReplicaState::Ready, now),
            None => {}
        }
    }

    fn transition_to(&mut self, state: ReplicaState, now: Timestamp) {
        // The state only moves forward: a draining replica never becomes ready again.
        if self.members.state() < state {
            self.members.set_state(state);

            // Claims that were waiting for an owner can proceed.
            let waiting = self.claims.idle();
            self.emit(ClusterEvent::MemberState(self.me.id, state));
            self.broadcast_status(now);
            for key in waiting {
                self.advance_claim(key, now);
            }
        }
    }

    fn apply_repair_effects(&mut self, effects: Vec<RepairEffect>) {
        for effect in effects {
            match effect {
                RepairEffect::Send { to, message } => self.send_bulk([(to, message)]),
                RepairEffect::Different { with, groups } => self.emit(ClusterEvent::Different { with, groups }),
            }
        }
    }

    pub(super) fn send_urgent(&mut self, to: ReplicaId, message: Message) {
        self.out.push(Output::Send { to, lane: Lane::Urgent, message });
    }

    fn send_bulk(&mut self, messages: impl IntoIterator<Item = (ReplicaId, Message)>) {
        let send = |(to, message)| Output::Send { to, lane: Lane::Bulk, message };
        self.out.extend(messages.into_iter().map(send));
    }

    pub(super) fn broadcast(&mut self, lane: Lane, message: &Message) {
        let send = |(to, _)| Output::Send { to, lane, message: message.clone() };
        self.out.extend(self.members.linked().map(send));
    }

    pub(super) fn emit(&mut self, event: ClusterEvent) {
        self.out.push(Output::Event(event));
    }
}
