//! Standby for shards that the load does not require. Standby shards get no new conferences. Unlike draining shards,
//! they have no deadline, because no operator requested their removal. Once empty, they become spares or are removed by
//! an ordinary drain.

use std::cmp::Reverse;

use controller_api::Phase;

use super::{DesiredShards, Plan, Shard};

/// Returns the sort key for choosing a shard to take out of service. The shard with the highest key is chosen first:
/// starting shards, then failed shards, then the emptiest. The fullest shard of each region is chosen last.
pub(super) fn rank(shard: &Shard, desired: DesiredShards, all: &[Shard]) -> impl Ord + use<> {
    // A shard with unknown load may be full.
    let emptiness = |shard: &Shard| (shard.load.is_some(), Reverse(shard.load), shard.ordinal.is_none(), shard.ordinal);
    let mut same_region = all.iter().filter(|other| other.active() && other.works() && other.region == shard.region);
    let has_fuller_in_region = same_region.any(|other| emptiness(other) < emptiness(shard));

    // Without autoscaling, the shard would drain with a deadline, which a brief failure must not cause.
    let has_failed = desired.spares.is_some() && !shard.works();

    (!shard.announced, has_failed, has_fuller_in_region, emptiness(shard))
}

fn stands_by(shard: &&Shard) -> bool {
    shard.standby && !shard.is_leaving()
}

/// Returns the number of spares to create. A standby shard that still has conferences counts as a future spare.
pub(super) fn missing(desired: DesiredShards, shards: &[Shard]) -> usize {
    desired.spares.unwrap_or(0).saturating_sub(shards.iter().filter(stands_by).count())
}

/// Drains the standby shards that are no longer needed.
pub(super) fn release<'a>(plan: &mut Plan, desired: DesiredShards, unselected: impl Iterator<Item = &'a Shard>) {
    let mut all: Vec<_> = unselected.filter(stands_by).collect();
    all.sort_by_key(|shard| (!shard.announced, shard.ordinal));

    let mut spare_slots = desired.spares.unwrap_or(0);
    for shard in all {
        let why = if shard.needs_replacement(desired) {
            "it is being replaced"
        } else if desired.spares.is_none() {
            "there are more shards than desired"
        } else if shard.announced && shard.phase != Some(Phase::Spare) {
            continue;
        } else if spare_slots > 0 && !shard.retire {
            spare_slots -= 1;
            continue;
        } else {
            "it is empty and not needed"
        };
        plan.drain(&shard.name, why);
    }
}
