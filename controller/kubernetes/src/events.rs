//! Publishes the reconcilers' notifications (`Note`) as Kubernetes events. Failures are only logged, because no
//! decision depends on events.

use std::{sync::Arc, time::Duration};

use controller_plan::Note;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::{
    Client,
    runtime::events::{Event, EventType, Recorder, Reporter},
};

use crate::{kube_client::describe, lease::Leadership, metrics::Metrics};

/// Publisher of Kubernetes events.
#[derive(Clone)]
pub struct Events {
    recorder: Recorder,
    leadership: Leadership,
    metrics: Arc<Metrics>,
}

impl Events {
    /// Creates a publisher that reports as `roompin-controller`. `instance` is the name of this replica's pod.
    #[must_use]
    pub fn new(client: Client, instance: Option<String>, leadership: Leadership, metrics: Arc<Metrics>) -> Self {
        let reporter = Reporter { controller: "roompin-controller".to_owned(), instance };
        Self { recorder: Recorder::new(client, reporter), leadership, metrics }
    }

    /// Logs the notes and publishes each as an event on the object `about`.
    pub async fn publish(&self, about: &ObjectReference, notes: &[Note]) {
        for note in notes {
            let object = format!("{}/{}", about.kind.as_deref().unwrap_or(""), about.name.as_deref().unwrap_or(""));
            self.metrics.count_recording(note.reason);
            if note.warning {
                tracing::warn!(object, reason = note.reason, "{}", note.text);
                self.metrics.warned(note.reason);
            } else {
                tracing::info!(object, reason = note.reason, "{}", note.text);
            }

            let event = Event {
                type_: if note.warning { EventType::Warning } else { EventType::Normal },
                reason: note.reason.to_owned(),
                // The API server limits the length of a note.
                note: Some(note.text.chars().take(1000).collect()),
                // Events that differ only in their `note` field are merged into one series that shows the first note,
                // with a count such as "(x3)". Repeating the text in the `action` field keeps the events separate.
                action: note.text.chars().take(128).collect(),
                secondary: None,
            };

            let published = self.leadership.write(Duration::from_secs(5), self.recorder.publish(&event, about)).await;
            match published {
                Ok(Ok(())) => {}
                Ok(Err(error)) => {
                    tracing::warn!(error = describe(&error), reason = note.reason, "failed to publish event");
                }
                Err(error) => tracing::warn!(%error, reason = note.reason, "failed to publish event"),
            }
        }
    }
}
