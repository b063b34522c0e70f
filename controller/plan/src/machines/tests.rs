//! Tests of single rules. Time advances in steps of a minute, and calls succeed unless a test says otherwise.

mod evidence;
mod faults;
mod service;

use std::collections::BTreeMap;

use controller_api::GroupKind;
use jiff::{SignedDuration, Timestamp};

use super::*;
use crate::{
    report::{Busy, Report},
    scaling::{Basis, GroupModel, testing::bridges},
};

const CLOUD: Provider = Provider { list: true, delete: true, repeat_launch: false, adopts: false };
const SCRIPT: Provider = Provider { list: false, delete: false, repeat_launch: false, adopts: true };

struct Group {
    model: GroupModel,
    provider: Provider,
    state: GroupState,
    observed: Observed,
    minute: i64,
    dry_run: bool,
    image: &'static str,
    allows_unused_shards: bool,
    memberships: BTreeMap<String, Membership>,
    cut: Vec<String>,
    /// Whether the list is always empty.
    wrong_list: bool,
    /// Whether some sidecar is refused, or names another group.
    unattributed: bool,
    cloud: BTreeMap<String, Listed>,
    /// The sidecars that report, with their statistics (empty if reading them fails) and whether they have begun to
    /// shut down.
    sidecars: BTreeMap<String, (Report, bool)>,
    /// Result of all launches and deletions, instead of success.
    outcome: Option<CallOutcome>,
    /// Minute of each launch.
    launches: Vec<i64>,
    /// Minute at which each machine was deleted.
    deleted: BTreeMap<String, i64>,
    events: Vec<Event>,
}

fn time(minute: i64) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_mins(30_000_000 + minute)
}

fn bridge(participants: u64) -> Report {
    Report { stress: Some(0.4), endpoints: Some(participants), ..Report::default() }
}

fn recorder(busy: Busy) -> Report {
    Report { busy: Some(busy), ..Report::default() }
}

fn recorders(provider: Provider, machines: &[(&str, Report)]) -> Group {
    let mut group = Group::new(provider, 1).with(true, machines);
    (group.model.kind, group.model.basis) = (GroupKind::Jibri, Basis::Availability);
    group
}

impl Group {
    /// Creates a group from a groups file, with a fixed desired count and a maximum of 6.
    fn new(provider: Provider, desired: i32) -> Self {
        let mut model = GroupModel { autoscale: false, ..bridges() };
        model.options.min = 0;
        Self {
            model,
            provider,
            state: GroupState::new(desired, true),
            observed: Observed::new(time(0), time(0)),
            minute: 0,
            dry_run: false,
            image: "",
            allows_unused_shards: false,
            memberships: BTreeMap::new(),
            cut: Vec::new(),
            wrong_list: false,
            unattributed: false,
            cloud: BTreeMap::new(),
            sidecars: BTreeMap::new(),
            outcome: None,
            launches: Vec::new(),
            deleted: BTreeMap::new(),
            events: Vec::new(),
        }
    }

    /// Adds running machines with reporting sidecars.
    fn with(mut self, ours: bool, machines: &[(&str, Report)]) -> Self {
        for (id, report) in machines {
            self.cloud.insert((*id).to_owned(), Listed { name: (*id).to_owned(), ours, power: Power::Running });
            self.sidecars.insert((*id).to_owned(), (report.clone(), false));
        }
        self
    }

    fn set_desired(&mut self, count: i32) {
        self.model.count_override = Some((count, self.minute.to_string()));
    }

    fn restart(&mut self) {
        self.observed = Observed::new(time(self.minute), time(self.minute));
    }

    fn confirm(&mut self, instance_id: &str) {
        let (name, now) =
            (instance_id.split_once('#').map(|(name, _)| name), time(self.minute) + SignedDuration::from_secs(1));
        let identity = Identity { instance_id: instance_id.to_owned(), name: name.map(str::to_owned), address: None };
        let id = name.unwrap_or(instance_id);
        if self.observed.record_confirmation(id, &identity, &Timeouts::default(), now) {
            self.state.confirm_shutdown(id, now);
        }
    }

