//! Handles the messages of sidecars that run on machines.
//!
//! A sidecar's token has no subject, and all machines share one signing key. A machine is therefore identified only by
//! the `group` and `instanceId` of its messages. Reports are not written to disk, because sidecars repeat them every
//! minute.

use std::sync::Arc;

use controller_plan::machines::{Identity, Origin};
use controller_rest::{
    audit::Entry,
    backend::{SidecarMessage, SidecarReply},
    metrics::SidecarOutcome,
    sidecar::{
        SidecarState,
        report::{Details, StatsReport},
    },
    wire::Command,
};
use jiff::Timestamp;

use crate::{
    group::{Group, IDENTITY_ADVICE},
    groups::{Error, Groups, Settings, Shared},
};

/// The group to which jitsi-autoscaler assigns a sidecar that names none.
const DEFAULT_GROUP: &str = "default";
/// Number of sidecars that the process tracks in addition to `--max-machines`, in all groups together. Once that total
/// is reached, messages from new sidecars are ignored.
pub(super) const MAX_EXTRA_SIDECARS: usize = 2000;

/// Records a sidecar's message, and returns the pending commands of its machine.
pub(super) async fn receive(groups: &Arc<Groups>, message: &SidecarMessage) -> SidecarReply {
    let details = message.details();
    let unknown = SidecarReply::without_commands(SidecarOutcome::Unknown);
    let Some(shared) = find_group(groups, details) else {
        note_wrong_group(groups, details);
        return unknown;
    };

    let (name, id, is_new, is_matched) = {
        let group = shared.lock();
        let state = &group.stored.state;
        let id = state.machine_id(instance_id(details), machine_name(details));
        let is_new = !state.machines.contains_key(id) && !group.details.contains_key(id);
        (group.stored.definition.name.clone(), id.to_owned(), is_new, has_machine(&group, details))
    };
    if !is_matched && groups.all().iter().any(|other| has_machine(&other.lock(), details)) {
        note_wrong_group(groups, details);
    }

    let report = match message {
        SidecarMessage::Shutdown(_) if is_new => return unknown,
        SidecarMessage::Shutdown(_) => {
            let identity = identity(details);
            let timeouts = &groups.settings.timeouts;
            let is_last = shared.lock().observed.record_confirmation(&id, &identity, timeouts, groups.now());
            let outcome = if is_last { confirm(groups, &name, &id).await } else { SidecarOutcome::Same };
            return SidecarReply::without_commands(outcome);
        }
        SidecarMessage::Poll(_) => None,
        SidecarMessage::Report(report) => Some(&**report),
    };

    if is_new && is_full(groups) {
        return unknown;
    }
    let command = record(&mut shared.lock(), &id, details, report, &groups.settings, groups.now());
    let Some(command) = command else { return unknown };

    let outcome = if report.is_some() { SidecarOutcome::Written } else { SidecarOutcome::Same };
    let mut reply = SidecarReply { command, outcome, reconfigured: false };

    let requested = &reply.command.reconfigure;
    if let Some(report) = report.filter(|report| !requested.is_empty() && report.reconfigured_since(requested)) {
        match complete_reconfiguration(groups, &name, &id, report).await {
            Ok(completed) => reply.reconfigured = completed,
            Err(error) => reply.outcome = failure(&name, &error),
        }
        reply.command.reconfigure.clear();
    }

    reply
}

fn instance_id(details: &Details) -> &str {
    details.instance_id.as_deref().unwrap_or_default()
}

fn machine_name(details: &Details) -> Option<&str> {
    details.name.as_deref().or(details.hostname.as_deref())
}

fn identity(details: &Details) -> Identity {
    Identity {
        instance_id: instance_id(details).to_owned(),
        name: machine_name(details).map(str::to_owned),
        address: details.private_ip.clone(),
    }
}

/// Returns whether the sidecar's machine is known to belong to the group, because the group launched it or the provider
/// listed it there. A sidecar's own report does not count.
fn has_machine(group: &Group, details: &Details) -> bool {
    let state = &group.stored.state;
    let record = state.machines.get(state.machine_id(instance_id(details), machine_name(details)));
    record.is_some_and(|record| record.origin != Origin::Reported)
}

fn note_wrong_group(groups: &Groups, details: &Details) {
    if groups.note_unattributed_message() {
        tracing::warn!(
            group = details.group,
            id = details.instance_id,
            advice = IDENTITY_ADVICE,
            "a sidecar names the wrong group; machines that do not report are kept"
        );
    }
}

