//! Tracks the calls in progress, so that a room is not moved away from a shard on which its call still works.
//!
//! A call keeps its room on a shard that a majority of the replicas cannot reach, that discovery no longer lists, or
//! on which no meeting can start, provided that the shard works for the replica that carries the call.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{RangeBounds, RangeInclusive},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};

use super::{
    Router,
    carried::{RoomUse, Usage},
};
use crate::{
    registry::References,
    replica::ReplicaId,
    room::RoomKey,
    shard::ShardId,
    shard_set::{Shard, ShardSet},
    time::Timestamp,
};

/// Time for which another replica's report of a call stays valid. It is long enough to cover a restart of that replica.
const REPORT_TTL: Duration = Duration::from_secs(6);
/// Time for which a client counts as being in a call after the shard has responded to its BOSH request. Prosody holds
/// the next request of an idle client for up to 60 s.
const BOSH_TTL: Duration = Duration::from_secs(65);
/// Number of clients above which BOSH responses are not recorded. This bounds the memory during a flood of rooms.
const MAX_BOSH_CLIENTS: usize = 30_000;
/// Number of parts with a lock of their own, so that workers rarely wait for each other.
const PARTS: usize = 16;

/// Participants of one room on one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attendees {
    /// The room.
    pub room: RoomKey,
    /// The shard to which they are connected.
    pub shard: ShardId,
    /// Their number, which is at least 1.
    pub count: u32,
}

/// The calls of all rooms, divided by room key. No other lock may be taken while a part is locked.
#[derive(Debug)]
pub(super) struct CallTable([Mutex<Calls>; PARTS]);

impl CallTable {
    pub(super) fn new(by_shard: &References) -> Self {
        let bosh_clients = Arc::default();
        Self(std::array::from_fn(|_| Mutex::new(Calls::new(by_shard.clone(), Arc::clone(&bosh_clients)))))
    }

    /// Locks the part that contains a room.
    pub(super) fn of(&self, key: RoomKey) -> MutexGuard<'_, Calls> {
        self.0[usize::from(key.group()) % PARTS].lock()
    }

    /// Locks one part after another.
    pub(super) fn parts(&self) -> impl Iterator<Item = MutexGuard<'_, Calls>> {
        self.0.iter().map(Mutex::lock)
    }

    pub(super) fn expire(&self, now: Timestamp) {
        self.parts().for_each(|mut calls| calls.expire(now));
    }

    /// Returns the number of local BOSH clients on each shard.
    pub(super) fn bosh_clients_by_shard(&self) -> BTreeMap<ShardId, u32> {
        let mut counts = BTreeMap::new();
        for calls in self.parts() {
            for ((_, shard), clients) in &calls.bosh {
                *counts.entry(*shard).or_default() += count_sessions(clients);
            }
        }
        counts
    }
}

/// The calls of some rooms.
#[derive(Debug)]
pub(super) struct Calls {
    tunnels: BTreeMap<(RoomKey, ShardId), Tunnels>,
    /// Number of local tunnels to each shard, over all rooms. The counters are shared with the registry.
    by_shard: References,
    /// Expiry times of the calls that other replicas have reported, and of local ones that may resume.
    reports: BTreeMap<(RoomKey, ShardId, ReplicaId), Timestamp>,
    /// Expiry times of the local BOSH clients, by the hash of their session ID if it is known.
    bosh: BTreeMap<(RoomKey, ShardId), BTreeMap<Option<u64>, Timestamp>>,
    /// The number of clients in `bosh`, over all parts.
    bosh_clients: Arc<AtomicUsize>,
    /// Rooms whose participants are connected but cannot meet, each with the time at which that report expires.
    failed: BTreeMap<(RoomKey, ShardId), Timestamp>,
    /// Rooms whose requests wait for a conflict to be resolved, each with a deadline.
    contested: BTreeMap<RoomKey, Timestamp>,
    /// Rooms with a new tunnel to a shard other than the pinned one. `None` unless a cluster resolves such conflicts.
    displaced: Option<BTreeSet<RoomKey>>,
}

