//! Simulated recorders, nodes, API server and Jicofo.

mod environment;

use jiff::Timestamp;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use testkit::simulation::Counts;

use super::{
    super::{Action, Busy, DeleteReason, PodPhase, Recorder, RecorderState, Report, Rules, classify_all, mark, plan},
    Scenario,
};

/// Length of a step in seconds. The leader reconciles once per step.
pub(super) const STEP: u64 = 10;

/// True state of a recorder's process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ProcessState {
    Starting {
        ready_at: u64,
    },
    #[default]
    Idle,
    Busy {
        until: u64,
    },
    Expired,
    Hung,
    Ended {
        failed: bool,
    },
}

/// A pod as stored by the API server, with the true state of its process.
#[derive(Clone, Debug, Default)]
struct SimPod {
    name: String,
    uid: String,
    node: u32,
    created: u64,
    template: u32,
    process: ProcessState,
    /// Time until which the recorder is unreachable from outside its node.
    unreachable_until: u64,
    /// Time at which the kubelet began to report the pod as not ready.
    unready_since: Option<u64>,
    deleting: Option<u64>,
    version: u64,
    label: Option<Busy>,
    report: Option<Report>,
    next_report: u64,
    /// Time at which a recording in the pod began waiting to be uploaded or collected.
    waiting_since: Option<u64>,
    /// Whether the process restarted while recording, with the pod already labelled as busy.
    crashed: bool,
}

pub(super) struct World {
    rng: StdRng,
    scenario: Scenario,
    now: u64,
    pods: Vec<SimPod>,
    /// Recovery time of each node that is down.
    nodes: Vec<Option<u64>>,
    /// Time until which there is no leader.
    leaderless_until: u64,
    next_uid: u64,
    template: u32,
    calm: bool,
    /// Whether to print a trace.
    verbose: bool,
    pub(super) counts: Counts,
}

fn at(second: u64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + i64::try_from(second).unwrap()).unwrap()
}

impl World {
    pub(super) fn new(seed: u64, scenario: Scenario, verbose: bool) -> Self {
        Self {
            rng: StdRng::seed_from_u64(seed),
            scenario,
            now: 0,
            pods: Vec::new(),
            nodes: vec![None; scenario.nodes as usize],
            leaderless_until: 0,
            next_uid: 0,
            template: 0,
            calm: false,
            verbose,
            counts: Counts::default(),
        }
    }

    fn chance(&mut self, probability: f64) -> bool {
        let probability = if self.calm { 0.0 } else { probability * self.scenario.fault_rate };
        self.rng.random_bool(probability.min(1.0))
    }

    pub(super) fn step(&mut self, busy: bool) -> Result<(), String> {
        self.now += STEP;
        self.calm = !busy;
        self.inject_faults();
        self.advance_recorders()?;
        if busy {
            self.maybe_start_recording();
        }
        self.webhooks()?;
        if self.now >= self.leaderless_until {
            self.reconcile()?;
        }
        let existing = || self.pods.iter().filter(|pod| !matches!(pod.process, ProcessState::Ended { .. }));
        let max = usize::try_from(self.scenario.max).unwrap();
        let holds_recording = |pod: &&SimPod| {
            let is_stalled = pod.unready_since.is_some() || self.nodes[pod.node as usize].is_some();
            pod.waiting_since.is_some() || pod.crashed || (pod.label == Some(Busy::Busy) && is_stalled)
        };
        let pods = existing().count() - existing().filter(holds_recording).count().min(max);
        // A node that returns may bring further recordings.
        if pods > max && existing().any(|pod| pod.created == self.now) {
            return Err(format!("at {}: {pods} pods exceed the maximum of {max}", self.now));
        }
        self.counts.add("at the maximum", u64::from(pods == max));
        if self.verbose {
            println!("{}", self.line());
        }
        Ok(())
    }

    fn report_of(pod: &SimPod, now: u64) -> Option<Report> {
        let busy = match pod.process {
            ProcessState::Idle => Busy::Idle,
            ProcessState::Busy { .. } => Busy::Busy,
            ProcessState::Expired => Busy::Expired,
            ProcessState::Starting { .. } | ProcessState::Hung | ProcessState::Ended { .. } => return None,
        };
        (now >= pod.unreachable_until).then(|| Report {
            at: Some(at(now)),
            busy: Some(busy),
            healthy: Some(true),
            ..Report::default()
        })
    }

