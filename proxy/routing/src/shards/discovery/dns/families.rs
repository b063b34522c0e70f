//! Resolves a host's IPv4 and IPv6 addresses, whose lookups can fail independently.

use std::{net::IpAddr, time::Duration};

use hickory_resolver::{
    Hosts,
    lookup::Lookup,
    proto::{
        op::Query,
        rr::{Name, RecordType},
    },
};
use proxy_config::DnsSource;

use super::{
    super::DiscoveryError,
    answer,
    lookup::{Found, LookupError, Servers},
};

/// Result of the lookup for one address family.
pub(super) type Family = Result<Found<IpAddr>, LookupError>;

/// Resolves a configured host name. As in the system's resolver, `/etc/hosts` comes before the search list and works
/// without a DNS server, unless the source names its own servers.
pub(super) async fn resolve_host(source: &DnsSource, servers: &Servers, host: &str) -> (Family, Family) {
    let hosts_file = source.servers.is_empty().then(Hosts::from_system).and_then(Result::ok);

    match hosts_file.and_then(|hosts_file| lookup_in(&hosts_file, host)) {
        Some(families) => families,
        None => resolve_both_families(servers, host).await,
    }
}

/// Returns the IPv4 and IPv6 addresses of `host` in a hosts file, or `None` if it has neither.
fn lookup_in(hosts_file: &Hosts, host: &str) -> Option<(Family, Family)> {
    let mut name = Name::from_str_relaxed(host).ok()?;
    name.set_fqdn(true);
    let [v4, v6] = [RecordType::A, RecordType::AAAA].map(|kind| {
        let lookup = hosts_file.lookup_static_host(&Query::query(name.clone(), kind));
        let records = lookup.iter().flat_map(Lookup::answers).filter_map(|record| record.data.ip_addr()).collect();
        Found { records, ttl: Duration::MAX }
    });
    (!v4.records.is_empty() || !v6.records.is_empty()).then_some((Ok(v4), Ok(v6)))
}

/// Resolves A and AAAA concurrently for each name of the search list, until one name has addresses. Both results come
/// from the same name, because another name could be a different host.
pub(super) async fn resolve_both_families(servers: &Servers, host: &str) -> (Family, Family) {
    let failed = |error: DiscoveryError| (Err(LookupError::Failed(error.clone())), Err(LookupError::Failed(error)));
    let names = match servers.names(host) {
        Ok(names) => names,
        Err(error) => return failed(error),
    };

    let mut families = failed(DiscoveryError::NoRecords { query: host.to_owned() });
    for name in names {
        families = tokio::join!(servers.addresses(&name, RecordType::A), servers.addresses(&name, RecordType::AAAA));
        if !should_try_next_name(&families) {
            break;
        }
    }
    families
}

/// Returns whether to try the next name of the search list, because this name has no addresses. NXDOMAIN for one family
/// is enough even if the other lookup failed, because some servers fail every AAAA query.
fn should_try_next_name(families: &(Family, Family)) -> bool {
    let is_negative = |family: &Family| matches!(family, Err(LookupError::Negative(..)));
    let unknown = |family: &Family| matches!(family, Err(LookupError::Negative(DiscoveryError::NoSuchName { .. }, _)));

    let (v4, v6) = families;
    let both_failed = v4.is_err() && v6.is_err();
    let name_is_unknown = unknown(v4) || unknown(v6);
    let both_are_negative = is_negative(v4) && is_negative(v6);
    both_failed && (name_is_unknown || both_are_negative)
}

/// The combined result of the A and AAAA lookups.
pub(super) struct Merged {
    pub(super) addresses: Vec<IpAddr>,
    pub(super) ttl: Option<Duration>,
    /// Set if addresses are missing or stale because a lookup failed.
    pub(super) failure: Option<DiscoveryError>,
}

/// Merges the addresses of both families. A family whose lookup failed keeps its addresses from `before`.
pub(super) fn merge_families(v4: Family, v6: Family, before: &[IpAddr]) -> Merged {
    let mut merged = Merged { addresses: Vec::new(), ttl: None, failure: None };
    let mut fresh = false;

    for (family, is_v4) in [(v4, true), (v6, false)] {
        match family {
            Ok(found) => {
                fresh = true;
                merged.ttl = Some(merged.ttl.map_or(found.ttl, |ttl| ttl.min(found.ttl)));
                merged.addresses.extend(found.records);
            }
            Err(LookupError::Negative(..)) => {}
            Err(LookupError::Failed(error)) => {
                let old: Vec<_> = before.iter().copied().filter(|ip| ip.is_ipv4() == is_v4).collect();
                // Some servers fail every AAAA query. That is not an error if the A lookup succeeded and no known
                // address is affected.
                if !old.is_empty() || !fresh {
                    merged.failure = Some(error);
                }
                merged.addresses.extend(old);
            }
        }
    }

    if merged.addresses.len() > answer::MAX_ADDRESSES {
        // Sorting keeps the same addresses when a server rotates its records.
        merged.addresses.sort_unstable();
        merged.addresses.truncate(answer::MAX_ADDRESSES);
    }
    merged
}

#[cfg(test)]
mod tests;
