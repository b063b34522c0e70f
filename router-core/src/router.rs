//! The router, which maps each room to a shard.
//!
//! [`Router`] combines the shard registry, the sticky table and placement, and can be shared between threads. Each
//! operation on a room runs under the lock of that room's table group. While that lock is held, the only other locks
//! that are taken are those of `ExtraLoads` and `Calls`. A lookup needs only the latter, for a failing shard or a conflict.
//! Registry changes are serialised by a separate lock, which lookups never take.
//!
//! The router guarantees the following invariants. The numbers match `docs/concepts.md`, and tests cite them.
//!
//! 1. Two requests for one room never go to two shards, even if they are concurrent: one creates the pin, and the other
//!    finds it.
//! 2. Replicas agree once they have exchanged their pins, in any order. Every replicated pin goes through
//!    [`Router::merge`], which keeps the greater of two pins.
//! 3. A restart moves no room, because restored pins wait for their shards to be discovered.
//! 4. A shard that is not ready gets no new room. A room leaves its shard only if the shard is down or removed, if the
//!    room has lost its media and the shard fails a check, or if an operator moves the room. (The request that created
//!    a pin may still change it while no other request has used it.)
//! 5. Memory is bounded: a full table rejects new rooms, and never evicts a room that is in use.

mod bindings;
mod calls;
mod carried;
mod choose;
mod decide;
mod load;
mod media_loss;
mod merge;
mod outcome;
mod pages;
mod pins;
mod replication;
mod restore;
#[cfg(test)]
mod tests;
mod votes;

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};

pub(crate) use self::outcome::Inserted;
pub use self::{
    calls::Attendees,
    carried::Carried,
    media_loss::MediaReports,
    outcome::{Decision, Merged, PinEffect, PinError, PinView, Refusal, Restored, Route},
};
use self::{calls::CallTable, load::ExtraLoads, pages::Pages};
use crate::{
    pin::DeciderId,
    placement::{self, Candidate},
    preference::{Missed, Preference, Releases, Rules},
    registry::{Logins, Registry, RegistrySettings, ShardEvent, ShardInput},
    replica::ReplicaId,
    room::{RoomKey, RoomName},
    shard::{Label, ShardId, ShardName, ShardState},
    shard_set::{Fitness, Shard, ShardSet},
    table::{Table, slot::Slot},
    time::{Timestamp, millis},
};

/// Initial settings of a [`Router`].
#[derive(Clone, Copy, Debug)]
pub struct RouterSettings {
    /// Time for which a pin is kept after its last request and its last tunnel.
    pub ttl: Duration,
    /// Maximum number of pins. Each costs at most 58 bytes.
    pub max_pins: usize,
    /// Identifier of this process, which is recorded in the pins that it creates. See [`DeciderId::automatic`].
    pub decider: DeciderId,
    /// Settings that determine when a shard counts as healthy.
    pub registry: RegistrySettings,
    /// Time for which restored or replicated pins wait for a shard that has not been discovered yet.
    pub restored_hold: Duration,
}

