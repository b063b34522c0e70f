//! Bounded store of recent load samples for all instances of a group.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use jiff::{SignedDuration, Timestamp};

use super::{GroupModel, Sample, schedule::overlay};

/// Maximum number of instances tracked per group. `maxDesired` is at most 1000, and further instances may be draining.
const MAX_INSTANCES: usize = 2000;
/// Maximum number of samples per instance: 100 minutes at one sample every 10 seconds.
const MAX_SAMPLES_PER_INSTANCE: usize = 600;

/// The load samples of one group. They exist only in the leader's memory, so after a leader change, load causes no
/// scaling until the evaluated periods have samples again.
#[derive(Clone, Debug, Default)]
pub struct Samples {
    instances: BTreeMap<String, VecDeque<(Timestamp, f64)>>,
}

impl Samples {
    /// Adds a sample, and returns whether it was stored. Rejects duplicates (a report read twice), negative and
    /// non-finite values, and new instances beyond the limit.
    ///
    /// [`Sample::instance`] should be the pod's UID. Names are reused, and a deleted bridge's load says nothing about
    /// its successor.
    pub fn push(&mut self, sample: Sample) -> bool {
        let Sample { instance, at, value } = sample;
        let is_invalid = !value.is_finite() || value < 0.0;
        let has_capacity = self.instances.len() < MAX_INSTANCES;
        if is_invalid || (!has_capacity && !self.instances.contains_key(&instance)) {
            return false;
        }

        let ring = self.instances.entry(instance).or_default();
        // The sample is usually the newest, but reports received by different replicas can arrive out of order.
        let position = ring.iter().rposition(|(other, _)| *other <= at);
        if position.is_some_and(|index| ring[index].0 == at) {
            return false;
        }

        ring.insert(position.map_or(0, |index| index + 1), (at, value));
        if ring.len() > MAX_SAMPLES_PER_INSTANCE {
            downsample(ring);
        }
        true
    }

    /// Keeps only the instances for which `keep` returns true.
    pub fn retain(&mut self, mut keep: impl FnMut(&str) -> bool) {
        self.instances.retain(|instance, _| keep(instance));
    }

    /// Removes samples whose time differs from `now` by at least `keep`, in either direction. See [`retention`].
    pub fn prune(&mut self, keep: Duration, now: Timestamp) {
        let keep = SignedDuration::try_from(keep).unwrap_or(SignedDuration::MAX);
        for ring in self.instances.values_mut() {
            ring.retain(|(at, _)| now.duration_since(*at).abs() < keep);
        }
        self.instances.retain(|_, ring| !ring.is_empty());
    }

    /// Returns all samples, for [`super::ScalingInput::samples`].
    #[must_use]
    pub fn list(&self) -> Vec<Sample> {
        let of = |(instance, ring): (&String, &VecDeque<(Timestamp, f64)>)| {
            let instance = instance.clone();
            ring.iter()
                .map(|(at, value)| Sample { instance: instance.clone(), at: *at, value: *value })
                .collect::<Vec<_>>()
        };
        self.instances.iter().flat_map(of).collect()
    }
}

/// Returns how long a group's samples must be kept. This covers the options of all scheduled periods, so that the
/// history is complete when a period starts.
#[must_use]
pub fn retention(model: &GroupModel) -> Duration {
    let others = model.schedule.iter().flat_map(|schedule| &schedule.periods);
    others
        .map(|period| overlay(&model.options, &period.scaling_options))
        .chain([model.options])
        .map(|options| options.period.saturating_mul(options.up_periods.max(options.down_periods)))
        .max()
        .unwrap_or_default()
}

/// Reduces an instance's samples by one, by dropping the sample whose neighbours are closest together in time. Unlike
/// dropping the oldest sample, this keeps the whole time span evenly covered.
fn downsample(ring: &mut VecDeque<(Timestamp, f64)>) {
    let gap = |index: &usize| ring[index + 1].0.duration_since(ring[index - 1].0);
    if let Some(index) = (1..ring.len().saturating_sub(1)).min_by_key(gap) {
        ring.remove(index);
    }
}

