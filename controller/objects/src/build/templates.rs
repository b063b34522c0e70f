//! Inspects all pod templates of a resource.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::PodTemplateSpec;

use crate::{
    components,
    model::{JitsiModel, Overlays, ShardModel},
    resources::{
        input::{JitsiInput, ShardContext},
        object::{Kinds, Object},
        overlay,
        references::{self, Reference},
        secrets::JitsiSecrets,
        wiring::Descriptor,
    },
};

/// A name that no real object can have. A resource is given this name temporarily, so that the names of its generated
/// objects begin with it and can be told apart from the objects that the spec names.
const PLACEHOLDER: &str = "_";

pub(super) fn with_placeholder_name(model: &ShardModel) -> ShardModel {
    ShardModel { name: PLACEHOLDER.to_owned(), ..model.clone() }
}

/// Returns whether the controller generates the object that a template from [`with_placeholder_name`] refers to.
pub(super) fn is_generated(shard: &ShardModel, name: &str) -> bool {
    let has_passwords =
        name == shard.secret || shard.turn_server.as_ref().is_some_and(|turn| turn.credentials.name == name);
    name.starts_with(PLACEHOLDER) || (shard.owns_secret && has_passwords)
}

/// Calls `visit` with each pod template of a shard, before the overlays are merged in.
pub(super) fn visit_shard(model: &ShardModel, mut visit: impl FnMut(&Descriptor, &PodTemplateSpec)) {
    let shard = components::wire(model);
    let context = ShardContext { shard: &shard, state: None, revision: "" };

    for definition in components::in_shard(model) {
        let objects = definition.shard_objects(&context);
        let bare_pod = definition.bare_pod_template(&shard);
        for template in objects.iter().filter_map(Object::pod_template).chain(&bare_pod) {
            visit(definition.descriptor(), template);
        }
    }
}

/// Like [`visit_shard`], for the pods that exist once per Jitsi.
pub(super) fn visit_jitsi(model: &JitsiModel, mut visit: impl FnMut(&Descriptor, &PodTemplateSpec)) {
    let input = JitsiInput { model, secrets: &JitsiSecrets::empty(), kinds: Kinds::default() };
    for definition in components::ALL.iter().filter(|definition| definition.jitsi_wiring(model).is_some()) {
        for template in definition.jitsi_objects(&input).iter().filter_map(Object::pod_template) {
            visit(definition.descriptor(), template);
        }
    }
}

/// Returns the Secrets and ConfigMaps that a shard's spec names, and that its pods read when they start.
pub fn shard_references(model: &ShardModel) -> BTreeSet<Reference> {
    let mut found = BTreeSet::new();
    visit_shard(&with_placeholder_name(model), |descriptor, template| {
        found.extend(named_in_spec(model, &model.overlays, descriptor, template));
    });
    found
}

/// Like [`shard_references`], for all pods of a Jitsi.
pub fn jitsi_references(model: &JitsiModel) -> BTreeSet<Reference> {
    let mut found = shard_references(&model.sample);
    let renamed = JitsiModel { name: PLACEHOLDER.to_owned(), ..model.clone() };
    visit_jitsi(&renamed, |descriptor, template| {
        found.extend(named_in_spec(&model.sample, &model.overlays, descriptor, template));
    });
    found
}

fn named_in_spec(
    shard: &ShardModel,
    overlays: &Overlays,
    descriptor: &Descriptor,
    template: &PodTemplateSpec,
) -> BTreeSet<Reference> {
    let mut found =
        references::of(descriptor.component, &overlay::apply(overlays, descriptor.component, template.clone()));
    found.retain(|reference| !is_generated(shard, &reference.name));
    found
}
