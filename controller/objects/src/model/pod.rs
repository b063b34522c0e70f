//! Pod settings that all components share.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, Container, EnvFromSource, EnvVar, LocalObjectReference, ResourceRequirements, Toleration,
    TopologySpreadConstraint, Volume, VolumeMount,
};

/// Pod settings of one component.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PodModel {
    /// Image of the main container.
    pub image: String,
    /// Image pull policy.
    pub pull_policy: String,
    /// Requests and limits of the main container.
    pub resources: ResourceRequirements,
    /// Custom affinity, added to the component's default affinity.
    pub affinity: Affinity,
    /// Whether the component's default affinity applies.
    pub default_affinity: bool,
    /// Node selector.
    pub node_selector: BTreeMap<String, String>,
    /// Tolerations.
    pub tolerations: Vec<Toleration>,
    /// Topology spread constraints.
    pub spread: Vec<TopologySpreadConstraint>,
    /// Priority class, or `None` for the cluster's default.
    pub priority_class: Option<String>,
    /// Service account, or `None` for the component's default.
    pub service_account: Option<String>,
    /// Custom environment variables.
    pub env: Vec<EnvVar>,
    /// Custom sources of environment variables.
    pub env_from: Vec<EnvFromSource>,
    /// Custom volumes.
    pub volumes: Vec<Volume>,
    /// Custom volume mounts.
    pub mounts: Vec<VolumeMount>,
    /// Custom init containers.
    pub init: Vec<Container>,
    /// Custom pod annotations.
    pub annotations: BTreeMap<String, String>,
    /// Custom pod labels.
    pub labels: BTreeMap<String, String>,
    /// Image pull secrets.
    pub pull_secrets: Vec<LocalObjectReference>,
}

impl PodModel {
    /// Returns whether a pod has the same image as another one, and fits on the same nodes.
    pub fn starts_like(&self, other: &Self) -> bool {
        (&self.image, &self.resources, &self.node_selector, &self.affinity, &self.tolerations)
            == (&other.image, &other.resources, &other.node_selector, &other.affinity, &other.tolerations)
    }
}
