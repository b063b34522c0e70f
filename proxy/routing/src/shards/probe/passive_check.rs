//! Passive health checking. A failed connection triggers an immediate health check, like HAProxy's `observe layer4`,
//! and a failed check makes the other replicas run theirs.

use std::sync::Arc;

use dashmap::DashMap;
use router_core::shard::{ShardId, ShardName};
use tokio::sync::{broadcast, watch};

/// Capacity of the channel that announces failed checks to the other replicas. If it overflows, those replicas only
/// miss an early check and run their next one on schedule.
const CHANNEL_CAPACITY: usize = 64;

/// Channel through which connections report that a shard refused or dropped them. Clones share the same channel.
#[derive(Clone, Debug)]
pub struct FailureReports(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// One channel per shard identifier, so that a report wakes only the checks of that shard.
    reported: DashMap<ShardId, watch::Sender<()>>,
    confirmed: broadcast::Sender<ShardName>,
}

impl Default for FailureReports {
    fn default() -> Self {
        Self(Arc::new(Inner { reported: DashMap::new(), confirmed: broadcast::Sender::new(CHANNEL_CAPACITY) }))
    }
}

impl FailureReports {
    /// Reports that a shard refused a connection or closed it without a response.
    pub fn report(&self, shard: ShardId) {
        if let Some(channel) = self.0.reported.get(&shard) {
            channel.send_replace(());
        }
    }

    /// Reports that a check has failed, and that a few more failures will mark the shard as down.
    pub(super) fn confirm(&self, shard: &ShardName) {
        // Ignore the error: there is no receiver if this replica runs standalone.
        let _ = self.0.confirmed.send(shard.clone());
    }

    /// Subscribes to the shards that start failing their health checks.
    pub(crate) fn confirmed(&self) -> broadcast::Receiver<ShardName> {
        self.0.confirmed.subscribe()
    }

    /// Subscribes to the failure reports about one shard.
    pub(super) fn subscribe(&self, shard: ShardId) -> Listener {
        Listener { shard, reports: self.0.reported.entry(shard).or_default().subscribe() }
    }
}

/// Receiver of the failure reports about one shard.
#[derive(Debug)]
pub(super) struct Listener {
    pub(super) shard: ShardId,
    reports: watch::Receiver<()>,
}

impl Listener {
    /// Returns whether there has been a report since the last call or wait.
    pub(super) fn take(&mut self) -> bool {
        self.reports.borrow_and_update().has_changed()
    }

    /// Waits until there has been a report since the last wait ended.
    pub(super) async fn wait(&mut self) {
        if self.reports.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn burst_of_reports_triggers_one_check_of_only_the_reported_shard() {
        let reports = FailureReports::default();
        let mut listeners = [0, 0, 1].map(|id| reports.subscribe(ShardId(id)));
        (0..1_000).for_each(|_| reports.report(ShardId(0)));
        let mut triggered = || listeners.each_mut().map(|listener| listener.wait().now_or_never().is_some());
        assert_eq!(triggered(), [true, true, false]);
        assert_eq!(triggered(), [false; 3]);
    }
}