#[derive(Debug, Default)]
struct Tunnels {
    open: u32,
    /// Tunnels whose clients have been sent to another shard, but have not disconnected yet.
    closing: u32,
}

fn all_shards(key: RoomKey) -> RangeInclusive<(RoomKey, ShardId)> {
    (key, ShardId(0))..=(key, ShardId(u16::MAX))
}

/// Counts a room's BOSH clients. Those with an unknown session ID count as one, and only if there is no other.
fn count_sessions(clients: &BTreeMap<Option<u64>, Timestamp>) -> u32 {
    let sessions = clients.len() - usize::from(clients.contains_key(&None));
    sessions.max(1).try_into().unwrap_or(u32::MAX)
}

impl Calls {
    fn new(by_shard: References, bosh_clients: Arc<AtomicUsize>) -> Self {
        Self {
            tunnels: BTreeMap::new(),
            by_shard,
            reports: BTreeMap::new(),
            bosh: BTreeMap::new(),
            bosh_clients,
            failed: BTreeMap::new(),
            contested: BTreeMap::new(),
            displaced: None,
        }
    }

    pub(super) fn add_tunnel(&mut self, key: RoomKey, shard: ShardId, stays_open: bool) {
        let tunnels = self.tunnels.entry((key, shard)).or_default();
        let count = if stays_open { &mut tunnels.open } else { &mut tunnels.closing };
        *count += 1;
        self.by_shard.add(shard);
    }

    /// Removes one of the room's tunnels, preferably one to `shard`.
    pub(super) fn remove_tunnel(&mut self, key: RoomKey, shard: ShardId) {
        let candidates = self.tunnels.range_mut(all_shards(key));
        let Some((&(_, shard), tunnels)) = candidates.max_by_key(|((_, at), _)| *at == shard) else { return };

        let count = if tunnels.closing > 0 { &mut tunnels.closing } else { &mut tunnels.open };
        *count -= 1;
        if tunnels.open + tunnels.closing == 0 {
            self.tunnels.remove(&(key, shard));
        }
        self.by_shard.remove(shard);
    }

    pub(super) fn add_bosh(&mut self, key: RoomKey, shard: ShardId, session: Option<u64>, until: Timestamp) {
        let is_known = || self.bosh.get(&(key, shard)).is_some_and(|known| known.contains_key(&session));

        if self.bosh_clients.load(Relaxed) < MAX_BOSH_CLIENTS || is_known() {
            let previous = self.bosh.entry((key, shard)).or_default().insert(session, until);
            self.bosh_clients.fetch_add(usize::from(previous.is_none()), Relaxed);
        }
    }

    fn remove_bosh(&mut self, key: RoomKey, shard: ShardId, session: u64) {
        let Some(clients) = self.bosh.get_mut(&(key, shard)) else { return };
        self.bosh_clients.fetch_sub(usize::from(clients.remove(&Some(session)).is_some()), Relaxed);

        if clients.is_empty() {
            self.bosh.remove(&(key, shard));
        }
    }

    pub(super) fn add_report(&mut self, key: RoomKey, shard: ShardId, from: ReplicaId, until: Timestamp) {
        self.reports.insert((key, shard, from), until);
    }

    pub(super) fn export(&self, shards: &ShardSet) -> Vec<RoomUse> {
        let Self {
            reports,
            bosh,
            // The tunnels stay in this process, which reports them to the next one for as long as they last.
            tunnels,
            by_shard: _,
            // The replicas find a conflict again when the next process joins them.
            contested: _,
            displaced: _,
            bosh_clients: _,
            // The shard repeats these reports.
            failed: _,
        } = self;

        // The first of those reports may come after the first request, which would move a room without a call.
        let at_risk = tunnels.keys().filter(|(_, shard)| shards.get(*shard).is_some_and(Shard::only_carries_calls));
        let mut uses: Vec<_> = at_risk.map(|&(key, shard)| (key, shard, Usage::Tunnel, Timestamp(0))).collect();

        for (&(key, shard, from), &until) in reports {
            uses.push((key, shard, Usage::Call(from), until));
        }
        for (&(key, shard), clients) in bosh {
            uses.extend(clients.iter().map(|(&session, &until)| (key, shard, Usage::Bosh(session), until)));
        }
        uses
    }

