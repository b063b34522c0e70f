//! The simulated controller: polls the bridges, decides and executes the plan, with injected faults.

use jiff::Timestamp;
use rand::RngExt;

use super::{
    cluster::{Phase, Process, SimPod},
    world::{NIGHT, View, World, timestamp},
};
use crate::{
    bridge_group::{BridgeGroup, BridgeGroupOutcome},
    bridges::{Action, Bridge, BridgeDrainState, Plan, PodPhase, Port, State},
    capacity::Allowance,
    scaling::{Sample, ScaleCause},
};

/// Seconds without a heartbeat after which a node counts as lost.
const NODE_LOST_SECS: i64 = 40;

/// The leader crashed or lost its lease.
struct LeaderLost;

/// An action failed, so the remaining actions for that bridge are skipped in this reconcile.
struct ActionFailed;

impl World {
    /// Runs one reconcile. `pause` is the number of seconds between reading the view and acting on it.
    pub(super) fn reconcile(&mut self, pause: i64) {
        self.counts.add("reconciles", 1);
        self.poll();
        let view = self.view();
        self.view_is_stale = view.stale;
        self.advance(pause);
        let died = self.decide(&view.bridges).and_then(|plan| self.execute(&plan, &view)).is_err();
        if !view.stale {
            self.previous_view = view;
        }
        if died || self.fault_occurs("leader_dies") {
            self.counts.add("leaders", 1);
            self.samples.clear();
            let to = if self.now < NIGHT { self.rng.random_range(-3..=3) } else { 0 };
            self.set_skew(to);
        }
    }

    /// Polls every bridge for a report.
    fn poll(&mut self) {
        let (now, at) = (self.now, self.clock());
        if now < self.outage_until && now < NIGHT {
            return;
        }
        let sample = now >= self.sampled_at + 20;
        if sample {
            self.sampled_at = now;
        }
        let error = if now / 1200 % 2 == 0 { self.swing } else { -self.swing };
        for index in 0..self.pods.len() {
            let lost = self.fault_occurs("poll_lost");
            let pod = &mut self.pods[index];
            let Some(process) = pod.process.as_ref().filter(|_| !pod.never_responds && !lost) else { continue };
            let report = process.report(at);
            pod.served = true;
            if sample && pod.drain_state.drain_since.is_none() && now >= pod.ready_at {
                self.samples.push(Sample {
                    instance: pod.name.clone(),
                    at,
                    value: report.stress.unwrap_or_default() + error + self.rng.random_range(-0.05..0.05),
                });
            }
            pod.report = Some(report);
        }
    }

    /// Returns the view from the API server, which is sometimes the stale view of the previous reconcile.
    fn view(&mut self) -> View {
        if self.fault_occurs("stale") && !self.previous_view.bridges.is_empty() {
            return View { stale: true, ..self.previous_view.clone() };
        }
        let now = self.now;
        let versions = self.pods.iter().map(|pod| pod.version).collect();
        let bridges = self
            .pods
            .iter_mut()
            .map(|pod| {
                let node = pod.node.map(|node| &self.nodes[node]);
                let shown = pod.api_phase(now, pod.uid % 2 == 0);
                pod.served |= shown == PodPhase::Ready;
                Bridge {
                    node_deadline: None,
                    name: pod.name.clone(),
                    uid: pod.uid.to_string(),
                    created: timestamp(pod.created),
                    attempt: pod.attempt,
                    pod: shown,
                    obstacle: pod.refused.unwrap_or_default(),
                    started: pod.started.map(timestamp),
                    served: pod.served,
                    deleting: pod.killed_at.is_some(),
                    current: pod.template == self.template,
                    node: pod.node.map(|node| node.to_string()),
                    cordoned: node.is_some_and(|node| node.cordoned),
                    lost: node
                        .and_then(|node| node.failed_at)
                        .filter(|dead| now - dead >= NODE_LOST_SECS)
                        .map(timestamp),
                    port: pod.port,
                    drain_state: pod.drain_state.clone(),
                    drain_requested: pod.drain_requested,
                    report: pod.report.clone(),
                }
            })
            .collect();
        View { bridges, versions, stale: false }
    }

    /// Plans the group. The scaling state is written before the plan takes effect.
    fn decide(&mut self, bridges: &[Bridge]) -> Result<Plan, LeaderLost> {
        let now = self.clock();
        let oldest = now - self.step.retention(&self.model);
        self.samples.retain(|sample| sample.at >= oldest);
        let group = BridgeGroup {
            model: &self.model,
            step: self.step,
            state: &self.scaling_state,
            rules: &self.rules,
            bridges,
            samples: &self.samples,
            allowance: Allowance::ALL,
            is_draining: false,
            exceeds_quota: false,
        };
        let BridgeGroupOutcome { decision, rules, plan } = group.plan(now);
        if decision.state != self.scaling_state && self.fault_occurs("write_lost") {
            self.counts.add("failed writes", 1);
            return Ok(Plan::default());
        }
        if let Some(change) = &decision.change {
            self.trace(|| format!("desired: {} -> {} ({:?}), {}", change.from, change.to, change.by, decision.why));
            self.record_scaling(change.to - change.from, matches!(change.by, ScaleCause::Up | ScaleCause::Down));
        }
        self.scaling_state = decision.state;
        self.rules = rules;
        if self.fault_occurs("leader_dies") { Err(LeaderLost) } else { Ok(plan) }
    }

