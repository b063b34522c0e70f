//! Tracks the tunnels that old processes on this machine still have after an in-place upgrade. Like this process's own
//! tunnels, they keep pins alive, are counted and can be closed.

use std::{
    collections::{BTreeMap, HashMap},
    sync::atomic::{AtomicU64, Ordering},
};

use parking_lot::{Mutex, MutexGuard};
use router_core::{
    room::RoomKey,
    router::Router,
    shard::{ShardId, ShardName},
    time::Timestamp,
};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};

use crate::prediction::Scenario;

/// Maximum number of rooms tracked per old process. Further rooms are ignored, and their pins expire normally.
const MAX_ROOMS: usize = 10_000_000;

/// The tunnels of one room to one shard, as an old process reports them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldRoom {
    pub key: RoomKey,
    pub shard: ShardName,
    /// Number of open tunnels; 0 once the last has closed.
    pub tunnels: u32,
    /// The room name stored with its tunnels.
    pub name: Option<String>,
}

/// A request to an old process to close tunnels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RemoteClose {
    /// The tunnels of a room to these shards.
    Room { key: RoomKey, shards: Vec<ShardName> },
    /// All tunnels to a shard.
    Shard(ShardName),
}

/// The tunnels of all linked old processes.
#[derive(Debug)]
pub struct OlderTunnels {
    known: Mutex<BTreeMap<u64, OldProcess>>,
    serial: AtomicU64,
    /// Set to true to make all old processes connect to this process's successor.
    released: watch::Sender<bool>,
}

/// One old process.
#[derive(Debug)]
struct OldProcess {
    pid: i32,
    rooms: HashMap<RoomKey, Vec<ShardTunnels>>,
    tunnels: usize,
    /// Channel for close requests. It is unbounded, but stays small in practice, because each request names a room or
    /// shard for which the process has tunnels.
    close_requests: mpsc::UnboundedSender<RemoteClose>,
}

#[derive(Debug)]
struct ShardTunnels {
    id: ShardId,
    shard: ShardName,
    tunnels: u32,
    name: Option<Box<str>>,
}

impl Default for OlderTunnels {
    fn default() -> Self {
        Self { known: Mutex::default(), serial: AtomicU64::new(0), released: watch::Sender::new(false) }
    }
}

impl OlderTunnels {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, OldProcess>> {
        self.known.lock()
    }

    /// Registers an old process with no tunnels and returns its ID. Close requests for it are sent to `close_requests`.
    pub fn register(&self, pid: i32, close_requests: mpsc::UnboundedSender<RemoteClose>) -> u64 {
        let serial = self.serial.fetch_add(1, Ordering::Relaxed);
        self.lock().insert(serial, OldProcess { pid, rooms: HashMap::new(), tunnels: 0, close_requests });
        serial
    }

    /// Applies an old process's tunnel report, so that its tunnels keep their pins alive here. Requests the closing of
    /// tunnels whose room has moved to another shard.
    pub fn apply_report(&self, process: u64, rooms: Vec<HeldRoom>, router: &Router, now: Timestamp) {
        let mut known = self.lock();
        let Some(process) = known.get_mut(&process) else { return };
        for room in rooms {
            process.update_room(room, router, now);
        }
    }

    /// Unregisters an old process that has exited or linked to another process, and releases its pins.
    pub fn unregister(&self, process: u64, router: &Router, now: Timestamp) {
        let Some(process) = self.lock().remove(&process) else { return };
        for (key, held) in process.rooms {
            for ShardTunnels { id, tunnels, .. } in held {
                (0..tunnels).for_each(|_| router.tunnel_closed(key, id, now));
            }
        }
    }

    /// Makes all old processes connect to this process's successor.
    pub fn release(&self) {
        self.released.send_replace(true);
    }

    /// Resolves once [`Self::release`] has been called.
    pub async fn released(&self) {
        let _ = self.released.subscribe().wait_for(|&released| released).await;
    }

    pub fn process_ids(&self) -> Vec<i32> {
        self.lock().values().map(|process| process.pid).collect()
    }

    /// Returns the number of old processes and their total number of tunnels.
    pub fn count(&self) -> (usize, usize) {
        let known = self.lock();
        (known.len(), known.values().map(|process| process.tunnels).sum())
    }

    /// Returns the number of tunnels that old processes have to each shard.
    pub(crate) fn open_by_shard(&self) -> HashMap<ShardId, usize> {
        let mut open = HashMap::new();
        for held in self.lock().values().flat_map(|process| process.rooms.values().flatten()) {
            *open.entry(held.id).or_default() += held.tunnels as usize;
        }
        open
    }

    /// Returns the number of tunnels whose rooms would move in a scenario.
    pub(super) fn count_in(&self, scenario: &Scenario) -> u64 {
        let mut count = 0;
        for (room, shards) in self.lock().values().flat_map(|process| &process.rooms) {
            let included = shards.iter().filter(|held| scenario.includes(*room, &held.shard));
            count += included.map(|held| u64::from(held.tunnels)).sum::<u64>();
        }
        count
    }

    /// Returns the room's name, if an old process has reported it.
    pub(crate) fn name_of(&self, room: RoomKey) -> Option<String> {
        let known = self.lock();
        let mut held = known.values().filter_map(|process| process.rooms.get(&room)).flatten();
        held.find_map(|held| held.name.as_deref().map(String::from))
    }

    /// Requests that old processes close the room's tunnels, except those to the shard `except`. Returns the number of
    /// affected tunnels.
    pub(crate) fn close_room(&self, room: RoomKey, except: Option<ShardId>) -> usize {
        self.lock().values().map(|process| process.close_room(room, except)).sum()
    }

