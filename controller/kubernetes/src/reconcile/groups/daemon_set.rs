//! Drains the bridges of a DaemonSet while their nodes are being removed.

use std::collections::BTreeMap;

use controller_api::DRAIN_SINCE;
use controller_plan::{Note, cordon::node_deadline};
use kube::{Resource, ResourceExt};
use serde_json::json;

use super::context::GroupContext;
use crate::{
    apply,
    observe::PodView,
    reconcile::{disruption, error::Error, nodes::NodeState},
};

/// Keeps each bridge of the DaemonSet in drain mode for as long as its node is cordoned. A failure for one bridge does
/// not affect the others.
pub(super) async fn follow_nodes(ctx: &GroupContext<'_>, nodes: &BTreeMap<String, NodeState>) -> Result<(), Error> {
    let of_daemon_set = ctx.pods.iter().filter(|pod| pod.owner_references().iter().any(|one| one.kind == "DaemonSet"));
    let bridges: Vec<_> =
        of_daemon_set.map(PodView).filter(|pod| pod.component() == Some("jvb") && !pod.is_deleting()).collect();
    // Move participants only if some bridge is ready and not draining. Otherwise Jicofo would move them back to the
    // bridge that they came from.
    let may_move = bridges.iter().any(|pod| pod.is_ready() && pod.annotation(DRAIN_SINCE).is_none());

    let mut result = Ok(());
    for pod in bridges {
        let node = pod.node_name().and_then(|name| nodes.get(name));
        if let Some(node) = node.filter(|node| node.cordoned || pod.annotation(DRAIN_SINCE).is_some()) {
            result = result.and(set_draining(ctx, pod, node, may_move).await);
        }
    }
    result
}

async fn set_draining(ctx: &GroupContext<'_>, pod: PodView<'_>, node: &NodeState, may_move: bool) -> Result<(), Error> {
    let drain = node.cordoned;
    let context = ctx.context;
    let name = pod.0.name_any();

    if drain && pod.annotation(DRAIN_SINCE).is_none() {
        disruption::annotate(context, pod.0, json!({DRAIN_SINCE: ctx.now.to_string()})).await?;
        let text = format!(
            "{name} is draining on the cordoned node {}. A node drain does not wait for a DaemonSet's pod.",
            pod.node_name().unwrap_or_default()
        );
        context.events.publish(&ctx.shard.object_ref(&()), &[Note::normal("BridgeDraining", text)]).await;
    }

    let mut is_empty = pod.main_started_at().is_none();
    if let Some(ip) = pod.running_address()
        && (pod.is_ready() || !is_empty)
    {
        let failed = |why| Error::Untold { pod: name.clone(), why };
        let report = context.media.bridge(ip).await.map_err(failed)?;
        is_empty = report.is_idle() && report.drain == Some(true);

        if report.drain != Some(drain) {
            let what = format!("set the drain mode of {name}");
            let request = context.media.drain(ip, drain);
            apply::command_pod(&context.leadership, &what, request).await?.map_err(failed)?;
        } else if drain && may_move && !is_empty && is_overdue(ctx, pod, node) {
            super::act::move_participants(ctx, pod.0).await?;
        }
    }

    disruption::allow(context, pod.0, drain && is_empty).await?;
    if !drain {
        disruption::annotate(context, pod.0, json!({DRAIN_SINCE: null})).await?;
    }
    Ok(())
}

fn is_overdue(ctx: &GroupContext<'_>, pod: PodView<'_>, node: &NodeState) -> bool {
    let since = pod.annotation(DRAIN_SINCE).and_then(|since| since.parse().ok());
    let deadline = node_deadline(node.interrupted, ctx.model.node_drain_deadline);
    since
        .zip(deadline)
        .is_some_and(|(since, deadline)| ctx.now.duration_since(since).as_secs_f64() >= deadline.as_secs_f64())
}
