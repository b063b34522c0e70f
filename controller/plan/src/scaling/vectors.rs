//! Runs the test vectors in `tests/vectors/*.json` and in the directory named by `ROOMPIN_VECTORS`.
//!
//! Each file is a list of vectors in the format described in `tests/vectors/README.md`. Every step of a vector is
//! evaluated twice: by jitsi-autoscaler's rule alone, and by [`decide`]. If the results differ, the vector's `ours`
//! field holds the result expected from `decide`.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
    time::Duration,
};

use controller_api::{GroupKind, OptionsSpec, PeriodSpec, ScheduleSpec};
use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;

use super::{
    Basis, GroupModel, Options, Sample, ScaleCause, ScalingInput, ScalingState,
    decision::decide_unguarded,
    load::{Empty, LoadDecision, decide_by_load},
    periods::periods,
    schedule::overlay,
    testing::bridges,
};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Vector {
    name: String,
    #[serde(rename = "how")]
    _how: String,
    r#type: String,
    scaling_options: OptionsSpec,
    #[serde(rename = "gracePeriodTTLSec")]
    grace: u64,
    #[serde(default)]
    inhibit_scale_down: bool,
    /// Samples of each instance, as (second, value).
    samples: BTreeMap<String, Vec<(f64, f64)>>,
    looks: Vec<Step>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Step {
    /// Time in seconds.
    at: f64,
    /// Number of existing instances. Defaults to the desired count.
    count: Option<i32>,
    /// Expected period values, newest first. Null for a period without reports, which jitsi-autoscaler treats as 0.
    values: Option<Vec<Option<f64>>>,
    decision: String,
    desired: i32,
    ours: Option<Ours>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Ours {
    decision: String,
    desired: i32,
}

fn second(seconds: f64) -> Timestamp {
    let start: Timestamp = "2026-11-21T00:00:00Z".parse().unwrap();
    #[allow(clippy::cast_possible_truncation, reason = "the times in a vector are small")]
    let millis = (seconds * 1000.0).round() as i64;
    start + SignedDuration::from_millis(millis)
}

fn kind(autoscaler_type: &str) -> (GroupKind, Basis) {
    match autoscaler_type {
        "JVB" | "nomad" | "whisper" | "stress" | "selenium-grid" => (GroupKind::Jvb, Basis::Stress),
        "jigasi" => (GroupKind::Jigasi, Basis::Stress),
        "jibri" | "availability" => (GroupKind::Jibri, Basis::Availability),
        "sip-jibri" => (GroupKind::SipJibri, Basis::Availability),
        other => panic!("unknown group type '{other}'"),
    }
}

/// State of jitsi-autoscaler's rule between steps: the desired count and the end of the grace period.
struct ReferenceScaler {
    desired: i32,
    grace_until: Option<Timestamp>,
}

impl ReferenceScaler {
    fn evaluate(
        &mut self,
        vector: &Vector,
        options: &Options,
        basis: Basis,
        count: i32,
        values: &[Option<f64>],
        now: Timestamp,
    ) -> &'static str {
        if self.grace_until.is_some_and(|until| now < until) {
            return "grace";
        }
        let (outcome, desired) =
            match decide_by_load(options, basis, self.desired, count, values, vector.inhibit_scale_down, Empty::Zero) {
                LoadDecision::NoInstances => return "nobody",
                LoadDecision::Wait => return "wait",
                LoadDecision::Stay => return "stay",
                LoadDecision::Up(desired) => ("up", desired),
                LoadDecision::Down(desired) => ("down", desired),
            };
        self.desired = desired;
        self.grace_until = Some(now + SignedDuration::try_from(Duration::from_secs(vector.grace)).unwrap());
        outcome
    }
}

fn run(vector: &Vector) -> Vec<String> {
    let (kind, basis) = kind(&vector.r#type);
    let given = &vector.scaling_options;
    let start = given.desired_count.unwrap();
    let options = overlay(&bridges().options, &OptionsSpec { desired_count: None, ..given.clone() });
    let schedule = vector.inhibit_scale_down.then(|| ScheduleSpec {
        enabled: true,
        periods: vec![PeriodSpec {
            name: "always".to_owned(),
            day_of_week: (0..7).collect(),
            inhibit_scale_down: true,
            ..PeriodSpec::default()
        }],
        ..ScheduleSpec::default()
    });
    let model = GroupModel { kind, basis, options, grace: Duration::from_secs(vector.grace), schedule, ..bridges() };
    let mut state = ScalingState {
        desired: Some(start),
        period: vector.inhibit_scale_down.then(|| "always".to_owned()),
        ..ScalingState::default()
    };
    let mut reference = ReferenceScaler { desired: start, grace_until: None };
    let mut failures = Vec::new();
    for step in &vector.looks {
        let now = second(step.at);
        let samples: Vec<Sample> = vector
            .samples
            .iter()
            .flat_map(|(instance, list)| {
                list.iter().map(|(at, value)| Sample { instance: instance.clone(), at: second(*at), value: *value })
            })
            .filter(|sample| sample.at <= now)
            .collect();
        let number = options.up_periods.max(options.down_periods);
        let values: Vec<_> =
            periods(&samples, basis, options.period, number, now).iter().map(|period| period.value).collect();
        let location = format!("{}, at {}", vector.name, step.at);
        let close = |wanted: &[Option<f64>]| {
            wanted.len() == values.len()
                && wanted.iter().zip(&values).all(|(wanted, got)| match (wanted, got) {
                    (Some(wanted), Some(got)) => (wanted - got).abs() < 1e-9,
                    (wanted, got) => wanted == got,
                })
        };
        if let Some(wanted) = &step.values
            && !close(wanted)
        {
            failures.push(format!("{location}: the periods are {values:?}, not {wanted:?}"));
        }
        let count = step.count.unwrap_or(reference.desired);
        let outcome = reference.evaluate(vector, &options, basis, count, &values, now);
        if (outcome, reference.desired) != (step.decision.as_str(), step.desired) {
            failures.push(format!(
                "{location}: jitsi-autoscaler's rule gives {outcome} {}, expected {} {}",
                reference.desired, step.decision, step.desired
            ));
        }
        let count = step.count.or(state.desired).unwrap();
        let ours = decide_unguarded(&ScalingInput {
            model: &model,
            step: super::Step::Fixed,
            state: &state,
            count,
            busy: 0,
            samples: &samples,
            now,
        });
        state = ours.state.clone();
        let outcome = match ours.change.as_ref().map(|change| change.by) {
            Some(ScaleCause::Up) => "up",
            Some(ScaleCause::Down) => "down",
            Some(ScaleCause::Bounds) => "bounds",
            Some(ScaleCause::Schedule | ScaleCause::Override) => "another",
            None => "none",
        };
        let wanted = match &step.ours {
            Some(ours) => (ours.decision.as_str(), ours.desired),
            None if matches!(step.decision.as_str(), "up" | "down") => (step.decision.as_str(), step.desired),
            None => ("none", step.desired),
        };
        if (outcome, ours.desired) != wanted {
            failures.push(format!(
                "{location}: decide() gives {outcome} {} ({}), expected {} {}",
                ours.desired, ours.why, wanted.0, wanted.1
            ));
        }
    }
    failures
}

#[test]
fn decisions_match_the_hand_derived_vectors() {
    let mut directories = vec![PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors"))];
    directories.extend(std::env::var_os("ROOMPIN_VECTORS").map(PathBuf::from));
    let (mut names, mut steps, mut failures) = (BTreeSet::new(), 0, Vec::new());
    for directory in directories {
        let mut files: Vec<_> = fs::read_dir(&directory)
            .unwrap_or_else(|error| panic!("{}: {error}", directory.display()))
            .map(|entry| entry.unwrap().path())
            .filter(|path| path.extension().is_some_and(|end| end == "json"))
            .collect();
        files.sort();
        assert!(!files.is_empty(), "{} has no vectors", directory.display());
        for file in files {
            let text = fs::read_to_string(&file).unwrap();
            let vectors: Vec<Vector> =
                serde_json::from_str(&text).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
            for vector in vectors {
                assert!(!vector.looks.is_empty(), "{} has no steps", vector.name);
                steps += vector.looks.len();
                failures.extend(run(&vector));
                assert!(names.insert(vector.name.clone()), "two vectors are called '{}'", vector.name);
            }
        }
    }
    let count = names.len();
    assert!(count >= 30 && steps >= count, "{count} vectors");
    println!("{count} vectors, {steps} steps");
    assert!(failures.is_empty(), "{} of {steps} steps:\n{}", failures.len(), failures.join("\n"));
}