    /// Reports to the cluster that a room has tunnels to several shards. Returns `false` if there is no cluster.
    pub(super) fn report_displaced(&mut self, key: RoomKey) -> bool {
        self.displaced.as_mut().map(|rooms| rooms.insert(key)).is_some()
    }

    fn expire(&mut self, now: Timestamp) {
        self.reports.retain(|_, until| now < *until);
        self.failed.retain(|_, until| now < *until);
        self.contested.retain(|_, until| now < *until);

        self.bosh.retain(|_, clients| {
            let expired = clients.extract_if(.., |_, until| *until <= now).count();
            self.bosh_clients.fetch_sub(expired, Relaxed);
            !clients.is_empty()
        });
    }

    /// Returns the number of local participants for each room and shard in a range. A room and shard appear twice if
    /// they have both tunnels and BOSH clients.
    fn participants(
        &self,
        rooms: impl RangeBounds<(RoomKey, ShardId)> + Clone,
    ) -> impl Iterator<Item = ((RoomKey, ShardId), u32)> {
        let tunnels = self.tunnels.range(rooms.clone()).map(|(room, tunnels)| (*room, tunnels.open));
        let bosh = self.bosh.range(rooms).map(|(room, clients)| (*room, count_sessions(clients)));

        tunnels.chain(bosh).filter(|(room, count)| *count > 0 && !self.failed.contains_key(room))
    }

    /// Returns the open tunnels of the rooms in a range, and each of their BOSH sessions with the hash of its ID.
    fn sessions(
        &self,
        rooms: impl RangeBounds<(RoomKey, ShardId)> + Clone,
    ) -> impl Iterator<Item = (Attendees, Option<u64>)> {
        let tunnels = self.tunnels.range(rooms.clone()).filter(|(_, tunnels)| tunnels.open > 0);
        let tunnels = tunnels.map(|(&(room, shard), tunnels)| (Attendees { room, shard, count: tunnels.open }, None));

        let bosh = self.bosh.range(rooms).flat_map(|(&(room, shard), clients)| {
            clients.keys().flatten().map(move |&session| (Attendees { room, shard, count: 1 }, Some(session)))
        });
        tunnels.chain(bosh)
    }
}

impl Router {
    /// Records that a shard has responded to a BOSH request of a room, which counts as a call for a while. `session`
    /// is a hash of the session ID, by which participants are counted.
    pub fn bosh_responded(&self, key: RoomKey, shard: ShardId, session: Option<u64>, now: Timestamp) {
        // Ignore a response from a shard to which the room is no longer pinned. The room may have moved while this long
        // poll was open.
        if self.table.read(key, |slot| slot.shard() == shard) != Some(true) {
            return;
        }
        if let Some(shard) = self.set.load().get(shard).filter(|shard| shard.is_working) {
            self.record_use(shard, now);
        }

        self.calls.of(key).add_bosh(key, shard, session, now + BOSH_TTL);
    }

    /// Records that a shard has terminated a BOSH session, whose client is therefore no participant.
    pub fn bosh_terminated(&self, key: RoomKey, shard: ShardId, session: u64) {
        self.calls.of(key).remove_bosh(key, shard, session);
    }

