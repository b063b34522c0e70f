//! Remembers the recent failures of shards, and what they have cost the participants.

use std::{
    collections::{HashMap, VecDeque},
    time::Duration,
};

use router_core::{shard::ShardName, time::Timestamp};
use serde::{Deserialize, Serialize};

use super::{Finding, Severity::Info, count};

/// Time after its end for which a failure is reported.
const INCIDENT_TTL: Duration = Duration::from_secs(3600);
/// Time by which participants can notice a failure before the checks do.
pub(super) const DETECTION_DELAY: Duration = Duration::from_secs(5);
/// Time after a failure, and after a recovery, in which participants return.
const RETURN_TIMEOUT: Duration = Duration::from_secs(90);
const MAX_INCIDENTS: usize = 20;

/// What has happened to a shard's rooms and participants on this replica.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Losses {
    pub(crate) disconnected: u64,
    /// The part of `disconnected` that the clients have closed themselves.
    #[serde(skip)]
    pub(crate) left: u64,
    pub(crate) resumed: u64,
    /// Requests to rejoin, summed over all shards, because the proxy does not know a returning client's previous shard.
    pub(crate) rejoined: u64,
    pub(crate) moved_rooms: u64,
}

impl Losses {
    fn combine(self, other: Self, operation: fn(u64, u64) -> u64) -> Self {
        Self {
            disconnected: operation(self.disconnected, other.disconnected),
            left: operation(self.left, other.left),
            resumed: operation(self.resumed, other.resumed),
            rejoined: operation(self.rejoined, other.rejoined),
            moved_rooms: operation(self.moved_rooms, other.moved_rooms),
        }
    }
}

/// Whether meetings can continue on a shard.
pub(super) enum Condition {
    Working,
    /// They cannot, for this reason.
    Failed(String),
    /// The shard has not been checked yet, or has neither meetings nor new rooms.
    Other,
}

/// A shard's failures within the last hour. The next process takes it over, so the field names are fixed.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Incident {
    shard: ShardName,
    failures: u64,
    /// The cause, start and end of the latest failure.
    cause: String,
    started: Timestamp,
    ended: Option<Timestamp>,
    /// The sum for all failures.
    losses: Losses,
}

#[derive(Default)]
pub(crate) struct Incidents {
    /// The oldest comes first.
    pub(crate) list: Vec<Incident>,
    /// Not handed over, because the next process starts its counters at zero.
    watches: HashMap<ShardName, Watch>,
}

#[derive(Default)]
struct Watch {
    totals: Losses,
    last_working: Option<Timestamp>,
    /// The disconnections within `DETECTION_DELAY`, which count only if a failure follows.
    recent: VecDeque<(Timestamp, u64)>,
}

impl Incidents {
    /// Records a shard's condition and the running totals of its counters.
    pub(super) fn observe(&mut self, shard: &ShardName, condition: Condition, totals: Losses, now: Timestamp) {
        let watch = self.watches.entry(shard.clone()).or_default();
        let mut added = totals.combine(std::mem::replace(&mut watch.totals, totals), u64::saturating_sub);

        // Clients also leave because of a failure, for example to reload, but not within its first seconds.
        let has_failed = matches!(condition, Condition::Failed(_));
        if !has_failed {
            added.disconnected = added.disconnected.saturating_sub(added.left);
        }

        watch.recent.retain(|(time, _)| now.since(*time) <= DETECTION_DELAY);
        if added.disconnected > 0 {
            watch.recent.push_back((now, added.disconnected));
        }

        added.disconnected = if has_failed { watch.recent.drain(..).map(|(_, count)| count).sum() } else { 0 };

        match condition {
            Condition::Working => watch.last_working = Some(now),
            // A failing shard may stop taking rooms and lose its participants before it counts as failed.
            Condition::Failed(cause) => {
                if watch.last_working.take().is_some_and(|time| now.since(time) <= 2 * DETECTION_DELAY) {
                    self.begin(shard, cause, now);
                }
            }
            Condition::Other => {}
        }
        if let Some(incident) = self.list.iter_mut().find(|incident| incident.shard == *shard) {
            incident.update(has_failed, added, now);
        }
    }

    fn begin(&mut self, shard: &ShardName, cause: String, now: Timestamp) {
        let earlier = self.list.extract_if(.., |incident| incident.shard == *shard).next();
        let (failures, losses) = earlier.map(|earlier| (earlier.failures, earlier.losses)).unwrap_or_default();

        if self.list.len() >= MAX_INCIDENTS {
            self.list.remove(0);
        }
        self.list.push(Incident {
            shard: shard.clone(),
            failures: failures + 1,
            cause,
            started: now,
            ended: None,
            losses,
        });
    }

    /// Ends the failures of removed shards, and forgets old failures.
    pub(super) fn expire(&mut self, exists: impl Fn(&ShardName) -> bool, now: Timestamp) {
        self.watches.retain(|shard, _| exists(shard));

        for incident in self.list.iter_mut().filter(|incident| !exists(&incident.shard)) {
            incident.ended.get_or_insert(now);
        }
        self.list.retain(|incident| incident.ended.is_none_or(|ended| now.since(ended) < INCIDENT_TTL));
    }

