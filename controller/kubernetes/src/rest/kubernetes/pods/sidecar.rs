//! Handles the messages of sidecars that run in pods.
//!
//! An instance is a managed pod, identified by its name or by the client's address. Reports are written to that pod's
//! annotations, and commands are read from them. Any replica can therefore respond, and a new leader sees all earlier
//! reports.

use std::{net::IpAddr, sync::Arc};

use controller_api::{RECONFIGURE_REQUESTED, REPORT, SHUTDOWN_REQUESTED};
use controller_plan::report::Report;
use controller_rest::{
    audit::Entry,
    auth::Caller,
    backend::{SidecarMessage, SidecarReply},
    metrics::SidecarOutcome,
    refusal::Refusal,
    report::iso,
    sidecar::report::{Details, StatsReport},
    wire::Command,
};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::Patch};
use serde_json::{Value, json};

use crate::{
    apply::{self, read},
    observe::PodView,
    rest::{
        MANAGER, Rest,
        instance::{Instance, SIDECAR},
        kubernetes::audit,
    },
};

/// Stores a sidecar's message in its pod, and returns the pod's pending commands.
pub(super) async fn receive(rest: &Rest, message: &SidecarMessage, caller: &Caller) -> Result<SidecarReply, Refusal> {
    let Some(pod) = identify(rest, message.details(), caller)? else {
        return Ok(SidecarReply::without_commands(SidecarOutcome::Unknown));
    };

    let mut command = match message {
        SidecarMessage::Report(report) => command(&pod, report.stats.as_ref()),
        _ => command(&pod, Instance(&pod).report().as_ref()),
    };

    let (reconfigured, written) = match message {
        SidecarMessage::Report(report) => store_report(rest, &pod, report).await,
        // The pod still exists after its sidecar has reported a shutdown, so store the notification as a request to
        // remove the pod.
        SidecarMessage::Shutdown(_) if PodView(&pod).non_empty_annotation(SHUTDOWN_REQUESTED).is_none() => {
            let written = annotate(rest, &pod, json!({ SHUTDOWN_REQUESTED: iso(rest.now()) })).await;
            (false, written.map(|()| SidecarOutcome::Written))
        }
        SidecarMessage::Poll(_) | SidecarMessage::Shutdown(_) => (false, Ok(SidecarOutcome::Same)),
    };
    if reconfigured {
        command.reconfigure.clear();
    }

    let outcome = match written {
        Ok(outcome) => outcome,
        // The pod was deleted in the meantime.
        Err(error) if error.is_gone() => SidecarOutcome::Unknown,
        Err(error) => {
            tracing::warn!(
                %error,
                pod = pod.name_any(),
                "cannot store a sidecar's report"
            );
            SidecarOutcome::Failed
        }
    };

    Ok(SidecarReply { command, outcome, reconfigured })
}

/// Finds the pod that a request is for, and checks that the client may report for it.
fn identify(rest: &Rest, details: &Details, caller: &Caller) -> Result<Option<Arc<Pod>>, Refusal> {
    let pods = rest.pods.state();
    let names = [details.instance_id.as_deref(), details.pod_name.as_deref(), details.name.as_deref()];
    let mut candidates: Vec<&Arc<Pod>> = Vec::new();
    for name in names.into_iter().flatten() {
        if candidates.is_empty() {
            candidates = pods.iter().filter(|pod| pod.metadata.name.as_deref() == Some(name)).collect();
        }
    }

    let is_source = |pod: &Pod| caller.address.is_some_and(|address| calls_from(pod, address));
    let pod = match candidates.as_slice() {
        // The sidecar may use an ID other than the pod's name, so fall back to the request's source address.
        [] => caller.address.and_then(|address| at(&pods, address)),
        [one] => Some(*one),
        // Several namespaces have a pod of this name. Prefer the pod that the request comes from.
        several => several.iter().copied().find(|pod| is_source(pod)).or(several.first().copied()),
    };
    let Some(pod) = pod else { return Ok(None) };

    let authorized = caller.subject.as_deref() == pod.metadata.name.as_deref() || is_source(pod);
    if rest.settings.ownership && !authorized {
        return Err(Refusal::Forbidden(format!(
            "neither the token's subject nor the client's address matches pod {}",
            pod.name_any()
        )));
    }

    Ok(Some(pod.clone()))
}

/// Returns whether `address` belongs to the pod. A host-network pod has its node's address.
fn calls_from(pod: &Pod, address: IpAddr) -> bool {
    PodView(pod).last_known_addresses().contains(&address)
}

/// Returns the only running pod with this address. Host-network pods never match, because they share the node's
/// address.
fn at(pods: &[Arc<Pod>], address: IpAddr) -> Option<&Arc<Pod>> {
    let mut matching = pods.iter().filter(|pod| !Instance(pod).ended() && calls_from(pod, address));
    let first = matching.next()?;
    let own_network = !first.spec.as_ref().and_then(|spec| spec.host_network).unwrap_or(false);
    (matching.next().is_none() && own_network).then_some(first)
}

/// Returns the command for a pod's sidecar, given the instance's latest report. The shutdown command is sent only to an
/// idle instance. The shutdown scripts in the container images also wait until the instance is idle, but cannot be
/// relied on: they treat a single failed statistics request as idleness and kill the instance.
fn command(pod: &Pod, last: Option<&Report>) -> Command {
    let instance = Instance(pod);
    let shutdown = instance.shall_end() && last.is_some_and(Report::is_idle);
    Command { shutdown, reconfigure: instance.reconfigure().unwrap_or_default().to_owned() }
}

