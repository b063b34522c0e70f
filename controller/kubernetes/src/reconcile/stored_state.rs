//! The state that the controller stores for a Jitsi or a standalone shard: the last valid spec, its default tag, and
//! the revisions of the Secrets and ConfigMaps that it refers to.
//!
//! The state is stored in a Secret and not in the status, because a weak password can be recovered from its checksum,
//! and because backups omit the status.

use std::collections::BTreeMap;

use controller_objects::{
    build::checksum,
    model::Owner,
    resources::{labels, references::Reference, secrets::opaque},
    validate::DependencyKind,
};
use k8s_openapi::{
    api::core::v1::{ConfigMap, Secret},
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use kube::{ResourceExt, api::ApiResource, core::GroupVersionKind};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    refusal::Subject,
    step::{Executor, Step},
};
use crate::{
    apply::{self, Error, LiveObjects, Target, Write, ownership},
    kube_client::reader::Reader,
    observe,
};

const KEY: &str = "state.json";
/// Number of stored references above which the references that the current spec does not use are dropped. Up to this
/// number they are kept, because the user can revert to an earlier spec while that spec's shards still run.
const MAX_REFERENCES: usize = 1000;

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct StoredState {
    pub(super) spec: Option<Value>,
    /// The tag of the Jitsi images, while the spec names none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) default_tag: Option<String>,
    /// The checksum of each reference's data, and the number of times that it has changed.
    references: BTreeMap<String, (String, i64)>,
    #[serde(skip)]
    live: LiveObjects,
}

fn component(owner: &Owner) -> String {
    format!("{}-state", owner.kind.to_lowercase())
}

fn name(owner: &Owner) -> String {
    format!("{}-{}", owner.name, component(owner))
}

impl StoredState {
    pub(super) async fn load(reader: &Reader, namespace: &str, owner: &Owner) -> Result<Self, Error> {
        let mut live = LiveObjects::default();
        live.look_for(reader, namespace, &[(GroupVersionKind::gvk("", "v1", "Secret"), name(owner))]).await?;
        live.retain_own(owner);

        // Ignore a Secret with another owner. It is the state of a deleted resource of the same name, and awaits
        // garbage collection.
        let secret = live.typed::<Secret>("Secret", &name(owner)).filter(|secret| {
            ownership::is_orphan(&secret.metadata) || secret.owner_references().iter().any(|one| one.uid == owner.uid)
        });
        let state = secret.and_then(|secret| serde_json::from_slice(&secret.data?.get(KEY)?.0).ok());
        Ok(Self { live, ..state.unwrap_or_default() })
    }

    /// Returns the step that writes the state if it has changed.
    pub(super) fn save(&self, namespace: &str, owner: &Owner) -> Step {
        let mut labels = labels::common(&owner.name, &component(owner));
        labels.insert(owner.label().to_owned(), owner.name.clone());
        let metadata = ObjectMeta {
            name: Some(name(owner)),
            namespace: Some(namespace.to_owned()),
            labels: Some(labels),
            owner_references: Some(vec![owner.weak_reference()]),
            ..ObjectMeta::default()
        };

        let common = |field| self.spec.as_ref().and_then(|spec| serde_json::from_value(spec[field].clone()).ok());
        let [labels, annotations] =
            ["commonLabels", "commonAnnotations"].map(|field| common(field).unwrap_or_default());
        let metadata = labels::with_defaults(metadata, &labels, &annotations);

        let secret = opaque(metadata, [(KEY, json!(self).to_string().as_str())]);
        Step::Apply(apply::changes(&self.live, &[&secret]))
    }

    /// Reads the referenced Secrets and ConfigMaps, and increments the revision of each reference whose data has
    /// changed. Returns the writes that remove the owner references of generated objects among them, so that those are
    /// not deleted with the Jitsi or shard that they were generated for.
    pub(super) async fn sync_references(
        &mut self,
        reader: &Reader,
        namespace: &str,
        references: &[Reference],
    ) -> Result<Vec<Write>, Error> {
        let mut releases = Vec::new();
        for keys in references.chunk_by(|one, next| (one.is_secret, &one.name) == (next.is_secret, &next.name)) {
            let (kind, resource) = if keys[0].is_secret {
                (DependencyKind::Secret, ApiResource::erase::<Secret>(&()))
            } else {
                (DependencyKind::ConfigMap, ApiResource::erase::<ConfigMap>(&()))
            };
            let found = observe::data(reader, namespace, kind, &keys[0].name).await?;
            if let Some((meta, _)) = &found {
                releases.extend(ownership::release(Target::new(resource, meta), meta));
            }

            for reference in keys {
                let current = found.as_ref().and_then(|(_, data)| match &reference.key {
                    Some(key) => data.get(key).map(checksum),
                    None => Some(checksum(data)),
                });
                let (known, revision) = self
                    .references
                    .entry(reference.to_string())
                    .or_insert_with(|| (current.clone().unwrap_or_default(), 0));

                // A missing object or key does not count as a change. A change would replace the pods, and the new pods
                // could not start without the data.
                if let Some(current) = current.filter(|current| current != known) {
                    *known = current;
                    *revision = revision.saturating_add(1);
                    if reader.is_fresh() {
                        tracing::info!(namespace, %reference, "a referenced object has changed");
                    }
                }
            }
        }

        if self.references.len() > MAX_REFERENCES {
            self.references.retain(|known, _| references.iter().any(|reference| reference.to_string() == *known));
        }
        Ok(releases)
    }

    /// Returns the revisions of those references that have ever changed.
    pub(super) fn revisions(&self, references: &[Reference]) -> BTreeMap<String, i64> {
        let known = references.iter().filter_map(|reference| self.references.get_key_value(&reference.to_string()));
        known
            .filter(|(_, (_, revision))| *revision > 0)
            .map(|(reference, (_, revision))| (reference.clone(), *revision))
            .collect()
    }
}

/// The writes that store a valid spec. They precede all others, because those may use the new revisions.
#[derive(Default)]
pub(super) struct StateUpdate {
    pub(super) releases: Vec<Write>,
    pub(super) save: Step,
}

impl StateUpdate {
    pub(super) fn has_writes(&self) -> bool {
        !self.releases.is_empty() || self.save.has_writes()
    }

    /// Returns whether the rest of the decision still holds. It does not after a release, because it could delete that
    /// object. Nor does it if the API server has begun or ceased to refuse the state, because the stored revisions stay
    /// in force during a refusal.
    pub(super) async fn send(self, executor: &mut Executor<'_>) -> Result<bool, Error> {
        if !self.releases.is_empty() {
            return executor.take(Step::sequence(self.releases)).await.map(|()| false);
        }
        let result = executor.take(self.save).await;

        let context = executor.context;
        let has_changed = context.state.refusals.record(executor.uid(), Subject::StoredState, &result, context.now());
        match result {
            Err(error) if error.obstacle().is_none() => Err(error),
            _ => Ok(!has_changed),
        }
    }
}
