//! Simulates one group for a week, in steps of a minute, and checks the invariants of [`super`].
//!
//! The cloud refuses calls, loses responses, lags and skips entries between pages. Machines hang, power off and
//! disappear, images are broken, and sidecars are cut off. The controller crashes, and its disk fills up or is lost.

mod cloud;

use std::{collections::BTreeMap, time::Duration};

use controller_api::GroupKind;
use jiff::{SignedDuration, Timestamp};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use testkit::simulation::{Counts, run_seeds_with_default};

use self::cloud::{Cloud, Faults};
use super::{Event, GroupState, Input, Observed, Outcome, Plan, Provider, Snapshot, Timeouts, plan};
use crate::{
    elapsed,
    scaling::{Basis, GroupModel, testing::bridges},
};

const DAY: i64 = 24 * 60;
/// Minutes at the end without faults and with constant load. This covers two consecutive drain deadlines.
const CALM: i64 = 14 * 60;

const PROVIDERS: [Provider; 5] = [
    Provider { list: true, delete: true, repeat_launch: true, adopts: false },
    Provider { list: true, delete: true, repeat_launch: false, adopts: false },
    Provider { list: true, delete: true, repeat_launch: false, adopts: true },
    Provider { list: false, delete: false, repeat_launch: false, adopts: true },
    Provider { list: false, delete: true, repeat_launch: false, adopts: true },
];

enum Call {
    Launch(String),
    Delete(String),
}

/// The memory of a running controller.
struct Process {
    observed: Observed,
    /// Results that arrive in the next minute.
    responses: Vec<(Call, Outcome)>,
    next_list: i64,
    list_failed: bool,
}

struct World {
    rng: StdRng,
    minute: i64,
    model: GroupModel,
    provider: Provider,
    timeouts: Timeouts,
    faults: Faults,
    cloud: Cloud,
    disk: GroupState,
    process: Option<Process>,
    down_until: i64,
    launches: u64,
    /// Time at which each machine was first marked for shutdown.
    marked: BTreeMap<String, Timestamp>,
    last_plan: Plan,
    counts: Counts,
    verbose: bool,
}

fn time(minute: i64) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_mins(30_000_000 + minute)
}

