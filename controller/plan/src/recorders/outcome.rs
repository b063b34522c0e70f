//! Accounts for the end of every recording.
//!
//! Jibri's status is the same after a stored recording as after a failure, so a script in the pod reports the outcome.

use serde::{Deserialize, Serialize};

use crate::Note;

/// Outcome of a recorder's session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionOutcome {
    /// What became of the recording.
    pub result: SessionResult,
    /// The error that ended the session, or an empty string.
    #[serde(default)]
    pub cause: String,
}

/// What became of a recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum SessionResult {
    /// The recording was uploaded, or accepted by a custom script.
    Stored,
    /// An error ended the recording, and the part before the error was stored.
    Incomplete,
    /// The files were removed before they were stored, normally by an operator who has copied them.
    Removed,
    /// The session failed and left no recording.
    Failed,
    /// The session had no file for the finalize script, as with a live stream.
    Ended,
}

impl SessionOutcome {
    /// Returns the event that reports the outcome for the recorder `name`.
    #[must_use]
    pub fn event(&self, name: &str) -> Option<Note> {
        let cause = if self.cause.is_empty() { "its log shows no error" } else { &self.cause };
        Some(match self.result {
            SessionResult::Stored => Note::normal("RecordingStored", format!("The recording of {name} is stored.")),
            SessionResult::Incomplete => Note::warning(
                "RecordingIncomplete",
                format!("The recording of {name} ended early ({cause}). The recorded part is stored."),
            ),
            SessionResult::Removed => {
                Note::normal("RecordingRemoved", format!("The recording of {name} was removed from its pod."))
            }
            SessionResult::Failed => {
                Note::warning("RecordingFailed", format!("Recorder {name} ended without a recording: {cause}."))
            }
            SessionResult::Ended => return None,
        })
    }
}
