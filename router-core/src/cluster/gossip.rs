//! Broadcasts to the other replicas. New pins are sent immediately, the rooms in use are reported periodically, and
//! this replica's status is sent every second.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use super::{
    Cluster, Lane, Output, ReplicaId,
    message::{IN_CALL, Message, ShardOverride, ShardReport, Status},
};
use crate::{
    pin::Pin,
    registry::{MAX_SHARD_NAMES, ShardInput, Votes},
    room::RoomKey,
    router::Merged,
    shard::{ShardId, ShardName, ShardState},
    shard_set::ShardSet,
    time::Timestamp,
};

/// Maximum number of pins per message. A pin takes about 50 bytes, or 300 with the longest shard name. Even at 300
/// bytes each, this many pins stay within the message size limit.
pub(super) const PINS_PER_MESSAGE: usize = 190;
/// Maximum usage records per message, at 26 bytes each.
const USES_PER_MESSAGE: usize = 1_000;
/// Maximum interval between status messages.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);
/// Number of groups in the table. For each group, the rooms in use are broadcast three times per pin TTL.
const GROUPS: u32 = 256;

/// Pending broadcasts, and the status that other replicas have reported.
#[derive(Debug)]
pub(super) struct GossipState {
    /// Pins to broadcast after the current input.
    pushes: Vec<(RoomKey, Pin)>,
    next_status: Timestamp,
    /// The shard set at the last status broadcast. If the current set differs, the next status is sent ahead of
    /// schedule, because the other replicas need this replica's vote on a failing shard.
    reported_shards: Arc<ShardSet>,
    /// Earliest time at which another change to the shard set triggers a broadcast. See [`ShardSet::change_interval`].
    next_change_report: Timestamp,
    next_call_report: Timestamp,
    next_group: u8,
    next_scan: Timestamp,
    reports: BTreeMap<ReplicaId, Vec<ShardReport>>,
    /// The reports in the parts of a status whose last part has not arrived.
    partial_reports: BTreeMap<ReplicaId, BTreeMap<ShardName, ShardReport>>,
    /// The votes last passed to the registry, and the number of ready replicas.
    votes: (Vec<(ShardName, Votes)>, u32),
    /// This replica's tunnel count per shard.
    tunnels: BTreeMap<ShardName, u32>,
}

impl GossipState {
    pub(super) fn new(now: Timestamp) -> Self {
        Self {
            pushes: Vec::new(),
            next_status: now,
            reported_shards: Arc::default(),
            next_change_report: now,
            next_call_report: now,
            next_group: 0,
            next_scan: now,
            reports: BTreeMap::new(),
            partial_reports: BTreeMap::new(),
            votes: (Vec::new(), 1),
            tunnels: BTreeMap::new(),
        }
    }

    /// Discards a replica's shard reports.
    pub(super) fn forget(&mut self, replica: ReplicaId) {
        self.reports.remove(&replica);
        self.partial_reports.remove(&replica);
    }

    pub(super) fn set_tunnel_counts(&mut self, tunnels: Vec<(ShardName, u32)>) {
        self.tunnels = tunnels.into_iter().collect();
    }
}

impl Cluster {
    /// Queues a room's pin, to be broadcast once the current `Input` has been handled.
    pub(super) fn push_pin(&mut self, key: RoomKey, now: Timestamp) {
        if let Some((pin, ..)) = self.router.get(key, now) {
            self.gossip.pushes.push((key, pin));
        }
    }

    /// Broadcasts the pins and tunnel counts that were queued while handling the current `Input`.
    pub(super) fn flush(&mut self) {
        let pushes = std::mem::take(&mut self.gossip.pushes);
        for pins in pushes.chunks(PINS_PER_MESSAGE) {
            self.broadcast(Lane::Urgent, &Message::Pins(pins.to_vec()));
        }
        self.flush_counts();
    }

    /// Broadcasts which shard served a room's page.
    pub(super) fn page_loaded(&mut self, key: RoomKey, shard: &ShardName) {
        self.broadcast(Lane::Urgent, &Message::Page { key, shard: shard.clone() });
    }

    /// Asks the other replicas to check a shard's health immediately. Replicas without participants on the shard would
    /// otherwise vote seconds later, and marking it down needs a majority.
    pub(super) fn broadcast_failure_report(&mut self, shard: ShardName) {
        self.broadcast(Lane::Urgent, &Message::FailureReport(shard));
    }

    /// Merges pins received from another replica.
    pub(super) fn merge_all(&mut self, pins: Vec<(RoomKey, Pin)>, now: Timestamp) {
        self.router.publish_placeholders(&pins, now);
        for (key, pin) in pins {
            self.merge(key, &pin, now);
        }
    }

    /// Merges pins received from an external system, and broadcasts the resulting pin of each of those rooms.
    pub(super) fn merge_external(&mut self, pins: Vec<(RoomKey, Pin)>, now: Timestamp) {
        for (key, pin) in pins {
            self.merge(key, &pin, now);
            self.push_pin(key, now);
        }
    }

