//! Names, labels and owner references of built objects.

use std::collections::BTreeMap;

use controller_api::{JITSI_LABEL, SHARD_LABEL};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};

use super::object::Object;
use crate::model::{Component, JitsiModel, ShardModel};

/// Returns the name of a component's objects in a shard or Jitsi, such as `meet-0-prosody`.
pub fn name(prefix: &str, component: Component) -> String {
    format!("{prefix}-{}", component.as_str())
}

pub(crate) type Labels = BTreeMap<String, String>;

fn labels<const N: usize>(pairs: [(&str, &str); N]) -> Labels {
    pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

pub fn common(instance: &str, component: &str) -> Labels {
    labels([
        ("app.kubernetes.io/name", "jitsi"),
        ("app.kubernetes.io/instance", instance),
        ("app.kubernetes.io/component", component),
        ("app.kubernetes.io/managed-by", "roompin-controller"),
        ("app.kubernetes.io/part-of", "jitsi"),
    ])
}

/// Returns the labels of an object that belongs to a shard.
pub(crate) fn of_shard(model: &ShardModel, component: &str) -> Labels {
    let mut all = common(&model.name, component);
    all.insert(SHARD_LABEL.to_owned(), model.name.clone());
    if let Some(jitsi) = &model.jitsi {
        all.insert(JITSI_LABEL.to_owned(), jitsi.clone());
    }
    all
}

/// Returns the labels of an object that belongs to the Jitsi itself.
pub(crate) fn of_jitsi(model: &JitsiModel, component: &str) -> Labels {
    let mut all = common(&model.name, component);
    all.insert(JITSI_LABEL.to_owned(), model.name.clone());
    all
}

/// Returns the labels that select a component's pods in a shard. They are minimal, because selectors are immutable.
pub(crate) fn shard_pods(model: &ShardModel, component: Component) -> Labels {
    labels([(SHARD_LABEL, &model.name), ("app.kubernetes.io/component", component.as_str())])
}

/// Returns the labels that select a component's pods in a whole Jitsi.
pub(crate) fn jitsi_pods(model: &JitsiModel, component: Component) -> Labels {
    labels([(JITSI_LABEL, &model.name), ("app.kubernetes.io/component", component.as_str())])
}

/// Returns the labels that select a component's pods in every shard of the Jitsi, or in this shard if it has no Jitsi.
pub(crate) fn pods_in_all_shards(model: &ShardModel, component: Component) -> Labels {
    match &model.jitsi {
        Some(jitsi) => labels([(JITSI_LABEL, jitsi), ("app.kubernetes.io/component", component.as_str())]),
        None => shard_pods(model, component),
    }
}

/// The labels that select one component's pods, and the metadata for an object that targets those pods.
pub(crate) struct Target {
    pub(crate) metadata: ObjectMeta,
    pub(crate) pods: Labels,
}

impl Target {
    pub(crate) fn in_shard(model: &ShardModel, component: Component) -> Self {
        let metadata = shard_meta(model, name(&model.name, component), component.as_str());
        Self { metadata, pods: shard_pods(model, component) }
    }

    pub(crate) fn in_jitsi(model: &JitsiModel, component: Component) -> Self {
        let metadata = jitsi_meta(model, name(&model.name, component), component.as_str());
        Self { metadata, pods: jitsi_pods(model, component) }
    }
}

/// Returns the selector of all pods of a Jitsi, for the status of the scale subresource.
pub fn jitsi_selector(jitsi: &str) -> String {
    format!("{JITSI_LABEL}={jitsi},app.kubernetes.io/part-of=jitsi")
}

/// Returns the selector of all objects that the controller creates.
pub fn controller_selector() -> String {
    "app.kubernetes.io/managed-by=roompin-controller".to_owned()
}

pub(crate) fn selector(labels: Labels) -> LabelSelector {
    LabelSelector { match_labels: Some(labels), match_expressions: None }
}

/// Returns the metadata with further labels and annotations. Existing entries take precedence.
pub fn with_defaults(mut meta: ObjectMeta, labels: &Labels, annotations: &Labels) -> ObjectMeta {
    for (entries, defaults) in [(&mut meta.labels, labels), (&mut meta.annotations, annotations)] {
        for (key, value) in defaults {
            entries.get_or_insert_default().entry(key.clone()).or_insert_with(|| value.clone());
        }
    }
    meta
}

pub(crate) fn shard_meta(model: &ShardModel, name: String, component: &str) -> ObjectMeta {
    let meta = ObjectMeta {
        name: Some(name),
        namespace: Some(model.namespace.clone()),
        labels: Some(of_shard(model, component)),
        owner_references: Some(vec![model.owner.reference()]),
        ..Default::default()
    };
    with_defaults(meta, &model.common_labels, &model.common_annotations)
}

pub(crate) fn jitsi_meta(model: &JitsiModel, name: String, component: &str) -> ObjectMeta {
    let meta = ObjectMeta {
        name: Some(name),
        namespace: Some(model.namespace.clone()),
        labels: Some(of_jitsi(model, component)),
        owner_references: Some(vec![model.owner.reference()]),
        ..Default::default()
    };
    with_defaults(meta, &model.sample.common_labels, &model.sample.common_annotations)
}

/// Adds `commonLabels` and `commonAnnotations` to an object again, because a component that sets its own annotations
/// may have overwritten them. The object's existing entries take precedence.
pub(crate) fn with_common(model: &ShardModel, mut object: Object) -> Object {
    *object.meta_mut() =
        with_defaults(std::mem::take(object.meta_mut()), &model.common_labels, &model.common_annotations);
    object
}
