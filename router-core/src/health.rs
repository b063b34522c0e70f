//! Health state with hysteresis: it changes only after several consecutive successes or failures.

use serde::{Deserialize, Serialize};

/// Counts consecutive health check results, like `rise` and `fall` in HAProxy's configuration manual.
///
/// The initial state is up, but it is only assumed: there is no verdict until the first success or `fall` consecutive
/// failures. HAProxy instead starts in a state where one failure marks a server as down. With that rule, a single lost
/// packet after a restart would move all rooms of a healthy shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RiseFall {
    rise: u32,
    fall: u32,
    /// Encodes both the state and the consecutive results. If `level` is below `rise`, the state is down and `level` is
    /// the number of consecutive successes. Otherwise the state is up, and `level - rise` more failures are tolerated.
    level: u32,
    has_verdict: bool,
}

impl RiseFall {
    /// Creates a counter in the initial state. A threshold of 0 is treated as 1.
    #[must_use]
    pub(crate) fn new(rise: u32, fall: u32) -> Self {
        let new = Self { rise: rise.max(1), fall: fall.max(1), level: 0, has_verdict: false };
        Self { level: new.max_level(), ..new }
    }

    /// Records one result. Returns the new state (`true` for up) if it changed.
    pub(crate) fn record(&mut self, ok: bool) -> Option<bool> {
        let was_up = self.is_up();
        self.level = match (ok, was_up) {
            (true, true) => self.max_level(),
            (true, false) if self.level + 1 >= self.rise => self.max_level(),
            (true, false) => self.level + 1,
            (false, true) if self.level > self.rise => self.level - 1,
            (false, _) => 0,
        };

        self.has_verdict |= ok || !self.is_up();
        (self.is_up() != was_up).then_some(!was_up)
    }

    /// Changes the thresholds without changing the state. Progress towards the opposite state (failures while up, or
    /// successes while down) is kept. If that progress already reaches the new threshold, the next such result changes
    /// the state.
    pub(crate) fn set_counts(&mut self, rise: u32, fall: u32) {
        let was_up = self.is_up();
        let failures = self.max_level().saturating_sub(self.level);

        self.rise = rise.max(1);
        self.fall = fall.max(1);
        self.level = if was_up {
            self.max_level().saturating_sub(failures).max(self.rise)
        } else {
            self.level.min(self.rise - 1)
        };
    }

    /// Returns whether the state is up, which it also is before the first verdict.
    #[must_use]
    pub(crate) fn is_up(&self) -> bool {
        self.level >= self.rise
    }

    /// Returns whether the state is up, or `None` if there are too few results for a verdict.
    #[must_use]
    pub(crate) fn verdict(&self) -> Option<bool> {
        self.has_verdict.then(|| self.is_up())
    }

    /// Returns whether the state is down, or the latest result was a failure.
    pub(crate) fn has_failure(&self) -> bool {
        self.level < self.max_level()
    }

    fn max_level(&self) -> u32 {
        self.rise.saturating_add(self.fall - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(check: &mut RiseFall, results: &str) -> String {
        let mark = |up| if up { 'U' } else { 'D' };
        results.chars().map(|c| check.record(c == '+').map_or('.', mark)).collect()
    }

    #[test]
    fn initial_state_is_up_without_verdict() {
        let mut check = RiseFall::new(2, 3);
        assert_eq!(run(&mut check, "--"), "..");
        assert_eq!((check.is_up(), check.verdict()), (true, None));
        assert_eq!(run(&mut check, "-"), "D");
        assert_eq!(check.verdict(), Some(false));
        let mut check = RiseFall::new(2, 3);
        assert_eq!(run(&mut check, "+-"), "..");
        assert_eq!(check.verdict(), Some(true));
    }

    #[test]
    fn failures_so_far_count_towards_a_larger_fall() {
        let mut check = RiseFall::new(2, 3);
        assert_eq!(run(&mut check, "+--"), "...");
        check.set_counts(2, 5);
        assert_eq!(run(&mut check, "---"), "..D");
    }

    proptest::proptest! {
        #[test]
        fn changing_thresholds_keeps_the_state(
            counts in proptest::collection::vec((0u32..6, 0u32..6, proptest::collection::vec(proptest::bool::ANY, 0..6)), 1..8),
        ) {
            let mut check = RiseFall::new(2, 3);
            for (rise, fall, results) in counts {
                let before = check.is_up();
                check.set_counts(rise, fall);
                proptest::prop_assert_eq!(check.is_up(), before);
                let (mut up, mut run) = (before, 0);
                for ok in results {
                    run = if ok == up { 0 } else { run + 1 };
                    let changed = check.record(ok).is_some();
                    let enough = if up { fall.max(1) } else { rise.max(1) };
                    // Earlier results may already count, so the state may change sooner, but never later.
                    proptest::prop_assert!(changed || run < enough);
                    if changed { up = ok; run = 0 }
                }
            }
        }

        /// Compares with a simple model: up after `rise` consecutive successes, and down after `fall` consecutive
        /// failures. A threshold of 0 is treated as 1.
        #[test]
        fn state_matches_model_of_consecutive_results(rise in 0u32..5, fall in 0u32..5, results: Vec<bool>) {
            let mut check = RiseFall::new(rise, fall);
            let (rise, fall) = (rise.max(1), fall.max(1));
            let (mut up, mut successes, mut failures) = (true, 0, 0);
            for ok in results {
                if ok { successes += 1; failures = 0 } else { failures += 1; successes = 0 }
                let verdict = if up { failures < fall } else { successes >= rise };
                proptest::prop_assert_eq!(check.record(ok), (verdict != up).then_some(verdict));
                up = verdict;
                proptest::prop_assert_eq!(check.is_up(), up);
            }
        }
    }
}