impl World {
    fn new(seed: u64, verbose: bool) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let provider = PROVIDERS[usize::try_from(seed % 5).unwrap()];
        let mut model = bridges();
        (model.options.min, model.options.max) = (rng.random_range(1..=2), rng.random_range(4..=6));
        model.options.up_quantity = rng.random_range(1..=2);
        if seed % 2 == 1 {
            (model.kind, model.basis) = (GroupKind::Jibri, Basis::Availability);
            (model.options.up_threshold, model.options.down_threshold) = (1.0, 2.0);
        }
        let cloud = Cloud::new(provider, model.kind.is_recorder(), rng.random_range(0..=3));
        Self {
            rng,
            minute: 0,
            disk: GroupState::new(model.options.min, true),
            model,
            provider,
            timeouts: Timeouts::default(),
            faults: Faults::default(),
            cloud,
            process: None,
            down_until: 0,
            launches: 0,
            marked: BTreeMap::new(),
            last_plan: Plan::default(),
            counts: Counts::default(),
            verbose,
        }
    }

    fn crash(&mut self) {
        self.process = None;
        let longest = if self.rng.random_ratio(1, 20) { 360 } else { 3 };
        self.down_until = self.minute + self.rng.random_range(1..=longest);
        self.counts.add("crash", 1);
        // Without a list, a machine that is cut off or still starting cannot be found again.
        if self.provider.list && self.cloud.is_settled(self.minute) && self.rng.random_ratio(1, 10) {
            self.disk = GroupState::new(self.model.options.min, true);
            self.counts.add("state lost", 1);
        }
    }

    fn step(&mut self, faulty: bool) -> Result<(), String> {
        let (minute, now) = (self.minute, time(self.minute));
        if faulty {
            self.faults.advance(&mut self.rng, minute);
        }
        self.cloud.advance(&mut self.rng, minute, faulty);
        if faulty && self.process.is_some() && self.rng.random_ratio(1, 500) {
            self.crash();
        }
        if self.process.is_none() && minute < self.down_until {
            return Ok(());
        }
        let mut process = self.process.take().unwrap_or_else(|| Process {
            observed: Observed::new(now, now),
            responses: Vec::new(),
            next_list: minute,
            list_failed: false,
        });
        self.receive(&mut process);
        let mut state = self.disk.clone();
        let input = Input {
            model: &self.model,
            provider: self.provider,
            timeouts: &self.timeouts,
            image: "",
            max_untracked: Some(40),
            free_machines: usize::MAX,
            free_requests: usize::MAX,
            dry_run: false,
            now,
        };
        let plan = plan(&input, &mut state, &mut process.observed);
        let names: Vec<_> = (self.launches..).take(plan.launch).map(|number| format!("name-{number}")).collect();
        self.launches += names.len() as u64;
        for name in &names {
            state.begin_launch(name, None, now);
        }
        let is_write = state != self.disk;
        if is_write && self.faults.disk_full {
            self.counts.add("write failed", 1);
            self.process = Some(process);
            return Ok(());
        }
        // Crash before the write, between the write and the calls, or before the responses.
        let crash_point = if faulty && is_write { self.rng.random_range(0..60) } else { 3 };
        if crash_point > 0 {
            self.disk = state;
            self.commit(&plan, &mut process);
        }
        if crash_point > 1 {
            self.call(&plan, &names, &mut process)?;
        }
        self.process = Some(process);
        if crash_point < 3 {
            self.crash();
        }
        self.last_plan = plan;
        self.cloud.check_maximum(self.model.options.max)
    }

    /// Delivers responses, lists and the sidecars' requests.
    fn receive(&mut self, process: &mut Process) {
        let (minute, now) = (self.minute, time(self.minute));
        for (call, outcome) in process.responses.drain(..) {
            match call {
                Call::Launch(name) => process.observed.launch_finished(&name, outcome, now),
                Call::Delete(id) => process.observed.deletion_finished(&id, outcome, now),
            }
        }
        let is_urgent = self.last_plan.summary.wants_list || process.list_failed;
        if self.provider.list && (is_urgent || minute >= process.next_list) {
            let may_skip = process.observed.list().is_some();
            let list = (!self.faults.list_fails).then(|| self.cloud.list(&mut self.rng, minute, may_skip));
            (process.next_list, process.list_failed) = (minute + 4, list.is_none());
            process.observed.record_list(list);
        }
        if self.faults.cut_off {
            return;
        }
        let is_recorder = self.model.kind.is_recorder();
        for machine in self.cloud.reporting(minute) {
            process.observed.record_poll(&machine.id, &machine.id, None, now);
            let report = (!self.rng.random_ratio(1, 50)).then(|| machine.report(is_recorder));
            process.observed.record_report(&machine.id, report, machine.stopping, now);
        }
        if self.disk.machines.values().any(|record| record.shutdown.is_some()) {
            let snapshot = Snapshot::new(&self.disk, &process.observed, &self.timeouts, now);
            for machine in self.cloud.reporting(minute) {
                machine.stopping |=
                    snapshot.machine(&machine.id).is_some_and(|one| one.gets_shutdown_command(is_recorder));
            }
        }
        for id in self.cloud.take_confirmations() {
            self.disk.confirm_shutdown(&id, now);
        }
    }

    fn commit(&mut self, plan: &Plan, process: &mut Process) {
        if plan.summary.options.is_some() {
            process.observed.decision_stored();
        }
        for event in &plan.events {
            if self.verbose {
                println!("{} {event:?} {:?}", self.minute, self.faults);
            }
            let label = match event {
                Event::Launched { .. } => "launched",
                Event::Adopted { .. } => "adopted",
                Event::Removed { .. } => "removed",
                Event::Retired { id, reason } => {
                    self.marked.entry(id.clone()).or_insert(time(self.minute));
                    reason.label()
                }
                Event::LaunchExpired { .. } => "expired",
                Event::Lost { .. } => {
                    self.cloud.flag_unrecorded(&self.disk);
                    "given up"
                }
            };
            self.counts.add(label, 1);
        }
    }

    fn call(&mut self, plan: &Plan, names: &[String], process: &mut Process) -> Result<(), String> {
        if process.list_failed && names.len() + plan.repeat.len() + plan.delete.len() > 0 {
            return Err("called the cloud although its list failed".to_owned());
        }
        for (name, repeated) in
            names.iter().map(|name| (name, false)).chain(plan.repeat.iter().map(|name| (name, true)))
        {
            process.observed.launch_started(name, repeated);
            let outcome = self.cloud.launch(&mut self.rng, self.minute, name, self.faults)?;
            self.counts.add("repeated", repeated.into());
            self.counts.add("uncertain", (outcome == Outcome::Uncertain).into());
            process.responses.push((Call::Launch(name.clone()), outcome));
        }
        for id in &plan.delete {
            self.check_deletion(id)?;
            process.observed.deletion_started(id);
            let outcome = self.cloud.delete(&mut self.rng, self.minute, id, self.faults);
            process.responses.push((Call::Delete(id.clone()), outcome));
        }
        Ok(())
    }

    fn check_deletion(&mut self, id: &str) -> Result<(), String> {
        let Some(machine) = self.cloud.existing().find(|machine| machine.id == id) else { return Ok(()) };
        if !machine.ours {
            return Err(format!("deleted {id}, which is not ours"));
        }
        if machine.users == 0 {
            return Ok(());
        }
        let has_passed = |since: Timestamp, timeout: Duration| elapsed(since, time(self.minute)) >= timeout;
        let is_due = if self.disk.machines[id].is_starting() {
            has_passed(time(machine.launched), self.timeouts.startup)
        } else {
            self.marked.get(id).is_some_and(|marked| has_passed(*marked, self.timeouts.drain))
        };
        if self.model.kind.is_recorder() && !machine.hangs(self.minute) && !self.faults.cut_off {
            return Err(format!("deleted {machine:?} while it reports a recording"));
        }
        self.counts.add("deleted at the deadline", 1);
        if is_due { Ok(()) } else { Err(format!("deleted {machine:?} before its deadline")) }
    }

    /// Ends all faults. Without a list, the operator also deletes the broken machines and resets the group.
    fn repair(&mut self) {
        self.faults = Faults::default();
        if !self.provider.list {
            self.disk.clear_failed_starts();
        }
        for id in self.cloud.repair(self.minute) {
            self.disk.confirm_shutdown(&id, time(self.minute));
        }
    }

    fn check_end(&self) -> Result<(), String> {
        let summary = &self.last_plan.summary;
        // Without a list, the record of a machine that needs an operator can outlast the machine.
        let is_managed = |id: &&String| !summary.undeletable.contains(id);
        let mut existing: Vec<_> = self.cloud.existing().map(|machine| &machine.id).filter(is_managed).collect();
        existing.sort();
        if !existing.iter().copied().eq(self.disk.machines.keys().filter(is_managed)) || !self.disk.launches.is_empty()
        {
            return Err(format!("the records differ from the machines {existing:?}: {:#?}", self.disk));
        }
        if self.provider.list && self.cloud.existing().any(|machine| machine.ours && !is_managed(&&machine.id)) {
            return Err(format!("a machine of this installation is left over: {summary:?}"));
        }
        let desired = usize::try_from(self.disk.scaling.desired.unwrap()).unwrap();
        let reachable =
            desired.min(usize::try_from(self.model.options.max).unwrap().saturating_sub(summary.undeletable.len()));
        if existing.len() != reachable {
            return Err(format!(
                "{desired} machines are desired, but {existing:?} exist: {summary:?} {:#?}",
                self.disk
            ));
        }
        Ok(())
    }
}

fn run(seed: u64, verbose: bool) -> Result<Counts, String> {
    let mut world = World::new(seed, verbose);
    let faulty_minutes = 7 * DAY - CALM;
    while world.minute < faulty_minutes.max(world.down_until) + CALM {
        if world.minute == faulty_minutes {
            world.repair();
        }
        world.step(world.minute < faulty_minutes).map_err(|why| format!("minute {}: {why}", world.minute))?;
        world.minute += 1;
    }
    world.check_end()?;
    Ok(world.counts)
}

#[test]
fn weeks_with_faults_uphold_the_invariants() {
    let minimums = [
        ("launched", 2000),
        ("adopted", 100),
        ("scale_down", 500),
        ("never_reported", 100),
        ("silent", 30),
        ("powered_off", 30),
        ("uncertain", 200),
        ("repeated", 30),
        ("given up", 100),
        ("deleted at the deadline", 30),
        ("crash", 1000),
        ("state lost", 30),
        ("write failed", 100),
    ];
    run_seeds_with_default(10, run, &minimums);
}
