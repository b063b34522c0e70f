//! Reconciles HAProxy's stick table with the local pins, and determines which updates to send to HAProxy.
//!
//! An update for an unknown room becomes a pin with epoch 0, which any local placement outranks. Until the room is
//! placed locally, it follows HAProxy. If both sides have placed it, HAProxy wins when it has current traffic for the
//! room, because Roompin can move its participants and HAProxy cannot. Local placements are sent to HAProxy and
//! refreshed while the room is in use, so that HAProxy does not expire an active room.

mod expiry;
mod outbound;
mod record;
#[cfg(test)]
mod tests;
mod unlearned;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dashmap::DashMap;
use proxy_config::HaproxyKey;
use router_core::{
    pin::{DeciderId, Pin},
    room::{KeyHasher, RoomKey, RoomName},
    router::Router,
    shard::{ShardId, ShardName, ShardState},
    shard_set::ShardSet,
    time::Timestamp,
};

use self::unlearned::{Cause, Unlearned};
use super::{
    message::millis,
    servers::Servers,
    session::{Server, UpdateIn},
    spelling,
};
use crate::table::record::RoomRecord;

/// Period after the resolution of a conflict during which HAProxy's updates that contradict the result are ignored.
/// Such updates may have been sent before HAProxy received the result.
const CONFLICT_HOLD_PERIOD: Duration = Duration::from_secs(5);
/// HAProxy's first update for a room and a local placement count as concurrent if they are less than this far apart.
const RACE_WINDOW: Duration = Duration::from_secs(1);
/// Upper limit on an entry's lifetime. In Jitsi deployments, HAProxy's entries expire after between a few minutes and a
/// day.
const MAX_ENTRY_TTL: Duration = Duration::from_secs(7 * 86_400);

/// A stick table entry to send to HAProxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct UpdateOut {
    pub(super) key: Box<[u8]>,
    pub(super) server: Server,
    /// Remaining lifetime of the entry. `None` means the table's full lifetime, starting now.
    pub(super) left: Option<Duration>,
}

common::label! {
    /// Outcome of applying an update from HAProxy.
    pub(crate) enum UpdateOutcome {
        /// The room was unknown and is pinned to HAProxy's shard.
        New = "new",
        /// The update matches the local pin.
        Same = "same",
        /// The room moves to HAProxy's shard.
        Followed = "followed",
        /// The local pin is kept and sent to HAProxy.
        Kept = "kept",
        /// HAProxy maps two encodings of the room name to different shards. The entry that was received first wins.
        Split = "split",
        /// The entry has no server, or its server does not map to a shard.
        UnknownServer = "unknown_server",
        /// The key is truncated or is not a valid room name.
        Unusable = "unusable",
        /// The table has reached its maximum size.
        Full = "full",
    }
}

/// Side effect that the peering task must perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// Merge this pin into the pin table and replicate it.
    Learn(RoomKey, Pin),
    /// The room's pin has moved: replicate it and close the room's tunnels to other shards.
    Moved { key: RoomKey, from: ShardId, to: ShardId },
    /// Send this update to every HAProxy peer.
    SendUpdate(UpdateOut),
}

/// Local copy of HAProxy's stick table, indexed by room.
pub(super) struct PeerTable {
    router: Arc<Router>,
    hasher: KeyHasher,
    decider: DeciderId,
    key_format: HaproxyKey,
    teach: bool,
    max_entries: usize,
    servers: Servers,
    entries: BTreeMap<RoomKey, RoomRecord>,
    /// Keys of `entries`, shared so that request handlers can check for a room without messaging the peering task.
    known: Arc<DashMap<RoomKey, ()>>,
    /// Key after which the next sweep resumes.
    sweep_cursor: Option<RoomKey>,
    /// Lifetime of an entry after its last use.
    expire: Duration,
    /// The shard set that was current when a server could not be mapped to a shard. The earliest such set is kept, so
    /// that every later change of the shards is detected.
    unresolved: Option<Arc<ShardSet>>,
    unlearned: Unlearned,
    effects: Vec<Effect>,
}

