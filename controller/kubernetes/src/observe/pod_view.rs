//! Typed access to the metadata and status of a pod. No I/O.

use std::{net::IpAddr, str::FromStr};

use controller_api::REPORT;
use controller_objects::resources::pod::main_container;
use controller_plan::report::{REPORT_LIMIT, Report};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerState, ContainerStatus, Pod, PodCondition};
use kube::ResourceExt;

/// Read-only view of a pod, shared by the reconcilers and the REST API so that they interpret a pod in the same way.
#[derive(Clone, Copy)]
pub(crate) struct PodView<'a>(pub(crate) &'a Pod);

impl<'a> PodView<'a> {
    /// Returns the host port on which a bridge receives media.
    pub(crate) fn media_host_port(self) -> Option<i32> {
        let ports = main_container(self.0)?.ports.as_ref()?;
        ports.iter().find(|port| port.name.as_deref() == Some("media"))?.host_port
    }

    pub(crate) fn label(self, key: &str) -> Option<&'a str> {
        self.0.labels().get(key).map(String::as_str)
    }

    /// Returns the value of the label `app.kubernetes.io/component`.
    pub(crate) fn component(self) -> Option<&'a str> {
        self.label("app.kubernetes.io/component")
    }

    pub(crate) fn annotation(self, key: &str) -> Option<&'a str> {
        self.0.annotations().get(key).map(String::as_str)
    }

    /// Returns the value of an annotation, such as a shutdown request, and treats an empty value as unset.
    pub(crate) fn non_empty_annotation(self, key: &str) -> Option<&'a str> {
        self.annotation(key).filter(|text| !text.is_empty())
    }

    /// Returns an annotation as a timestamp or number, or `None` if it is missing or malformed.
    pub(crate) fn parsed_annotation<T: FromStr>(self, key: &str) -> Option<T> {
        self.annotation(key)?.parse().ok()
    }

    /// Returns the last report from the pod's annotation, unless it is malformed or larger than [`REPORT_LIMIT`].
    pub(crate) fn report(self) -> Option<Report> {
        let text = self.annotation(REPORT).filter(|text| text.len() <= REPORT_LIMIT)?;
        serde_json::from_str(text).ok()
    }

    pub(crate) fn created_at(self) -> Option<Timestamp> {
        self.0.metadata.creation_timestamp.as_ref().map(|time| time.0)
    }

    pub(crate) fn is_deleting(self) -> bool {
        self.0.metadata.deletion_timestamp.is_some()
    }

    pub(crate) fn node_name(self) -> Option<&'a str> {
        self.0.spec.as_ref()?.node_name.as_deref()
    }

    /// Returns the pod's phase. A pod without a status is `Pending`. A pod counts as `Succeeded` or `Failed` once its
    /// main container has exited and will not be restarted, even if an injected sidecar keeps the pod running.
    pub(crate) fn phase(self) -> &'a str {
        let phase = self.0.status.as_ref().and_then(|status| status.phase.as_deref()).unwrap_or("Pending");
        let exit_code =
            self.main_container().and_then(|main| Some(main.state.as_ref()?.terminated.as_ref()?.exit_code));
        let restart_policy = self.0.spec.as_ref().and_then(|spec| spec.restart_policy.as_deref());

        match (phase, exit_code, restart_policy) {
            ("Running", Some(0), Some("Never" | "OnFailure")) if self.containers().len() > 1 => "Succeeded",
            ("Running", Some(_), Some("Never")) if self.containers().len() > 1 => "Failed",
            _ => phase,
        }
    }

    /// Returns whether the pod has ended: its main container has exited and will not be restarted.
    pub(crate) fn has_terminated(self) -> bool {
        matches!(self.phase(), "Succeeded" | "Failed")
    }

    /// Returns the pod condition of the given type.
    pub(crate) fn condition(self, kind: &str) -> Option<&'a PodCondition> {
        self.0.status.as_ref()?.conditions.as_ref()?.iter().find(|one| one.type_ == kind)
    }

    /// Returns whether the condition of the given type is `True`.
    pub(crate) fn has_condition(self, kind: &str) -> bool {
        self.condition(kind).is_some_and(|one| one.status == "True")
    }

    /// Returns the time at which the condition of the given type last changed.
    pub(crate) fn condition_changed_at(self, kind: &str) -> Option<Timestamp> {
        Some(self.condition(kind)?.last_transition_time.as_ref()?.0)
    }

    pub(crate) fn is_ready(self) -> bool {
        self.has_condition("Ready")
    }

    /// Returns whether the scheduler has found no node for the pod.
    pub(crate) fn is_unschedulable(self) -> bool {
        self.condition("PodScheduled")
            .is_some_and(|one| one.status != "True" && one.reason.as_deref() == Some("Unschedulable"))
    }

    /// Returns the message of the `PodScheduled` condition, or an empty string.
    pub(crate) fn scheduler_message(self) -> &'a str {
        self.condition("PodScheduled").and_then(|one| one.message.as_deref()).unwrap_or_default()
    }

    /// Returns the primary IP address in the status, in any phase. Do not connect to it: the address of a terminated
    /// pod may already belong to another pod.
    pub(crate) fn last_known_address(self) -> Option<&'a str> {
        self.0.status.as_ref()?.pod_ip.as_deref().filter(|ip| !ip.is_empty())
    }

    /// Returns the primary IP address while it belongs to the pod, that is, until the pod has terminated.
    pub(crate) fn assigned_address(self) -> Option<&'a str> {
        if self.has_terminated() { None } else { self.last_known_address() }
    }

    /// Returns the primary IP address if the phase is `Running`, for requests that are pointless before the containers
    /// have started.
    pub(crate) fn running_address(self) -> Option<&'a str> {
        if self.phase() == "Running" { self.last_known_address() } else { None }
    }

    /// Returns all IP addresses in the status, in any phase, starting with the primary one. The addresses are in
    /// canonical form, so that they can be compared with a client's address.
    pub(crate) fn last_known_addresses(self) -> Vec<IpAddr> {
        let Some(status) = &self.0.status else { return Vec::new() };
        let all = status.pod_ip.iter().chain(status.pod_ips.iter().flatten().map(|one| &one.ip));
        all.filter_map(|text| text.parse::<IpAddr>().ok()).map(|ip| ip.to_canonical()).collect()
    }

    /// Returns [`Self::last_known_addresses`], or no addresses if the pod has terminated.
    pub(crate) fn assigned_addresses(self) -> Vec<IpAddr> {
        if self.has_terminated() { Vec::new() } else { self.last_known_addresses() }
    }

    /// Returns the statuses of the init containers, followed by those of the other containers.
    pub(crate) fn all_containers(self) -> impl Iterator<Item = &'a ContainerStatus> {
        let init = self.0.status.as_ref().and_then(|status| status.init_container_statuses.as_ref());
        init.into_iter().flatten().chain(self.containers())
    }

    /// Returns the statuses of the containers, excluding init containers.
    fn containers(self) -> &'a [ContainerStatus] {
        self.0.status.as_ref().and_then(|status| status.container_statuses.as_deref()).unwrap_or_default()
    }

    /// Returns the status of the main container.
    fn main_container(self) -> Option<&'a ContainerStatus> {
        let name = &main_container(self.0)?.name;
        self.containers().iter().find(|one| one.name == *name)
    }

    /// Returns the start time of the main container, if it is running.
    pub(crate) fn main_started_at(self) -> Option<Timestamp> {
        Some(self.main_container()?.state.as_ref()?.running.as_ref()?.started_at.as_ref()?.0)
    }

    /// Returns the time at which the main container last exited, even if it has restarted since.
    pub(crate) fn main_exited_at(self) -> Option<Timestamp> {
        let main = self.main_container()?;
        main.state.iter().chain(&main.last_state).filter_map(finished_at).max()
    }

    /// Returns whether the main container is in `CrashLoopBackOff`.
    pub(crate) fn is_main_crash_looping(self) -> bool {
        let reason = self.main_container().and_then(|main| main.state.as_ref()?.waiting.as_ref()?.reason.as_deref());
        reason == Some("CrashLoopBackOff")
    }

    /// Returns the latest exit time among the containers that are currently terminated.
    pub(crate) fn terminated_at(self) -> Option<Timestamp> {
        self.containers().iter().filter_map(|one| finished_at(one.state.as_ref()?)).max()
    }
}

