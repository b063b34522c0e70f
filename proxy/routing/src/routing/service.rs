//! A service other than the shards, to which a route forwards requests (`routes[].to`).
//!
//! Services have no health checks. A server that could not be reached is tried last for a while.

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use arc_swap::ArcSwap;
use http::{HeaderName, HeaderValue};
use parking_lot::Mutex;
use proxy_config::{
    Backend, Forwarding, MAX_SHARD_ADDRESSES, Peer,
    shard_tls::{ClientTls, ClientTlsError, TrustStore},
};
use tokio::{net::lookup_host, sync::watch, time::timeout};

use crate::shards::connect::Connector;

/// Time for which an unreachable address is tried only after all others.
const FAILURE_MEMORY: Duration = Duration::from_secs(10);
/// Age at which the addresses of a host name are refreshed in the background.
const REFRESH_AFTER: Duration = Duration::from_secs(10);
/// Interval between lookups of a host name that has no known address.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// Age of cached addresses from which a request waits for a new lookup, because they may belong to another host by now.
const MAX_AGE: Duration = Duration::from_secs(60);

/// The host names that services use, with their cached addresses. Services that a reload creates share these entries,
/// so they have addresses even if DNS is failing at that time.
static HOST_NAMES: Mutex<Vec<Weak<HostName>>> = Mutex::new(Vec::new());

/// The servers of one route.
#[derive(Debug)]
pub struct Service {
    /// Index of the route.
    pub route: usize,
    pub connector: Connector,
    pub forwarding: Forwarding,
    /// The route's response headers, merged with `front.response_headers`.
    pub response_headers: Vec<(HeaderName, HeaderValue)>,
    servers: Vec<Server>,
    /// Time of the last failed connection attempt for each address that has failed recently.
    failures: ArcSwap<HashMap<SocketAddr, Instant>>,
}

#[derive(Debug)]
enum Server {
    Address(SocketAddr),
    Name(Arc<HostName>),
}

/// A host name and its cached addresses.
#[derive(Debug)]
struct HostName {
    host: String,
    port: u16,
    cache: watch::Sender<Cache>,
}

#[derive(Debug, Default)]
struct Cache {
    /// Result of the last successful lookup.
    addresses: Vec<SocketAddr>,
    /// Time at which the last lookup finished.
    finished: Option<Instant>,
    has_failed: bool,
    is_running: bool,
}

/// The TLS settings of a route have become unusable since they were validated.
#[derive(Debug, thiserror::Error)]
#[error("routes[{route}].tls.{}: {cause}", .cause.field())]
pub struct RouteTlsError {
    route: usize,
    /// Not a `source`, because startup prints all sources after the message, which already contains this one.
    cause: ClientTlsError,
}

impl Service {
    /// Creates the service of the route with this index. Host names are resolved on first use.
    pub fn new(route: usize, backend: &Backend, system: &TrustStore) -> Result<Self, RouteTlsError> {
        let tls = backend.tls.as_ref().map(|tls| ClientTls::with_trust_store(tls, system)).transpose();
        let connector = Connector::default();
        connector.set(tls.map_err(|cause| RouteTlsError { route, cause })?);
        connector.set_send_proxy(backend.send_proxy);

        let server = |peer: &Peer| match peer {
            Peer::Address(address) => Server::Address(*address),
            Peer::Name { host, port } => Server::Name(HostName::shared(host, *port)),
        };
        Ok(Self {
            route,
            connector,
            forwarding: Forwarding::default(),
            response_headers: Vec::new(),
            servers: backend.servers.iter().map(server).collect(),
            failures: ArcSwap::default(),
        })
    }

    /// Returns whether a request body of this length exceeds the route's `max_body`.
    pub fn is_too_large(&self, length: u64) -> bool {
        self.forwarding.max_body.is_some_and(|max| length > max as u64)
    }

