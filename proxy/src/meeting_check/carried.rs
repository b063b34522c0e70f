//! Carries the results of the meeting check through an upgrade.
//!
//! The next process cannot repeat them: some faults can only be recognised by comparison with an earlier success, and a
//! shard that is down cannot be inspected.

use std::{
    net::SocketAddr,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use router_core::{shard::ShardName, shard_set::Shard, time::Timestamp};
use serde::{Deserialize, Serialize};

use super::{Assessment, CheckedShard, MeetingCheck, Observation, Outage};
use crate::{carry::Carry, clock::Clock};

/// Time within which the shard of a carried result must be discovered.
const CARRIED_TTL: Duration = Duration::from_secs(60);

#[derive(Serialize, Deserialize)]
pub(crate) struct CarriedCheck {
    shard: ShardName,
    addresses: Vec<SocketAddr>,
    assessment: Arc<Assessment>,
    failing_since: Option<Timestamp>,
    is_broken: bool,
    exported: Timestamp,
}

impl Carry for MeetingCheck {
    const SECTION: &'static str = "meeting_check";
    type Item = CarriedCheck;

    fn export(&self, clock: Clock) -> Vec<CarriedCheck> {
        let Self {
            shards,
            // This is derived from the configuration and the observations.
            rejoin: _,
            settings: _,
            // These belong to one process.
            carried: _,
            is_taking_over: _,
            requested: _,
            round: _,
            urgent: _,
            assessed: _,
        } = self;

        let to_wall = clock.to_wall();
        let mut items = Vec::new();

        // The assessment contains the observation.
        for (shard, checked) in &*shards.lock() {
            let CheckedShard { addresses, assessment, outage, task: _, observation: _, awaits_module: _ } = checked;
            let Some(assessment) = assessment else { continue };
            let Outage { since, is_broken } = *outage;

            items.push(CarriedCheck {
                shard: shard.clone(),
                addresses: addresses.to_vec(),
                assessment: Arc::clone(assessment),
                failing_since: since.map(&to_wall),
                is_broken,
                exported: to_wall(clock.now()),
            });
        }
        items
    }

    fn import(&self, items: Vec<CarriedCheck>, clock: Clock) {
        let to_own = clock.to_own();
        self.is_taking_over.store(true, Relaxed);

        for mut item in items {
            item.failing_since = item.failing_since.map(&to_own);
            item.exported = to_own(item.exported);
            self.carried.lock().insert(item.shard.clone(), item);
        }
    }
}

impl CarriedCheck {
    pub(super) fn outage(&self) -> Outage {
        Outage { since: self.failing_since, is_broken: self.is_broken }
    }

    pub(super) fn assessment(&self) -> Arc<Assessment> {
        Arc::clone(&self.assessment)
    }

    /// This process has no XMPP session that would end if Prosody restarted, so the login must be tested again.
    pub(super) fn observation(&self) -> Observation {
        Observation { is_access_stale: true, ..Observation::clone(&self.assessment.seen) }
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

    pub(crate) fn finish_takeover(&self) {
        self.is_taking_over.store(false, Relaxed);
    }
}
