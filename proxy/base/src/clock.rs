//! The proxy's clock. No other module reads the wall clock.

use std::time::Duration;

use arc_swap::ArcSwap;
use router_core::time::Timestamp;
use tokio::time::Instant;

/// Smallest difference between this clock and the wall clock that is corrected.
const MAX_OFFSET: Duration = Duration::from_secs(1);
/// Clock rates as a percentage of monotonic time: the normal rate, the rate while this clock is behind the wall clock,
/// and the rate while it is ahead.
const NORMAL_RATE: u32 = 100;
const FAST_RATE: u32 = 125;
const SLOW_RATE: u32 = 75;

/// A source of [`Timestamp`]s that never jump or go backwards within this process.
///
/// The clock starts at the wall clock time and adds monotonic time, so a step by NTP or an operator does not suddenly
/// change the age of pins. [`Self::follow`] gradually corrects any resulting offset. It uses tokio's `Instant` so that
/// tests with paused time control this clock too.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    started: Timestamp,
    /// Shared by all copies of the clock.
    pace: &'static ArcSwap<Pace>,
    /// Whether the clock follows the wall clock. False in tests.
    follows_wall_clock: bool,
}

/// The clock's rate, and its reading when that rate was set.
#[derive(Clone, Copy, Debug)]
struct Pace {
    from: Duration,
    since: Instant,
    percent: u32,
}

impl Pace {
    fn at(&self, instant: Instant) -> Duration {
        self.from + instant.saturating_duration_since(self.since) * self.percent / NORMAL_RATE
    }
}

impl Clock {
    /// Creates a clock that starts at the wall clock time. It leaks a few bytes, so create only one per process.
    #[must_use]
    pub fn system() -> Self {
        Self { follows_wall_clock: true, ..Self::starting_at(Self::wall()) }
    }

    /// Returns the wall clock time in Unix seconds, for comparison with dates from external sources.
    pub fn unix_seconds() -> i64 {
        i64::try_from(Self::wall().0 / 1000).unwrap_or(i64::MAX)
    }

    /// Creates a clock that starts at the given time, for tests and replays.
    #[must_use]
    pub fn starting_at(started: Timestamp) -> Self {
        let pace = Pace { from: started.since(Timestamp(0)), since: Instant::now(), percent: NORMAL_RATE };
        Self { started, pace: Box::leak(Box::new(ArcSwap::from_pointee(pace))), follows_wall_clock: false }
    }

    /// Creates a clock that lags the wall clock by `by`, as if the wall clock had been stepped forward.
    #[cfg(any(test, feature = "testing"))]
    pub fn behind(by: Duration) -> Self {
        let started = Timestamp(0) + Self::wall().since(Timestamp(0) + by);
        Self { follows_wall_clock: true, ..Self::starting_at(started) }
    }

    /// Returns the current wall clock time, or 0 if it is before 1970.
    #[must_use]
    pub fn wall() -> Timestamp {
        Timestamp(0) + Self::unix_time()
    }

    /// Returns the wall clock time in Unix microseconds, for log lines.
    pub(crate) fn unix_micros() -> i64 {
        i64::try_from(Self::unix_time().as_micros()).unwrap_or(i64::MAX)
    }

    fn unix_time() -> Duration {
        #[allow(clippy::disallowed_methods, reason = "the only wall clock read; all timestamps derive from it")]
        let wall = std::time::SystemTime::now();
        wall.duration_since(std::time::UNIX_EPOCH).unwrap_or_default()
    }

    /// Returns the current time.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        Timestamp(0) + self.pace.load().at(Instant::now())
    }

    /// Returns the time at which this clock was started.
    #[must_use]
    pub fn started(&self) -> Timestamp {
        self.started
    }

    /// Returns a function that converts this clock's timestamps to wall clock time, for use by another process.
    pub fn to_wall(&self) -> impl Fn(Timestamp) -> Timestamp + use<> {
        let ours = self.now();
        let wall = if self.follows_wall_clock { Self::wall() } else { ours };
        move |time| Timestamp(time.0.saturating_add(wall.0).saturating_sub(ours.0))
    }

    /// Returns the inverse of [`Self::to_wall`], for the timestamps of another process.
    pub fn to_own(self) -> impl Fn(Timestamp) -> Timestamp {
        let ours = self.now();
        let wall = self.to_wall()(ours);
        move |time| Timestamp(time.0.saturating_add(ours.0).saturating_sub(wall.0))
    }

    /// Compares this clock with the wall clock, and runs it 25% faster or slower until they agree. Call this about once
    /// a second.
    pub fn follow(&self) {
        if self.follows_wall_clock {
            self.slew_towards(Self::wall());
        }
    }

    fn slew_towards(&self, wall: Timestamp) {
        let pace = self.pace.load();
        let since = Instant::now();
        let from = pace.at(since);
        let now = Timestamp(0) + from;

        let behind = wall.since(now);
        let ahead = now.since(wall);
        let percent = match () {
            () if behind > MAX_OFFSET => FAST_RATE,
            () if ahead > MAX_OFFSET => SLOW_RATE,
            () => NORMAL_RATE,
        };
        if percent == pace.percent {
            return;
        }

        if percent != NORMAL_RATE {
            tracing::warn!(
                behind_s = behind.as_secs(),
                ahead_s = ahead.as_secs(),
                "the wall clock jumped or this machine was suspended; adjusting gradually (a restart adjusts at once)"
            );
        }

        self.pace.store(Pace { from, since, percent }.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An offset of one hour in either direction is corrected within hours without a jump, and the normal rate then
    /// resumes.
    #[tokio::test(start_paused = true)]
    async fn initial_offset_is_corrected_gradually() {
        const HOUR: u64 = 3_600_000;
        for wrong in [9 * HOUR, 11 * HOUR] {
            let clock = Clock::starting_at(Timestamp(wrong));
            let copy = clock;
            let (mut wall, mut before, mut seconds) = (10 * HOUR, clock.now(), 0);
            while clock.now().0.abs_diff(wall) > 1_000 {
                clock.slew_towards(Timestamp(wall));
                tokio::time::advance(Duration::from_secs(1)).await;
                (wall, seconds) = (wall + 1_000, seconds + 1);
                let step = copy.now().since(before);
                assert!((749..=1_251).contains(&step.as_millis()), "{step:?}");
                before = copy.now();
            }
            assert!((4 * 3_590..=4 * 3_600).contains(&seconds), "{seconds} s");
            clock.slew_towards(Timestamp(wall));
            let before = clock.now();
            tokio::time::advance(Duration::from_secs(100)).await;
            assert_eq!(clock.now(), before + Duration::from_secs(100));
        }
    }

    #[test]
    fn to_wall_converts_to_wall_clock_time() {
        let late = Clock::behind(Duration::from_secs(3_600));
        let (now, to_wall) = (late.now(), late.to_wall());
        assert!((3_595_000..=3_605_000).contains(&(to_wall(now).0 - now.0)));
        let alone = Clock::starting_at(Timestamp(5));
        assert_eq!(alone.to_wall()(Timestamp(7)), Timestamp(7));
    }
}
