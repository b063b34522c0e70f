//! Registry of this process's tunnels. It is used to find the tunnels of a room that is split across shards, and to
//! iterate over all tunnels for idle timeouts and shutdown.

pub mod arrivals;
pub mod older;
mod survey;

use std::{
    collections::{BTreeMap, HashMap},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicUsize, Ordering},
    },
    task::Waker,
    time::Duration,
};

use dashmap::{DashMap, Entry};
use parking_lot::Mutex;
use rand::seq::SliceRandom;
use router_core::{
    room::{RoomKey, RoomName},
    shard::ShardId,
};

use self::{arrivals::Arrivals, older::OlderTunnels, survey::Survey};

/// Idle timeout of a half-closed tunnel. It corresponds to HAProxy's `timeout client-fin`, which 8x8's Jitsi deployment
/// sets to 50 s.
const HALF_CLOSED_TIMEOUT: Duration = Duration::from_secs(30);

/// Period over which tunnels are closed after an operator marks their shard as down.
const SHARD_CLOSE_WINDOW: Duration = Duration::from_secs(3);

/// Reason why the proxy closes a tunnel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseCause {
    /// The idle timeout expired.
    Idle,
    /// This process is shutting down.
    Drain,
    /// The room has moved to another shard.
    Moved,
}

impl CloseCause {
    /// The WebSocket close code (RFC 6455 §7.4.1; 1012 "service restart" from the IANA registry).
    pub fn close_code(self) -> u16 {
        match self {
            Self::Idle => 1001,
            Self::Drain | Self::Moved => 1012,
        }
    }

    fn from_u8(value: u8) -> Option<Self> {
        [Self::Idle, Self::Drain, Self::Moved].into_iter().find(|&cause| cause as u8 + 1 == value)
    }
}

/// A change in the health of a tunnel's shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HealthChange {
    /// The shard was found to be down, so the tunnel may be dead.
    Down,
    /// The shard has recovered.
    Recovered,
}

/// Tunnel state that is shared between the relay task and the rest of the process.
#[derive(Debug)]
pub struct Tunnel {
    /// The room's key, or a unique random key for a tunnel without a room.
    key: RoomKey,
    has_room: bool,
    /// Whether this is a relayed connection (`tls.turn`, `tls.passthrough`) instead of a WebSocket.
    is_relay: bool,
    shard: ShardId,
    /// Time of the last traffic, in seconds of the registry's clock.
    last_active: AtomicU32,
    half_closed: AtomicBool,
    /// The requested [`CloseCause`], encoded as its discriminant plus one. 0 means that no close was requested.
    close_cause: AtomicU8,
    /// The [`HealthChange`] that the relay has yet to handle, encoded as its discriminant plus one. 0 means that none
    /// is pending.
    health_change: AtomicU8,
    /// Whether a survey awaits the response of this tunnel's task.
    is_surveyed: AtomicBool,
    task: Mutex<Option<Waker>>,
    /// The registry that contains this tunnel.
    tunnels: Arc<Tunnels>,
}

impl Tunnel {
    /// Returns the room whose pin this tunnel keeps alive.
    pub fn room(&self) -> Option<RoomKey> {
        self.has_room.then_some(self.key)
    }

    pub fn shard(&self) -> ShardId {
        self.shard
    }

    /// Returns the reason for closing, if a close has been requested.
    pub fn close_cause(&self) -> Option<CloseCause> {
        CloseCause::from_u8(self.close_cause.load(Ordering::Acquire))
    }

    /// Returns and clears the pending change in the shard's health, if any.
    pub fn take_health_change(&self) -> Option<HealthChange> {
        // Usually nothing is pending, and a load is cheaper than a swap.
        if self.health_change.load(Ordering::Relaxed) == 0 {
            return None;
        }

        let pending = self.health_change.swap(0, Ordering::Relaxed);
        [HealthChange::Down, HealthChange::Recovered].into_iter().find(|&change| change as u8 + 1 == pending)
    }

    /// Sets the waker of the relay task, which is woken for close requests, health changes and surveys.
    pub fn set_waker(&self, waker: &Waker) {
        *self.task.lock() = Some(waker.clone());
    }

