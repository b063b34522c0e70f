//! Computes the delay until the next DNS lookup, without I/O.

use std::time::Duration;

use common::backoff::Backoff;
use proxy_config::DnsSource;

/// Number of lookups per hold-down period while a shard is missing, regardless of the TTL. Otherwise an incomplete
/// response with a long TTL could be the only response received before the hold-down expires.
const LOOKUPS_PER_HOLD_DOWN: u32 = 4;

/// Returns the delay until the next lookup after a response.
///
/// `ttl` is the shortest TTL in the response, and `missing` is set if a previously known shard is not in it.
pub(super) fn after_response(source: &DnsSource, ttl: Duration, missing: bool) -> Duration {
    let mut wait = ttl;
    if missing {
        wait = wait.min(source.hold_down / LOOKUPS_PER_HOLD_DOWN);
    }
    within_bounds(source, wait)
}

/// Returns the delay after `failures` consecutive failures (at least 1). It doubles with each failure.
pub(super) fn after_failure(source: &DnsSource, failures: u32) -> Duration {
    within_bounds(source, Backoff::new(source.min_refresh, source.max_refresh).after(failures.saturating_sub(1)))
}

/// Adds up to 10% jitter to `wait`, so that replicas that started together do not query together. `random` is from 0 to
/// 1. The jitter never shortens the delay, and the result stays within the refresh bounds.
pub(super) fn with_jitter(source: &DnsSource, wait: Duration, random: f64) -> Duration {
    within_bounds(source, wait.mul_f64(1.0 + 0.1 * random.clamp(0.0, 1.0)))
}

fn within_bounds(source: &DnsSource, wait: Duration) -> Duration {
    // Avoid `clamp`, which panics if the minimum exceeds the maximum.
    wait.min(source.max_refresh).max(source.min_refresh)
}

#[cfg(test)]
mod tests {
    use proxy_config::DnsRecord;

    use super::*;
    use crate::fixtures;

    fn source(min: u64, max: u64, hold_down: u64) -> DnsSource {
        let [min_refresh, max_refresh, hold_down] = [min, max, hold_down].map(secs);
        let record = DnsRecord::Srv { service: "_http._tcp.web.test".into() };
        DnsSource { min_refresh, max_refresh, hold_down, ..fixtures::dns(record) }
    }

    fn secs(n: u64) -> Duration {
        Duration::from_secs(n)
    }

    #[test]
    fn ttl_is_clamped_to_the_refresh_bounds() {
        let source = source(1, 30, 30);
        assert_eq!(after_response(&source, secs(0), false), secs(1));
        assert_eq!(after_response(&source, secs(5), false), secs(5));
        assert_eq!(after_response(&source, secs(86_400), false), secs(30));
    }

    #[test]
    fn missing_shard_shortens_the_refresh_interval() {
        assert_eq!(after_response(&source(1, 30, 28), secs(30), true), secs(7));
        assert_eq!(after_response(&source(1, 30, 28), secs(5), true), secs(5));
        assert_eq!(after_response(&source(10, 30, 28), secs(30), true), secs(10), "min_refresh still applies");
        assert_eq!(after_response(&source(1, 30, 0), secs(30), true), secs(1));
    }

    #[test]
    fn failures_back_off_to_the_upper_bound() {
        let source = source(1, 30, 30);
        let waits: Vec<_> = (1..=7).map(|n| after_failure(&source, n).as_secs()).collect();
        assert_eq!(waits, [1, 2, 4, 8, 16, 30, 30]);
        assert_eq!(after_failure(&source, u32::MAX), secs(30));
    }

    #[test]
    fn jitter_only_adds_delay_within_bounds() {
        let source = source(1, 30, 30);
        assert_eq!(with_jitter(&source, secs(10), 0.0), secs(10));
        assert_eq!(with_jitter(&source, secs(10), 1.0), secs(11));
        assert_eq!(with_jitter(&source, secs(30), 1.0), secs(30));
    }

    #[test]
    fn inverted_bounds_do_not_panic() {
        assert_eq!(after_response(&source(30, 1, 30), secs(5), false), secs(30));
    }
}