fn finished_at(state: &ContainerState) -> Option<Timestamp> {
    Some(state.terminated.as_ref()?.finished_at.as_ref()?.0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn address_rules_depend_on_phase() {
        for (phase, assigned, running) in [
            ("Pending", true, false),
            ("Running", true, true),
            ("Unknown", true, false),
            ("Succeeded", false, false),
            ("Failed", false, false),
        ] {
            let pod = serde_json::from_value(json!({"status": {"phase": phase, "podIP": "10.0.0.1"}})).unwrap();
            let view = PodView(&pod);
            assert_eq!(view.last_known_address(), Some("10.0.0.1"), "{phase}");
            assert_eq!(view.last_known_addresses().len(), 1, "{phase}");
            assert_eq!(view.assigned_address(), assigned.then_some("10.0.0.1"), "{phase}");
            assert_eq!(view.assigned_addresses().len(), usize::from(assigned), "{phase}");
            assert_eq!(view.running_address(), running.then_some("10.0.0.1"), "{phase}");
        }
    }

    #[test]
    fn addresses_are_canonical_and_never_empty() {
        let status = json!({"podIP": "", "podIPs": [{"ip": "::ffff:10.0.0.1"}, {"ip": "fd00::1"}]});
        let pod = serde_json::from_value(json!({"status": status})).unwrap();
        assert_eq!(PodView(&pod).last_known_address(), None);
        let expected = ["10.0.0.1", "fd00::1"].map(|ip| ip.parse::<IpAddr>().unwrap());
        assert_eq!(PodView(&pod).last_known_addresses(), expected);
    }

    #[test]
    fn injected_sidecar_hides_neither_the_port_nor_the_exit_of_a_bridge() {
        let pod: Pod = serde_json::from_value(json!({
            "metadata": {"labels": {"app.kubernetes.io/component": "jvb"}},
            "spec": {"restartPolicy": "OnFailure", "containers": [
                {"name": "mesh"}, {"name": "jvb", "ports": [{"name": "media-10003", "containerPort": 10003}]},
            ]},
            "status": {"phase": "Running", "containerStatuses": [
                {"name": "mesh", "state": {"running": {}}}, {"name": "jvb", "state": {"terminated": {"exitCode": 0}}},
            ]},
        }))
        .unwrap();
        assert_eq!(
            (controller_objects::build::balanced_port(&pod), PodView(&pod).phase()),
            (Some(10_003), "Succeeded")
        );
    }
}