    fn wake(&self) {
        let waker = self.task.lock().clone();
        waker.into_iter().for_each(Waker::wake);
    }

    pub fn set_half_closed(&self) {
        self.half_closed.store(true, Ordering::Relaxed);
    }

    /// Requests that the tunnel close. Only the first request takes effect.
    pub fn close(&self, cause: CloseCause) {
        if self.close_cause.compare_exchange(0, cause as u8 + 1, Ordering::AcqRel, Ordering::Relaxed).is_ok() {
            self.wake();
        }
    }
}

/// Tunnels of one room.
#[derive(Debug, Default)]
struct Group {
    name: Option<Box<str>>,
    tunnels: Vec<Arc<Tunnel>>,
}

/// Registry of all open tunnels, grouped by room.
#[derive(Debug)]
pub struct Tunnels {
    groups: DashMap<RoomKey, Group>,
    open: AtomicUsize,
    /// Number of the open tunnels that are relayed connections.
    relays: AtomicUsize,
    /// Maximum number of bytes that a relay reads at once, and therefore buffers for a slow peer.
    buffer_max: AtomicUsize,
    /// Seconds since the process started, advanced by [`Tunnels::tick`]. Reading it needs no system call.
    second: AtomicU32,
    /// Tunnels of old processes on this machine.
    pub old_processes: OlderTunnels,
    pub arrivals: Arrivals,
    survey: Survey,
    /// Set when the drain starts. A tunnel whose handshake was still in progress is then closed as soon as it
    /// registers.
    draining: AtomicBool,
    /// Whether a room's name is stored with its tunnels, for display to operators.
    keep_names: AtomicBool,
}

impl Default for Tunnels {
    fn default() -> Self {
        Self {
            groups: DashMap::new(),
            open: AtomicUsize::new(0),
            relays: AtomicUsize::new(0),
            buffer_max: AtomicUsize::new(proxy_config::Tunnels::default().buffer_max_bytes),
            second: AtomicU32::new(0),
            old_processes: OlderTunnels::default(),
            arrivals: Arrivals::default(),
            survey: Survey::default(),
            draining: AtomicBool::new(false),
            keep_names: AtomicBool::new(false),
        }
    }
}

impl Tunnels {
    /// Registers a new tunnel. It is unregistered when the returned guard is dropped.
    pub fn register(self: &Arc<Self>, room: Option<(RoomKey, &RoomName)>, shard: ShardId) -> TunnelGuard {
        self.insert(room, shard, false)
    }

    /// Registers a relayed connection. `no_shard` is an identifier that no shard has.
    pub fn register_relay(self: &Arc<Self>, no_shard: ShardId) -> TunnelGuard {
        self.relays.fetch_add(1, Ordering::Relaxed);
        self.insert(None, no_shard, true)
    }

    fn insert(self: &Arc<Self>, room: Option<(RoomKey, &RoomName)>, shard: ShardId, is_relay: bool) -> TunnelGuard {
        // Keys are uniform 128-bit hashes, so a random key does not collide with another.
        let key = room.map_or_else(|| RoomKey(rand::random()), |(key, _)| key);
        let tunnel = Arc::new(Tunnel {
            key,
            has_room: room.is_some(),
            is_relay,
            shard,
            last_active: AtomicU32::new(self.second.load(Ordering::Relaxed)),
            half_closed: AtomicBool::new(false),
            close_cause: AtomicU8::new(0),
            health_change: AtomicU8::new(0),
            is_surveyed: AtomicBool::new(false),
            task: Mutex::default(),
            tunnels: Arc::clone(self),
        });

        let mut group = self.groups.entry(key).or_default();
        if let (None, Some((_, name))) = (&group.name, room)
            && self.keep_names.load(Ordering::Relaxed)
        {
            group.name = Some(name.to_string().into());
        }
        group.tunnels.push(Arc::clone(&tunnel));
        drop(group);
        self.open.fetch_add(1, Ordering::Relaxed);

        // This method checks the flag after inserting the tunnel, and `drain` sets the flag before scanning the
        // tunnels, so at least one of them closes the tunnel.
        if self.draining.load(Ordering::SeqCst) {
            tunnel.close(CloseCause::Drain);
        }
        TunnelGuard { tunnel }
    }

