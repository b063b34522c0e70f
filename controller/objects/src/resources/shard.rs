//! A shard's model together with the `Wiring` that each component declares, and the environment derived from both.
//!
//! One ConfigMap per shard holds the variables that all components share, including every entry of `spec.variables`
//! that Prosody or Jicofo may read. Entries that a component declares as exclusive are set on its container only, so
//! that changing them does not replace the shard.

use controller_api::GroupKind;
use k8s_openapi::api::core::v1::{ConfigMap, EnvVar, PodTemplateSpec};

use super::{
    env::{self, Variables},
    java,
    labels::{Labels, of_shard, shard_meta},
    object::{Object, checksum},
    overlay,
    pod::Parts,
    wiring::{Descriptor, MountedVolume, Wiring, unique_passwords},
};
use crate::model::{Component, ShardModel};

/// Pod annotation that restarts a pod when the shared environment changes, since pods read it only at startup.
const ENV_CHECKSUM: &str = "apps.jit.si/env-checksum";
/// User ID of the docker-jitsi-meet images.
const OFFICIAL_IMAGE_USER: i64 = 1000;

/// A shard's model with the declarations of all components.
pub(crate) struct WiredShard<'a> {
    pub(crate) model: &'a ShardModel,
    /// Every component, with its wiring if it is enabled in this shard.
    components: Vec<(&'static Descriptor, Option<Wiring>)>,
    /// The variables that all components share.
    pub(crate) shared_env: Variables,
}

impl<'a> WiredShard<'a> {
    pub(crate) fn new(model: &'a ShardModel, components: Vec<(&'static Descriptor, Option<Wiring>)>) -> Self {
        let mut shared_env = base_variables(model);
        let declared =
            components.iter().filter_map(|(_, wiring)| wiring.as_ref()).flat_map(|wiring| &wiring.shared_variables);
        shared_env.extend(declared.map(|(name, value)| ((*name).to_owned(), value.clone())));

        let is_shared = |name: &str| !components.iter().any(|(descriptor, _)| descriptor.variables.is_exclusive(name));
        let from_spec = model.admission.iter().chain(&model.variables).filter(|(name, _)| is_shared(name));
        shared_env.extend(from_spec.map(|(name, value)| (name.clone(), value.clone())));

        Self { model, components, shared_env }
    }

    /// Returns the components that are enabled in this shard.
    pub(crate) fn enabled(&self) -> impl Iterator<Item = (&'static Descriptor, &Wiring)> {
        self.components.iter().filter_map(|(descriptor, wiring)| Some((*descriptor, wiring.as_ref()?)))
    }

    /// Returns the password variables of all enabled components.
    pub(crate) fn passwords(&self) -> Vec<&'static str> {
        unique_passwords(self.enabled().map(|(descriptor, _)| descriptor))
    }

    /// Returns the volumes that other components export to `component`.
    pub(crate) fn exported_volumes(&self, component: Component) -> impl Iterator<Item = MountedVolume> {
        let exports = self.enabled().flat_map(|(_, wiring)| &wiring.exported_volumes);
        exports.filter(move |(receiver, _)| *receiver == component).map(|(_, volume)| volume.clone())
    }

    /// Returns the ConfigMap with the shared environment.
    pub(crate) fn env_config_map(&self) -> Object {
        let metadata = shard_meta(self.model, env::env_name(self.model), "env");
        ConfigMap { metadata, data: Some(self.shared_env.clone()), ..Default::default() }.into()
    }

    /// Returns the variables of a component's container: `defaults`, overridden and extended by the spec.
    pub(crate) fn container_env(&self, component: Component, defaults: &[(&str, &str)]) -> Vec<EnvVar> {
        let model = self.model;
        let descriptors = || self.components.iter().map(|(descriptor, _)| descriptor);
        let is_own = |name: &str| descriptors().any(|one| one.component == component && one.variables.contains(name));
        // Password variables in `spec.variables` are not set on the container, because the passwords must come from the
        // Secret that Prosody uses to create the accounts.
        let is_password = |name: &str| descriptors().any(|descriptor| descriptor.passwords.contains(&name));

        let mut all: Variables =
            defaults.iter().map(|(name, value)| ((*name).to_owned(), env::literal(value))).collect();
        let admission = model.admission.iter().filter(|(name, _)| is_own(name));
        all.extend(admission.map(|(name, value)| (name.clone(), env::literal(value))));
        for (name, value) in &model.variables {
            if all.contains_key(name) || (is_own(name) && !is_password(name)) {
                all.insert(name.clone(), env::with_references(value));
            }
        }

        let mut variables = all.iter().map(|(name, value)| env::value(name, value)).collect();
        if model.variables.contains_key("AUTOSCALER_URL") {
            add_sidecar_variables(model, component, &mut variables);
        }
        variables
    }

    /// Returns the settings that every pod of a docker-jitsi-meet image has. Extends `variables` with those that other
    /// components export to `component`, and `annotations` with the checksum of the shared environment.
    pub(crate) fn pod_parts(&self, component: Component, mut variables: Vec<EnvVar>, mut annotations: Labels) -> Parts {
        let exports = self.enabled().flat_map(|(_, wiring)| &wiring.exports);
        for (_, variable) in exports.filter(|(receiver, _)| *receiver == component) {
            env::set_default(&mut variables, variable.clone());
        }

        annotations.insert(ENV_CHECKSUM.to_owned(), checksum(&self.shared_env));
        Parts {
            container: component.as_str(),
            labels: of_shard(self.model, component.as_str()),
            annotations,
            env: variables,
            env_from: vec![env::from_shared(self.model)],
            user: OFFICIAL_IMAGE_USER,
            ..Parts::default()
        }
    }

    /// Merges the overlays into a component's template. The Java option is added last, so that no overlay drops it.
    pub(crate) fn finish(&self, component: Component, template: PodTemplateSpec) -> PodTemplateSpec {
        let mut template = overlay::apply(&self.model.overlays, component, template);
        java::add_options(self.model, component, java::OPTION, &mut template);
        template
    }
}

