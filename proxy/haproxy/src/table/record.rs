//! Per-room state of HAProxy's stick table, and the rules for resolving conflicts.

use router_core::{pin::Pin, shard::ShardName, time::Timestamp};

use super::{CONFLICT_HOLD_PERIOD, UpdateOutcome};

/// Maximum number of stick table keys stored per room. Each key is a different encoding of the room name.
const MAX_KEYS: usize = 4;

#[derive(Debug)]
struct Key {
    text: Box<[u8]>,
    /// Shard that HAProxy last reported for this key.
    reported: Option<ShardName>,
}

/// State of one room in HAProxy's stick table.
#[derive(Debug)]
pub(super) struct RoomRecord {
    keys: Vec<Key>,
    /// The room's shard in HAProxy, according to the last update received or sent.
    pub(super) shard: ShardName,
    /// Time at which HAProxy expires the entry.
    pub(super) expires: Timestamp,
    /// Time of the last use that HAProxy knows of.
    pub(super) touched: Timestamp,
    /// Time at which the local pin was last refreshed because the room was in use in HAProxy.
    pub(super) refreshed_at: Timestamp,
    /// Time at which this replica sent HAProxy a shard that differs from the one HAProxy had reported. `None` once
    /// HAProxy agrees.
    pub(super) sent_at: Option<Timestamp>,
    /// Time at which a live update from HAProxy first reported the room. It is used to detect a race in which a local
    /// request placed the room before the pin from that update was stored.
    pub(super) learned_at: Option<Timestamp>,
    /// Time at which a conflict between the local pin and HAProxy's entry was last resolved by moving the pin.
    pub(super) settled_at: Option<Timestamp>,
}

impl RoomRecord {
    pub(super) fn new(shard: ShardName) -> Self {
        let never = Timestamp(0);
        Self {
            keys: Vec::new(),
            shard,
            expires: never,
            touched: never,
            refreshed_at: never,
            sent_at: None,
            learned_at: None,
            settled_at: None,
        }
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &Box<[u8]>> {
        self.keys.iter().map(|key| &key.text)
    }

    /// Adds a stick table key for the room, unless the key is already known or the limit is reached.
    pub(super) fn add(&mut self, text: Box<[u8]>) {
        if self.keys.len() < MAX_KEYS && !self.keys.iter().any(|key| key.text == text) {
            self.keys.push(Key { text, reported: None });
        }
    }

    /// Records the shard that HAProxy reported for one of the room's stick table keys.
    pub(super) fn record_report(&mut self, text: &[u8], shard: &ShardName) {
        self.add(text.into());
        if let Some(key) = self.keys.iter_mut().find(|key| *key.text == *text) {
            key.reported = Some(shard.clone());
        }
    }

    /// Returns whether `last_seen` stems from a local request rather than from HAProxy's activity.
    pub(super) fn is_local_use(&self, last_seen: Timestamp) -> bool {
        last_seen > self.touched.max(self.refreshed_at)
    }

    /// Returns whether HAProxy has yet to confirm the recorded shard.
    pub(super) fn is_unconfirmed(&self) -> bool {
        self.sent_at.is_some() || !self.keys.iter().any(|key| key.reported.as_ref() == Some(&self.shard))
    }

    /// Resolves a conflict in which HAProxy reports `shard` and the local pin names another shard. Returns
    /// [`UpdateOutcome::Followed`], [`UpdateOutcome::Kept`] or [`UpdateOutcome::Split`].
    ///
    /// `tunnels` is the number of the room's open local tunnels. `live` is the current time if the update stems from a
    /// current request. `touched` is the time of the room's last use in HAProxy.
    pub(super) fn resolve_conflict(
        &self,
        text: &[u8],
        shard: &ShardName,
        (pin, tunnels): (&Pin, u32),
        live: Option<Timestamp>,
        touched: Timestamp,
    ) -> UpdateOutcome {
        let agrees = |key: &Key| key.reported.as_ref() == Some(&pin.shard);
        let before = self.keys.iter().find(|key| *key.text == *text);
        let other_spelling = self.keys.iter().any(|key| *key.text != *text && agrees(key));
        let recently = |at: Timestamp, now: Timestamp| now.since(at) < CONFLICT_HOLD_PERIOD;

        if live.is_some_and(|now| self.settled_at.is_some_and(|at| recently(at, now))) {
            return UpdateOutcome::Kept;
        }

        if self.sent_at.is_none() {
            // No local placement awaits HAProxy's confirmation. If HAProxy has reported the pin's shard for one of the
            // room's keys, the conflict is therefore between two of HAProxy's own reports.
            if other_spelling {
                return UpdateOutcome::Split;
            }
            if before.is_some_and(agrees) {
                return if live.is_some() || touched > self.touched {
                    UpdateOutcome::Followed
                } else {
                    UpdateOutcome::Kept
                };
            }
        }

        let Some(now) = live else {
            // The update is part of a resync. It wins if the room has no local tunnels and HAProxy used it more
            // recently. It also wins over a pin with epoch 0 for which no keys are recorded, because such a pin was
            // learned from HAProxy before this process restarted.
            let used_here = if self.is_local_use(pin.last_seen) { pin.last_seen } else { self.touched };
            let newer = touched > used_here || (pin.epoch == 0 && self.keys.is_empty());
            return if tunnels == 0 && newer { UpdateOutcome::Followed } else { UpdateOutcome::Kept };
        };

        // An echo is an update in which HAProxy repeats its previous shard because it has not received the local
        // placement yet.
        let echo = before.is_some_and(|key| key.reported.as_ref() == Some(shard))
            && self.sent_at.is_none_or(|at| recently(at, now));
        if echo || other_spelling { UpdateOutcome::Kept } else { UpdateOutcome::Followed }
    }
}
