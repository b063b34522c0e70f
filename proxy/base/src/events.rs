//! Recent events for operators, shown on the status page and at `/v1/events`. The logs keep a complete and longer
//! record.
//!
//! Events are stored in a bounded ring buffer. High-volume events, such as room moves after a shard failure, are
//! counted and summarised once a second.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use parking_lot::{Mutex, MutexGuard};
pub use proxy_api::events::{Category, Event, Severity};
use router_core::{
    registry::ShardEvent,
    room::RoomKey,
    shard::{ShardName, ShardState},
    shard_set::{Fitness, Shard, ShardSet},
    time::Timestamp,
};

use crate::clock::Clock;

/// Number of events retained.
const MAX_EVENTS: usize = 256;
/// Maximum number of (source, destination) shard pairs whose room moves are counted separately. Moves between any
/// further pairs share one counter.
const MAX_PAIRS: usize = 64;
/// Maximum number of rooms that a summary of moves names.
const MAX_NAMED_ROOMS: usize = 5;
/// Maximum length of an event's text in characters. The text can include untrusted reasons from shard agents.
const MAX_TEXT_CHARS: usize = 300;

/// The event log. Clones refer to the same log.
#[derive(Clone)]
pub struct Events {
    clock: Clock,
    ring: Arc<Mutex<Ring>>,
}

#[derive(Default)]
struct Ring {
    last: u64,
    events: VecDeque<Event>,
    pending: PendingCounts,
}

/// Counts accumulated since the last flush.
#[derive(Default)]
struct PendingCounts {
    /// The moved rooms by the description of their source, destination and cause.
    moves: BTreeMap<String, MovedRooms>,
    contested: u64,
    settled: u64,
    healed_tunnels: u64,
}

#[derive(Default)]
struct MovedRooms {
    count: u64,
    first: Vec<RoomKey>,
    /// Time of the latest move.
    at: Timestamp,
}

impl Events {
    /// Creates an empty event log.
    #[must_use]
    pub fn new(clock: Clock) -> Self {
        Self { clock, ring: Arc::default() }
    }

    /// Records an event.
    pub fn record(&self, category: Category, severity: Severity, shard: Option<&ShardName>, text: impl Into<String>) {
        let at_ms = self.clock.now().0;
        self.ring().push(at_ms, category, severity, shard.map(ShardName::to_string), text.into());
    }

    /// Records an operator's change to a room.
    pub fn room_changed(&self, room: RoomKey, shard: &ShardName, text: String) {
        let at_ms = self.clock.now().0;
        let mut ring = self.ring();
        ring.push(at_ms, Category::Order, Severity::Info, Some(shard.to_string()), text).room = Some(room.to_string());
    }

    /// Records an event for each shard change. `shards` is the state after the changes.
    pub fn shards(&self, events: &[ShardEvent], shards: &ShardSet) {
        for event in events {
            let (severity, shard, text) = describe(event, shards);
            self.record(Category::Shard, severity, Some(shard), text);
        }
    }

    /// Counts a room that moved.
    pub fn moved(&self, room: RoomKey, at: Timestamp, from: &str, to: &str, cause: &str) {
        let mut route = format!("from {from} to {to} ({cause})");
        let mut ring = self.ring();
        let moves = &mut ring.pending.moves;

        if moves.len() >= MAX_PAIRS && !moves.contains_key(&route) {
            route = "from several shards to others".into();
        }

        let moved = moves.entry(route).or_default();
        moved.count += 1;
        moved.at = moved.at.max(at);
        if moved.first.len() < MAX_NAMED_ROOMS {
            moved.first.push(room);
        }
    }

    /// Counts a room that was found on two shards.
    pub fn contested(&self) {
        self.ring().pending.contested += 1;
    }

    /// Counts a split room that has been resolved to one shard.
    pub fn settled(&self) {
        self.ring().pending.settled += 1;
    }

    /// Counts tunnels that were closed because their room is on another shard.
    pub fn healed(&self, tunnels: usize) {
        self.ring().pending.healed_tunnels += tunnels as u64;
    }

    /// Records summary events for the accumulated counts. Call this about once a second.
    pub fn flush(&self) {
        let at_ms = self.clock.now().0;
        let mut ring = self.ring();
        let pending = std::mem::take(&mut ring.pending);

        for (route, moved) in pending.moves {
            let event = ring.push(moved.at.0.min(at_ms), Category::Move, Severity::Warn, None, moved.describe(&route));
            if let [room] = moved.first[..] {
                event.room = Some(room.to_string());
            }
        }

        if pending.contested > 0 {
            let text = format!("{} found on two shards; counting participants on each", rooms(pending.contested));
            ring.push(at_ms, Category::Heal, Severity::Bad, None, text);
        }

        if pending.settled > 0 {
            let text = format!("{} no longer split across two shards", rooms(pending.settled));
            ring.push(at_ms, Category::Heal, Severity::Good, None, text);
        }

        if pending.healed_tunnels > 0 {
            let n = pending.healed_tunnels;
            let participants = if n == 1 { "1 participant".into() } else { format!("{n} participants") };
            let text = format!("{participants} disconnected to rejoin on their room's current shard");
            ring.push(at_ms, Category::Heal, Severity::Warn, None, text);
        }
    }

    /// Returns the retained events with an ID greater than `id`, oldest first.
    pub fn after(&self, id: u64) -> Vec<Event> {
        self.ring().events.iter().filter(|event| event.id > id).cloned().collect()
    }

    fn ring(&self) -> MutexGuard<'_, Ring> {
        self.ring.lock()
    }
}

