//! The simulated controller, which performs the steps of `reconcile::jitsi` and `reconcile::shard` in the same order.

use controller_api::{
    DRAIN_FINALIZER, JitsiShard, JitsiShardSpec, Phase, ShardState, ShardStatus, condition_types as types,
};
use jiff::Timestamp;
use rand::RngExt;
use serde_json::json;

use super::{
    super::{Action, DesiredShards, Shard, plan},
    DRAIN_DEADLINE, Object, Retry, World,
};
use crate::{
    drain,
    drain::Progress,
    shard,
    shard::{ComponentHealth, View},
};

impl World {
    /// Renders an object as a JitsiShard, and reads that as the controller does.
    fn observe(&self, ordinal: u32, object: &Object) -> Shard {
        let mut resource = JitsiShard::new(&format!("x-{ordinal}"), JitsiShardSpec::default());
        resource.metadata.generation = object.generation.try_into().ok();
        resource.metadata.finalizers = object.published_state.map(|_| vec![DRAIN_FINALIZER.to_owned()]);
        resource.metadata.deletion_timestamp = object.deleting.then(|| self.time().into());
        (resource.spec.drain, resource.spec.retire) = (object.drain, object.retire);

        let condition = |kind: &str, status: &str, since: Timestamp| {
            let condition = json!({"type": kind, "status": status, "reason": "", "message": "", "lastTransitionTime": since.to_string()});
            serde_json::from_value(condition).unwrap()
        };
        let failure = object.silent_since.map(|since| condition(types::SIGNALLING, "False", since));
        resource.status = Some(ShardStatus {
            observed_generation: object.observed.try_into().ok(),
            phase: object.phase,
            state: object.published_state,
            signalling_revision: Some(object.template.to_string()),
            conditions: failure
                .into_iter()
                .chain([condition(types::AVAILABLE, "True", Timestamp::UNIX_EPOCH)])
                .collect(),
            ..ShardStatus::default()
        });

        let shard = Shard::observe(&resource, &self.template.to_string(), None, self.time());
        Shard { ordinal: Some(ordinal), differs: !shard.current, ..shard }
    }

    pub(super) fn reconcile_jitsi(&mut self) -> Result<(), Retry> {
        let observed_state = self.view();
        let list: Vec<_> = observed_state.iter().map(|(ordinal, object)| self.observe(*ordinal, object)).collect();
        let wanted = DesiredShards { shards: self.wanted, surge: self.surge, ..DesiredShards::default() };
        let plan = plan(wanted, &list, &[].into(), None);
        for action in plan.actions {
            self.trace(|| format!("{action:?}"));
            let of = |name: &str| {
                let ordinal = name.trim_start_matches("x-").parse::<u32>().unwrap();
                (ordinal, observed_state[&ordinal].version)
            };
            match action {
                Action::Create(ordinal) => {
                    if self.objects.contains_key(&ordinal) {
                        return Err(Retry);
                    }
                    self.version += 1;
                    let ready_at = self.now + self.rng.random_range(5..120);
                    self.overdue.remove(&ordinal);
                    self.outages.remove(&ordinal);
                    let (version, template) = (self.version, self.template);
                    let new = Object { version, generation: 1, template, ready_at, ..Object::default() };
                    self.objects.insert(ordinal, new);
                    self.maybe_crash()?;
                }
                Action::Update(name) => {
                    let template = self.template;
                    self.write(of(&name), true, |object| object.template = template)?;
                }
                Action::Drain(name) => _ = self.write(of(&name), true, |object| object.drain = true)?,
                Action::StandBy(name) => self.fail(&format!("{name} is put on standby without autoscaling")),
                Action::Undrain(name) => _ = self.write(of(&name), true, |object| object.drain = false)?,
                Action::Delete(name) => _ = self.write(of(&name), true, |object| object.deleting = true)?,
            }
        }
        Ok(())
    }

    /// Reconciles one shard, writing in the same order as `reconcile::shard`.
    pub(super) fn reconcile_shard(&mut self, ordinal: u32) -> Result<(), Retry> {
        let Some(observed_state) = self.view().remove(&ordinal) else { return Ok(()) };
        let wanted = observed_state.drain || observed_state.deleting;
        let reports = self.reports(ordinal);
        let outcome = drain::evaluate(
            observed_state.drain_state,
            &drain::DrainInput {
                wanted,
                published_state: observed_state.published_state,
                announced: observed_state.published_state.is_some(),
                deadline: DRAIN_DEADLINE,
                reports: Some(&reports),
                now: self.time(),
            },
        );
        let outage = self.outages.get(&ordinal).copied().unwrap_or_default();
        let health =
            if observed_state.ready_at <= self.now { outage.health(self.now) } else { ComponentHealth::default() };
        let silent_since = if health.all() { None } else { observed_state.silent_since.or(Some(self.time())) };
        let accepts_rooms = |other: &Object| {
            let published_ready = (other.phase, other.published_state) == (Some(Phase::Ready), Some(ShardState::Ready));
            published_ready && !other.drain && !other.deleting
        };
        let view = View {
            health,
            published_state: observed_state.published_state,
            silent_since,
            occupied: reports.conferences != Ok(0),
            bridges_run: false,
            bridges_stopping: false,
            awaits_visitor_nodes: false,
            // Like the real controller, read the other shards without a cache.
            elsewhere: self.objects.iter().any(|(other, object)| *other != ordinal && accepts_rooms(object)),
            draining: wanted,
            standby: false,
            paused: false,
            complete: observed_state.created,
            now: self.time(),
        };
        let (state, phase) = (outcome.state().or(shard::state(&view)), shard::phase(&view, &outcome.progress));
        if let Progress::Overdue(interrupted) = &outcome.progress {
            self.trace(|| format!("x-{ordinal} is overdue: {interrupted}"));
            self.overdue.insert(ordinal);
        }
        let mut version = observed_state.version;
        let (drain_state, observed) = (outcome.drain_state, observed_state.generation);
        let changed = drain_state != observed_state.drain_state || silent_since != observed_state.silent_since;
        if changed || observed_state.phase != Some(phase) || observed_state.observed != observed {
            self.trace(|| format!("x-{ordinal} is {phase:?}, {:?}", outcome.progress));
            version = self.write((ordinal, version), false, |object| {
                object.drain_state = drain_state;
                object.silent_since = silent_since;
                object.phase = Some(phase);
                object.observed = observed;
                object.created = true;
            })?;
        }
        if observed_state.deleting && outcome.progress.is_over() {
            let exists = self.objects.get(&ordinal).is_some_and(|object| object.version == version);
            if exists {
                self.remove(ordinal);
            }
            return Ok(());
        }
        self.publish_state(ordinal, state)
    }

    fn remove(&mut self, ordinal: u32) {
        self.objects.remove(&ordinal);
        let now = self.now;
        let interrupted = self.conferences.iter().filter(|(shard, end, _)| *shard == ordinal && *end > now).count();
        self.trace(|| format!("x-{ordinal} is gone"));
        if interrupted > 0 && !self.overdue.contains(&ordinal) {
            self.fail(&format!("x-{ordinal} was removed with {interrupted} conferences"));
        }
        self.counts.add("removed", 1);
        self.counts.add("interrupted at the deadline", interrupted as u64);
        self.conferences.retain(|(shard, _, _)| *shard != ordinal);
        for proxy in &mut self.proxies {
            proxy.remove(&ordinal);
        }
    }
}