    fn report(&mut self, id: &str, report: Report) {
        self.sidecars.entry(id.to_owned()).or_default().0 = report;
    }

    fn stopping(&self) -> Vec<&str> {
        self.state.machines.iter().filter(|(_, one)| one.shutdown.is_some()).map(|(id, _)| id.as_str()).collect()
    }

    fn run(&mut self, minutes: i64) -> Summary {
        (0..minutes).map(|_| self.step()).reduce(|_, latest| latest).unwrap()
    }

    fn step(&mut self) -> Summary {
        self.minute += 1;
        let (now, timeouts) = (time(self.minute), Timeouts::default());
        if self.provider.list {
            let machines = if self.wrong_list { BTreeMap::new() } else { self.cloud.clone() };
            self.observed.record_list(Some(List { requested: now, machines }));
        }
        for (instance_id, (report, stopping)) in &mut self.sidecars {
            // A sidecar with the ID `NAME#SUFFIX` also reports the machine's name.
            let name = instance_id.split_once('#').map(|(name, _)| name);
            let id = self.state.machine_id(instance_id, name);
            let identity = Identity { instance_id: instance_id.clone(), name: name.map(str::to_owned), address: None };
            self.observed.record_poll(id, &identity, &timeouts, now);
            self.observed.record_report(
                id,
                Some(report.clone()).filter(|report| *report != Report::default()),
                *stopping,
                now,
            );
            if let Some(membership) = self.memberships.get(id) {
                self.observed.record_membership(id, *membership, now);
            }
            let snapshot = Snapshot::new(&self.state, &self.observed, &timeouts, now);
            *stopping |=
                snapshot.machine(id).is_some_and(|one| one.gets_shutdown_command(self.model.kind.is_recorder()));
        }
        let input = Input {
            model: &self.model,
            provider: self.provider,
            timeouts: &timeouts,
            image: self.image,
            allows_unused_shards: self.allows_unused_shards,
            max_untracked: Some(40),
            free_machines: usize::MAX,
            free_requests: usize::MAX,
            unattributed_message: self.unattributed.then_some(now),
            dry_run: self.dry_run,
            now,
        };
        let plan = plan(&input, &mut self.state, &mut self.observed);
        self.observed.plan_stored(&plan.summary);
        for _ in 0..plan.launch {
            let (id, name) = (format!("id-{}", self.launches.len()), format!("name-{}", self.launches.len()));
            self.launches.push(self.minute);
            self.state.begin_launch(&name, self.image, None, now);
            self.observed.launch_started(&name, false);
            self.observed.launch_finished(&name, self.outcome.clone().unwrap_or(CallOutcome::Done(id.clone())), now);
            self.cloud.insert(id, Listed { name, ours: true, power: Power::Running });
        }
        for id in plan.delete {
            self.observed.deletion_started(&id);
            self.observed.deletion_finished(&id, self.outcome.clone().unwrap_or(CallOutcome::Done(id.clone())), now);
            self.cloud.remove(&id);
            self.sidecars.remove(&id);
            self.deleted.insert(id, self.minute);
        }
        self.cut.extend(plan.cut);
        self.events.extend(plan.events);
        plan.summary
    }
}

#[test]
fn first_start_keeps_the_machines_of_the_autoscaler() {
    for provider in [CLOUD, SCRIPT] {
        let mut group = Group::new(provider, 2).with(false, &[("a", bridge(1)), ("b", bridge(0)), ("c", bridge(9))]);
        let sidecars = std::mem::take(&mut group.sidecars);
        group.run(1);
        group.sidecars = sidecars;
        assert_eq!(group.run(60).count, 3);
        assert_eq!((group.state.scaling.desired, group.launches.len(), group.stopping().len()), (Some(3), 0, 0));
    }
}

#[test]
fn foreign_machine_is_shut_down_but_never_deleted() {
    let mut group = Group::new(CLOUD, 2).with(false, &[("a", bridge(0)), ("b", bridge(9))]);
    group.run(3);
    group.set_desired(1);
    assert_eq!(group.run(600).undeletable, ["a"]);
    assert_eq!((group.stopping(), group.deleted.len()), (vec!["a"], 0));
}

