//! Queries DNS servers in order, using hickory-resolver.
//!
//! Each server has its own resolver, because hickory gives up on a group of servers at the first SERVFAIL, and one
//! broken server must not fail the whole lookup. There is no cache, because the refresh schedule already honours the
//! TTL. Queries use UDP with EDNS, and TCP if a response is truncated; hickory limits a message to 64 KiB.

use std::{
    net::{IpAddr, SocketAddr},
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use futures_util::{StreamExt, stream::FuturesUnordered};
use hickory_resolver::{
    TokioResolver,
    config::{ConnectionConfig, NameServerConfig, ResolveHosts, ResolverConfig, ResolverOpts},
    lookup::Lookup,
    net::{DnsError, NetError, NoRecords, runtime::TokioRuntimeProvider},
    proto::{
        op::ResponseCode,
        rr::{Name, RData, Record, RecordType},
    },
    system_conf,
};
use tokio::time::timeout;

use super::{super::DiscoveryError, answer::Srv};

/// Timeout for one query to one server, including retransmissions.
const SERVER_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for a single attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
/// Time after which the last server is queried if no earlier server has responded. The queries are spread over this
/// time, so they overlap if there are many servers.
const LAST_SERVER_DELAY: Duration = Duration::from_secs(9);
/// Advertised EDNS payload size, which avoids fragmentation on all common links (DNS flag day 2020).
const UDP_PAYLOAD: u16 = 1_232;

/// A response with records.
#[derive(Debug)]
pub(super) struct Found<T> {
    pub(super) records: Vec<T>,
    /// The shortest TTL of the records used.
    pub(super) ttl: Duration,
}

/// Reason why a lookup returned no records.
#[derive(Debug)]
pub(super) enum LookupError {
    /// A negative response (NXDOMAIN or no records), with its negative TTL if it has one.
    Negative(DiscoveryError, Option<Duration>),
    /// No server returned a usable response.
    Failed(DiscoveryError),
}

/// An SRV response. Addresses in the additional section are ignored, because a server includes only as many as fit.
#[derive(Debug)]
pub(super) struct SrvAnswer {
    /// The name that matched after applying the search list, in canonical form.
    pub(super) service: String,
    /// The SRV records.
    pub(super) srv: Found<Srv>,
}

/// The DNS servers of one source.
pub(super) struct Servers {
    resolvers: Vec<TokioResolver>,
    /// Time without a response after which the next server is queried too.
    stagger: Duration,
    /// Index of the server that responded last. It is queried first, so that a dead server causes only one timeout.
    preferred: AtomicUsize,
    search: Vec<Name>,
    ndots: usize,
    /// The error that prevented the resolvers from being created. If it is set, every lookup fails with it.
    setup_error: Option<DiscoveryError>,
}

impl Servers {
    /// Uses the given servers. If there are none, uses the servers and search list of `/etc/resolv.conf`, and
    /// `/etc/hosts`.
    pub(super) fn new(name: &str, servers: &[SocketAddr]) -> Result<Self, DiscoveryError> {
        let setup = |why: NetError| DiscoveryError::Setup { name: name.to_owned(), why: why.to_string() };
        let (configs, search, ndots, hosts) = if servers.is_empty() {
            let (config, options) = system_conf::read_system_conf().map_err(setup)?;
            let (domain, search, servers) = config.into_parts();
            (servers, search_list(search, domain), options.ndots, ResolveHosts::Auto)
        } else {
            (servers.iter().copied().map(server_config).collect(), Vec::new(), 1, ResolveHosts::Never)
        };

        let resolvers = configs.into_iter().map(|server| resolver(server, hosts));
        let resolvers = resolvers.collect::<Result<Vec<_>, _>>().map_err(setup)?;
        if resolvers.is_empty() {
            return Err(DiscoveryError::Setup { name: name.to_owned(), why: "no DNS server is configured".into() });
        }

        let others = u32::try_from(resolvers.len() - 1).unwrap_or(u32::MAX);
        let stagger = LAST_SERVER_DELAY / others.max(1);
        Ok(Self { resolvers, stagger, preferred: AtomicUsize::new(0), search, ndots, setup_error: None })
    }

    /// Creates an empty list of servers, whose lookups fail with `error`.
    pub(super) fn unavailable(error: DiscoveryError) -> Self {
        let stagger = Duration::ZERO;
        let preferred = AtomicUsize::new(0);
        Self { resolvers: Vec::new(), stagger, preferred, search: Vec::new(), ndots: 0, setup_error: Some(error) }
    }

    pub(super) fn is_available(&self) -> bool {
        self.setup_error.is_none()
    }

    /// Resolves the SRV records of a service, applying the search list.
    pub(super) async fn srv(&self, service: &str) -> Result<SrvAnswer, LookupError> {
        let (name, lookup) = self.search(service, RecordType::SRV).await?;

        let mut ttl = Duration::MAX;
        let mut records = Vec::new();
        for record in lookup.answers() {
            if let RData::SRV(srv) = &record.data {
                ttl = ttl.min(time_to_live(record));
                let target = canonical(&srv.target);
                records.push(Srv { priority: srv.priority, target, port: srv.port, weight: srv.weight });
            }
        }

        match records.is_empty() {
            true => Err(LookupError::Negative(DiscoveryError::NoRecords { query: format!("SRV {service}") }, None)),
            false => Ok(SrvAnswer { service: canonical(&name), srv: Found { records, ttl } }),
        }
    }

    /// Resolves the A or AAAA records of exactly this name, without the search list.
    pub(super) async fn addresses(&self, name: &Name, record: RecordType) -> Result<Found<IpAddr>, LookupError> {
        let lookup = self.query_servers(name, record).await?;

        let mut ttl = Duration::MAX;
        let mut records = Vec::new();
        // This includes addresses reached through a CNAME, regardless of their owner name.
        for answer in lookup.answers() {
            ttl = ttl.min(time_to_live(answer));
            records.extend(answer.data.ip_addr());
        }

        match records.is_empty() {
            true => Err(LookupError::Negative(DiscoveryError::NoRecords { query: format!("{record} {name}") }, None)),
            false => Ok(Found { records, ttl }),
        }
    }

    /// Expands a name with the search list, and returns the candidates in query order.
    pub(super) fn names(&self, name: &str) -> Result<Vec<Name>, DiscoveryError> {
        if let Some(error) = &self.setup_error {
            return Err(error.clone());
        }
        candidates(name, &self.search, self.ndots).map_err(|why| DiscoveryError::Setup { name: name.to_owned(), why })
    }

    /// Returns the first candidate name that has records of this type, with the records. A failure ends the search,
    /// because otherwise a flaky server could make discovery switch to another name's records.
    async fn search(&self, name: &str, record: RecordType) -> Result<(Name, Lookup), LookupError> {
        let mut negative = None;
        for candidate in self.names(name).map_err(LookupError::Failed)? {
            // A name with a search suffix would look like a typing error, so the error has the name as configured.
            let has_suffix = candidate.iter().count() > name.trim_end_matches('.').split('.').count();

            match self.query_servers(&candidate, record).await {
                Ok(lookup) => return Ok((candidate, lookup)),
                Err(LookupError::Negative(..)) if has_suffix => {}
                Err(error @ LookupError::Negative(..)) => negative = Some(error),
                Err(failed) => return Err(failed),
            }
        }

        let query = format!("{record} {name}");
        Err(negative.unwrap_or(LookupError::Negative(DiscoveryError::NoRecords { query }, None)))
    }

    /// Queries the servers in order until one returns records or a negative response. The next server is queried after
    /// a failure or after `stagger`, and each has the full [`SERVER_TIMEOUT`] to respond.
    async fn query_servers(&self, name: &Name, record: RecordType) -> Result<Lookup, LookupError> {
        let count = self.resolvers.len();
        let first = self.preferred.load(Ordering::Relaxed);
        let mut queries = (0..count).map(|i| (first + i) % count).map(|index| async move {
            // hickory's own timeout applies per transport and attempt, so add an overall one.
            let result = timeout(SERVER_TIMEOUT, self.resolvers[index].lookup(name.clone(), record)).await;
            (index, result.unwrap_or(Err(NetError::Timeout)))
        });

        let mut pending = FuturesUnordered::new();
        let mut failure = None;
        loop {
            pending.extend(queries.next());
            let Ok(finished) = timeout(self.stagger, pending.next()).await else { continue };
            let Some((index, result)) = finished else { break };
            match result.map_err(|error| classify_error(name, record, error)) {
                Err(LookupError::Failed(error)) => failure = Some(error),
                outcome => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return outcome;
                }
            }
        }

        let query = format!("{record} {name}");
        Err(LookupError::Failed(failure.unwrap_or(DiscoveryError::Timeout { query })))
    }
}

