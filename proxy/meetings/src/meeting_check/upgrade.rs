//! Carries the results of the meeting check through an upgrade.
//!
//! The next process cannot repeat them: some faults can only be recognised by comparison with an earlier success, and a
//! shard that is down cannot be inspected.

use std::{sync::Arc, time::Duration};

use proxy_base::{carry::Carry, clock::Clock};
use router_core::{shard_set::Shard, time::Timestamp};

use super::{CheckedShard, MeetingCheck, carried::CarriedCheck};

/// Time within which the shard of a carried result must be discovered.
const CARRIED_TTL: Duration = Duration::from_secs(60);

impl Carry for MeetingCheck {
    const SECTION: &'static str = "meeting_check";
    type Item = CarriedCheck;

    fn export(&self, clock: Clock) -> Vec<CarriedCheck> {
        let Self {
            shards,
            // This is derived from the configuration and the observations.
            rejoin: _,
            settings: _,
            verification: _,
            versions: _,
            // These belong to one process.
            carried: _,
            restored: _,
            requested: _,
            round: _,
            urgent: _,
            assessed: _,
        } = self;

        let to_wall = clock.to_wall();
        let mut items = Vec::new();

        // The assessment contains the observation, and the audit is repeated at once.
        for (shard, checked) in &*shards.lock() {
            let CheckedShard { addresses, assessment, task: _, observation: _, awaits_module: _, audit: _ } = checked;
            let Some(assessment) = assessment else { continue };

            items.push(CarriedCheck {
                shard: shard.clone(),
                addresses: addresses.to_vec(),
                assessment: Arc::clone(assessment),
                is_broken: false,
                exported: to_wall(clock.now()),
            });
        }
        items
    }

    fn import(&self, items: Vec<CarriedCheck>, clock: Clock) {
        let to_own = clock.to_own();

        for mut item in items {
            item.exported = to_own(item.exported);
            self.carried.lock().insert(item.shard.clone(), item);
        }
    }
}

impl MeetingCheck {
    /// Returns the previous process's result for a shard that has just been discovered.
    pub(super) fn take_carried(&self, shard: &Shard, now: Timestamp) -> Option<CarriedCheck> {
        let carried = self.carried.lock().remove(&shard.name)?;

        let is_same_server = carried.addresses.iter().any(|address| shard.addresses.contains(address));
        let is_recent = now.since(carried.exported) < CARRIED_TTL;
        (is_same_server && is_recent).then_some(carried)
    }
}
