//! Generates a week of conferences, and computes the shards needed by an offline planner that knows them all in
//! advance. Times are in minutes.
#![allow(clippy::cast_possible_truncation, reason = "minutes and participant counts are small")]

use rand::{RngExt, rngs::StdRng};

pub(super) const DAY: usize = 24 * 60;
pub(super) const WEEK: usize = 7 * DAY;
/// Startup time of a new shard.
pub(super) const STARTUP_MINUTES: usize = 3;
/// Time for which the proxies keep a pin after its conference has ended.
pub(super) const PIN_TTL_MINUTES: usize = 10;

/// Calls started in each hour of a working day and of a weekend day, in percent of the peak.
const CURVES: [[[u8; 24]; 2]; 3] = [
    // The "Anonymous Bank" data set, February 1999. Source: Mandelbaum and Guedj, Technion.
    [
        [4, 1, 1, 0, 0, 1, 4, 32, 76, 87, 100, 91, 75, 96, 92, 91, 93, 76, 67, 53, 47, 49, 42, 32],
        [3, 0, 1, 0, 0, 0, 1, 9, 31, 31, 27, 30, 29, 18, 8, 3, 1, 1, 3, 24, 17, 15, 12, 14],
    ],
    // Calls to a North American bank, recorded on working days from 07:00 to 21:00. Source: Weinberg, Brown and Stroud,
    // JASA 102 (2007).
    [[0, 0, 0, 0, 0, 0, 0, 30, 57, 95, 100, 97, 92, 88, 86, 82, 72, 54, 42, 33, 27, 0, 0, 0], [0; 24]],
    // Calls among students, assuming that the data starts on Sunday at 00:00. Source: Sapiezynski, Stopczynski, Lassen
    // and Lehmann, Scientific Data 6 (2019).
    [
        [7, 4, 2, 4, 2, 1, 7, 15, 16, 33, 41, 59, 95, 45, 47, 61, 72, 100, 60, 41, 36, 28, 29, 22],
        [21, 14, 20, 7, 8, 1, 2, 4, 19, 13, 22, 29, 42, 48, 42, 52, 46, 49, 38, 27, 52, 25, 23, 16],
    ],
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Conference {
    pub(super) end: usize,
    pub(super) participants: u64,
}

/// Returns the conferences that start in each minute. The peak load is 1.5 to 8 times `capacity`.
pub(super) fn conferences(rng: &mut StdRng, capacity: u64) -> Vec<Vec<Conference>> {
    let (curve, peak) = (CURVES[rng.random_range(0..CURVES.len())], rng.random_range(1.5..8.0) * capacity as f64);
    // Two unscheduled bursts, each adding a quarter of the peak load within five minutes.
    let bursts = [(); 2].map(|()| rng.random_range(0..5) * DAY + rng.random_range(8..18) * 60);
    let begin = |now: usize| {
        let percent = f64::from(curve[usize::from(now >= 5 * DAY)][now % DAY / 60]);
        let burst = if bursts.iter().any(|&at| (at..at + 5).contains(&now)) { 0.25 / 5.0 } else { 0.0 };
        // The means are Zoom's figures for 2021: 10 participants and 54 minutes. The distributions are assumptions.
        let mut left = peak / 10.0 * (percent / 100.0 / 54.0 + burst);
        let next = || {
            left -= exponential(rng);
            let normal = (2.0 * exponential(rng)).sqrt() * rng.random_range(0.0..std::f64::consts::TAU).cos();
            let minutes = if rng.random_ratio(1, 5000) { 360.0 } else { 54.0 * (0.5 * normal - 0.125).exp() };
            (left > 0.0).then(|| Conference {
                end: now + minutes.ceil() as usize,
                participants: 2 + (8.5 * exponential(rng)) as u64,
            })
        };
        std::iter::from_fn(next).collect()
    };
    (0..WEEK).map(begin).collect()
}

fn exponential(rng: &mut StdRng) -> f64 {
    -(1.0 - rng.random::<f64>()).ln()
}

/// Returns the total running time of all shards, in minutes, that the offline planner needs. This planner suffers no
/// failures and chooses each room's shard. It places the longest conferences first, each on the first shard that has
/// capacity for the whole conference. The last shards thus get short conferences and become empty soon after a peak.
pub(super) fn planner(week: &[Vec<Conference>], capacity: u64) -> u64 {
    let mut all: Vec<_> = week
        .iter()
        .enumerate()
        .flat_map(|(now, new)| new.iter().map(move |one| (now..one.end.min(WEEK), one.participants)))
        .collect();
    all.sort_by_key(|(time, _)| WEEK - time.len());
    let mut shards = vec![vec![0; WEEK]];
    for (time, participants) in all {
        let fits =
            shards.iter().position(|shard| shard[time.clone()].iter().all(|load| load + participants <= capacity));
        let chosen = fits.unwrap_or(shards.len());
        shards.resize_with(shards.len().max(chosen + 1), || vec![0; WEEK]);
        shards[chosen][time].iter_mut().for_each(|load| *load += participants);
    }
    let runs = |shard: &[u64], now: usize| {
        shard[now.saturating_sub(PIN_TTL_MINUTES)..WEEK.min(now + STARTUP_MINUTES + 1)].iter().any(|load| *load > 0)
    };
    (0..WEEK).map(|now| shards.iter().filter(|shard| runs(shard, now)).count().max(1) as u64).sum()
}
