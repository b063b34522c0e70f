//! The simulated cloud, its machines and their participants.

use std::collections::BTreeSet;

use rand::{RngExt, rngs::StdRng};

use super::{DAY, time};
use crate::{
    machines::{GroupState, List, Listed, Outcome, Power, Provider},
    report::{Busy, Report},
};

/// Maximum number of minutes for which a list shows an earlier state.
const MAX_LAG: i64 = 3;

/// The faults that are active. Each lasts from minutes to hours.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Faults {
    pub(super) list_fails: bool,
    /// No sidecar reaches the controller.
    pub(super) cut_off: bool,
    pub(super) disk_full: bool,
    broken_image: bool,
    calls_fail: bool,
}

impl Faults {
    pub(super) fn advance(&mut self, rng: &mut StdRng, minute: i64) {
        // The first minutes have no faults, so that the sidecars of the existing machines can report once.
        if minute % 10 != 9 {
            return;
        }
        let Self { list_fails, cut_off, disk_full, broken_image, calls_fail } = self;
        for (active, mean_on, mean_off) in [
            (list_fails, 3, 100),
            (cut_off, 6, 200),
            (disk_full, 3, 100),
            (broken_image, 12, 100),
            (calls_fail, 20, 30),
        ] {
            *active ^= rng.random_ratio(1, if *active { mean_on } else { mean_off });
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Machine {
    pub(super) id: String,
    name: String,
    pub(super) ours: bool,
    pub(super) launched: i64,
    /// Minute at which the instance and its sidecar start.
    ready: i64,
    /// Minutes by which lists lag behind the machine's creation and deletion.
    lag: i64,
    gone: Option<i64>,
    off: bool,
    /// Minute until which the sidecar hangs, while the instance keeps working.
    hangs_until: i64,
    pub(super) stopping: bool,
    /// Whether a participant never leaves.
    stuck: bool,
    pub(super) users: u32,
    /// Whether the controller has warned that it no longer tracks the machine.
    flagged: bool,
}

impl Machine {
    pub(super) fn report(&self, is_recorder: bool) -> Report {
        if is_recorder {
            return Report { busy: Some(if self.users > 0 { Busy::Busy } else { Busy::Idle }), ..Report::default() };
        }
        Report { stress: Some(f64::from(self.users) / 100.0), endpoints: Some(self.users.into()), ..Report::default() }
    }

    pub(super) fn hangs(&self, minute: i64) -> bool {
        minute < self.hangs_until
    }

    fn works(&self, minute: i64) -> bool {
        self.gone.is_none() && !self.off && minute >= self.ready
    }
}

pub(super) struct Cloud {
    provider: Provider,
    is_recorder: bool,
    machines: Vec<Machine>,
    /// Names of all machines that were ever launched.
    names: BTreeSet<String>,
    confirmations: Vec<String>,
    skipped_last: bool,
}

impl Cloud {
    /// Creates a cloud with `inherited` machines that jitsi-autoscaler launched.
    pub(super) fn new(provider: Provider, is_recorder: bool, inherited: u32) -> Self {
        let old = |number| Machine {
            id: format!("old-{number}"),
            name: "old".to_owned(),
            off: number == 2 && provider.list,
            ..Machine::default()
        };
        let machines = (0..inherited).map(old).collect();
        Self { provider, is_recorder, machines, names: BTreeSet::new(), confirmations: Vec::new(), skipped_last: false }
    }

    pub(super) fn existing(&self) -> impl Iterator<Item = &Machine> {
        self.machines.iter().filter(|machine| machine.gone.is_none())
    }

    pub(super) fn reporting(&mut self, minute: i64) -> impl Iterator<Item = &mut Machine> {
        self.machines.iter_mut().filter(move |machine| machine.works(minute) && !machine.hangs(minute))
    }

    pub(super) fn take_confirmations(&mut self) -> Vec<String> {
        std::mem::take(&mut self.confirmations)
    }

    /// Returns whether lists show all machines.
    pub(super) fn is_settled(&self, minute: i64) -> bool {
        self.machines.iter().all(|machine| minute > machine.launched + MAX_LAG)
    }

    /// Flags the machines that a warning about a lost machine leads the operator to.
    pub(super) fn flag_unrecorded(&mut self, state: &GroupState) {
        for machine in &mut self.machines {
            let has_record = [&machine.id, &machine.name].into_iter().any(|key| state.machines.contains_key(key));
            machine.flagged |= !has_record && !state.launches.contains_key(&machine.name);
        }
    }

    /// Lets a minute pass.
    pub(super) fn advance(&mut self, rng: &mut StdRng, minute: i64, faulty: bool) {
        self.machines.retain(|machine| machine.gone.is_none_or(|gone| minute < gone + machine.lag));
        self.confirmations.clear();
        // The load rises for half a day and then falls.
        let level = if faulty { (minute % DAY).min(DAY - minute % DAY) } else { 200 };
        let level = u32::try_from(level).unwrap();
        let accepting = self.machines.iter().filter(|machine| machine.works(minute) && !machine.stopping).count();
        let (share, mut recordings) = (level / 2 / u32::try_from(accepting.max(1)).unwrap(), level / 180);
        // Recordings go to the first machines, so a new order ends some recordings and starts others.
        if minute % 45 == 0 && !self.machines.is_empty() {
            self.machines.rotate_left(1);
        }
        for machine in self.machines.iter_mut().filter(|machine| machine.works(minute)) {
            if !machine.stopping {
                machine.stuck &= faulty;
                machine.users = if self.is_recorder { recordings.min(1) } else { share };
                recordings = recordings.saturating_sub(1);
            } else if machine.users > 0 {
                machine.users = (machine.users * 3 / 4).max(u32::from(machine.stuck && machine.ours));
            } else {
                // The machine's script confirms the shutdown or not, and deletes the machine, stops it or does nothing.
                self.confirmations.extend(rng.random_ratio(1, 3).then(|| machine.id.clone()));
                match rng.random_range(0..4) {
                    ending if ending == 0 || !machine.ours || !self.provider.list => machine.gone = Some(minute),
                    1 => machine.off = true,
                    _ => {}
                }
            }
            match if faulty { rng.random_range(0..12_000) } else { u32::MAX } {
                0..=2 => machine.gone = Some(minute),
                3..=5 => (machine.off, machine.users) = (true, 0),
                6..=11 => machine.hangs_until = minute + rng.random_range(1..600),
                _ => {}
            }
        }
    }

    /// Ends the machines' faults. Without a list, also deletes the machines that do not work, and returns their IDs.
    pub(super) fn repair(&mut self, minute: i64) -> Vec<String> {
        let mut deleted = Vec::new();
        for machine in &mut self.machines {
            (machine.hangs_until, machine.stuck) = (0, machine.stuck && self.provider.list && !self.is_recorder);
            if !self.provider.list && (machine.off || machine.ready == i64::MAX) {
                machine.gone = Some(minute);
                deleted.push(machine.id.clone());
            }
        }
        deleted
    }

    pub(super) fn list(&mut self, rng: &mut StdRng, minute: i64, may_skip: bool) -> List {
        let visible = self.machines.iter().filter(|machine| minute >= machine.launched + machine.lag);
        let mut entries: Vec<_> = visible
            .map(|machine| {
                let power = if machine.off { Power::Stopped } else { Power::Running };
                (machine.id.clone(), Listed { name: machine.name.clone(), ours: machine.ours, power })
            })
            .collect();
        // A deletion between two pages moves an entry to the page that was already read.
        self.skipped_last = may_skip && !self.skipped_last && !entries.is_empty() && rng.random_ratio(1, 10);
        if self.skipped_last {
            entries.remove(rng.random_range(0..entries.len()));
        }
        List { requested: time(minute), machines: entries.into_iter().collect() }
    }

    /// Returns whether a call takes effect, and its outcome if the response is not a success.
    fn attempt(rng: &mut StdRng, faults: Faults) -> (bool, Option<Outcome>) {
        match if faults.calls_fail { rng.random_range(0..5) } else { 4 } {
            0 => (false, Some(Outcome::Refused)),
            1 => (false, Some(Outcome::Uncertain)),
            2 | 3 => (true, Some(Outcome::Uncertain)),
            _ => (true, None),
        }
    }

    pub(super) fn launch(
        &mut self,
        rng: &mut StdRng,
        minute: i64,
        name: &str,
        faults: Faults,
    ) -> Result<Outcome, String> {
        let id = name.replace("name", "id");
        let (takes_effect, failure) = Self::attempt(rng, faults);
        if self.names.contains(name) && !self.provider.repeat_launch {
            return Err(format!("launched {name} twice"));
        }
        if takes_effect && self.names.insert(name.to_owned()) {
            self.machines.push(Machine {
                id: id.clone(),
                name: name.to_owned(),
                ours: true,
                launched: minute,
                ready: if faults.broken_image { i64::MAX } else { minute + rng.random_range(1..=4) },
                lag: rng.random_range(0..=MAX_LAG),
                stuck: rng.random_ratio(1, 5),
                ..Machine::default()
            });
        }
        Ok(failure.unwrap_or(Outcome::Done(id)))
    }

    pub(super) fn delete(&mut self, rng: &mut StdRng, minute: i64, id: &str, faults: Faults) -> Outcome {
        let (takes_effect, failure) = Self::attempt(rng, faults);
        for machine in self.machines.iter_mut().filter(|machine| takes_effect && machine.id == id) {
            machine.gone.get_or_insert(minute);
        }
        failure.unwrap_or_else(|| Outcome::Done(id.to_owned()))
    }

    /// Checks the group's maximum. Without a list, it cannot cover machines whose sidecars fell silent for good. The
    /// controller must then have warned about them, unless they had begun to shut down.
    pub(super) fn check_maximum(&self, max: i32) -> Result<(), String> {
        let counts = |machine: &&Machine| self.provider.list || !(machine.flagged || machine.stopping);
        if self.existing().filter(counts).count() > usize::try_from(max).unwrap() {
            return Err(format!("more than {max} machines exist: {:#?}", self.machines));
        }
        Ok(())
    }
}
