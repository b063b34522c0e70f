//! Poll history of every Jicofo. Both the shard reconciler and [`super::triggers`] record their results here.

use std::{collections::BTreeMap, time::Duration};

use controller_plan::{
    demand::Load,
    elapsed,
    shard::{DEAD_BRIDGE_TTL, JicofoStats},
};
use jiff::Timestamp;
use parking_lot::{Mutex, MutexGuard};

use super::requeue::RESYNC_INTERVAL;
use crate::observe::ShardPods;

/// Time that Jicofo may need to log in after Prosody restarts.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(20);

/// Health of a Jicofo. A change triggers a reconcile immediately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JicofoHealth {
    Unresponsive,
    WithoutBridges,
    Healthy,
}

impl JicofoHealth {
    fn of(response: &Result<JicofoStats, String>) -> Self {
        match response {
            Err(_) => Self::Unresponsive,
            Ok(JicofoStats { bridges: Some(0), .. }) => Self::WithoutBridges,
            Ok(_) => Self::Healthy,
        }
    }
}

/// Poll history of one shard's Jicofo.
#[derive(Clone, Debug, PartialEq, Eq)]
struct JicofoRecord {
    /// Time of the shard's first reconcile by this leader.
    first_reconciled_at: Timestamp,
    /// Time of the shard's latest reconcile.
    reconciled_at: Timestamp,
    addresses: Vec<String>,
    health: JicofoHealth,
    /// Time at which `health` last changed, or `None` if it has not changed since this leader's first poll.
    since: Option<Timestamp>,
    has_responded: bool,
    busy: Option<bool>,
    load: Option<Load>,
    /// The bridge pods that were working when last observed, by UID. The value is the time at which the pod
    /// disappeared, or `None` if the pod still exists.
    bridges: BTreeMap<String, Option<Timestamp>>,
}

/// Facts about a Jicofo that are derived from its poll history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct JicofoHistory {
    /// Jicofo has responded to this leader at least once.
    pub(super) has_responded: bool,
    /// Time at which Jicofo became unresponsive or lost its bridges, if this leader observed the change.
    pub(super) degraded_since: Option<Timestamp>,
    /// Whether Jicofo may have conferences: it has reported some, and it has not been confirmed that they ended.
    pub(super) busy: Option<bool>,
    /// Number of working bridges whose pods disappeared recently. Jicofo may not have noticed yet.
    pub(super) vanished: u64,
    /// Whether Jicofo's bridge count predates a restart of Prosody. The count stays stale until Jicofo has logged in
    /// again.
    pub(super) outdated: bool,
}

/// Poll history of every Jicofo, by shard UID.
#[derive(Debug, Default)]
pub(super) struct JicofoPoller(Mutex<BTreeMap<String, JicofoRecord>>);

