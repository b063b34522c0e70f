//! Aggregates samples by period, exactly as jitsi-autoscaler does.
//!
//! Period *i* holds the samples whose age is in [*i*·P, (*i*+1)·P). Each instance contributes the mean of its samples,
//! so reporting more often gives it no extra weight. These means are then summed (the number of idle recorders) or
//! averaged (stress).
//!
//! If an instance has no sample in a period but has samples in both adjacent periods, the gap is filled with its last
//! sample from the older period. The newest period needs only the older neighbour. Two consecutive gaps are not filled,
//! and neither is the oldest period, because nothing older is read. A filled value does not count as a sample, so it
//! never fills another gap.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;

use super::{Basis, Sample};

/// Aggregate of the samples in one period.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Period {
    /// The sum or the mean. `None` if no instance reported, which differs from zero load.
    pub value: Option<f64>,
    /// Number of instances that contributed.
    pub instances: usize,
}

/// Sum, count and latest value of one instance's samples in a period.
#[derive(Clone, Copy, Default)]
struct InstanceSamples {
    sum: f64,
    number: f64,
    last: Option<(Timestamp, f64)>,
}

/// Returns the `number` most recent periods, newest first. Ignores older samples and samples from the future.
#[must_use]
pub fn periods(samples: &[Sample], basis: Basis, length: Duration, number: u32, now: Timestamp) -> Vec<Period> {
    let number = usize::try_from(number).unwrap_or(usize::MAX).clamp(1, MAX_PERIODS);
    // An `i128` easily holds the nanoseconds of any timestamp (years -9999 to 9999) and of a period of days.
    let length = i128::try_from(length.as_nanos()).unwrap_or(i128::MAX).max(1);

    let mut by_period: Vec<BTreeMap<&str, InstanceSamples>> = vec![BTreeMap::new(); number];
    for sample in samples {
        let age = now.as_nanosecond() - sample.at.as_nanosecond();
        let Some(period) = usize::try_from(age.div_euclid(length)).ok().and_then(|index| by_period.get_mut(index))
        else {
            continue;
        };

        let entry = period.entry(&sample.instance).or_default();
        entry.sum += sample.value;
        entry.number += 1.0;
        if entry.last.is_none_or(|(at, _)| at <= sample.at) {
            entry.last = Some((sample.at, sample.value));
        }
    }

    (0..number).map(|index| aggregate(&by_period, index, basis)).collect()
}

/// Upper limit on the number of periods, far above any practical setting.
const MAX_PERIODS: usize = 1000;

fn aggregate(by_period: &[BTreeMap<&str, InstanceSamples>], index: usize, basis: Basis) -> Period {
    let own = by_period[index].values().map(|entry| entry.sum / entry.number);
    let newer = index.checked_sub(1).map(|newer| &by_period[newer]);
    let filled = by_period.get(index + 1).into_iter().flatten().filter_map(|(instance, older)| {
        let silent = !by_period[index].contains_key(instance);
        let reported_later = newer.is_none_or(|newer| newer.contains_key(instance));
        (silent && reported_later).then_some(older.last?.1)
    });

    let mut sum = 0.0;
    let mut instances = 0_usize;
    for value in own.chain(filled) {
        sum += value;
        instances += 1;
    }

    let value = match basis {
        _ if instances == 0 => None,
        Basis::Availability => Some(sum),
        #[allow(clippy::cast_precision_loss, reason = "instance counts are exact in f64")]
        Basis::Stress => Some(sum / instances as f64),
    };
    Period { value, instances }
}

#[cfg(test)]
mod tests;
