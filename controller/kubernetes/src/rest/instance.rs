//! Reads the state of an instance from its pod: the latest report and pending requests. No I/O.

use controller_api::{
    DRAIN_SINCE, GroupKind, PROTECTED_UNTIL, RECONFIGURE_REQUESTED, SHARD_LABEL, SHUTDOWN_REQUESTED, SHUTDOWN_SINCE,
};
use controller_plan::report::Report;
use controller_rest::{backend::InstanceState, sidecar::SidecarState};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use crate::observe::PodView;

/// Annotation on a pod: its sidecar's metadata and status flags, as JSON of at most 1 KiB ([`SidecarState`]).
pub const SIDECAR: &str = "apps.jit.si/sidecar";

/// View of a pod as an instance of a group.
pub struct Instance<'a>(pub &'a Pod);

impl<'a> Instance<'a> {
    fn view(&self) -> PodView<'a> {
        PodView(self.0)
    }

    /// Returns the name of the instance's shard.
    #[must_use]
    pub fn shard(&self) -> Option<&str> {
        self.view().label(SHARD_LABEL)
    }

    /// Returns the kind of the instance's group.
    #[must_use]
    pub fn kind(&self) -> Option<GroupKind> {
        let component = self.view().component()?;
        GroupKind::ALL.into_iter().find(|kind| kind.as_str() == component)
    }

    /// Returns the latest load report.
    #[must_use]
    pub fn report(&self) -> Option<Report> {
        self.view().report()
    }

    /// Returns the state that the sidecar last reported.
    #[must_use]
    pub fn said(&self) -> SidecarState {
        self.view().annotation(SIDECAR).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// Returns whether a shutdown was requested or started, or the pod is being deleted.
    #[must_use]
    pub fn shall_end(&self) -> bool {
        self.view().non_empty_annotation(SHUTDOWN_REQUESTED).is_some()
            || self.view().non_empty_annotation(SHUTDOWN_SINCE).is_some()
            || self.view().is_deleting()
    }

    /// Returns the earliest of three times: when the shutdown was requested, when the shutdown command was sent, and
    /// when the pod was deleted.
    #[must_use]
    pub(crate) fn end_asked(&self) -> Option<Timestamp> {
        let deleted = self.0.metadata.deletion_timestamp.as_ref().map(|time| time.0);
        let annotated = [SHUTDOWN_REQUESTED, SHUTDOWN_SINCE].map(|key| self.view().parsed_annotation(key));
        annotated.into_iter().flatten().chain(deleted).min()
    }

    /// Returns whether the instance is draining or shutting down. A drain can still be cancelled.
    #[must_use]
    pub fn leaves(&self) -> bool {
        let report = self.report().unwrap_or_default();
        self.shall_end()
            || self.view().non_empty_annotation(DRAIN_SINCE).is_some()
            || self.said().shutdown_status
            || report.graceful_shutdown == Some(true)
            || report.shutting_down == Some(true)
    }

    /// Returns the time of the pending reconfiguration request.
    #[must_use]
    pub fn reconfigure(&self) -> Option<&str> {
        self.view().non_empty_annotation(RECONFIGURE_REQUESTED)
    }

    /// Returns whether the instance is protected from scale-down.
    #[must_use]
    pub fn protected(&self, now: Timestamp) -> bool {
        self.view().parsed_annotation(PROTECTED_UNTIL).is_some_and(|until: Timestamp| until > now)
    }

    /// Returns whether the pod has terminated.
    #[must_use]
    pub fn ended(&self) -> bool {
        self.view().has_terminated()
    }

    /// Returns the termination time from the pod's container statuses.
    #[must_use]
    pub(crate) fn ended_at(&self) -> Option<Timestamp> {
        self.view().terminated_at()
    }

    /// Returns the pod's phase.
    #[must_use]
    pub fn phase(&self) -> &str {
        self.view().phase()
    }

    /// Returns whether the pod is ready.
    #[must_use]
    pub fn ready(&self) -> bool {
        self.view().is_ready()
    }

    /// Returns the pod's primary IP address, even if the pod has terminated.
    #[must_use]
    pub fn address(&self) -> Option<&str> {
        self.view().last_known_address()
    }

    /// Returns all IP addresses of the pod, even if it has terminated.
    #[must_use]
    pub fn addresses(&self) -> Vec<std::net::IpAddr> {
        self.view().last_known_addresses()
    }

    /// Converts the pod to the backend-independent state that the route handlers use.
    pub fn state(&self, now: Timestamp) -> InstanceState {
        InstanceState {
            id: self.0.name_any(),
            name: self.0.name_any(),
            private_ip: self.address().map(str::to_owned),
            cloud_status: match self.phase() {
                "Succeeded" | "Failed" => "TERMINATED",
                _ if self.view().is_deleting() => "TERMINATING",
                "Running" => "RUNNING",
                _ => "PROVISIONING",
            },
            created: self.0.metadata.creation_timestamp.as_ref().map(|time| time.0),
            starting: !self.ready(),
            report: self.report(),
            sidecar: self.view().annotation(SIDECAR).map(|_| self.said()),
            draining: self.view().non_empty_annotation(DRAIN_SINCE).is_some(),
            shutdown_requested: self.shall_end(),
            shutdown_requested_at: self.end_asked(),
            terminated: self.ended(),
            terminated_at: self.ended().then(|| self.ended_at()).flatten(),
            protected: self.protected(now),
            membership: None,
            is_outdated: false,
            reconfigure: self.reconfigure().map(str::to_owned),
        }
    }
}

#[cfg(test)]
mod tests {
    use controller_api::REPORT;
    use controller_plan::report::REPORT_LIMIT;
    use serde_json::json;

    use super::*;

    #[test]
    fn oversized_report_is_ignored() {
        let endpoints = |size: usize| {
            let text = format!("{:size$}", r#"{"endpoints":3}"#);
            let pod = serde_json::from_value(json!({"metadata": {"annotations": {REPORT: text}}})).unwrap();
            Instance(&pod).report()?.endpoints
        };
        assert_eq!((endpoints(REPORT_LIMIT), endpoints(REPORT_LIMIT + 1)), (Some(3), None));
    }

    #[test]
    fn drain_is_not_a_shutdown_request() {
        let with = |annotations: serde_json::Value| -> Pod {
            serde_json::from_value(json!({"metadata": {"name": "a", "annotations": annotations}})).unwrap()
        };
        let at = "2026-11-21T18:00:00Z";
        let draining = with(json!({DRAIN_SINCE: at}));
        assert!(Instance(&draining).leaves() && !Instance(&draining).shall_end());
        for key in [SHUTDOWN_REQUESTED, SHUTDOWN_SINCE] {
            let pod = with(json!({key: at}));
            assert!(Instance(&pod).shall_end());
            assert_eq!(Instance(&pod).end_asked(), Some(at.parse().unwrap()));
        }
        let empty_request = with(json!({SHUTDOWN_REQUESTED: ""}));
        assert!(!Instance(&empty_request).shall_end() && !Instance(&empty_request).leaves());
    }
}