impl JicofoPoller {
    fn all(&self) -> MutexGuard<'_, BTreeMap<String, JicofoRecord>> {
        self.0.lock()
    }

    pub(super) fn clear(&self) {
        self.all().clear();
    }

    /// Records the Jicofo response and the pods that a shard reconcile observed at time `at`. `confirmed_empty` means
    /// that the shard certainly has no conferences.
    pub(super) fn record_reconcile(
        &self,
        shard: &str,
        pods: &ShardPods,
        response: &Result<JicofoStats, String>,
        confirmed_empty: bool,
        at: Timestamp,
    ) -> JicofoHistory {
        let mut all = self.all();
        let record = all.entry(shard.to_owned()).or_insert_with(|| JicofoRecord {
            first_reconciled_at: at,
            reconciled_at: at,
            addresses: Vec::new(),
            health: JicofoHealth::of(response),
            since: None,
            has_responded: false,
            busy: None,
            load: None,
            bridges: BTreeMap::new(),
        });

        record.reconciled_at = at;
        pods.jicofo.clone_into(&mut record.addresses);
        let vanished = record.vanished(&pods.bridge_pods, at);
        record.update(response, at);
        if confirmed_empty {
            record.busy = Some(false);
        }

        let degraded_since = if record.health == JicofoHealth::Healthy { None } else { record.since };
        let outdated = pods.prosody_started.is_some_and(|started| {
            record.since.unwrap_or(record.first_reconciled_at) < started
                && (started..started + LOGIN_TIMEOUT).contains(&at)
        });
        JicofoHistory { has_responded: record.has_responded, degraded_since, busy: record.busy, vanished, outdated }
    }

    /// Returns whether the shard is known to have no conferences.
    pub(super) fn is_empty(&self, shard: &str) -> bool {
        self.all().get(shard).is_some_and(|record| record.busy == Some(false))
    }

    /// Returns whether the latest poll of the shard's Jicofo has failed although an earlier poll succeeded.
    pub(super) fn is_unresponsive(&self, shard: &str) -> bool {
        self.all().get(shard).is_some_and(|record| record.health == JicofoHealth::Unresponsive && record.has_responded)
    }

    /// Returns the load of a shard, if the last poll of its Jicofo succeeded.
    pub(super) fn load(&self, shard: &str) -> Option<Load> {
        self.all().get(shard)?.load
    }

    /// Returns the Jicofo addresses to poll, by shard UID. A shard that is no longer reconciled is dropped, because it
    /// was deleted and its addresses may have been reused.
    pub(super) fn due(&self, now: Timestamp) -> Vec<(String, Vec<String>)> {
        let mut all = self.all();
        all.retain(|_, record| elapsed(record.reconciled_at, now) < 2 * RESYNC_INTERVAL);
        let due = all.iter().filter(|(_, record)| !record.addresses.is_empty());
        due.map(|(shard, record)| (shard.clone(), record.addresses.clone())).collect()
    }

    /// Records a poll result between two reconciles. Returns whether it should trigger a reconcile.
    pub(super) fn record_poll(&self, shard: &str, response: &Result<JicofoStats, String>, at: Timestamp) -> bool {
        self.all().get_mut(shard).is_some_and(|record| record.update(response, at))
    }
}

impl JicofoRecord {
    /// Updates the set of known bridge pods. Returns the number of pods that disappeared recently and that Jicofo's
    /// statistics may still include.
    fn vanished(&mut self, pods: &BTreeMap<String, bool>, now: Timestamp) -> u64 {
        for (uid, gone) in &mut self.bridges {
            if !pods.contains_key(uid) {
                gone.get_or_insert(now);
            }
        }

        let recent = |then: Timestamp| elapsed(then, now) < DEAD_BRIDGE_TTL;
        self.bridges.retain(|uid, gone| pods.get(uid).copied().unwrap_or(gone.is_some_and(recent)));
        self.bridges.extend(pods.iter().filter(|(_, works)| **works).map(|(uid, _)| (uid.clone(), None)));
        self.bridges.values().flatten().count() as u64
    }

