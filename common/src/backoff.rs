//! Exponential backoff between attempts.

use std::time::Duration;

/// A delay that doubles with each attempt, up to a limit.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    /// The first delay.
    pub first: Duration,
    /// The longest delay.
    pub max: Duration,
    attempts: u32,
}

impl Backoff {
    /// Creates a backoff that has not been used.
    #[must_use]
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max, attempts: 0 }
    }

    /// Returns the delay that follows a number of earlier ones, for a caller that counts the attempts itself.
    #[must_use]
    pub fn after(self, earlier_delays: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(earlier_delays)).min(self.max)
    }

    /// Returns the next delay.
    pub fn next_delay(&mut self) -> Duration {
        let delay = self.after(self.attempts);
        self.attempts = self.attempts.saturating_add(1);
        delay
    }

    /// Like [`Self::next_delay`], but up to half shorter, so that processes that fail together do not retry together.
    /// `random` is from 0 to 1.
    pub fn next_jittered(&mut self, random: f64) -> Duration {
        self.next_delay().mul_f64(1.0 - 0.5 * random.clamp(0.0, 1.0))
    }

    /// Starts again with the first delay.
    pub fn reset(&mut self) {
        self.attempts = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_max_with_jitter() {
        let ms = Duration::from_millis;
        let mut backoff = Backoff::new(ms(100), ms(5_000));

        let delays: Vec<_> = (0..8).map(|_| backoff.next_delay()).collect();
        assert_eq!(delays, [100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000].map(ms));
        assert_eq!((backoff.next_jittered(1.0), backoff.after(u32::MAX)), (ms(2_500), ms(5_000)));

        backoff.reset();
        assert_eq!(backoff.next_jittered(0.5), ms(75));
    }
}