/// Stores the report if it has changed. Also returns whether the requested reconfiguration is complete.
async fn store_report(
    rest: &Rest,
    pod: &Pod,
    stats_report: &StatsReport,
) -> (bool, Result<SidecarOutcome, apply::Error>) {
    let instance = Instance(pod);
    let now = rest.now();
    let requested = instance.reconfigure();
    let done = requested.is_some_and(|requested| stats_report.reconfigured_since(requested));

    let mut changes = serde_json::Map::new();
    if let Some(report) = stats_report.report(instance.report().as_ref(), now) {
        changes.insert(REPORT.to_owned(), to_json_string(&report));
    }

    let before = instance.said();
    let after = stats_report.sidecar_state(&before);
    if after != before {
        changes.insert(SIDECAR.to_owned(), to_json_string(&after));
    }

    let mut outcome = Ok(if changes.is_empty() { SidecarOutcome::Same } else { SidecarOutcome::Written });
    if !changes.is_empty() {
        outcome = annotate(rest, pod, Value::Object(changes)).await.map(|()| SidecarOutcome::Written);
    }

    if done && let Some(requested) = requested {
        // Clear the reconfiguration request only if it is unchanged, because a newer request may have arrived in the
        // meantime.
        match clear_reconfigure_request(rest, pod, requested).await {
            Ok(()) if stats_report.reconfigure_failed() => {}
            Ok(()) => audit::record(rest, pod, |instances| Entry::Reconfigured { instances }).await,
            Err(error) => outcome = outcome.and(Err(error)),
        }
    }

    (done, outcome)
}

fn to_json_string(value: &impl serde::Serialize) -> Value {
    Value::String(serde_json::to_string(value).unwrap_or_default())
}

/// Patches a pod's annotations. The patch includes the UID, so it fails instead of changing a newer pod of the same
/// name.
pub(super) async fn annotate(rest: &Rest, pod: &Pod, annotations: Value) -> Result<(), apply::Error> {
    let api: Api<Pod> = Api::namespaced(rest.client.clone(), &pod.namespace().unwrap_or_default());
    let patch = json!({"metadata": {"uid": pod.uid(), "annotations": annotations}});
    let params = apply::patching(MANAGER);
    read("annotate the pod", api.patch(&pod.name_any(), &params, &Patch::Merge(&patch))).await.map(|_| ())
}

async fn clear_reconfigure_request(rest: &Rest, pod: &Pod, requested: &str) -> Result<(), apply::Error> {
    let api: Api<Pod> = Api::namespaced(rest.client.clone(), &pod.namespace().unwrap_or_default());
    let path = format!("/metadata/annotations/{}", RECONFIGURE_REQUESTED.replace('~', "~0").replace('/', "~1"));
    let operations = json!([
        {"op": "test", "path": "/metadata/uid", "value": pod.uid()},
        {"op": "test", "path": path, "value": requested},
        {"op": "remove", "path": path},
    ]);
    let Ok(operations) = serde_json::from_value(operations) else { return Ok(()) };

    let params = apply::patching(MANAGER);
    let patch = Patch::<Pod>::Json(operations);
    match read("annotate the pod", api.patch(&pod.name_any(), &params, &patch)).await {
        // The JSON Patch `test` operation failed, because the annotation holds a newer request.
        Err(error) if error.answer().is_some_and(kube::core::Status::is_invalid) => Ok(()),
        other => other.map(|_| ()),
    }
}

#[cfg(test)]
mod tests {
    use controller_api::SHUTDOWN_SINCE;

    use super::*;

    /// A busy instance must not get the shutdown command, because the sidecar's scripts would kill it after a single
    /// failed statistics request.
    #[test]
    fn only_idle_instance_gets_the_shutdown_command() {
        let pod = |annotations: Value| -> Pod {
            serde_json::from_value(json!({"metadata": {"name": "a", "annotations": annotations}})).unwrap()
        };
        let requested = pod(json!({SHUTDOWN_SINCE: "2026-11-21T18:00:00Z"}));
        let parse =
            |stats: Value| StatsReport::of(&json!({"instance": {"instanceId": "a"}, "stats": stats})).unwrap().stats;
        let gets_shutdown = |stats: Value| command(&requested, parse(stats).as_ref()).shutdown;
        for idle in [
            json!({"participants": 3, "octo_endpoints": 3, "conferences": 1}),
            json!({"conferences": 0}),
            json!({"status": {"busyStatus": "IDLE"}}),
            json!({"status": {"busyStatus": "EXPIRED"}}),
        ] {
            assert!(gets_shutdown(idle.clone()), "{idle}");
        }
        for in_use in [
            json!({"participants": 1, "conferences": 1}),
            json!({"conferences": 1}),
            json!({"status": {"busyStatus": "BUSY"}}),
            json!({"stress_level": 0.0}),
            json!({}),
        ] {
            assert!(!gets_shutdown(in_use.clone()), "{in_use}");
        }
        let idle = parse(json!({"conferences": 0}));
        assert!(!command(&pod(json!({})), idle.as_ref()).shutdown, "no shutdown was requested");
    }
}
