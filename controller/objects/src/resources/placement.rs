//! Places a shard's pods, so that the loss of a node or a zone ends as few shards as possible.
//!
//! The signalling pods prefer each other's node, and avoid the nodes and zones of other shards. Bridges follow them.
//! These are only preferences, so all shards can run on one node.

use controller_api::{JITSI_LABEL, SHARD_LABEL, SIGNALLING_LABEL};
use k8s_openapi::{
    api::core::v1::{Affinity, Pod, PodAffinityTerm, PodTemplateSpec, WeightedPodAffinityTerm},
    apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement},
};

use crate::model::{Component, ShardModel};

const NODE: &str = "kubernetes.io/hostname";
const ZONE: &str = "topology.kubernetes.io/zone";

/// The weight of one pod of the own shard. It is about that of a whole other shard, whose three pods each count in both
/// directions. The scheduler scales the scores, so neither preference may dwarf the other.
const TOGETHER: i32 = 100;
/// The weight of one pod of another shard, by topology.
const APART: [(&str, i32); 2] = [(NODE, 10), (ZONE, 5)];
/// A bridge's weights are divided by this number, so that it would rather have a node without other bridges.
const BRIDGE_DIVISOR: i32 = 5;

/// Returns whether the component's pod follows the rule, or `None` if the shard survives the loss of that pod.
pub(crate) fn follows_rule(model: &ShardModel, component: Component) -> Option<bool> {
    let pod = match component {
        Component::Web if model.web.replicas == 1 && !model.web.external_scaling => &model.web.pod,
        // A standalone shard cannot be replaced, so a change of these pods would end its meetings.
        _ if model.jitsi.is_none() => return None,
        Component::Prosody => &model.prosody,
        Component::Jicofo => &model.jicofo,
        _ => return None,
    };
    Some(pod.default_affinity)
}

/// Adds the rule to the template of a signalling pod. `revision` is the shard's signalling revision.
pub(crate) fn add(model: &ShardModel, component: Component, revision: &str, template: &mut PodTemplateSpec) {
    let Some(follows_rule) = follows_rule(model, component) else { return };
    if model.jitsi.is_some() {
        let labels = template.metadata.get_or_insert_default().labels.get_or_insert_default();
        labels.insert(SIGNALLING_LABEL.to_owned(), revision.to_owned());
    }
    if !follows_rule {
        return;
    }

    let affinity = template.spec.get_or_insert_default().affinity.get_or_insert_default();
    prefer_own_shard(model, revision, TOGETHER, affinity);
    // A shard with this revision counts twice. In an upgrade, a new shard thus joins an old one, which is about to go.
    for shards in [requirement(SIGNALLING_LABEL, "Exists", &[]), requirement(SIGNALLING_LABEL, "In", &[revision])] {
        avoid_other_shards(model, shards, APART, affinity);
    }
}

/// Adds the rule to a bridge. Otherwise, one node could have one shard's Jicofo and the other's bridge.
pub(crate) fn add_to_bridge(model: &ShardModel, revision: &str, pod: &mut Pod) {
    if model.jitsi.is_none() || !model.bridges.pod.default_affinity {
        return;
    }

    let affinity = pod.spec.get_or_insert_default().affinity.get_or_insert_default();
    let apart = APART.map(|(topology, weight)| (topology, weight / BRIDGE_DIVISOR));
    prefer_own_shard(model, revision, TOGETHER / BRIDGE_DIVISOR, affinity);
    avoid_other_shards(model, requirement(SIGNALLING_LABEL, "Exists", &[]), apart, affinity);
}

fn prefer_own_shard(model: &ShardModel, revision: &str, weight: i32, affinity: &mut Affinity) {
    let mut pods = vec![
        requirement(SHARD_LABEL, "In", &[&model.name]),
        requirement("app.kubernetes.io/component", "In", &[Component::Prosody.as_str(), Component::Jicofo.as_str()]),
    ];
    // In an upgrade, the pods of an earlier shard with this name may still be terminating.
    pods.extend(model.jitsi.as_ref().map(|_| requirement(SIGNALLING_LABEL, "In", &[revision])));

    let near = affinity.pod_affinity.get_or_insert_default();
    near.preferred_during_scheduling_ignored_during_execution.get_or_insert_default().push(term(&pods, NODE, weight));
}

fn avoid_other_shards(
    model: &ShardModel,
    shards: LabelSelectorRequirement,
    weights: [(&str, i32); 2],
    affinity: &mut Affinity,
) {
    let Some(jitsi) = &model.jitsi else { return };
    let pods = [requirement(JITSI_LABEL, "In", &[jitsi]), requirement(SHARD_LABEL, "NotIn", &[&model.name]), shards];

    let away = affinity.pod_anti_affinity.get_or_insert_default();
    let away = away.preferred_during_scheduling_ignored_during_execution.get_or_insert_default();
    away.extend(weights.map(|(topology, weight)| term(&pods, topology, weight)));
}

fn requirement(key: &str, operator: &str, values: &[&str]) -> LabelSelectorRequirement {
    let values = (!values.is_empty()).then(|| values.iter().map(|value| (*value).to_owned()).collect());
    LabelSelectorRequirement { key: key.to_owned(), operator: operator.to_owned(), values }
}

fn term(pods: &[LabelSelectorRequirement], topology: &str, weight: i32) -> WeightedPodAffinityTerm {
    let selector = LabelSelector { match_expressions: Some(pods.to_vec()), match_labels: None };
    let term =
        PodAffinityTerm { label_selector: Some(selector), topology_key: topology.to_owned(), ..Default::default() };

    WeightedPodAffinityTerm { weight, pod_affinity_term: term }
}
