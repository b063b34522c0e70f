//! The audit log of groups and instances: its entries, and the responses that list them.

mod response;
#[cfg(test)]
mod tests;

use controller_plan::scaling::{Change, ScaleCause};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub(crate) use self::response::{group_audit, instance_records};

/// Maximum number of items per group.
pub const LIMIT: usize = 200;
/// Maximum length of an item's reason, in characters.
const MAX_REASON_CHARS: usize = 160;

/// An audit entry with its timestamp.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Item {
    /// Time of the event.
    pub at: Timestamp,
    /// The event.
    #[serde(flatten)]
    pub entry: Entry,
}

/// An event in the audit log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "what", rename_all = "kebab-case")]
pub enum Entry {
    /// The desired instance count changed.
    Scaled {
        /// Cause of the change: `up`, `down`, `schedule`, `word` (an operator's override) or `bounds`.
        by: String,
        /// Number of instances at the time of the change.
        count: i32,
        /// Previous desired count.
        from: i32,
        /// New desired count.
        to: i32,
        /// Metric value of each evaluation period, newest first.
        #[serde(default)]
        periods: Vec<Option<f64>>,
        /// Human-readable reason.
        #[serde(default)]
        why: String,
    },
    /// Instances were created.
    Launched {
        /// Names of the instances.
        instances: Vec<String>,
        /// Number of instances before the change.
        count: i32,
        /// Desired number of instances.
        desired: i32,
    },
    /// Instances were selected for removal: they are draining or received a shutdown request.
    Retired {
        /// Names of the instances.
        instances: Vec<String>,
        /// Number of instances before the change.
        count: i32,
        /// Desired number of instances.
        desired: i32,
    },
    /// Instances terminated and were deleted.
    Ended {
        /// Names of the instances.
        instances: Vec<String>,
    },
    /// Instances received a request to reconfigure themselves.
    ReconfigureAsked {
        /// Names of the instances.
        instances: Vec<String>,
    },
    /// An instance finished reconfiguring.
    Reconfigured {
        /// Name of the instance.
        instances: Vec<String>,
    },
}

impl Entry {
    /// Creates the entry for a change of the desired count.
    #[must_use]
    pub fn from_count_change(change: &Change, count: i32, why: &str) -> Self {
        let by = match change.by {
            ScaleCause::Up => "up",
            ScaleCause::Down => "down",
            ScaleCause::Schedule => "schedule",
            ScaleCause::Override => "word",
            ScaleCause::Bounds => "bounds",
        };

        Self::Scaled {
            by: by.to_owned(),
            count,
            from: change.from,
            to: change.to,
            periods: change.periods.clone(),
            why: why.chars().take(MAX_REASON_CHARS).collect(),
        }
    }

    /// Returns the names of the instances that the entry refers to.
    #[must_use]
    pub fn instances(&self) -> &[String] {
        match self {
            Self::Scaled { .. } => &[],
            Self::Launched { instances, .. }
            | Self::Retired { instances, .. }
            | Self::Ended { instances }
            | Self::ReconfigureAsked { instances }
            | Self::Reconfigured { instances } => instances,
        }
    }
}
