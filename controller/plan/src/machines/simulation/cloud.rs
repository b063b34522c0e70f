//! The simulated cloud, its machines and their participants.

use std::collections::BTreeSet;

use jiff::Timestamp;
use rand::{RngExt, rngs::StdRng};

use super::{
    DAY,
    machine::{Instance, Machine},
};
use crate::machines::{CallOutcome, GroupState, Identity, List, Listed, Power, Provider};

/// Maximum number of minutes for which a list shows an earlier state.
const MAX_LAG: i64 = 3;

/// The faults that are active. Each lasts from minutes to hours.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Faults {
    pub(super) list_fails: bool,
    /// No sidecar reaches the controller.
    pub(super) cut_off: bool,
    pub(super) disk_full: bool,
    /// The list succeeds, but looks in the wrong place.
    pub(super) wrong_list: bool,
    /// No bridge can log in.
    pub(super) shard_down: bool,
    /// New machines never start, run only their sidecars, cannot log in, or report another ID.
    broken_image: bool,
    calls_fail: bool,
}

impl Faults {
    pub(super) fn advance(&mut self, rng: &mut StdRng, minute: i64) {
        // The first minutes have no faults, so that the sidecars of the existing machines can report once.
        if minute % 10 != 9 {
            return;
        }
        let Self { list_fails, cut_off, disk_full, wrong_list, shard_down, broken_image, calls_fail } = self;
        for (active, mean_on, mean_off) in [
            (list_fails, 3, 100),
            (cut_off, 6, 200),
            (disk_full, 3, 100),
            (wrong_list, 12, 300),
            (shard_down, 6, 200),
            (broken_image, 12, 100),
            (calls_fail, 20, 60),
        ] {
            *active ^= rng.random_ratio(1, if *active { mean_on } else { mean_off });
        }
    }
}

pub(super) struct Cloud {
    provider: Provider,
    is_recorder: bool,
    machines: Vec<Machine>,
    /// Names of all machines that were ever launched.
    names: BTreeSet<String>,
    confirmations: Vec<Identity>,
    /// Latest minute in which a machine failed.
    pub(super) last_failure: i64,
    skipped_last: bool,
}

impl Cloud {
    /// Creates a cloud with `inherited` machines that jitsi-autoscaler launched.
    pub(super) fn new(provider: Provider, is_recorder: bool, inherited: u32) -> Self {
        let old = |number| Machine {
            id: format!("old-{number}"),
            name: "old".to_owned(),
            off: number == 2 && provider.list,
            instances: vec![Instance::default()],
            ..Machine::default()
        };
        let machines = (0..inherited).map(old).collect();
        Self {
            provider,
            is_recorder,
            machines,
            names: BTreeSet::new(),
            confirmations: Vec::new(),
            last_failure: 0,
            skipped_last: false,
        }
    }

    pub(super) fn existing(&self) -> impl Iterator<Item = &Machine> {
        self.machines.iter().filter(|machine| machine.gone.is_none())
    }

    pub(super) fn reporting(&mut self, minute: i64) -> impl Iterator<Item = &mut Machine> {
        self.machines.iter_mut().filter(move |machine| machine.reports(minute))
    }

    pub(super) fn take_confirmations(&mut self) -> Vec<Identity> {
        std::mem::take(&mut self.confirmations)
    }

    /// Returns whether a controller without state can find all machines, in the list or by their reports.
    pub(super) fn is_settled(&self, minute: i64) -> bool {
        let is_found = |one: &Machine| self.provider.list || (one.reports(minute) && one.wrong_id.is_none());
        self.machines.iter().all(|machine| minute > machine.launched + MAX_LAG && is_found(machine))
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
        let accepting = self.machines.iter().filter(|machine| machine.works(minute)).count();
        let (share, mut recordings) = (level / 2 / u32::try_from(accepting.max(1)).unwrap(), level / 180);
        // Recordings go to the first machines, so a new order ends some recordings and starts others.
        if minute % 45 == 0 && !self.machines.is_empty() {
            self.machines.rotate_left(1);
        }
        for machine in self.machines.iter_mut().filter(|machine| machine.runs(minute)) {
            machine.stuck &= faulty || machine.commanded.is_some();
            for index in 0..machine.instances.len() {
                let instance = &mut machine.instances[index];
                let mut confirms = false;
                if !instance.stopping && !machine.dead && !machine.logged_out {
                    // Some recordings end by themselves, so that no recorder is busy for ever.
                    let records = recordings > 0 && minute % 45 > 3;
                    instance.users = if self.is_recorder { records.into() } else { share };
                    recordings = recordings.saturating_sub(1);
                    // Any sidecar's token can send a confirmation for any machine.
                    confirms =
                        faulty && instance.users > 0 && rng.random_ratio(1, 5000) && minute >= machine.hangs_until;
                } else if instance.users > 0 {
                    instance.users = (instance.users * 3 / 4).max(u32::from(machine.stuck && machine.ours));
                } else if instance.stopping && instance.upload > 0 {
                    instance.upload -= 1;
                } else if instance.stopping && !instance.finished {
                    instance.finished = true;
                    confirms = rng.random_ratio(2, 3);
                }
                self.confirmations.extend(confirms.then(|| machine.identity(index)));
            }
            if machine.instances.iter().all(|instance| instance.finished) {
                // The terminate script deletes the machine, stops it or does nothing.
                match machine.launched % 3 {
                    ending if ending == 0 || !machine.ours || !self.provider.list => machine.gone = Some(minute),
                    1 => machine.off = true,
                    _ => {}
                }
            }
            if faulty && machine.maybe_fail(rng, minute) {
                self.last_failure = minute;
            }
        }
    }

