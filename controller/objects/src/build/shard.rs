//! Builds the objects of a shard.

use controller_api::ShardState;

use super::{
    objects::ShardObjects,
    secrets::{self, Secrets},
};
use crate::{
    components,
    model::{Component, ShardModel},
    resources::{
        env::Variables,
        input::ShardContext,
        java,
        labels::{Target, with_common},
        monitor::pod_monitor,
        object::{Kinds, checksum},
        overlay, placement, policy,
    },
};

/// The input for building a shard.
#[derive(Clone, Copy, Debug)]
pub struct ShardInput<'a> {
    /// The desired state.
    pub model: &'a ShardModel,
    /// The generated passwords. Ignored if the spec names an existing Secret.
    pub secrets: &'a Secrets,
    /// The state to announce to the proxies. It is `None` until the shard responds, and proxies ignore a shard without
    /// a state.
    pub state: Option<ShardState>,
    /// Whether the shard has conferences or may get one at any moment. If so, Prosody, Jicofo and the last web pod must
    /// not be evicted.
    pub in_use: bool,
    /// The optional resource kinds that the cluster supports.
    pub kinds: Kinds,
}

/// Builds all objects of a shard.
pub fn shard(input: ShardInput<'_>) -> ShardObjects {
    let ShardInput { model, secrets, state, in_use, kinds } = input;
    let shard = components::wire(model);
    let context = ShardContext { shard: &shard, state, revision: &signalling_revision(model) };

    let mut objects = ShardObjects::new(shard.env_config_map());
    for definition in components::in_shard(model) {
        let component = definition.descriptor().component;
        for object in definition.shard_objects(&context) {
            let mut object = with_common(model, object);
            if let Some(template) = object.pod_template_mut() {
                placement::add(model, component, context.revision, template);
                *template = shard.finish(component, std::mem::take(template));
            }
            objects.insert(component, object);
        }
    }

    objects.secret = model.owns_secret.then(|| secrets::shard(model, secrets));
    objects.policies = policy::for_shard(&shard, in_use);
    for (descriptor, wiring) in shard.enabled() {
        objects.monitors.extend(pod_monitor(model, Target::in_shard(model, descriptor.component), wiring, kinds));
    }

    objects
}

/// Returns the environment variables that all components of a shard share.
pub fn shared_env(model: &ShardModel) -> Variables {
    components::wire(model).shared_env
}

/// Returns a checksum of everything that cannot change without ending the shard's conferences: the pod templates of the
/// signalling components and the shared environment.
///
/// The shard's name is excluded, so that shards with the same spec have the same revision. The result continues with a
/// hyphen and a second checksum. It covers Jicofo's Java option and load redistribution, and what only the shards of a
/// Jitsi get: Roompin's Prosody module (the shard module), and the placement rule.
pub fn signalling_revision(model: &ShardModel) -> String {
    let mut neutral = ShardModel { name: "shard".to_owned(), jitsi: None, ..model.clone() };
    if model.owns_secret {
        neutral.secret = format!("{}-secrets", neutral.name);
    }

    let shard = components::wire(&neutral);
    let templates = components::in_shard(&neutral).filter_map(|definition| {
        let template = definition.signalling_template(&shard)?;
        Some(overlay::apply(&model.overlays, definition.descriptor().component, template))
    });
    // Convert the templates to `Value`s first. Serialising them directly would order their keys differently and change
    // the checksum.
    let templates: Vec<_> = templates.map(|template| serde_json::to_value(template).unwrap_or_default()).collect();
    let revision = checksum(&(templates, &shard.shared_env));
    if model.jitsi.is_none() {
        return format!("{revision}-{}", checksum(&(components::jicofo::LOAD_REDISTRIBUTION, java::OPTION)));
    }

    neutral.jitsi = Some("jitsi".to_owned());
    let module = components::prosody::with_shard_module(&components::wire(&neutral)).ok().flatten();
    let placed = [Component::Prosody, Component::Jicofo].map(|component| placement::follows_rule(model, component));
    format!("{revision}-{}", checksum(&(module, components::jicofo::LOAD_REDISTRIBUTION, java::OPTION, placed)))
}

/// Returns the part of a signalling revision that depends only on the spec. The rest covers what an update of the
/// controller adds: the shard module, Jicofo's load redistribution and Java option, and the placement rule.
pub fn spec_revision(revision: &str) -> &str {
    revision.split_once('-').map_or(revision, |(first, _)| first)
}