    /// Sets whether room names are stored while their tunnels are open. Disabling it discards the stored names
    /// immediately.
    pub fn set_names(&self, keep: bool) {
        if self.keep_names.swap(keep, Ordering::Relaxed) && !keep {
            self.groups.iter_mut().for_each(|mut group| group.name = None);
        }
    }

    /// Sets the maximum number of bytes that a relay buffers per direction for a slow peer.
    pub fn set_buffer_max(&self, bytes: usize) {
        self.buffer_max.store(bytes, Ordering::Relaxed);
    }

    /// Returns the tunnel count and room name for each pair of room and shard.
    pub fn counts_by_room(&self) -> BTreeMap<(RoomKey, ShardId), (u32, Option<String>)> {
        let mut held = BTreeMap::new();
        for group in &self.groups {
            for tunnel in group.tunnels.iter().filter(|tunnel| tunnel.has_room) {
                let entry = held.entry((tunnel.key, tunnel.shard));
                entry.or_insert_with(|| (0, group.name.as_deref().map(String::from))).0 += 1;
            }
        }
        held
    }

    /// Closes the room's tunnels to one shard.
    pub fn close_room_on(&self, room: RoomKey, shard: ShardId) {
        if let Some(group) = self.groups.get(&room) {
            group
                .tunnels
                .iter()
                .filter(|tunnel| tunnel.shard == shard)
                .for_each(|tunnel| tunnel.close(CloseCause::Moved));
        }
    }

    /// Notifies the tunnels of these shards that their shard's health has changed.
    pub fn notify_health(&self, changes: &HashMap<ShardId, HealthChange>) {
        for group in &self.groups {
            for tunnel in &group.tunnels {
                let Some(&change) = changes.get(&tunnel.shard) else { continue };
                tunnel.health_change.store(change as u8 + 1, Ordering::Relaxed);
                tunnel.wake();
            }
        }
    }

    /// Returns the number of open tunnels.
    pub fn open(&self) -> usize {
        self.open.load(Ordering::Relaxed)
    }

    /// Returns the number of open relayed connections, which [`Self::open`] includes.
    pub fn open_relays(&self) -> usize {
        self.relays.load(Ordering::Relaxed)
    }

    /// Advances the coarse clock, and closes tunnels that have had no traffic for `idle`, or for `relay_idle` if they are
    /// relayed connections.
    pub fn tick(&self, uptime: Duration, idle: Duration, relay_idle: Duration) {
        let second = u32::try_from(uptime.as_secs()).unwrap_or(u32::MAX);
        self.second.store(second, Ordering::Relaxed);

        for group in &self.groups {
            for tunnel in &group.tunnels {
                let idle = if tunnel.is_relay { relay_idle } else { idle };
                let half_closed = tunnel.half_closed.load(Ordering::Relaxed);
                let limit = if half_closed { idle.min(HALF_CLOSED_TIMEOUT) } else { idle };
                let idle_secs = second.saturating_sub(tunnel.last_active.load(Ordering::Relaxed));
                if Duration::from_secs(idle_secs.into()) > limit {
                    tunnel.close(CloseCause::Idle);
                }
            }
        }
    }

    /// Closes all tunnels in random order, spread evenly over `window`, so that their clients do not all reconnect at
    /// once. Tunnels registered later are closed immediately.
    pub async fn drain(&self, window: Duration) {
        self.draining.store(true, Ordering::SeqCst);
        close_spread(self.groups.iter().flat_map(|group| group.tunnels.clone()).collect(), CloseCause::Drain, window)
            .await;
    }

    /// Returns the number of open tunnels to a shard, including those of old processes.
    pub fn open_on(&self, shard: ShardId) -> usize {
        let own = self.groups.iter().map(|group| group.tunnels.iter().filter(|tunnel| tunnel.shard == shard).count());
        own.sum::<usize>() + self.old_processes.open_by_shard().get(&shard).copied().unwrap_or(0)
    }

    /// Returns [`Self::open_on`] for all shards that have tunnels, in one pass over the tunnels.
    pub fn open_by_shard(&self) -> HashMap<ShardId, usize> {
        let mut open = self.old_processes.open_by_shard();
        for group in &self.groups {
            group.tunnels.iter().for_each(|tunnel| *open.entry(tunnel.shard).or_default() += 1);
        }
        open
    }

