//! Repeated resolution of an SRV name, for callers whose targets are not shards.

use std::{net::SocketAddr, time::Duration};

use proxy_config::DnsSource;

use super::{ROUND_TIMEOUT, Watcher, schedule};
use crate::shards::discovery::DiscoveryError;

/// The usable targets of a response.
#[derive(Debug, Default)]
pub struct Resolved {
    /// The name and the addresses of each target, regardless of its priority.
    pub targets: Vec<(String, Vec<SocketAddr>)>,
    /// The response was negative (NXDOMAIN or no records).
    pub negative: bool,
    pub problems: Vec<DiscoveryError>,
}

/// Resolves the targets of one source.
pub struct Targets {
    watcher: Watcher,
    failures: u32,
}

impl Targets {
    pub fn new(source: DnsSource) -> Self {
        Self { watcher: Watcher::new(source), failures: 0 }
    }

    /// Resolves the targets, and returns the result with the delay until the next lookup.
    pub async fn resolve(&mut self) -> (Result<Resolved, DiscoveryError>, Duration) {
        let round = tokio::time::timeout(ROUND_TIMEOUT, self.watcher.round(None)).await;
        let round = round.unwrap_or_else(|_| Err(DiscoveryError::Timeout { query: self.watcher.query() }));
        if round.is_err() {
            self.watcher.servers = None;
        }

        let found = round.as_ref().is_ok_and(|round| !round.negative);
        self.failures = if found { 0 } else { self.failures.saturating_add(1) };

        let source = &self.watcher.source;
        let ttl = round.as_ref().ok().and_then(|round| round.ttl);
        let wait = ttl.unwrap_or_else(|| schedule::after_failure(source, self.failures));
        let wait = schedule::with_jitter(source, schedule::after_response(source, wait, false), rand::random());

        let resolved = round.map(|round| Resolved {
            targets: round.shards.into_iter().map(|target| (target.name.to_string(), target.addresses)).collect(),
            negative: round.negative,
            problems: round.problems,
        });
        (resolved, wait)
    }
}
