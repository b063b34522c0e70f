use proptest::prelude::*;

use super::*;
use crate::{
    registry::{Registry, RegistrySettings, ShardEvent, ShardInput},
    shard::ShardSpec,
    testing::name,
};

fn override_of(state: Option<ShardState>, at: u64, by: u64) -> ShardOverride {
    ShardOverride { shard: name("a"), state, weight: None, at: Timestamp(at), by: ReplicaId(by) }
}

fn registry(replica: u64) -> Registry {
    let mut registry = Registry::new(RegistrySettings::default()).of(ReplicaId(replica));
    list(&mut registry);
    registry
}

fn list(registry: &mut Registry) -> Vec<ShardEvent> {
    let shards = vec![ShardSpec::new(name("a"), ([127, 0, 0, 1], 80).into())];
    let hold_down = Duration::ZERO;
    registry.handle(ShardInput::Discovered { source: "dns".into(), shards, hold_down }, Timestamp(1))
}

fn state(registry: &Registry) -> ShardState {
    registry.view().by_name("a").unwrap().state
}

fn set_state(registry: &mut Registry, state: Option<ShardState>, now: u64) {
    registry.handle(ShardInput::Operator { shard: name("a"), state }, Timestamp(now));
}

#[test]
fn weight_and_state_overrides_are_set_independently_and_combine() {
    let (mut registry, mut other) = (registry(1), registry(2));
    let set_weight = |registry: &mut Registry, weight, now| {
        registry.handle(ShardInput::OperatorWeight { shard: name("a"), weight }, Timestamp(now))
    };
    let observe = |registry: &Registry| {
        let view = registry.view();
        let shard = view.by_name("a").unwrap();
        (shard.state, shard.weight, shard.override_weight)
    };
    let configured = observe(&registry).1;
    assert!(matches!(&set_weight(&mut registry, Some(7), 10)[..], [ShardEvent::Reweighted { to: 700, .. }]));
    set_state(&mut registry, Some(ShardState::Draining), 11);
    assert_eq!(observe(&registry), (ShardState::Draining, 700, Some(7)));
    set_state(&mut registry, None, 12);
    let [latest] = &registry.overrides()[..] else { panic!("expected exactly one override") };
    // A release without weight overrides forwards a copy without the weight. It arrives before and after the original.
    let without = ShardOverride { weight: None, ..latest.clone() };
    for it in [&without, latest, &without] {
        other.merge_overrides([it.clone()], Timestamp(20));
    }
    assert_eq!(observe(&other), (ShardState::Ready, 700, Some(7)));
    set_weight(&mut registry, Some(0), 13);
    assert_eq!(observe(&registry), (ShardState::Draining, 0, Some(0)), "weight 0 drains, as in HAProxy");
    set_weight(&mut registry, None, 14);
    assert_eq!(observe(&registry), (ShardState::Ready, configured, None));
}

/// A new override applies even on a replica whose clock is behind.
#[test]
fn local_override_wins_despite_clock_skew() {
    let mut registry = registry(1);
    registry.merge_overrides([override_of(Some(ShardState::Down), 5000, 2)], Timestamp(10));
    set_state(&mut registry, Some(ShardState::Ready), 10);
    assert_eq!(
        (state(&registry), registry.overrides()),
        (ShardState::Ready, vec![override_of(Some(ShardState::Ready), 5001, 1)])
    );
}

#[test]
fn override_applies_to_shard_discovered_later() {
    let mut registry = Registry::new(RegistrySettings::default());
    assert_eq!(registry.merge_overrides([override_of(Some(ShardState::Draining), 5, 2)], Timestamp(10)), []);
    assert!(list(&mut registry).iter().any(|e| matches!(e, ShardEvent::Changed { to: ShardState::Draining, .. })));
}

#[test]
fn override_limit_drops_the_oldest_override_of_a_removed_shard() {
    let mut registry = registry(1);
    registry.merge_overrides([override_of(Some(ShardState::Draining), 1, 1)], Timestamp(1));
    for n in 0..=MAX_SHARD_NAMES as u64 {
        let removed = ShardOverride { shard: name(&format!("s{n}")), ..override_of(Some(ShardState::Down), 2 + n, 1) };
        assert_eq!(registry.merge_overrides([removed], Timestamp(10)), []);
    }
    assert_eq!(registry.overrides().len(), MAX_SHARD_NAMES);
    let kept = ["a", "s0", "s1", "s2", "s4096"].map(|shard| registry.overrides.get(&name(shard)).is_some());
    assert_eq!(kept, [true, false, false, true, true]);
}

#[test]
fn override_expires_only_after_its_shard_has_been_gone_for_a_week() {
    let mut registry = registry(1);
    let old = |shard| ShardOverride { shard: name(shard), ..override_of(Some(ShardState::Draining), 1, 1) };
    // As after a restart, the overrides are far older than the process.
    let start = Timestamp(1) + 10 * RETENTION;
    registry.merge_overrides([old("a"), old("gone")], start);

    registry.handle(ShardInput::Tick, start);
    registry.handle(ShardInput::Tick, start + RETENTION / 2);
    assert_eq!(registry.overrides(), [old("a"), old("gone")]);
    assert_eq!(registry.overrides_to_share(start), [old("a")]);

    registry.handle(ShardInput::Tick, start + RETENTION);
    assert_eq!(registry.overrides(), [old("a")]);

    // A replica that joins while the shard is absent must get its override.
    let later = start + 2 * RETENTION;
    registry
        .handle(ShardInput::Discovered { source: "dns".into(), shards: Vec::new(), hold_down: Duration::ZERO }, later);
    registry.handle(ShardInput::Tick, later);
    assert!(registry.view().by_name("a").is_none());
    assert_eq!(registry.overrides_to_share(later), [old("a")]);
}

fn overrides() -> impl Strategy<Value = ShardOverride> {
    let states = vec![None, Some(ShardState::Ready), Some(ShardState::Draining), Some(ShardState::Down)];
    (prop::sample::select(states), 0..3u64, 0..3u64).prop_map(|(state, at, by)| override_of(state, at, by))
}

proptest! {
    #[test]
    fn overrides_converge_in_any_order(
        (overrides, shuffled) in
            prop::collection::vec(overrides(), 0..8).prop_flat_map(|all| (Just(all.clone()), Just(all).prop_shuffle()))
    ) {
        let (mut one, mut other) = (registry(1), registry(2));
        let last = overrides.iter().map(|it| (it.at, it.by)).max();
        overrides.iter().for_each(|it| _ = one.merge_overrides([it.clone()], Timestamp(9)));
        shuffled.iter().chain(&shuffled).for_each(|it| _ = other.merge_overrides([it.clone()], Timestamp(9)));
        prop_assert_eq!(one.overrides(), other.overrides());
        prop_assert_eq!(state(&one), state(&other));
        prop_assert_eq!(one.overrides().first().map(|it| (it.at, it.by)), last);
    }
}
