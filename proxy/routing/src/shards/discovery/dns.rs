//! DNS discovery: resolves a name and repeats the lookup when the TTL expires.
//!
//! - A failed lookup (timeout, SERVFAIL, malformed response) changes nothing and is retried with backoff.
//! - NXDOMAIN, or a response without records, counts as an empty list, because CoreDNS returns NXDOMAIN for a headless
//!   Service without ready endpoints. The metrics still count it as an error.
//! - A shard only counts as missing when a second response confirms it ([`listing`]). The registry's hold-down starts
//!   then.
//! - A target whose address lookup fails keeps its previous addresses.
//! - While a shard fails its checks, the lookup is repeated despite the TTL, because the shard may have a new address.

mod answer;
mod early;
mod families;
mod hosts;
mod listing;
mod lookup;
mod schedule;
mod static_hosts;
mod targets;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use futures_util::{StreamExt, stream};
use proxy_config::{DnsRecord, DnsSource};
use router_core::{
    shard::{ShardName, ShardSpec},
    shard_set::ShardSet,
};
use tokio::{sync::watch, time::Instant};

pub(super) use self::static_hosts::{KnownAddresses, StaticHosts};
use self::{
    answer::Defaults,
    early::EarlyLookups,
    families::{merge_families, resolve_both_families, resolve_host},
    listing::Listing,
    lookup::{LookupError, Servers},
};
pub use self::{
    hosts::Hosts,
    targets::{Resolved, Targets},
};
use super::{DiscoveryError, Reporter, problems::ProblemLog};

/// Timeout for one round, which consists of the SRV lookup and all address lookups. One query takes at most 12 s.
const ROUND_TIMEOUT: Duration = Duration::from_secs(25);
/// Number of targets that are resolved concurrently. hickory allows 32 queries per connection, and each target needs
/// two.
const CONCURRENT_TARGETS: usize = 8;

/// Polls the name of `source`, or all names of `static_hosts`, until the task is aborted or the receiver is dropped.
pub(super) async fn run(
    source: DnsSource,
    static_hosts: Option<(StaticHosts, KnownAddresses)>,
    reporter: Reporter,
    mut shards: watch::Receiver<Arc<ShardSet>>,
) {
    let mut watcher = Watcher::new(source);
    // After a reload, publish a static shard with its last known addresses, so that its new settings apply even if
    // DNS is failing.
    if let Some(shard) = static_hosts.as_ref().and_then(|(shard, known)| shard.with_known_addresses(known))
        && !watcher.publish(vec![shard], &reporter).await
    {
        return;
    }

    let mut failures = 0_u32;
    let mut early_lookups = EarlyLookups::default();
    loop {
        let round = tokio::time::timeout(ROUND_TIMEOUT, watcher.round(static_hosts.as_ref())).await;
        let wait = match round.unwrap_or_else(|_| Err(DiscoveryError::Timeout { query: watcher.query() })) {
            Ok(mut round) => {
                if matches!(watcher.source.record, DnsRecord::Srv { .. }) {
                    answer::keep_port_suffixes(&mut round.shards, &shards.borrow(), &reporter.source);
                }

                failures = if round.negative { failures.saturating_add(1) } else { 0 };
                if !watcher.publish(round.shards, &reporter).await {
                    return;
                }

                watcher.log.report(round.problems.iter().map(ToString::to_string).collect(), &reporter.source);
                if !round.negative {
                    reporter.answered(round.found);
                }
                round.problems.into_iter().for_each(|problem| reporter.failed(problem));

                let ttl = round.ttl.unwrap_or_else(|| schedule::after_failure(&watcher.source, failures));
                schedule::after_response(&watcher.source, ttl, watcher.is_missing())
            }
            Err(error) => {
                failures = failures.saturating_add(1);
                watcher.log.report(vec![error.to_string()], &reporter.source);
                reporter.failed(error);
                schedule::after_failure(&watcher.source, failures)
            }
        };

        reporter.settled();
        tokio::select! {
            () = tokio::time::sleep(schedule::with_jitter(&watcher.source, wait, rand::random())) => {}
            () = early_lookups.due(&mut shards, &reporter.source, watcher.source.min_refresh) => {}
        }
    }
}

/// State of a DNS source between rounds.
struct Watcher {
    source: DnsSource,
    /// Created on demand, and recreated after a failure or a negative response, because `/etc/resolv.conf` may have changed.
    servers: Option<Servers>,
    listing: Listing,
    /// Last known addresses of each target, used if its lookup fails.
    known: BTreeMap<String, Vec<IpAddr>>,
    /// End of the period in which a missing shard awaits confirmation or is in its hold-down.
    missing_until: Option<Instant>,
    log: ProblemLog,
}

/// Result of a round that got a response.
struct Round {
    shards: Vec<ShardSpec>,
    /// Number of shards in the response.
    found: usize,
    /// `None` if the response has no TTL.
    ttl: Option<Duration>,
    /// The response was negative (NXDOMAIN or no records).
    negative: bool,
    problems: Vec<DiscoveryError>,
}

impl Watcher {
    fn new(source: DnsSource) -> Self {
        Self {
            source,
            servers: None,
            listing: Listing::default(),
            known: BTreeMap::new(),
            missing_until: None,
            log: ProblemLog::default(),
        }
    }

    fn query(&self) -> String {
        match &self.source.record {
            DnsRecord::Srv { service } => format!("SRV {service}"),
            DnsRecord::Host { host, .. } => format!("A {host}"),
        }
    }