/// Returns the search list. The local domain is only used if resolv.conf(5) has no search domains.
fn search_list(search: Vec<Name>, local_domain: Option<Name>) -> Vec<Name> {
    if search.is_empty() { local_domain.into_iter().collect() } else { search }
}

fn server_config(address: SocketAddr) -> NameServerConfig {
    let mut connections = vec![ConnectionConfig::udp(), ConnectionConfig::tcp()];
    for connection in &mut connections {
        connection.port = address.port();
    }
    NameServerConfig::new(address.ip(), true, connections)
}

fn resolver(mut server: NameServerConfig, hosts: ResolveHosts) -> Result<TokioResolver, NetError> {
    // Each resolver has only one server, so there is no other server to retry a negative response with.
    server.trust_negative_responses = true;
    let config = ResolverConfig::from_name_servers(vec![server]);
    let mut builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());

    let options: &mut ResolverOpts = builder.options_mut();
    options.cache_size = 0;
    // Retransmit a lost datagram well within `SERVER_TIMEOUT`.
    options.timeout = ATTEMPT_TIMEOUT;
    options.attempts = 2;
    options.edns0 = true;
    options.edns_payload_len = UDP_PAYLOAD;
    options.use_hosts_file = hosts;

    builder.build()
}

/// Returns the names to query for `name`, in the order of resolv.conf(5). A trailing dot disables the search list. The
/// unmodified name comes first if it has at least `ndots` dots, and last otherwise.
fn candidates(name: &str, search: &[Name], ndots: usize) -> Result<Vec<Name>, String> {
    let mut absolute = Name::from_str_relaxed(name).map_err(|why| why.to_string())?;
    let complete = absolute.is_fqdn();
    absolute.set_fqdn(true);
    if complete || search.is_empty() {
        return Ok(vec![absolute]);
    }

    let mut relative = absolute.clone();
    relative.set_fqdn(false);
    // Skip suffixes that make the name too long.
    let mut names: Vec<Name> = search.iter().filter_map(|suffix| relative.clone().append_domain(suffix).ok()).collect();
    for name in &mut names {
        name.set_fqdn(true);
    }

    let dots = name.matches('.').count();
    let position = if dots >= ndots { 0 } else { names.len() };
    names.insert(position, absolute);
    Ok(names)
}

fn classify_error(name: &Name, record: RecordType, error: NetError) -> LookupError {
    let query = format!("{record} {name}");
    match error {
        NetError::Dns(DnsError::NoRecordsFound(NoRecords { response_code, negative_ttl, .. })) => {
            let error = match response_code {
                ResponseCode::NXDomain => DiscoveryError::NoSuchName { query },
                _ => DiscoveryError::NoRecords { query },
            };
            LookupError::Negative(error, negative_ttl.map(|secs| Duration::from_secs(secs.into())))
        }
        NetError::Dns(DnsError::ResponseCode(code)) => {
            LookupError::Failed(DiscoveryError::Response { query, code: code.to_string() })
        }
        NetError::Timeout => LookupError::Failed(DiscoveryError::Timeout { query }),
        other => LookupError::Failed(DiscoveryError::Transport { query, why: other.to_string() }),
    }
}

fn time_to_live(record: &Record) -> Duration {
    Duration::from_secs(record.ttl.into())
}

fn canonical(name: &Name) -> String {
    if name.is_root() { String::new() } else { super::super::canonical(&name.to_ascii()) }
}

#[cfg(test)]
mod tests;
