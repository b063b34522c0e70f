//! Counts the attempts of one subject, and decides whether it is failing.

use std::{ops::Add, time::Duration};

use router_core::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::attempt::{JoinFailure, Subject};

/// Consecutive failures that are conclusive if they point to the site. A test call with three participants is enough.
const MIN_SITE_FAILURES: u64 = 3;
/// Consecutive failures that are conclusive if clients may have caused them. If a fifth of all logins are wrong, such
/// a series occurs once in ten million.
const MIN_CLIENT_FAILURES: u64 = 10;
/// Rooms or addresses from which those failures must come, because one client can fail any number of times.
const MIN_PARTIES: u32 = 3;
/// Consecutive successes that end an intermittent fault. If a fifth of all attempts fail, 1 % of the gaps are that long.
const MIN_SUCCESSES: u64 = 20;
/// Time for which a success outweighs any number of failures that clients may have caused.
const SUCCESS_TTL: Duration = Duration::from_secs(60);
/// Time after the last failure at which a series is forgotten.
const FAILURE_TTL: Duration = Duration::from_secs(600);
/// Length of a counting period in milliseconds. An attempt is recent during its own period and the next one.
const PERIOD_MS: u64 = 300_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Counts {
    pub attempts: u64,
    pub failures: u64,
}

impl Add for Counts {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { attempts: self.attempts + other.attempts, failures: self.failures + other.failures }
    }
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub(super) struct Tally {
    last_success: Option<Timestamp>,
    series: Option<Series>,
    intermittent: Option<Intermittent>,
    /// The number of the period of the latest attempt.
    period: u64,
    /// The attempts of that period, and of the one before it.
    counts: [Counts; 2],
}

/// The failures since the last success.
#[derive(Clone, Debug, Deserialize, Serialize)]
struct Series {
    /// The latest failure that points to the site, or else the latest failure.
    failure: JoinFailure,
    last: Timestamp,
    count: u64,
    site_count: u64,
    /// One bit for each party, chosen by its hash.
    parties: u64,
}

/// The failures that point to the site, and have successes between them.
#[derive(Clone, Debug, Deserialize, Serialize)]
struct Intermittent {
    failures: Series,
    successes: u64,
    /// The successes since the last failure.
    latest_successes: u64,
    /// The number of times that failures have begun. A single outage that has ended is no intermittent fault.
    runs: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FailureSummary {
    pub failure: JoinFailure,
    /// The number of failures.
    pub count: u64,
    /// The number of successes since the first of them.
    pub successes: u64,
    /// Whether they show a fault of the site.
    pub is_conclusive: bool,
}

impl Series {
    fn new(failure: JoinFailure, now: Timestamp) -> Self {
        Self { failure, last: now, count: 0, site_count: 0, parties: 0 }
    }

    fn add(&mut self, count: u64, failure: JoinFailure, party: u64, now: Timestamp) {
        self.last = now;
        self.count += count;
        self.parties |= 1 << (party % u64::from(u64::BITS));

        if failure.points_to_site() {
            self.site_count += count;
        }
        if failure.points_to_site() || self.site_count == 0 {
            self.failure = failure;
        }
    }

    fn has_expired(&self, now: Timestamp) -> bool {
        now.since(self.last) >= FAILURE_TTL
    }
}

impl Tally {
    pub(super) fn succeed(&mut self, count: u64, now: Timestamp) {
        self.count(Counts { attempts: count, failures: 0 }, now);
        self.last_success = Some(now);
        self.series = None;

        if let Some(fault) = &mut self.intermittent {
            fault.successes += count;
            fault.latest_successes += count;
        }
        self.intermittent.take_if(|fault| fault.latest_successes >= MIN_SUCCESSES);
    }

    pub(super) fn fail(&mut self, count: u64, failure: JoinFailure, party: u64, now: Timestamp) {
        self.count(Counts { attempts: count, failures: count }, now);

        self.series.take_if(|series| series.has_expired(now));
        self.series.get_or_insert(Series::new(failure, now)).add(count, failure, party, now);
    }

    /// Remembers a failure beyond the next success. Call this in addition to [`Self::fail`].
    pub(super) fn remember(&mut self, failure: JoinFailure, party: u64, now: Timestamp) {
        self.intermittent.take_if(|fault| fault.failures.has_expired(now));

        let first = Intermittent { failures: Series::new(failure, now), successes: 0, latest_successes: 0, runs: 1 };
        let fault = self.intermittent.get_or_insert(first);
        fault.failures.add(1, failure, party, now);
        fault.runs += u64::from(std::mem::take(&mut fault.latest_successes) > 0);
    }

    pub(super) fn remove_explained(&mut self, is_explained: impl Fn(JoinFailure) -> bool) {
        self.series.take_if(|series| is_explained(series.failure));
        self.intermittent.take_if(|fault| is_explained(fault.failures.failure));
    }

    pub(super) fn summary(&self, now: Timestamp) -> Option<FailureSummary> {
        self.intermittent_summary(now).or_else(|| self.series_summary(now))
    }

    /// Returns whether the step has stopped working: it fails for more than one party, for a reason that lies in the
    /// site. Media sessions count as failed only after a long silence, so an earlier success means nothing there.
    pub(super) fn is_outage(&self, subject: Subject, now: Timestamp) -> bool {
        self.series.as_ref().is_some_and(|series| {
            let is_common = series.site_count >= MIN_SITE_FAILURES && series.parties.count_ones() > 1;
            let is_persistent = subject == Subject::Media || !self.has_just_worked(series.last);
            is_common && is_persistent && series.failure.prevents_meetings(subject) && !series.has_expired(now)
        })
    }

    fn has_just_worked(&self, at: Timestamp) -> bool {
        self.last_success.is_some_and(|time| at.since(time) < SUCCESS_TTL)
    }

    fn intermittent_summary(&self, now: Timestamp) -> Option<FailureSummary> {
        let Intermittent { failures, successes, runs, .. } = self.intermittent.as_ref()?;
        if failures.has_expired(now) || *runs < MIN_SITE_FAILURES || failures.parties.count_ones() < MIN_PARTIES {
            return None;
        }

        Some(FailureSummary {
            failure: failures.failure,
            count: failures.count,
            successes: *successes,
            is_conclusive: true,
        })
    }

    /// Returns the latest series of failures, unless a recent success outweighs it.
    fn series_summary(&self, now: Timestamp) -> Option<FailureSummary> {
        let series = self.series.as_ref().filter(|series| !series.has_expired(now))?;

        let is_widespread = series.count >= MIN_CLIENT_FAILURES && series.parties.count_ones() >= MIN_PARTIES;
        let is_conclusive =
            series.site_count >= MIN_SITE_FAILURES || is_widespread && !self.has_just_worked(series.last);
        if !is_conclusive && self.has_just_worked(now) {
            return None;
        }

        Some(FailureSummary { failure: series.failure, count: series.count, successes: 0, is_conclusive })
    }

    pub(super) fn recent(&self, now: Timestamp) -> Counts {
        let [current, previous] = self.counts_at(now);
        current + previous
    }

    fn count(&mut self, more: Counts, now: Timestamp) {
        let [current, previous] = self.counts_at(now);
        self.counts = [current + more, previous];
        self.period = now.0 / PERIOD_MS;
    }

    fn counts_at(&self, now: Timestamp) -> [Counts; 2] {
        match (now.0 / PERIOD_MS).saturating_sub(self.period) {
            0 => self.counts,
            1 => [Counts::default(), self.counts[0]],
            _ => Default::default(),
        }
    }
}
