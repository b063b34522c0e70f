//! Converts DNS records to [`ShardSpec`]s, without I/O.
//!
//! - Every SRV target is one shard, named after the target without the queried domain: `web-0` for `web-0.web.ns.svc…`
//!   under `_http._tcp.web.ns.svc…`. A target in another domain keeps its full name. Names are therefore unique and
//!   independent of the other targets. A label that resembles an address (`10-0-0-1`) is an ordinary name.
//! - A target with several ports is one shard for each port, named like `node_8001`, because those are different servers.
//! - Targets with the lowest priority number are `ready`, and all others are `draining`: they keep their rooms but get
//!   no new ones. Raising a shard's priority number in DNS therefore drains it.
//! - A weight above 0 becomes the shard's weight, capped at 256; 0 selects the configured weight.
//! - All output is sorted, so record rotation by the server has no effect.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
};

use router_core::{
    agent_check::MAX_WEIGHT,
    shard::{Labels, ShardName, ShardSpec, ShardState},
    shard_set::ShardSet,
};

use super::super::DiscoveryError;

/// Maximum number of records used from one response, and therefore of shards per source.
pub(super) const MAX_RECORDS: usize = 1_024;
/// Maximum number of addresses per shard.
pub(super) const MAX_ADDRESSES: usize = proxy_config::MAX_SHARD_ADDRESSES;

/// The relevant fields of an SRV record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Srv {
    pub(super) priority: u16,
    /// Lower case, without the final dot; empty for the root, which means "no such service" (RFC 2782).
    pub(super) target: String,
    pub(super) port: u16,
    pub(super) weight: u16,
}

/// Settings that apply to all shards of a source.
#[derive(Clone, Debug)]
pub(super) struct Defaults {
    pub(super) weight: u16,
    pub(super) agent_port: Option<u16>,
    pub(super) labels: Labels,
}

/// Sorts the records, removes duplicates and those without a target, and keeps the first [`MAX_RECORDS`].
///
/// Sorting first ensures that truncation keeps the same records for every response.
pub(super) fn bounded(mut records: Vec<Srv>, problems: &mut Vec<DiscoveryError>) -> Vec<Srv> {
    records.retain(|record| !record.target.is_empty());
    records.sort_unstable();
    records.dedup();

    if records.len() > MAX_RECORDS {
        problems.push(DiscoveryError::TooMany { found: records.len(), taken: MAX_RECORDS });
        records.truncate(MAX_RECORDS);
    }
    records
}

/// Builds the shards of an SRV response. `service` is the queried name in canonical form, `records` is the output of
/// [`bounded`], and `addresses` is keyed by target.
///
/// A target without an address or with an invalid name is skipped and reported in `problems`.
pub(super) fn srv_shards(
    service: &str,
    records: &[Srv],
    addresses: &BTreeMap<String, Vec<IpAddr>>,
    defaults: &Defaults,
    problems: &mut Vec<DiscoveryError>,
) -> Vec<ShardSpec> {
    let mut by_target: BTreeMap<&str, BTreeMap<u16, Vec<&Srv>>> = BTreeMap::new();
    for record in records {
        by_target.entry(&record.target).or_default().entry(record.port).or_default().push(record);
    }

    let domain = domain(service);
    let preferred = records.iter().map(|record| record.priority).min();
    let mut shards = Vec::with_capacity(by_target.len());
    let servers =
        by_target.iter().flat_map(|(target, ports)| ports.iter().map(move |port| (*target, ports.len(), port)));
    for (target, port_count, (port, records)) in servers {
        let name = relative_name(domain, target);
        let name = match ShardName::new(&if port_count == 1 { name.to_owned() } else { format!("{name}_{port}") }) {
            Ok(name) => name,
            Err(why) => {
                problems.push(DiscoveryError::Name { target: target.to_owned(), why: why.to_string() });
                continue;
            }
        };

        // For a target that is listed with several priorities, only the lowest number counts.
        let best = records.iter().map(|record| record.priority).min();
        let best: Vec<_> = records.iter().filter(|record| Some(record.priority) == best).collect();
        let ips = addresses.get(target).map(Vec::as_slice).unwrap_or_default();
        let sockets = normalize_addresses(ips.iter().map(|&ip| SocketAddr::new(ip, *port)).collect());
        if sockets.is_empty() {
            problems.push(DiscoveryError::NoAddress { target: target.to_owned() });
            continue;
        }

        let weight = best.iter().map(|record| record.weight).max().filter(|&weight| weight > 0);
        let is_preferred = best.first().map(|record| record.priority) == preferred;
        shards.push(ShardSpec {
            name,
            addresses: sockets,
            weight: weight.unwrap_or(defaults.weight).min(MAX_WEIGHT),
            state: if is_preferred { ShardState::Ready } else { ShardState::Draining },
            agent_port: defaults.agent_port,
            labels: defaults.labels.clone(),
        });
    }
    shards
}

/// Keeps the name of a shard whose target has lost its other ports, if `source` has listed that name or pins refer to it.
/// The target's own name could otherwise pass from one port to the next, and split its rooms.
pub(super) fn keep_port_suffixes(shards: &mut [ShardSpec], known: &ShardSet, source: &str) {
    for shard in shards {
        let Some(address) = shard.addresses.first() else { continue };
        let earlier = known.by_name(&format!("{}_{}", shard.name, address.port()));

        if let Some(earlier) = earlier.filter(|it| *it.source == *source || it.addresses.is_empty()) {
            shard.name = earlier.name.clone();
        }
    }
}

/// Builds the shard for an A/AAAA lookup. Returns `None` if there is no address.
pub(super) fn host_shard(shard: &ShardName, port: u16, ips: &[IpAddr], defaults: &Defaults) -> Option<ShardSpec> {
    let addresses = normalize_addresses(ips.iter().map(|&ip| SocketAddr::new(ip, port)).collect());
    (!addresses.is_empty()).then(|| ShardSpec {
        name: shard.clone(),
        addresses,
        weight: defaults.weight.min(MAX_WEIGHT),
        state: ShardState::Ready,
        agent_port: defaults.agent_port,
        labels: defaults.labels.clone(),
    })
}

/// Sorts the addresses (IPv4 before IPv6), removes duplicates and keeps at most [`MAX_ADDRESSES`].
pub(super) fn normalize_addresses(mut sockets: Vec<SocketAddr>) -> Vec<SocketAddr> {
    sockets.sort_unstable();
    sockets.dedup();
    sockets.truncate(MAX_ADDRESSES);
    sockets
}

/// Returns the domain of a service: `web.test` for `_http._tcp.web.test`.
fn domain(service: &str) -> &str {
    let mut domain = service;
    while let Some((_, rest)) = domain.split_once('.').filter(|(label, _)| label.starts_with('_')) {
        domain = rest;
    }
    domain
}

/// Returns the target without the domain suffix, or the whole target if it is in another domain.
fn relative_name<'a>(domain: &str, target: &'a str) -> &'a str {
    let own = target.strip_suffix(domain).and_then(|rest| rest.strip_suffix('.'));
    own.filter(|own| !own.is_empty()).unwrap_or(target)
}

#[cfg(test)]
mod tests;