    fn webhooks(&mut self) -> Result<(), String> {
        for n in 0..self.pods.len() {
            if self.now < self.pods[n].next_report {
                continue;
            }
            self.pods[n].next_report = self.now + 60;
            let Some(report) = Self::report_of(&self.pods[n], self.now) else { continue };
            if self.chance(0.15) {
                self.counts.add("webhooks lost", 1);
                continue;
            }
            let pod = &mut self.pods[n];
            if pod.deleting.is_some() {
                continue;
            }
            match report.busy {
                Some(Busy::Expired) => {
                    let (name, uid) = (pod.name.clone(), pod.uid.clone());
                    self.delete(&name, &uid, DeleteReason::Expired, None)?;
                }
                Some(Busy::Idle) if matches!(pod.label, Some(Busy::Busy | Busy::Expired)) => {}
                busy => {
                    if pod.label != busy || mark::is_due(pod.report.as_ref(), &report, at(self.now)) {
                        pod.label = busy;
                        pod.report = Some(report);
                        pod.version += 1;
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns the leader's view of one pod.
    fn observe(&mut self, n: usize) -> Recorder {
        let poll_fails = self.chance(0.03);
        let pod = &self.pods[n];
        let response = if poll_fails || pod.deleting.is_some() { None } else { Self::report_of(pod, self.now) };
        Recorder {
            name: pod.name.clone(),
            uid: pod.uid.clone(),
            created: at(pod.created),
            pod: match pod.process {
                ProcessState::Ended { failed: true } => PodPhase::Failed,
                ProcessState::Ended { failed: false } => PodPhase::Succeeded,
                _ if pod.unready_since.is_none() => PodPhase::Ready,
                _ => PodPhase::Starting(at(pod.created)),
            },
            unready_since: pod.unready_since.map(at),
            deleting: pod.deleting.is_some(),
            current: pod.template == self.template,
            lost: self.is_gone(pod.node),
            label: pod.label,
            report: pod.report.clone(),
            response,
            waits: pod.waiting_since.map(at),
            ..Recorder::default()
        }
    }

    fn reconcile(&mut self) -> Result<(), String> {
        if self.chance(0.05) {
            self.counts.add("API faults", 1);
            return Ok(());
        }
        let observed: Vec<_> = (0..self.pods.len()).map(|n| self.observe(n)).collect();
        let (states, tally) = classify_all(&observed, at(self.now));
        let wrong = self.pods.iter().zip(&states).find(|(pod, state)| pod.crashed && **state == RecorderState::Spare);
        if let Some((pod, _)) = wrong {
            return Err(format!("at {}: a crashed recorder is counted as a spare: {pod:?}", self.now));
        }
        let desired = (tally.taken() + self.scenario.spares).min(self.scenario.max);
        let rules = Rules { desired, max: self.scenario.max, launch: true, protect_until: None };
        let actions = plan("x", &observed, &states, tally, &rules, at(self.now));
        if self.verbose {
            println!("{:6} {tally:?} of {desired}: {actions:?}", self.now);
        }
        // Recordings can start between the leader's read and its writes.
        if !self.calm && self.rng.random_bool(0.3) {
            self.maybe_start_recording();
        }
        for action in actions {
            // Some writes fail. A write that succeeds despite an error needs no separate case here.
            if self.chance(0.05) {
                self.counts.add("API faults", 1);
                continue;
            }
            match action {
                Action::Create { name, .. } => self.create(name),
                Action::Mark { uid, busy, .. } => {
                    if let Some(pod) = self.pods.iter_mut().find(|pod| pod.uid == uid) {
                        pod.label = Some(busy);
                        pod.version += 1;
                        pod.waiting_since = if busy == Busy::Expired { Some(self.now) } else { pod.waiting_since };
                    }
                }
                Action::Delete { name, uid, why } if why.needs_idle_check() => {
                    self.poll_and_delete(&name, &uid, why)?;
                }
                Action::Delete { name, uid, why } => self.delete(&name, &uid, why, None)?,
                Action::Note(_) => {}
            }
        }
        Ok(())
    }

    fn create(&mut self, name: String) {
        // The pod exists already, created by another leader or by a request whose response was lost.
        if self.pods.iter().any(|pod| pod.name == name) {
            return;
        }
        self.next_uid += 1;
        let existing: Vec<_> = (0..self.scenario.nodes).filter(|node| !self.is_gone(*node)).collect();
        // Without a node the pod stays pending, which looks the same as a pod that never starts.
        let node = if existing.is_empty() { 0 } else { existing[self.rng.random_range(0..existing.len())] };
        let slow = self.chance(0.02);
        let startup_secs = if slow { 3000 } else { self.rng.random_range(20..120) };
        self.pods.push(SimPod {
            name,
            uid: format!("uid-{}", self.next_uid),
            node,
            created: self.now,
            template: self.template,
            process: ProcessState::Starting { ready_at: self.now + startup_secs },
            unready_since: Some(self.now),
            ..SimPod::default()
        });
    }

    /// Mirrors the reconciler: reads the pod and polls it again, and deletes it only if it is unchanged.
    fn poll_and_delete(&mut self, name: &str, uid: &str, why: DeleteReason) -> Result<(), String> {
        let Some(pod) = self.pods.iter().find(|pod| pod.uid == uid && pod.deleting.is_none()) else { return Ok(()) };
        let version = pod.version;
        let free = matches!(pod.label, None | Some(Busy::Idle))
            && match Self::report_of(pod, self.now) {
                Some(report) => report.busy == Some(Busy::Idle),
                None => pod.label.is_none() && pod.report.is_none(),
            };
        if !free {
            return Ok(());
        }
        // A recording can still start between the poll and the deletion.
        if !self.calm && self.rng.random_bool(0.05) {
            let taken = self.pods.iter().position(|pod| pod.uid == uid && pod.process == ProcessState::Idle);
            if let Some(n) = taken {
                self.record(n);
                self.counts.add("raced", 1);
                // If the report of the new recording is written first, the deletion fails because the resource version
                // has changed.
                if self.rng.random_bool(0.5) {
                    self.webhooks()?;
                }
            }
        }
        self.delete(name, uid, why, Some(version))
    }

    /// Simulates the API server's deletion, and checks that it is safe.
    fn delete(&mut self, name: &str, uid: &str, why: DeleteReason, version: Option<u64>) -> Result<(), String> {
        let Some(n) = self.pods.iter().position(|pod| pod.name == name) else { return Ok(()) };
        let gone = self.is_gone(self.pods[n].node);
        let pod = &mut self.pods[n];
        if pod.uid != uid || version.is_some_and(|version| version != pod.version) {
            return Ok(());
        }
        let recording = matches!(pod.process, ProcessState::Busy { .. });
        // The controller cannot detect a recording that starts at the last moment. The preStop hook lets that recording
        // finish.
        let raced = why.needs_idle_check() && pod.label != Some(Busy::Busy);
        if recording && !gone && !raced {
            return Err(format!("at {}: {name} is deleted ({}) while it records: {pod:?}", self.now, why.label()));
        }
        match why {
            DeleteReason::NodeGone => {
                if !gone {
                    return Err(format!("at {}: {name} is force-deleted although its node is up", self.now));
                }
                self.pods.remove(n);
            }
            _ => pod.deleting = Some(pod.deleting.unwrap_or(self.now)),
        }
        self.counts.add("deleted", 1);
        self.counts.add("surplus", u64::from(why == DeleteReason::Surplus));
        self.counts.add("outdated", u64::from(why == DeleteReason::Outdated));
        Ok(())
    }

    /// Checks the final state: the desired number of up-to-date spares, and no other pods except retained crashed ones.
    pub(super) fn check_settled(&self) -> Result<(), String> {
        let kept = |pod: &&SimPod| {
            matches!(
                (pod.label, pod.process),
                (Some(Busy::Expired), ProcessState::Idle | ProcessState::Hung) | (Some(Busy::Busy), ProcessState::Hung)
            )
        };
        let rest: Vec<_> = self.pods.iter().filter(|pod| !kept(pod)).collect();
        let idle = rest.iter().filter(|pod| pod.process == ProcessState::Idle && pod.deleting.is_none()).count();
        let wanted = usize::try_from(self.scenario.spares.min(self.scenario.max)).unwrap();
        if idle != wanted || rest.len() != wanted {
            return Err(format!("expected {wanted} spares: {:#?}", self.pods));
        }
        let outcomes = ["finished", "lost with a node", "lost with a recorder", "crashed"];
        if self.counts.of("recordings") != outcomes.iter().map(|end| self.counts.of(end)).sum::<u64>() {
            return Err(format!("a recording was interrupted: {:?}", self.counts));
        }
        if rest.iter().any(|pod| pod.template != self.template || pod.label != Some(Busy::Idle)) {
            return Err(format!("an outdated or unlabelled recorder remains: {:#?}", self.pods));
        }
        Ok(())
    }

    fn line(&self) -> String {
        let pod = |pod: &SimPod| {
            format!("{}:{:?}/{:?}{}", pod.name, pod.process, pod.label, if pod.deleting.is_some() { "-" } else { "" })
        };
        format!("{:6} {}", self.now, self.pods.iter().map(pod).collect::<Vec<_>>().join(" "))
    }
}
