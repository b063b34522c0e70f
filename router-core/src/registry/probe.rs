//! State of one kind of health check for one shard.

use serde::{Deserialize, Serialize};

use super::{ProbeFailure, ProbeKind, Sign};
use crate::health::RiseFall;

/// Maximum length of a stored failure reason, in characters. Reasons contain text received from the network.
const MAX_REASON: usize = 200;
/// Number of consecutive failures on an optional path that has never succeeded, after which the shard is assumed not to
/// have that path. This takes about 20 s with the default health checks.
const MAX_INITIAL_FAILURES: u32 = 10;

/// A health check's verdict, and its latest error.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Probe {
    /// Counts every failure.
    pub(super) check: RiseFall,
    /// Counts only the failures that a busy shard does not cause.
    outage: RiseFall,
    pub(super) error: String,
    /// Whether the shard is assumed not to have the checked path.
    lacks_path: bool,
    /// Number of consecutive failures that were ignored because the optional path has never succeeded.
    ignored_failures: u32,
    /// The current failure, and the reason why it does not count.
    pub(super) ignored_failure: Option<String>,
}

impl Probe {
    pub(super) fn new((rise, fall): (u32, u32)) -> Self {
        Self {
            check: RiseFall::new(rise, fall),
            outage: RiseFall::new(rise, fall),
            error: String::new(),
            lacks_path: false,
            ignored_failures: 0,
            ignored_failure: None,
        }
    }

    /// Applies new thresholds to a health check. Returns `None` if the check is disabled.
    pub(super) fn with_counts(probe: Option<Self>, counts: Option<(u32, u32)>) -> Option<Self> {
        let (rise, fall) = counts?;
        Some(match probe {
            None => Self::new((rise, fall)),
            Some(mut probe) => {
                probe.check.set_counts(rise, fall);
                probe.outage.set_counts(rise, fall);
                probe
            }
        })
    }

    /// Records one result.
    pub(super) fn record(&mut self, result: Result<(), ProbeFailure>) {
        self.ignored_failure = None;
        if result.is_ok() {
            self.ignored_failures = 0;
        }

        self.check.record(result.is_ok());
        self.outage.record(result.as_ref().err().is_none_or(|failure| failure.sign == Sign::Slow));
        if let Err(failure) = result {
            self.error = truncate_reason(&failure.why);
        }
    }

    /// Returns whether the check keeps failing, for whatever reason.
    pub(super) fn is_failing(&self) -> bool {
        !self.check.is_up()
    }

    /// Returns whether the check keeps failing, and not just because the shard is slow.
    pub(super) fn is_down(&self) -> bool {
        !self.outage.is_up()
    }

    /// Returns the latest error, with the kind of the check.
    pub(super) fn describe(&self, kind: ProbeKind) -> String {
        format!("{} probe: {}", kind.as_str().to_uppercase(), self.error)
    }

    /// Returns whether there are enough results for this replica to vote.
    pub(super) fn has_verdict(&self) -> bool {
        self.lacks_path || self.check.verdict().is_some()
    }

    /// Handles a failed HTTP check of a path that the shard may lack. Returns whether the failure counts against the
    /// shard, which it does only if an earlier check has succeeded.
    ///
    /// While it is unknown whether the path exists, this replica does not vote, and replicas that have seen a success
    /// decide. A response that the path does not exist counts as a success: the shard may run a version without that
    /// path, and would otherwise stay down forever. Failures after such a response do count, because the response may
    /// have come from Prosody, in which case they show that Prosody has stopped responding.
    pub(super) fn optional_failure_counts(&mut self, failure: &ProbeFailure) -> bool {
        if failure.sign == Sign::NoPage {
            *self = Self::new(self.check.counts());
            self.check.record(true);
            return false;
        }

        let has_succeeded = self.check.verdict().is_some();
        if !has_succeeded {
            self.lacks_path |= self.ignored_failures >= MAX_INITIAL_FAILURES;
            self.ignored_failures = self.ignored_failures.saturating_add(1);
        }

        let (_, fall) = self.check.counts();
        if !has_succeeded && self.ignored_failures >= fall {
            let why = truncate_reason(&failure.why);
            self.ignored_failure =
                Some(format!("HTTP probe: {why}; ignored because it is optional and has never passed"));
        }
        has_succeeded
    }
}

/// Limits the length of a reason, which contains text received from the network.
fn truncate_reason(reason: &str) -> String {
    reason.chars().take(MAX_REASON).collect()
}