    /// Returns the next address to try. Waits at most `lookup_timeout` for each host name.
    pub async fn next_address(&self, tried: &[SocketAddr], lookup_timeout: Duration) -> Option<SocketAddr> {
        let started = Instant::now();
        if let Some(address) = self.first_untried(tried, lookup_timeout).await {
            return Some(address);
        }

        // No untried address is left. Before the request fails, wait for the lookups in progress, which may return
        // new addresses.
        for server in &self.servers {
            if let Server::Name(name) = server {
                name.wait_until(|cache| !cache.is_running, lookup_timeout.saturating_sub(started.elapsed())).await;
            }
        }
        self.first_untried(tried, Duration::ZERO).await
    }

    /// Returns the first address that is not in `tried`, preferring those without a recent failure.
    async fn first_untried(&self, tried: &[SocketAddr], lookup_timeout: Duration) -> Option<SocketAddr> {
        let mut last_resort = None;
        for server in &self.servers {
            let addresses = match server {
                Server::Address(address) => vec![*address],
                Server::Name(name) => name.addresses(lookup_timeout).await,
            };

            for address in addresses.into_iter().filter(|address| !tried.contains(address)) {
                let has_no_recent_failure =
                    self.failures.load().get(&address).is_none_or(|failed| failed.elapsed() >= FAILURE_MEMORY);
                if has_no_recent_failure {
                    return Some(address);
                }
                last_resort.get_or_insert(address);
            }
        }
        last_resort
    }

    /// Records that a connection attempt has failed.
    pub fn record_failure(&self, address: SocketAddr) {
        self.failures.rcu(|failures| {
            let mut failures = HashMap::clone(failures);
            failures.retain(|_, failed| failed.elapsed() < FAILURE_MEMORY);
            failures.insert(address, Instant::now());
            failures
        });
    }
}

impl HostName {
    /// Returns the entry that all services with this host name and port share.
    fn shared(host: &str, port: u16) -> Arc<Self> {
        let mut names = HOST_NAMES.lock();
        names.retain(|name| name.strong_count() > 0);
        if let Some(name) = names.iter().filter_map(Weak::upgrade).find(|name| name.host == host && name.port == port) {
            return name;
        }

        let name = Arc::new(Self { host: host.to_owned(), port, cache: watch::Sender::default() });
        names.push(Arc::downgrade(&name));
        name
    }

    /// Returns the cached addresses, and starts a lookup if one is due. Concurrent requests share one lookup.
    async fn addresses(self: &Arc<Self>, lookup_timeout: Duration) -> Vec<SocketAddr> {
        let is_due = self.cache.send_if_modified(|cache| {
            let interval = if cache.addresses.is_empty() { RETRY_AFTER } else { REFRESH_AFTER };
            let is_due = !cache.is_running && cache.finished.is_none_or(|finished| finished.elapsed() >= interval);
            cache.is_running |= is_due;
            is_due
        });
        if is_due {
            tokio::spawn(Arc::clone(self).resolve());
        }

        let is_recent = |cache: &Cache| cache.finished.is_some_and(|finished| finished.elapsed() < MAX_AGE);
        // If the lookup does not finish in time, the old addresses are returned, because they are better than none.
        self.wait_until(is_recent, lookup_timeout).await;
        self.cache.borrow().addresses.clone()
    }

    async fn wait_until(&self, condition: impl FnMut(&Cache) -> bool, time_limit: Duration) {
        let mut updates = self.cache.subscribe();
        drop(timeout(time_limit, updates.wait_for(condition)).await);
    }

    /// Resolves the name with the system's resolver, which tokio runs on its blocking pool.
    async fn resolve(self: Arc<Self>) {
        let result = lookup_host((self.host.as_str(), self.port)).await;
        self.cache.send_modify(|cache| {
            let had_failed = std::mem::replace(&mut cache.has_failed, result.is_err());
            match result {
                Ok(addresses) => cache.addresses = addresses.take(MAX_SHARD_ADDRESSES).collect(),
                Err(error) if !had_failed => {
                    tracing::warn!(host = self.host, "cannot resolve a server's host name: {error}");
                }
                Err(_) => {}
            }

            cache.finished = Some(Instant::now());
            cache.is_running = false;
        });
    }
}
