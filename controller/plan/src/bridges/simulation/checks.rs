//! Invariants that the simulation checks.

use super::{
    cluster::{Phase, SimPod},
    world::World,
};
use crate::bridges::{Bridge, BridgeDrainState, Port, State, reason};

/// Maximum seconds without an active bridge while there are participants and nothing has failed.
const MAX_SECS_WITHOUT_BRIDGE: i64 = 120;
/// Minimum seconds between cancelling a drain and starting another for the same reason.
const MIN_REDRAIN_SECS: i64 = 120;
/// Maximum number of pods created in ten minutes for each bridge that the group may have. It covers the retries after
/// startup failures, plus a margin.
const MAX_CREATIONS: usize = 9;
/// Maximum number of times per day that load-based scaling may change direction. A higher number counts as oscillation.
const MAX_REVERSALS: u64 = 24;

impl World {
    /// Records a violation. The first one ends the run.
    fn fail(&mut self, what: &str) {
        self.trace(|| format!("!!! {what}"));
        self.failed.get_or_insert(format!("second {}: {what}", self.now));
    }

    fn fail_for(&mut self, index: usize, what: &str) {
        self.fail(&format!("{} {what}", self.pods[index].name));
    }

    /// Checks the maximum after a pod has been created. A node that returns may bring further pods, also if it does so
    /// between the leader's `view` and its action.
    pub(super) fn check_max(&mut self, view: &[Bridge]) {
        let is_lost = |pod: &SimPod| {
            pod.node.is_some_and(|node| self.nodes[node].failed_at.is_some())
                || view.iter().any(|bridge| bridge.lost.is_some() && bridge.uid == pod.uid.to_string())
        };
        let living = self.pods.iter().filter(|pod| pod.is_alive() && !is_lost(pod)).count();
        if i32::try_from(living).expect("the count is small") > self.rules.max {
            self.fail(&format!("{living} pods, at most {} are allowed", self.rules.max));
        }
    }

    /// Checks that a group with one bridge per node uses the first port that other groups left free. Operators have
    /// opened their firewalls for that port.
    pub(super) fn check_port(&mut self, port: Option<Port>) {
        let alone = self.rules.ports.is_some_and(|ports| ports.most == 1);
        if let Some(port) = port.filter(|port| alone && port.number > 10_000 + self.occupied_ports) {
            self.fail(&format!("port {} was chosen, but only {} are occupied", port.number, self.occupied_ports));
        }
    }

    /// Checks that pods that fail at startup are not recreated in a tight loop. The check is skipped while the leader's
    /// clock is minutes away from the API server's clock, which sets the pods' creation time.
    pub(super) fn check_backoff(&mut self) {
        if self.skew.abs() > 200 {
            self.creation_times.clear();
            return;
        }
        let (now, max) = (self.now, usize::try_from(self.rules.max).expect("the count is small"));
        self.creation_times.retain(|then| now - then < 600);
        self.creation_times.push(now);
        // Each pod first tries the ports that other groups occupy.
        let tries = usize::try_from(1 + self.occupied_ports).expect("the count is small");
        if self.creation_times.len() > max * MAX_CREATIONS * tries {
            self.fail(&format!("{} pods were created within 10 minutes", self.creation_times.len()));
        }
    }

    /// Checks that a pod with participants is deleted only after both deadlines.
    pub(super) fn check_delete(&mut self, index: usize, state: Option<State>) {
        let pod = &self.pods[index];
        let Some(participants) =
            pod.process.as_ref().map(|process| process.participants).filter(|participants| *participants > 0)
        else {
            return;
        };
        let is_surplus = pod.drain_state.reason.as_deref() == Some(reason::SCALE_DOWN) && !pod.drain_requested;
        let is_on_good_node =
            pod.node.is_some_and(|node| !self.nodes[node].cordoned && self.nodes[node].failed_at.is_none());
        if self.model.autoscale && is_surplus && is_on_good_node && pod.healthy(self.now) && !pod.never_responds {
            let what = format!("{} is scaled down with {participants} participants", pod.name);
            return self.fail(&what);
        }
        let (name, deadline, stop) =
            (pod.name.clone(), self.rules.drain_deadline.as_secs(), self.rules.stop_deadline.as_secs());
        let waited = |since: Option<(i64, i64)>| since.map_or(0, |(at, jumped)| self.now - at + self.jumped - jumped);
        let (drained, stopped) = (waited(pod.drained_at), waited(pod.stopped_at));
        // Allow 30 s, because the leader reads its clock some time before it acts.
        if drained + 30 < i64::try_from(deadline).expect("the deadline fits in i64")
            || stopped + 30 < i64::try_from(stop).expect("the deadline fits in i64")
        {
            self.fail(&format!(
                "{name} ({state:?}) is deleted with {participants} participants, {drained} s after its drain began and \
                 {stopped} s after the shutdown request; its deadlines are {deadline} s and {stop} s"
            ));
        }
        self.counts.add("deleted in use", 1);
        self.counts.add("participants dropped", u64::from(participants));
    }

    /// Checks that the last active bridge is not drained for a scale-down, a template change or a cordon.
    fn check_last_active(&mut self, index: usize, new_state: &BridgeDrainState) {
        let voluntary =
            matches!(new_state.reason.as_deref(), Some(reason::SCALE_DOWN | reason::OUTDATED | reason::CORDONED));
        let participants = self.pods[index].process.as_ref().map_or(0, |process| process.participants);
        let others = self
            .pods
            .iter()
            .enumerate()
            .any(|(other, pod)| other != index && pod.healthy(self.now) && pod.drain_state.drain_since.is_none());
        // With a stale view the leader may drain the wrong bridge. The next reconcile cancels one of the drains.
        if voluntary && participants > 0 && !others && !self.view_is_stale && self.now >= self.tolerated_until {
            let what = format!(
                "is drained ({:?}) with {participants} participants and no other active bridge",
                new_state.reason
            );
            self.fail_for(index, &what);
        }
    }

