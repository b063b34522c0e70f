//! Keeps each bridge of a DaemonSet in drain mode for as long as its node is cordoned.

use controller_api::DRAIN_SINCE;
use controller_plan::{Note, cordon::node_deadline, report::Report};
use futures_util::future::{OptionFuture, join_all};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::json;

use super::{act::move_participants, state::GroupsState};
use crate::{
    apply,
    observe::PodView,
    reconcile::{
        Context, Error, disruption,
        nodes::NodeState,
        step::{Executor, Step},
    },
};

/// A bridge that drains, or should.
pub(super) struct DrainingBridge {
    pod: Pod,
    node: NodeState,
    /// The bridge's response, or `None` if its process does not run.
    report: Option<Result<Report, String>>,
}

/// What is done to one bridge, in this order. A failure does not affect the other bridges.
pub(super) struct BridgeSteps {
    pod: Pod,
    before: Step,
    /// `Err` if the bridge has not responded.
    command: Result<Option<Command>, String>,
    after: Step,
}

enum Command {
    SetDrainMode(bool),
    MoveParticipants,
}

fn bridges(observed: &GroupsState) -> impl Iterator<Item = PodView<'_>> {
    let of_daemon_set =
        observed.pods.iter().filter(|pod| pod.owner_references().iter().any(|one| one.kind == "DaemonSet"));
    of_daemon_set.map(PodView).filter(|pod| pod.component() == Some("jvb") && !pod.is_deleting())
}

pub(super) async fn poll(context: &Context, observed: &GroupsState) -> Vec<DrainingBridge> {
    let mut polls = Vec::new();
    for pod in bridges(observed) {
        let node = pod.node_name().and_then(|name| observed.nodes.get(name));
        let Some(node) = node.filter(|node| node.cordoned || pod.annotation(DRAIN_SINCE).is_some()) else { continue };

        let has_process = pod.is_ready() || pod.main_started_at().is_some();
        let address = if has_process { pod.running_address() } else { None };
        polls.push(async move {
            let report = OptionFuture::from(address.map(|ip| context.pod_client.bridge(ip))).await;
            DrainingBridge { pod: pod.0.clone(), node: *node, report }
        });
    }
    join_all(polls).await
}

pub(super) fn follow_nodes(observed: &GroupsState, draining: Vec<DrainingBridge>) -> Vec<BridgeSteps> {
    // Move participants only if some bridge is ready and not draining. Otherwise Jicofo would move them back to the
    // bridge that they came from.
    let may_move = bridges(observed).any(|pod| pod.is_ready() && pod.annotation(DRAIN_SINCE).is_none());
    draining.into_iter().map(|bridge| decide(observed, bridge, may_move)).collect()
}

fn decide(observed: &GroupsState, DrainingBridge { pod, node, report }: DrainingBridge, may_move: bool) -> BridgeSteps {
    let view = PodView(&pod);
    let drain = node.cordoned;

    let mut before = Step::default();
    if drain && view.annotation(DRAIN_SINCE).is_none() {
        let text = format!(
            "{} is draining on the cordoned node {}. A node drain does not wait for a DaemonSet's pod.",
            pod.name_any(),
            view.node_name().unwrap_or_default()
        );
        let annotate = disruption::annotate(&pod, &json!({DRAIN_SINCE: observed.now.to_string()}));
        before = Step::Sequence(vec![annotate.into(), Note::normal("BridgeDraining", text).into()]);
    }

    let report = match report.transpose() {
        Ok(report) => report,
        Err(why) => return BridgeSteps { pod, before, command: Err(why), after: Step::default() },
    };
    let (is_empty, command) = match report {
        None => (view.main_started_at().is_none(), None),
        Some(report) => {
            let is_empty = report.is_idle() && report.drain == Some(true);
            let must_move = drain && may_move && !is_empty && is_overdue(observed, view, &node);
            let set_mode = (report.drain != Some(drain)).then_some(Command::SetDrainMode(drain));
            (is_empty, set_mode.or(must_move.then_some(Command::MoveParticipants)))
        }
    };

    let forget_drain = (!drain).then(|| disruption::annotate(&pod, &json!({DRAIN_SINCE: null})));
    let after = Step::sequence(disruption::allow(&pod, drain && is_empty).into_iter().chain(forget_drain));
    BridgeSteps { pod, before, command: Ok(command), after }
}

fn is_overdue(observed: &GroupsState, pod: PodView<'_>, node: &NodeState) -> bool {
    let since = pod.annotation(DRAIN_SINCE).and_then(|since| since.parse().ok());
    let deadline = node_deadline(node.interrupted, observed.model.node_drain_deadline);
    since
        .zip(deadline)
        .is_some_and(|(since, deadline)| observed.now.duration_since(since).as_secs_f64() >= deadline.as_secs_f64())
}

impl BridgeSteps {
    pub(super) fn is_empty(&self) -> bool {
        !self.before.has_writes() && !matches!(self.command, Ok(Some(_))) && !self.after.has_writes()
    }

    pub(super) async fn take(self, executor: &mut Executor<'_>, observed: &GroupsState) -> Result<(), Error> {
        let context = executor.context;
        let name = self.pod.name_any();
        let failed = |why| Error::PodCommand { pod: name.clone(), why };

        executor.take(self.before).await?;
        match self.command.map_err(failed)? {
            Some(Command::SetDrainMode(drain)) => {
                let request = context.pod_client.drain(PodView(&self.pod).running_address().unwrap_or_default(), drain);
                let what = format!("set the drain mode of {name}");
                apply::command_pod(&context.leadership, &what, request).await?.map_err(failed)?;
            }
            Some(Command::MoveParticipants) => move_participants(context, observed, &self.pod).await?,
            None => {}
        }
        Ok(executor.take(self.after).await?)
    }
}
