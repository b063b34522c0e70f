//! Warnings about settings that are valid but probably unintended.

use std::{collections::HashMap, net::SocketAddr, time::Duration};

use router_core::shard::Label;

use crate::{Config, DnsRecord, Shards, section::Section};

/// Kubernetes' default for `terminationGracePeriodSeconds`.
pub(super) const KUBERNETES_GRACE_PERIOD: Duration = Duration::from_secs(30);
/// Maximum time for which Jitsi's Prosody holds a BOSH request (`bosh_max_wait`).
pub(super) const MAX_BOSH_WAIT: Duration = Duration::from_secs(60);

/// Warns about inconsistent shard and health check settings. Avoids warnings that only result from other errors.
pub(super) fn shards(root: &Section<'_>, config: &Config) {
    let Shards { fixed, kubernetes, .. } = &config.shards;
    let (_, dns) = config.shards.split_dns();
    let has_only_static = !fixed.is_empty() && dns.is_empty() && kubernetes.is_empty();
    if has_only_static && fixed.iter().all(|shard| shard.weight == 0) {
        root.warn("shards", "no shard accepts new rooms, because every weight is 0");
    }

    let mut owners: HashMap<SocketAddr, &str> = HashMap::new();
    for shard in fixed {
        for address in &shard.addresses {
            if let Some(other) =
                owners.insert(*address, shard.name.as_str()).filter(|name| *name != shard.name.as_str())
            {
                root.warn("shards", format!("{other} and {} have the same address, {address}", shard.name));
            }
        }
    }

    let on_https_port = fixed.iter().filter(|shard| shard.addresses.iter().any(|address| address.port() == 443));
    let named_on_https_port = config.shards.dns.iter().filter_map(|source| match &source.record {
        DnsRecord::Host { shard, port: 443, .. } => Some(shard),
        _ => None,
    });
    if config.shards.tls.is_none()
        && let Some(shard) = on_https_port.map(|shard| &shard.name).chain(named_on_https_port).next()
    {
        root.warn("shards", format!("{shard} is on port 443, but the proxy would send it plain HTTP; set shards.tls"));
    }

    let agents = config.shards.has_agents();
    let probes = &config.probes;
    if agents && probes.agent.is_none() {
        root.warn("probes", "agent is off, so the shards' agent_port is not used");
    }
    let has_static_or_dns = !fixed.is_empty() || !dns.is_empty();
    if !agents && probes.agent.is_some() && has_static_or_dns {
        root.warn("probes", "agent is on, but no shard has an agent_port");
    }
    if probes.tcp.is_none() && probes.http.is_none() {
        root.warn("probes", "tcp and http are off, so a failed shard keeps its rooms and receives new ones");
    }

    if dns.iter().any(|dns| dns.hold_down.is_zero()) {
        let named = |record: &DnsRecord| match record {
            DnsRecord::Srv { service } => service.clone(),
            DnsRecord::Host { host, .. } => host.clone(),
        };
        let which = dns.iter().find(|dns| dns.hold_down.is_zero()).map(|dns| named(&dns.record)).unwrap_or_default();
        root.warn("shards", format!("{which}: without hold_down, one incomplete DNS response removes shards"));
    }
}

/// Warns about preferred releases and regions that no shard can have. The check is skipped with Kubernetes discovery,
/// because releases and regions then come from Service labels at runtime.
pub(super) fn labels(root: &Section<'_>, config: &Config) {
    let Shards { fixed, dns, kubernetes, .. } = &config.shards;
    if !kubernetes.is_empty() || (fixed.is_empty() && dns.is_empty()) {
        return;
    }

    let given = || fixed.iter().map(|shard| &shard.labels).chain(dns.iter().map(|source| &source.labels));
    let prefer = &config.rooms.prefer;
    let mut releases: Vec<&Label> = prefer.release.iter().chain(prefer.tenants.values()).collect();
    releases.sort();
    releases.dedup();
    releases.retain(|release| !given().any(|labels| labels.release.as_ref() == Some(*release)));

    for release in releases {
        root.warn("rooms", format!("prefer: no shard has the release {release}"));
    }

    if let Some(region) = &prefer.region
        && !given().any(|labels| labels.region.as_ref() == Some(region))
    {
        root.warn("rooms", format!("prefer: no shard is in the region {region}"));
    }
}
