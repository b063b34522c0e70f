//! Nodes and pods: the scheduler, the kubelet, and the processes in the pods.

use jiff::Timestamp;
use rand::RngExt;

use super::world::{Node, World};
use crate::{
    bridges::{BridgeDrainState, Obstacle, PodPhase, Port},
    report::Report,
};

/// A bridge's process.
#[derive(Clone, Debug, Default)]
pub(crate) struct Process {
    pub(crate) drain: Option<i64>,
    pub(crate) graceful: bool,
    /// Time at which the process exits.
    pub(crate) exit: Option<i64>,
    pub(crate) participants: u32,
    /// The number of participants whose packets a bridge that lacks CPU can forward.
    pub(crate) starved_at: Option<u32>,
}

impl Process {
    /// Returns the packet rate, relative to that of 100 participants.
    pub(crate) fn stress(&self) -> f64 {
        f64::from(self.participants.min(self.starved_at.unwrap_or(u32::MAX))) / 100.0
    }

    pub(crate) fn report(&self, at: Timestamp) -> Report {
        Report {
            at: Some(at),
            stress: Some(self.stress()),
            endpoints: Some(self.participants.into()),
            drain: Some(self.drain.is_some()),
            graceful_shutdown: Some(self.graceful),
            shutting_down: Some(self.exit.is_some()),
            healthy: Some(true),
            ..Report::default()
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    /// Unschedulable since the given time.
    Unschedulable(i64),
    /// The pod is scheduled, and its process starts at the given time.
    Scheduled(i64),
    /// The process is running.
    Running,
    /// The process crashed, and restarts at the given time.
    Crashed(i64),
    Succeeded,
    #[default]
    Failed,
}

/// A simulated pod and its process.
#[derive(Clone, Debug, Default)]
pub(super) struct SimPod {
    pub(super) name: String,
    pub(super) uid: u64,
    pub(super) version: u64,
    pub(super) created: i64,
    pub(super) template: u32,
    pub(super) attempt: u32,
    pub(super) port: Option<Port>,
    pub(super) node: Option<usize>,
    pub(super) phase: Phase,
    /// Reason for the last failed scheduling attempt. It may be out of date.
    pub(super) refused: Option<Obstacle>,
    /// Time at which the pod becomes ready.
    pub(super) ready_at: i64,
    pub(super) unready_since: i64,
    pub(super) was_ready: bool,
    pub(super) started: Option<i64>,
    pub(super) killed_at: Option<i64>,
    pub(super) drain_state: BridgeDrainState,
    pub(super) drain_requested: bool,
    pub(super) served: bool,
    pub(super) report: Option<Report>,
    pub(super) process: Option<Process>,
    pub(super) never_responds: bool,
    pub(super) never_exits: bool,
    // The following fields are used only by the invariant checks.
    pub(super) drained_at: Option<(i64, i64)>,
    pub(super) stopped_at: Option<(i64, i64)>,
    pub(super) cancelled: Option<(i64, String)>,
}

impl SimPod {
    pub(super) fn is_alive(&self) -> bool {
        !matches!(self.phase, Phase::Succeeded | Phase::Failed)
    }

    pub(super) fn healthy(&self, now: i64) -> bool {
        self.process.as_ref().is_some_and(|process| process.exit.is_none()) && now >= self.ready_at
    }

    pub(super) fn responsive_process(&mut self) -> Option<&mut Process> {
        self.process.as_mut().filter(|_| !self.never_responds)
    }

    pub(super) fn is_settled(&self) -> bool {
        self.phase == Phase::Running && self.drain_state.drain_since.is_none() && self.killed_at.is_none()
    }

    /// Returns the phase that the API server reports. `crashes` makes a crashed process appear as `CrashLoopBackOff`.
    pub(super) fn api_phase(&self, now: i64, crashes: bool) -> PodPhase {
        use super::world::timestamp;
        match self.phase {
            Phase::Unschedulable(then) if self.refused.is_some() => PodPhase::Unschedulable(timestamp(then)),
            Phase::Unschedulable(_) => PodPhase::Pending,
            Phase::Scheduled(_) => PodPhase::Pending,
            Phase::Crashed(_) if crashes => PodPhase::Crashing(timestamp(self.unready_since)),
            Phase::Running if now >= self.ready_at => PodPhase::Ready,
            Phase::Running | Phase::Crashed(_) => PodPhase::Starting(timestamp(self.unready_since)),
            Phase::Succeeded => PodPhase::Succeeded,
            Phase::Failed => PodPhase::Failed,
        }
    }
}

impl World {
    pub(super) fn inject_node_faults(&mut self) {
        for node in 0..self.nodes.len() {
            if self.fault_occurs("node_dies") && self.nodes[node].failed_at.is_none() && self.rng.random_bool(0.3) {
                self.nodes[node].failed_at = Some(self.now);
                self.nodes[node].recovers_at = self.now + self.rng.random_range(60..5000);
                self.tolerate_outage(5400);
                self.trace(|| format!("node {node} dies"));
                for pod in self.pods.iter_mut().filter(|pod| pod.node == Some(node) && pod.is_alive()) {
                    pod.process = None;
                    self.counts.add("lost", 1);
                }
            }
            if self.fault_occurs("cordon") && self.nodes[node].failed_at.is_none() {
                self.nodes[node].cordoned = true;
                self.changed_at = self.now;
                self.nodes[node].recovers_at = self.now + self.rng.random_range(600..20_000);
                self.trace(|| format!("node {node} is cordoned"));
            }
        }
        for index in 0..self.pods.len() {
            if self.fault_occurs("process_dies") && self.pods[index].process.is_some() && self.rng.random_bool(0.3) {
                let restart_at = self.now + self.rng.random_range(5..400);
                let pod = &mut self.pods[index];
                pod.process = None;
                pod.phase = Phase::Crashed(restart_at);
                pod.ready_at = restart_at + 20;
                pod.unready_since = self.now;
                let name = pod.name.clone();
                self.tolerate_outage(1800);
                self.trace(|| format!("the process of {name} dies"));
            }
            if self.fault_occurs("unready") && self.pods[index].healthy(self.now) {
                let until = self.now + self.rng.random_range(10..2000);
                (self.pods[index].ready_at, self.pods[index].unready_since) = (until, self.now);
                self.tolerate_outage(3600);
                let name = self.pods[index].name.clone();
                self.trace(|| format!("{name} is not ready"));
            }
        }
    }

    /// Advances the state of nodes and pods.
    pub(super) fn advance_cluster(&mut self) {
        let now = self.now;
        for (number, node) in self.nodes.iter_mut().enumerate() {
            if (node.failed_at.is_some() || node.cordoned) && now >= node.recovers_at {
                if node.failed_at.is_some() {
                    // The node has recovered, so its pods restart.
                    for pod in self.pods.iter_mut().filter(|pod| pod.node == Some(number) && pod.is_alive()) {
                        (pod.phase, pod.ready_at, pod.unready_since) = (Phase::Crashed(now), now + 20, now);
                    }
                }
                *node = Node::default();
                self.changed_at = now;
            }
        }
        for index in 0..self.pods.len() {
            self.kubelet(index);
        }
        let gone = |pod: &SimPod| {
            pod.killed_at.is_some_and(|then| now >= then)
                && pod.node.is_none_or(|node| self.nodes[node].failed_at.is_none())
        };
        self.pods.retain(|pod| !gone(pod));
    }

    fn kubelet(&mut self, index: usize) {
        let now = self.now;
        if let Some(node) = self.pods[index].node
            && self.nodes[node].failed_at.is_some()
        {
            return;
        }
        match self.pods[index].phase {
            // The scheduler retries with a delay.
            Phase::Unschedulable(_) if self.rng.random_bool(0.3) => {}
            Phase::Unschedulable(_) => {
                let node = self.find_node(index);
                let alive = self.nodes.iter().any(|node| !node.cordoned && node.failed_at.is_none());
                let why = if alive { Obstacle::Port } else { Obstacle::Nodes };
                self.pods[index].refused = node.is_none().then_some(why);
                if let Some(node) = node {
                    let fails = self.fault_occurs("fails_at_once");
                    let start = now + self.rng.random_range(2..90);
                    let pod = &mut self.pods[index];
                    pod.node = Some(node);
                    pod.version += 1_000_000;
                    pod.phase = if fails { Phase::Failed } else { Phase::Scheduled(start) };
                }
            }
            Phase::Scheduled(start) | Phase::Crashed(start) if now >= start => {
                let never_ready = self.fault_occurs("never_ready");
                let pod = &mut self.pods[index];
                pod.phase = Phase::Running;
                pod.started = Some(start);
                self.changed_at = now;
                pod.version += 1_000_000;
                pod.unready_since = pod.unready_since.max(start);
                pod.ready_at = if never_ready { now + 20_000 } else { now + 15 };
                // If a pod never becomes ready, its process hangs and does not register with Jicofo either.
                pod.process = (!never_ready).then(Process::default);
            }
            Phase::Running => {
                let pod = &mut self.pods[index];
                if pod.was_ready != (now >= pod.ready_at) {
                    (pod.was_ready, pod.version) = (!pod.was_ready, pod.version + 1_000_000);
                    self.changed_at = now;
                }
                let Some(process) = &mut pod.process else { return };
                if process.exit.is_none() && process.graceful && process.participants == 0 {
                    process.exit = Some(now + 60);
                }
                if process.exit.is_some_and(|exit| now >= exit) {
                    pod.process = None;
                    self.changed_at = now;
                    if pod.never_exits {
                        // Behaviour of some images: the process exits, but its container keeps running.
                        (pod.ready_at, pod.unready_since) = (i64::MAX, now);
                    } else {
                        pod.phase = Phase::Succeeded;
                        pod.version += 1_000_000;
                        self.counts.add("ended", 1);
                        let name = pod.name.clone();
                        self.trace(|| format!("{name} exits"));
                    }
                }
            }
            _ => {}
        }
    }

    /// Returns a node that fits this pod. A node runs at most one pod per port.
    fn find_node(&mut self, index: usize) -> Option<usize> {
        let port = self.pods[index].port.map(|port| port.number);
        if port.is_some_and(|port| port < 10_000 + self.occupied_ports) {
            return None;
        }
        let fits: Vec<usize> = (0..self.nodes.len())
            .filter(|node| !self.nodes[*node].cordoned && self.nodes[*node].failed_at.is_none())
            .filter(|node| {
                port.is_none()
                    || !self.pods.iter().any(|pod| {
                        pod.node == Some(*node) && pod.is_alive() && pod.port.map(|port| port.number) == port
                    })
            })
            .collect();
        (!fits.is_empty()).then(|| fits[self.rng.random_range(0..fits.len())])
    }
}
