//! Remembers the recent failures of shards, and what they have cost the participants.

use std::{
    collections::{HashMap, VecDeque},
    time::Duration,
};

use proxy_meetings::shard_module::Attendance;
use router_core::{shard::ShardName, time::Timestamp};
use serde::{Deserialize, Serialize};

use super::{
    Finding,
    Severity::Info,
    SeverityExt, count,
    returns::{ReturnCount, Returns, Sessions},
};

/// Time after its end for which a failure is reported.
const INCIDENT_TTL: Duration = Duration::from_secs(3600);
/// Time by which participants can notice a failure before the checks do.
pub(super) const DETECTION_DELAY: Duration = Duration::from_secs(5);
/// Time after a failure, and after a recovery, in which participants return.
const RETURN_TIMEOUT: Duration = Duration::from_secs(90);
/// Time for which a shard's last list of meetings stays valid. A frozen shard counts as failed only after 30 s.
const ATTENDANCE_TTL: Duration = Duration::from_secs(60);
const MAX_INCIDENTS: usize = 20;
/// Maximum number of a shard's failures whose returns are counted at the same time.
const MAX_OPEN_COUNTS: usize = 8;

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
pub struct Incident {
    shard: ShardName,
    failures: u64,
    /// The cause, start and end of the latest failure.
    cause: String,
    started: Timestamp,
    ended: Option<Timestamp>,
    /// The sum for all failures.
    losses: Losses,
    /// The sum of the finished counts, or `None` if the participants of a failure were not known.
    returns: Option<Returns>,
    #[serde(skip)]
    open_counts: Vec<ReturnCount>,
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
    /// The shard's meetings before its failure, and the time at which they were listed.
    meetings: Option<(Timestamp, Vec<Attendance>)>,
    /// The disconnections within `DETECTION_DELAY`, which count only if a failure follows.
    recent: VecDeque<(Timestamp, u64)>,
}

impl Incidents {
    /// Records a shard's condition and the running totals of its counters.
    pub(super) fn observe(
        &mut self,
        shard: &ShardName,
        condition: Condition,
        totals: Losses,
        meetings: Option<&[Attendance]>,
        now: Timestamp,
    ) {
        let watch = self.watches.entry(shard.clone()).or_default();
        let mut added = totals.combine(std::mem::replace(&mut watch.totals, totals), u64::saturating_sub);

        // Clients also leave because of a failure, for example to reload, but not within its first seconds.
        let has_failed = matches!(condition, Condition::Failed(_));
        if !has_failed {
            added.disconnected = added.disconnected.saturating_sub(added.left);
        }

        watch.meetings.take_if(|(time, _)| now.since(*time) > ATTENDANCE_TTL);
        if !has_failed && let Some(meetings) = meetings {
            watch.meetings = Some((now, meetings.to_vec()));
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
                    let count =
                        watch.meetings.as_mut().map(|(_, meetings)| ReturnCount::new(&std::mem::take(meetings), now));
                    self.begin(shard, cause, count, now);
                }
            }
            Condition::Other => {}
        }
        if let Some(incident) = self.list.iter_mut().find(|incident| incident.shard == *shard) {
            incident.update(has_failed, added, now);
        }
    }

    fn begin(&mut self, shard: &ShardName, cause: String, count: Option<ReturnCount>, now: Timestamp) {
        let earlier = self.list.extract_if(.., |incident| incident.shard == *shard).next();
        let mut incident = match earlier {
            Some(earlier) => Incident { failures: earlier.failures + 1, cause, started: now, ended: None, ..earlier },
            None => Incident::new(shard, cause, now),
        };

        match count {
            Some(count) => incident.open_counts.push(count),
            None => incident.returns = None,
        }
        if incident.open_counts.len() > MAX_OPEN_COUNTS {
            let oldest = incident.open_counts.remove(0);
            incident.add_returns(oldest.returns().interrupted());
        }

        if self.list.len() >= MAX_INCIDENTS {
            self.list.remove(0);
        }
        self.list.push(incident);
    }

    pub(super) fn is_counting(&self) -> bool {
        self.list.iter().any(|incident| !incident.open_counts.is_empty())
    }

    pub(super) fn count_returns(&mut self, sessions: &Sessions<'_>, now: Timestamp) {
        for incident in &mut self.list {
            for mut count in std::mem::take(&mut incident.open_counts) {
                count.observe(sessions, incident.ended.map(|ended| now.since(ended)));

                if count.is_finished(now) {
                    incident.add_returns(count.returns());
                } else {
                    incident.open_counts.push(count);
                }
            }
        }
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
        let is_reportable = |incident: &&Incident| incident.ended.is_some() || incident.has_losses();
        let cure = "If you did not restart the shard, check its logs and 'ctl events'. This is shown for an hour.";

        let incidents = self.list.iter().filter(is_reportable);
        incidents.map(move |it| Info.finding("incident", it.describe(is_standalone), cure).about_shard(&it.shard))
    }
}

