//! Chooses between the normal and the fast interval for a shard's next health check.

use std::time::Duration;

use proxy_config::ProbeTiming;
use router_core::registry::Sign;

/// Fraction of the interval that is used for fast checks, while the health state is about to change.
pub(super) const FAST_INTERVAL_FRACTION: f64 = 0.25;

/// Recent health check results of one shard.
#[derive(Clone, Debug)]
pub(super) struct Pace {
    /// Remaining number of checks that use the fast interval regardless of their result.
    initial_fast_checks: u32,
    was_healthy: bool,
    /// Whether the last failure may have been caused by load or by a rate limit.
    was_busy: bool,
    /// Number of consecutive results equal to the last one.
    streak: u32,
    /// Number of fast checks that fit into the grace period. A shard's recovery must be detected within that period.
    grace_checks: u32,
}

impl Pace {
    /// A `new` shard counts as up until `fall` checks have failed, so its first checks use the fast interval.
    pub(super) fn new(new: bool, timing: &ProbeTiming, grace: Duration) -> Self {
        let grace_checks = grace.as_millis() / timing.interval.mul_f64(FAST_INTERVAL_FRACTION).as_millis().max(1);
        let grace_checks = u32::try_from(grace_checks).unwrap_or(u32::MAX);
        Self {
            initial_fast_checks: if new { timing.fall.saturating_sub(1) } else { 0 },
            was_healthy: true,
            was_busy: false,
            streak: u32::MAX,
            grace_checks,
        }
    }

    /// Returns whether the last check failed but the shard has not yet failed often enough to be marked as down.
    pub(super) fn is_falling(&self, timing: &ProbeTiming) -> bool {
        !self.was_healthy && self.streak < timing.fall
    }

    /// Records a result and returns the fraction of the interval to wait before the next check.
    pub(super) fn next(&mut self, result: Result<(), Sign>, timing: &ProbeTiming) -> f64 {
        let healthy = result.is_ok();
        self.streak = if healthy == self.was_healthy { self.streak.saturating_add(1) } else { 1 };
        self.was_healthy = healthy;

        // A busy shard is not checked more often, not even while it recovers, because that could exceed a rate limit.
        if let Err(sign) = result {
            self.was_busy = sign == Sign::Slow;
        }

        let needed = if healthy { timing.rise } else { timing.fall.saturating_add(self.grace_checks) };
        let transitioning = timing.fast && !self.was_busy && self.streak < needed;
        let quick = self.initial_fast_checks > 0 || transitioning;

        self.initial_fast_checks = self.initial_fast_checks.saturating_sub(1);
        if quick { FAST_INTERVAL_FRACTION } else { 1.0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In `results`, `+` is a success, `-` a failure and `s` a timeout. The output has `q` where a fast check follows.
    fn paces(new: bool, fast: bool, results: &str) -> String {
        paces_with_grace(new, fast, Duration::ZERO, results)
    }

    fn paces_with_grace(new: bool, fast: bool, grace: Duration, results: &str) -> String {
        let timing = ProbeTiming { fast, ..ProbeTiming::default() };
        let mut pace = Pace::new(new, &timing, grace);
        let share = |result| match result {
            '+' => pace.next(Ok(()), &timing),
            's' => pace.next(Err(Sign::Slow), &timing),
            _ => pace.next(Err(Sign::Down), &timing),
        };
        results.chars().map(share).map(|share| if share < 1.0 { 'q' } else { '.' }).collect()
    }

    #[test]
    fn checks_are_fast_while_the_state_is_about_to_change() {
        assert_eq!(paces(false, true, "++---++"), "..qq.q.");
        assert_eq!(paces(false, true, "-+-"), "qqq");
        assert_eq!(paces(false, false, "++---++"), ".......", "explicit timing disables fast checks");
        assert_eq!(paces(true, false, "+++"), "qq.");
    }

    #[test]
    fn checks_stay_fast_during_the_grace_period() {
        assert_eq!(paces_with_grace(false, true, Duration::from_secs(2), "+--------++"), ".qqqqqq..q.");
    }

    #[test]
    fn timeouts_do_not_trigger_fast_checks() {
        assert_eq!(paces(false, true, "+sss+-"), ".....q");
    }
}
