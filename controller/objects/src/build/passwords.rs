//! The Secret in which a shard keeps a copy of its passwords. If the Secret with the generated passwords is deleted, it
//! is restored from this copy.
//!
//! After a password in `existingSecret` has changed, the old Prosody can run for hours. Containers that start
//! in that time still need the old password, so they read it from the copy.

use std::collections::BTreeMap;

use controller_api::{JitsiShard, JitsiShardSpec};
use k8s_openapi::api::core::v1::{Pod, PodSpec, Secret, SecretKeySelector};
use kube::ResourceExt;

use crate::{
    components::{
        self,
        turn::{CREDENTIALS, sidecar},
    },
    model::{JitsiModel, ShardModel},
    resources::{
        labels::shard_meta,
        object::{Object, checksum},
    },
};

pub const COMPONENT: &str = "active-passwords";
/// Annotation on the copy, with a checksum of the source Secret's name and of the revisions of its passwords.
const SOURCE: &str = "apps.jit.si/source-checksum";

pub fn name(model: &ShardModel) -> String {
    format!("{}-{COMPONENT}", model.name)
}

fn source_checksum(model: &ShardModel, covers_turn: bool) -> String {
    let revision = |key| (key, model.overlays.revisions.get(&format!("Secret/{}/{key}", model.secret)));
    let turn = Some(revision(CREDENTIALS)).filter(|(_, revision)| covers_turn && revision.is_some());

    let revisions: Vec<_> = components::wire(model).passwords().into_iter().map(revision).chain(turn).collect();
    checksum(&(&model.secret, revisions))
}

/// Returns whether the copy has the passwords of this model.
pub fn is_current(copy: &Secret, model: &ShardModel) -> bool {
    // The checksums of earlier releases do not cover the TURN secret.
    let covers_turn = copy.data.as_ref().is_some_and(|data| data.contains_key(CREDENTIALS));
    [true, covers_turn].into_iter().any(|turn| copy.annotations().get(SOURCE) == Some(&source_checksum(model, turn)))
}

/// Returns the desired Secret with the copy of the passwords. The data of the `existing` copy is kept until the model's
/// passwords change, and is otherwise taken from the `source` Secret.
pub fn copy(model: &ShardModel, existing: Option<&Secret>, source: Option<&Secret>) -> Option<Object> {
    let mut data = existing.filter(|copy| is_current(copy, model)).or(source)?.data.clone()?;
    let keys = components::wire(model).passwords();
    data.retain(|key, _| keys.contains(&key.as_str()) || key == CREDENTIALS);

    // A copy that an earlier release wrote lacks the TURN secret, so add it from the source.
    if let Some(secret) = source.and_then(|source| source.data.as_ref()?.get(CREDENTIALS)) {
        data.entry(CREDENTIALS.to_owned()).or_insert_with(|| secret.clone());
    }

    let copy = Secret { metadata: shard_meta(model, name(model), COMPONENT), data: Some(data), ..Secret::default() };
    Some(Object::from(copy).annotated(SOURCE, &source_checksum(model, true)))
}

/// Makes a bare pod read its passwords from the copy. The pod's revision does not change.
pub fn read_from_copy(mut pod: Pod, model: &ShardModel, copy: Option<&Secret>) -> Pod {
    if let Some((spec, copy)) = pod.spec.as_mut().zip(copy) {
        redirect(spec, model, copy);
    }
    pod
}

/// Makes a workload read its passwords from the copy. If the `running` pods do not use the copy yet, the workload is
/// left unchanged, because the change would restart them.
pub fn redirect_workload(workload: &mut Object, running: Option<PodSpec>, model: &ShardModel, copy: &Secret) {
    let uses_copy = running.is_none_or(|mut running| selectors(&mut running).any(|one| one.name == name(model)));

    if let Some(spec) = workload.pod_template_mut().and_then(|template| template.spec.as_mut())
        && uses_copy
    {
        redirect(spec, model, copy);
    }
}

fn redirect(pod: &mut PodSpec, model: &ShardModel, copy: &Secret) {
    for selector in selectors(pod).filter(|selector| selector.name == model.secret) {
        if copy.data.as_ref().is_some_and(|data| data.contains_key(&selector.key)) {
            selector.name = name(model);
        }
    }
}

fn selectors(pod: &mut PodSpec) -> impl Iterator<Item = &mut SecretKeySelector> {
    let variables = pod.containers.iter_mut().flat_map(|container| container.env.iter_mut().flatten());
    variables.filter_map(|variable| variable.value_from.as_mut()?.secret_key_ref.as_mut())
}

/// Makes the TURN server accept the credentials of the shards that still have an earlier secret.
pub fn accept_earlier_turn_secrets<'a>(
    routers: &mut [Object],
    model: &JitsiModel,
    shards: impl Iterator<Item = &'a JitsiShard>,
) {
    let version = |spec: &JitsiShardSpec| {
        spec.template.turn_server()?;
        let reference = format!("Secret/{}/{CREDENTIALS}", spec.template.existing_secret.as_ref()?);
        Some((spec.reference_revisions.get(&reference).copied(), reference))
    };
    let current = version(&model.shard_spec(None));

    let mut copies = BTreeMap::new();
    for shard in shards {
        if let Some(earlier) = version(&shard.spec).filter(|version| Some(version) != current.as_ref()) {
            copies.entry(earlier).or_insert_with(|| format!("{}-{COMPONENT}", shard.name_any()));
        }
    }

    for template in routers.iter_mut().filter_map(Object::pod_template_mut) {
        copies.values().for_each(|copy| sidecar::add_secret(template, copy));
    }
}