    async fn round(&mut self, static_hosts: Option<&(StaticHosts, KnownAddresses)>) -> Result<Round, DiscoveryError> {
        // IP addresses and `/etc/hosts` need no DNS server, so the round also runs without one.
        let servers = self.servers.take().filter(Servers::is_available);
        let servers = servers
            .unwrap_or_else(|| Servers::new(&self.query(), &self.source.servers).unwrap_or_else(Servers::unavailable));

        let round = match (static_hosts, self.source.record.clone()) {
            (Some((shard, known)), _) => shard.round(&servers, known).await,
            (None, DnsRecord::Srv { service }) => self.srv_round(&servers, &service).await,
            (None, DnsRecord::Host { shard, host, port }) => self.host_round(&servers, &shard, &host, port).await,
        };
        self.servers = round.is_ok().then_some(servers);

        match round {
            Err(LookupError::Negative(error, ttl)) => {
                Ok(Round { shards: Vec::new(), found: 0, ttl, negative: true, problems: vec![error] })
            }
            Err(LookupError::Failed(error)) => Err(error),
            Ok(round) => Ok(round),
        }
    }

    async fn srv_round(&mut self, servers: &Servers, service: &str) -> Result<Round, LookupError> {
        let found = servers.srv(service).await?;
        let mut problems = Vec::new();
        let mut ttl = found.srv.ttl;
        let records = answer::bounded(found.srv.records, &mut problems);
        let targets: BTreeSet<String> = records.iter().map(|record| record.target.clone()).collect();

        let known = &self.known;
        let resolved: Vec<_> = stream::iter(targets)
            .map(|target| async move {
                // Targets are fully qualified, so the trailing dot disables the search list.
                let (v4, v6) = resolve_both_families(servers, &format!("{target}.")).await;
                let before = known.get(&target).map(Vec::as_slice).unwrap_or_default();
                let merged = merge_families(v4, v6, before);
                (target, merged)
            })
            .buffer_unordered(CONCURRENT_TARGETS)
            .collect()
            .await;

        let mut addresses = BTreeMap::new();
        for (target, merged) in resolved {
            if !merged.addresses.is_empty() {
                addresses.insert(target, merged.addresses);
            }
            ttl = merged.ttl.map_or(ttl, |target_ttl| ttl.min(target_ttl));
            problems.extend(merged.failure);
        }

        let defaults = self.defaults();
        let shards = answer::srv_shards(&found.service, &records, &addresses, &defaults, &mut problems);
        self.store_addresses(addresses);
        Ok(Round { found: shards.len(), shards, ttl: Some(ttl), negative: false, problems })
    }

    async fn host_round(
        &mut self,
        servers: &Servers,
        shard: &ShardName,
        host: &str,
        port: u16,
    ) -> Result<Round, LookupError> {
        if let Ok(ip) = host.parse::<IpAddr>() {
            let shards: Vec<_> = answer::host_shard(shard, port, &[ip], &self.defaults()).into_iter().collect();
            return Ok(Round { found: 1, shards, ttl: Some(Duration::MAX), negative: false, problems: Vec::new() });
        }

        let (v4, v6) = match resolve_host(&self.source, servers, host).await {
            (Err(LookupError::Negative(error, ttl)), Err(LookupError::Negative(..))) => {
                return Err(LookupError::Negative(error, ttl));
            }
            (Err(LookupError::Failed(error)), Err(_)) | (Err(_), Err(LookupError::Failed(error))) => {
                return Err(LookupError::Failed(error));
            }
            some => some,
        };

        let before = self.known.get(host).map(Vec::as_slice).unwrap_or_default();
        let merged = merge_families(v4, v6, before);
        let shards: Vec<_> = answer::host_shard(shard, port, &merged.addresses, &self.defaults()).into_iter().collect();
        self.store_addresses(BTreeMap::from([(host.to_owned(), merged.addresses)]));

        let problems = merged.failure.into_iter().collect();
        Ok(Round { found: shards.len(), shards, ttl: merged.ttl, negative: false, problems })
    }

    /// Sends the shard list of a response to the registry, and tracks the shards that are missing from it.
    async fn publish(&mut self, shards: Vec<ShardSpec>, reporter: &Reporter) -> bool {
        let update = self.listing.apply(shards, self.source.hold_down.is_zero());

        for shard in &update.newly_missing {
            tracing::info!(source = %reporter.source, %shard, "shard missing from DNS response, awaiting confirmation");
        }
        for shard in &update.dropped {
            tracing::warn!(
                source = %reporter.source, %shard, hold_down = ?self.source.hold_down,
                "shard confirmed missing from DNS, removing after hold-down"
            );
        }

        if !update.newly_missing.is_empty() || !update.dropped.is_empty() {
            self.missing_until = Some(Instant::now() + self.source.hold_down);
        }
        reporter.send_list(update.shards, self.source.hold_down).await
    }

    fn is_missing(&self) -> bool {
        self.missing_until.is_some_and(|until| Instant::now() < until)
    }

    /// Stores the resolved addresses. Targets that are missing from this response keep theirs, because the response may
    /// be incomplete.
    fn store_addresses(&mut self, addresses: BTreeMap<String, Vec<IpAddr>>) {
        if self.known.len() > 2 * answer::MAX_RECORDS {
            self.known.clear();
        }
        self.known.extend(addresses);
    }

    fn defaults(&self) -> Defaults {
        let DnsSource { weight, agent_port, labels, .. } = &self.source;
        Defaults { weight: *weight, agent_port: *agent_port, labels: labels.clone() }
    }
}
