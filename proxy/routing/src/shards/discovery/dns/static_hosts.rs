//! Resolves the host names of a static shard. Only the addresses come from DNS; all other settings are configured.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use proxy_config::DnsSource;
use router_core::shard::ShardSpec;

use super::{
    CONCURRENT_TARGETS, DiscoveryError, Round,
    answer::normalize_addresses,
    families::{merge_families, resolve_host},
    lookup::{LookupError, Servers},
};

/// The last resolved addresses of a shard's host names. They outlive the source's task, which a reload restarts.
pub(in crate::shards::discovery) type KnownAddresses = Arc<Mutex<BTreeMap<String, Vec<IpAddr>>>>;

/// A static shard with at least one host name.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::shards::discovery) struct StaticHosts {
    /// The source of the first host name, which provides the DNS servers and the refresh schedule.
    pub(in crate::shards::discovery) source: DnsSource,
    /// The shard's settings and its configured IP addresses.
    shard: ShardSpec,
    hosts: Vec<(String, u16)>,
}

impl StaticHosts {
    /// Combines a shard with the sources of its host names. Returns `None` if there are none.
    pub(in crate::shards::discovery) fn new(shard: &ShardSpec, sources: &[&DnsSource]) -> Option<Self> {
        let hosts = sources.iter().filter_map(|source| source.host()).map(|(host, port)| (host.to_owned(), port));
        Some(Self { source: DnsSource::clone(sources.first()?), shard: shard.clone(), hosts: hosts.collect() })
    }

    /// Returns the shard with the addresses from earlier lookups, or `None` if none of its names has any.
    pub(super) fn with_known_addresses(&self, known: &KnownAddresses) -> Option<ShardSpec> {
        let known = known.lock();
        let resolved = self
            .hosts
            .iter()
            .flat_map(|(host, port)| known.get(host).into_iter().flatten().map(|ip| SocketAddr::new(*ip, *port)));
        let mut addresses: Vec<_> = resolved.collect();

        (!addresses.is_empty()).then(|| {
            addresses.extend(&self.shard.addresses);
            ShardSpec { addresses: normalize_addresses(addresses), ..self.shard.clone() }
        })
    }

    /// Resolves all host names. A name whose lookup fails keeps its addresses in `known`.
    pub(super) async fn round(&self, servers: &Servers, known: &KnownAddresses) -> Result<Round, LookupError> {
        let lookups = stream::iter(self.hosts.clone()).map(|(host, port)| async move {
            let families = resolve_host(&self.source, servers, &host).await;
            (host, port, families)
        });
        let responses: Vec<_> = lookups.buffered(CONCURRENT_TARGETS).collect().await;

        let mut known = known.lock();
        known.retain(|name, _| self.hosts.iter().any(|(host, _)| host == name));

        let mut addresses = self.shard.addresses.clone();
        let mut ttls = Vec::new();
        let mut failures = Vec::new();
        let mut unknown = Vec::new();
        for (host, port, (v4, v6)) in responses {
            let merged = merge_families(v4, v6, known.get(&host).map(Vec::as_slice).unwrap_or_default());
            addresses.extend(merged.addresses.iter().map(|ip| SocketAddr::new(*ip, port)));
            ttls.extend(merged.ttl);
            match merged.failure {
                Some(failure) => failures.push(failure),
                None if merged.addresses.is_empty() => unknown.push(DiscoveryError::NoAddress { target: host.clone() }),
                None => {}
            }
            known.insert(host, merged.addresses);
        }

        let negative = addresses.is_empty();
        if negative && let Some(failure) = failures.pop() {
            return Err(LookupError::Failed(failure));
        }

        let shard = ShardSpec { addresses: normalize_addresses(addresses), ..self.shard.clone() };
        let shards = if negative { Vec::new() } else { vec![shard] };
        let problems = [failures, unknown].concat();
        Ok(Round { found: shards.len(), shards, ttl: ttls.into_iter().min(), negative, problems })
    }
}
