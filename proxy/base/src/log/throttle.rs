//! Rate limiting for log messages about frequent events.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Minimum interval between two log messages about the same event.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Decides when a repeated message may be logged, and counts the suppressed occurrences.
#[derive(Debug, Default)]
pub struct LogThrottle(Mutex<Option<(Instant, u64)>>);

impl LogThrottle {
    /// Records an occurrence. If a message is due, returns the number of occurrences since the last message, including
    /// this one.
    pub fn due(&self, now: Instant) -> Option<u64> {
        let mut last = self.0.lock();
        let (at, suppressed) = last.unwrap_or((now, 0));
        if last.is_none() || now.saturating_duration_since(at) >= LOG_INTERVAL {
            *last = Some((now, 0));
            Some(suppressed + 1)
        } else {
            *last = Some((at, suppressed + 1));
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_first_occurrence_then_once_per_interval() {
        let (throttle, start) = (LogThrottle::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(throttle.due(at(0)), Some(1));
        assert_eq!((1..10).map(|second| throttle.due(at(second))).collect::<Vec<_>>(), vec![None; 9]);
        assert_eq!(throttle.due(at(10)), Some(10));
        assert_eq!(throttle.due(at(11)), None);
    }
}