#[cfg(test)]
mod tests {
    use controller_api::{OptionsSpec, PeriodSpec, ScheduleSpec};

    use super::*;

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + seconds).unwrap()
    }

    fn sample(instance: &str, seconds: i64, value: f64) -> Sample {
        Sample { instance: instance.to_owned(), at: at(seconds), value }
    }

    #[test]
    fn out_of_order_samples_are_sorted_and_deduplicated() {
        let mut samples = Samples::default();
        // One report is read twice.
        let taken = [30, 10, 20, 10, 40].map(|seconds| samples.push(sample("a", seconds, 0.1)));
        assert_eq!(taken, [true, true, true, false, true]);
        let times: Vec<_> = samples.list().into_iter().map(|sample| sample.at).collect();
        assert_eq!(times, [at(10), at(20), at(30), at(40)]);
    }

    #[test]
    fn negative_and_non_finite_values_are_rejected() {
        let mut samples = Samples::default();
        for value in [f64::NAN, f64::INFINITY, f64::NEG_INFINITY, -0.1] {
            assert!(!samples.push(sample("a", 1, value)));
        }
        assert!(samples.list().is_empty());
    }

    #[test]
    fn prune_removes_old_and_far_future_samples() {
        let mut samples = Samples::default();
        for seconds in [-300, -299, 0, 299, 300] {
            samples.push(sample("a", seconds, 0.1));
        }
        samples.push(sample("gone", -1000, 0.1));
        samples.prune(Duration::from_secs(300), at(0));
        assert_eq!(samples.list(), [sample("a", -299, 0.1), sample("a", 0, 0.1), sample("a", 299, 0.1)]);
    }

    #[test]
    fn prune_handles_extreme_durations_and_timestamps() {
        let mut samples = Samples::default();
        samples.push(sample("a", 0, 0.1));
        samples.prune(Duration::MAX, at(60));
        assert_eq!(samples.list().len(), 1);
        samples.prune(Duration::from_secs(300), Timestamp::MAX);
        assert!(samples.list().is_empty());
    }

    #[test]
    fn sample_count_is_bounded_and_covers_the_whole_time_span() {
        let mut samples = Samples::default();
        let last = 4_000;
        for seconds in 0..=last {
            samples.push(sample("a", seconds, 0.5));
        }
        assert_eq!(samples.list().len(), MAX_SAMPLES_PER_INSTANCE);
        let times: Vec<_> = samples.list().iter().map(|sample| sample.at.as_second() - at(0).as_second()).collect();
        assert_eq!((times[0], times[MAX_SAMPLES_PER_INSTANCE - 1]), (0, last));
        let widest = times.windows(2).map(|two| two[1] - two[0]).max().unwrap();
        assert!(widest <= 4 * last / 600, "{widest} s");
        for instance in 0..MAX_INSTANCES + 10 {
            samples.push(sample(&format!("i{instance}"), 0, 0.5));
        }
        assert_eq!(samples.instances.len(), MAX_INSTANCES);
        assert!(samples.push(sample("a", 200_000, 0.5)), "known instances are still accepted");
    }

    #[test]
    fn retain_removes_instances() {
        let mut samples = Samples::default();
        for instance in ["b", "c"] {
            samples.push(sample(instance, 0, 0.5));
        }
        samples.retain(|instance| instance != "b");
        assert_eq!(samples.list(), [sample("c", 0, 0.5)]);
    }

    #[test]
    fn retention_is_the_longest_window_of_all_periods() {
        let mut model = crate::scaling::testing::bridges();
        assert_eq!(retention(&model), Duration::from_secs(240));
        let period = |options: OptionsSpec| PeriodSpec { scaling_options: options, ..PeriodSpec::default() };
        model.schedule = Some(ScheduleSpec {
            periods: vec![
                period(OptionsSpec { scale_period: Some(120), ..OptionsSpec::default() }),
                period(OptionsSpec { scale_up_periods_count: Some(7), ..OptionsSpec::default() }),
            ],
            ..ScheduleSpec::default()
        });
        assert_eq!(retention(&model), Duration::from_secs(480), "4 periods of 2 minutes exceed 7 of 1 minute");
    }
}
