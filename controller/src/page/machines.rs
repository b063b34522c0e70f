//! Builds the view for groups of virtual machines. No I/O.

use std::collections::BTreeSet;

use controller_machines::{Group, Groups};
use controller_plan::{
    count,
    machines::{Limit, Machine, Phase, Reason, Snapshot},
    report::Busy,
};
use jiff::Timestamp;

use super::view::{GroupRow, InstanceRow, MachineTotals, PageView, display_name};

/// Builds the status page's view of all groups of machines. `name` is the name of the installation.
pub(super) fn view(name: &str, groups: &Groups, now: Timestamp) -> PageView {
    let settings = &groups.settings;
    let leads = format!("machines of {name}{}", if settings.dry_run { " (dry run)" } else { "" });
    let mut view = PageView { leads, ..PageView::default() };

    let mut problems = groups.damaged_files();
    problems.extend(groups.is_unwritable().then(|| "The state directory is not writable.".to_owned()));
    problems.extend(groups.metrics.has_failing_list().then(|| "A cloud's machines cannot be listed.".to_owned()));
    let orphans = groups.metrics.orphans() as u64;
    problems
        .extend((orphans > 0).then(|| format!("Found {} without a group; see the log.", count(orphans, "machine"))));

    for shared in groups.all() {
        let group = shared.lock();
        let mut status = group.status(&settings.timeouts, now);
        if group.summary.outage {
            status.why = Some("fewer than half of the sidecars report".to_owned());
        }
        let options =
            group.summary.options.unwrap_or_else(|| group.stored.definition.model(&settings.defaults).options);
        status.why = status.why.map(|why| format!("{} to {} machines; {why}", options.min, options.max));

        view.groups.push(GroupRow::named(group.stored.definition.name.clone(), status));
        view.instances.extend(rows(&group, groups, now));
        problems.extend(problems_of(&group));
    }

    let conferences = view.instances.iter().filter(|row| row.kind == "bridge").filter_map(|row| row.conferences).sum();
    view.machines =
        Some(MachineTotals { existing: groups.existing(), limit: settings.max_machines, conferences, problems });
    view.sort_and_truncate();
    view
}

fn problems_of(group: &Group) -> impl Iterator<Item = String> {
    let summary = &group.summary;
    let faults = [
        (summary.not_joined.len(), "not logged in to all shards"),
        (summary.unreachable.len(), "silent and possibly in use, to be deleted at the deadline"),
        (summary.undeletable.len().saturating_sub(summary.unreachable.len()), "left over; see the log"),
        (summary.failed.len(), "failed"),
        (summary.unlisted.len(), "missing from the cloud's list"),
    ];

    let found = faults.into_iter().filter(|(number, _)| *number > 0);
    let of_machines = found.map(|(number, fault)| format!("{} {fault}", count(number as u64, "machine")));
    let outage = summary.outage.then(|| "fewer than half of the sidecars report".to_owned());
    let limit = summary.limit.iter().filter(|limit| limit.is_fault()).map(Limit::to_string);

    of_machines.chain(outage).chain(limit).map(|problem| format!("{}: {problem}.", group.stored.definition.name))
}

/// Returns the remarks that the page shows beside a machine's name, such as "outdated" or the reason for a shutdown.
fn remarks(machine: &Machine<'_>, snapshot: &Snapshot<'_>, is_recorder: bool, image: &str) -> Option<String> {
    let mut remarks = Vec::new();
    if let Some(shards) = machine.membership() {
        remarks.push(format!("joined {} of {}", shards.joined, count(shards.configured, "shard")));
    }
    if machine.record.is_outdated(image) {
        remarks.push("outdated".to_owned());
    }

    let is_unhealthy = !machine.works() && machine.report().is_none_or(|report| report.healthy == Some(false));
    if let Some((shutdown, deadline)) = machine.record.shutdown.zip(snapshot.deadline(machine, is_recorder)) {
        remarks.push(format!("{}; deadline {}", describe(shutdown.reason), deadline.strftime("%F %R UTC")));
    } else if machine.reporting && is_unhealthy {
        remarks.push("unhealthy or without statistics".to_owned());
    }

    (!remarks.is_empty()).then(|| remarks.join("; "))
}

fn rows(group: &Group, groups: &Groups, now: Timestamp) -> Vec<InstanceRow> {
    let image = group.stored.definition.instance_configuration_id(&groups.settings.defaults);
    let group_name = &group.stored.definition.name;
    let kind = group.stored.definition.kind();
    let blank = InstanceRow { kind: display_name(kind), shard: group_name.clone(), ..InstanceRow::default() };

    let launches = group.stored.state.launches.keys();
    let mut rows: Vec<_> = launches
        .map(|name| InstanceRow { key: format!("{group_name}/{name}"), state: "starting", ..blank.clone() })
        .collect();

    let mut names = BTreeSet::new();
    let snapshot = group.snapshot(&groups.settings.timeouts, now);
    for machine in &snapshot.machines {
        let name = &machine.record.name;
        let report = machine.report();
        rows.push(InstanceRow {
            // Row keys must be unique, so use the machine's ID if an earlier machine has the same name.
            key: if names.insert(name) {
                format!("{group_name}/{name}")
            } else {
                format!("{group_name}/{}", machine.id)
            },
            state: match (machine.phase(), report.and_then(|report| report.busy)) {
                (Phase::Active, Some(Busy::Busy)) => "recording",
                (Phase::Active, _) if !machine.works() => "degraded",
                (Phase::Active, Some(Busy::Idle)) => "spare",
                (Phase::Active, Some(Busy::Expired)) => "done",
                (phase, _) => phase.label(),
            },
            why: remarks(machine, &snapshot, kind.is_recorder(), image),
            stress: report.and_then(|report| report.stress),
            endpoints: report.and_then(|report| report.endpoints),
            conferences: report.and_then(|report| report.conferences),
            heard_ms: machine.sidecar.map(|sidecar| sidecar.last_seen.as_millisecond()),
            protected: machine.record.is_protected(now),
            ..blank.clone()
        });
    }

    rows
}

fn describe(reason: Reason) -> &'static str {
    match reason {
        Reason::ScaleDown => "scaling down",
        Reason::NeverReported => "its sidecar never reported",
        Reason::Silent => "its sidecar stopped reporting",
        Reason::PoweredOff => "powered off",
        Reason::External => "shut down by the machine or an operator",
        Reason::Expired => "accepts no further recordings",
        Reason::Unhealthy => "has not worked for too long",
    }
}
