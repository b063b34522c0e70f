//! Reader for the `shards` section.

pub(crate) mod kubernetes;

use std::{collections::HashMap, time::Duration};

use router_core::shard::{Labels, ShardName, ShardSpec};

use crate::{
    DnsRecord, DnsSource, MAX_SHARD_ADDRESSES, Peer, ProxyVersion, ShardTls, Shards,
    section::{Field, Section, Switch},
    shard_tls::ClientTls,
    shards::{HostRecord, SourceLabels, SrvRecord, StaticShard},
    static_hosts::host_source,
    units::format_duration,
};

/// Maximum number of static shards. Larger installations should use DNS discovery.
pub(super) const MAX_STATIC: usize = 4096;
/// Maximum number of DNS sources.
pub(crate) const MAX_DNS: usize = 256;
/// Maximum number of Kubernetes sources.
pub(crate) const MAX_KUBERNETES: usize = 64;
pub(crate) const PROXY_VERSIONS: [(&str, Option<ProxyVersion>); 3] =
    [("v1", Some(ProxyVersion::V1)), ("v2", Some(ProxyVersion::V2)), ("off", None)];

/// Shard names read so far, each with the path of the item that defined it.
type Names = HashMap<ShardName, String>;

pub(super) fn read(root: &mut Section<'_>) -> Shards {
    let mut s = root.section("shards");
    let mut names = Names::new();
    let fixed = s.sections("static", MAX_STATIC);
    let dns = s.sections("dns", MAX_DNS);
    let kubernetes = s.sections("kubernetes", MAX_KUBERNETES);
    let has_no_source = fixed.is_empty() && dns.is_empty() && kubernetes.is_empty();
    if has_no_source && s.all_valid(&["static", "dns", "kubernetes"]) {
        root.error("shards", "no source of shards: set shards.static, shards.dns or shards.kubernetes");
    }

    let (fixed, hosts): (Vec<_>, Vec<_>) = fixed.into_iter().filter_map(|item| fixed_shard(item, &mut names)).unzip();
    let mut lookups = HashMap::new();
    let dns = dns.into_iter().filter_map(|item| dns_source(item, &mut names, &mut lookups));
    let dns = dns.chain(hosts.into_iter().flatten()).collect();

    let mut watched = HashMap::new();
    let kubernetes = kubernetes.into_iter().filter_map(|item| kubernetes::source(item, &mut watched)).collect();
    Shards { fixed, dns, kubernetes, ..Shards::read_fields(&mut s) }
}

pub(crate) fn proxy_version(field: &Field<'_>) -> Result<Option<ProxyVersion>, String> {
    match field.text()? {
        "1" => Ok(Some(ProxyVersion::V1)),
        "2" => Ok(Some(ProxyVersion::V2)),
        _ if field.is_off() => Ok(None),
        _ => field.choice(&PROXY_VERSIONS),
    }
}

pub(crate) fn alpn_protocol(field: &Field<'_>) -> Result<String, String> {
    match field.text_up_to(255)? {
        "h2" | "h3" => Err("is not supported, because the proxy connects with HTTP/1.1; use http/1.1".into()),
        text if text.contains(',') => Err("must be one protocol; write several as a list in brackets".into()),
        text => Ok(text.to_owned()),
    }
}

pub(crate) fn labels(s: &mut Section<'_>) -> Labels {
    let SourceLabels { release, region } = SourceLabels::read_fields(s);
    Labels { release, region, ..Labels::default() }
}

/// Reads the section `tls` of `shards` or of a route.
pub(crate) fn tls(s: &mut Section<'_>, name: &'static str) -> Option<ShardTls> {
    let Switch::On(mut s) = s.switch(name) else { return None };
    let settings = ShardTls::read_fields(&mut s);

    let lacks_criteria = settings.verify && settings.ca.is_none() && settings.name.is_none();
    if lacks_criteria && s.all_valid(&["ca", "name"]) {
        s.error("verify", "requires ca or name; set verify: false to accept any certificate");
    } else if !settings.verify && settings.ca.is_some() {
        s.error("ca", "has no effect with verify: false");
    } else if let Err(error) = ClientTls::with_trust_store(&settings, &s.context.report.trust_store) {
        s.error(error.field(), error.to_string());
    }
    Some(settings)
}