impl Incident {
    fn new(shard: &ShardName, cause: String, started: Timestamp) -> Self {
        Self {
            shard: shard.clone(),
            failures: 1,
            cause,
            started,
            ended: None,
            losses: Losses::default(),
            returns: Some(Returns::default()),
            open_counts: Vec::new(),
        }
    }

    /// Returns a copy whose counts have ended, because the next process does not continue them.
    pub(crate) fn for_next_process(&self) -> Self {
        let mut copy = self.clone();
        for count in std::mem::take(&mut copy.open_counts) {
            copy.add_returns(count.returns().interrupted());
        }
        copy
    }

    fn add_returns(&mut self, more: Returns) {
        self.returns = self.returns.map(|sum| sum + more);
    }

    /// Returns the sum of all counts, unless the shard's module has listed nobody.
    fn returns(&self) -> Option<Returns> {
        let sum = self.open_counts.iter().fold(self.returns?, |sum, count| sum + count.returns());
        (sum.total() > 0).then_some(sum)
    }

    fn update(&mut self, has_failed: bool, mut added: Losses, now: Timestamp) {
        if has_failed {
            // The shard has only seemed to recover. Had it worked in between, this would be a new failure.
            self.ended.take_if(|ended| now.since(*ended) <= RETURN_TIMEOUT);
        } else {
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
        let has_lost_sessions = self.returns().is_some_and(|returns| returns.kept < returns.total());
        has_lost_sessions || self.losses.disconnected > 0 || self.losses.moved_rooms > 0
    }

    fn describe(&self, is_standalone: bool) -> String {
        let started = jiff::Timestamp::from_millisecond(self.started.0.cast_signed()).unwrap_or_default();
        let times = if self.failures > 1 { format!(" {} times, last", self.failures) } else { String::new() };
        let sum = if self.failures > 1 { "in total, " } else { "" };
        let duration = self.ended.map(|ended| format!(" for {} s", ended.since(self.started).as_secs().max(1)));

        format!(
            "the shard failed{times} at {} UTC{} ({}); {sum}{}",
            started.strftime("%H:%M:%S"),
            duration.unwrap_or_default(),
            self.cause,
            self.describe_losses(is_standalone)
        )
    }

    fn describe_losses(&self, is_standalone: bool) -> String {
        // In a cluster, any replica can move a room.
        let rooms = count(self.losses.moved_rooms, "room");
        let moved = if is_standalone { format!("{rooms} moved, and ") } else { String::new() };

        moved + &self.returns().map_or_else(|| self.describe_connections(is_standalone), Returns::describe)
    }

    /// Describes what this replica has seen by itself.
    fn describe_connections(&self, is_standalone: bool) -> String {
        let Losses { disconnected, resumed, rejoined, .. } = self.losses;
        let scope = if is_standalone { "" } else { " of this replica" };
        let text = format!("{}{scope} lost the connection", count(disconnected, "participant"));
        if disconnected == 0 {
            return text;
        }

        let [resumed, asked] = [resumed, rejoined].map(|number| number.min(disconnected));
        format!("{text} (resumed: {resumed}, asked to rejoin: {asked}, entered again: unknown)")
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

            incidents.observe(
                &shard,
                condition,
                Losses { disconnected, resumed, left: 0, rejoined, moved_rooms },
                None,
                now,
            );
            incidents.expire(|_| true, now);
            incidents.findings(true).map(|finding| finding.view.cause).collect::<String>()
        };

        at(0, false, [0; 4]);
        assert_eq!(at(10, true, [100, 0, 0, 0]), "", "a late start is no failure");

        at(59, true, [107, 0, 0, 0]);
        at(60, false, [107, 0, 0, 0]);
        at(66, false, [107, 0, 4, 2]);
        at(80, true, [107, 0, 4, 2]);

        let expected = "the shard failed at 00:01:00 UTC for 20 s (refused); 2 rooms moved, and 7 participants lost the \
                        connection (resumed: 1, asked to rejoin: 4, entered again: unknown)";
        assert_eq!(at(85, true, [110, 1, 4, 2]), expected);
        assert_eq!(at(3000, true, [200, 9, 9, 9]), expected);

        at(3099, true, [200, 9, 9, 9]);
        assert!(at(3100, false, [200, 9, 9, 9]).contains("failed 2 times, last at 00:51:40 UTC (refused); in total"));
        at(3101, true, [200, 9, 9, 9]);
        assert_eq!(at(6701, true, [200, 9, 9, 9]), "");
    }

    #[test]
    fn failure_lasts_until_the_shard_has_really_recovered() {
        let shard = ShardName::new("a").unwrap();
        let failed = || Condition::Failed("refused".into());
        let mut incidents = Incidents::default();

        for (seconds, condition) in
            [(0, Condition::Working), (1, failed()), (5, Condition::Other), (20, failed()), (61, Condition::Working)]
        {
            incidents.observe(&shard, condition, Losses::default(), None, Timestamp(seconds * 1000));
        }

        let cause: String = incidents.findings(false).map(|finding| finding.view.cause).collect();
        assert!(cause.starts_with("the shard failed at 00:00:01 UTC for 60 s"), "{cause}");
    }
}