    /// Returns the room name stored with its tunnels. The pin table has only hashes.
    pub fn name_of(&self, room: RoomKey) -> Option<String> {
        let own = self.groups.get(&room).and_then(|group| group.name.as_deref().map(String::from));
        own.or_else(|| self.old_processes.name_of(room))
    }

    /// Returns the rooms whose name is known and contains `text`.
    pub fn rooms_named_like(&self, text: &str) -> Vec<RoomKey> {
        let like = |group: &Group| group.name.as_deref().is_some_and(|name| name.contains(text));
        self.groups.iter().filter(|group| like(group)).map(|group| *group.key()).collect()
    }

    /// Starts closing the room's tunnels with code 1012, except those to the shard `except`. Returns the number of
    /// tunnels being closed.
    pub fn close_room(&self, room: RoomKey, except: Option<ShardId>) -> usize {
        let older = self.old_processes.close_room(room, except);
        let Some(group) = self.groups.get(&room) else { return older };
        let elsewhere = group.tunnels.iter().filter(|tunnel| Some(tunnel.shard) != except);
        elsewhere.inspect(|tunnel| tunnel.close(CloseCause::Moved)).count() + older
    }

    /// Returns the number of old processes on this machine and the number of their tunnels.
    pub fn older(&self) -> (usize, usize) {
        self.old_processes.count()
    }

    /// Starts closing all tunnels to a shard with code 1012, spread over a few seconds. Returns how many are closed.
    pub fn close_shard(&self, shard: ShardId) -> usize {
        let on_shard = |tunnel: &&Arc<Tunnel>| tunnel.shard == shard;
        let to_close =
            self.groups.iter().flat_map(|group| group.tunnels.iter().filter(on_shard).cloned().collect::<Vec<_>>());
        let to_close: Vec<_> = to_close.collect();

        let count = to_close.len();
        tokio::spawn(close_spread(to_close, CloseCause::Moved, SHARD_CLOSE_WINDOW));
        count + self.old_processes.close_shard(shard)
    }
}

/// Closes tunnels in random order, spread evenly over `window`.
async fn close_spread(mut tunnels: Vec<Arc<Tunnel>>, cause: CloseCause, window: Duration) {
    tunnels.shuffle(&mut rand::rng());

    let started = tokio::time::Instant::now();
    let count = u32::try_from(tunnels.len()).unwrap_or(u32::MAX).max(1);
    for (index, tunnel) in (0u32..).zip(tunnels) {
        tokio::time::sleep_until(started + window / count * index).await;
        tunnel.close(cause);
    }
}

/// Guard that keeps a tunnel in the registry until it is dropped.
#[derive(Debug)]
pub struct TunnelGuard {
    tunnel: Arc<Tunnel>,
}

impl TunnelGuard {
    pub fn tunnel(&self) -> &Tunnel {
        &self.tunnel
    }

    /// Records traffic, which resets the idle timer.
    pub fn touch(&self) {
        let second = self.tunnel.tunnels.second.load(Ordering::Relaxed);
        self.tunnel.last_active.store(second, Ordering::Relaxed);
    }

    /// Returns the maximum number of bytes to read at once. Never 0, because an empty read would look like end of
    /// stream.
    pub fn buffer_max(&self) -> usize {
        self.tunnel.tunnels.buffer_max.load(Ordering::Relaxed).max(1)
    }
}

impl Drop for TunnelGuard {
    fn drop(&mut self) {
        let tunnels = &self.tunnel.tunnels;
        if let Entry::Occupied(mut group) = tunnels.groups.entry(self.tunnel.key) {
            group.get_mut().tunnels.retain(|tunnel| !Arc::ptr_eq(tunnel, &self.tunnel));
            if group.get().tunnels.is_empty() {
                group.remove();
            }
        }

        self.tunnel.is_surveyed.store(false, Ordering::Relaxed);
        tunnels.open.fetch_sub(1, Ordering::Relaxed);
        if self.tunnel.is_relay {
            tunnels.relays.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests;
