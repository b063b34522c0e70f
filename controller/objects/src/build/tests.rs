//! Tests of whole builds, and helpers that the components' tests share.

mod checksums;
mod declarations;
mod escaping;
mod examples;
mod java;
mod overlay;
mod properties;
mod references;
mod released;
mod rules;
mod sample;
pub(crate) mod shell;
mod variables;

use std::collections::{BTreeMap, BTreeSet};

use controller_api::{GroupKind, Jitsi, JitsiShard, JitsiShardSpec, ShardState};
use rand::{SeedableRng, rngs::StdRng};
use serde_json::{Value, json};

pub(crate) use self::properties::assert_valid;
use super::*;
use crate::{
    contains::contains,
    model::{JitsiModel, ShardModel},
    validate::{self, Defaults},
};

pub(crate) const ALL_KINDS: Kinds = Kinds { pod_monitor: true, http_route: true };

pub(crate) fn jitsi_resource(text: &str) -> Jitsi {
    serde_saphyr::from_str(text).unwrap()
}

pub(crate) fn sample() -> Jitsi {
    jitsi_resource(include_str!("../../../tests/data/sample.yaml"))
}

pub(crate) fn maximal() -> Jitsi {
    jitsi_resource(include_str!("../../../tests/data/maximal.yaml"))
}

fn visitors() -> Jitsi {
    jitsi_resource(include_str!("../../../tests/data/visitors.yaml"))
}

/// Returns a Jitsi with this spec. Its domain defaults to `m.org`.
pub(crate) fn from_spec(spec: &Value) -> Jitsi {
    let mut spec = spec.clone();
    if spec.get("domain").is_none() {
        spec["domain"] = json!("m.org");
    }

    serde_json::from_value(json!({
        "apiVersion": "apps.jit.si/v1alpha1", "kind": "Jitsi",
        "metadata": { "name": "meet", "namespace": "video", "uid": "1" }, "spec": spec,
    }))
    .unwrap()
}

pub(crate) fn jitsi_model(jitsi: &Jitsi) -> JitsiModel {
    validate::jitsi(jitsi, &Defaults::default(), None).unwrap()
}

/// Returns the model of a Jitsi's first shard, derived in the same way as in the controller.
pub(crate) fn shard_model(jitsi: &Jitsi) -> ShardModel {
    let parent = jitsi_model(jitsi);
    named_shard(&parent.shard_name(0), parent.shard_spec(parent.region(0)), Some(&parent))
}

pub(crate) fn named_shard(name: &str, spec: JitsiShardSpec, parent: Option<&JitsiModel>) -> ShardModel {
    let mut shard = JitsiShard::new(name, spec);
    shard.metadata.namespace = Some(parent.map_or("default", |parent| &parent.namespace).to_owned());
    shard.metadata.uid = Some("7".to_owned());
    shard.metadata.labels =
        parent.map(|parent| BTreeMap::from([("apps.jit.si/jitsi".to_owned(), parent.name.clone())]));
    validate::shard(&shard, &Defaults::default(), None).unwrap()
}

pub(crate) fn secrets() -> Secrets {
    Secrets::generate(&mut StdRng::seed_from_u64(1))
}

pub(crate) fn jitsi_secrets() -> JitsiSecrets {
    JitsiSecrets::generate(&mut StdRng::seed_from_u64(2))
}

pub(crate) fn build_shard(model: &ShardModel, state: Option<ShardState>) -> ShardObjects {
    shard(ShardInput { model, secrets: &secrets(), state, in_use: true, kinds: ALL_KINDS })
}

pub(crate) fn build_jitsi(model: &JitsiModel) -> JitsiObjects {
    jitsi(JitsiInput { model, secrets: &jitsi_secrets(), kinds: ALL_KINDS })
}

/// Returns all objects of a Jitsi and its first shard, with one of each kind of bare pod.
pub(crate) fn all_objects(jitsi: &Jitsi) -> Vec<Object> {
    let mut all: Vec<Object> = build_jitsi(&jitsi_model(jitsi)).all().into_iter().cloned().collect();
    let model = shard_model(jitsi);
    let shard = build_shard(&model, Some(ShardState::Ready));
    all.extend(shard.all().into_iter().cloned());
    if shard.bridges.is_none() {
        all.push(bridges(&model));
    }
    let settings = |component| RecorderSettings { name: component, ..RecorderSettings::default() };
    let recorders = [(GroupKind::Jibri, "meet-0-jibri-0"), (GroupKind::SipJibri, "meet-0-sip-jibri-0")];
    all.extend(
        recorders.iter().filter_map(|(kind, name)| Some(as_workload(&recorder(&model, *kind, &settings(name))?))),
    );
    let settings = InstanceSettings { name: "meet-0-jigasi-0".to_owned(), ..InstanceSettings::default() };
    all.extend(model.gateways.as_ref().map(|jigasi| as_workload(&jigasi_pod(&model, jigasi, &settings, true))));
    all
}

/// Wraps a bare pod in a DaemonSet, so that the assertions for workloads apply to it.
pub(crate) fn as_workload(pod: &k8s_openapi::api::core::v1::Pod) -> Object {
    let (meta, labels) = (&pod.metadata, &pod.metadata.labels);
    let template = json!({"metadata": {"labels": labels, "annotations": meta.annotations}, "spec": pod.spec});
    let spec = json!({"selector": {"matchLabels": labels}, "template": template});
    Object::DaemonSet(serde_json::from_value(json!({"metadata": meta, "spec": spec})).unwrap())
}

pub(crate) fn recorder_of(model: &ShardModel) -> Object {
    let name = name(&model.name, Component::Jibri);
    as_workload(
        &recorder(model, GroupKind::Jibri, &RecorderSettings { name: &name, ..RecorderSettings::default() }).unwrap(),
    )
}

/// Returns the bridges' DaemonSet, or one bridge pod wrapped as a workload.
pub(crate) fn bridges(model: &ShardModel) -> Object {
    let settings = InstanceSettings { name: format!("{}-jvb-0", model.name), ..InstanceSettings::default() };
    build_shard(model, None).bridges.unwrap_or_else(|| as_workload(&bridge(model, &settings, true)))
}

/// Returns the pod template of a workload.
pub(crate) fn template(object: &Object) -> Value {
    serde_json::to_value(object.pod_template().unwrap()).unwrap()
}

/// Returns the main container of a workload.
pub(crate) fn container(object: &Object) -> Value {
    template(object)["spec"]["containers"][0].clone()
}

/// Returns the only object with this kind and name.
pub(crate) fn find<'a>(all: impl IntoIterator<Item = &'a Object>, kind: &str, name: &str) -> Value {
    let found: Vec<_> = all.into_iter().filter(|object| object.kind() == kind && object.name() == name).collect();
    assert_eq!(found.len(), 1, "{kind} {name}");
    found[0].document()
}

/// Asserts that `value` contains `expected`. List items are matched by name, and null means absent.
#[track_caller]
pub(crate) fn assert_contains(value: &Value, expected: &Value) {
    assert!(contains(value, expected), "{expected:#}\nis not contained in\n{value:#}");
}

pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the `value` or `valueFrom` of each variable of the main container.
pub(crate) fn variables(object: &Object) -> BTreeMap<String, Value> {
    let mut all = BTreeMap::new();
    for variable in list(&container(object)["env"]) {
        let name = variable["name"].as_str().unwrap().to_owned();
        let value = if variable["value"].is_null() { variable["valueFrom"].clone() } else { variable["value"].clone() };
        assert!(all.insert(name.clone(), value).is_none(), "duplicate variable {name}");
    }
    all
}