/// Returns the group that a sidecar names. If there is no such group, returns the only group that has a machine with
/// the sidecar's ID or name.
fn find_group(groups: &Groups, details: &Details) -> Option<Shared> {
    let name = details.group.as_deref().unwrap_or(DEFAULT_GROUP);
    groups.get(name).or_else(|| {
        groups.note_unknown_group(name);
        let mut owners = groups.all();
        owners.retain(|group| has_machine(&group.lock(), details));
        owners.pop().filter(|_| owners.is_empty())
    })
}

/// Returns whether the process already tracks as many sidecars as it may.
fn is_full(groups: &Groups) -> bool {
    let tracked: usize = groups.all().iter().map(|group| group.lock().details.len()).sum();
    tracked >= groups.settings.max_machines.saturating_add(MAX_EXTRA_SIDECARS)
}

/// Records a sidecar's poll or report in memory, and returns the commands for its machine. Returns `None` if the group
/// does not know the machine. The message is kept even then, because the next plan or list call may add the machine.
fn record(
    group: &mut Group,
    id: &str,
    details: &Details,
    report: Option<&StatsReport>,
    settings: &Settings,
    now: Timestamp,
) -> Option<Command> {
    let identity = identity(details);
    if !group.observed.record_poll(id, &identity, &settings.timeouts, now) {
        return None;
    }

    // Several sidecars can report under one machine ID. Only the one that has reported for longest may overwrite these
    // fields, because media routers rely on the name and the address.
    let is_oldest = group.observed.sidecar(id).is_some_and(|sidecar| sidecar.is_oldest(&identity));
    let known = group.details.entry(id.to_owned()).or_default();
    for (field, reported) in [
        (&mut known.private_ip, &details.private_ip),
        (&mut known.hostname, &details.hostname),
        (&mut known.state.name, &details.name),
        (&mut known.state.version, &details.version),
        (&mut known.state.public_ip, &details.public_ip),
    ] {
        if reported.is_some() && (is_oldest || field.is_none()) {
            field.clone_from(reported);
        }
    }

    if let Some(report) = report {
        known.state = SidecarState { name: known.state.name.clone(), ..report.sidecar_state(&known.state) };
        group.observed.record_report(id, report.stats.clone(), known.state.shutdown_status, now);
        if let Some(membership) = report.membership {
            group.observed.record_membership(id, membership, now);
        }
    }

    let snapshot = group.snapshot(&settings.timeouts, now);
    let machine = snapshot.machine(id)?;
    let is_recorder = group.stored.definition.kind().is_recorder();
    Some(Command {
        shutdown: !settings.dry_run && machine.gets_shutdown_command(is_recorder),
        reconfigure: machine.record.reconfigure.clone().filter(|_| !settings.dry_run).unwrap_or_default(),
    })
}

/// Records that a machine has shut down.
async fn confirm(groups: &Arc<Groups>, name: &str, id: &str) -> SidecarOutcome {
    let now = groups.now();
    match groups.update(name, |stored, _| Ok::<_, Error>(stored.state.confirm_shutdown(id, now))).await {
        Ok(true) => {
            tracing::info!(group = name, id, "received the confirmation of a shutdown");
            SidecarOutcome::Written
        }
        Ok(false) => SidecarOutcome::Unknown,
        Err(error) => failure(name, &error),
    }
}

/// Clears the reconfiguration request, unless a newer one has replaced it. Returns whether it was cleared.
async fn complete_reconfiguration(
    groups: &Arc<Groups>,
    name: &str,
    id: &str,
    report: &StatsReport,
) -> Result<bool, Error> {
    let now = groups.now();
    let update = groups.update(name, |stored, _| {
        let record = stored.state.machines.get_mut(id);
        let cleared =
            record.and_then(|record| record.reconfigure.take_if(|at| report.reconfigured_since(at))).is_some();
        if cleared && !report.reconfigure_failed() {
            stored.record(Entry::Reconfigured { instances: vec![id.to_owned()] }, now);
        }
        Ok(cleared)
    });
    update.await
}

fn failure(name: &str, error: &Error) -> SidecarOutcome {
    if matches!(error, Error::NotFound) {
        return SidecarOutcome::Unknown;
    }
    tracing::warn!(%error, group = name, "cannot store a sidecar's message");
    SidecarOutcome::Failed
}
