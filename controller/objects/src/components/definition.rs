//! The trait that every component implements.

use controller_api::{JitsiSpec, ShardTemplate};
use k8s_openapi::api::core::v1::PodTemplateSpec;

use crate::{
    checks::{defaults::Defaults, dependency::Dependency, input::SpecInput, problems::Problems},
    model::{JitsiModel, ShardModel},
    resources::{
        input::{JitsiInput, ShardContext},
        object::Object,
        shard::WiredShard,
        wiring::{Descriptor, Wiring},
    },
};

/// The validation, wiring and objects of one component. The wiring describes how the component connects to the others:
/// its ports, their permitted clients, and the variables that it shares.
///
/// A component with pods in every shard implements the `shard` methods, and one with pods for the whole Jitsi
/// implements the `jitsi` methods. Objects are built only for a component that returns a wiring, so no pod lacks a
/// NetworkPolicy. Pod templates are returned without `podTemplate` overlays, which `build` merges in.
pub(crate) trait Definition {
    /// Returns the component's static properties, which do not depend on the spec.
    fn descriptor(&self) -> &'static Descriptor;

    /// Returns whether the component's dependencies and passwords are required for this spec.
    fn is_enabled(&self, _spec: &ShardTemplate) -> bool {
        true
    }

    /// Returns the Secrets and ConfigMaps that the component's settings refer to. They are checked and watched.
    fn dependencies(&self, _spec: &ShardTemplate) -> Vec<Dependency> {
        Vec::new()
    }

    /// Checks the component's settings in a shard's spec and stores them, with defaults applied, in `model`.
    ///
    /// `model` already has the settings that belong to no component. This is also called for a disabled component.
    fn validate_shard(&self, _input: &SpecInput<'_>, _model: &mut ShardModel, _problems: &mut Problems) {}

    /// Like [`Self::validate_shard`], for settings that only a Jitsi has. `model.sample` is already complete.
    fn validate_jitsi(
        &self,
        _spec: &JitsiSpec,
        _defaults: &Defaults,
        _model: &mut JitsiModel,
        _problems: &mut Problems,
    ) {
    }

    /// Returns the wiring of the component's pods in this shard, or `None` if it has no pods there.
    fn shard_wiring(&self, _model: &ShardModel) -> Option<Wiring> {
        None
    }

    /// Returns the wiring of the component's pods that belong to the Jitsi itself, or `None` if there are none.
    fn jitsi_wiring(&self, _model: &JitsiModel) -> Option<Wiring> {
        None
    }

    /// Returns the objects that exist once per shard, except those that are derived from the wiring.
    fn shard_objects(&self, _context: &ShardContext<'_>) -> Vec<Object> {
        Vec::new()
    }

    /// Returns the objects that exist once per Jitsi, except those that are derived from the wiring.
    fn jitsi_objects(&self, _input: &JitsiInput<'_>) -> Vec<Object> {
        Vec::new()
    }

    /// Returns the template of the pods that the controller creates individually, if the component has any. Validation
    /// uses it to check their mounts, as it does for the templates of workloads.
    fn bare_pod_template(&self, _shard: &WiredShard<'_>) -> Option<PodTemplateSpec> {
        None
    }

    /// Returns the pod template if restarting the pods ends conferences. The template is then part of the signalling
    /// revision, so changing it replaces the shard.
    fn signalling_template(&self, _shard: &WiredShard<'_>) -> Option<PodTemplateSpec> {
        None
    }
}
