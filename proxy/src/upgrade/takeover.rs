//! Startup resources of a process, either inherited from its predecessor or newly created.

use std::{io, net::SocketAddr, path::Path, sync::Arc, time::Duration};

use anyhow::Context;
use proxy_base::{carry::Owner, clock::Clock};
use proxy_config::Upgrade;
use proxy_http::ProxyState;
use proxy_routing::{
    routing::Routing,
    snapshot::{addresses, bindings},
};
use proxy_status::admin::AdminState;
use router_core::{
    registry::{Binding, Bindings, PREVIOUS_PROCESS, ShardInput},
    router::Router,
    shard::{ShardSpec, ShardState},
    shard_set::{Shard, ShardSet},
    time::Timestamp,
};
use tokio::net::TcpListener;

use super::{predecessor::Predecessor, state, wire::Role};
use crate::upgrade::{link, socket::UpgradeSocket, sockets::Sockets};

/// Time for which an inherited shard is kept even if no old process reports tunnels to it.
const INHERITED_SHARD_TTL: Duration = Duration::from_secs(30);

/// Startup state that hides whether this process takes over from another or starts fresh.
#[derive(Default)]
pub(crate) struct Takeover {
    predecessor: Option<Predecessor>,
    kept: Sockets,
}

impl Takeover {
    /// Connects to the process serving at `upgrade.socket`, if `wanted` is true.
    ///
    /// # Errors
    /// Fails if that process refuses, or if `upgrade.socket` is not configured.
    pub(crate) async fn begin(upgrade: Option<&Upgrade>, wanted: bool, room_key: u64) -> anyhow::Result<Self> {
        if !wanted {
            return Ok(Self::default());
        }

        let Upgrade { socket, .. } = upgrade.context("--upgrade requires upgrade.socket in the configuration")?;
        let predecessor = Predecessor::connect(socket, room_key).await?;
        if predecessor.is_none() {
            tracing::info!(socket = %socket.display(), "found no running process to take over from; starting normally");
        }
        Ok(Self { predecessor, kept: Sockets::default() })
    }

    /// Returns whether there is a process to take over from.
    pub(crate) fn is_some(&self) -> bool {
        self.predecessor.is_some()
    }

    /// Returns the number of processes that preceded this one.
    pub(crate) fn generation(&self) -> u32 {
        self.predecessor.as_ref().map_or(0, |predecessor| predecessor.generation)
    }

    /// Returns the old process's listener for this address, or binds a new one.
    ///
    /// # Errors
    /// Fails if the address is in use or cannot be bound.
    pub(crate) fn port(&mut self, role: Role, address: SocketAddr, freebind: bool) -> io::Result<TcpListener> {
        self.kept.port(role, address, freebind, &mut self.predecessor)
    }

    /// Inherits or binds the upgrade socket, to which the next process connects.
    ///
    /// # Errors
    /// Fails if the socket cannot be bound.
    pub(crate) fn socket(&mut self, upgrade: Option<&Upgrade>) -> io::Result<Option<UpgradeSocket>> {
        let Some(Upgrade { socket, .. }) = upgrade else { return Ok(None) };
        let inherited = self.predecessor.as_mut().and_then(|predecessor| predecessor.socket(socket));
        inherited.unwrap_or_else(|| UpgradeSocket::bind(socket)).map(Some)
    }

    /// Receives the old process's pin table, if there is an old process.
    ///
    /// # Errors
    /// Fails if the old process disconnects.
    pub(crate) async fn take_table(&mut self, router: &Router, clock: Clock) -> anyhow::Result<()> {
        if let Some(predecessor) = &mut self.predecessor {
            let pins = predecessor.take_table(router, clock).await?;
            if predecessor.has_complete_pins {
                router.set_complete();
            }

            tracing::info!(pins, pid = predecessor.pid, "received pins from the old process");
        }
        Ok(())
    }

