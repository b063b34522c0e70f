//! Peer discovery: resolves the configured peer list to addresses.

use std::{
    collections::{BTreeSet, HashMap},
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use common::backoff::Backoff;
use futures_util::future::join_all;
use proxy_config::Peer;
use tokio::{sync::watch, time::Instant};

use super::{MeshEvent, Shared, dial::Targets};
use crate::shards::discovery::Hosts;

/// Initial delay before retrying names that have not resolved yet. It is short because a starting replica waits for
/// them.
const INITIAL_RETRY_DELAY: Duration = Duration::from_millis(200);

/// The configured peers to dial.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PeerList {
    pub(super) peers: Vec<Peer>,
    /// DNS servers that resolve the peers' names. If empty, those in `/etc/resolv.conf` are used.
    pub(super) servers: Vec<SocketAddr>,
}

/// Resolves the peer list periodically, until the sender of `peers` is dropped.
pub(super) async fn run(shared: Arc<Shared>, targets: Arc<Targets>, mut peers: watch::Receiver<PeerList>) {
    let mut servers = peers.borrow().servers.clone();
    let mut resolver =
        PeerResolver { hosts: Hosts::new(servers.clone()), known: HashMap::new(), failing: BTreeSet::new() };
    let mut reported: Option<BTreeSet<SocketAddr>> = None;
    let max_delay = shared.limits.refresh_alone;
    let mut backoff = Backoff::new(INITIAL_RETRY_DELAY, max_delay);

    loop {
        let started = Instant::now();
        let PeerList { peers: list, servers: configured } = peers.borrow_and_update().clone();
        if servers != configured {
            resolver.hosts = Hosts::new(configured.clone());
            servers = configured;
        }

        // Dial IP addresses from the configuration and cached DNS results without waiting for a lookup.
        targets.list(&resolver.addresses(&list));
        resolver.resolve(&list).await;
        let mut addresses = resolver.addresses(&list);
        let complete = resolver.is_complete(&list);

        // Retry early if a name has had no DNS response yet, or if there are neither addresses nor links. When replicas
        // are starting, their DNS records may be about to appear.
        let retries_early = !complete || (addresses.is_empty() && !list.is_empty() && shared.table.is_empty());
        let early_delay = retries_early.then(|| backoff.next_jittered(rand::random()));

        addresses.remove(&shared.me.address);
        targets.list(&addresses);
        // The set of expected replicas is unknown until every name has had a DNS response.
        if complete && reported.as_ref() != Some(&addresses) {
            let found = MeshEvent::Found(addresses.iter().copied().collect());
            if shared.events.send(found).await.is_err() {
                return;
            }
            reported = Some(addresses);
        }

        let mut changes = shared.table.changes();
        loop {
            let interval = if shared.table.is_empty() { shared.limits.refresh_alone } else { shared.limits.refresh };
            tokio::select! {
                () = tokio::time::sleep_until(started + early_delay.unwrap_or(interval)) => break,
                changed = peers.changed() => match changed {
                    Ok(()) => break,
                    Err(_) => return,
                },
                // Recompute the deadline, because a replica without links resolves the peer names more often.
                _ = changes.changed() => {}
            }
        }
    }
}

struct PeerResolver {
    hosts: Hosts,
    /// Last known addresses for each name.
    known: HashMap<String, Vec<IpAddr>>,
    /// Names whose last lookup failed, so that each failure is logged only once.
    failing: BTreeSet<String>,
}

impl PeerResolver {
    async fn resolve(&mut self, list: &[Peer]) {
        let names: BTreeSet<&str> = list
            .iter()
            .filter_map(|peer| match peer {
                Peer::Name { host, .. } => Some(host.as_str()),
                Peer::Address(_) => None,
            })
            .collect();
        self.known.retain(|name, _| names.contains(name.as_str()));

        let results = join_all(names.iter().map(|name| {
            let before = self.known.get(*name).map_or(&[][..], Vec::as_slice);
            self.hosts.addresses(name, before)
        }))
        .await;

        for (name, result) in names.into_iter().zip(results) {
            match result {
                Ok(addresses) => {
                    self.failing.remove(name);
                    self.known.insert(name.to_owned(), addresses);
                }
                // After a failed lookup, `known` keeps the name's previous addresses.
                Err(error) => {
                    if self.failing.insert(name.to_owned()) {
                        tracing::warn!(name, %error, "DNS lookup for cluster.peers failed");
                    }
                }
            }
        }
    }

    /// Returns whether every name has had a DNS response, even one saying that the name does not exist.
    fn is_complete(&self, list: &[Peer]) -> bool {
        list.iter().all(|peer| match peer {
            Peer::Name { host, .. } => self.known.contains_key(host),
            Peer::Address(_) => true,
        })
    }

    fn addresses(&self, list: &[Peer]) -> BTreeSet<SocketAddr> {
        let mut found = BTreeSet::new();
        for peer in list {
            match peer {
                Peer::Address(address) => {
                    found.insert(*address);
                }
                Peer::Name { host, port } => {
                    let addresses = self.known.get(host).map_or(&[][..], Vec::as_slice);
                    found.extend(addresses.iter().map(|ip| SocketAddr::new(*ip, *port)));
                }
            }
        }

        found
    }
}
