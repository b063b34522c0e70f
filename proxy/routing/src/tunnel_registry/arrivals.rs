//! Tracks the WebSocket handshakes of the rooms that an evacuation has moved.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use dashmap::DashMap;
use router_core::room::RoomKey;

/// The watched rooms. Each entry is shared with the room's handshakes, and records whether one of them has failed.
#[derive(Debug, Default)]
pub struct Arrivals(DashMap<RoomKey, Arc<AtomicBool>>);

/// A handshake that is in progress until this value is dropped.
pub struct Arrival(Arc<AtomicBool>);

/// Guard that keeps a room's handshakes tracked until the guard is dropped.
pub struct Watch<'a> {
    arrivals: &'a Arrivals,
    pub room: RoomKey,
}

impl Arrivals {
    pub fn watch(&self, room: RoomKey) -> Watch<'_> {
        self.0.entry(room).or_default();
        Watch { arrivals: self, room }
    }

    /// Records the start of a handshake for the room. Returns `None` if the room is not watched.
    pub fn begin(&self, room: RoomKey) -> Option<Arrival> {
        self.0.get(&room).map(|entry| Arrival(Arc::clone(&entry)))
    }
}

impl Arrival {
    pub fn fail(self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Watch<'_> {
    pub fn has_pending_handshake(&self) -> bool {
        self.arrivals.0.get(&self.room).is_some_and(|entry| Arc::strong_count(&entry) > 1)
    }

    pub fn has_failed_handshake(&self) -> bool {
        self.arrivals.0.get(&self.room).is_some_and(|entry| entry.load(Ordering::Relaxed))
    }
}

impl Drop for Watch<'_> {
    fn drop(&mut self) {
        self.arrivals.0.remove(&self.room);
    }
}
