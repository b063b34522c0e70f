//! Reader for the `shards` section.

mod fields;
pub(super) mod kubernetes;

use std::{collections::HashMap, net::SocketAddr, time::Duration};

use router_core::shard::{Labels, ShardName, ShardSpec, ShardState};

use self::fields::{labels, port, weight};
use crate::{
    DnsRecord, DnsSource, MAX_SHARD_ADDRESSES, Peer, ProxyVersion, ShardTls, Shards, defaults, loops_back_to,
    section::{Field, Section, Switch},
    shard_tls::ClientTls,
    static_hosts::host_source,
    units::{DAY, HOUR, MILLISECOND, format_duration},
};

/// Maximum number of static shards. Larger installations should use DNS discovery.
pub(super) const MAX_STATIC: usize = 4096;
/// Maximum number of DNS sources.
pub(super) const MAX_DNS: usize = 256;
/// Maximum number of Kubernetes sources.
pub(super) const MAX_KUBERNETES: usize = 64;
/// Maximum number of DNS servers per source.
const MAX_SERVERS: usize = 64;
/// Maximum number of ALPN protocols.
const MAX_PROTOCOLS: usize = 8;

/// Shard names read so far, each with the path of the item that defined it.
type Names = HashMap<ShardName, String>;

/// Reads the section. `own` contains the proxy's own listen addresses.
pub(super) fn read(root: &mut Section<'_>, own: &[SocketAddr]) -> Shards {
    let mut s = root.section("shards");
    let mut names = Names::new();
    let fixed = s.sections("static", MAX_STATIC);
    let dns = s.sections("dns", MAX_DNS);
    let kubernetes = s.sections("kubernetes", MAX_KUBERNETES);
    let has_no_source = fixed.is_empty() && dns.is_empty() && kubernetes.is_empty();
    if has_no_source && s.all_valid(&["static", "dns", "kubernetes"]) {
        root.error("shards", "no source of shards: set shards.static, shards.dns or shards.kubernetes");
    }

    let (fixed, hosts): (Vec<_>, Vec<_>) =
        fixed.into_iter().filter_map(|item| fixed_shard(item, &mut names, own)).unzip();
    let mut lookups = HashMap::new();
    let dns = dns.into_iter().filter_map(|item| dns_source(item, &mut names, &mut lookups));
    let dns = dns.chain(hosts.into_iter().flatten()).collect();

    let mut watched = HashMap::new();
    let kubernetes = kubernetes.into_iter().filter_map(|item| kubernetes::source(item, &mut watched)).collect();
    Shards { fixed, dns, kubernetes, tls: tls(&mut s), send_proxy: send_proxy(&mut s) }
}

/// Reads the field `send_proxy` of `shards` or of a route.
pub(super) fn send_proxy(s: &mut Section<'_>) -> Option<ProxyVersion> {
    let versions = [("v1", Some(ProxyVersion::V1)), ("v2", Some(ProxyVersion::V2)), ("off", None)];
    s.read("send_proxy", None, |field| match field.text()? {
        "1" => Ok(Some(ProxyVersion::V1)),
        "2" => Ok(Some(ProxyVersion::V2)),
        _ if field.is_off() => Ok(None),
        _ => field.choice(&versions),
    })
}

/// Reads the section `tls` of `shards` or of a route.
pub(super) fn tls(s: &mut Section<'_>) -> Option<ShardTls> {
    let Switch::On(mut s) = s.switch("tls") else { return None };
    let settings = ShardTls {
        verify: s.read("verify", true, Field::boolean),
        ca: s.optional("ca", Field::file),
        name: s.optional("name", |field| field.text().map(str::to_owned)),
        sni: s.optional("sni", |field| field.text().map(str::to_owned)),
        alpn: s.values("alpn", MAX_PROTOCOLS, |field| match field.text_up_to(255)? {
            "h2" | "h3" => Err("is not supported, because the proxy connects with HTTP/1.1; use http/1.1".into()),
            text if text.contains(',') => Err("must be one protocol; write several as a list in brackets".into()),
            text => Ok(text.to_owned()),
        }),
    };

    let lacks_criteria = settings.verify && settings.ca.is_none() && settings.name.is_none();
    if lacks_criteria && s.all_valid(&["ca", "name"]) {
        s.error("verify", "requires ca or name; set verify: false to accept any certificate");
    } else if !settings.verify && settings.ca.is_some() {
        s.error("ca", "has no effect with verify: false");
    } else if let Err((field, error)) = ClientTls::with_trust_store(&settings, &s.context.report.trust_store) {
        s.error(field, error);
    }
    Some(settings)
}

