//! Converts audit entries to jitsi-autoscaler's response format. No I/O.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::{Entry, Item};
use crate::{
    backend::InstanceState,
    report::iso,
    wire::{AutoScalerItem, GroupAudit, InstanceAudit, LauncherItem},
};

fn format_or_unknown(time: Option<Timestamp>) -> String {
    time.map_or_else(|| "unknown".to_owned(), iso)
}

/// Builds the response of `GET …/group-audit`.
#[must_use]
pub(crate) fn group_audit(items: &[Item]) -> GroupAudit {
    let mut count_changes = Vec::new();
    let mut launches = Vec::new();
    for item in items.iter().rev() {
        match &item.entry {
            Entry::Scaled { by, count, from, to, periods, why } => count_changes.push(AutoScalerItem {
                timestamp: iso(item.at),
                action_type: match by.as_str() {
                    "schedule" => "scheduledScaling",
                    _ if to < from => "decreaseDesiredCount",
                    _ => "increaseDesiredCount",
                }
                .to_owned(),
                count: *count,
                old_desired_count: *from,
                new_desired_count: *to,
                scale_metrics: periods.clone(),
                detail: (!why.is_empty()).then(|| why.clone()),
            }),
            Entry::Launched { instances, count, desired } => {
                launches.push(launch("scaleUp", item.at, instances.len(), *count, *desired));
            }
            Entry::Retired { instances, count, desired } => {
                launches.push(launch("scaleDown", item.at, instances.len(), *count, *desired));
            }
            _ => {}
        }
    }

    let by_load = items.iter().rev().find_map(|item| match &item.entry {
        Entry::Scaled { periods, .. } if !periods.is_empty() => Some(periods.clone()),
        _ => None,
    });
    let newest = |predicate: fn(&Entry) -> bool| items.iter().rev().find(|item| predicate(&item.entry));
    let launcher = newest(|entry| matches!(entry, Entry::Launched { .. } | Entry::Retired { .. }));
    let scaler = newest(|entry| matches!(entry, Entry::Scaled { .. }));
    let reconfigure_request = newest(|entry| matches!(entry, Entry::ReconfigureAsked { .. }));

    GroupAudit {
        last_launcher_run: format_or_unknown(launcher.map(|item| item.at)),
        last_auto_scaler_run: format_or_unknown(scaler.map(|item| item.at)),
        last_reconfigure_request: format_or_unknown(reconfigure_request.map(|item| item.at)),
        last_scale_metrics: by_load.unwrap_or_default(),
        auto_scaler_action_items: count_changes,
        launcher_action_items: launches,
    }
}

fn launch(action: &str, at: Timestamp, number: usize, count: i32, desired: i32) -> LauncherItem {
    LauncherItem {
        timestamp: iso(at),
        action_type: action.to_owned(),
        count,
        desired_count: desired,
        scale_quantity: i32::try_from(number).unwrap_or(i32::MAX),
    }
}

#[derive(Default)]
struct Times {
    launch: Option<Timestamp>,
    status: Option<Timestamp>,
    terminate: Option<Timestamp>,
    terminated: Option<Timestamp>,
    reconfigure: Option<Timestamp>,
    reconfigured: Option<Timestamp>,
    info: Option<serde_json::Value>,
}

/// Builds the response of `GET …/instance-audit` from the audit log and the state of the existing instances.
pub(crate) fn instance_records(items: &[Item], instances: &[InstanceState]) -> Vec<InstanceAudit> {
    let mut all: BTreeMap<String, Times> = BTreeMap::new();
    for item in items {
        for name in item.entry.instances() {
            let one = all.entry(name.clone()).or_default();
            match &item.entry {
                // A new pod has reused the name, so earlier entries do not apply to it.
                Entry::Launched { .. } => *one = Times { launch: Some(item.at), ..Times::default() },
                Entry::Retired { .. } => one.terminate = Some(item.at),
                Entry::Ended { .. } => one.terminated = Some(item.at),
                Entry::ReconfigureAsked { .. } => one.reconfigure = Some(item.at),
                Entry::Reconfigured { .. } => one.reconfigured = Some(item.at),
                Entry::Scaled { .. } => {}
            }
        }
    }

    for instance in instances {
        let one = all.entry(instance.id.clone()).or_default();
        if let (Some(launch), Some(created)) = (one.launch, instance.created)
            && created.duration_since(launch).as_secs() > 60
        {
            *one = Times::default();
        }

        one.launch = one.launch.or(instance.created);
        one.status = instance.report.as_ref().and_then(|report| report.at);
        one.terminate = one.terminate.or(instance.shutdown_requested_at);
        one.terminated = one.terminated.or(instance.terminated_at);
        one.reconfigure = one.reconfigure.or_else(|| instance.reconfigure.as_ref()?.parse().ok());
        let succeeded = instance.sidecar.as_ref().filter(|sidecar| !sidecar.reconfigure_error);
        one.reconfigured = one.reconfigured.or_else(|| succeeded?.reconfigured.as_ref()?.parse().ok());
        one.info = instance.report.as_ref().and_then(|report| serde_json::to_value(report).ok());
    }

    all.into_iter()
        .map(|(instance_id, times)| InstanceAudit {
            instance_id,
            request_to_launch: format_or_unknown(times.launch),
            latest_status: format_or_unknown(times.status),
            request_to_terminate: format_or_unknown(times.terminate),
            termination_confirmation: format_or_unknown(times.terminated),
            request_to_reconfigure: format_or_unknown(times.reconfigure),
            reconfigure_complete: format_or_unknown(times.reconfigured),
            latest_status_info: times.info,
        })
        .collect()
}