    fn execute(&mut self, plan: &Plan, view: &View) -> Result<(), LeaderLost> {
        let mut failed = Vec::new();
        for action in &plan.actions {
            if action.name().is_some_and(|name| failed.contains(&name)) {
                continue;
            }
            self.trace(|| match action {
                Action::Note { note, .. } => format!("# {}: {}", note.reason, note.text),
                other => format!("{other:?}"),
            });
            if !matches!(action, Action::Note { .. }) {
                if self.fault_occurs("write_lost") {
                    self.counts.add("failed writes", 1);
                    failed.extend(action.name());
                    continue;
                }
                if self.act(action, view, &plan.states).is_err() {
                    failed.extend(action.name());
                    continue;
                }
                if self.fault_occurs("response_lost") {
                    self.counts.add("failed writes", 1);
                    failed.extend(action.name());
                }
                if self.fault_occurs("leader_dies") {
                    self.trace(|| "the leader dies".to_owned());
                    return Err(LeaderLost);
                }
            }
        }
        Ok(())
    }

    fn act(
        &mut self,
        action: &Action,
        view: &View,
        states: &std::collections::BTreeMap<String, State>,
    ) -> Result<(), ActionFailed> {
        let version_of = |uid: &str| {
            let index = view.bridges.iter().position(|bridge| bridge.uid == uid)?;
            view.versions.get(index).copied()
        };
        match action {
            Action::Create { name, port, attempt, protected_until } => {
                self.create(name, *port, *attempt, *protected_until);
                self.check_max(&view.bridges);
            }
            Action::StoreDrainState { uid, drain_state, .. } => {
                let index = self.find_unchanged(uid, version_of(uid))?;
                self.check_drain_state(index, drain_state);
                self.version += 1;
                (self.pods[index].drain_state, self.pods[index].version) = (drain_state.clone(), self.version);
            }
            Action::Drain { name } => {
                let now = self.now;
                let process = self.responsive_process(name)?;
                process.drain.get_or_insert(now);
            }
            Action::Undrain { name } => self.responsive_process(name)?.drain = None,
            Action::Shutdown { name } => self.responsive_process(name)?.graceful = true,
            Action::Move { name } => {
                self.counts.add("moves", 1);
                let uid = self.pods.iter().find(|pod| pod.name == *name).ok_or(ActionFailed)?.uid;
                self.move_away(uid);
            }
            Action::Delete { uid, grace, name } => {
                let index = self.find_unchanged(uid, version_of(uid))?;
                self.check_delete(index, states.get(name).copied());
                self.delete(index, *grace);
            }
            Action::Note { .. } => {}
        }
        Ok(())
    }

    /// Returns the pod's index, if the pod has not changed since it was read.
    fn find_unchanged(&self, uid: &str, version: Option<u64>) -> Result<usize, ActionFailed> {
        self.pods.iter().position(|pod| pod.uid.to_string() == uid && Some(pod.version) == version).ok_or(ActionFailed)
    }

    fn responsive_process(&mut self, name: &str) -> Result<&mut Process, ActionFailed> {
        self.pods.iter_mut().find(|pod| pod.name == name).and_then(SimPod::responsive_process).ok_or(ActionFailed)
    }

    fn create(&mut self, name: &str, port: Option<Port>, attempt: u32, protected_until: Option<Timestamp>) {
        if self.pods.iter().any(|pod| pod.name == name) {
            return;
        }
        self.created_pods += 1;
        self.version += 1;
        self.counts.add("created", 1);
        let (never_responds, never_exits) = (self.fault_occurs("never_responds"), self.fault_occurs("never_exits"));
        if never_responds {
            self.tolerate_outage(3600);
        }
        self.pods.push(SimPod {
            name: name.to_owned(),
            uid: self.created_pods,
            version: self.version,
            created: self.now,
            template: self.template,
            attempt,
            port,
            phase: Phase::Unschedulable(self.now),
            ready_at: i64::MAX,
            unready_since: self.now,
            drain_state: BridgeDrainState { protected_until, ..BridgeDrainState::default() },
            never_responds,
            never_exits,
            ..SimPod::default()
        });
        self.check_port(port);
        self.check_backoff();
    }

    fn delete(&mut self, index: usize, grace: u32) {
        let pod = &mut self.pods[index];
        let at_once = grace == 0 || !pod.is_alive() || pod.node.is_none();
        if at_once {
            self.pods.remove(index);
        } else if pod.killed_at.is_none() {
            pod.killed_at = Some(self.now + i64::from(grace));
            self.version += 1;
            pod.version = self.version;
        }
    }
}