    /// Merges a received pin. If that changes the table, requests waiting for the room are completed.
    pub(super) fn merge(&mut self, key: RoomKey, pin: &Pin, now: Timestamp) {
        let before = self.router.get(key, now);
        let is_concurrent = before.as_ref().is_some_and(|(before, ..)| before.epoch == pin.epoch);

        match self.router.merge(key, pin.clone(), now) {
            Merged::Unchanged | Merged::Stale | Merged::Full => {}
            Merged::Taken => {
                if pin.ended && before.is_some_and(|(before, ..)| !before.ended) {
                    self.reconcile_tunnels(key, false, now);
                }
                self.on_pin_arrived(key, now);
            }
            Merged::Moved { .. } => {
                self.reconcile_tunnels(key, is_concurrent, now);
                self.on_pin_arrived(key, now);
            }
            Merged::Conflict { .. } if is_concurrent => self.reconcile_tunnels(key, true, now),
            // The sender's pin is outdated, so broadcast the current one.
            Merged::Conflict { .. } => self.push_pin(key, now),
        }
    }

    /// Refreshes the pins of rooms that are in use on the replica `from`. If the time of use is `IN_CALL`, also records
    /// that `from` carries a call of that room.
    pub(super) fn on_usage(&mut self, from: ReplicaId, uses: Vec<(RoomKey, u32, Timestamp)>, now: Timestamp) {
        for (key, epoch, at) in uses {
            if self.router.seen(key, epoch, at, now)
                && at == IN_CALL
                && let Some(view) = self.router.lookup(key, now)
            {
                self.router.record_call(key, view.shard, from, now);
            }
        }
    }

    /// Updates the known calls from another replica's shard reports. A shard that `from` reports as down loses the
    /// calls that `from` has reported on it, unless calls survive its fault. Any other shard to which `from` has tunnels
    /// is recorded as in use.
    fn track_calls(&self, from: ReplicaId, reports: &[ShardReport], now: Timestamp) {
        let shards = self.router.shards();
        let mut failed = BTreeSet::new();

        for report in reports.iter().filter(|report| report.down || report.tunnels > 0) {
            match shards.by_name(report.shard.as_str()) {
                Some(shard) if report.down && !shard.only_carries_calls() => _ = failed.insert(shard.id),
                Some(shard) => self.router.record_use(shard, now),
                None => {}
            }
        }
        self.router.retract_calls(from, &failed);
    }

    /// Broadcasts which rooms have local calls on a shard that is failing, unlisted or voted down by some replica,
    /// so that the other replicas do not move those rooms.
    fn broadcast_calls(&mut self, now: Timestamp) {
        let calls = self.router.calls_to_report();
        if !calls.is_empty() {
            self.gossip.next_call_report = now + STATUS_INTERVAL / 2;
        }

        for part in calls.chunks(USES_PER_MESSAGE) {
            let uses = part.iter().map(|&(key, epoch)| (key, epoch, IN_CALL)).collect();
            self.broadcast(Lane::Urgent, &Message::Seen(uses));
        }
    }

    /// Handles a status message from another replica.
    pub(super) fn on_status(&mut self, from: ReplicaId, status: Status, now: Timestamp) {
        let Status { is_continued, state, shards, overrides } = status;
        let mut parts = self.gossip.partial_reports.remove(&from).unwrap_or_default();
        parts.extend(shards.into_iter().map(|report| (report.shard.clone(), report)));
        if is_continued && parts.len() <= MAX_SHARD_NAMES {
            self.gossip.partial_reports.insert(from, parts);
            return;
        }

        let shards: Vec<_> = parts.into_values().collect();
        self.track_calls(from, &shards, now);
        self.gossip.reports.insert(from, shards);

        self.apply_overrides(overrides, now);
        let effects = self.members.status(from, state, now);
        self.apply_member_effects(effects, now);

        self.count_votes(now);
        self.retry_idle_claims(now);
    }

    /// Applies operator overrides received from another replica.
    pub(super) fn apply_overrides(&mut self, overrides: Vec<ShardOverride>, now: Timestamp) {
        let before = self.shards_marked_down();
        let events = self.router.merge_overrides(overrides, now);
        self.emit_shard_events(events);

        // Close tunnels only after the overrides are applied, so that clients reconnect to another shard.
        let newly_down = self.shards_marked_down().into_iter().filter(|shard| !before.contains(shard));
        self.out.extend(newly_down.map(Output::CloseShard));
    }

    /// Returns the shards that an operator has marked down.
    fn shards_marked_down(&self) -> BTreeSet<ShardId> {
        let shards = self.router.shards();
        shards.iter().filter(|shard| shard.operator == Some(ShardState::Down)).map(|shard| shard.id).collect()
    }

    /// Applies and broadcasts an override set on this replica. The caller closes the local tunnels.
    pub(super) fn on_local_override(&mut self, shard_override: ShardInput, now: Timestamp) {
        // The registry gives the override a later timestamp than the shard's previous override, so the new one wins
        // even if the previous one came from a replica whose clock is ahead.
        let events = self.router.handle(shard_override, now);
        self.emit_shard_events(events);
        self.broadcast_status(now);
    }