    /// Fails if a shard on which the old process has rooms has lost its addresses to a shard with another name. Taking
    /// over would then split the rooms of both shards.
    pub(crate) fn check_names(&self, known: &ShardSet) -> anyhow::Result<()> {
        for (name, addresses) in self.predecessor.iter().flat_map(|predecessor| &predecessor.in_use) {
            let has_address = |shard: &&Shard| shard.addresses.iter().any(|address| addresses.contains(address));
            let has_moved = known.by_name(name.as_str()).is_some_and(|shard| shard.present && !has_address(&shard));

            if let Some(other) = known.iter().find(has_address)
                && has_moved
            {
                anyhow::bail!("shard {name} has rooms, but its address now belongs to {}; drain it first", other.name);
            }
        }
        Ok(())
    }

    /// Returns the bindings of the previous process. The stored ones may be older than the addresses that it has used.
    pub(crate) fn bindings(&self, snapshot: Option<&Path>, now: Timestamp) -> Bindings {
        let mut stored = snapshot.map(bindings::load).unwrap_or_default();
        let in_use = self.predecessor.iter().flat_map(|predecessor| predecessor.in_use.clone());

        for (name, addresses) in snapshot.map(addresses::load).into_iter().flatten().chain(in_use) {
            if let Some(&address) = addresses.first()
                && !stored.get(&name).is_some_and(|binding| addresses.contains(&binding.address))
            {
                stored.insert(name, Binding { since: now, source: None, address });
            }
        }
        stored
    }

    /// Returns the registry inputs that add the shards which may carry calls but which this process has not discovered.
    /// The first input lists them and the second withdraws them, so that they are kept only for the hold-down and then
    /// for as long as their calls last.
    pub(crate) fn inherited_shards(&self, known: &ShardSet, snapshot: Option<&Path>) -> [ShardInput; 2] {
        let mut in_use = snapshot.map(addresses::load).unwrap_or_default();
        in_use.retain(|name, _| known.by_name(name.as_str()).is_some());
        in_use.extend(self.predecessor.iter().flat_map(|predecessor| predecessor.in_use.clone()));

        let missing =
            in_use.iter().filter(|(name, _)| known.by_name(name.as_str()).is_none_or(|it| it.addresses.is_empty()));
        let shards = missing.filter_map(|(name, addresses)| {
            let spec = ShardSpec::new(name.clone(), *addresses.first()?);
            Some(ShardSpec { addresses: addresses.clone(), state: ShardState::Draining, ..spec })
        });

        [shards.collect(), Vec::new()].map(|shards| ShardInput::Discovered {
            source: PREVIOUS_PROCESS.into(),
            shards,
            hold_down: INHERITED_SHARD_TTL,
        })
    }

    /// Gives each of `owners` the state that the old process has sent for it so far.
    pub(crate) fn import(&mut self, owners: &[&dyn Owner], clock: Clock) {
        let Some(predecessor) = &mut self.predecessor else { return };

        for owner in owners {
            owner.read(&mut predecessor.sections, clock);
        }
    }

    /// Reports that this process is ready, and takes over the old process's state. When this returns, the old process
    /// has stopped placing rooms.
    ///
    /// # Errors
    /// Fails if the old process disconnects or times out.
    pub(crate) async fn take_over(&mut self, shared: &ProxyState, admin: &AdminState) -> anyhow::Result<()> {
        let Some(predecessor) = &mut self.predecessor else { return Ok(()) };
        let Routing { router, clock, .. } = &*shared.routing;
        predecessor.take_over(router, *clock).await?;

        self.import(&state::owners(shared, admin), *clock);
        self.import(&state::late_owners(admin), *clock);
        Ok(())
    }

    /// Completes the takeover. The caller must be able to accept connections, and must start accepting when this
    /// returns. Returns duplicates of all listening sockets.
    ///
    /// # Errors
    /// Fails if the old process has rolled back, in which case this process must not serve.
    pub(crate) async fn serving(self, shared: &Arc<ProxyState>) -> anyhow::Result<Sockets> {
        if let Some(predecessor) = self.predecessor {
            let pid = predecessor.pid;
            let link = predecessor.serving().await?;
            tokio::spawn(link::serve_old(link, pid, Arc::clone(shared)));
        }
        Ok(self.kept)
    }
}