    /// Returns this replica's participants: the tunnels and BOSH sessions that name a room. A room can appear several
    /// times. `is_counted` selects BOSH sessions by the hash of their ID, because several replicas can serve one.
    #[must_use]
    pub fn participants(&self, is_counted: impl Fn(u64) -> bool) -> Vec<Attendees> {
        let mut sessions = Vec::new();
        self.calls.parts().for_each(|calls| sessions.extend(calls.sessions(..)));
        self.select_sessions(sessions, is_counted).collect()
    }

    /// Returns the number of [`Self::participants`] in one room.
    #[must_use]
    pub fn participants_in(&self, key: RoomKey, is_counted: impl Fn(u64) -> bool) -> u32 {
        let sessions = self.calls.of(key).sessions(all_shards(key)).collect();
        self.select_sessions(sessions, is_counted).map(|attendees| attendees.count).sum()
    }

    /// Returns the hashes of the IDs of this replica's BOSH sessions.
    #[must_use]
    pub fn bosh_sessions(&self) -> Vec<u64> {
        let mut sessions = Vec::new();
        self.calls
            .parts()
            .for_each(|calls| sessions.extend(calls.bosh.values().flat_map(BTreeMap::keys).flatten().copied()));
        sessions
    }

    /// Leaves out the BOSH sessions that are not counted, and those whose room has moved. Unlike tunnels, they are not
    /// closed.
    fn select_sessions(
        &self,
        sessions: Vec<(Attendees, Option<u64>)>,
        is_counted: impl Fn(u64) -> bool,
    ) -> impl Iterator<Item = Attendees> {
        sessions.into_iter().filter_map(move |(attendees, session)| {
            let is_current = || self.table.read(attendees.room, |slot| slot.shard() == attendees.shard) == Some(true);
            session.is_none_or(|session| is_current() && is_counted(session)).then_some(attendees)
        })
    }

    /// Records a failing shard's report that one of its rooms cannot meet. The room's connections then do not count as a
    /// call for a few seconds. Returns `false` if the shard is not failing, or the room is not pinned to it.
    ///
    /// Other replicas' calls count until they have received the report too, because they would move the room back.
    pub fn call_failed(&self, key: RoomKey, shard: &Shard, now: Timestamp) -> bool {
        let applies = shard.only_carries_calls() && self.table.read(key, |slot| slot.shard() == shard.id) == Some(true);
        if applies {
            self.calls.of(key).failed.insert((key, shard.id), now + 2 * REPORT_TTL);
        }
        applies
    }

    /// Returns whether any room has a tunnel or a recent BOSH request to the shard through this replica.
    #[must_use]
    pub fn has_calls_on(&self, shard: ShardId) -> bool {
        self.calls
            .parts()
            .any(|calls| calls.by_shard.is_referenced(shard) || calls.bosh.keys().any(|(_, at)| *at == shard))
    }

    /// Returns whether the room's requests are waiting until the replicas have agreed on its shard.
    #[must_use]
    pub fn is_contested(&self, key: RoomKey, now: Timestamp) -> bool {
        now.0 < self.contested_until.load(Relaxed)
            && self.calls.of(key).contested.get(&key).is_some_and(|until| now < *until)
    }

    /// Makes the room's requests wait until [`Self::dismiss_tunnels`] is called, or at most until the given time.
    pub(crate) fn hold_requests(&self, key: RoomKey, until: Timestamp) {
        self.calls.of(key).contested.insert(key, until);
        self.contested_until.fetch_max(until.0, Relaxed);
    }

    /// Records that the room's tunnels to all shards other than `except` are being closed, and lets the requests
    /// proceed that were waiting for the room's conflict to be resolved.
    pub(crate) fn dismiss_tunnels(&self, key: RoomKey, except: Option<ShardId>) {
        let mut calls = self.calls.of(key);
        calls.contested.remove(&key);

        let dismissed = calls.bosh.extract_if(all_shards(key), |(_, at), _| Some(*at) != except);
        let dismissed = dismissed.map(|(_, clients)| clients.len()).sum();
        calls.bosh_clients.fetch_sub(dismissed, Relaxed);

        for (_, tunnels) in calls.tunnels.range_mut(all_shards(key)).filter(|((_, at), _)| Some(*at) != except) {
            tunnels.closing += std::mem::take(&mut tunnels.open);
        }
    }