#[test]
fn empty_machine_is_deleted_soon_and_busy_one_at_its_deadline() {
    let mut group = Group::new(CLOUD, 2).with(true, &[("busy", bridge(9)), ("empty", bridge(0))]);
    group.run(3);
    group.set_desired(0);
    group.run(300);
    // The command is stored in minute 4, delivered in minute 5, and acknowledged in minute 6.
    assert_eq!(group.deleted, [("busy".to_owned(), 6 + 240), ("empty".to_owned(), 7)].into());
    assert_eq!(group.state.size(), 0);
}

#[test]
fn deadline_does_not_pass_while_the_command_cannot_be_delivered() {
    let mut group = Group::new(CLOUD, 1).with(true, &[("busy", bridge(9))]);
    group.run(3);
    group.set_desired(0);
    group.run(1);
    group.minute += 600;
    group.restart();
    group.run(240);
    assert!(group.deleted.is_empty());
}

#[test]
fn recorder_is_stopped_only_when_idle() {
    let mut group = Group::new(CLOUD, 2).with(true, &[("a", recorder(Busy::Busy)), ("b", recorder(Busy::Idle))]);
    (group.model.kind, group.model.basis) = (GroupKind::Jibri, Basis::Availability);
    group.run(3);
    group.set_desired(0);
    group.run(1);
    assert_eq!(group.stopping(), ["b"]);
    // A recording starts before the command is delivered.
    group.sidecars.get_mut("b").unwrap().0 = recorder(Busy::Busy);
    group.run(600);
    assert!(group.deleted.is_empty() && group.sidecars.values().all(|(_, stopping)| !stopping));
    group.sidecars.values_mut().for_each(|(report, _)| *report = recorder(Busy::Idle));
    group.run(30);
    assert!(group.deleted.is_empty(), "idle recorders may be uploading");
    group.confirm("a");
    group.confirm("b");
    group.run(1);
    assert_eq!(group.deleted.len(), 2);
}

#[test]
fn broken_image_is_retried_one_machine_at_a_time_with_doubling_delays() {
    let mut group = Group::new(CLOUD, 5);
    group.run(24 * 60);
    assert_eq!((&group.launches[..5], group.deleted["id-0"]), (&[2; 5][..], 2 + 15 + 1));
    // Each later launch follows the startup timeout of the previous one and the delay.
    let delays: Vec<_> = group.launches[4..13].windows(2).map(|pair| pair[1] - pair[0] - 15).collect();
    assert_eq!(delays, [1, 2, 4, 8, 16, 32, 60, 60]);
    while group.cloud.is_empty() {
        group.run(1);
    }
    group.sidecars.insert(format!("id-{}", group.launches.len() - 1), (bridge(0), false));
    group.run(5);
    assert_eq!((group.cloud.len(), &group.state.failed_starts), (5, &None));
}

#[test]
fn broken_image_without_a_list_stops_at_the_maximum() {
    let mut group = Group::new(SCRIPT, 2);
    let summary = group.run(24 * 60);
    assert_eq!((group.launches.len(), summary.undeletable.len(), summary.limit), (6, 6, Some(Limit::Maximum(6))));
    assert!(group.state.confirm_shutdown("id-0", time(group.minute)));
    group.run(1);
    assert_eq!(group.launches.len(), 7);
}

#[test]
fn silent_machine_is_replaced_only_if_half_of_the_sidecars_report() {
    let mut group = Group::new(CLOUD, 3).with(true, &[("a", bridge(1)), ("b", bridge(1)), ("c", bridge(1))]);
    group.run(10);
    let mut sidecars = std::mem::take(&mut group.sidecars);
    assert!(group.run(60).outage);
    // The sidecars return one after another.
    for id in ["a", "b"] {
        group.sidecars.extend(sidecars.remove_entry(id));
        group.run(2);
    }
    assert_eq!((group.stopping().len(), group.launches.len()), (0, 1), "one launch tests whether sidecars can report");
    group.run(5);
    assert!(group.stopping() == ["c"] && group.cloud.contains_key("c"));
}

