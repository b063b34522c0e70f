//! Tests each cause of a change in the desired count, alone and in pairs. The test vectors (`tests/vectors`) cover load
//! alone, and the property tests cover bounds and the grace period.

use controller_api::{GroupKind, OptionsSpec, ScheduleSpec};

use super::*;
use crate::scaling::{GroupModel, Sample, Step, testing::bridges};

mod by_load;
mod by_override;
mod by_schedule;

/// 08:00 on a Monday.
const START_TIME: &str = "2026-11-23T08:00:00Z";

fn at(minutes: i64) -> Timestamp {
    START_TIME.parse::<Timestamp>().unwrap() + SignedDuration::from_mins(minutes)
}

/// A simulated group. The state from each decision is the input of the next one, and instances start and stop
/// instantly.
struct Group {
    model: GroupModel,
    state: ScalingState,
    /// Number of instances. Defaults to the desired count.
    count: Option<i32>,
    busy: i32,
    /// Value that each instance reports every 20 seconds, or `None` for no reports.
    load: Option<f64>,
    /// Number of instances that report. Defaults to all.
    reporting: Option<i32>,
}

impl Group {
    fn new(model: GroupModel, desired: i32) -> Self {
        let state = ScalingState { desired: Some(desired), ..ScalingState::default() };
        Self { model, state, count: None, busy: 0, load: Some(0.45), reporting: None }
    }

    fn decide_at(&mut self, minutes: i64) -> Decision {
        let now = at(minutes);
        let count = self.count.or(self.state.desired).unwrap_or_default();
        let mut samples = Vec::new();
        for (instance, age) in (0..self.reporting.unwrap_or(count)).flat_map(|i| (0..20).map(move |age| (i, age * 20)))
        {
            if let Some(value) = self.load {
                let at = now - SignedDuration::from_secs(age);
                samples.push(Sample { instance: instance.to_string(), at, value });
            }
        }
        let input = ScalingInput {
            model: &self.model,
            step: Step::Fixed,
            state: &self.state,
            count,
            busy: self.busy,
            samples: &samples,
            now,
        };
        let decision = decide_unguarded(&input);
        self.state = decision.state.clone();
        assert_eq!(self.state.desired, Some(decision.desired));
        decision
    }

    /// Runs a script and returns its last decision. Steps such as `load=0.9` change the input. `60:5` decides at minute
    /// 60 and expects a desired count of 5; `60:5Schedule` also expects a change caused by the schedule.
    #[track_caller]
    fn run_script(&mut self, script: &str) -> Decision {
        let (mut actual, mut last) = (Vec::new(), None);
        for step in script.split_whitespace() {
            if let Some((minutes, _)) = step.split_once(':') {
                let decision = self.decide_at(minutes.parse().unwrap());
                let by = decision.change.as_ref().map(|change| format!("{:?}", change.by)).unwrap_or_default();
                actual.push(format!("{minutes}:{}{by}", decision.desired));
                last = Some(decision);
                continue;
            }
            let (what, value) = step.split_once('=').unwrap();
            match what {
                "load" => self.load = value.parse().ok(),
                "busy" => self.busy = value.parse().unwrap(),
                "count" => self.count = value.parse().ok(),
                "reporting" => self.reporting = value.parse().ok(),
                // An override, with an ID that differs from the last applied one.
                "says" => {
                    let time = format!("{}+", self.state.applied_override.as_deref().unwrap_or_default());
                    self.model.count_override = Some((value.parse().unwrap(), time));
                }
                _ => panic!("{step}"),
            }
            actual.push(step.to_owned());
        }
        assert_eq!(actual.join(" "), script);
        last.unwrap()
    }
}

fn reasons(decision: &Decision) -> Vec<&'static str> {
    decision.notes.iter().map(|note| note.reason).collect()
}

/// Returns a daily period from hour `start` to hour `end`, in UTC.
fn period(name: &str, start: i32, end: i32, options: OptionsSpec) -> PeriodSpec {
    PeriodSpec {
        name: name.to_owned(),
        day_of_week: (0..7).collect(),
        start_hour: start,
        end_hour: end,
        scaling_options: options,
        ..PeriodSpec::default()
    }
}

fn schedule(smooth: Option<&str>, periods: &[PeriodSpec]) -> Option<ScheduleSpec> {
    Some(ScheduleSpec {
        enabled: true,
        smooth: smooth.map(Into::into),
        periods: periods.to_vec(),
        ..ScheduleSpec::default()
    })
}

fn number(count: i32) -> OptionsSpec {
    OptionsSpec { desired_count: Some(count), ..OptionsSpec::default() }
}