    /// Sends the status and usage broadcasts that are due.
    pub(super) fn advance_gossip(&mut self, now: Timestamp) {
        let shards = self.router.shards();
        let is_unreported = !Arc::ptr_eq(&shards, &self.gossip.reported_shards);
        let changed = self.gossip.next_change_report <= now && is_unreported;
        if changed {
            self.gossip.next_change_report = now + shards.change_interval();
        }

        if changed || self.gossip.next_status <= now {
            self.out.extend(is_unreported.then_some(Output::ShareBindings));
            self.broadcast_status(now);
            self.count_votes(now);
            self.gossip.reported_shards = self.router.shards();
            if self.gossip.next_call_report <= now {
                self.broadcast_calls(now);
            }
        }

        let scan_interval = self.router.limits().0 / 3 / GROUPS;
        // After a long pause, catch up by at most one round, in which each group is broadcast once.
        for _ in 0..GROUPS {
            if self.gossip.next_scan > now {
                return;
            }

            let group = self.gossip.next_group;
            let uses = self.router.used_since(group, now);
            for part in uses.chunks(USES_PER_MESSAGE) {
                self.broadcast(Lane::Bulk, &Message::Seen(part.to_vec()));
            }

            self.gossip.next_group = group.wrapping_add(1);
            self.gossip.next_scan = self.gossip.next_scan + scan_interval;
        }
        self.gossip.next_scan = now;
    }

    /// Broadcasts this replica's status.
    pub(super) fn broadcast_status(&mut self, now: Timestamp) {
        self.gossip.next_status = now + STATUS_INTERVAL;

        for message in self.status_messages(now) {
            self.broadcast(Lane::Urgent, &message);
        }
    }

    /// Returns the messages that carry the overrides and this replica's status.
    pub(super) fn status_messages(&self, now: Timestamp) -> Vec<Message> {
        let mut messages = Message::overrides(self.router.overrides_to_share(now));
        messages.extend(Message::status(self.members.state(), self.reports(now)));
        messages
    }

    /// Keeps new rooms off the shards on which a ready replica does not report, because it would refuse those rooms.
    pub(super) fn withhold_unknown_shards(&mut self, now: Timestamp) {
        self.count_votes(now);

        let ready = self.gossip.reports.iter().filter(|(id, _)| self.members.is_ready(**id));
        let known: Vec<BTreeSet<_>> = ready.map(|(_, reports)| reports.iter().map(|it| &it.shard).collect()).collect();
        let events = self.router.withhold(|shard| known.iter().any(|names| !names.contains(shard)), now);
        self.emit_shard_events(events);
    }

    /// Passes the ready replicas' votes on the shards to the registry, if they have changed.
    fn count_votes(&mut self, now: Timestamp) {
        let can_vote = |id: &ReplicaId| self.members.is_ready(*id);
        let others = self.gossip.reports.iter().filter(|(id, _)| can_vote(id)).flat_map(|(_, reports)| reports);
        // If no other replica votes, no votes are passed on, and this replica's own health checks determine the state
        // of each shard. Otherwise all votes are passed on, even for shards that this replica has not checked yet.
        let alone = others.clone().next().is_none();
        let own = self.reports(now);

        let mut counts: BTreeMap<&ShardName, Votes> = BTreeMap::new();
        for report in others.chain(&own) {
            let votes = counts.entry(&report.shard).or_default();
            votes.down += u32::from(report.down);
            votes.voters += 1;
        }
        let votes: Vec<_> = if alone { Vec::new() } else { counts.into_iter().map(|(s, v)| (s.clone(), v)).collect() };

        let other_replicas = self.members.ready().filter(|id| *id != self.me.id).count();
        let counted = (votes, u32::try_from(other_replicas).unwrap_or(u32::MAX).saturating_add(1));
        if counted != self.gossip.votes {
            self.gossip.votes.clone_from(&counted);
            let (votes, replicas) = counted;
            let events = self.router.handle(ShardInput::Voted { votes, replicas }, now);
            self.emit_shard_events(events);
        }
    }

    /// Returns this replica's reports on the shards.
    fn reports(&self, now: Timestamp) -> Vec<ShardReport> {
        let tunnels = |shard: &ShardName| self.gossip.tunnels.get(shard).copied().unwrap_or(0);
        let report = |(shard, down, _)| ShardReport { tunnels: tunnels(&shard), shard, down };
        self.router.local_votes(now).into_iter().map(report).collect()
    }

    /// Returns the number of tunnels to each shard across all replicas, including this one.
    #[must_use]
    pub fn tunnels_by_shard(&self) -> BTreeMap<ShardName, u32> {
        let mut totals = self.gossip.tunnels.clone();
        for report in self.gossip.reports.values().flatten() {
            let total = totals.entry(report.shard.clone()).or_default();
            *total = total.saturating_add(report.tunnels);
        }
        totals
    }
}

#[cfg(test)]
mod tests;
