//! Reports the shards that still have the login of an earlier spec.

use controller_api::Phase;
use controller_plan::{count, shards::Shard};

use super::observe::JitsiObservation;
use crate::status::{Fact, kinds};

fn takes_rooms_with_old_login(shard: &Shard) -> bool {
    shard.has_changed_login && shard.announced && !shard.drains() && !shard.standby
}

/// Returns whether a shard with the new login is ready, so that the others drain as soon as the proxies accept it.
pub(super) fn is_about_to_switch(shards: &[Shard]) -> bool {
    let has_successor = shards.iter().any(|shard| !shard.has_changed_login && shard.phase == Some(Phase::Ready));
    has_successor && shards.iter().any(takes_rooms_with_old_login)
}

impl JitsiObservation {
    /// Returns the `OutdatedLogin` condition, if it is true.
    pub(super) fn login_condition(&self, shards: &[Shard]) -> Option<Fact> {
        let outdated: Vec<_> = shards.iter().filter(|shard| shard.has_changed_login && shard.announced).collect();
        if outdated.is_empty() {
            return None;
        }

        let conferences = |shard: &&Shard| self.shard_named(&shard.name)?.status.as_ref()?.conferences;
        let total = outdated.iter().map(conferences).sum::<Option<i64>>();
        let conferences = match total {
            Some(0) => "no conference".to_owned(),
            Some(number) => count(number.unsigned_abs(), "conference"),
            None => "an unknown number of conferences".to_owned(),
        };
        let names = outdated.iter().map(|shard| shard.name.as_str()).collect::<Vec<_>>().join(", ");

        let (reason, advice) = if shards.iter().any(takes_rooms_with_old_login) {
            ("NewRooms", "New rooms get it too, until a shard with the new login serves.")
        } else {
            ("RunningConferences", "New rooms get the new login.")
        };

        let text = format!("The earlier login is still in use on {names}, with {conferences}. {advice}");
        Some(Fact::new(kinds::OUTDATED_LOGIN, true, reason, text))
    }
}
