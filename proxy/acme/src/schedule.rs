//! Decides when to order a certificate, without I/O, clocks or randomness. All times are in Unix seconds.
//!
//! Each stage of an order is recorded as failed before it starts, and corrected afterwards. The caller stores the
//! history before each stage, so that even a process that crashes in every order stays within the rate limits.

#[cfg(test)]
mod tests;

use std::ops::Range;

use serde::{Deserialize, Serialize};

const MINUTE: i64 = 60;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
const WEEK: i64 = 7 * DAY;

/// Let's Encrypt allows this many failed validations per hour, and this many identical certificates per week.
const RATE_LIMIT: usize = 5;
/// Replaces `RATE_LIMIT` for a staging authority. Let's Encrypt's actual staging limits are even higher.
const STAGING_RATE_LIMIT: usize = 50;
/// Added to each limit's period, because the authority counts an event some time after the stage has started.
const STAGE_MARGIN: i64 = 15 * MINUTE;

/// The certificate to order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Subject {
    pub(super) directory: String,
    /// The domain names, sorted and unique. There is exactly one, except in files written by earlier releases.
    pub(super) domains: Vec<String>,
}

impl Subject {
    pub(super) fn new(directory: &str, domains: &[String]) -> Self {
        let mut domains = domains.to_vec();
        domains.sort_unstable();
        domains.dedup();
        Self { directory: directory.to_owned(), domains }
    }

    /// Returns the domain name, or a comma-separated list if there are several.
    pub(super) fn name(&self) -> String {
        self.domains.join(",")
    }

    /// Returns whether the authority is a staging environment, whose certificates browsers do not trust.
    pub(super) fn is_staging(&self) -> bool {
        self.directory.contains("staging")
    }
}

/// A stage of an order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Stage {
    /// Registering the account and creating the order.
    #[default]
    Request,
    /// The authority fetches the challenges.
    Validation,
    /// The authority issues the certificate.
    Issuance,
}

impl Stage {
    /// Returns the back-off delay after this many consecutive failures of the stage. The delay is longer for stages
    /// whose failures count against a rate limit.
    fn delay(self, failures: u32) -> i64 {
        let (first, factor, max): (i64, i64, i64) = match self {
            Self::Request => (5, 2, HOUR),
            Self::Validation => (5 * MINUTE, 2, 6 * HOUR),
            Self::Issuance => (15 * MINUTE, 4, 2 * DAY),
        };
        first.saturating_mul(factor.saturating_pow(failures.saturating_sub(1))).min(max)
    }
}

/// A restriction by the authority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Limit {
    FailedValidations,
    IdenticalCertificates,
    RetryAfter,
}

impl Limit {
    /// Returns the longest time for which an event counts against this limit.
    fn period(self) -> i64 {
        STAGE_MARGIN + if self == Self::FailedValidations { HOUR } else { WEEK }
    }
}

/// An event that counts against a limit until a given time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Charge {
    limit: Limit,
    subject: Subject,
    until: i64,
}

/// The consecutive failures for one subject.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Backoff {
    subject: Subject,
    /// The stage that the last order reached.
    stage: Stage,
    /// Consecutive failures of each stage.
    failures: [u32; 3],
    until: i64,
    error: Option<String>,
}

impl Backoff {
    fn delay(&self) -> i64 {
        self.stage.delay(self.failures[self.stage as usize])
    }
}

/// The past orders that restrict the next one. This is the format of `history.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct History {
    charges: Vec<Charge>,
    /// The back-off state of the most recently ordered subject. `other_backoffs` holds that of the other subjects.
    backoff: Option<Backoff>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    other_backoffs: Vec<Backoff>,
}

impl History {
    /// Returns the earliest time for an order.
    pub(super) fn earliest_order(&self, subject: &Subject, replicas: usize) -> i64 {
        self.limited_until(subject, replicas).max(self.backoff_for(subject).map_or(0, |backoff| backoff.until))
    }

    /// Returns the time until which the authority's limits forbid an order, even after a reload. The replicas share one
    /// account, so each uses its share of the limits.
    pub(super) fn limited_until(&self, subject: &Subject, replicas: usize) -> i64 {
        let total = if subject.is_staging() { STAGING_RATE_LIMIT } else { RATE_LIMIT };
        let share = (total / replicas.max(1)).max(1);

        let below = |limit: Limit, allowed: usize| {
            // The authority counts failed validations per domain, so they also apply to an overlapping set of domains.
            let applies = |other: &Subject| match limit {
                Limit::FailedValidations => {
                    other.directory == subject.directory && other.domains.iter().any(|it| subject.domains.contains(it))
                }
                Limit::IdenticalCertificates | Limit::RetryAfter => other == subject,
            };

            let charges = self.charges.iter().filter(|charge| charge.limit == limit && applies(&charge.subject));
            let mut ends: Vec<_> = charges.map(|charge| charge.until).collect();
            ends.sort_unstable();
            ends.into_iter().nth_back(allowed - 1).unwrap_or(0)
        };

        below(Limit::FailedValidations, share)
            .max(below(Limit::IdenticalCertificates, share))
            .max(below(Limit::RetryAfter, 1))
    }

    /// Returns the error of the subject's last order, if it failed.
    pub(super) fn error(&self, subject: &Subject) -> Option<&str> {
        self.backoff_for(subject)?.error.as_deref()
    }

