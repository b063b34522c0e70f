//! Compares the router with a simple map under random operations on a few rooms and shards. A room stays on its shard
//! (invariant 3) unless the shard is down (4), a draining shard gets no new room (4), and a full table evicts no live
//! room (5).

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

const SHARDS: [&str; 3] = ["a", "b", "c"];
const MAX_PINS: usize = 4;

#[derive(Clone, Debug)]
enum Step {
    Decide(u64),
    Route(u64),
    Open(u64),
    Close(usize),
    Pin(u64, usize),
    Unpin(u64),
    Override(usize, ShardState),
    Advance(u64),
    Expire,
}

fn steps() -> impl Strategy<Value = Step> {
    let room = || 0u64..6;
    let state =
        prop::sample::select(vec![ShardState::Ready, ShardState::Ready, ShardState::Draining, ShardState::Down]);
    prop_oneof![
        6 => room().prop_map(Step::Decide),
        4 => room().prop_map(Step::Route),
        2 => room().prop_map(Step::Open),
        2 => (0usize..8).prop_map(Step::Close),
        1 => (room(), 0usize..3).prop_map(|(room, shard)| Step::Pin(room, shard)),
        1 => room().prop_map(Step::Unpin),
        2 => (0usize..3, state).prop_map(|(shard, state)| Step::Override(shard, state)),
        3 => (0u64..400).prop_map(Step::Advance),
        1 => Just(Step::Expire),
    ]
}

/// The model's record of a room.
#[derive(Clone, Debug)]
struct Room {
    shard: ShardId,
    epoch: u32,
    created: Timestamp,
    last_seen: Timestamp,
    tunnels: u32,
    ended: bool,
}

struct Model {
    fixture: Fixture,
    ids: Vec<ShardId>,
    states: BTreeMap<ShardId, ShardState>,
    rooms: BTreeMap<u64, Room>,
    /// The room and shard of each open tunnel.
    tunnels: Vec<(u64, ShardId)>,
}

impl Model {
    fn new() -> Self {
        let fixture = Fixture::bounded(&SHARDS, MAX_PINS);
        let ids: Vec<_> = SHARDS.iter().map(|s| fixture.id(s)).collect();
        let states = ids.iter().map(|&id| (id, ShardState::Ready)).collect();
        Self { fixture, ids, states, rooms: BTreeMap::new(), tunnels: Vec::new() }
    }

    fn is_inactive(&self, room: &Room) -> bool {
        room.ended || (room.tunnels == 0 && self.fixture.now.since(room.last_seen) >= TTL)
    }

    fn live(&self, n: u64) -> Option<&Room> {
        self.rooms.get(&n).filter(|room| !self.is_inactive(room))
    }

    fn expected_route(&self, n: u64) -> Route {
        match self.live(n) {
            None => Route::Unknown,
            Some(room) if self.states[&room.shard] == ShardState::Down => Route::Lost(room.shard),
            Some(room) => Route::Pinned(room.shard),
        }
    }

    /// Removes from the model the rooms that the router may have swept. If a full table accepted a new room, the router
    /// must have swept them.
    fn sweep(&mut self) {
        let removable: Vec<_> =
            self.rooms.iter().filter(|(_, r)| self.is_inactive(r) && r.tunnels == 0).map(|(&n, _)| n).collect();
        removable.iter().for_each(|n| _ = self.rooms.remove(n));
    }

    fn put(&mut self, n: u64, shard: ShardId, new: bool) {
        if new && !self.rooms.contains_key(&n) && self.rooms.len() >= MAX_PINS {
            self.sweep();
        }
        let old = self.rooms.get(&n);
        let (epoch, tunnels) = old.map_or((1, 0), |room| (room.epoch + 1, room.tunnels));
        let seen = self.fixture.now;
        self.rooms.insert(n, Room { shard, epoch, created: seen, last_seen: seen, tunnels, ended: false });
    }

    fn touch(&mut self, n: u64) {
        let now = self.fixture.now;
        self.rooms.get_mut(&n).unwrap().last_seen = now;
    }

    /// Checks the outcome for a room without a live pin. It has moved only if it was unpinned from another shard.
    fn check_placement(&self, n: u64, shard: ShardId, outcome: PinEffect) -> Result<(), TestCaseError> {
        match self.rooms.get(&n).filter(|room| room.ended && room.shard != shard) {
            Some(room) if room.tunnels > 0 => prop_assert_eq!(outcome, PinEffect::Moved { from: room.shard }),
            // Without tunnels, the tombstone may have expired or been swept.
            Some(room) => {
                let allowed = [PinEffect::Made, PinEffect::Moved { from: room.shard }];
                prop_assert!(allowed.contains(&outcome));
            }
            None => prop_assert_eq!(outcome, PinEffect::Made),
        }
        Ok(())
    }