/// Configuration and dependencies of a [`PeerTable`].
pub(super) struct PeerTableConfig {
    pub(super) router: Arc<Router>,
    pub(super) hasher: KeyHasher,
    pub(super) decider: DeciderId,
    pub(super) key_format: HaproxyKey,
    pub(super) teach: bool,
    /// Maximum number of entries.
    pub(super) max_entries: usize,
    pub(super) servers: Servers,
    pub(super) known: Arc<DashMap<RoomKey, ()>>,
}

impl PeerTable {
    pub(super) fn new(config: PeerTableConfig) -> Self {
        let PeerTableConfig { router, hasher, decider, key_format, teach, max_entries, servers, known } = config;
        let expire = router.limits().0;
        Self {
            router,
            hasher,
            decider,
            key_format,
            teach,
            max_entries,
            servers,
            entries: BTreeMap::new(),
            known,
            sweep_cursor: None,
            expire,
            unresolved: None,
            unlearned: Unlearned::default(),
            effects: Vec::new(),
        }
    }

    /// Returns the number of rooms in the table.
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Sets the lifetime of entries after their last use.
    pub(super) fn set_expire(&mut self, expire: Option<Duration>) {
        self.expire = expire.unwrap_or(MAX_ENTRY_TTL).min(MAX_ENTRY_TTL);
    }

