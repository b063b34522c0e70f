//! One simulated day: its state, its faults and its main loop.

use std::{collections::BTreeMap, time::Duration};

use controller_api::MoveEndpoints;
use jiff::{SignedDuration, Timestamp};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use testkit::simulation::Counts;

use super::{cluster::SimPod, participants::Conference};
use crate::{
    bridges::{Bridge, Ports, Rules, tests::rules},
    scaling,
    scaling::{GroupModel, Options, Sample, Step, testing::bridges},
};

/// Length of a day in seconds.
pub(super) const DAY: i64 = 86_400;
/// Time of day after which no conference starts.
pub(super) const EVENING: i64 = 18 * 3600;
/// Time of day after which no fault is injected.
pub(super) const NIGHT: i64 = 19 * 3600;
/// Maximum length of a conference in seconds.
pub(super) const MAX_CONFERENCE_SECS: i64 = 3 * 3600;

/// Maximum rate of each fault, per thousand writes, reconciles or created pods.
const FAULTS: [(&str, u32); 20] = [
    ("write_lost", 150),
    ("response_lost", 150),
    ("stale", 200),
    ("leader_dies", 15),
    ("outage", 4),
    ("poll_lost", 200),
    ("node_dies", 3),
    ("cordon", 3),
    ("process_dies", 3),
    ("unready", 5),
    ("jump", 4),
    ("template", 2),
    ("override", 5),
    ("drain_request", 2),
    ("protect", 5),
    ("by_hand", 2),
    ("never_ready", 200),
    ("never_responds", 150),
    ("never_exits", 300),
    ("fails_at_once", 1000),
];

#[derive(Clone, Debug, Default)]
pub(super) struct Node {
    pub(super) cordoned: bool,
    pub(super) failed_at: Option<i64>,
    /// Time at which the node recovers or is uncordoned.
    pub(super) recovers_at: i64,
}

/// The bridges and their pods' resource versions, as read from the API server.
#[derive(Clone, Debug, Default)]
pub(super) struct View {
    pub(super) bridges: Vec<Bridge>,
    pub(super) versions: Vec<u64>,
    /// Whether this is the stale view of the previous reconcile.
    pub(super) stale: bool,
}

pub(super) struct World {
    pub(super) verbose: bool,
    /// Error of the load samples, whose sign changes every 20 minutes.
    pub(super) swing: f64,
    pub(super) rng: StdRng,
    /// True time, in seconds since the start of the day.
    pub(super) now: i64,
    pub(super) counts: Counts,
    /// The first violated invariant.
    pub(super) failed: Option<String>,
    pub(super) faults: BTreeMap<&'static str, u32>,
    pub(super) nodes: Vec<Node>,
    /// Number of ports at the start of the range that other groups occupy on every node.
    pub(super) occupied_ports: i32,
    pub(super) pods: Vec<SimPod>,
    pub(super) conferences: Vec<Conference>,
    pub(super) template: u32,
    pub(super) created_pods: u64,
    /// Creation times of recent pods.
    pub(super) creation_times: Vec<i64>,
    pub(super) version: u64,
    /// The view of the previous reconcile.
    pub(super) previous_view: View,
    pub(super) view_is_stale: bool,
    pub(super) sampled_at: i64,
    pub(super) rules: Rules,
    pub(super) model: GroupModel,
    pub(super) step: Step,
    /// Scaling state, which is stored in the shard's status.
    pub(super) scaling_state: scaling::ScalingState,
    /// Load samples, which are kept in the leader's memory.
    pub(super) samples: Vec<Sample>,
    /// Offset of the leader's clock from the true time.
    pub(super) skew: i64,
    /// Sum of all forward clock jumps so far.
    pub(super) jumped: i64,
    pub(super) outage_until: i64,
    /// Time until which the group may have no active bridge, because of a failure or an operator's intervention.
    pub(super) tolerated_until: i64,
    pub(super) no_bridge_since: Option<i64>,
    pub(super) last_direction: i32,
    /// Number of direction changes in load-based scaling.
    pub(super) reversals: u64,
    /// Time of the last change that can affect the plan.
    pub(super) changed_at: i64,
    /// Conferences started per second at the peak. The next two fields are the time of that peak and the relative
    /// height of a second peak.
    pub(super) peak: f64,
    pub(super) peak_time: i64,
    pub(super) second_peak: f64,
}

