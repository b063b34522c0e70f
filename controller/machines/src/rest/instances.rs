//! Describes a group's machines for the group report and the instance audit. No I/O.

use controller_plan::machines::{Machine, Phase, Power, Reason};
use controller_rest::backend::InstanceState;
use jiff::Timestamp;

use crate::{group::Group, groups::Settings};

/// The `cloud_status` of a machine that is missing from the provider's list. jitsi-autoscaler uses the same value.
const UNLISTED: &str = "unknown";

/// Returns the group's machines and its pending launches. A launch has no ID yet, so its name is used instead.
pub(super) fn all(group: &Group, settings: &Settings, now: Timestamp) -> Vec<InstanceState> {
    let launches = group.stored.state.launches.iter().map(|(name, launch)| InstanceState {
        id: name.clone(),
        name: name.clone(),
        cloud_status: UNLISTED,
        created: Some(launch.started),
        starting: true,
        protected: launch.protected_until.is_some_and(|until| until > now),
        ..InstanceState::default()
    });

    group
        .snapshot(&settings.timeouts, now)
        .machines
        .iter()
        .map(|machine| one(group, machine, settings, now))
        .chain(launches)
        .collect()
}

pub(super) fn one(group: &Group, machine: &Machine<'_>, settings: &Settings, now: Timestamp) -> InstanceState {
    let record = machine.record;
    let details = group.details.get(machine.id);
    let timed_out = record.shutdown.is_some_and(|shutdown| shutdown.reason == Reason::NeverReported);
    let sidecar = details.map(|details| &details.state);
    let sidecar = sidecar.filter(|sidecar| machine.reporting || sidecar.shutdown_status);
    let only_polls = sidecar.is_some_and(|sidecar| sidecar.instance_id.is_none());

    InstanceState {
        id: machine.id.to_owned(),
        name: record.name.clone(),
        private_ip: details.and_then(|details| details.private_ip.clone()),
        cloud_status: match machine.listed.map(|listed| listed.power) {
            _ if record.deleted.is_some() => "TERMINATING",
            Some(Power::Starting) => "PROVISIONING",
            Some(Power::Running) => "RUNNING",
            Some(Power::Stopped) => "STOPPED",
            Some(Power::Terminating) => "TERMINATING",
            None => UNLISTED,
        },
        created: Some(record.created),
        starting: (record.is_starting() && !timed_out) || only_polls,
        report: machine.report().cloned(),
        sidecar: sidecar.cloned(),
        draining: false,
        shutdown_requested: record.shutdown.is_some(),
        shutdown_requested_at: record.shutdown.map(|shutdown| shutdown.requested),
        terminated: machine.phase() == Phase::Ended,
        terminated_at: record.confirmed.or(record.deleted),
        protected: record.is_protected(now),
        reconfigure: record.reconfigure.clone(),
        membership: machine.membership(),
        is_outdated: record.is_outdated(group.stored.definition.instance_configuration_id(&settings.defaults)),
    }
}
