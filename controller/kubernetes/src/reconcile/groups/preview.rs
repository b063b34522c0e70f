//! Describes the decision about a shard's groups, for the [preview](crate::preview).

use controller_api::{GroupKind, GroupStatus, SHARD_LABEL, TEMPLATE_REVISION};
use controller_plan::report::Busy;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ObjectMeta;

use super::{decide::GroupsDecision, observe::Observed};
use crate::{
    apply::ownership::COMPONENT,
    kube_client::reader::Reader,
    observe::PodView,
    preview::{
        Error,
        capacity::{Pods, group_pod},
        effects::{Effects, PodChange},
    },
    reconcile::{Context, runner::Observation},
};

/// The changes to the Jitsi's shards that affect a shard's groups.
#[derive(Clone, Copy)]
pub(in crate::reconcile) struct Circumstances {
    /// Whether this shard gets a new spec. If not, its groups change their sizes only with the load.
    pub(in crate::reconcile) is_updated: bool,
    /// Whether a shard is created, which shared bridges learn of only at their start.
    pub(in crate::reconcile) has_new_sibling: bool,
}

pub(in crate::reconcile) async fn add_effects(
    context: &Context,
    reader: &Reader,
    shard: &ObjectMeta,
    circumstances: Circumstances,
    effects: &mut Effects,
) -> Result<(), Error> {
    let GroupsDecision::Write(update) = Observed::read(context, reader, shard).await?.decide() else { return Ok(()) };
    let model = &update.state.model;

    for kind in GroupKind::ALL {
        let plan = update.plans.iter().find(|plan| plan.group.kind == kind);
        let recorders = update.recorders.iter().find(|plan| plan.kind == kind);

        // Pods that are already out of service are left from an earlier change.
        let members = plan.iter().flat_map(|plan| &plan.members).map(|member| &member.bridge);
        let mut bridges = members.zip(update.state.pods_of(kind));
        let mut found = recorders.iter().flat_map(|plan| &plan.found);
        // A bridge counts as current for as long as its replacement would lack an address.
        let is_old = |pod: &Pod| PodView(pod).annotation(TEMPLATE_REVISION) != plan.map(|plan| &*plan.group.revision);
        let is_outdated = bridges
            .any(|(one, pod)| (!one.current || is_old(pod)) && !one.deleting && one.drain_state.drain_since.is_none())
            || found.any(|one| !one.current && !one.deleting && one.label.is_none_or(|label| label == Busy::Idle))
            || (kind == GroupKind::Jvb && model.bridges.shared && circumstances.has_new_sibling);

        let size = |status: Option<&GroupStatus>| status.map_or(0, |status| status.desired.unsigned_abs() as usize);
        let before = size(update.state.previous_status(kind));
        let after = size(plan.map(|plan| &plan.status).or_else(|| recorders?.status.as_ref()));
        let spec = group_pod(model, kind).map(|(_, spec)| spec);

        effects.add_pods(PodChange {
            component: kind.as_str(),
            selector: format!("{SHARD_LABEL}={},{COMPONENT}={}", model.name, kind.as_str()),
            before,
            restarts: is_outdated && spec.is_some(),
            after: Pods {
                spec: spec.unwrap_or_default(),
                count: Some(if circumstances.is_updated { after } else { before }),
            },
            surges: true,
        });
    }
    Ok(())
}