/// Reads a static shard. Also returns a DNS source for each of its host names.
fn fixed_shard(mut s: Section<'_>, names: &mut Names, own: &[SocketAddr]) -> Option<(ShardSpec, Vec<DnsSource>)> {
    let states = [("ready", ShardState::Ready), ("draining", ShardState::Draining), ("down", ShardState::Down)];
    let name = s.require("name", Field::shard_name);
    register_name(&s, "name", name.as_ref(), names);

    let addresses = addresses(&mut s, own);
    let weight = weight(&mut s);
    let state = s.read("state", ShardState::Ready, |f| f.choice(&states));
    let agent_port = port(&mut s, "agent_port");
    let labels = labels(&mut s);

    let mut shard = ShardSpec { name: name?, addresses: Vec::new(), weight, state, agent_port, labels };
    let mut hosts = Vec::new();
    for address in addresses? {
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

/// Reads either `address: 10.0.0.1:80` or `addresses: [..]`.
fn addresses(s: &mut Section<'_>, own: &[SocketAddr]) -> Option<Vec<Peer>> {
    let read = |field: &Field<'_>| {
        let address = field.host_address()?;
        match own.iter().find(|own| matches!(address, Peer::Address(address) if loops_back_to(address, **own))) {
            Some(listen) => Err(format!("{address} is this proxy itself, which listens on {listen}")),
            None => Ok(address),
        }
    };

    let has_address = s.field("address").is_some();
    let many = s.list("addresses", MAX_SHARD_ADDRESSES, read);
    let single = has_address.then(|| s.require("address", read)).flatten();
    let Some(many) = many else {
        if !has_address {
            s.error("address", "is missing");
        }
        return Some(vec![single?]);
    };

    if has_address {
        s.error("address", "cannot be combined with addresses");
    }
    if many.is_empty() && s.all_valid(&["addresses"]) {
        s.error("addresses", "must name at least one address");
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
    let source = dns_lookup(&mut s, record, defaults::HOLD_DOWN);
    let weight = weight(&mut s);
    let agent_port = port(&mut s, "agent_port");
    let labels = labels(&mut s);
    Some(DnsSource { weight, agent_port, labels, ..source? })
}

/// Reads the fields that determine where and how often a DNS record is looked up. The argument `hold_down` is the
/// default for the field of the same name.
pub(super) fn dns_lookup(s: &mut Section<'_>, record: Option<DnsRecord>, hold_down: Duration) -> Option<DnsSource> {
    let servers = s.values("servers", MAX_SERVERS, Field::dns_server);
    let hold_down = s.duration("hold_down", hold_down, Duration::ZERO, DAY);

    let min_refresh = s.duration("min_refresh", defaults::MIN_REFRESH, 100 * MILLISECOND, HOUR);
    let longest = defaults::MAX_REFRESH.max(min_refresh);
    let max_refresh = s.duration("max_refresh", longest, 100 * MILLISECOND, DAY);
    if max_refresh < min_refresh && s.all_valid(&["min_refresh", "max_refresh"]) {
        s.error("max_refresh", format!("must not be shorter than min_refresh, {}", format_duration(min_refresh)));
    }

    Some(DnsSource {
        record: record?,
        servers,
        hold_down,
        min_refresh,
        max_refresh,
        weight: defaults::WEIGHT,
        agent_port: None,
        labels: Labels::default(),
    })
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

            let service = s.require("srv", Field::dns_name)?;
            let plain = service.trim_end_matches('.').to_lowercase();
            if let Some(first) = lookups.insert(plain, s.full_path().to_owned()) {
                s.error("srv", format!("is already looked up by {first}"));
            }
            return Some(DnsRecord::Srv { service });
        }
        [false, true, ..] => {
            let host = s.require("host", Field::dns_name);
            let shard = s.require("shard", Field::shard_name);
            register_name(s, "shard", shard.as_ref(), names);
            let port = s.require("port", |field| field.number(1, u16::MAX));
            return Some(DnsRecord::Host { shard: shard?, host: host?, port: port? });
        }
    }
    None
}