#[test]
fn lost_state_deletes_nothing_although_no_sidecar_reports() {
    let mut group = Group::new(CLOUD, 1).with(true, &[("a", bridge(1)), ("b", bridge(1))]);
    group.sidecars.clear();
    group.run(600);
    assert_eq!((group.stopping().len(), group.deleted.len()), (0, 0));
}

#[test]
fn launches_pause_while_too_many_machines_have_no_sidecar() {
    for (untracked, launches, limit) in [(39, 6, None), (40, 0, Some(Limit::Untracked(40)))] {
        let mut group = Group::new(CLOUD, 45);
        group.model.options.max = 50;
        let listed = |id: String| (id.clone(), Listed { name: id, ours: true, power: Power::Running });
        group.cloud.extend((0..untracked).map(|number| listed(format!("old-{number}"))));
        assert_eq!((group.run(3).limit, group.launches.len()), (limit, launches));
    }
}

#[test]
fn stopped_machines_count_towards_the_maximum() {
    let mut group = Group::new(CLOUD, 6).with(false, &[("a", bridge(0)), ("b", bridge(0))]);
    group.sidecars.clear();
    group.cloud.values_mut().for_each(|listed| listed.power = Power::Stopped);
    group.sidecars.extend((0..4).map(|number| (format!("id-{number}"), (bridge(0), false))));
    assert_eq!(group.run(60).limit, Some(Limit::Maximum(6)));
    assert_eq!(group.launches.len(), 4);
}

#[test]
fn machine_whose_sidecar_reports_another_id_is_not_deleted() {
    for (reported_id, phase) in [("name-0", Phase::Active), ("jvb-hostname", Phase::Stopping)] {
        let mut group = Group::new(CLOUD, 1);
        group.run(3);
        group.sidecars.insert(reported_id.to_owned(), (bridge(9), false));
        group.run(600);
        let timeouts = Timeouts::default();
        let snapshot = Snapshot::new(&group.state, &group.observed, &timeouts, time(group.minute));
        assert_eq!(snapshot.machine("id-0").map(Machine::phase), Some(phase), "{reported_id}");
    }
}

#[test]
fn script_that_prints_no_id_launches_each_machine_once() {
    let mut group = Group::new(SCRIPT, 3);
    group.outcome = Some(CallOutcome::Done("done".to_owned()));
    group.run(4);
    group.sidecars.extend(["a", "b", "c"].map(|id| (id.to_owned(), (bridge(0), false))));
    group.run(60);
    assert_eq!((group.launches.len(), group.state.size(), group.stopping().len()), (3, 3, 0));
}

#[test]
fn dry_run_and_disabled_launching_change_nothing() {
    for (dry_run, limit) in [(true, Limit::DryRun("shut down 1 machine".to_owned())), (false, Limit::Disabled)] {
        let mut group = Group::new(CLOUD, 3).with(true, &[("a", bridge(0))]);
        (group.dry_run, group.model.launch) = (dry_run, dry_run);
        group.run(10);
        group.set_desired(0);
        assert_eq!(group.run(10).limit, Some(limit));
        assert_eq!((group.stopping().len(), group.launches.len()), (0, 0));
    }
}

#[test]
fn protected_machine_is_not_selected() {
    let mut group = Group::new(CLOUD, 2).with(true, &[("a", bridge(0)), ("b", bridge(9))]);
    group.run(3);
    group.state.machines.get_mut("a").unwrap().protected_until = Some(time(10));
    group.set_desired(0);
    group.run(6);
    assert_eq!(group.stopping(), ["b"]);
    group.run(1);
    assert_eq!(group.stopping(), ["a", "b"]);
}

#[test]
fn machine_with_the_least_allocated_cpu_is_removed_first() {
    let report = |cpu, connections| Report { allocated_cpu: Some(cpu), ..bridge(connections) };
    let machines = [("a", report(900, 1)), ("b", report(200, 5)), ("c", report(500, 3))];
    let mut group = Group::new(CLOUD, 3).with(true, &machines);
    group.run(5);

    group.set_desired(2);
    group.run(2);
    assert_eq!(group.stopping(), ["b"]);
}