/// Returns the default values of the shared variables, which components and the spec can override.
fn base_variables(model: &ShardModel) -> Variables {
    let domain = env::xmpp_domain(model);
    [
        ("XMPP_DOMAIN", domain),
        ("XMPP_AUTH_DOMAIN", &format!("auth.{domain}")),
        ("XMPP_MUC_DOMAIN", &format!("muc.{domain}")),
        ("XMPP_INTERNAL_MUC_DOMAIN", &env::internal_muc_domain(model)),
        ("XMPP_GUEST_DOMAIN", &format!("guest.{domain}")),
        ("XMPP_HIDDEN_DOMAIN", &format!("hidden.{domain}")),
        ("PUBLIC_URL", &format!("https://{}", model.domain)),
        ("TZ", &model.timezone),
        ("ENABLE_AUTH", "0"),
        ("ENABLE_GUESTS", "0"),
        ("ENABLE_XMPP_WEBSOCKET", "1"),
        ("ENABLE_RECORDING", "0"),
        ("DEPLOYMENTINFO_SHARD", &model.name),
        ("DEPLOYMENTINFO_REGION", &model.region),
        ("S6_YES_I_WANT_A_WORLD_WRITABLE_RUN_BECAUSE_KUBERNETES", "1"),
    ]
    .into_iter()
    .map(|(name, value)| (name.to_owned(), value.to_owned()))
    .collect()
}

/// Adds the variables that configure the jitsi-autoscaler sidecar, which the images include. The instance ID is the
/// pod's name, because the REST API identifies an instance by that name.
fn add_sidecar_variables(model: &ShardModel, component: Component, variables: &mut Vec<EnvVar>) {
    if !GroupKind::ALL.iter().any(|kind| kind.as_str() == component.as_str()) {
        return;
    }

    let group = format!("{}-{}", model.name, component.as_str());
    env::set_default(variables, env::field("AUTOSCALER_SIDECAR_INSTANCE_ID", "metadata.name"));
    for (name, value) in [("AUTOSCALER_SIDECAR_GROUP_NAME", &group), ("AUTOSCALER_SIDECAR_REGION", &model.region)] {
        if model.variables.contains_key(name) {
            continue;
        }
        env::set_default(variables, env::value(name, value));
    }
}