    /// Requests that old processes close all their tunnels to a shard. Returns the number of affected tunnels.
    pub(crate) fn close_shard(&self, shard: ShardId) -> usize {
        let mut closed = 0;
        for process in self.lock().values() {
            let on_shard = process.rooms.values().flatten().filter(|held| held.id == shard);
            let mut count = 0;
            let mut name = None;
            for held in on_shard {
                count += held.tunnels as usize;
                name = Some(&held.shard);
            }

            if let Some(name) = name {
                let _ = process.close_requests.send(RemoteClose::Shard(name.clone()));
            }
            closed += count;
        }
        closed
    }
}

impl OldProcess {
    fn update_room(&mut self, room: HeldRoom, router: &Router, now: Timestamp) {
        let HeldRoom { key, shard, tunnels, name } = room;
        let Some(id) = router.shards().by_name(shard.as_str()).map(|shard| shard.id) else { return };
        if !self.rooms.contains_key(&key) && self.rooms.len() >= MAX_ROOMS {
            return;
        }

        let held = self.rooms.entry(key).or_default();
        let before = match held.iter_mut().find(|held| held.id == id) {
            Some(known) => std::mem::replace(&mut known.tunnels, tunnels),
            None => {
                held.push(ShardTunnels { id, shard, tunnels, name: name.map(Into::into) });
                0
            }
        };

        held.retain(|held| held.tunnels > 0);
        if held.is_empty() {
            self.rooms.remove(&key);
        }
        self.tunnels = self.tunnels + tunnels as usize - before as usize;

        let mut on_pinned_shard = true;
        for _ in before..tunnels {
            on_pinned_shard &= router.tunnel_opened(key, id, now);
        }
        for _ in tunnels..before {
            router.tunnel_closed(key, id, now);
        }

        if !on_pinned_shard {
            let at = router.lookup(key, now).filter(|view| !view.pin.ended).map(|view| view.shard);
            self.close_room(key, at);
        }
    }

    fn close_room(&self, key: RoomKey, except: Option<ShardId>) -> usize {
        let elsewhere = self.rooms.get(&key).into_iter().flatten().filter(|held| Some(held.id) != except);
        let mut count = 0;
        let mut shards = Vec::new();
        for held in elsewhere {
            count += held.tunnels as usize;
            shards.push(held.shard.clone());
        }

        if !shards.is_empty() {
            // A closed channel means that the link is down. The process sends a full report on its next link.
            let _ = self.close_requests.send(RemoteClose::Room { key, shards });
        }
        count
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::fixtures::{self, name};

    fn router() -> Arc<Router> {
        fixtures::router(fixtures::settings(), &["a", "b"], Timestamp(0))
    }

    fn room(key: u128, shard: &str, tunnels: u32) -> HeldRoom {
        HeldRoom { key: RoomKey(key), shard: name(shard), tunnels, name: Some("Caf\u{e9}".into()) }
    }

    fn at(seconds: u64) -> Timestamp {
        Timestamp(seconds * 1000)
    }

    #[test]
    fn old_process_tunnels_hold_pins_and_can_be_closed() {
        let (router, older) = (router(), OlderTunnels::default());
        let (close_requests, mut close_rx) = mpsc::unbounded_channel();
        let a = router.shards().by_name("a").unwrap().id;
        router.pin(RoomKey(1), &name("a"), at(1)).unwrap();
        let process = older.register(1, close_requests);
        older.apply_report(process, vec![room(1, "a", 3), room(2, "b", 1), room(9, "nowhere", 5)], &router, at(1));
        assert_eq!(older.count(), (1, 4));
        assert_eq!((older.open_by_shard()[&a], older.name_of(RoomKey(2)).as_deref()), (3, Some("Caf\u{e9}")));
        router.expire(at(1_000));
        assert_eq!(
            router.lookup(RoomKey(1), at(1_000)).map(|view| view.tunnels),
            Some(3),
            "tunnels keep the pin beyond its TTL"
        );
        older.apply_report(process, vec![room(1, "a", 1)], &router, at(1_000));
        assert_eq!(router.lookup(RoomKey(1), at(1_000)).map(|view| view.tunnels), Some(1));
        assert_eq!(older.close_room(RoomKey(1), Some(a)), 0);
        assert_eq!(older.close_room(RoomKey(1), None), 1);
        assert!(
            matches!(close_rx.try_recv(), Ok(RemoteClose::Room { key: RoomKey(1), shards }) if shards == [name("a")])
        );
        assert_eq!(older.close_shard(a), 1);
        assert!(matches!(close_rx.try_recv(), Ok(RemoteClose::Shard(shard)) if shard == name("a")));
        older.unregister(process, &router, at(1_000));
        assert_eq!(older.count(), (0, 0));
        router.expire(at(2_000));
        assert!(router.lookup(RoomKey(1), at(2_000)).is_none(), "the pin expires without tunnels");
    }

    #[test]
    fn tunnels_on_the_wrong_shard_are_closed() {
        let (router, older) = (router(), OlderTunnels::default());
        let (close_requests, mut close_rx) = mpsc::unbounded_channel();
        router.pin(RoomKey(1), &name("b"), at(1)).unwrap();
        let process = older.register(1, close_requests);
        older.apply_report(process, vec![room(1, "a", 2)], &router, at(1));
        assert!(matches!(close_rx.try_recv(), Ok(RemoteClose::Room { shards, .. }) if shards == [name("a")]));
        older.apply_report(process, vec![room(1, "a", 0)], &router, at(2));
        assert_eq!(older.count(), (1, 0));
    }
}