impl Ring {
    fn push(
        &mut self,
        at_ms: u64,
        category: Category,
        severity: Severity,
        shard: Option<String>,
        text: String,
    ) -> &mut Event {
        self.last = at_ms.max(self.last + 1);
        if self.events.len() == MAX_EVENTS {
            self.events.pop_front();
        }

        let text = match text.char_indices().nth(MAX_TEXT_CHARS) {
            Some((end, _)) => format!("{}…", &text[..end]),
            None => text,
        };
        let event = Event { id: self.last, at_ms, about: category, weight: severity, shard, room: None, text };
        self.events.push_back_mut(event)
    }
}

impl MovedRooms {
    fn describe(&self, route: &str) -> String {
        let keys = self.first.iter().copied().map(short_key).collect::<Vec<_>>().join(", ");

        match (self.count, self.count - self.first.len() as u64) {
            (1, _) => format!("room {keys} moved {route}"),
            (count, 0) => format!("{count} rooms moved {route}: {keys}"),
            (count, more) => format!("{count} rooms moved {route}: {keys} and {more} more"),
        }
    }
}

/// Returns a prefix of the key that is long enough to distinguish rooms and to search for one.
#[must_use]
pub fn short_key(key: RoomKey) -> String {
    format!("{:08x}", key.0 >> 96)
}

fn rooms(n: u64) -> String {
    if n == 1 { "1 room".into() } else { format!("{n} rooms") }
}

/// Returns whether no check objects to the shard. A shard can be ready without that, for example until the other
/// replicas have noticed its failure.
fn is_healthy(shard: &Shard) -> bool {
    shard.check_problem.is_none() && shard.fitness == Fitness::Fit
}

fn describe<'a>(event: &'a ShardEvent, shards: &ShardSet) -> (Severity, &'a ShardName, String) {
    match event {
        ShardEvent::Added(shard) => (Severity::Info, shard, format!("{shard} was added")),
        ShardEvent::Gone(shard) => (Severity::Bad, shard, format!("{shard} was removed")),
        ShardEvent::Changed { shard, from, to, why } => {
            let severity = match to {
                ShardState::Ready if shards.by_name(shard.as_str()).is_some_and(is_healthy) => Severity::Good,
                ShardState::Ready | ShardState::Draining => Severity::Warn,
                ShardState::Down => Severity::Bad,
            };
            (severity, shard, format!("{shard} changed from {} to {}: {why}", from.as_str(), to.as_str()))
        }
        ShardEvent::Readdressed(shard) => (Severity::Info, shard, format!("{shard} changed its addresses")),
        ShardEvent::Replaced(shard) => (Severity::Warn, shard, format!("{shard} now means another source's shard")),
        ShardEvent::Reweighted { shard, from, to } => {
            let [to, from] = [to, from].map(|hundredths| f64::from(*hundredths) / 100.0);
            (Severity::Info, shard, format!("{shard} changed weight from {from} to {to}"))
        }
        ShardEvent::Refused { shard, why } => (Severity::Warn, shard, format!("{shard} refused: {why}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn events() -> Events {
        Events::new(Clock::starting_at(Timestamp(1_000)))
    }

    fn texts(events: &Events) -> Vec<String> {
        events.after(0).iter().map(|event| event.text.clone()).collect()
    }

    #[test]
    fn ring_drops_oldest_events_and_keeps_ids() {
        let events = events();
        for n in 0..MAX_EVENTS + 10 {
            events.record(Category::Proxy, Severity::Info, None, n.to_string());
        }
        let kept = events.after(0);
        assert_eq!((kept.len(), kept[0].text.as_str()), (MAX_EVENTS, "10"));
        assert!(kept[0].id >= 1_010, "the IDs start at the time of the first event");
        assert_eq!(events.after(kept[MAX_EVENTS - 1].id - 1).len(), 1);
    }

    #[test]
    fn ids_increase_across_restarts() {
        let [before, after] = [1_000, 9_000].map(|started| Events::new(Clock::starting_at(Timestamp(started))));
        for events in [&before, &after] {
            events.record(Category::Proxy, Severity::Info, None, "serves");
        }
        assert_eq!(after.after(before.after(0)[0].id).len(), 1);
    }

    #[test]
    fn moves_are_summarised_per_shard_pair() {
        let events = events();
        let moved = |room: u128, from, to: &str| events.moved(RoomKey(room << 96), Timestamp(900), from, to, "down");
        (0..1_000).for_each(|room| moved(room, "a", "b"));
        moved(0xc, "a", "c");
        assert_eq!(texts(&events), [""; 0]);

        events.flush();
        events.flush();
        let many = "1000 rooms moved from a to b (down): 00000000, 00000001, 00000002, 00000003, 00000004 and 995 more";
        assert_eq!(texts(&events), [many, "room 0000000c moved from a to c (down)"]);
        let subjects: Vec<_> = events.after(0).into_iter().map(|event| (event.at_ms, event.room)).collect();
        assert_eq!(subjects, [(900, None), (900, Some(RoomKey(0xc << 96).to_string()))]);

        let last = events.after(0)[1].id;
        (0..1_000).for_each(|room| moved(room, "x", &room.to_string()));
        events.flush();
        assert_eq!(events.after(last).len(), MAX_PAIRS + 1);
        assert!(texts(&events).iter().any(|text| text.starts_with("936 rooms moved from several shards to others")));
    }

    #[test]
    fn long_text_is_truncated() {
        let events = events();
        events.record(Category::Shard, Severity::Bad, None, "ä".repeat(MAX_TEXT_CHARS + 1));
        assert_eq!(texts(&events)[0].chars().count(), MAX_TEXT_CHARS + 1);
        assert!(texts(&events)[0].ends_with('…'));
    }
}
