//! Shows what the controller would do about a manifest, and changes nothing.
//!
//! A [`Reader`] *assumes* the changed objects, and the three reconcilers observe and decide as they always do. Their
//! decisions are described instead of being applied. No pod is polled, so the load comes from the shards' status.

pub(crate) mod capacity;
pub(crate) mod effects;
pub(crate) mod fields;
mod manifest;
mod merge;
mod settings;

use std::sync::Arc;

use controller_api::Jitsi;
use controller_objects::validate::Defaults;
use jiff::Timestamp;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, ListParams, ObjectMeta},
};
use serde_json::{Value, json};
use tokio::sync::watch;

pub use self::manifest::Manifest;
use crate::{
    apply,
    clients::HttpPodClient,
    events::Events,
    kube_client::reader::{Freshness, Reader},
    lease::{Leadership, State},
    metrics::Metrics,
    reconcile::{self, Context, LeaderState},
};

/// The reason why there is no preview.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The input is invalid, or the API server or the controller would reject it.
    #[error("{0}")]
    Invalid(String),
    /// The cluster cannot be read.
    #[error("{0}")]
    Unavailable(String),
}

impl From<apply::Error> for Error {
    fn from(error: apply::Error) -> Self {
        match error.answer() {
            Some(status) if matches!(status.code, 400 | 413 | 422) => Self::Invalid(status.message.clone()),
            _ => Self::Unavailable(error.to_string()),
        }
    }
}

impl From<reconcile::Error> for Error {
    fn from(error: reconcile::Error) -> Self {
        Self::Unavailable(error.to_string())
    }
}

/// Returns the preview of each Jitsi in the manifest as text. A manifest without a Jitsi can still affect those that
/// exist in its namespace.
///
/// # Errors
/// Fails if a Jitsi would be invalid, or if the cluster cannot be read.
pub async fn run(client: &Client, manifest: &Manifest) -> Result<String, Error> {
    let mut targets: Vec<_> = manifest.of_kind("Jitsi").map(|jitsi| (jitsi.clone(), Some(jitsi))).collect();
    if targets.is_empty() {
        targets.extend(existing(client, manifest.namespace()).await?.into_iter().map(|jitsi| (jitsi, None)));
    }
    if targets.is_empty() {
        let namespace = manifest.namespace();
        return Err(Error::Invalid(format!("neither the input nor the namespace {namespace} has a Jitsi")));
    }

    let mut previews = Vec::new();
    for (jitsi, new) in targets {
        let name = jitsi["metadata"]["name"].as_str().unwrap_or_default();
        let preview = preview(client, manifest, (manifest.namespace_of(&jitsi), name), new);
        let lines = Box::pin(preview).await?;
        previews.push(lines.iter().map(|line| common::text::printable(line) + "\n").collect::<String>());
    }
    Ok(previews.join("\n"))
}

async fn preview(
    client: &Client,
    manifest: &Manifest,
    (namespace, name): (&str, &str),
    new: Option<&Value>,
) -> Result<Vec<String>, Error> {
    let live = existing(client, namespace).await?.into_iter().find(|jitsi| jitsi["metadata"]["name"] == name);
    let controller = settings::find(client, manifest, namespace).await;
    let mut notes = controller.notes;
    let mut changes = controller.changes;

    let reader = Reader::new(client.clone(), Arc::default(), Freshness::AllFresh);
    if let Some(new) = new {
        let stored = merge::jitsi(client, namespace, live.as_ref(), new, &mut notes).await?;
        let changed = live.iter().flat_map(|live| fields::changed(&live["spec"], &stored["spec"]));
        changes.splice(0..0, changed.map(|field| field.name));
        reader.assume("jitsis", stored);
    }
    changes.extend(merge::assume_data(&reader, manifest, namespace).await?);

    let meta = ObjectMeta { name: Some(name.to_owned()), namespace: Some(namespace.to_owned()), ..Default::default() };
    let context = context(client, controller.defaults);
    let outlook = Box::pin(reconcile::preview_jitsi(&context, &reader, &meta)).await?;

    let summary = match &live {
        None => "is new".to_owned(),
        Some(_) if changes.is_empty() => "has no changes".to_owned(),
        Some(_) => format!("has changes in {}", fields::list(&changes)),
    };
    let mut lines = vec![format!("Jitsi {namespace}/{name} {summary}."), String::new()];
    lines.extend(outlook.lines);
    if outlook.stages.iter().any(capacity::Demand::has_new_pods) {
        lines.extend(capacity::report(&outlook.stages, &capacity::Cluster::read(client, namespace).await?));
    }

    notes.extend(outlook.notes);
    lines.extend((!notes.is_empty()).then(String::new));
    lines.extend(notes.iter().map(|note| format!("Note: {note}")));
    Ok(lines)
}

async fn existing(client: &Client, namespace: &str) -> Result<Vec<Value>, Error> {
    match apply::read("list jitsis", jitsis(client, namespace).list(&ListParams::default())).await {
        Err(error) if error.answer().is_some_and(|status| status.code == 404) => {
            Err(Error::Unavailable("the cluster has no CRD for Jitsis; install the CRDs first".to_owned()))
        }
        list => Ok(list?.iter().map(|jitsi| json!(jitsi)).collect()),
    }
}

fn jitsis(client: &Client, namespace: &str) -> Api<DynamicObject> {
    Api::namespaced_with(client.clone(), namespace, &ApiResource::erase::<Jitsi>(&()))
}

/// Returns the context of a replica that never becomes the leader, and so cannot write.
fn context(client: &Client, defaults: Defaults) -> Context {
    let leadership = Leadership::new(watch::channel(State::Following { holder: None }).1);
    let metrics = Arc::new(Metrics::new());
    Context {
        client: client.clone(),
        events: Events::new(client.clone(), None, leadership.clone(), metrics.clone()),
        leadership,
        pod_client: Box::new(HttpPodClient::offline()),
        metrics,
        defaults,
        clock: Box::new(Timestamp::now),
        failures: std::sync::Mutex::default(),
        state: LeaderState::default(),
    }
}
