//! What the leader remembers between reconciles. It need not survive a restart: load-based scaling pauses until enough
//! samples have been collected again.

use std::{collections::BTreeMap, time::Duration};

use controller_api::GroupKind;
use controller_objects::build::Kinds;
use controller_plan::{
    Note, elapsed,
    report::Report,
    scaling::{Sample, Samples},
};
use jiff::Timestamp;
use parking_lot::{Mutex, MutexGuard};

use super::{jicofo_poller::JicofoPoller, nodes::Nodes, refusal::Refusals, refused_shards::RefusedShards};

/// The leader's in-memory state. Groups are indexed by shard UID and kind.
#[derive(Debug, Default)]
pub struct LeaderState {
    groups: Mutex<BTreeMap<(String, GroupKind), GroupCache>>,
    /// Time at which participant counts were last written to the status of a Jitsi or shard, by resource UID.
    counts_written: Mutex<BTreeMap<String, Timestamp>>,
    /// For each Jitsi, by UID: the time of its last reconcile, and recent samples of its demand for shards.
    demand: Mutex<BTreeMap<String, (Timestamp, Samples)>>,
    /// The optional resource kinds (PodMonitor, HTTPRoute) that the cluster supports, and the time at which that was
    /// checked.
    pub(super) kinds: Mutex<Option<(tokio::time::Instant, Kinds)>>,
    /// The last time at which a shard lacked capacity, by namespace.
    shortages: Mutex<BTreeMap<String, Timestamp>>,
    /// The last time at which no node had the disk space that a bridge or Jigasi instance requests by default.
    disk_shortage_at: Mutex<Option<Timestamp>>,
    pub(super) nodes: Nodes,
    pub(super) refusals: Refusals,
    pub(super) refused_shards: RefusedShards,
    /// Lock that serialises the allocation of load balancer ports.
    ports: tokio::sync::Mutex<()>,
    /// Latest poll results of every Jicofo.
    pub(super) jicofo: JicofoPoller,
}

/// Cached state of one group.
#[derive(Debug, Default)]
struct GroupCache {
    /// Load samples of the group's instances, going back as far as the scaling decision needs.
    samples: Samples,
    /// Time and result of the last poll, by pod UID.
    reports: BTreeMap<String, (Timestamp, Option<Report>)>,
    /// Event reasons of the ongoing problems that the last reconcile found.
    ongoing_reasons: Vec<&'static str>,
    /// Time at which the group's status was last written.
    written: Option<Timestamp>,
    /// Time of the group's last reconcile.
    reconciled_at: Option<Timestamp>,
}

/// Entries that have not been updated for this long are evicted, because the cache is not always notified of a deleted
/// shard.
const ENTRY_TTL: Duration = Duration::from_secs(3600);
/// Time for which a shortage is remembered. It exceeds the longest interval between two reconciles of a shard's groups.
const SHORTAGE_TTL: Duration = Duration::from_secs(120);