impl World {
    pub(super) fn new(seed: u64, verbose: bool) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let max = rng.random_range(2..=8);
        let min = rng.random_range(1..=2.min(max));
        let steady = rng.random_range(0..6) == 0;
        let random_rate =
            |rng: &mut StdRng, most: u32| if rng.random_bool(0.5) { rng.random_range(1..=most) } else { 0 };
        let mut faults = BTreeMap::from(FAULTS.map(|(what, most)| (what, random_rate(&mut rng, most))));
        if rng.random_range(0..10) == 0 {
            faults.values_mut().for_each(|per_mille| *per_mille = 0);
        }
        let nodes = usize::try_from(max + rng.random_range(-1..=2)).expect("the count is small").max(1);
        let deadline = [600, 1800, 7200][rng.random_range(0..3)];
        let range = |last, most| Some(Ports { first: 10_000, last, most });
        let ports = [None, range(10_000, 1), range(10_001, 2), range(10_099, 1)][rng.random_range(0..4)];
        // If the range has further ports, other shards may occupy its first ports on every node.
        let others = if ports == range(10_099, 1) { rng.random_range(0..=2) } else { 0 };
        let policy = [MoveEndpoints::Never, MoveEndpoints::AtDeadline, MoveEndpoints::AtOnce][rng.random_range(0..3)];
        let rules = Rules {
            drain_deadline: Duration::from_secs(deadline),
            stop_deadline: Duration::from_secs(180),
            move_endpoints: policy,
            ports,
            ..rules(min, if steady { min + 1 } else { max })
        };
        let options = Options {
            min,
            max: if steady { min } else { max },
            up_quantity: rng.random_range(1..=2),
            period: Duration::from_secs(120),
            ..bridges().options
        };
        let grace = Duration::from_secs([300, 480][rng.random_range(0..2)]);
        let model = GroupModel { options, autoscale: !steady, grace, ..bridges() };
        // Conferences have 8 participants and last 25 minutes. A bridge carries 100 participants.
        let full = f64::from(max) * 100.0 / 8.0 / 1500.0;
        let peak = full * rng.random_range(0.3..0.9);
        let (noon, second) = (rng.random_range(7..12) * 3600, rng.random_range(0.0..0.9));
        Self {
            verbose,
            swing: 0.0,
            now: 0,
            counts: Counts::default(),
            failed: None,
            faults,
            nodes: vec![Node::default(); nodes],
            occupied_ports: others,
            pods: Vec::new(),
            conferences: Vec::new(),
            template: 0,
            created_pods: 0,
            creation_times: Vec::new(),
            version: 0,
            previous_view: View::default(),
            view_is_stale: false,
            sampled_at: 0,
            rules,
            model,
            step: if seed.is_multiple_of(2) { Step::Fixed } else { Step::Proportional },
            scaling_state: scaling::ScalingState::default(),
            samples: Vec::new(),
            skew: 0,
            jumped: 0,
            outage_until: 0,
            tolerated_until: 1800,
            no_bridge_since: None,
            last_direction: 0,
            reversals: 0,
            changed_at: 0,
            peak,
            peak_time: noon,
            second_peak: second,
            rng,
        }
    }

    /// Makes the measured load swing across both thresholds, so that the desired count oscillates.
    pub(super) fn with_swinging_load(mut self) -> Self {
        (self.swing, self.step) = (0.5, Step::Fixed);
        self
    }

    pub(super) fn trace(&self, what: impl FnOnce() -> String) {
        if self.verbose {
            println!("{:02}:{:02}:{:02} {}", self.now / 3600, self.now / 60 % 60, self.now % 60, what());
        }
    }

    /// Returns the time on the leader's clock. It is far enough from the Unix epoch to allow for skew.
    pub(super) fn clock(&self) -> Timestamp {
        timestamp(self.now + self.skew)
    }

    /// Returns whether the named fault of [`FAULTS`] occurs now. No faults occur at night.
    pub(super) fn fault_occurs(&mut self, what: &str) -> bool {
        let per_mille = self.faults[what];
        per_mille > 0 && self.now < NIGHT && self.rng.random_range(0..1000) < per_mille
    }

    /// Simulates the whole day.
    pub(super) fn run(mut self) -> Result<Counts, String> {
        while self.now < DAY && self.failed.is_none() {
            self.inject_faults();
            let step = if self.is_calm() { 60 } else { [10, 10, 20, 60][self.rng.random_range(0..4)] };
            // Participants join and leave before the leader reads its view, and again before it acts.
            let early = self.rng.random_range(1..step);
            self.advance(early);
            self.reconcile(step - early);
            self.check();
        }
        if self.failed.is_none() {
            self.trace(|| format!("at the end: {} desired, {:#?}", self.rules.desired, self.pods));
            self.check_end();
        }
        self.failed.map_or(Ok(self.counts), Err)
    }

    /// Advances time for nodes, pods and participants.
    pub(super) fn advance(&mut self, seconds: i64) {
        self.now += seconds;
        self.advance_cluster();
        self.advance_participants(seconds);
    }

    /// Injects the faults that occur between two reconciles.
    fn inject_faults(&mut self) {
        if self.now >= NIGHT {
            for node in &mut self.nodes {
                node.recovers_at = node.recovers_at.min(self.now);
            }
            for pod in &mut self.pods {
                pod.drain_requested = false;
            }
            return;
        }
        if self.fault_occurs("outage") {
            self.outage_until = self.now + self.rng.random_range(30..3000);
            self.trace(|| "polling outage: no bridge responds".to_owned());
        }
        if self.fault_occurs("jump") {
            let to = match self.rng.random_range(0..3) {
                0 => self.rng.random_range(-5..=5),
                1 => self.rng.random_range(-60..=60),
                _ => self.rng.random_range(-4000..=4000),
            };
            self.set_skew(to);
        }
        if self.fault_occurs("template") {
            self.template += 1;
            self.changed_at = self.now;
            self.trace(|| "the template changes".to_owned());
        }
        if self.fault_occurs("override") && self.model.autoscale {
            let count = self.rng.random_range(self.model.options.min..=self.model.options.max);
            self.model.count_override = Some((count, self.now.to_string()));
            self.trace(|| format!("an operator overrides the desired count to {count}"));
        }
        if self.fault_occurs("protect") {
            self.rules.protect_until = Some(self.clock() + SignedDuration::from_secs(900));
        }
        for index in 0..self.pods.len() {
            if self.fault_occurs("drain_request") {
                self.pods[index].drain_requested ^= true;
                self.tolerate_outage(1800);
            }
            if self.fault_occurs("by_hand") {
                let drains = self.rng.random_bool(0.7);
                if let Some(process) = self.pods[index].responsive_process() {
                    if drains {
                        process.drain = Some(self.now);
                    } else {
                        process.graceful = true;
                    }
                    self.tolerate_outage(1800);
                    let name = self.pods[index].name.clone();
                    self.trace(|| format!("an operator {} {name} by hand", if drains { "drains" } else { "stops" }));
                }
            }
        }
        self.inject_node_faults();
    }

    pub(super) fn tolerate_outage(&mut self, seconds: i64) {
        self.tolerated_until = self.tolerated_until.max(self.now + seconds);
        self.changed_at = self.now;
    }

    pub(super) fn set_skew(&mut self, to: i64) {
        self.jumped += (to - self.skew).max(0);
        self.trace(|| format!("the leader's clock is off by {to}"));
        self.skew = to;
    }

    fn is_calm(&self) -> bool {
        self.pods.iter().all(SimPod::is_settled) && self.pods.len() == usize::try_from(self.rules.desired).unwrap_or(0)
    }
}

pub(crate) fn timestamp(seconds: i64) -> Timestamp {
    Timestamp::UNIX_EPOCH + SignedDuration::from_hours(24 * 365) + SignedDuration::from_secs(seconds)
}
