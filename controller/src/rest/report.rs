//! Builds the response of `GET /groups/:name/report`. No I/O.

use jiff::Timestamp;
use serde_json::Value;

use super::{
    backend::InstanceState,
    group::ScalingGroup,
    wire::{GroupReport, InstanceReport},
};
use crate::{api::GroupKind, plan::report::Busy};

/// Builds a group's report from its instances.
pub(super) fn group_report(group: &ScalingGroup, instances: &[InstanceState]) -> GroupReport {
    let mut report =
        GroupReport { group_name: group.name.clone(), desired_count: group.desired(), ..GroupReport::default() };
    for instance in instances {
        let entry = instance_report(group.model.kind, instance);
        report.count += usize::from(!instance.terminated);
        report.provisioning_count += usize::from(entry.scale_status == "PROVISIONING");
        // jitsi-autoscaler counts only recorders as available or busy. Roompin also counts empty bridges as available
        // and occupied bridges as busy.
        report.available_count += usize::from(matches!(entry.scale_status.as_str(), "IDLE" | "ONLINE"));
        report.busy_count += usize::from(matches!(entry.scale_status.as_str(), "BUSY" | "IN USE"));
        report.expired_count += usize::from(entry.scale_status == "EXPIRED");
        let in_cloud = matches!(entry.cloud_status.as_str(), "PROVISIONING" | "RUNNING");
        report.cloud_count += usize::from(in_cloud);
        report.untracked_count += usize::from(in_cloud && entry.scale_status == "unknown");
        report.shutdown_count += usize::from(entry.scale_status == "SHUTDOWN COMPLETE");
        report.shutting_down_count += usize::from(entry.is_shutting_down);
        report.shutdown_error_count += usize::from(entry.shutdown_error);
        report.reconfigure_error_count += usize::from(entry.reconfigure_error);
        report.reconfigure_scheduled_count += usize::from(!entry.reconfigure_scheduled.is_empty());
        report.scale_down_protected_count += usize::from(entry.is_scale_down_protected);
        report.instances.push(entry);
    }
    report.instances.sort_by(|a, b| a.instance_id.cmp(&b.instance_id));
    report
}

fn instance_report(kind: GroupKind, instance: &InstanceState) -> InstanceReport {
    let sidecar = instance.sidecar.clone().unwrap_or_default();
    let report = instance.report.clone().unwrap_or_default();
    let leaving = instance.shutdown_requested
        || instance.draining
        || sidecar.shutdown_status
        || report.graceful_shutdown == Some(true)
        || report.shutting_down == Some(true);
    InstanceReport {
        instance_id: instance.id.clone(),
        display_name: instance.name.clone(),
        instance_name: sidecar.name.unwrap_or_else(|| instance.name.clone()),
        scale_status: scale_status(kind, instance).to_owned(),
        cloud_status: instance.cloud_status.to_owned(),
        version: report.version.or(sidecar.version).unwrap_or_else(|| "unknown".to_owned()),
        private_ip: instance.private_ip.clone(),
        public_ip: sidecar.public_ip,
        is_shutting_down: !instance.terminated && leaving,
        shutdown_complete: if instance.terminated {
            Value::from(instance.terminated_at.map_or_else(|| "unknown".to_owned(), iso))
        } else {
            Value::Bool(false)
        },
        is_scale_down_protected: instance.protected,
        reconfigure_scheduled: instance.reconfigure.clone().unwrap_or_default(),
        last_reconfigured: sidecar.reconfigured.unwrap_or_default(),
        reconfigure_error: sidecar.reconfigure_error,
        reconfigure_warning: instance.reconfigure_warning().map(str::to_owned),
        shutdown_error: sidecar.shutdown_error,
    }
}

/// Formats a time like JavaScript's `Date.toISOString`.
#[must_use]
pub fn iso(time: Timestamp) -> String {
    format!("{time:.3}")
}

fn scale_status(kind: GroupKind, instance: &InstanceState) -> &'static str {
    if instance.terminated {
        return "SHUTDOWN COMPLETE";
    }
    let (report, sidecar) = (instance.report.as_ref(), instance.sidecar.as_ref());
    if let Some(report) = report
        && report.graceful_shutdown == Some(true)
        && report.shutting_down != Some(true)
    {
        return "GRACEFUL SHUTDOWN";
    }
    if instance.shutdown_requested
        || sidecar.is_some_and(|sidecar| sidecar.shutdown_status)
        || report.is_some_and(|report| report.shutting_down == Some(true))
    {
        return "SHUTDOWN";
    }
    let Some(report) = report else {
        return match (instance.starting, sidecar) {
            (true, _) => "PROVISIONING",
            (false, Some(_)) => "SIDECAR_RUNNING",
            (false, None) => "unknown",
        };
    };
    if kind.is_recorder() {
        return match report.busy {
            Some(Busy::Idle) => "IDLE",
            Some(Busy::Busy) => "BUSY",
            Some(Busy::Expired) => "EXPIRED",
            None => "SIDECAR_RUNNING",
        };
    }
    match report.endpoints {
        Some(0) => "ONLINE",
        Some(_) => "IN USE",
        None if report.conferences.is_some_and(|number| number > 0) => "IN USE",
        None => "ONLINE",
    }
}

// Names from earlier releases.
#[doc(hidden)]
pub use super::compat::report;
