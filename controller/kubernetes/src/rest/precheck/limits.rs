//! Rate and concurrency limits of the webhooks.

use std::{collections::HashMap, net::IpAddr, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::Instant,
};

use super::refusal::Refusal;

/// Maximum number of reports processed concurrently.
const MAX_CONCURRENT_REPORTS: usize = 64;
/// Maximum number of tracked source addresses. Each takes a few dozen bytes.
const MAX_ADDRESSES: usize = 8192;
/// Minimum interval between scans that evict idle source addresses while the address table is full.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// Rate limit per source address. A recorder reports once a minute, and twice more per recording.
const SOURCE_RATE: Rate = Rate { burst: 20.0, per_second: 2.0 };
/// Global rate limit of API server lookups for pods that are not in the cache.
const LOOKUP_RATE: Rate = Rate { burst: 20.0, per_second: 5.0 };
/// Time for which a source address cannot trigger API server lookups, after a lookup showed that its report was
/// invalid.
const LOOKUP_BACKOFF: Duration = Duration::from_secs(10);

#[derive(Clone, Copy)]
struct Rate {
    burst: f64,
    per_second: f64,
}

/// Token bucket.
#[derive(Clone, Copy, Debug)]
struct Bucket {
    tokens: f64,
    at: Instant,
}

impl Bucket {
    fn full(rate: Rate, now: Instant) -> Self {
        Self { tokens: rate.burst, at: now }
    }

    fn fill(&mut self, rate: Rate, now: Instant) {
        let more = now.saturating_duration_since(self.at).as_secs_f64() * rate.per_second;
        self.tokens = (self.tokens + more).min(rate.burst);
        self.at = now;
    }

    fn take(&mut self, rate: Rate, now: Instant) -> bool {
        self.fill(rate, now);
        let available = self.tokens >= 1.0;
        if available {
            self.tokens -= 1.0;
        }
        available
    }
}

/// Limits on the work that unauthenticated clients can cause.
pub(in crate::rest) struct Limits {
    permits: Semaphore,
    sources: Mutex<Sources>,
    lookups: Mutex<Bucket>,
    suspended: Mutex<HashMap<IpAddr, Instant>>,
}

/// Token bucket of each source address.
#[derive(Default)]
struct Sources {
    known: HashMap<IpAddr, Bucket>,
    /// Time of the last sweep for idle addresses. A sweep scans the whole table, so it must not run for every new
    /// address.
    swept: Option<Instant>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            permits: Semaphore::new(MAX_CONCURRENT_REPORTS),
            sources: Mutex::default(),
            lookups: Mutex::new(Bucket::full(LOOKUP_RATE, Instant::now())),
            suspended: Mutex::default(),
        }
    }
}

impl Limits {
    /// Counts a report against the rate limit of its source address.
    pub(in crate::rest) fn check_rate(&self, peer: IpAddr) -> Result<(), Refusal> {
        let mut sources = self.sources.lock();
        let now = Instant::now();

        if sources.known.len() >= MAX_ADDRESSES && !sources.known.contains_key(&peer) {
            if sources.swept.is_none_or(|at| now.saturating_duration_since(at) >= SWEEP_INTERVAL) {
                sources.swept = Some(now);
                sources.known.retain(|_, bucket| {
                    bucket.fill(SOURCE_RATE, now);
                    bucket.tokens < SOURCE_RATE.burst
                });
            }
            if sources.known.len() >= MAX_ADDRESSES {
                return Err(Refusal::Overloaded);
            }
        }

        let bucket = sources.known.entry(peer).or_insert_with(|| Bucket::full(SOURCE_RATE, now));
        if bucket.take(SOURCE_RATE, now) { Ok(()) } else { Err(Refusal::RateLimited) }
    }

    /// Acquires a permit for processing a report.
    pub(in crate::rest) fn acquire_permit(&self) -> Result<SemaphorePermit<'_>, Refusal> {
        self.permits.try_acquire().map_err(|_| Refusal::Overloaded)
    }

    /// Returns whether a report from this address may trigger an API server lookup, and takes a token if so.
    pub(in crate::rest) fn allow_lookup(&self, peer: IpAddr) -> bool {
        let now = Instant::now();
        let recently = |at: &Instant| now.saturating_duration_since(*at) < LOOKUP_BACKOFF;
        if self.suspended.lock().get(&peer).is_some_and(recently) {
            return false;
        }

        self.lookups.lock().take(LOOKUP_RATE, now)
    }

    /// Suspends API server lookups for this source address, because a lookup showed that its report was invalid.
    pub(in crate::rest) fn suspend_lookups(&self, peer: IpAddr) {
        let mut all = self.suspended.lock();
        let now = Instant::now();

        if all.len() >= MAX_ADDRESSES {
            all.retain(|_, at| now.saturating_duration_since(*at) < LOOKUP_BACKOFF);
        }
        if all.len() < MAX_ADDRESSES {
            all.insert(peer, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(number: u32) -> IpAddr {
        std::net::Ipv4Addr::from(0x0a00_0000 + number).into()
    }

    #[tokio::test(start_paused = true)]
    async fn rate_limit_is_per_address() {
        let limits = Limits::default();
        let accepted = |peer| (0..100).filter(|_| limits.check_rate(peer).is_ok()).count();
        assert_eq!((accepted(address(1)), accepted(address(2))), (20, 20));
        tokio::time::advance(Duration::from_secs(3)).await;
        assert_eq!(accepted(address(1)), 6);
        tokio::time::advance(Duration::from_secs(3600)).await;
        assert_eq!(accepted(address(1)), 20);
    }

    #[tokio::test(start_paused = true)]
    async fn tracked_addresses_are_bounded() {
        let limits = Limits::default();
        let accepted = (0..20_000).filter(|number| limits.check_rate(address(*number)).is_ok()).count();
        assert_eq!(accepted, MAX_ADDRESSES);
        (0..20_000).for_each(|number| limits.suspend_lookups(address(number)));
        assert_eq!(limits.suspended.lock().len(), MAX_ADDRESSES);
        // Idle addresses are evicted to free space for new ones.
        tokio::time::advance(Duration::from_secs(10)).await;
        assert_eq!(limits.check_rate(address(19_999)), Ok(()));
        assert_eq!(limits.sources.lock().known.len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn api_lookups_are_rate_limited() {
        let limits = Limits::default();
        assert_eq!((0..1000).filter(|number| limits.allow_lookup(address(*number))).count(), 20);
        tokio::time::advance(Duration::from_secs(2)).await;
        limits.suspend_lookups(address(7));
        assert!(!limits.allow_lookup(address(7)));
        assert!(limits.allow_lookup(address(8)));
        tokio::time::advance(LOOKUP_BACKOFF).await;
        assert!(limits.allow_lookup(address(7)));
    }
}
