//! Finds the Secrets and ConfigMaps that a pod reads only at startup. When one of them changes, an annotation in the
//! pod template changes too, so that the pod is replaced.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use k8s_openapi::api::core::v1::PodTemplateSpec;
use serde_json::{Value, json};

use super::object::checksum;
use crate::model::Component;

/// Name of the volume with the user accounts. Like the two volumes below, it is read at each use, so a change of its
/// contents needs no restart.
pub(crate) const ACCOUNTS_VOLUME: &str = "accounts";
pub const BUCKET_KEYS_VOLUME: &str = "roompin-bucket-keys";
pub(crate) const SHARD_KEY_VOLUME: &str = "roompin-shard-key";

/// A Secret or ConfigMap, or one of its keys.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reference {
    pub is_secret: bool,
    pub name: String,
    pub key: Option<String>,
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", if self.is_secret { "Secret" } else { "ConfigMap" }, self.name)?;
        self.key.iter().try_for_each(|key| write!(f, "/{key}"))
    }
}

/// Returns the Secrets and ConfigMaps in the template whose changes take effect only when the component's pods restart.
pub(crate) fn of(component: Component, template: &PodTemplateSpec) -> BTreeSet<Reference> {
    let mut found = BTreeSet::new();
    let Some(pod) = &template.spec else { return found };

    let containers = || pod.containers.iter().chain(pod.init_containers.iter().flatten());
    containers().for_each(|container| collect(&json!([container.env, container.env_from]), &mut found));

    for volume in pod.volumes.iter().flatten() {
        let mut mounts = containers().flat_map(|container| container.volume_mounts.iter().flatten());
        let is_updated_by_kubelet = !mounts.any(|mount| mount.name == volume.name && mount.sub_path.is_some());
        // Media routers reload their certificate while they run, and restarting them can interrupt calls.
        let is_read_again = component == Component::Media
            || [ACCOUNTS_VOLUME, BUCKET_KEYS_VOLUME, SHARD_KEY_VOLUME].contains(&volume.name.as_str());
        if !(is_updated_by_kubelet && is_read_again) {
            collect(&json!(volume), &mut found);
        }
    }

    found
}

/// Returns the Secrets and ConfigMaps that parts of a pod template refer to.
pub(crate) fn within(parts: &Value) -> BTreeSet<Reference> {
    let mut found = BTreeSet::new();
    collect(parts, &mut found);
    found
}

fn collect(value: &Value, found: &mut BTreeSet<Reference>) {
    value.as_array().into_iter().flatten().for_each(|item| collect(item, found));

    for (field, source) in value.as_object().into_iter().flatten() {
        let is_secret = match field.as_str() {
            "secret" | "secretRef" | "secretKeyRef" => true,
            "configMap" | "configMapRef" | "configMapKeyRef" => false,
            _ => {
                collect(source, found);
                continue;
            }
        };

        let Some(name) = source["name"].as_str().or(source["secretName"].as_str()) else { continue };
        let selectors = source["items"]
            .as_array()
            .filter(|items| !items.is_empty())
            .map_or(std::slice::from_ref(source), Vec::as_slice);

        found.extend(selectors.iter().map(|one| Reference {
            is_secret,
            name: name.to_owned(),
            key: one["key"].as_str().map(str::to_owned),
        }));
    }
}

/// Annotates the template with a checksum of the revisions of its Secrets and ConfigMaps. If none of them has ever
/// changed, no annotation is added, so that upgrading from a release without this annotation restarts no pods.
pub(crate) fn stamp(
    component: Component,
    mut template: PodTemplateSpec,
    revisions: &BTreeMap<String, i64>,
) -> PodTemplateSpec {
    if revisions.is_empty() {
        return template;
    }

    let own: Vec<_> =
        of(component, &template).iter().filter_map(|one| revisions.get_key_value(&one.to_string())).collect();
    if !own.is_empty() {
        let annotations = template.metadata.get_or_insert_default().annotations.get_or_insert_default();
        annotations.insert("apps.jit.si/references-checksum".to_owned(), checksum(&own));
    }
    template
}
