//! The validated `podTemplate` fields of a resource.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::component::Component;

/// One `podTemplate` field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Overlay {
    /// Path of the field, such as `spec.jvb.podTemplate`.
    pub(crate) path: String,
    pub(crate) patch: Map<String, Value>,
}

/// The overlays for pod templates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overlays {
    /// The overlay for all pods, which is merged first.
    pub(crate) all_pods: Option<Overlay>,
    pub(crate) by_component: BTreeMap<Component, Overlay>,
    /// Number of times that each referenced Secret and ConfigMap has changed. The pods that read such an object get an
    /// annotation derived from its number, so that a change replaces them.
    pub revisions: BTreeMap<String, i64>,
}

impl Overlays {
    pub(crate) fn uses_host_network(&self, component: Component) -> bool {
        let mut by_precedence = self.by_component.get(&component).into_iter().chain(&self.all_pods);
        by_precedence.find_map(|overlay| overlay.patch.get("spec")?.get("hostNetwork")) == Some(&Value::Bool(true))
    }
}