    /// Returns and clears the pending effects.
    pub(super) fn take_effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.effects)
    }

    /// Returns true if the shard set has changed since a server could not be mapped to a shard, in which case another
    /// resync may succeed in mapping it. Resets the condition when it returns true.
    pub(super) fn needs_resync(&mut self) -> bool {
        let changed = self.unresolved.as_ref().is_some_and(|before| !Arc::ptr_eq(before, &self.router.shards()));
        if changed {
            self.unresolved = None;
        }
        changed
    }

    /// Returns a message for each reason why unexpired entries of HAProxy's table have not become pins.
    pub(super) fn unlearned(&mut self, now: Timestamp) -> Vec<String> {
        self.unlearned.describe(now)
    }

    /// Applies an update from HAProxy.
    pub(super) fn apply_update(&mut self, update: &UpdateIn, now: Timestamp) -> UpdateOutcome {
        let left = update.left.unwrap_or(self.expire).min(self.expire);
        if update.truncated {
            self.unlearned.record(Cause::Truncated, now + left);
            return UpdateOutcome::Unusable;
        }

        let Some(name) = spelling::room(self.key_format, &update.key) else { return UpdateOutcome::Unusable };
        let key = self.hasher.key(&name);
        let shards = self.router.shards();
        let Some(shard) = self.servers.shard(&update.server, &shards) else {
            self.unresolved.get_or_insert(shards);
            self.unlearned.record(Cause::UnknownServer(update.server.clone()), now + left);
            return UpdateOutcome::UnknownServer;
        };
        self.unlearned.resolve(&update.server);

        if !self.entries.contains_key(&key) && self.entries.len() >= self.max_entries {
            self.unlearned.record(Cause::Full, now + left);
            return UpdateOutcome::Full;
        }

        self.known.insert(key, ());
        let live = update.left.is_none();
        // For an entry from a resync, derive the time of last use from the remaining lifetime.
        let touched = Timestamp(now.0.saturating_sub(millis(self.expire.saturating_sub(left))));
        let mut entry = self.entries.remove(&key).unwrap_or_else(|| RoomRecord::new(shard.clone()));

        let outcome = match self.router.get(key, now) {
            None => {
                self.learn(key, &shard, now);
                entry.refreshed_at = now;
                entry.learned_at = live.then_some(now);
                UpdateOutcome::New
            }
            // An operator has removed the room's pin. The next request places the room, and that placement is sent to
            // HAProxy.
            Some((pin, ..)) if pin.ended => UpdateOutcome::Kept,
            Some((pin, ..)) if pin.shard == shard => {
                if live {
                    // Refresh the pin as a local request would.
                    let _ = self.router.route(key, now);
                    entry.refreshed_at = now;
                }
                entry.sent_at = None;
                UpdateOutcome::Same
            }
            Some((pin, at, tunnels)) => {
                match entry.resolve_conflict(&update.key, &shard, (&pin, tunnels), live.then_some(now), touched) {
                    UpdateOutcome::Followed if self.is_usable(&shard) => self.follow(key, &mut entry, &shard, at, now),
                    UpdateOutcome::Followed | UpdateOutcome::Kept => {
                        entry.shard = pin.shard;
                        entry.sent_at.get_or_insert(now);
                        self.queue_updates(&entry, None);
                        UpdateOutcome::Kept
                    }
                    outcome => outcome,
                }
            }
        };

        entry.record_report(&update.key, &shard);
        entry.touched = entry.touched.max(touched);
        entry.expires = entry.expires.max(now + left);
        if matches!(outcome, UpdateOutcome::New | UpdateOutcome::Same | UpdateOutcome::Followed) {
            entry.shard = shard;
        }

        self.entries.insert(key, entry);
        outcome
    }

    /// Records that a local request was routed to `shard`.
    ///
    /// This call is delayed by a queue, so an update from HAProxy may have moved the room since the request. If the
    /// room has a pin, the pin's shard is therefore used instead of `shard`.
    pub(super) fn used(&mut self, key: RoomKey, name: &RoomName, shard: &ShardName, now: Timestamp) {
        let keys = spelling::keys(self.key_format, name);
        if keys.is_empty() {
            return;
        }
        if !self.entries.contains_key(&key) && self.entries.len() >= self.max_entries {
            return;
        }

        self.known.insert(key, ());
        let pin = self.router.get(key, now).filter(|(pin, ..)| !pin.ended);
        let shard = pin.as_ref().map_or(shard, |(pin, ..)| &pin.shard);
        let changed = match self.entries.get(&key) {
            Some(entry) => entry.shard != *shard || entry.expires <= now,
            None => true,
        };

        let mut entry = self.entries.remove(&key).unwrap_or_else(|| RoomRecord::new(shard.clone()));
        for key in keys {
            entry.add(key);
        }

        let raced = pin.as_ref().is_some_and(|(pin, at, _)| self.resolve_race(key, &mut entry, pin, *at, now));
        if changed && !raced {
            entry.shard = shard.clone();
            self.send_placement(&mut entry, now);
        }

        self.entries.insert(key, entry);
    }

    /// Resolves a race in which the room was placed locally while HAProxy's first update for it was still being
    /// applied. The room moves to HAProxy's shard, because HAProxy's participants are already there. Returns whether
    /// the room moved.
    fn resolve_race(&mut self, key: RoomKey, entry: &mut RoomRecord, pin: &Pin, at: ShardId, now: Timestamp) -> bool {
        let shard = entry.shard.clone();
        let crossed = pin.shard != shard
            && entry
                .learned_at
                .is_some_and(|learned| pin.created.since(learned).max(learned.since(pin.created)) < RACE_WINDOW)
            && self.is_usable(&shard);
        crossed && self.follow(key, entry, &shard, at, now) == UpdateOutcome::Followed
    }

    /// Returns whether participants can be routed to the shard.
    fn is_usable(&self, shard: &ShardName) -> bool {
        let shards = self.router.shards();
        shards
            .by_name(shard.as_str())
            .is_some_and(|s| (s.state != ShardState::Down || s.only_carries_calls()) && !s.addresses.is_empty())
    }

    fn learn(&mut self, key: RoomKey, shard: &ShardName, now: Timestamp) {
        let pin =
            Pin { shard: shard.clone(), epoch: 0, ended: false, created: now, decider: self.decider, last_seen: now };
        self.effects.push(Effect::Learn(key, pin));
    }

    fn follow(
        &mut self,
        key: RoomKey,
        entry: &mut RoomRecord,
        shard: &ShardName,
        from: ShardId,
        now: Timestamp,
    ) -> UpdateOutcome {
        if self.router.pin(key, shard, now).is_err() {
            return UpdateOutcome::Full;
        }

        let to = self.router.shards().by_name(shard.as_str()).map_or(from, |shard| shard.id);
        self.effects.push(Effect::Moved { key, from, to });
        entry.refreshed_at = now;

        if entry.is_unconfirmed() {
            // This replica has sent HAProxy a different shard. That update may have crossed the one being applied and
            // overwritten HAProxy's entry, so send `shard` to restore the entry.
            entry.settled_at = Some(now);
            entry.sent_at = None;
            entry.shard = shard.clone();
            self.queue_updates(entry, None);
        }
        UpdateOutcome::Followed
    }
}
