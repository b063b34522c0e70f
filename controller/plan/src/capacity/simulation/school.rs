//! Compares scaling rules in a cluster without limits. `controller/plan/README.md` has the method and results.

use std::{collections::VecDeque, time::Duration};

use rand::{RngExt, SeedableRng, rngs::StdRng};

use super::{MINUTE, TICK, World, cluster::Kind};
use crate::{
    capacity::OVERLOAD,
    scaling::{Options, Step},
};

/// The start of each lesson, in minutes after 7:30.
const LESSONS: [i64; 7] = [30, 90, 150, 210, 330, 390, 450];
/// A scale-up within this time after a scale-down counts as flapping.
const FLAPPING_SECS: i64 = 15 * MINUTE;

#[derive(Clone, Copy, Debug)]
enum Rule {
    Roompin,
    AutoscalerDefaults,
    AutoscalerTuned,
    /// A HorizontalPodAutoscaler with a target of 0.6, and this stabilisation window in minutes.
    Hpa(i64),
}

/// The recent recommendations of a HorizontalPodAutoscaler.
#[derive(Default)]
struct Hpa(VecDeque<i32>);

impl Hpa {
    fn next(&mut self, current: i32, total_stress: f64, window: i64) -> i32 {
        let is_tolerated = (total_stress / (0.6 * f64::from(current)) - 1.0).abs() <= 0.1;
        let needed = (1..20).find(|count| total_stress <= 0.6 * f64::from(*count)).unwrap_or(20);

        self.0.push_front(if is_tolerated { current } else { needed.min(current + current.max(4)) });
        self.0.truncate((window * MINUTE / TICK).try_into().unwrap());
        self.0.iter().copied().max().unwrap()
    }
}

#[derive(Debug, Default)]
struct Totals {
    overloaded_participant_secs: i64,
    bridge_secs: i64,
    cut_calls: u64,
    flaps: u32,
}

fn world(seed: u64, rule: Rule) -> World {
    let mut world = World::new(seed, &[100]);
    world.cluster.start_secs = 50..51;
    world.controller.drain_deadline = Duration::from_secs(4 * 3600);
    let model = &mut world.controller.bridges;

    match rule {
        Rule::Roompin => return world,
        Rule::AutoscalerDefaults => {}
        Rule::AutoscalerTuned => {
            let period = Duration::from_secs(30);
            model.options = Options { period, up_periods: 1, up_quantity: 3, down_periods: 40, ..model.options };
            model.grace = Duration::from_secs(90);
        }
        Rule::Hpa(_) => model.autoscale = false,
    }
    world.controller.step = Step::Fixed;
    world
}

fn add_day(totals: &mut Totals, seed: u64, rule: Rule) {
    let mut world = world(seed, rule);
    let mut rng = StdRng::seed_from_u64(seed);

    world.people.add_meeting(5, 60 * MINUTE, MINUTE, 540 * MINUTE);
    for lesson in LESSONS {
        for _ in 0..rng.random_range(8..=16) {
            let start = lesson * MINUTE - rng.random_range(MINUTE..4 * MINUTE);
            world.people.add_meeting(rng.random_range(20..=30), start, 3 * MINUTE, rng.random_range(46..=52) * MINUTE);
        }
    }

    let mut hpa = Hpa::default();
    let mut scaled_down_at = None;
    while world.cluster.now < 660 * MINUTE {
        let before = world.controller.desired_bridges().max(1);
        let scraped_stress = world.cluster.running(Kind::Bridge).map(|pod| pod.process.stress()).sum();
        world.tick();

        let World { cluster, controller, .. } = &mut world;
        if let Rule::Hpa(window) = rule {
            let count = hpa.next(controller.desired_bridges(), scraped_stress, window);
            controller.bridges.count_override = Some((count, cluster.now.to_string()));
        }

        if controller.desired_bridges() < before {
            scaled_down_at = Some(cluster.now);
        } else if controller.desired_bridges() > before && scaled_down_at.take() > Some(cluster.now - FLAPPING_SECS) {
            totals.flaps += 1;
        }

        for pod in cluster.pods.iter().filter(|pod| pod.kind == Kind::Bridge) {
            totals.bridge_secs += TICK;
            if pod.process.stress() > OVERLOAD {
                totals.overloaded_participant_secs += TICK * i64::from(pod.process.participants);
            }
        }
    }
    totals.cut_calls += world.cluster.counts.of("cut calls");
}

fn days(number: u64, rule: Rule) -> Totals {
    let mut totals = Totals::default();
    (0..number).for_each(|seed| add_day(&mut totals, seed, rule));
    totals
}

#[test]
fn school_day_has_no_cut_call_and_no_flapping() {
    let totals = days(1, Rule::Roompin);
    assert_eq!((totals.cut_calls, totals.flaps), (0, 0));
}

#[test]
fn crowd_has_its_bridges_two_minutes_after_the_last_arrival() {
    let delay = |rule| {
        let mut world = world(0, rule);
        world.until(|world| world.cluster.now == 10 * MINUTE);
        (0..30).for_each(|n| world.people.add_meeting(10, 10 * MINUTE + 12 * n, 12, 60 * MINUTE));

        world.until(|world| world.cluster.running(Kind::Bridge).count() == 6) - 6 * MINUTE
    };

    let [proportional, fixed] = [Rule::Roompin, Rule::AutoscalerDefaults].map(delay);
    println!("{proportional} s, and {fixed} s with a fixed step");
    assert!(proportional <= 2 * MINUTE && fixed > 20 * MINUTE);
}

#[test]
fn starved_bridges_get_help_and_keep_it() {
    let mut world = world(0, Rule::Roompin);
    world.cluster.starved_at = Some(20);
    (0..12).for_each(|_| world.people.add_meeting(25, 5 * MINUTE, 3 * MINUTE, 90 * MINUTE));

    for minute in [11, 90] {
        world.until(|world| world.cluster.now == minute * MINUTE);
        assert!(world.cluster.running(Kind::Bridge).count() >= 3, "after {minute} minutes");
    }
}

#[test]
#[ignore = "a benchmark"]
fn benchmark() {
    for rule in [Rule::Roompin, Rule::AutoscalerDefaults, Rule::AutoscalerTuned, Rule::Hpa(5), Rule::Hpa(20)] {
        let Totals { overloaded_participant_secs, bridge_secs, cut_calls, flaps } = days(5, rule);
        let (minutes, hours) = (overloaded_participant_secs / 60, bridge_secs / 3600);
        println!(
            "{rule:?}: {minutes} overloaded participant-minutes, {hours} bridge-hours, {cut_calls} cut, {flaps} flaps"
        );
    }
}
