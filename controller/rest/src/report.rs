//! Builds the response of `GET /groups/:name/report`. No I/O.

use controller_api::GroupKind;
use controller_plan::report::{Busy, Report};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    backend::InstanceState,
    group::ScalingGroup,
    wire::{GroupReport, InstanceReport},
};

const UNKNOWN: &str = "unknown";

/// Builds a group's report from its instances.
pub fn group_report(group: &ScalingGroup, instances: &[InstanceState]) -> GroupReport {
    let mut report =
        GroupReport { group_name: group.name.clone(), desired_count: group.desired(), ..GroupReport::default() };

    for instance in instances {
        let entry = instance_report(group, instance);

        // `count` must include terminated instances and those that the cloud does not list, because Jitsi's scripts
        // subtract both from it.
        report.count += usize::from(entry.scale_status != UNKNOWN || entry.cloud_status == UNKNOWN);
        report.provisioning_count += usize::from(entry.scale_status == "PROVISIONING");

        // jitsi-autoscaler counts only recorders as available or busy. Roompin also counts empty bridges as available
        // and occupied bridges as busy.
        let available = if group.model.kind.is_recorder() { "IDLE" } else { "SIDECAR_RUNNING" };
        report.available_count += usize::from(entry.scale_status == available);
        report.busy_count += usize::from(matches!(entry.scale_status.as_str(), "BUSY" | "IN USE"));
        report.expired_count += usize::from(entry.scale_status == "EXPIRED");

        let in_cloud = matches!(entry.cloud_status.as_str(), "PROVISIONING" | "RUNNING");
        report.cloud_count += usize::from(in_cloud);
        report.untracked_count += usize::from(in_cloud && entry.scale_status == UNKNOWN);

        report.shutdown_count += usize::from(instance.terminated);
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

/// Like [`group_report`], but adds the fields that only machines have: `shardsJoined`, `shardsConfigured` and
/// `isOutdated`.
pub(super) fn extended_report(group: &ScalingGroup, instances: &[InstanceState]) -> Value {
    let mut report = json!(group_report(group, instances));
    let mut sorted: Vec<_> = instances.iter().collect();
    sorted.sort_by_key(|instance| &instance.id);

    for (entry, instance) in report["instances"].as_array_mut().into_iter().flatten().zip(sorted) {
        if let Some(shards) = instance.membership {
            entry["shardsJoined"] = shards.joined.into();
            entry["shardsConfigured"] = shards.configured.into();
        }
        if instance.is_outdated {
            entry["isOutdated"] = true.into();
        }
    }
    report
}

fn instance_report(group: &ScalingGroup, instance: &InstanceState) -> InstanceReport {
    let sidecar = instance.sidecar.clone().unwrap_or_default();
    // For a pod without a sidecar, the statistics that the controller polls take the place of the sidecar's state.
    let polled = instance.report.clone().filter(|_| instance.sidecar.is_none()).unwrap_or_default();
    let leaving = instance.shutdown_requested
        || instance.draining
        || sidecar.shutdown_status
        || polled.graceful_shutdown == Some(true)
        || polled.shutting_down == Some(true);

    InstanceReport {
        instance_id: instance.id.clone(),
        group: group.name.clone(),
        display_name: if instance.cloud_status == UNKNOWN { UNKNOWN.to_owned() } else { instance.name.clone() },
        instance_name: sidecar.name.unwrap_or_else(|| UNKNOWN.to_owned()),
        scale_status: scale_status(group.model.kind, instance).to_owned(),
        cloud_status: instance.cloud_status.to_owned(),
        version: sidecar.version.or(polled.version).unwrap_or_else(|| UNKNOWN.to_owned()),
        private_ip: instance.private_ip.clone(),
        public_ip: sidecar.public_ip,
        is_shutting_down: leaving,
        shutdown_complete: if instance.terminated {
            Value::from(instance.terminated_at.map_or_else(|| UNKNOWN.to_owned(), iso))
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
    let report = instance.report.as_ref();
    let sidecar = instance.sidecar.as_ref();
    let is_graceful = report.is_some_and(|report| report.graceful_shutdown == Some(true));
    // A sidecar's ID is stored with its first report, so a stored ID shows that the sidecar has reported. A starting
    // instance whose sidecar has only polled for commands stays `PROVISIONING`.
    let has_reported = report.is_some() || sidecar.is_some_and(|sidecar| sidecar.instance_id.is_some());
    let is_logged_out = instance.membership.is_some_and(|shards| shards.joined == 0);

    match sidecar {
        Some(sidecar) if sidecar.shutdown_status => "SHUTDOWN",
        // After a requested shutdown, jitsi-autoscaler continues to show what the sidecar last reported. Such an
        // instance therefore skips this arm.
        _ if instance.terminated && (sidecar.is_none() || !instance.shutdown_requested) => "SHUTDOWN COMPLETE",
        _ if instance.starting && !has_reported => "PROVISIONING",
        _ if is_logged_out && !is_graceful && report.is_some_and(Report::is_idle) => load_status(kind, None),
        // Ignore the stored statistics if the sidecar can no longer read new ones, because a pod keeps its last
        // statistics after its process has died.
        Some(sidecar) => load_status(kind, report.filter(|_| !sidecar.stats_error)),
        None if !has_reported => UNKNOWN,
        None if report.is_some_and(|report| report.shutting_down == Some(true)) => "SHUTDOWN",
        None if instance.shutdown_requested && !is_graceful => "SHUTDOWN",
        None => load_status(kind, report),
    }
}

/// Returns the status that follows from the statistics. The names are misleading, but Jitsi's scripts depend on them:
/// `SIDECAR_RUNNING` is a working bridge but a broken recorder, and `ONLINE` is a broken bridge.
fn load_status(kind: GroupKind, report: Option<&Report>) -> &'static str {
    if kind.is_recorder() {
        return match report.and_then(|report| report.busy) {
            Some(Busy::Idle) => "IDLE",
            Some(Busy::Busy) => "BUSY",
            Some(Busy::Expired) => "EXPIRED",
            None => "SIDECAR_RUNNING",
        };
    }

    match report {
        None => "ONLINE",
        Some(report) if report.graceful_shutdown == Some(true) => "GRACEFUL SHUTDOWN",
        Some(report) if report.endpoints.or(report.conferences).is_some_and(|count| count > 0) => "IN USE",
        Some(_) => "SIDECAR_RUNNING",
    }
}
