//! Limits the rate of calls to each provider.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

/// Number of launches and deletions that may start at once.
const MAX_BURST: u32 = 100;
/// Average interval between launches and deletions in a cloud. DigitalOcean allows 250 requests per minute and 5,000
/// per hour. With `MAX_BURST`, this interval permits at most 140 per minute and 2,500 per hour, which leaves the rest
/// for listing machines.
const CLOUD_CALL_INTERVAL: Duration = Duration::from_millis(1500);
/// Average interval between script calls, which limits the number of processes that start together.
const SCRIPT_CALL_INTERVAL: Duration = Duration::from_millis(50);

/// A token bucket for each provider, and the pauses that providers have requested.
#[derive(Default)]
pub(super) struct Pacing {
    /// Time at which each bucket is full again.
    full_at: BTreeMap<String, Instant>,
    paused_until: BTreeMap<String, Instant>,
}

fn interval(cloud: &str) -> Duration {
    if cloud == "custom" { SCRIPT_CALL_INTERVAL } else { CLOUD_CALL_INTERVAL }
}

impl Pacing {
    /// Returns the number of launches and deletions that may start now.
    pub(super) fn available(&self, cloud: &str) -> usize {
        if self.is_paused(cloud) {
            return 0;
        }

        let backlog = self.full_at.get(cloud).map(|full_at| *full_at - Instant::now()).unwrap_or_default();
        let used = backlog.as_millis().div_ceil(interval(cloud).as_millis());
        usize::try_from(u128::from(MAX_BURST).saturating_sub(used)).unwrap_or(0)
    }

    /// Records the start of a launch or deletion.
    pub(super) fn consume(&mut self, cloud: &str) {
        let now = Instant::now();
        let full_at = self.full_at.entry(cloud.to_owned()).or_insert(now);
        *full_at = now.max(*full_at) + interval(cloud);
    }

    /// Suspends all calls to a provider, as its `Retry-After` header requests.
    pub(super) fn pause(&mut self, cloud: &str, delay: Duration) {
        let end = Instant::now() + delay;
        let until = self.paused_until.entry(cloud.to_owned()).or_insert(end);
        *until = end.max(*until);
    }

    pub(super) fn is_paused(&self, cloud: &str) -> bool {
        self.paused_until.get(cloud).is_some_and(|until| *until > Instant::now())
    }
}
