//! The latest moves of all rooms. This module performs no I/O.
//!
//! A history keeps the newest moves that it has been given, in whatever order and however often they arrive. Replicas
//! can therefore pass on all that they know, and end up with the same history.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use router_core::{room::RoomKey, shard::ShardName, time::Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Cause;

/// Number of moves that are kept. They take about 3 MiB.
const MAX_MOVES: usize = 10_000;
/// Time for which a move is kept. It shows that a room was in use, so a quiet site must not keep it for years.
const MOVE_TTL: Duration = Duration::from_hours(30 * 24);
/// Maximum time between two replicas' records of one move, as when both resolve a conflict. The epoch alone does not
/// identify a move, because it starts again after a pin has expired.
const MAX_DUPLICATE_DELAY: Duration = Duration::from_secs(5);

/// Replicas exchange and store it, so the field names are fixed.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Move {
    pub room: RoomKey,
    /// The epoch of the room's pin after the move.
    pub epoch: u32,
    /// Wall clock time, which means the same in every process.
    pub at: Timestamp,
    pub from: ShardName,
    pub to: ShardName,
    pub cause: Cause,
}

impl Move {
    /// Reads a list of moves, and skips those that only a later release understands.
    pub(crate) fn read_all(list: Vec<Value>) -> impl Iterator<Item = Self> {
        list.into_iter().filter_map(|item| serde_json::from_value(item).ok())
    }

    pub(super) fn is_within(&self, limit: Duration, of: Timestamp) -> bool {
        Duration::from_millis(self.at.0.abs_diff(of.0)) <= limit
    }
}

/// Returns whether a move from the time `at` is too old to keep.
pub(super) fn has_expired(at: Timestamp, now: Timestamp) -> bool {
    now.since(at) > MOVE_TTL
}

/// The position of a move in the order in which this process has learned of them, starting at 1.
pub(crate) type Serial = u64;

#[derive(Debug, Default)]
pub(super) struct History {
    /// Rises with every change.
    pub(super) last: Serial,
    moves: BTreeMap<Serial, Move>,
    by_room: BTreeSet<(RoomKey, Serial)>,
    by_age: BTreeSet<(Timestamp, RoomKey, Serial)>,
}

impl History {
    /// Returns whether the history has this move, or another replica's record of it.
    pub(super) fn contains(&self, new: &Move) -> bool {
        self.of(new.room, new.room).any(|known| {
            (known.epoch, &known.from, &known.to) == (new.epoch, &new.from, &new.to)
                && known.is_within(MAX_DUPLICATE_DELAY, new.at)
        })
    }

    /// Adds a move, and forgets the oldest if there are too many. Returns false if the move is known or too old.
    pub(super) fn insert(&mut self, new: Move) -> bool {
        if self.contains(&new) {
            return false;
        }

        if self.moves.len() >= MAX_MOVES
            && let Some(&(at, room, _)) = self.by_age.first()
        {
            // Otherwise, replicas would send each other the moves that they have forgotten, without end.
            if (new.at, new.room) <= (at, room) {
                return false;
            }
            self.forget_oldest();
        }

        self.last += 1;
        self.by_age.insert((new.at, new.room, self.last));
        self.by_room.insert((new.room, self.last));
        self.moves.insert(self.last, new);
        true
    }

    pub(super) fn expire(&mut self, now: Timestamp) {
        while self.by_age.first().is_some_and(|(at, ..)| has_expired(*at, now)) {
            self.forget_oldest();
            self.last += 1;
        }
    }

    fn forget_oldest(&mut self) {
        if let Some((_, room, serial)) = self.by_age.pop_first() {
            self.by_room.remove(&(room, serial));
            self.moves.remove(&serial);
        }
    }

    /// Returns the moves of the rooms from `first` to `last`.
    pub(super) fn of(&self, first: RoomKey, last: RoomKey) -> impl Iterator<Item = &Move> {
        self.by_room.range((first, 0)..=(last, Serial::MAX)).filter_map(|(_, serial)| self.moves.get(serial))
    }

    /// Returns up to `limit` of the moves that were added after `serial`, with the serial of the last one.
    pub(super) fn after(&self, serial: Serial, limit: usize) -> Option<(Serial, Vec<Move>)> {
        let next: Vec<_> = self.moves.range(serial + 1..).take(limit).collect();
        Some((*next.last()?.0, next.into_iter().map(|(_, moved)| moved.clone()).collect()))
    }
}

#[cfg(test)]
mod tests {
    use common::metrics::Label;
    use serde_json::json;

    use super::*;
    use crate::fixtures::{NOW, name};

    fn moved(room: u64, after_ms: u64) -> Move {
        let at = NOW + Duration::from_millis(after_ms);
        Move { room: RoomKey(room.into()), epoch: 2, at, from: name("a"), to: name("b"), cause: Cause::ShardDown }
    }

    #[test]
    fn same_move_is_kept_once_but_its_repetition_on_another_day_is_new() {
        let mut history = History::default();

        assert!(history.insert(moved(1, 0)));
        assert!(!history.insert(moved(1, 0)));
        assert!(!history.insert(moved(1, 1_200)), "another replica has decided the same");
        assert!(history.insert(Move { epoch: 4, ..moved(1, 10) }));
        assert!(history.insert(moved(1, 86_400_000)));
        assert!(history.insert(moved(2, 0)));
        assert_eq!(history.of(RoomKey(1), RoomKey(1)).count(), 3);
    }

    #[test]
    fn old_moves_are_forgotten_and_that_counts_as_a_change() {
        let mut history = History::default();
        history.insert(moved(1, 0));
        history.insert(moved(2, 1_000));

        history.expire(NOW + MOVE_TTL + Duration::from_millis(1));
        assert_eq!(history.after(0, 10), Some((2, vec![moved(2, 1_000)])));
        assert_eq!(history.last, 3);
    }

    #[test]
    fn replicas_stop_sending_and_agree_on_the_newest_of_100_000_moves() {
        let mut histories = [History::default(), History::default()];
        for room in 0..100_000 {
            histories[usize::from(room % 3 == 0)].insert(moved(room, room / 50));
        }

        let mut cursors = [0; 2];
        let mut sent = 0;
        while let Some(from) = (0..2).find(|&from| histories[from].last > cursors[from]) {
            let (last, moves) = histories[from].after(cursors[from], 80).unwrap();
            cursors[from] = last;
            sent += moves.len();
            assert!(sent <= 4 * MAX_MOVES, "the replicas keep sending");

            for moved in moves {
                histories[1 - from].insert(moved);
            }
        }

        for history in &histories {
            assert!(history.of(RoomKey(0), RoomKey(u128::MAX)).map(|moved| moved.room.0).eq(90_000..100_000));
            assert_eq!([history.moves.len(), history.by_room.len(), history.by_age.len()], [MAX_MOVES; 3]);
        }
    }

    #[test]
    fn every_cause_is_stored_as_its_label_and_unknown_ones_are_skipped() {
        assert!(Cause::ALL.iter().all(|cause| json!(cause) == cause.as_str()));

        let mut later = json!(moved(1, 0));
        later["cause"] = json!("later");
        assert!(Move::read_all(vec![later, json!(moved(2, 0))]).eq([moved(2, 0)]));
    }
}