    fn backoff_for(&self, subject: &Subject) -> Option<&Backoff> {
        self.backoff.iter().chain(&self.other_backoffs).find(|backoff| backoff.subject == *subject)
    }

    /// Forgets the failures of subjects that are no longer configured.
    pub(super) fn retain(&mut self, subjects: &[Subject]) {
        self.other_backoffs.retain(|backoff| subjects.contains(&backoff.subject));
    }

    /// Removes charges that have expired. Also shortens the charges and back-off delays that end implausibly late,
    /// because they were recorded while the wall clock was far ahead.
    pub(super) fn expire(&mut self, now: i64) {
        self.charges.retain(|charge| charge.until > now);
        for charge in &mut self.charges {
            charge.until = charge.until.min(now + charge.limit.period());
        }
        for backoff in self.backoff.iter_mut().chain(&mut self.other_backoffs) {
            backoff.until = backoff.until.min(now + 2 * backoff.delay());
        }
    }

    /// Ends the back-off delay, because the operator may have corrected the cause. The authority's limits still apply.
    pub(super) fn skip_backoff(&mut self) {
        for backoff in self.backoff.iter_mut().chain(&mut self.other_backoffs) {
            backoff.until = 0;
        }
    }

    /// Records the start of a stage as if the stage had failed.
    pub(super) fn begin(&mut self, subject: &Subject, stage: Stage, now: i64) {
        let fresh = || Backoff { subject: subject.clone(), stage, failures: [0; 3], until: 0, error: None };
        let mut backoff = self.backoff_for(subject).cloned().unwrap_or_else(fresh);
        self.other_backoffs.extend(self.backoff.take());
        self.other_backoffs.retain(|other| other.subject != *subject);

        backoff.stage = stage;
        backoff.failures[stage as usize] = backoff.failures[stage as usize].saturating_add(1);
        backoff.until = now + backoff.delay();
        self.backoff = Some(backoff);

        let limit = match stage {
            Stage::Request => return,
            Stage::Validation => Limit::FailedValidations,
            Stage::Issuance => Limit::IdenticalCertificates,
        };
        self.charges.push(Charge { limit, subject: subject.clone(), until: now + limit.period() });
    }

    /// Records that the current stage does not count against a limit: the validation has not failed, or no certificate
    /// was issued.
    pub(super) fn refund(&mut self) {
        if let Some(backoff) = self.backoff.as_mut().filter(|backoff| backoff.stage != Stage::Request) {
            backoff.failures[backoff.stage as usize] = 0;
            backoff.stage = Stage::Request;
            self.charges.pop();
        }
    }

    /// Records that the order has failed. `random` lengthens the back-off delay by up to a quarter, so that replicas do
    /// not retry at the same time.
    pub(super) fn fail(&mut self, error: String, retry_after: Option<i64>, now: i64, random: u32) {
        let Some(backoff) = &mut self.backoff else { return };
        backoff.until = now + backoff.delay() + i64::from(random) % (backoff.delay() / 4 + 1);
        backoff.error = Some(error);
        if backoff.stage != Stage::Request {
            backoff.failures[Stage::Request as usize] = 0;
        }

        if let Some(until) = retry_after {
            self.charges.push(Charge { limit: Limit::RetryAfter, subject: backoff.subject.clone(), until });
        }
        self.expire(now);
    }

    /// Records that the order has produced a usable certificate. The certificate counts against the weekly limit only
    /// until `renew_at`, because an authority that issues one-day certificates cannot limit them to five a week.
    pub(super) fn succeed(&mut self, renew_at: i64) {
        self.backoff = None;
        if let Some(charge) = self.charges.last_mut() {
            charge.until = charge.until.min(renew_at);
        }
    }

    /// Records that the authority suggests a renewal at `renew_at` for the certificate obtained at `received`. That
    /// certificate and earlier ones stop counting against the rate limit at `renew_at`, so that the limit does not
    /// delay the replacement of a revoked certificate.
    pub(super) fn reschedule(&mut self, subject: &Subject, received: i64, renew_at: i64) {
        let limit = Limit::IdenticalCertificates;
        for charge in &mut self.charges {
            if charge.limit == limit && charge.subject == *subject && charge.until <= received + limit.period() {
                charge.until = charge.until.min(renew_at);
            }
        }
    }
}

/// Returns a random renewal time in the authority's suggested `window`. The time is moved earlier if necessary, so that
/// a quarter of the lifetime (`start` to `end`) remains for retries.
pub(super) fn suggested_time(start: i64, end: i64, window: Range<i64>, random: u32) -> i64 {
    (window.start + i64::from(random) % (window.end - window.start).max(1)).min(end - (end - start) / 4)
}

/// Returns the time of the next request for renewal information (RFC 9773 §4.3).
pub(super) fn next_check(retry_after: Option<i64>, now: i64) -> i64 {
    retry_after.map_or(now + 6 * HOUR, |time| time.clamp(now + MINUTE, now + DAY))
}

/// Returns the time to renew a certificate: when a third of its lifetime is left, or up to 3% of the lifetime earlier.
pub(super) fn renewal_time(start: i64, end: i64, random: u32) -> i64 {
    let lifetime = (end - start).max(0);
    (end - lifetime / 3 - i64::from(random) % (lifetime * 3 / 100 + 1)).max(start + 1)
}
