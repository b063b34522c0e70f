//! Affinity rules for scheduling pods.

use k8s_openapi::api::core::v1::{
    Affinity, NodeAffinity, PodAffinity, PodAffinityTerm, PodAntiAffinity, WeightedPodAffinityTerm,
};

use crate::{
    model::PodModel,
    resources::{
        labels::{Labels, selector},
        object::non_empty,
    },
};

/// Merges the custom affinity into the component's default affinity.
pub(crate) fn affinity(model: &PodModel, mut affinity: Affinity) -> Option<Affinity> {
    let custom = model.affinity.clone();
    if !model.default_affinity {
        affinity = custom;
    } else if custom != Affinity::default() {
        affinity = Affinity {
            node_affinity: merge(affinity.node_affinity, custom.node_affinity, |a, b| NodeAffinity {
                required_during_scheduling_ignored_during_execution: b
                    .required_during_scheduling_ignored_during_execution
                    .or(a.required_during_scheduling_ignored_during_execution),
                preferred_during_scheduling_ignored_during_execution: join(
                    a.preferred_during_scheduling_ignored_during_execution,
                    b.preferred_during_scheduling_ignored_during_execution,
                ),
            }),
            pod_affinity: merge(affinity.pod_affinity, custom.pod_affinity, |a, b| PodAffinity {
                required_during_scheduling_ignored_during_execution: join(
                    a.required_during_scheduling_ignored_during_execution,
                    b.required_during_scheduling_ignored_during_execution,
                ),
                preferred_during_scheduling_ignored_during_execution: join(
                    a.preferred_during_scheduling_ignored_during_execution,
                    b.preferred_during_scheduling_ignored_during_execution,
                ),
            }),
            pod_anti_affinity: merge(affinity.pod_anti_affinity, custom.pod_anti_affinity, |a, b| PodAntiAffinity {
                required_during_scheduling_ignored_during_execution: join(
                    a.required_during_scheduling_ignored_during_execution,
                    b.required_during_scheduling_ignored_during_execution,
                ),
                preferred_during_scheduling_ignored_during_execution: join(
                    a.preferred_during_scheduling_ignored_during_execution,
                    b.preferred_during_scheduling_ignored_during_execution,
                ),
            }),
        };
    }

    (affinity != Affinity::default()).then_some(affinity)
}

fn merge<T>(a: Option<T>, b: Option<T>, both: impl FnOnce(T, T) -> T) -> Option<T> {
    match (a, b) {
        (Some(a), Some(b)) => Some(both(a, b)),
        (a, b) => a.or(b),
    }
}

fn join<T>(a: Option<Vec<T>>, b: Option<Vec<T>>) -> Option<Vec<T>> {
    non_empty(a.into_iter().chain(b).flatten().collect())
}

/// Returns a term that matches the nodes of pods with these labels.
pub(crate) fn away_from(labels: Labels) -> PodAffinityTerm {
    PodAffinityTerm {
        label_selector: Some(selector(labels)),
        topology_key: "kubernetes.io/hostname".to_owned(),
        ..Default::default()
    }
}

/// Returns an affinity that prefers nodes without pods that have these labels.
pub(crate) fn prefer_away_from(labels: Labels) -> Affinity {
    anti_affinity(vec![away_from(labels)])
}

pub(crate) fn anti_affinity(preferred: Vec<PodAffinityTerm>) -> Affinity {
    let preferred =
        preferred.into_iter().map(|term| WeightedPodAffinityTerm { weight: 100, pod_affinity_term: term }).collect();
    Affinity {
        pod_anti_affinity: Some(PodAntiAffinity {
            required_during_scheduling_ignored_during_execution: None,
            preferred_during_scheduling_ignored_during_execution: non_empty(preferred),
        }),
        ..Default::default()
    }
}
