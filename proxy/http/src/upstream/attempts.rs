//! Retry policy for upstream connections: decides when to connect and to which address.

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use proxy_config::{MAX_SHARD_ADDRESSES, Upstream};
use rand::seq::IndexedRandom;
use router_core::shard::ShardId;

/// The connection attempts of one request. An attempt is one pass over all addresses of a shard, without a pause.
/// Retries on the same shard are spread over `upstream.connect_timeout`, so that a request survives a restart of the
/// shard's web server.
#[derive(Debug, Default)]
pub(crate) struct Attempts {
    began: Option<Instant>,
    /// The addresses that were tried in the most recent attempt on each shard.
    tried: Vec<(ShardId, SocketAddr)>,
    /// The addresses that the current attempt has not tried yet.
    untried: Vec<(ShardId, SocketAddr)>,
    /// The addresses of a service that have failed, followed by the one that is being tried.
    servers: Vec<SocketAddr>,
    connects: u32,
    /// Number of attempts that have tried every address of their shard.
    completed: u32,
    /// Number of attempts on a shard that had already been tried.
    retries: u32,
    /// Whether to make only one attempt per shard, because the caller has its own retry loop.
    single_round: bool,
}

/// The next step for the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Connect(SocketAddr),
    /// Wait until this time, then check whether the request has been routed to another shard.
    Wait(Instant),
    GiveUp,
}

impl Attempts {
    /// Creates a state that allows at most one attempt per shard, for a caller with its own retry loop.
    pub(crate) fn single_round() -> Self {
        Self { single_round: true, ..Self::default() }
    }

    /// Returns the number of connect calls so far.
    pub(crate) fn count(&self) -> u32 {
        self.connects
    }

    /// Returns the shards that were tried.
    pub(crate) fn shards(&self) -> Vec<ShardId> {
        self.tried.iter().map(|(shard, _)| *shard).collect()
    }

    /// Returns the addresses of a service that were tried.
    pub(crate) fn servers(&self) -> &[SocketAddr] {
        &self.servers
    }

    /// Records a connection attempt to a service.
    pub(crate) fn add_server(&mut self, address: SocketAddr) {
        self.servers.push(address);
        self.connects += 1;
    }

    /// Excludes time spent waiting for the shard's queue or grace period from the time limit of the attempts.
    pub(crate) fn exclude(&mut self, waited: Duration) {
        self.began = self.began.map(|began| began + waited);
    }

    /// Returns whether the current attempt has tried every address of its shard. Until then, the request does not fail
    /// over to another shard.
    pub(crate) fn is_complete(&self) -> bool {
        self.untried.is_empty()
    }

    /// Completes the current attempt and returns its untried addresses, which the caller tries concurrently.
    pub(crate) fn take_untried(&mut self) -> Vec<SocketAddr> {
        self.completed += u32::from(!self.untried.is_empty());
        self.tried.extend(&self.untried);
        self.connects += u32::from(!self.untried.is_empty());
        self.untried.drain(..).map(|(_, address)| address).collect()
    }

    /// Decides the next step. If the step is to connect, records the address as tried.
    pub(crate) fn next(&mut self, shard: ShardId, addresses: &[SocketAddr], limits: &Upstream, now: Instant) -> Next {
        let began = *self.began.get_or_insert(now);
        let max = limits.connect_attempts;

        // A request that changes shards after each failure never completes an attempt, so the number of connect calls
        // is limited too.
        if self.completed >= max || self.connects as usize >= max as usize * MAX_SHARD_ADDRESSES {
            return Next::GiveUp;
        }

        let mut untried: Vec<_> = addresses.iter().filter(|at| !self.tried.contains(&(shard, **at))).collect();
        // Timeouts never cut an attempt short, because the last address may be the one that works.
        let in_progress = (1..addresses.len()).contains(&untried.len());
        if !in_progress && now >= began + limits.connect_timeout * max {
            return Next::GiveUp;
        }

        if untried.is_empty() {
            if self.single_round || addresses.is_empty() {
                return Next::GiveUp;
            }

            let all_retries = self.retries + (max - self.completed);
            let due = began + limits.connect_timeout * (self.retries + 1) / all_retries;
            if now < due {
                return Next::Wait(due);
            }

            self.retries += 1;
            self.tried.retain(|(other, _)| *other != shard);
            untried.extend(addresses);
        }

        // A random choice shares the load among the addresses.
        let Some(&&address) = untried.choose(&mut rand::rng()) else { return Next::GiveUp };
        self.completed += u32::from(untried.len() == 1);
        self.untried = untried.into_iter().filter(|other| **other != address).map(|other| (shard, *other)).collect();
        self.connects += 1;
        self.tried.push((shard, address));

        Next::Connect(address)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(1);

    fn limits(connect_attempts: u32) -> Upstream {
        Upstream { connect_attempts, connect_timeout: TIMEOUT, ..Upstream::default() }
    }

    fn addresses(count: u16) -> Vec<SocketAddr> {
        (1..=count).map(|port| SocketAddr::from(([127, 0, 0, 1], port))).collect()
    }

    /// Returns the start time of each attempt in tenths of the timeout, if every connect fails after `delay`. Asserts
    /// that each attempt tries every address.
    fn starts(count: u16, max: u32, delay: Duration, mut attempts: Attempts) -> Vec<u128> {
        let (addresses, began) = (addresses(count), Instant::now());
        let (mut now, mut connects) = (began, Vec::new());
        loop {
            match attempts.next(ShardId(0), &addresses, &limits(max), now) {
                Next::Connect(address) => {
                    connects.push(((now - began).as_millis() / 100, address));
                    now += delay;
                }
                Next::Wait(until) => now = until,
                Next::GiveUp => break,
            }
        }
        let start = |attempt: &[(u128, SocketAddr)]| {
            assert_eq!(attempt.iter().map(|(_, address)| address).collect::<BTreeSet<_>>().len(), addresses.len());
            attempt[0].0
        };
        connects.chunks(addresses.len()).map(start).collect()
    }

    #[test]
    fn each_attempt_tries_every_address_and_retries_are_spread_over_the_timeout() {
        for count in [1, 2, 8, 64] {
            let starts = |max, attempts| starts(count, max, Duration::ZERO, attempts);
            assert_eq!(starts(1, Attempts::default()), [0]);
            assert_eq!(starts(2, Attempts::default()), [0, 10]);
            assert_eq!(starts(3, Attempts::default()), [0, 5, 10]);
            assert_eq!(starts(6, Attempts::default()), [0, 2, 4, 6, 8, 10]);
            assert_eq!(starts(20, Attempts::default()).len(), 20);
            assert_eq!(starts(5, Attempts::single_round()), [0]);
        }
    }

    #[test]
    fn timeouts_reduce_the_number_of_attempts_but_skip_no_address() {
        assert_eq!(starts(1, 3, TIMEOUT, Attempts::default()), [0, 10, 20]);
        assert_eq!(starts(2, 3, TIMEOUT, Attempts::default()), [0, 20]);
        assert_eq!(starts(64, 3, TIMEOUT, Attempts::default()), [0]);
    }

    #[test]
    fn request_that_changes_shards_gives_up() {
        for (count, expected) in [(1, 3), (2, 3 * 64)] {
            let (mut attempts, now) = (Attempts::default(), Instant::now());
            let next = |id| attempts.next(ShardId(id), &addresses(count), &limits(3), now);
            assert_eq!((0..4096).map(next).position(|next| next == Next::GiveUp), Some(expected));
        }
    }
}
