//! State of one kind of health check for one shard.

use serde::{Deserialize, Serialize};

use super::{ProbeFailure, ProbeKind, Sign};
use crate::health::RiseFall;

/// Maximum length of a stored failure reason, in characters. Reasons contain text received from the network.
const MAX_REASON: usize = 200;

/// A health check's verdict, and its latest error.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Probe {
    /// Counts every failure.
    pub(super) check: RiseFall,
    /// Counts only the failures that a busy shard does not cause.
    outage: RiseFall,
    pub(super) error: String,
    /// These two are unused, but a rollback to 0.4.0 discards the results without them.
    lacks_path: bool,
    ignored_failures: u32,
}

impl Probe {
    pub(super) fn new((rise, fall): (u32, u32)) -> Self {
        Self {
            check: RiseFall::new(rise, fall),
            outage: RiseFall::new(rise, fall),
            error: String::new(),
            lacks_path: false,
            ignored_failures: 0,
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
        self.check.record(result.is_ok());
        self.outage.record(result.as_ref().err().is_none_or(|failure| failure.sign == Sign::Slow));
        if let Err(failure) = result {
            self.error = failure.why.chars().take(MAX_REASON).collect();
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
        self.check.verdict().is_some()
    }
}
