//! Deployments and StatefulSets.

use k8s_openapi::{
    api::{
        apps::v1::{
            Deployment, DeploymentSpec, DeploymentStrategy, RollingUpdateDeployment, StatefulSet, StatefulSetSpec,
            StatefulSetUpdateStrategy,
        },
        core::v1::PodTemplateSpec,
    },
    apimachinery::pkg::util::intstr::IntOrString,
};

use super::{
    labels::{Target, selector},
    object::Object,
};

/// The order in which a Deployment replaces its pods.
#[derive(Clone, Copy)]
pub(crate) enum Rollout {
    /// Old pods terminate before new ones start.
    Recreate,
    /// A new pod becomes ready before an old one terminates.
    Surge,
}

pub(crate) fn deployment(target: Target, replicas: i32, rollout: Rollout, template: PodTemplateSpec) -> Object {
    let surge =
        RollingUpdateDeployment { max_surge: Some(IntOrString::Int(1)), max_unavailable: Some(IntOrString::Int(0)) };
    let (kind, rolling_update) = match rollout {
        Rollout::Recreate => ("Recreate", None),
        Rollout::Surge => ("RollingUpdate", Some(surge)),
    };

    let spec = DeploymentSpec {
        replicas: Some(replicas),
        selector: selector(target.pods),
        strategy: Some(DeploymentStrategy { type_: Some(kind.to_owned()), rolling_update }),
        template,
        ..Default::default()
    };
    Deployment { metadata: target.metadata, spec: Some(spec), status: None }.into()
}

/// Returns a StatefulSet based on `spec`, with the selector added and a rolling update strategy that replaces one pod
/// at a time.
pub(crate) fn stateful_set(target: Target, spec: StatefulSetSpec) -> Object {
    let strategy = StatefulSetUpdateStrategy { type_: Some("RollingUpdate".to_owned()), rolling_update: None };
    let spec = StatefulSetSpec { selector: selector(target.pods), update_strategy: Some(strategy), ..spec };
    StatefulSet { metadata: target.metadata, spec: Some(spec), status: None }.into()
}
