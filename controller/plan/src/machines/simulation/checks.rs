//! The invariants, judged by what happens in the simulated world rather than by the planner's records.

use super::{Observed, Plan, World, cloud::Faults, machine::Machine};

const STARTUP_MINUTES: i64 = 15;
const DRAIN_MINUTES: i64 = 240;
/// Time to notice a failure, which is at most the startup timeout, and to launch a replacement.
const REPLACEMENT_MINUTES: i64 = STARTUP_MINUTES + 8;
/// Longest delay between launches after a fault has ended.
const BACKOFF_MINUTES: i64 = STARTUP_MINUTES + 60;

impl World {
    pub(super) fn check_deletion(&mut self, id: &str, plan: &Plan, observed: &Observed) -> Result<(), String> {
        let Some(machine) = self.cloud.existing().find(|machine| machine.id == id) else { return Ok(()) };
        if !machine.ours {
            return Err(format!("deleted {id}, which is not ours"));
        }
        if !machine.is_busy() {
            return Ok(());
        }

        // A machine that has never reported is assumed to be unused.
        if machine.works(self.minute) && self.disk.machines[id].reported && !observed.deletions.contains_key(id) {
            if !plan.cut.contains(&machine.id) {
                return Err(format!("deleted {machine:?} in service, without a report"));
            }
            self.counts.add("deleted in service", 1);
        }

        let deadline = match (machine.commanded, machine.last_message) {
            (_, Some(last)) if self.model.kind.is_recorder() && last == self.minute => i64::MAX,
            (Some(start), _) | (None, Some(start)) => start + DRAIN_MINUTES - 1,
            (None, None) => machine.launched + STARTUP_MINUTES,
        };
        self.counts.add("deleted at the deadline", 1);
        if self.minute >= deadline { Ok(()) } else { Err(format!("deleted {machine:?} before its deadline")) }
    }

    /// Checks the group's maximum. It cannot cover machines that neither report nor are listed. The controller must
    /// have raised an alert for those, unless they had begun to delete themselves.
    pub(super) fn check_maximum(&self) -> Result<(), String> {
        let has_list = self.provider.list && !self.faults.wrong_list;
        let counts = |one: &&Machine| !one.flagged && (has_list || one.commanded.is_none());
        let counted: Vec<_> = self.cloud.existing().filter(counts).collect();
        if counted.len() > self.maximum() {
            return Err(format!("more than {} machines exist: {counted:?}", self.maximum()));
        }
        Ok(())
    }

    /// Checks that the group gets a working instance soon, unless a fault or the maximum prevents that.
    pub(super) fn check_service(&mut self) -> Result<(), String> {
        let is_served = self.cloud.existing().any(|machine| machine.works(self.minute));
        if self.faults != Faults::default() {
            self.service_due = self.minute + BACKOFF_MINUTES + REPLACEMENT_MINUTES;
        } else if is_served || self.last_plan.summary.options.is_none() || self.disk.size() >= self.maximum() {
            self.service_due = self.service_due.max(self.minute + REPLACEMENT_MINUTES);
        } else if self.minute > self.service_due {
            return Err(format!("no instance works: {:?} {:?}", self.last_plan.summary, self.disk));
        } else {
            self.counts.add("minutes without an instance", 1);
        }
        Ok(())
    }

    /// Checks a scale-down, unless the controller cannot know of the latest failure yet.
    pub(super) fn check_scale_down(&self, id: &str) -> Result<(), String> {
        let working: Vec<_> = self.cloud.existing().filter(|one| one.works(self.minute)).collect();
        // A sidecar with another ID does not receive the command.
        if matches!(working[..], [only] if only.id == id && only.wrong_id.is_none())
            && self.minute > self.cloud.last_failure + 3
        {
            return Err(format!("shut down {id}, the only machine that works"));
        }
        Ok(())
    }

    /// Checks that a machine is replaced for a fault of its own, and not for an outage of its shard.
    pub(super) fn check_unhealthy(&mut self, id: &str) -> Result<(), String> {
        let Some(machine) = self.cloud.existing().find(|machine| machine.id == id) else { return Ok(()) };
        if machine.works(self.minute) {
            return Err(format!("replaced {machine:?}, which works"));
        }

        self.counts.add("not logged in", machine.logged_out.into());
        Ok(())
    }

    fn maximum(&self) -> usize {
        usize::try_from(self.model.options.max).unwrap()
    }

    pub(super) fn check_end(&self) -> Result<(), String> {
        let summary = &self.last_plan.summary;
        // Without a list, the record of a machine that needs an operator can outlast the machine.
        let is_managed = |id: &&String| {
            let shutdown = self.disk.machines.get(*id).and_then(|record| record.shutdown);
            let is_draining =
                shutdown.is_some_and(|one| self.now().duration_since(one.requested).as_mins() < DRAIN_MINUTES + 60);
            !summary.undeletable.contains(id) && !is_draining
        };
        let mut existing: Vec<_> = self.cloud.existing().map(|machine| &machine.id).filter(is_managed).collect();
        existing.sort();
        if !existing.iter().copied().eq(self.disk.machines.keys().filter(is_managed)) || !self.disk.launches.is_empty()
        {
            return Err(format!("the records differ from the machines {existing:?}: {:?}", self.disk));
        }
        if self.provider.list
            && self.cloud.existing().any(|machine| machine.ours && summary.undeletable.contains(&machine.id))
        {
            return Err(format!("a machine of this installation is left over: {summary:?}"));
        }
        let desired = usize::try_from(self.disk.scaling.desired.unwrap()).unwrap();
        if existing.len() > desired || (existing.len() < desired && self.disk.size() < self.maximum()) {
            return Err(format!("{desired} machines are desired, but {existing:?} exist: {summary:?} {:?}", self.disk));
        }
        Ok(())
    }
}
