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
        let lists_itself = addresses.contains(&shared.me.address) || targets.has_dialled_itself();
        let problem = resolver.problem(&list, lists_itself);
        let complete = problem.is_none();
        *shared.lookup_problem.lock() = problem;

        // When replicas are starting, their DNS records may be about to appear.
        let early_delay = (!complete).then(|| backoff.next_jittered(rand::random()));

        addresses.remove(&shared.me.address);
        targets.list(&addresses);
        if complete && reported.as_ref() != Some(&addresses) {
            let found = MeshEvent::Found(addresses.iter().copied().collect());
            if shared.events.send(found).await.is_err() {
                return;
            }
            reported = Some(addresses);
        }

        let mut changes = shared.table.changes();
        loop {
            // An address that fails may be that of a replaced pod, which the next lookup no longer returns.
            let may_be_outdated = shared.table.is_empty() || !targets.failures().is_empty();
            let interval = if may_be_outdated { shared.limits.refresh_alone } else { shared.limits.refresh };
            tokio::select! {
                () = tokio::time::sleep_until(started + early_delay.unwrap_or(interval)) => break,
                changed = peers.changed() => match changed {
                    Ok(()) => break,
                    Err(_) => return,
                },
                // These two recompute the deadline.
                _ = changes.changed() => {}
                () = tokio::time::sleep(shared.limits.refresh_alone) => {}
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

    /// Returns why the addresses may lack a running replica, if they may.
    ///
    /// A name without addresses can be a stopped container, but also a fault of DNS. A Kubernetes Service has all
    /// replicas, so a response without this one is outdated. Both count only once the list contains this replica.
    fn problem(&self, list: &[Peer], lists_itself: bool) -> Option<String> {
        list.iter().find_map(|peer| {
            let Peer::Name { host, .. } = peer else { return None };
            let is_service = host.split('.').any(|label| label == "svc");

            let problem = match self.known.get(host) {
                None => "cannot be looked up",
                Some(_) if lists_itself => return None,
                Some(addresses) if addresses.is_empty() => "has no address",
                Some(_) if is_service => "does not list this replica",
                Some(_) => return None,
            };
            Some(format!("{host} in cluster.peers {problem}"))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_is_complete_only_if_it_cannot_lack_a_running_replica() {
        let other = vec![IpAddr::from([10, 0, 0, 2])];
        let known = [("other.test", other.clone()), ("mesh.jitsi.svc", other), ("stopped.test", Vec::new())];
        let resolver = PeerResolver {
            hosts: Hosts::new(Vec::new()),
            known: known.map(|(name, addresses)| (name.to_owned(), addresses)).into(),
            failing: BTreeSet::new(),
        };

        for (host, lists_itself, problem) in [
            ("10.0.0.2", false, None),
            ("other.test", false, None),
            ("failing.test", true, Some("cannot be looked up")),
            ("stopped.test", false, Some("has no address")),
            ("stopped.test", true, None),
            ("mesh.jitsi.svc", false, Some("does not list this replica")),
            ("mesh.jitsi.svc", true, None),
        ] {
            let list = [format!("{host}:7946").parse().unwrap()];
            let expected = problem.map(|problem| format!("{host} in cluster.peers {problem}"));
            assert_eq!(resolver.problem(&list, lists_itself), expected);
        }
    }
}