/// Finds the shard of an existing room, and places new rooms on shards.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use router_core::{
///     pin::DeciderId,
///     registry::{RegistrySettings, ShardInput},
///     room::{KeyHasher, RoomName},
///     router::{PinEffect, Route, Router, RouterSettings},
///     shard::{ShardName, ShardSpec},
///     time::Timestamp,
/// };
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let router = Router::new(RouterSettings {
///     ttl: Duration::from_secs(600),
///     max_pins: 10_000,
///     decider: DeciderId(1),
///     registry: RegistrySettings::default(),
///     restored_hold: Duration::from_secs(30),
/// });
/// let now = Timestamp(1_000_000);
///
/// // Add two shards.
/// let shards = vec![
///     ShardSpec::new(ShardName::new("alpha")?, "192.0.2.1:80".parse()?),
///     ShardSpec::new(ShardName::new("beta")?, "192.0.2.2:80".parse()?),
/// ];
/// router.handle(ShardInput::Discovered { source: "static".into(), shards, hold_down: Duration::ZERO }, now);
///
/// // The first request for a room pins it to a shard.
/// let key = KeyHasher::new(b"cluster secret").key(&RoomName::new("acme", "standup"));
/// assert_eq!(router.route(key, now), Route::Unknown);
/// let decision = router.decide(key, now, &[], None)?;
/// assert_eq!(decision.outcome, PinEffect::Made);
///
/// // Later requests find the same shard.
/// assert_eq!(router.route(key, now + Duration::from_secs(60)), Route::Pinned(decision.shard));
/// # Ok(())
/// # }
/// ```
pub struct Router {
    table: Table,
    /// The shard snapshot that requests read. It is replaced atomically while the registry is locked.
    set: ArcSwap<ShardSet>,
    registry: Mutex<Registry>,
    rules: ArcSwap<Rules>,
    pages: Pages,
    extra_loads: ExtraLoads,
    calls: CallTable,
    /// The latest deadline of any room whose requests wait for a conflict to be resolved, as Unix time in milliseconds.
    /// After this time, lookups need not lock `calls` to check for a conflict.
    contested_until: AtomicU64,
    decider: DeciderId,
    restored_hold: Duration,
    /// Time to live of pins, in milliseconds.
    ttl: AtomicU64,
    max_pins: AtomicUsize,
    /// Earliest Unix time, in milliseconds, at which sweeping a full table is worthwhile.
    next_sweep: AtomicU64,
    is_complete: AtomicBool,
}

/// Availability of the shard that a room is pinned to.
enum Availability {
    Usable,
    Awaited,
    Lost,
}

impl Router {
    /// Creates a router without shards or pins.
    #[must_use]
    pub fn new(settings: RouterSettings) -> Self {
        let registry = Registry::new(settings.registry).of(ReplicaId(settings.decider.0));
        Self {
            table: Table::new(registry.references()),
            calls: CallTable::new(&registry.tunnels),
            contested_until: AtomicU64::new(0),
            set: ArcSwap::default(),
            registry: Mutex::new(registry),
            rules: ArcSwap::default(),
            pages: Pages::default(),
            extra_loads: ExtraLoads::default(),
            decider: settings.decider,
            restored_hold: settings.restored_hold,
            ttl: AtomicU64::new(millis(settings.ttl)),
            max_pins: AtomicUsize::new(settings.max_pins),
            next_sweep: AtomicU64::new(0),
            is_complete: AtomicBool::new(false),
        }
    }

    /// Returns the current snapshot of all shards.
    #[must_use]
    pub fn shards(&self) -> Arc<ShardSet> {
        self.set.load_full()
    }

    /// Applies an input to the shard registry and returns the resulting events. The change affects the very next
    /// request.
    pub fn handle(&self, input: ShardInput, now: Timestamp) -> Vec<ShardEvent> {
        self.handle_all([input], now)
    }

    /// Applies several inputs in order. Their changes are published together, which is much cheaper than one at a time.
    /// A change that a later input reverts may produce no event.
    pub fn handle_all(&self, inputs: impl IntoIterator<Item = ShardInput>, now: Timestamp) -> Vec<ShardEvent> {
        let mut registry = self.registry();
        let events = registry.handle_all(inputs, now);
        self.publish(&registry);
        events
    }

    /// Applies verdicts of the meeting check.
    pub fn set_fitness(&self, shards: Vec<(ShardName, Fitness)>, now: Timestamp) -> Vec<ShardEvent> {
        let mut registry = self.registry();
        let events = registry.set_fitness(shards, now);
        self.publish(&registry);
        events
    }

    /// Replaces what is known about the shards' logins. A shard that is more open than the floor, or than another shard
    /// that has not been withdrawn, gets no new rooms.
    pub fn set_logins(&self, logins: Logins) -> Vec<ShardEvent> {
        let mut registry = self.registry();
        let events = registry.set_logins(logins);
        self.publish(&registry);
        events
    }

    /// Returns what [`Self::set_logins`] has last set.
    #[must_use]
    pub fn logins(&self) -> Logins {
        self.registry().logins.clone()
    }

    /// Records that the Prosody of each of these shards has sent something, by any path and however late. A slow shard
    /// keeps its rooms for as long as this happens.
    pub fn record_responses(&self, shards: &[ShardName], now: Timestamp) -> Vec<ShardEvent> {
        let mut registry = self.registry();
        let events = registry.record_responses(shards, now);
        self.publish(&registry);
        events
    }

    /// Stops waiting for an unlisted shard to return, because it is known to be gone.
    pub fn end_hold_down(&self, shard: &ShardName, now: Timestamp) -> Vec<ShardEvent> {
        let mut registry = self.registry();
        let events = registry.end_hold_down(shard, now);
        self.publish(&registry);
        events
    }

    /// Sets the verdict of the meeting check that is assumed for each shard discovered from now on, until that shard
    /// has been checked.
    pub fn set_initial_fitness(&self, fitness: Fitness) {
        self.registry().initial_fitness = fitness;
    }

    /// Sets whether a working shard that is only drained takes the rooms of failed shards when no other shard can start
    /// meetings. It never gets new rooms.
    pub fn set_last_resort(&self, is_enabled: bool) -> Vec<ShardEvent> {
        let mut registry = self.registry();
        let events = registry.set_last_resort(is_enabled);
        self.publish(&registry);
        events
    }

    /// Excludes shards from [`Self::set_last_resort`]. This replaces the previous list that was set `by` the same name.
    pub fn bar_from_last_resort(&self, by: &str, shards: BTreeSet<ShardName>) -> Vec<ShardEvent> {
        let mut registry = self.registry();
        let events = registry.bar_from_last_resort(by, shards);
        self.publish(&registry);
        events
    }

    /// Changes the health check settings. See [`Registry::set_settings`].
    pub fn set_registry(&self, settings: RegistrySettings) -> Vec<ShardEvent> {
        let mut registry = self.registry();
        let events = registry.set_settings(settings);
        self.publish(&registry);
        events
    }

    /// Changes the time to live and the maximum number of pins. Lowering the maximum evicts no pin, and only rejects
    /// new ones.
    pub fn set_limits(&self, ttl: Duration, max_pins: usize) {
        self.ttl.store(millis(ttl), Relaxed);
        self.max_pins.store(max_pins, Relaxed);
        self.allow_sweep();
    }

    /// Replaces the preference rules. Existing rooms do not move.
    pub fn set_rules(&self, rules: Arc<Rules>) {
        self.rules.store(rules);
    }

    /// Returns the placement preference for a request that selects `release`, or the live release if `release` is
    /// `None`. See [`Rules::preference`].
    #[must_use]
    pub fn preference(&self, release: Option<&Label>, name: Option<&RoomName>) -> Option<Preference> {
        self.rules.load().preference(release, name, &self.set.load())
    }

    /// Returns the releases that apply to a request for this room if the request does not select a release.
    #[must_use]
    pub fn usual_releases(&self, name: &RoomName) -> Releases {
        Releases { requested: None, tenant: self.rules.load().tenants.get(name.tenant()).cloned() }
    }

    /// Returns the preference that a new decision did not satisfy. Returns `None` if the room was already pinned.
    #[must_use]
    pub fn missed(&self, decision: Decision, preference: Option<&Preference>) -> Option<Missed> {
        if decision.outcome == PinEffect::Found {
            return None;
        }

        preference?.missed(self.set.load().get(decision.shard)?)
    }

    /// Returns whether the table has the pins of all recently used rooms. Until it does, a room without a pin may not
    /// be new: it may have been on another shard before this process started.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.is_complete.load(Relaxed)
    }

    /// Records that the table has the pins of all recently used rooms, either because this process has been running
    /// for long enough or because the table was copied from a complete one.
    pub fn set_complete(&self) {
        self.is_complete.store(true, Relaxed);
    }

    /// Records that other replicas may have pinned rooms without this one's knowledge.
    pub fn set_incomplete(&self) {
        self.is_complete.store(false, Relaxed);
    }

    /// Returns the current time to live and maximum number of pins.
    #[must_use]
    pub fn limits(&self) -> (Duration, usize) {
        (Duration::from_millis(self.ttl()), self.max_pins.load(Relaxed))
    }

    /// Looks up a room's shard and refreshes its pin. This is the hot path: one table access under a read lock, without
    /// allocation.
    #[must_use]
    pub fn route(&self, key: RoomKey, now: Timestamp) -> Route {
        self.find(key, now, |slot| slot.touch(now))
    }

    /// Like [`Self::route`], but does not refresh the pin.
    #[must_use]
    pub fn peek(&self, key: RoomKey, now: Timestamp) -> Route {
        self.find(key, now, |_| {})
    }

    fn find(&self, key: RoomKey, now: Timestamp, on_use: impl Fn(&Slot)) -> Route {
        let found = self.table.read(key, |slot| {
            if slot.is_inactive(now, self.ttl()) {
                return Route::Unknown;
            }

            let shard = slot.shard();
            match self.availability(key, self.set.load().get(shard), now) {
                Availability::Usable => {
                    on_use(slot);
                    Route::Pinned(shard)
                }
                Availability::Awaited => {
                    on_use(slot);
                    Route::Awaited(shard)
                }
                Availability::Lost => Route::Lost(shard),
            }
        });
        found.unwrap_or(Route::Unknown)
    }

    /// Returns the shard that should serve a room's page: the room's current shard, or else the one that placement
    /// would choose. `preference` is called only in the second case. Loading a page neither creates nor refreshes a
    /// pin.
    #[must_use]
    pub fn preview(
        &self,
        key: RoomKey,
        now: Timestamp,
        preference: impl FnOnce() -> Option<Preference>,
    ) -> Option<ShardId> {
        match self.peek(key, now) {
            Route::Pinned(shard) | Route::Awaited(shard) => Some(shard),
            Route::Unknown => {
                self.place_after(self.previous_pin_of(key, now), key, &self.set.load(), &[], preference().as_ref())
            }
            Route::Lost(_) => self.place(key, self.set.load().for_failover(), &[], preference().as_ref()),
        }
    }

    /// Returns the shards that could receive this room if it is new, best first. [`placement::place`] takes the first
    /// that is below its load bound.
    #[must_use]
    pub fn candidates(&self, key: RoomKey, preference: Option<&Preference>) -> Vec<Candidate> {
        placement::candidates(key, &self.set.load(), self.loads_without(key), &[], preference)
    }

    /// Picks a shard for a request without a room: one of the most preferred ready shards, at random and in proportion
    /// to the weights. `nonce` supplies the randomness. A last resort qualifies, because its rooms' pages need files.
    #[must_use]
    pub fn any(&self, nonce: u64, preference: Option<&Preference>) -> Option<ShardId> {
        placement::pick_random(nonce, self.set.load().for_failover(), preference)
    }

    /// Returns the number of rooms pinned to a shard, including expired pins that have not been swept yet.
    #[must_use]
    pub fn rooms_on(&self, shard: ShardId) -> u32 {
        self.table.rooms_on(shard)
    }

    /// Returns the number of pins that count towards the limit.
    #[must_use]
    pub fn len(&self) -> usize {
        self.table.len()
    }

    /// Returns whether the table has no pins.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn availability(&self, key: RoomKey, shard: Option<&Shard>, now: Timestamp) -> Availability {
        if self.is_contested(key, now) {
            return Availability::Awaited;
        }
        let Some(shard) = shard else { return Availability::Lost };

        let is_awaited = now < shard.awaited_until;
        if shard.state != ShardState::Down && !shard.addresses.is_empty() {
            return if is_awaited { Availability::Awaited } else { Availability::Usable };
        }

        let has_call = !shard.is_set_down && self.has_call(key, shard, now);
        let is_reachable = shard.health != ShardState::Down && !shard.addresses.is_empty();

        // A replica that has just started does not know which rooms have calls. So while rooms wait for a shard that
        // works for this replica, assume that each of them has a call, which lets interrupted calls resume.
        let may_have_call = has_call || is_awaited && shard.is_working;
        if may_have_call && is_reachable && !shard.fitness.is_unverified() {
            Availability::Usable
        } else if has_call || is_awaited {
            Availability::Awaited
        } else {
            Availability::Lost
        }
    }

    fn place(
        &self,
        key: RoomKey,
        set: &ShardSet,
        avoid: &[ShardId],
        preference: Option<&Preference>,
    ) -> Option<ShardId> {
        placement::place(key, set, self.loads_without(key), avoid, preference)
    }

    fn registry(&self) -> MutexGuard<'_, Registry> {
        self.registry.lock()
    }

    /// Publishes the registry's view to requests. The registry must be locked, so that views are published in order.
    fn publish(&self, registry: &Registry) {
        let old = self.set.load();
        let new = registry.view();
        if Arc::ptr_eq(&old, &new) {
            return;
        }

        if !Arc::ptr_eq(old.names(), new.names()) {
            let changed = (0..).map(ShardId).zip(new.names().iter()).filter(|(id, name)| old.name(*id) != Some(name));
            changed.for_each(|(id, name)| self.table.set_name_hash(id, placement::seed(name)));
        }
        self.set.store(new);
    }

    fn ttl(&self) -> u64 {
        self.ttl.load(Relaxed)
    }

    /// Allows the next sweep immediately, because a pin may be removable earlier than the last sweep predicted.
    fn allow_sweep(&self) {
        self.next_sweep.store(0, Relaxed);
    }
}
