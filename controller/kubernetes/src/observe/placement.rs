//! Finds out which of a shard's pods have a node, and which lack capacity. No I/O.

use controller_objects::build::Component;
use controller_plan::capacity::{Placement, Placements};
use k8s_openapi::api::core::v1::Pod;

use super::PodView;

/// Returns whether a message of the API server says that a quota is used up.
pub(crate) fn exceeds_quota(message: &str) -> bool {
    message.contains("exceeded quota")
}

/// Returns the placement of a shard's `pods`. `refusal` gives the reason why a component's latest pod was not created.
pub(crate) fn placements(
    pods: &[Pod],
    is_unreachable: impl Fn(&str) -> bool,
    refusal: impl Fn(Component) -> Option<String>,
) -> Placements {
    let of = |component: Component| {
        let own = pods.iter().map(PodView).filter(|pod| pod.component() == Some(component.as_str()));
        let mut found: Vec<_> = own.filter_map(|pod| placement(pod, &is_unreachable)).collect();

        if let Some(message) = refusal(component) {
            found.push(if exceeds_quota(&message) { Placement::NoCapacity } else { Placement::Pending });
        }
        found
    };

    Placements {
        prosody: of(Component::Prosody),
        jicofo: of(Component::Jicofo),
        web: of(Component::Web),
        bridges: of(Component::Jvb),
    }
}

fn placement(pod: PodView<'_>, is_unreachable: impl Fn(&str) -> bool) -> Option<Placement> {
    if pod.node_name().is_some_and(is_unreachable) {
        return Some(Placement::Unreachable);
    }
    if pod.is_deleting() || pod.has_terminated() {
        return None;
    }
    if pod.node_name().is_some() || pod.phase() != "Pending" {
        return Some(Placement::Placed);
    }

    Some(if lacks_capacity(pod) { Placement::NoCapacity } else { Placement::Pending })
}

/// Returns whether the scheduler has found a suitable node for the pod, but none with enough free resources.
pub(crate) fn lacks_capacity(pod: PodView<'_>) -> bool {
    pod.is_unschedulable()
        && ["Insufficient", "Too many pods"].iter().any(|words| pod.scheduler_message().contains(words))
}

/// Returns whether no node takes the web server that replaces one on a cordoned node. It is a shard's smallest pod.
pub(crate) fn has_no_other_node(pods: &[Pod]) -> bool {
    pods.iter().map(PodView).any(|pod| pod.component() == Some(Component::Web.as_str()) && pod.is_unschedulable())
}
