//! Status reports of an instance, polled from its HTTP API or sent by its sidecar or webhook.
//!
//! The latest report is stored in the pod's annotation [`controller_api::REPORT`], so any replica can receive it and a
//! new leader can read it.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Status that an instance reported.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Report {
    /// Time of receipt, by the controller's clock.
    pub at: Option<Timestamp>,
    /// Load of a bridge or Jigasi instance: 0 to 1, or higher when overloaded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stress: Option<f64>,
    /// Number of local participants, excluding those relayed by other bridges.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoints: Option<u64>,
    /// Number of conferences.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conferences: Option<u64>,
    /// The `allocatedCPU` of an instance that reports no participants. It only ranks machines for removal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub allocated_cpu: Option<u64>,
    /// Whether drain mode is on. Jicofo then avoids the bridge for new conferences. Drain mode can be turned off again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drain: Option<bool>,
    /// Whether the instance will exit after its last participant leaves. This cannot be undone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub graceful_shutdown: Option<bool>,
    /// Whether the instance is exiting now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shutting_down: Option<bool>,
    /// Busy status of a recorder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub busy: Option<Busy>,
    /// Whether a busy recorder has a session with a conference. Only polls report this; webhooks and sidecars do not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session: Option<bool>,
    /// Whether the instance reports itself as healthy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub healthy: Option<bool>,
    /// Software version of the instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

impl Report {
    /// Returns whether the instance reports that it is unused: a recorder is not recording, or a bridge or Jigasi
    /// instance has no participants or calls.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        match self.busy {
            Some(busy) => busy != Busy::Busy,
            None => self.endpoints.or(self.conferences) == Some(0),
        }
    }

    /// Returns this report with a missing `session` taken from the previous report, if the busy status is unchanged.
    #[must_use]
    pub fn after(mut self, before: Option<&Self>) -> Self {
        let before = before.filter(|before| before.busy == self.busy);
        self.session = self.session.or(before.and_then(|before| before.session));
        self
    }
}

/// Busy status of a recorder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Busy {
    /// Available for a recording.
    Idle,
    /// Recording.
    Busy,
    /// Finished recording, and accepts no further requests.
    Expired,
}

/// Maximum size of a report in an annotation, in bytes.
pub const REPORT_LIMIT: usize = 2048;
