//! Events outside the controller's influence: node failures, recorders that start, finish, hang or become unreachable,
//! and new recordings.

use rand::RngExt;

use super::{Busy, ProcessState, World};

impl World {
    pub(super) fn inject_faults(&mut self) {
        let now = self.now;
        if self.chance(0.004) {
            self.leaderless_until = now + self.rng.random_range(10..90);
            self.counts.add("leaders", 1);
        }
        if self.rng.random_bool(0.003) && !self.calm {
            self.template += 1;
            self.counts.add("templates", 1);
        }
        for node in 0..self.nodes.len() {
            if self.nodes[node].is_some_and(|back| now >= back) {
                self.nodes[node] = None;
            } else if self.nodes[node].is_none() && self.chance(0.001) {
                self.nodes[node] = Some(now + self.rng.random_range(60..900));
                self.counts.add("nodes lost", 1);
                for pod in &mut self.pods {
                    if pod.node as usize == node && !matches!(pod.process, ProcessState::Ended { .. }) {
                        self.counts
                            .add("lost with a node", u64::from(matches!(pod.process, ProcessState::Busy { .. })));
                        // The process is gone, but the API server does not know yet.
                        pod.process = ProcessState::Hung;
                        pod.unreachable_until = u64::MAX;
                    }
                }
            }
        }
        for n in 0..self.pods.len() {
            let running = !matches!(self.pods[n].process, ProcessState::Ended { .. } | ProcessState::Hung);
            if running && self.chance(0.002) {
                self.pods[n].unreachable_until = now + self.rng.random_range(60..1200);
                self.counts.add("silent", 1);
            }
            if running && self.chance(0.0005) {
                self.counts
                    .add("lost with a recorder", u64::from(matches!(self.pods[n].process, ProcessState::Busy { .. })));
                self.pods[n].process = ProcessState::Hung;
                self.counts.add("hung", 1);
            }
            if matches!(self.pods[n].process, ProcessState::Busy { .. }) && self.chance(0.0005) {
                // The process restarts and loses its state.
                self.pods[n].process = ProcessState::Idle;
                self.pods[n].crashed = self.pods[n].label == Some(Busy::Busy);
                self.counts.add("crashed", 1);
            }
            if running && self.chance(0.0003) {
                let failed = self.rng.random_bool(0.5);
                self.counts
                    .add("lost with a recorder", u64::from(matches!(self.pods[n].process, ProcessState::Busy { .. })));
                self.pods[n].process = ProcessState::Ended { failed };
            }
        }
    }

    pub(super) fn is_gone(&self, node: u32) -> bool {
        self.nodes[node as usize].is_some()
    }

    /// Advances the recorders through startup, completion and termination, and updates their readiness.
    pub(super) fn advance_recorders(&mut self) -> Result<(), String> {
        let now = self.now;
        for n in 0..self.pods.len() {
            let gone = self.is_gone(self.pods[n].node);
            let ends = matches!(self.pods[n].process, ProcessState::Busy { until } if now >= until);
            if ends && self.pods[n].waiting_since.is_none() && self.chance(0.2) {
                // The upload fails, and the finalize script reports that the recording is still in the pod.
                let until = now + self.rng.random_range(60..3600);
                let pod = &mut self.pods[n];
                (pod.process, pod.waiting_since, pod.label) =
                    (ProcessState::Busy { until }, Some(now), Some(Busy::Busy));
                pod.version += 1;
                self.counts.add("waited", 1);
            }
            let pod = &mut self.pods[n];
            match pod.process {
                ProcessState::Starting { ready_at } if now >= ready_at && !gone => pod.process = ProcessState::Idle,
                ProcessState::Busy { until } if now >= until => {
                    pod.process = ProcessState::Expired;
                    pod.next_report = now;
                    self.counts.add("finished", 1);
                }
                _ => {}
            }
            let healthy = matches!(pod.process, ProcessState::Idle | ProcessState::Busy { .. });
            if healthy {
                pod.unready_since = None;
            } else if pod.unready_since.is_none() {
                pod.unready_since = Some(now);
            }
        }
        let nodes = self.nodes.clone();
        self.pods.retain(|pod| {
            let Some(since) = pod.deleting else { return true };
            // The preStop hook lets a recording finish. Other recorders exit immediately.
            let over = match pod.process {
                ProcessState::Busy { .. } => false,
                _ => now >= since + 10,
            };
            // A pod on a lost node never finishes terminating.
            !over || nodes[pod.node as usize].is_some()
        });
        Ok(())
    }

    /// Starts a recording at random. Jicofo selects any idle recorder, even if the controller cannot reach it.
    pub(super) fn maybe_start_recording(&mut self) {
        if !self.rng.random_bool(self.scenario.demand) {
            return;
        }
        let free: Vec<_> = (0..self.pods.len())
            .filter(|n| self.pods[*n].process == ProcessState::Idle && self.pods[*n].deleting.is_none())
            .collect();
        if free.is_empty() {
            return;
        }
        let chosen = free[self.rng.random_range(0..free.len())];
        self.record(chosen);
    }

    pub(super) fn record(&mut self, n: usize) {
        let length = self.rng.random_range(60..5400);
        self.pods[n].process = ProcessState::Busy { until: self.now + length };
        self.pods[n].next_report = self.now;
        self.counts.add("recordings", 1);
    }
}
