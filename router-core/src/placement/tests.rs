use std::{cell::RefCell, collections::HashMap, sync::Arc};

use proptest::prelude::*;

use super::*;
use crate::{
    shard::{Labels, ShardState},
    shard_set::Responsiveness,
    testing::key,
    time::Timestamp,
};

/// Builds a set of ready shards from names and weights. Identifiers are assigned in list order.
fn shards(list: &[(&str, u32)]) -> ShardSet {
    let names: Vec<_> = list.iter().map(|(name, _)| ShardName::new(name).unwrap()).collect();
    let shard = |(id, (name, &(_, weight))): (u16, (&ShardName, &(&str, u32)))| Shard {
        check_problem: None,
        is_diagnosed: false,
        fitness: crate::shard_set::Fitness::Fit,
        stricter: None,
        id: ShardId(id),
        name: name.clone(),
        addresses: Arc::from(["127.0.0.1:80".parse().unwrap()]),
        weight: weight * 100,
        state: ShardState::Ready,
        discovery: ShardState::Ready,
        operator: None,
        health: ShardState::Ready,
        votes: None,
        agent: None,
        why: String::new(),
        agent_port: None,
        labels: Labels::default(),
        present: true,
        source: Arc::from("test"),
        override_weight: None,
        is_set_down: false,
        is_working: true,
        is_last_resort: false,
        responsiveness: Responsiveness::Prompt,
        slowness: None,
        awaited_until: Timestamp(0),
        seed: seed(name),
    };
    ShardSet::new((0..).zip(names.iter().zip(list)).map(shard).collect(), names.into())
}

fn without(set: &ShardSet, gone: ShardId) -> ShardSet {
    let mut left: Vec<_> = set.iter().cloned().collect();
    left.iter_mut().filter(|s| s.id == gone).for_each(|s| s.state = ShardState::Draining);
    let names: Vec<_> = (0..).map_while(|id| set.name(ShardId(id)).cloned()).collect();
    ShardSet::new(left, names.into())
}

fn best(n: u64, set: &ShardSet) -> ShardId {
    order(key(n), set, None).next().unwrap()
}

/// Places `rooms` rooms one at a time and returns their numbers, indexed by shard identifier.
fn fill(set: &ShardSet, rooms: u64, start: u64) -> Vec<u32> {
    let loads = RefCell::new(vec![0u32; set.len()]);
    for n in start..start + rooms {
        let load = |id: ShardId| loads.borrow()[usize::from(id.0)];
        let shard = place(key(n), set, load, &[], None).unwrap();
        loads.borrow_mut()[usize::from(shard.0)] += ROOM_LOAD;
    }
    loads.into_inner().into_iter().map(|load| load / ROOM_LOAD).collect()
}

#[test]
fn placement_fails_without_eligible_shard() {
    let none = |_| 0;
    assert_eq!(place(key(1), &ShardSet::default(), none, &[], None), None);
    let set = shards(&[("a", 1)]);
    assert_eq!(place(key(1), &set, none, &[], None), Some(ShardId(0)));
    assert_eq!(place(key(1), &set, none, &[ShardId(0)], None), None);
    assert_eq!(place(key(1), &shards(&[("a", 0)]), none, &[], None), None);
    assert_eq!(place(key(1), &without(&set, ShardId(0)), none, &[], None), None);
    assert_eq!(pick_random(1, &ShardSet::default(), None), None);
}

/// Replicas must agree on placement without communicating, so it must not change between versions.
#[test]
fn shard_order_is_stable_across_versions() {
    let set = shards(&[("alpha", 1), ("beta", 1), ("gamma", 2), ("delta", 1)]);
    let name = |id| set.name(id).unwrap().as_str().to_owned();
    let order: Vec<_> = order(RoomKey(1 << 100 | 7), &set, None).map(name).collect();
    assert_eq!(order.join(" "), "delta beta gamma alpha");
}

#[test]
fn full_shard_overflows_to_next_candidate() {
    let set = shards(&[("a", 1), ("b", 1), ("c", 1)]);
    for n in 0..50 {
        let order: Vec<_> = order(key(n), &set, None).collect();
        // With a load of 9 plus the new room's, the mean is 4 and the bound is ceil(4.4) = 5.
        let load = |id| if id == order[0] { 5 } else { 2 };
        assert_eq!(place(key(n), &set, load, &[], None), Some(order[1]));
        // With a load of 10 plus the new room's, the bound is ceil(4.77) = 5.
        let load = |id| if id == order[0] { 4 } else { 3 };
        assert_eq!(place(key(n), &set, load, &[], None), Some(order[0]));
    }
}

#[test]
fn placement_succeeds_while_loads_change() {
    let set = shards(&[("a", 1), ("b", 1)]);
    let growing = RefCell::new(0);
    let load = |_| {
        *growing.borrow_mut() += 1000;
        *growing.borrow()
    };
    assert!(place(key(1), &set, load, &[], None).is_some());
}

#[test]
fn shares_follow_weights_without_loads() {
    let set = shards(&[("a", 1), ("b", 2), ("c", 5)]);
    let mut counts = [0f64; 3];
    for n in 0..8000 {
        counts[usize::from(best(n, &set).0)] += 1.0;
    }
    for (count, weight) in counts.iter().zip([1.0, 2.0, 5.0]) {
        // Five standard deviations of the binomial distribution.
        let (mean, p) = (1000.0 * weight, weight / 8.0);
        let deviation = f64::sqrt(8000.0 * p * (1.0 - p));
        assert!((count - mean).abs() < 5.0 * deviation, "{counts:?}");
    }
}

