//! Defines the Jigasi group, which is managed like the bridges but has no reversible drain.
//!
//! Jigasi supports only a graceful shutdown: Jicofo stops selecting it, and it exits when its last call ends. Draining
//! a Jigasi therefore shuts it down, and the same timeout serves as both its drain deadline and its shutdown deadline.

use std::{collections::BTreeSet, time::Duration};

use controller_api::{GroupKind, MoveEndpoints};
use controller_objects::build::{self, BalancerAddress, Component};
use controller_plan::{
    bridges::Rules,
    scaling::{GroupModel, Measure, Step},
};

use super::{
    group::{Group, scaled_to_zero},
    state::GroupsState,
};

/// Time allowed for the remaining Jigasi pods to finish their calls after Jigasi is removed from the spec.
const DISABLED_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(4 * 3600);

/// Returns the Jigasi group, or `None` if it cannot start yet, or is disabled and has no pods.
pub(super) fn group(observed: &GroupsState) -> Option<Group> {
    if observed.awaits_env(GroupKind::Jigasi) {
        return None;
    }

    let Some(jigasi) = &observed.model.gateways else { return disabled_group(observed) };
    let scaling = jigasi.group.clone();
    Some(Group {
        kind: GroupKind::Jigasi,
        step: Step::Fixed,
        measure: Measure::Reported,
        user_annotations: jigasi.pod.annotations.clone(),
        revision: build::jigasi_revision(&observed.model, jigasi),
        serves: Vec::new(),
        balancer: BalancerAddress::default(),
        missing_ports: BTreeSet::new(),
        rules: Rules {
            prefix: build::name(&observed.model.name, Component::Jigasi),
            desired: scaling.options.min,
            max: scaling.options.max,
            launch: scaling.launch,
            waits_for_calls: false,
            drain_deadline: jigasi.graceful,
            stop_deadline: jigasi.graceful,
            move_endpoints: MoveEndpoints::Never,
            ports: None,
            awaits: None,
            protect_until: observed.protect_until(&scaling),
        },
        scaling,
    })
}

/// Returns a group of size zero for the pods that remain after Jigasi was disabled, so that they shut down gracefully.
fn disabled_group(observed: &GroupsState) -> Option<Group> {
    observed.pods_of(GroupKind::Jigasi).next()?;
    let scaling = GroupModel { kind: GroupKind::Jigasi, ..scaled_to_zero(&observed.model.bridges.group) };
    Some(Group {
        kind: GroupKind::Jigasi,
        step: Step::Fixed,
        measure: Measure::Reported,
        user_annotations: observed.model.bridges.pod.annotations.clone(),
        revision: String::new(),
        serves: Vec::new(),
        balancer: BalancerAddress::default(),
        missing_ports: BTreeSet::new(),
        rules: Rules {
            prefix: build::name(&observed.model.name, Component::Jigasi),
            desired: 0,
            max: 0,
            launch: true,
            waits_for_calls: false,
            drain_deadline: DISABLED_SHUTDOWN_TIMEOUT,
            stop_deadline: DISABLED_SHUTDOWN_TIMEOUT,
            move_endpoints: MoveEndpoints::Never,
            ports: None,
            awaits: None,
            protect_until: None,
        },
        scaling,
    })
}