    fn decide(&mut self, n: u64) -> Result<(), TestCaseError> {
        let result = self.fixture.router.decide(key(n), self.fixture.now, &[], None);
        let before = self.expected_route(n);
        if let Ok(Decision { shard, outcome: PinEffect::Made | PinEffect::Moved { .. } }) = result {
            // Invariant 4: no new room for a shard that is not ready.
            prop_assert_eq!(self.states[&shard], ShardState::Ready);
        }
        let any_ready = self.states.values().any(|&s| s == ShardState::Ready);
        match (before, result) {
            (Route::Pinned(at), Ok(Decision { shard, outcome: PinEffect::Found })) => {
                prop_assert_eq!(at, shard);
                self.touch(n);
            }
            (Route::Lost(at), Ok(Decision { shard, outcome: PinEffect::Moved { from } })) => {
                prop_assert_eq!(at, from);
                self.put(n, shard, false);
            }
            (Route::Unknown, Ok(Decision { shard, outcome })) => {
                self.check_placement(n, shard, outcome)?;
                self.put(n, shard, true);
                prop_assert!(self.rooms.len() <= MAX_PINS.max(self.tunnels.len() + MAX_PINS));
            }
            (Route::Unknown | Route::Lost(_), Err(Refusal::NoShard)) => prop_assert!(!any_ready),
            (Route::Unknown, Err(Refusal::TableFull)) => {
                // The table must be full even after removing every room that can be swept.
                prop_assert!(!self.rooms.contains_key(&n));
                self.sweep();
                prop_assert!(self.rooms.len() >= MAX_PINS);
            }
            other => prop_assert!(false, "{other:?}"),
        }
        Ok(())
    }

    fn step(&mut self, step: &Step) -> Result<(), TestCaseError> {
        let now = self.fixture.now;
        match *step {
            Step::Decide(n) => self.decide(n)?,
            Step::Route(n) => {
                let expected = self.expected_route(n);
                prop_assert_eq!(self.fixture.route(n), expected);
                if matches!(expected, Route::Pinned(_)) {
                    self.touch(n);
                }
            }
            Step::Open(n) => {
                // Like the proxy, open tunnels only to the room's current shard.
                if let Some(shard) = self.live(n).map(|room| room.shard) {
                    prop_assert!(self.fixture.router.tunnel_opened(key(n), shard, now));
                    self.touch(n);
                    self.rooms.get_mut(&n).unwrap().tunnels += 1;
                    self.tunnels.push((n, shard));
                }
            }
            Step::Close(which) => {
                if which < self.tunnels.len() {
                    let (n, shard) = self.tunnels.swap_remove(which);
                    self.fixture.router.tunnel_closed(key(n), shard, now);
                    self.touch(n);
                    self.rooms.get_mut(&n).unwrap().tunnels -= 1;
                }
            }
            Step::Pin(n, shard) => self.pin(n, shard)?,
            Step::Unpin(n) => {
                let was_live = self.live(n).is_some();
                prop_assert_eq!(self.fixture.router.unpin(key(n), now), was_live);
                match self.rooms.get_mut(&n) {
                    Some(room) if room.tunnels > 0 => (room.ended, room.last_seen) = (true, now),
                    _ => _ = self.rooms.remove(&n),
                }
            }
            Step::Override(shard, state) => {
                self.states.insert(self.ids[shard], state);
                self.fixture.operator(self.ids[shard], state);
            }
            Step::Advance(seconds) => self.fixture.advance(secs(seconds)),
            Step::Expire => {
                let before = self.rooms.len();
                self.sweep();
                let removed = self.fixture.router.expire(now);
                // The router may already have swept a full table, which the model does lazily.
                prop_assert!(removed <= before - self.rooms.len());
                prop_assert_eq!(self.fixture.router.len(), self.rooms.len());
            }
        }
        Ok(())
    }

    fn pin(&mut self, n: u64, shard: usize) -> Result<(), TestCaseError> {
        let live = self.live(n).map(|room| room.shard);
        let id = self.ids[shard];
        prop_assert_eq!(self.fixture.router.pin(key(n), &name("x"), self.fixture.now), Err(PinError::UnknownShard));
        match (live, self.fixture.router.pin(key(n), &name(SHARDS[shard]), self.fixture.now)) {
            (Some(at), Ok(PinEffect::Found)) => {
                prop_assert_eq!(at, id);
                self.touch(n);
            }
            (Some(at), Ok(PinEffect::Moved { from })) => {
                prop_assert!(at == from && at != id);
                self.put(n, id, false);
            }
            (None, Ok(outcome)) => {
                self.check_placement(n, id, outcome)?;
                self.put(n, id, true);
            }
            (None, Err(PinError::TableFull)) => {
                self.sweep();
                prop_assert!(self.rooms.len() >= MAX_PINS);
            }
            other => prop_assert!(false, "{other:?}"),
        }
        Ok(())
    }

    /// Checks the invariants that must hold after every step.
    fn check(&self) -> Result<(), TestCaseError> {
        for (&n, room) in &self.rooms {
            let view = self.fixture.router.lookup(key(n), self.fixture.now);
            let Room { shard, epoch, last_seen: seen, tunnels, created: made, .. } = *room;
            let (name, decider) = (self.fixture.router.shards().name(shard).unwrap().clone(), DECIDER);
            let pin = Pin { shard: name, epoch, ended: false, created: made, decider, last_seen: seen };
            let expected = (!self.is_inactive(room)).then_some(PinView { pin, shard, tunnels });
            prop_assert_eq!(view, expected, "room {}", n);
        }
        for &id in &self.ids {
            let live = |r: &&Room| r.shard == id && !self.is_inactive(r);
            let min = self.rooms.values().filter(live).count();
            let max = self.rooms.values().filter(|r| r.shard == id && !r.ended).count();
            let counted = self.fixture.router.rooms_on(id) as usize;
            prop_assert!((min..=max).contains(&counted), "{min} {counted} {max}");
        }
        Ok(())
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn router_matches_model(steps in prop::collection::vec(steps(), 1..80)) {
        let mut model = Model::new();
        for step in &steps {
            model.step(step)?;
            model.check()?;
        }
    }
}