    pub(super) fn findings(&self, is_standalone: bool) -> impl Iterator<Item = Finding> {
        // A failure that lasts has its own finding, to which this one adds only the losses.
        let is_news = |incident: &&Incident| incident.ended.is_some() || incident.has_losses();
        let cure = "Look for the cause in the shard's logs, and see 'ctl events'. This is shown for an hour.";

        let incidents = self.list.iter().filter(is_news);
        incidents.map(move |it| Info.finding("incident", it.describe(is_standalone), cure).about(&it.shard))
    }
}

impl Incident {
    fn update(&mut self, has_failed: bool, mut added: Losses, now: Timestamp) {
        if !has_failed {
            self.ended.get_or_insert(now);
        }
        if self.ended.is_some() {
            added.moved_rooms = 0;
        }
        if now.since(self.started) > RETURN_TIMEOUT {
            added.rejoined = 0;
        }

        if self.ended.is_none_or(|ended| now.since(ended) <= RETURN_TIMEOUT) {
            self.losses = self.losses.combine(added, u64::saturating_add);
        }
    }

    fn has_losses(&self) -> bool {
        self.losses.disconnected > 0 || self.losses.moved_rooms > 0
    }

    fn describe(&self, is_standalone: bool) -> String {
        let started = jiff::Timestamp::from_millisecond(self.started.0.cast_signed()).unwrap_or_default();
        let times = if self.failures > 1 { format!(" {} times, last", self.failures) } else { String::new() };
        let duration = self.ended.map(|ended| format!(" for {} s", ended.since(self.started).as_secs().max(1)));

        format!(
            "the shard failed{times} at {} UTC{} ({}); {}",
            started.strftime("%H:%M:%S"),
            duration.unwrap_or_default(),
            self.cause,
            self.describe_losses(is_standalone)
        )
    }

    /// Describes what one replica of a cluster has seen. Any replica can move a room or take a participant back, so a
    /// count of 0 does not show a loss, and is omitted.
    fn describe_own_share(&self) -> String {
        let Losses { disconnected, resumed, rejoined, moved_rooms, .. } = self.losses;
        let text = format!("{} of this replica lost the connection", count(disconnected, "participant"));

        let counts = [("rooms moved", moved_rooms), ("resumed", resumed), ("rejoined", rejoined)];
        let counts = counts.into_iter().filter(|(_, number)| *number > 0);
        let counts: Vec<_> = counts.map(|(name, number)| format!("{name} through this replica: {number}")).collect();

        if counts.is_empty() { text } else { format!("{text} ({})", counts.join(", ")) }
    }

    fn describe_losses(&self, is_standalone: bool) -> String {
        if !is_standalone {
            return self.describe_own_share();
        }

        let Losses { disconnected, resumed, rejoined, moved_rooms, .. } = self.losses;
        let text = format!(
            "{} moved, and {} lost the connection",
            count(moved_rooms, "room"),
            count(disconnected, "participant")
        );

        if disconnected == 0 {
            return text;
        }

        let rejoined = rejoined.min(disconnected);
        let resumed = resumed.min(disconnected - rejoined);
        let cut = disconnected - rejoined - resumed;
        format!("{text} (resumed: {resumed}, rejoined: {rejoined}, cut off: {cut})")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_is_reported_with_its_losses_for_an_hour() {
        let shard = ShardName::new("a").unwrap();
        let mut incidents = Incidents::default();
        let mut at = |seconds: u64, is_working, [disconnected, resumed, rejoined, moved_rooms]: [u64; 4]| {
            let now = Timestamp(seconds * 1000);
            let condition = if is_working { Condition::Working } else { Condition::Failed("refused".into()) };

            incidents.observe(&shard, condition, Losses { disconnected, resumed, left: 0, rejoined, moved_rooms }, now);
            incidents.expire(|_| true, now);
            incidents.findings(true).map(|finding| finding.cause).collect::<String>()
        };

        at(0, false, [0; 4]);
        assert_eq!(at(10, true, [100, 0, 0, 0]), "", "a late start is no failure");

        at(59, true, [107, 0, 0, 0]);
        at(60, false, [107, 0, 0, 0]);
        at(66, false, [107, 0, 4, 2]);
        at(80, true, [107, 0, 4, 2]);

        let expected = "the shard failed at 00:01:00 UTC for 20 s (refused); 2 rooms moved, and 7 participants lost the \
                        connection (resumed: 1, rejoined: 4, cut off: 2)";
        assert_eq!(at(85, true, [110, 1, 4, 2]), expected);
        assert_eq!(at(3000, true, [200, 9, 9, 9]), expected);

        at(3099, true, [200, 9, 9, 9]);
        assert!(at(3100, false, [200, 9, 9, 9]).contains("failed 2 times, last at 00:51:40 UTC (refused)"));
        at(3101, true, [200, 9, 9, 9]);
        assert_eq!(at(6701, true, [200, 9, 9, 9]), "");
    }

    #[test]
    fn replica_of_a_cluster_does_not_report_participants_as_cut_off() {
        let shard = ShardName::new("a").unwrap();
        let losses = Losses { disconnected: 7, rejoined: 4, ..Losses::default() };

        let mut incidents = Incidents::default();
        incidents.observe(&shard, Condition::Working, Losses::default(), Timestamp(0));
        incidents.observe(&shard, Condition::Failed("refused".into()), losses, Timestamp(1000));

        assert_eq!(
            incidents.findings(false).map(|finding| finding.cause).collect::<String>(),
            "the shard failed at 00:00:01 UTC (refused); 7 participants of this replica lost the connection \
             (rejoined through this replica: 4)"
        );
    }
}