#[test]
fn roomless_requests_follow_weights() {
    let set = shards(&[("a", 1), ("b", 3)]);
    let hits = (0..4000).filter(|&n| pick_random(n, &set, None) == Some(ShardId(1))).count();
    assert!((2850..3150).contains(&hits), "{hits}");
    assert_eq!(pick_random(5, &without(&set, ShardId(1)), None), Some(ShardId(0)));
}

/// Shard identifiers differ between processes, so placement must not depend on them.
#[test]
fn placement_is_independent_of_shard_ids() {
    let (one, other) = (shards(&[("a", 1), ("b", 2), ("c", 1)]), shards(&[("c", 1), ("a", 1), ("b", 2)]));
    for n in 0..200 {
        let names = |set: &ShardSet| order(key(n), set, None).map(|id| set.name(id).cloned()).collect::<Vec<_>>();
        assert_eq!(names(&one), names(&other));
    }
}

fn weights() -> impl Strategy<Value = Vec<u32>> {
    prop::collection::vec(1u32..=256, 2..12)
}

fn named(weights: &[u32]) -> ShardSet {
    let names: Vec<_> = (0..weights.len()).map(|n| format!("shard-{n}")).collect();
    let list: Vec<_> = names.iter().map(String::as_str).zip(weights.iter().copied()).collect();
    shards(&list)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// Removing a shard moves only its own rooms. Conversely, adding a shard moves no room between the existing shards.
    #[test]
    fn removing_shard_moves_only_its_rooms(weights in weights(), gone in any::<prop::sample::Index>(), start: u64) {
        let set = named(&weights);
        let gone = ShardId(u16::try_from(gone.index(weights.len())).unwrap());
        let fewer = without(&set, gone);
        for n in (0..100).map(|n| start.wrapping_add(n)) {
            let (before, after) = (best(n, &set), best(n, &fewer));
            prop_assert!(before == gone || before == after);
            prop_assert_ne!(after, gone);
            let rest: Vec<_> = order(key(n), &set, None).filter(|&id| id != gone).collect();
            prop_assert_eq!(rest, order(key(n), &fewer, None).collect::<Vec<_>>());
        }
    }

    /// Raising a shard's weight moves rooms only to that shard.
    #[test]
    fn raising_weight_moves_rooms_only_to_that_shard(weights in weights(), which in any::<prop::sample::Index>(), more in 1u32..100) {
        let which = which.index(weights.len());
        let mut heavier = weights.clone();
        heavier[which] += more;
        let (before, after) = (named(&weights), named(&heavier));
        for n in 0..100 {
            let to = best(n, &after);
            prop_assert!(to == best(n, &before) || usize::from(to.0) == which);
        }
    }

    /// No shard ever has more than 1.1 × its share, rounded up.
    #[test]
    fn balance_is_within_the_bound(weights in weights(), rooms in 1u64..400, start in 0u64..1 << 40) {
        let set = named(&weights);
        let loads = fill(&set, rooms, start);
        let total: u32 = weights.iter().sum();
        prop_assert_eq!(u64::from(loads.iter().sum::<u32>()), rooms);
        for (&load, &weight) in loads.iter().zip(&weights) {
            #[expect(clippy::cast_precision_loss, reason = "a few hundred rooms")]
            let share = rooms as f64 * f64::from(weight) / f64::from(total);
            prop_assert!(f64::from(load) <= (1.1 * share).ceil() + 1e-9, "{load} of {share}");
        }
    }

    /// Whatever the existing loads are, a new room goes to a shard that is below its bound.
    #[test]
    fn new_room_never_exceeds_load_bound(loads in prop::collection::vec(0u32..1000, 2..12), n: u64) {
        let set = named(&vec![1; loads.len()]);
        let by_id: HashMap<_, _> = (0..).map(ShardId).zip(loads.iter().copied()).collect();
        let placed = place(key(n), &set, |id| by_id[&id], &[], None).unwrap();
        let mean = f64::from(loads.iter().sum::<u32>() + ROOM_LOAD) / f64::from(u32::try_from(loads.len()).unwrap());
        prop_assert!(f64::from(by_id[&placed] + 1) <= (1.1 * mean).ceil());
    }
}

proptest! {
    /// `place` neither sorts nor computes every score, but must choose the same shard as replicas that do.
    #[test]
    fn placement_takes_the_first_candidate_that_fits(
        list in prop::collection::vec((0u32..=256, 0u32..6, 0usize..3), 0..80),
        avoid in prop::collection::vec((0u16..80).prop_map(ShardId), 0..3),
        region in prop::option::of(0usize..3),
        n: u64,
    ) {
        let label = |region: usize| crate::shard::Label::new(&format!("r{region}")).ok();
        let names: Vec<_> = (0..list.len()).map(|n| format!("s{n}")).collect();
        let set = shards(&names.iter().zip(&list).map(|(name, spec)| (name.as_str(), spec.0)).collect::<Vec<_>>());
        let mut labelled: Vec<_> = set.iter().cloned().collect();
        labelled.iter_mut().for_each(|shard| shard.labels.region = label(list[usize::from(shard.id.0)].2));
        let set = ShardSet::new(labelled, Arc::clone(set.names()));
        let preference = region.map(|region| Preference { region: label(region), ..Preference::default() });
        let load = |id: ShardId| list[usize::from(id.0)].1;
        let expected = candidates(key(n), &set, load, &avoid, preference.as_ref()).into_iter().find(Candidate::fits);
        prop_assert_eq!(place(key(n), &set, load, &avoid, preference.as_ref()), expected.map(|first| first.shard));
        // An empty preference ranks all shards equally, but does not use the table of weights.
        prop_assert_eq!(pick_random(n, &set, None), pick_random(n, &set, Some(&Preference::default())));
    }
}