/// Reads a static shard. Also returns a DNS source for each of its host names.
fn fixed_shard(mut s: Section<'_>, names: &mut Names) -> Option<(ShardSpec, Vec<DnsSource>)> {
    let StaticShard { name, address, addresses, weight, state, release, region, agent_port } =
        StaticShard::read_fields(&mut s);
    register_name(&s, "name", name.as_ref(), names);

    match (s.has("address"), s.has("addresses")) {
        (false, false) => s.error("address", "is missing"),
        (true, true) => s.error("address", "cannot be combined with addresses"),
        _ => {}
    }

    let labels = Labels { release, region, ..Labels::default() };
    let mut shard = ShardSpec { name: name?, addresses: Vec::new(), weight, state, agent_port, labels };
    let mut hosts = Vec::new();
    for address in addresses.or(address.map(|address| vec![address]))? {
        match address {
            Peer::Address(address) => shard.addresses.push(address),
            Peer::Name { host, port } => hosts.push(host_source(&shard, host, port)),
        }
    }
    Some((shard, hosts))
}

fn register_name(s: &Section<'_>, field: &str, name: Option<&ShardName>, names: &mut Names) {
    let Some(name) = name else { return };
    match names.get(name) {
        Some(first) => s.error(field, format!("\"{name}\" is already the name of {first}")),
        None => {
            names.insert(name.clone(), s.full_path().to_owned());
        }
    }
}

pub(crate) fn addresses(s: &mut Section<'_>, name: &'static str) -> Option<Vec<Peer>> {
    let many = s.list(name, MAX_SHARD_ADDRESSES, Field::server_address)?;
    if many.is_empty() && s.all_valid(&[name]) {
        s.error(name, "must name at least one address");
    }
    for (n, (field, address)) in many.iter().enumerate() {
        if many[..n].iter().any(|(_, other)| other == address) {
            field.error(format!("{address} is listed more than once"));
        }
    }

    Some(many.into_iter().map(|(_, address)| address).collect())
}

fn dns_source(mut s: Section<'_>, names: &mut Names, lookups: &mut HashMap<String, String>) -> Option<DnsSource> {
    let record = record(&mut s, names, lookups);
    let source = DnsSource::read_fields(&mut s);
    let max_refresh = checked_max_refresh(&mut s, source.min_refresh, source.max_refresh);
    Some(DnsSource { record: record?, max_refresh, ..source })
}

/// Returns `max_refresh`, which must not be below `min_refresh`. Its default is raised to that minimum.
pub(super) fn checked_max_refresh(s: &mut Section<'_>, min_refresh: Duration, max_refresh: Duration) -> Duration {
    if max_refresh < min_refresh && s.has("max_refresh") && s.all_valid(&["min_refresh", "max_refresh"]) {
        s.error("max_refresh", format!("must not be shorter than min_refresh, {}", format_duration(min_refresh)));
    }
    max_refresh.max(min_refresh)
}

/// Reads either `srv`, or `host` with `shard` and `port`.
fn record(s: &mut Section<'_>, names: &mut Names, lookups: &mut HashMap<String, String>) -> Option<DnsRecord> {
    let given = ["srv", "host", "shard", "port"].map(|name| s.field(name).is_some());
    match given {
        [true, true, ..] => s.error("host", "cannot be combined with srv"),
        [false, false, ..] => s.error("srv", "is missing; set srv, or host with shard and port"),
        [true, false, shard, port] => {
            for name in [(shard, "shard"), (port, "port")].into_iter().filter_map(|(given, name)| given.then_some(name))
            {
                s.error(name, "is only valid with host; SRV records provide shard names and ports");
            }

            let service = SrvRecord::read_fields(s).srv?;
            let plain = service.trim_end_matches('.').to_lowercase();
            if let Some(first) = lookups.insert(plain, s.full_path().to_owned()) {
                s.error("srv", format!("is already looked up by {first}"));
            }
            return Some(DnsRecord::Srv { service });
        }
        [false, true, ..] => {
            let HostRecord { host, shard, port } = HostRecord::read_fields(s);
            register_name(s, "shard", shard.as_ref(), names);
            return Some(DnsRecord::Host { shard: shard?, host: host?, port: port? });
        }
    }
    None
}
