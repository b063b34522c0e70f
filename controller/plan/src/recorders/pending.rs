//! Tracks the recorders that have not yet reported the outcome of their recording, to detect a pod that disappears
//! before its recording is stored.

use std::collections::BTreeMap;

use super::{Recorder, RecorderState};
use crate::{Note, report::Busy};

/// Returns the recorders whose outcome is still pending, as a map from pod UID to name, and the events to publish.
/// `before` is the map from the previous call. The events cover only pods that the controller did not delete, because
/// the controller publishes an event for its own deletions when it makes them.
#[must_use]
pub fn track(
    before: &BTreeMap<String, String>,
    recorders: &[Recorder],
    states: &[RecorderState],
) -> (BTreeMap<String, String>, Vec<Note>) {
    let gone = before.iter().filter(|(uid, _)| recorders.iter().all(|recorder| recorder.uid != **uid));
    let lost = |name| {
        Note::warning(
            "RecordingLost",
            format!("Recorder {name} is gone, and did not report that its recording was stored."),
        )
    };
    let mut notes: Vec<_> = gone.map(|(_, name)| lost(name)).collect();

    let mut pending = BTreeMap::new();
    for (recorder, state) in recorders.iter().zip(states) {
        let was_pending = before.contains_key(&recorder.uid);
        let is_pending = match (&recorder.outcome, &recorder.response) {
            _ if !recorder.deleting => {
                matches!(state, RecorderState::Busy | RecorderState::Waiting | RecorderState::Crashed)
            }
            (Some(outcome), _) => {
                if was_pending {
                    notes.extend(outcome.event(&recorder.name));
                }
                false
            }
            (None, Some(response)) if response.busy == Some(Busy::Expired) && !recorder.reports_outcome => false,
            // A recording can start just as its pod is deleted.
            (None, response) => was_pending || response.as_ref().is_some_and(|response| response.session == Some(true)),
        };

        if is_pending {
            pending.insert(recorder.uid.clone(), recorder.name.clone());
        }
    }

    (pending, notes)
}