    /// Checks a write of a bridge's drain state.
    pub(super) fn check_drain_state(&mut self, index: usize, new_state: &BridgeDrainState) {
        if self.pods[index].drain_state.drain_since.is_none() && new_state.drain_since.is_some() {
            self.check_last_active(index, new_state);
        }
        let (now, jumped) = (self.now, self.jumped);
        let pod = &mut self.pods[index];
        let (was, is) = (pod.drain_state.drain_since, new_state.drain_since);
        match (was, is) {
            (None, Some(_)) => {
                pod.drained_at = Some((now, jumped));
                self.counts.add("drains", 1);
                let again = pod.cancelled.clone().filter(|(then, why)| {
                    now - then < MIN_REDRAIN_SECS
                        && Some(why.as_str()) == new_state.reason.as_deref()
                        && self.changed_at + MIN_REDRAIN_SECS < *then
                });
                if again.is_some() {
                    self.fail_for(index, &format!("is drained twice for {:?}", new_state.reason));
                }
            }
            (Some(_), None) => {
                pod.drained_at = None;
                // A bridge that got participants again may legitimately be drained again soon.
                let in_use = pod.process.as_ref().is_some_and(|process| process.participants > 0);
                pod.cancelled = (!in_use).then(|| (now, pod.drain_state.reason.clone().unwrap_or_default()));
                self.counts.add("drains cancelled", 1);
                if pod.drain_state.shutdown_since.is_some() {
                    self.fail_for(index, "is undrained after the shutdown request");
                }
            }
            (Some(was), Some(is)) if is > was => self.fail_for(index, "restarts a drain that is in progress"),
            _ => {}
        }
        let pod = &mut self.pods[index];
        if pod.drain_state.shutdown_since.is_none() && new_state.shutdown_since.is_some() {
            pod.stopped_at = Some((now, jumped));
        }
    }

    /// Records a change of the desired count, and checks for oscillation.
    pub(super) fn record_scaling(&mut self, by: i32, load: bool) {
        self.changed_at = self.now;
        if !load {
            self.last_direction = 0;
            return;
        }
        if self.last_direction * by < 0 {
            self.reversals += 1;
        }
        self.last_direction = by.signum();
        if self.reversals > MAX_REVERSALS {
            self.fail(&format!("the desired count oscillates: {} reversals caused by load", self.reversals));
        }
    }

    /// Runs the checks that apply after every reconcile.
    pub(super) fn check(&mut self) {
        let participants: u32 = self.conferences.iter().map(|meeting| meeting.size).sum();
        let has_active_bridge = self.pods.iter().any(|pod| {
            pod.healthy(self.now)
                && pod.drain_state.drain_since.is_none()
                && pod.process.as_ref().is_some_and(|process| process.drain.is_none() && !process.graceful)
        });
        // The group may have no active bridge during a polling outage, during a drain or shutdown requested by an
        // operator, during an in-place replacement, or while a pod is unschedulable.
        let in_place =
            |pod: &SimPod| matches!(pod.drain_state.reason.as_deref(), Some(reason::IN_PLACE | reason::STOPPED));
        if self.now < self.outage_until
            || self
                .pods
                .iter()
                .any(|pod| pod.drain_requested || in_place(pod) || matches!(pod.phase, Phase::Unschedulable(_)))
        {
            self.tolerate_outage(1800);
        }
        if participants == 0 || has_active_bridge || self.now < self.tolerated_until {
            self.no_bridge_since = None;
            return;
        }
        let since = *self.no_bridge_since.get_or_insert(self.now);
        if self.now - since > MAX_SECS_WITHOUT_BRIDGE {
            self.fail(&format!("{participants} participants, but no active bridge since second {since}"));
        }
    }

    /// Checks the final state, after a night without faults.
    pub(super) fn check_end(&mut self) {
        for pod in self.pods.clone() {
            let process = pod.process.as_ref();
            let time = self.rules.drain_deadline + self.rules.stop_deadline;
            let time = i64::try_from(time.as_secs()).expect("the deadline fits in i64") + 120;
            if pod.never_responds && pod.drained_at.is_some_and(|(at, _)| self.now - at < time) {
                continue;
            }
            let drains = process.is_some_and(|process| process.drain.is_some() || process.graceful);
            if pod.drain_state.drain_since.is_some() || drains {
                self.fail(&format!("{} is left draining: {pod:?}", pod.name));
            }
            // There are fewer nodes than desired bridges.
            let full = self.pods.iter().filter(|pod| pod.node.is_some()).count() >= self.nodes.len();
            if matches!(pod.phase, Phase::Unschedulable(_)) && full {
                continue;
            }
            if pod.phase != Phase::Running || !pod.healthy(self.now) {
                self.fail(&format!("{} is not healthy: {pod:?}", pod.name));
            }
            // A bridge that never reports is never known to be empty, so it cannot be replaced in place.
            if pod.template != self.template && !pod.never_responds {
                self.fail(&format!("{} has an outdated template: {pod:?}", pod.name));
            }
        }
        let blocked = self
            .pods
            .iter()
            .any(|pod| pod.never_responds && (pod.template != self.template || pod.drain_state.drain_since.is_some()));
        let surplus = i32::try_from(self.pods.len()).expect("the count is small") - self.rules.desired;
        if surplus != 0 && !(blocked && surplus == 1) {
            self.fail(&format!("{} bridges at the end, but {} are desired", self.pods.len(), self.rules.desired));
        }
    }
}