    /// Ends the machines' faults. Also deletes the machines that need an operator, and returns their IDs.
    pub(super) fn repair(&mut self, minute: i64, has_outage: bool) -> Vec<String> {
        let mut deleted = Vec::new();
        for machine in &mut self.machines {
            (machine.hangs_until, machine.stuck) = (0, machine.stuck && self.provider.list && !self.is_recorder);
            let is_deletable = self.provider.list && machine.ours && !has_outage;
            if machine.wrong_id.is_some() || (!is_deletable && (machine.off || machine.ready == i64::MAX)) {
                machine.gone = Some(minute);
                deleted.push(machine.id.clone());
            }
        }
        deleted
    }

    pub(super) fn list(&mut self, rng: &mut StdRng, minute: i64, now: Timestamp, may_skip: bool) -> List {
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
        List { requested: now, machines: entries.into_iter().collect() }
    }

    /// Returns whether a call takes effect, and its outcome if the response is not a success.
    fn attempt(rng: &mut StdRng, faults: Faults) -> (bool, Option<CallOutcome>) {
        match if faults.calls_fail { rng.random_range(0..5) } else { 4 } {
            0 => (false, Some(CallOutcome::Refused)),
            1 => (false, Some(CallOutcome::Uncertain)),
            2 | 3 => (true, Some(CallOutcome::Uncertain)),
            _ => (true, None),
        }
    }

    pub(super) fn launch(
        &mut self,
        rng: &mut StdRng,
        minute: i64,
        name: &str,
        faults: Faults,
    ) -> Result<CallOutcome, String> {
        let id = name.replace("name", "id");
        let (takes_effect, failure) = Self::attempt(rng, faults);
        if self.names.contains(name) && !self.provider.repeat_launch {
            return Err(format!("launched {name} twice"));
        }
        if takes_effect && self.names.insert(name.to_owned()) {
            let defect = if faults.broken_image { rng.random_range(0..10) } else { 10 };
            let instances = if self.is_recorder { rng.random_range(1..=2) } else { 1 };
            let instance = |_| Instance {
                upload: if self.is_recorder { rng.random_range(0..12) } else { 0 },
                ..Instance::default()
            };
            self.machines.push(Machine {
                instances: (0..instances).map(instance).collect(),
                dead: matches!(defect, 4 | 5),
                logged_out: matches!(defect, 8 | 9) && !self.is_recorder,
                wrong_id: match defect {
                    6 => Some(name.replace("name", "random")),
                    7 => Some("fixed".to_owned()),
                    _ => None,
                },
                id: id.clone(),
                name: name.to_owned(),
                ours: true,
                launched: minute,
                ready: if defect < 4 { i64::MAX } else { minute + rng.random_range(1..=4) },
                lag: rng.random_range(0..=MAX_LAG),
                stuck: rng.random_ratio(1, 5),
                ..Machine::default()
            });
        }
        Ok(failure.unwrap_or(CallOutcome::Done(id)))
    }

    pub(super) fn delete(&mut self, rng: &mut StdRng, minute: i64, id: &str, faults: Faults) -> CallOutcome {
        let (takes_effect, failure) = Self::attempt(rng, faults);
        for machine in self.machines.iter_mut().filter(|machine| takes_effect && machine.id == id) {
            machine.gone.get_or_insert(minute);
        }
        failure.unwrap_or_else(|| CallOutcome::Done(id.to_owned()))
    }
}
