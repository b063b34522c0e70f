//! Bare pods: pods that the controller creates and deletes individually, without a workload resource.

use controller_api::{ATTEMPT, DRAIN_REQUESTED, PROTECTED_UNTIL, SERVES, TEMPLATE_REVISION};
use k8s_openapi::api::core::v1::{Pod, PodTemplateSpec};

use super::{disk, labels::shard_meta};
use crate::model::{Component, ShardModel};

/// Seconds added to the shutdown timeout to get the termination grace period: a minute for Jicofo to move the remaining
/// participants, and time for the JVM to exit.
pub(crate) const EXIT_MARGIN_SECONDS: i64 = 120;

/// Placeholder revision for a pod that is created while the shared environment ConfigMap is outdated. It matches no
/// desired revision, so the pod is replaced after the ConfigMap has been updated.
pub(crate) const UNSETTLED: &str = "unsettled";

/// The settings that are specific to one bridge or Jigasi pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InstanceSettings {
    /// Name of the pod. Empty in a template.
    pub name: String,
    /// Media port: a host port, a node port or a port of the load balancer.
    pub port: Option<i32>,
    /// Whether other bridges of the shard were using the same host port when it was chosen.
    pub shared_port: bool,
    /// Address of the load balancer.
    pub balancer: BalancerAddress,
    /// Shards that the pod serves in addition to its own.
    pub serves: Vec<String>,
    /// Number of earlier attempts to start this instance in which the pod failed right after its creation.
    pub attempt: u32,
    /// Time until which the pod is protected from scale-down.
    pub protected_until: Option<jiff::Timestamp>,
}

/// The public address of a load balancer for media.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BalancerAddress {
    /// IP addresses or host names from the Service's status.
    pub ingress_hosts: Vec<String>,
    /// The resolved IP addresses.
    pub addresses: Vec<String>,
}

/// Builds a bare pod from a template, and records its revision and individual settings in annotations.
pub(crate) fn bare(
    model: &ShardModel,
    component: Component,
    template: PodTemplateSpec,
    instance: &InstanceSettings,
    revision: Option<String>,
) -> Pod {
    let mut metadata = shard_meta(model, instance.name.clone(), component.as_str());
    let template_metadata = template.metadata.unwrap_or_default();
    metadata.labels = template_metadata.labels;

    let mut annotations = template_metadata.annotations.unwrap_or_default();
    annotations.insert(TEMPLATE_REVISION.to_owned(), revision.unwrap_or_else(|| UNSETTLED.to_owned()));
    if !instance.serves.is_empty() {
        annotations.insert(SERVES.to_owned(), instance.serves.join(","));
    }
    if instance.attempt > 0 {
        annotations.insert(ATTEMPT.to_owned(), instance.attempt.to_string());
    }
    if let Some(until) = instance.protected_until {
        annotations.insert(PROTECTED_UNTIL.to_owned(), until.to_string());
    }
    // A drain request applies to a single pod and must not be inherited from the template.
    annotations.remove(DRAIN_REQUESTED);
    metadata.annotations = Some(annotations);

    let mut spec = template.spec.unwrap_or_default();
    // A process that exits successfully stays stopped. One that crashes or is killed restarts in the same pod.
    spec.restart_policy = Some("OnFailure".to_owned());
    if let Some(container) = spec.containers.first_mut() {
        disk::request_by_default(container.resources.get_or_insert_default(), disk::FOR_CALLS);
    }

    Pod { metadata, spec: Some(spec), status: None }
}