impl LeaderState {
    fn all(&self) -> MutexGuard<'_, BTreeMap<(String, GroupKind), GroupCache>> {
        self.groups.lock()
    }

    /// Acquires the lock for allocating load balancer ports.
    pub(super) async fn lock_ports(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.ports.lock().await
    }

    /// Clears the cache. Its contents are stale after another replica has been the leader.
    pub fn clear(&self) {
        self.all().clear();
        self.demand.lock().clear();
        self.jicofo.clear();
        self.refused_shards.clear();
    }

    /// Returns a Jitsi resource's recent samples of the demand for shards.
    pub(super) fn demand(&self, jitsi: &str) -> Samples {
        self.demand.lock().get(jitsi).map(|(_, samples)| samples.clone()).unwrap_or_default()
    }

    pub(super) fn store_demand(&self, jitsi: &str, samples: Samples, now: Timestamp) {
        let mut all = self.demand.lock();
        all.retain(|_, (reconciled_at, _)| elapsed(*reconciled_at, now) < ENTRY_TTL);
        all.insert(jitsi.to_owned(), (now, samples));
    }

    pub(super) fn record_shortage(&self, namespace: &str, now: Timestamp) {
        self.shortages.lock().insert(namespace.to_owned(), now);
    }

    /// Returns whether a shard in the namespace has lacked capacity recently.
    pub(super) fn has_shortage(&self, namespace: &str, now: Timestamp) -> bool {
        let mut all = self.shortages.lock();
        all.retain(|_, at| elapsed(*at, now) < SHORTAGE_TTL);
        all.contains_key(namespace)
    }

    pub(super) fn record_disk_shortage(&self, now: Timestamp) {
        *self.disk_shortage_at.lock() = Some(now);
    }

    /// Returns whether a pod has recently found no node with the disk space that it requests by default.
    pub(super) fn has_disk_shortage(&self, now: Timestamp) -> bool {
        self.disk_shortage_at.lock().is_some_and(|at| elapsed(at, now) < SHORTAGE_TTL)
    }

    /// Removes the cached state of the shard with this UID.
    pub(super) fn forget(&self, shard: &str) {
        self.all().retain(|(uid, _), _| uid != shard);
        self.refused_shards.set(shard, None);
    }

    /// Adds load samples to a group, and returns the group's samples that are at most `keep` old. Only the samples of
    /// instances for which `counts` returns true are retained. A report that is added twice yields one sample.
    pub(super) fn samples(
        &self,
        shard: &str,
        kind: GroupKind,
        new: Vec<Sample>,
        counts: impl Fn(&str) -> bool,
        now: Timestamp,
        keep: Duration,
    ) -> Vec<Sample> {
        let mut all = self.all();
        let cached = all.entry((shard.to_owned(), kind)).or_default();
        for sample in new {
            cached.samples.push(sample);
        }

        cached.samples.retain(counts);
        cached.samples.prune(keep, now);
        cached.samples.list()
    }

    /// Returns the result of the pod's last poll if it is newer than `max_age`. `Some(None)` means that the poll
    /// failed.
    pub(super) fn cached_report(
        &self,
        shard: &str,
        kind: GroupKind,
        pod: &str,
        now: Timestamp,
        max_age: Duration,
    ) -> Option<Option<Report>> {
        let all = self.all();
        let (at, report) = all.get(&(shard.to_owned(), kind))?.reports.get(pod)?;
        (elapsed(*at, now) < max_age).then(|| report.clone())
    }

    /// Stores the poll results of a group's pods. Also evicts the group's results for pods that are not in `existing`,
    /// and every group that has not been reconciled for `ENTRY_TTL`.
    pub(super) fn store_reports(
        &self,
        shard: &str,
        kind: GroupKind,
        existing: &[String],
        now: Timestamp,
        new: impl IntoIterator<Item = (String, Timestamp, Option<Report>)>,
    ) {
        let mut all = self.all();
        all.retain(|_, cached| cached.reconciled_at.is_none_or(|at| elapsed(at, now) < ENTRY_TTL));

        let cached = all.entry((shard.to_owned(), kind)).or_default();
        cached.reconciled_at = Some(now);

        let reports = &mut cached.reports;
        reports.extend(new.into_iter().map(|(pod, at, report)| (pod, (at, report))));
        reports.retain(|pod, _| existing.contains(pod));
    }

    /// Returns the event reasons of the ongoing problems that have been reported for a group. Each is reported once, and
    /// once more by a new leader.
    pub(super) fn ongoing_reasons(&self, shard: &str, kind: GroupKind) -> Vec<&'static str> {
        self.all().get(&(shard.to_owned(), kind)).map(|cached| cached.ongoing_reasons.clone()).unwrap_or_default()
    }

    pub(super) fn store_ongoing_reasons(&self, shard: &str, kind: GroupKind, ongoing: &[Note]) {
        let reasons = ongoing.iter().map(|note| note.reason).collect();
        self.all().entry((shard.to_owned(), kind)).or_default().ongoing_reasons = reasons;
    }

    /// Discards a pod's cached report, which is stale once the pod has received a command.
    pub(super) fn invalidate_report(&self, shard: &str, kind: GroupKind, pod: &str) {
        if let Some(cached) = self.all().get_mut(&(shard.to_owned(), kind)) {
            cached.reports.remove(pod);
        }
    }

    /// Returns the time since this leader last wrote participant counts to a resource's status.
    pub(super) fn counts_written(&self, uid: &str, now: Timestamp) -> Option<Duration> {
        let all = self.counts_written.lock();
        all.get(uid).map(|at| elapsed(*at, now))
    }

    /// Records that participant counts were written at `now`.
    pub(super) fn set_counts_written(&self, uid: &str, now: Timestamp) {
        let mut all = self.counts_written.lock();
        all.retain(|_, at| elapsed(*at, now) < ENTRY_TTL);
        all.insert(uid.to_owned(), now);
    }

    /// Returns the time at which this leader last wrote a group's status.
    pub(super) fn written(&self, shard: &str, kind: GroupKind) -> Option<Timestamp> {
        self.all().get(&(shard.to_owned(), kind))?.written
    }

    /// Records that a group's status was written at `now`.
    pub(super) fn set_written(&self, shard: &str, kind: GroupKind, now: Timestamp) {
        self.all().entry((shard.to_owned(), kind)).or_default().written = Some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_of_deleted_shards_expire() {
        let cache = LeaderState::default();
        let at = |second| Timestamp::from_second(second).unwrap();
        let reconcile = |shard: &str, second| cache.store_reports(shard, GroupKind::Jvb, &[], at(second), []);
        for number in 0..100 {
            reconcile(&format!("gone-{number}"), 0);
        }
        reconcile("here", 0);
        reconcile("here", 3599);
        assert_eq!(cache.all().len(), 101);
        reconcile("here", 3600);
        assert_eq!(cache.all().keys().map(|(shard, _)| shard.as_str()).collect::<Vec<_>>(), ["here"]);
    }
}