    /// Returns and clears the set of rooms that have a new tunnel to a shard other than the pinned one. Until this
    /// method has been called once, the router assumes that there is no cluster, and rejects such tunnels instead.
    pub(crate) fn take_displaced(&self) -> BTreeSet<RoomKey> {
        self.calls.parts().filter_map(|mut calls| calls.displaced.replace(BTreeSet::new())).flatten().collect()
    }

    /// Returns the number of the room's local participants on each working shard.
    pub(crate) fn local_calls(&self, key: RoomKey) -> Vec<(ShardId, u32)> {
        let set = self.set.load();

        let mut counts = BTreeMap::new();
        for ((_, shard), count) in self.calls.of(key).participants(all_shards(key)) {
            *counts.entry(shard).or_default() += count;
        }
        counts.into_iter().filter(|(shard, _)| set.get(*shard).is_some_and(|shard| shard.is_working)).collect()
    }

    /// Returns the key and the epoch of each room with a local call that another replica might otherwise move.
    pub(crate) fn calls_to_report(&self) -> Vec<(RoomKey, u32)> {
        let set = self.set.load();
        if !set.iter().any(Shard::needs_call_reports) {
            return Vec::new();
        }

        let mut rooms = BTreeSet::new();
        for calls in self.calls.parts() {
            let all = calls.participants(..).map(|(room, _)| room);
            rooms.extend(all.filter(|(_, shard)| set.get(*shard).is_some_and(Shard::needs_call_reports)));
        }

        let with_epoch =
            |(key, shard)| self.table.read(key, |slot| (slot.shard() == shard).then(|| (key, slot.epoch())))?;
        rooms.into_iter().filter_map(with_epoch).collect()
    }

    /// Records a call that another replica carries.
    pub(crate) fn record_call(&self, key: RoomKey, shard: ShardId, from: ReplicaId, now: Timestamp) {
        self.calls.of(key).add_report(key, shard, from, now + REPORT_TTL);

        if let Some(shard) = self.set.load().get(shard) {
            self.record_use(shard, now);
        }
    }

    /// Counts a local call without a tunnel for as long as the other replicas would. Its client resumes within 3 s.
    pub(super) fn expect_tunnel(&self, key: RoomKey, shard: ShardId, now: Timestamp) {
        let mut calls = self.calls.of(key);
        if !calls.failed.contains_key(&(key, shard)) {
            calls.add_report(key, shard, ReplicaId(self.decider.0), now + REPORT_TTL);
        }
    }

    /// Postpones the removal of a shard that carries calls.
    pub(crate) fn record_use(&self, shard: &Shard, now: Timestamp) {
        if !shard.present {
            self.registry().record_use(&shard.name, now);
        }
    }

    /// Discards the calls that the replica `from` has reported on `shards`, which have stopped working for it.
    pub(crate) fn retract_calls(&self, from: ReplicaId, shards: &BTreeSet<ShardId>) {
        for mut calls in self.calls.parts() {
            calls.reports.retain(|(_, shard, by), _| *by != from || !shards.contains(shard));
        }
    }

    /// Returns whether the room has a call on `shard` through any replica. A call counts only if the shard works for
    /// the replica that carries the call.
    pub(super) fn has_call(&self, key: RoomKey, shard: &Shard, now: Timestamp) -> bool {
        let calls = self.calls.of(key);
        let is_local = calls.participants((key, shard.id)..=(key, shard.id)).next().is_some();
        let mut reports = calls.reports.range((key, shard.id, ReplicaId(0))..=(key, shard.id, ReplicaId(u64::MAX)));

        is_local && shard.is_working || reports.any(|(_, until)| now < *until)
    }
}
