//! Seeded test runner shared by the controller's simulations.
//!
//! `ROOMPIN_SEEDS=n` runs n seeds instead of 200, and `ROOMPIN_SEEDS=a..b` runs that range. `ROOMPIN_SEED=s` runs one
//! seed and prints a trace.

use std::{
    collections::BTreeMap,
    env,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    thread,
};

/// Number of occurrences of each named event.
#[derive(Clone, Debug, Default)]
pub struct Counts(BTreeMap<&'static str, u64>);

impl Counts {
    /// Records `count` more occurrences of an event.
    pub fn add(&mut self, event: &'static str, count: u64) {
        *self.0.entry(event).or_default() += count;
    }

    /// Returns the number of occurrences of an event.
    pub fn of(&self, event: &str) -> u64 {
        self.0.get(event).copied().unwrap_or_default()
    }
}

/// Calls `run(seed, verbose)` for all seeds, and fails if a run violates an invariant. `minimums` gives the
/// required occurrences of each event per hundred runs, which ensures that the simulation exercises those cases.
pub fn run_seeds(run: impl Fn(u64, bool) -> Result<Counts, String> + Sync, minimums: &[(&str, u64)]) {
    run_seeds_with_default(200, run, minimums);
}

/// Like [`run_seeds`], but for slow simulations that need a default other than 200 seeds. Returns the number of
/// occurrences of each event over all runs.
pub fn run_seeds_with_default(
    default_seeds: u64,
    run: impl Fn(u64, bool) -> Result<Counts, String> + Sync,
    minimums: &[(&str, u64)],
) -> Counts {
    let number =
        |text: &str| text.trim().parse::<u64>().expect("ROOMPIN_SEEDS is a number or a range such as 100..200");
    if let Ok(seed) = env::var("ROOMPIN_SEED") {
        let counts = run(number(&seed), true).unwrap();
        println!("{counts:?}");
        return counts;
    }
    let text = env::var("ROOMPIN_SEEDS").unwrap_or_else(|_| default_seeds.to_string());
    let (first, end) = text.split_once("..").unwrap_or(("0", &text));
    let (first, end) = (number(first), number(end));
    let next = AtomicU64::new(first);
    let done = Mutex::new((Counts::default(), Vec::new()));
    let work = || {
        loop {
            let seed = next.fetch_add(1, Relaxed);
            if seed >= end {
                return;
            }
            let result = run(seed, false);
            let (counts, failures) = &mut *done.lock().unwrap();
            match result {
                Ok(run) => run.0.into_iter().for_each(|(event, count)| counts.add(event, count)),
                Err(why) => failures.push(format!("ROOMPIN_SEED={seed}: {why}")),
            }
        }
    };
    thread::scope(|scope| {
        scope.spawn(work);
        work();
    });
    let (counts, failures) = done.into_inner().unwrap();
    let runs = end - first;
    println!("{runs} runs: {counts:?}");
    assert!(failures.is_empty(), "{} of {runs} runs failed, including\n{}", failures.len(), failures[0]);
    for (event, minimum) in minimums.iter().filter(|_| runs >= default_seeds / 2) {
        assert!(counts.of(event) * 100 >= runs * minimum, "{event}: only {} in {runs} runs", counts.of(event));
    }
    counts
}