    fn update(&mut self, response: &Result<JicofoStats, String>, at: Timestamp) -> bool {
        self.has_responded |= response.is_ok();
        self.load = response
            .as_ref()
            .ok()
            .map(|stats| Load { people: stats.people.unwrap_or(0), conferences: stats.conferences });

        // When a shard gets its first conference, trigger a reconcile to update the disruption budgets.
        let has_conferences = response.as_ref().is_ok_and(|stats| stats.conferences > 0);
        let became_busy = has_conferences && self.busy.replace(true) != Some(true);

        let health = JicofoHealth::of(response);
        let health_changed = health != self.health;
        if health_changed {
            self.health = health;
            self.since = Some(at);
        }

        health_changed || became_busy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD_UID: &str = "uid";

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn stats(conferences: u64, bridges: u64) -> Result<JicofoStats, String> {
        Ok(JicofoStats { conferences, bridges: Some(bridges), ..JicofoStats::default() })
    }

    fn record_reconcile(
        poller: &JicofoPoller,
        response: &Result<JicofoStats, String>,
        confirmed_empty: bool,
        second: i64,
    ) -> JicofoHistory {
        let pods = ShardPods { jicofo: vec!["10.0.0.1".to_owned()], ..ShardPods::default() };
        poller.record_reconcile(SHARD_UID, &pods, response, confirmed_empty, at(second))
    }

    #[test]
    fn outage_starts_at_first_failed_poll() {
        let poller = JicofoPoller::default();
        let timed_out: Result<JicofoStats, String> = Err("request timed out".to_owned());
        assert!(
            !record_reconcile(&poller, &timed_out, false, 0).has_responded,
            "Jicofo may be unreachable only for the controller"
        );
        assert_eq!(record_reconcile(&poller, &timed_out, false, 5).degraded_since, None);
        assert!(poller.record_poll(SHARD_UID, &stats(1, 1), at(10)), "the first response causes a reconcile");
        assert!(!poller.record_poll(SHARD_UID, &stats(2, 1), at(12)), "a change of load causes no reconcile");
        assert!(poller.record_poll(SHARD_UID, &timed_out, at(14)));
        assert!(!poller.record_poll(SHARD_UID, &timed_out, at(17)));
        let known = record_reconcile(&poller, &timed_out, false, 20);
        assert_eq!(
            known,
            JicofoHistory {
                has_responded: true,
                degraded_since: Some(at(14)),
                busy: Some(true),
                ..JicofoHistory::default()
            }
        );
        assert!(poller.record_poll(SHARD_UID, &stats(2, 0), at(22)), "losing all bridges causes a reconcile");
        assert!(poller.record_poll(SHARD_UID, &stats(2, 1), at(24)));
        assert_eq!(record_reconcile(&poller, &stats(2, 1), false, 30).degraded_since, None);
    }

    #[test]
    fn shard_stays_busy_until_confirmed_empty() {
        let poller = JicofoPoller::default();
        record_reconcile(&poller, &stats(0, 1), true, 0);
        assert!(poller.record_poll(SHARD_UID, &stats(1, 1), at(2)), "the first conference causes a reconcile");
        poller.record_poll(SHARD_UID, &stats(0, 1), at(4));
        assert_eq!(
            record_reconcile(&poller, &stats(0, 1), false, 6).busy,
            Some(true),
            "a count of zero is unreliable just after Prosody exited"
        );
        assert_eq!(record_reconcile(&poller, &stats(0, 1), true, 70).busy, Some(false));
    }

    #[test]
    fn deleted_bridge_counts_as_vanished_until_jicofo_notices() {
        let poller = JicofoPoller::default();
        let vanished = |bridges: &[(&str, bool)], second| {
            let bridge_pods = bridges.iter().map(|(uid, works)| ((*uid).to_owned(), *works)).collect();
            let pods = ShardPods { bridge_pods, ..ShardPods::default() };
            poller.record_reconcile(SHARD_UID, &pods, &stats(1, 2), false, at(second)).vanished
        };
        assert_eq!(vanished(&[("a", true), ("b", true), ("c", false)], 0), 0);
        assert_eq!(vanished(&[("b", true)], 100), 1, "c never worked");
        assert_eq!(vanished(&[("b", false), ("d", true)], 105), 1, "b is shutting down");
        assert_eq!(vanished(&[("d", true)], 119), 1);
        assert_eq!(vanished(&[("d", true)], 120), 0, "Jicofo has noticed by now");
    }

    #[test]
    fn bridge_count_from_before_prosody_restart_is_outdated() {
        let pods = ShardPods { prosody_started: Some(at(100)), ..ShardPods::default() };
        let outdated = |before: &[(i64, u64)], second| {
            let poller = JicofoPoller::default();
            for (second, bridges) in before {
                record_reconcile(&poller, &stats(0, *bridges), false, *second);
            }
            poller.record_reconcile(SHARD_UID, &pods, &stats(0, 1), false, at(second)).outdated
        };
        assert!(outdated(&[(0, 1)], 119));
        assert!(!outdated(&[(0, 1)], 50), "the clock of Prosody's node is ahead");
        assert!(!outdated(&[(0, 1)], 120), "the bridge logged in before Jicofo did");
        assert!(!outdated(&[(0, 1), (105, 0)], 107), "Jicofo has recounted its bridges");
        assert!(!outdated(&[], 107), "this leader has no earlier poll result");
    }

    #[test]
    fn deleted_shard_is_not_polled() {
        let poller = JicofoPoller::default();
        record_reconcile(&poller, &stats(0, 1), true, 0);
        assert_eq!(poller.due(at(599)).len(), 1);
        assert!(poller.due(at(600)).is_empty());
        assert!(!poller.record_poll(SHARD_UID, &Err(String::new()), at(602)));
    }
}
