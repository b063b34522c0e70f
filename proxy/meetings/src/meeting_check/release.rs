//! Finds the shards that have a page's release of Jitsi. Browsers keep a script for a year under its `?v=` number.

use std::time::Duration;

use router_core::shard::ShardName;

use super::MeetingCheck;

/// Minimum interval between the inspections that requests for unknown numbers cause, because any client can send those.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

impl MeetingCheck {
    /// Returns the shards whose page names this number, or none if the choice of a shard does not matter.
    pub(crate) async fn shards_of_release(&self, number: &[u8]) -> Vec<ShardName> {
        let (mut matching, mut others) = self.partition_by_release(number);

        // A shard may have been upgraded since its last inspection.
        if matching.is_empty() && others > 1 {
            let requested = *self.requested.lock();
            match requested.map(|time| time.elapsed()) {
                Some(age) if age < REFRESH_TIMEOUT => self.settle(REFRESH_TIMEOUT.saturating_sub(age)).await,
                Some(age) if age < REFRESH_INTERVAL => {}
                _ => self.refresh(REFRESH_TIMEOUT, |_| true).await,
            }
            (matching, others) = self.partition_by_release(number);
        }

        if others == 0 { Vec::new() } else { matching }
    }

    /// Returns the shards with this number, and the count of those with another.
    fn partition_by_release(&self, number: &[u8]) -> (Vec<ShardName>, usize) {
        let (mut matching, mut others) = (Vec::new(), 0);

        for (name, shard) in &*self.shards.lock() {
            match shard.observation.as_ref().map(|seen| seen.version.as_bytes()) {
                None | Some(b"") => {}
                Some(version) if version == number => matching.push(name.clone()),
                Some(_) => others += 1,
            }
        }
        (matching, others)
    }
}
