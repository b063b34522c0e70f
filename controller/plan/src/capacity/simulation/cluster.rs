//! Nodes, a quota and a scheduler. Memory is the only resource.

use std::ops::Range;

use rand::{RngExt, SeedableRng, rngs::StdRng};
use testkit::simulation::Counts;

use super::{MINUTE, TICK};
use crate::{
    bridges::{
        BridgeDrainState, PodPhase,
        simulation::{Process, timestamp},
    },
    capacity::Placement,
};

/// Seconds until Kubernetes reports a lost node as unreachable.
const DETECTION_SECS: i64 = 40;
/// Seconds until a lost node is replaced by an empty one.
const REPAIR_SECS: i64 = 30 * MINUTE;

pub(super) const SIGNALLING: [Kind; 3] = [Kind::Prosody, Kind::Jicofo, Kind::Web];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Prosody,
    Jicofo,
    Web,
    #[default]
    Bridge,
    Recorder,
}

impl Kind {
    /// Returns the default request in MiB.
    pub(super) fn memory(self) -> u32 {
        match self {
            Self::Prosody => 256,
            Self::Jicofo => 512,
            Self::Web => 64,
            Self::Bridge | Self::Recorder => 2048,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Pod {
    pub(super) uid: u64,
    pub(super) name: String,
    pub(super) shard: u64,
    pub(super) kind: Kind,
    pub(super) created: i64,
    pub(super) node: Option<usize>,
    pub(super) phase: PodPhase,
    ready_at: i64,
    pub(super) lost_at: Option<i64>,
    pub(super) gone_at: Option<i64>,
    pub(super) process: Process,
    pub(super) drain_state: BridgeDrainState,
    pub(super) records_until: Option<i64>,
}

impl Pod {
    pub(super) fn is_running(&self) -> bool {
        self.phase == PodPhase::Ready && self.lost_at.is_none() && self.gone_at.is_none()
    }

    pub(super) fn is_in_use(&self, now: i64) -> bool {
        self.is_running() && (self.process.participants > 0 || self.records_until > Some(now))
    }

    pub(super) fn placement(&self, now: i64) -> Placement {
        match (self.node, self.phase) {
            (Some(_), _) if self.lost_at.is_some_and(|at| now >= at + DETECTION_SECS) => Placement::Unreachable,
            (Some(_), _) => Placement::Placed,
            (None, PodPhase::Unschedulable(_)) => Placement::NoCapacity,
            (None, _) => Placement::Pending,
        }
    }
}

pub(super) struct Node {
    memory: u32,
    works_from: i64,
}

pub(super) struct Cluster {
    pub(super) now: i64,
    pub(super) rng: StdRng,
    pub(super) verbose: bool,
    pub(super) counts: Counts,
    pub(super) nodes: Vec<Node>,
    pub(super) quota: u32,
    pub(super) pods: Vec<Pod>,
    pub(super) start_secs: Range<i64>,
    pub(super) stop_secs: i64,
    /// See [`Process::starved_at`].
    pub(super) starved_at: Option<u32>,
    last_uid: u64,
}

impl Cluster {
    /// Creates nodes with these sizes in GiB.
    pub(super) fn new(seed: u64, nodes: &[u32]) -> Self {
        let mut cluster = Self {
            now: 0,
            rng: StdRng::seed_from_u64(seed),
            verbose: false,
            counts: Counts::default(),
            nodes: Vec::new(),
            quota: u32::MAX,
            pods: Vec::new(),
            start_secs: 20..70,
            stop_secs: 10,
            starved_at: None,
            last_uid: 0,
        };
        nodes.iter().for_each(|size| cluster.add_node(*size));
        cluster
    }

    pub(super) fn trace(&self, what: impl FnOnce() -> String) {
        if self.verbose {
            println!("{:6} {}", self.now, what());
        }
    }

    pub(super) fn next_uid(&mut self) -> u64 {
        self.last_uid += 1;
        self.last_uid
    }

    pub(super) fn add_node(&mut self, gib: u32) {
        self.nodes.push(Node { memory: gib * 1024, works_from: 0 });
    }

    pub(super) fn lose(&mut self, node: usize) {
        self.trace(|| format!("node {node} is lost"));
        self.counts.add("lost nodes", 1);
        self.nodes[node].works_from = self.now + REPAIR_SECS;

        for pod in self.pods.iter_mut().filter(|pod| pod.node == Some(node)) {
            pod.lost_at.get_or_insert(self.now);
        }
    }

    pub(super) fn of(&self, shard: u64, kind: Kind) -> impl Iterator<Item = &Pod> {
        self.pods.iter().filter(move |pod| pod.shard == shard && pod.kind == kind)
    }

    pub(super) fn running(&self, kind: Kind) -> impl Iterator<Item = &Pod> {
        self.pods.iter().filter(move |pod| pod.kind == kind && pod.is_running())
    }

    pub(super) fn spares(&self) -> impl Iterator<Item = &Pod> {
        self.running(Kind::Recorder).filter(|pod| pod.records_until.is_none())
    }

    pub(super) fn pod(&mut self, uid: u64) -> &mut Pod {
        self.pods.iter_mut().find(|pod| pod.uid == uid).unwrap()
    }

    pub(super) fn has_signalling(&self, shard: u64) -> bool {
        SIGNALLING.iter().all(|kind| self.of(shard, *kind).any(Pod::is_running))
    }

    pub(super) fn has_bridge(&self, shard: u64) -> bool {
        self.of(shard, Kind::Bridge).any(|pod| pod.is_running() && !pod.process.graceful)
    }

    pub(super) fn hosts_meetings(&self, shard: u64) -> bool {
        self.has_signalling(shard) && self.has_bridge(shard)
    }

    /// Starts a recording, if there is a spare on a shard that may have a meeting.
    pub(super) fn record(&mut self, seconds: i64, drained: &[u64]) {
        let may_have_meeting = |shard| self.hosts_meetings(shard) && !drained.contains(&shard);
        let spare = self.spares().find(|pod| may_have_meeting(pod.shard)).map(|pod| pod.uid);
        if let Some(uid) = spare {
            self.pod(uid).records_until = Some(self.now + seconds);
            self.counts.add("recordings", 1);
        }
    }

    /// Creates a pod, and returns false if the quota refuses it.
    pub(super) fn create(&mut self, shard: u64, kind: Kind, name: String) -> bool {
        if self.used(|_| true) + kind.memory() > self.quota {
            self.counts.add("refused pods", 1);
            return false;
        }

        self.trace(|| format!("{name} is created"));
        let uid = self.next_uid();
        let process = Process { starved_at: self.starved_at, ..Process::default() };
        self.pods.push(Pod { uid, name, shard, kind, created: self.now, process, ..Pod::default() });
        true
    }

    pub(super) fn delete(&mut self, uid: u64, at_once: bool) {
        let (now, stop_secs) = (self.now, self.stop_secs);
        let pod = self.pod(uid);
        let (name, is_cut, has_node) = (pod.name.clone(), pod.is_in_use(now), pod.node.is_some());
        pod.gone_at.get_or_insert(now + stop_secs);

        self.trace(|| format!("{name} is deleted"));
        self.counts.add("cut calls", is_cut.into());
        if at_once || !has_node {
            self.pods.retain(|pod| pod.uid != uid);
        }
    }

    /// Returns whether one node and the quota would have this much memory free, with only the pods that `stay`.
    pub(super) fn would_fit(&self, memory: u32, stays: impl Fn(&Pod) -> bool) -> bool {
        let of_quota = self.used(|pod| pod.lost_at.is_some() || stays(pod));
        of_quota + memory <= self.quota && self.emptiest_node(memory, stays).is_some()
    }

    fn used(&self, counts: impl Fn(&Pod) -> bool) -> u32 {
        self.pods.iter().filter(|pod| counts(pod)).map(|pod| pod.kind.memory()).sum()
    }

    fn emptiest_node(&self, memory: u32, counts: impl Fn(&Pod) -> bool) -> Option<usize> {
        let working = self.nodes.iter().enumerate().filter(|(_, node)| node.works_from <= self.now);
        let free = working.map(|(n, node)| (node.memory - self.used(|pod| pod.node == Some(n) && counts(pod)), n));

        free.max().filter(|(free, _)| *free >= memory).map(|(_, node)| node)
    }

    pub(super) fn advance(&mut self) {
        self.now += TICK;
        let now = self.now;

        // A pod on a lost node cannot finish terminating.
        self.pods.retain(|pod| pod.lost_at.map(|at| at + REPAIR_SECS).or(pod.gone_at).is_none_or(|at| now < at));

        for index in 0..self.pods.len() {
            let pod = &mut self.pods[index];
            if pod.node.is_none() {
                self.schedule(index);
            } else if pod.ready_at <= now && pod.lost_at.is_none() {
                pod.phase = PodPhase::Ready;
            }
        }
    }

    fn schedule(&mut self, index: usize) {
        let node = self.emptiest_node(self.pods[index].kind.memory(), |_| true);
        let pod = &mut self.pods[index];

        if let Some(node) = node {
            pod.node = Some(node);
            pod.phase = PodPhase::Pending;
            pod.ready_at = self.now + self.rng.random_range(self.start_secs.clone());
            self.trace(|| format!("{} gets node {node} of {} MiB", self.pods[index].name, self.nodes[node].memory));
        } else if pod.phase == PodPhase::Pending {
            pod.phase = PodPhase::Unschedulable(timestamp(self.now));
            self.counts.add("unschedulable pods", 1);
        }
    }
}
