//! Simulates one group for a week, in steps of a minute, and checks the invariants of [`super`].
//!
//! The cloud refuses calls, loses responses, lags, skips entries and lists the wrong region. Machines hang, power off
//! and disappear, and instances die behind their sidecars. Images are broken or report wrong IDs, sidecars share
//! machines or are cut off, and confirmations are false. The controller crashes, its clock jumps, and its disk fills
//! up, is lost or is restored from a backup. Bridges cannot log in, or serve without reporting. The operator replaces
//! all machines at random times.

mod checks;
mod cloud;
mod machine;

use controller_api::GroupKind;
use jiff::{SignedDuration, Timestamp};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use testkit::simulation::{Counts, run_seeds_with_default};

use self::cloud::{Cloud, Faults};
use super::{
    CallOutcome, Event, GroupState, Input, Membership, Observed, Plan, Provider, Reason, Snapshot, Timeouts, plan,
};
use crate::scaling::{Basis, GroupModel, testing::bridges};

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
    responses: Vec<(Call, CallOutcome)>,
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
    backup: GroupState,
    /// Minutes by which the controller's clock is ahead.
    clock_error: i64,
    /// Minute by which the group must have a working instance.
    service_due: i64,
    last_plan: Plan,
    counts: Counts,
    verbose: bool,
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
        if seed.is_multiple_of(3) {
            let period = serde_json::json!({
                "name": "day", "dayOfWeek": [1, 2, 4], "startHour": 8, "endHour": 17,
                "scalingOptions": {"minDesired": 3, "desiredCount": 4},
            });
            model.schedule = serde_json::from_value(serde_json::json!({"enabled": true, "periods": [period]})).unwrap();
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
            backup: GroupState::new(1, true),
            clock_error: 0,
            service_due: 0,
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
    }

    /// Starts the controller, sometimes with an old or empty state directory.
    fn start(&mut self, faulty: bool) -> Process {
        let can_find_machines =
            self.cloud.is_settled(self.minute) && self.faults == Faults::default() && self.minute % 10 < 6;
        match self.rng.random_range(0..4) {
            0 if faulty && can_find_machines => {
                self.disk = GroupState::new(self.model.options.min, true);
                self.counts.add("state lost", 1);
            }
            1 if faulty && can_find_machines => {
                self.disk = self.backup.clone();
                self.service_due = self.service_due.max(self.minute + 100);
                self.counts.add("state restored", 1);
            }
            _ => self.backup = self.disk.clone(),
        }
        let observed = Observed::new(self.now(), self.now());
        Process { observed, responses: Vec::new(), next_list: self.minute, list_failed: false }
    }

    /// Returns the time on the controller's clock.
    fn now(&self) -> Timestamp {
        Timestamp::UNIX_EPOCH + SignedDuration::from_mins(30_000_000 + self.minute + self.clock_error)
    }

    fn step(&mut self, faulty: bool) -> Result<(), String> {
        if faulty && self.rng.random_ratio(1, 2000) {
            self.clock_error = self.rng.random_range(-600..600);
            self.counts.add("clock step", 1);
        }

        // Once the image is repaired, the operator follows the runbook for bridges that have not joined.
        let is_unmarked = |id: &String| self.disk.machines.get(id).is_some_and(|record| !record.replace);
        let follows_runbook =
            self.faults == Faults::default() && self.last_plan.summary.not_joined.iter().any(is_unmarked);
        if follows_runbook || (faulty && self.rng.random_ratio(1, 3000)) {
            self.disk.replace_all();
            self.counts.add("replacement", 1);
        }
        let (minute, now) = (self.minute, self.now());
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
        let mut process = self.process.take().unwrap_or_else(|| self.start(faulty));
        self.receive(&mut process);
        let mut state = self.disk.clone();
        let input = Input {
            model: &self.model,
            provider: self.provider,
            timeouts: &self.timeouts,
            image: "",
            allows_unused_shards: false,
            max_untracked: Some(40),
            free_machines: usize::MAX,
            free_requests: usize::MAX,
            unattributed_message: None,
            dry_run: false,
            now,
        };
        let plan = plan(&input, &mut state, &mut process.observed);
        let names: Vec<_> = (self.launches..).take(plan.launch).map(|number| format!("name-{number}")).collect();
        self.launches += names.len() as u64;
        for name in &names {
            state.begin_launch(name, "", None, now);
        }
        let is_write = state != self.disk;
        if is_write && self.faults.disk_full {
            self.counts.add("write failed", 1);
            self.process = Some(process);
            return self.check_service();
        }
        // Crash before the write, between the write and the calls, or before the responses.
        let crash_point = if faulty && is_write { self.rng.random_range(0..60) } else { 3 };
        if crash_point > 0 {
            self.disk = state;
            self.commit(&plan, &mut process)?;
        }
        if crash_point > 1 {
            self.call(&plan, &names, &mut process)?;
        }
        self.process = Some(process);
        if crash_point < 3 {
            self.crash();
        }
        self.last_plan = plan;
        self.check_service()?;
        self.check_maximum()
    }

    /// Delivers responses, lists and the sidecars' requests.
    fn receive(&mut self, process: &mut Process) {
        let (minute, now) = (self.minute, self.now());
        for (call, outcome) in process.responses.drain(..) {
            match call {
                Call::Launch(name) => process.observed.launch_finished(&name, outcome, now),
                Call::Delete(id) => process.observed.deletion_finished(&id, outcome, now),
            }
        }
        let is_urgent = self.last_plan.summary.wants_list || process.list_failed;
        if self.provider.list && (is_urgent || minute >= process.next_list) {
            let may_skip = process.observed.list().is_some();
            let mut list = (!self.faults.list_fails).then(|| self.cloud.list(&mut self.rng, minute, now, may_skip));
            if let Some(list) = list.as_mut().filter(|_| self.faults.wrong_list) {
                list.machines.clear();
            }
            (process.next_list, process.list_failed) = (minute + 4, list.is_none());
            process.observed.record_list(list);
        }
        if self.faults.cut_off {
            return;
        }
        let is_recorder = self.model.kind.is_recorder();
        for identity in self.cloud.take_confirmations() {
            let id = &identity.instance_id;
            if process.observed.record_confirmation(id, &identity, &self.timeouts, now) && !self.faults.disk_full {
                self.disk.confirm_shutdown(id, now);
            }
        }
        for machine in self.cloud.reporting(minute) {
            machine.last_message = Some(minute);
            for index in 0..machine.instances.len() {
                let identity = machine.identity(index);
                let id = &identity.instance_id;
                process.observed.record_poll(id, &identity, &self.timeouts, now);
                let report = machine.report(index, is_recorder).filter(|_| !self.rng.random_ratio(1, 50));
                let joined = (!machine.logged_out && !self.faults.shard_down).into();
                let has_membership = report.is_some() && !is_recorder;
                process.observed.record_report(id, report, machine.instances[index].stopping, now);
                if has_membership {
                    process.observed.record_membership(id, Membership { joined, configured: 1 }, now);
                }
                if self.disk.machines.get(id).is_some_and(|record| record.shutdown.is_some()) {
                    let snapshot = Snapshot::new(&self.disk, &process.observed, &self.timeouts, now);
                    if snapshot.machine(id).unwrap().gets_shutdown_command(is_recorder) {
                        machine.instances[index].stopping = true;
                        machine.commanded.get_or_insert(minute);
                    }
                }
            }
        }
    }

    fn commit(&mut self, plan: &Plan, process: &mut Process) -> Result<(), String> {
        process.observed.plan_stored(&plan.summary);
        if !plan.summary.unlisted.is_empty() {
            self.cloud.flag_unrecorded(&self.disk);
        }
        for event in &plan.events {
            if self.verbose {
                println!("{} {event:?} {:?}", self.minute, self.faults);
            }
            let label = match event {
                Event::Launched { .. } => "launched",
                Event::Adopted { id } => {
                    // Without a list, a machine that was reported as lost can take the place of one that never started.
                    if !self.provider.list
                        && self.cloud.existing().any(|one| one.flagged && one.identity(0).instance_id == *id)
                    {
                        self.cloud.flag_unrecorded(&self.disk);
                    }
                    "adopted"
                }
                Event::Recovered { .. } => "recovered",
                Event::Paused => "paused",
                Event::Removed { .. } => "removed",
                Event::Retired { id, reason } => {
                    if *reason == Reason::ScaleDown {
                        self.check_scale_down(id)?;
                    }
                    if *reason == Reason::Unhealthy {
                        self.check_unhealthy(id)?;
                    }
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
        Ok(())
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
            self.counts.add("uncertain", (outcome == CallOutcome::Uncertain).into());
            process.responses.push((Call::Launch(name.clone()), outcome));
        }
        for id in &plan.delete {
            self.check_deletion(id, plan, &process.observed)?;
            process.observed.deletion_started(id);
            let outcome = self.cloud.delete(&mut self.rng, self.minute, id, self.faults);
            process.responses.push((Call::Delete(id.clone()), outcome));
        }
        Ok(())
    }

    /// Ends all faults. The operator also deletes the broken machines and resets the group.
    fn repair(&mut self) {
        self.faults = Faults::default();
        self.model.schedule = None;
        self.disk.clear_failed_starts();
        for id in self.cloud.repair(self.minute, self.last_plan.summary.outage) {
            self.disk.confirm_shutdown(&id, self.now());
        }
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
        ("state restored", 30),
        ("clock step", 200),
        ("unhealthy", 100),
        ("write failed", 100),
        ("replacement", 100),
        ("not logged in", 10),
        ("deleted in service", 10),
    ];
    run_seeds_with_default(40, run, &minimums);
}
