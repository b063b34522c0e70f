//! First startup steps: creates the core components, binds the ports and loads the pin table.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use anyhow::Context;
use proxy_acme as acme;
use proxy_base::{clock::Clock, events::Events};
use proxy_config::{Config, secret};
use proxy_http::{metrics::HttpMetrics, tls::Tls, workers};
use proxy_media::MediaPort;
use proxy_routing::{
    metrics::Metrics,
    moves::Moves,
    replicas::mesh::{Mesh, MeshConfig},
    shards::updates,
    snapshot::{self, OverrideStore, SnapshotWriter},
    tunnel_registry::Tunnels,
};
use router_core::{
    pin::DeciderId,
    replica::ReplicaId,
    room::KeyHasher,
    router::{Router, RouterSettings},
};
use tokio::net::TcpListener;

use super::{Start, metrics::LifecycleMetrics};
use crate::upgrade::{hand_over::Snapshots, socket::UpgradeSocket, takeover::Takeover, wire::Role};

/// Time for which restored pins are kept while their shard has not been discovered yet.
const RESTORED_PIN_TTL: Duration = Duration::from_secs(30);

/// Core components that all others depend on.
pub(super) struct Base {
    pub(super) clock: Clock,
    pub(super) metrics: Arc<Metrics>,
    pub(super) http_metrics: Arc<HttpMetrics>,
    pub(super) lifecycle_metrics: Arc<LifecycleMetrics>,
    pub(super) events: Events,
    pub(super) hasher: KeyHasher,
    pub(super) replica: ReplicaId,
    pub(super) router: Arc<Router>,
    pub(super) tunnels: Arc<Tunnels>,
    pub(super) moves: Moves,
}

impl Base {
    pub(super) fn new(config: &Config) -> anyhow::Result<Self> {
        let clock = Clock::system();
        let metrics = Arc::new(Metrics::default());
        let http_metrics = Arc::new(HttpMetrics::register(metrics.registry()));
        let lifecycle_metrics = Arc::new(LifecycleMetrics::new(metrics.registry()));

        let hasher = match &config.rooms.key_file {
            Some(file) => KeyHasher::new(&secret::read(file).context("rooms.key_file")?),
            None => KeyHasher::default(),
        };
        let hasher = hasher.with_tenant_in_key(config.rooms.tenant_in_key);

        let replica = ReplicaId(DeciderId(rand::random()).automatic().0);
        let router = Arc::new(Router::new(RouterSettings {
            ttl: config.rooms.ttl,
            max_pins: config.rooms.max_pins,
            decider: DeciderId(replica.0),
            registry: updates::registry_settings(&config.probes),
            restored_hold: RESTORED_PIN_TTL,
        }));
        router.set_rules(Arc::clone(&config.rooms.prefer));

        let events = Events::new(clock);
        let tunnels = Arc::default();
        let moves = Moves::new(&router, &metrics, &events, &tunnels, clock);
        Ok(Self { clock, metrics, http_metrics, lifecycle_metrics, events, hasher, replica, router, tunnels, moves })
    }

    /// Returns the fingerprint of the room keys. Two processes can share pins only if their fingerprints match.
    pub(super) fn room_key(&self) -> u64 {
        self.hasher.peer_fingerprint()
    }
}

/// Resources that can fail at startup because a port is in use or a file is invalid.
pub(super) struct Bound {
    pub(super) takeover: Takeover,
    pub(super) admin: TcpListener,
    pub(super) front: Vec<TcpListener>,
    pub(super) tls: Option<Arc<Tls>>,
    pub(super) acme: Option<acme::Settings>,
    pub(super) mesh: Option<Mesh>,
    pub(super) haproxy: Option<TcpListener>,
    pub(super) media: Option<MediaPort>,
    pub(super) socket: Option<UpgradeSocket>,
}

impl Bound {
    /// Binds all ports. This must precede loading the snapshot: a process that holds one of the ports may be using the
    /// same snapshot file.
    pub(super) async fn bind(start: &Start, base: &Base) -> anyhow::Result<Self> {
        let Start { config, advertise, upgrade, .. } = start;
        let mut takeover = Takeover::begin(config.upgrade.as_ref(), *upgrade, base.room_key()).await?;

        let freebind = config.front.freebind;
        let mut port = |role, address: SocketAddr, label: &str| {
            takeover.port(role, address, freebind).map_err(|error| bind_error(error, &format!("{label}{address}")))
        };
        let admin = port(Role::Admin, config.admin.address, "the admin port ")?;
        let front = config.listen.iter().map(|&address| port(Role::Front, address, "")).collect::<Result<_, _>>()?;

        // Load certificates before the takeover, so that an unreadable certificate cannot abort an upgrade halfway.
        let tls = match &config.tls {
            Some(settings) => Some(Arc::new(Tls::new(settings, Arc::clone(&base.http_metrics)).context("tls")?)),
            None => None,
        };
        let acme = acme::Settings::of(config)?;

        let mesh = match &config.cluster {
            Some(cluster) => {
                let listener = port(Role::Mesh, cluster.listen, "the mesh port ")?;
                let mesh = MeshConfig::new(cluster, *advertise, base.room_key());
                let mesh = mesh.map_err(|(field, error)| anyhow::anyhow!("{field}: {error}"))?;
                Some(Mesh::on(mesh, listener)?)
            }
            None => None,
        };

        // An in-place upgrade is not possible with HAProxy peering. The new process would have to replicate HAProxy's
        // rooms to the other replicas before it has replaced the old process in the cluster.
        if takeover.is_some() && config.haproxy.is_some() {
            anyhow::bail!(
                "haproxy: HAProxy peering does not support an in-place upgrade; restart, or remove this section first"
            );
        }
        let haproxy = match &config.haproxy {
            Some(haproxy) => Some(common::net::listen_with(haproxy.listen, freebind).context("haproxy.listen")?),
            None => None,
        };

        let media = config.media.as_ref().map(|media| {
            let bound = MediaPort::bind(media, workers::count(config.threads), freebind, takeover.is_some());
            bound.map_err(|error| bind_error(error, &format!("the media port {}", media.listen)))
        });
        let media = media.transpose()?;

        let socket = takeover.socket(config.upgrade.as_ref()).context("upgrade.socket")?;
        Ok(Self { takeover, admin, front, tls, acme, mesh, haproxy, media, socket })
    }

    /// Loads the pins and operator overrides from the process being replaced, or else from disk. Returns the snapshot
    /// writer, if configured.
    pub(super) async fn load_table(&mut self, config: &Config, base: &Base) -> anyhow::Result<Option<Snapshots>> {
        self.takeover.take_table(&base.router, base.clock).await?;

        let room_key = base.hasher.fingerprint();
        let metrics = &base.metrics;
        let Some(settings) = &config.snapshot else { return Ok(None) };
        let path = &settings.path;
        let router = &base.router;

        let overrides = OverrideStore::new(path, Arc::clone(router), Arc::clone(metrics), base.events.clone());
        if !self.takeover.is_some() {
            let is_marked = snapshot::completeness::take_mark(path, base.clock.now());
            let outcome = snapshot::restore(path, router, room_key, config.rooms.max_pins, base.clock, metrics);

            let has_all_pins = matches!(outcome, snapshot::Restore::Restored { refused: 0, .. });
            if is_marked && has_all_pins && config.cluster.is_none() {
                router.set_complete();
            }

            overrides.restore(base.clock.now()).await;
        }

        // Also read in an upgrade, because the old process may be of a release that hands over no history.
        snapshot::history::restore(path, &base.moves);

        let moves = base.moves.clone();
        let writer =
            SnapshotWriter::new(path.clone(), room_key, Arc::clone(router), moves, base.clock, Arc::clone(metrics));
        Ok(Some(Snapshots::new(writer, overrides, settings.interval)))
    }
}

/// Adds the port's name to a bind error. If the address does not belong to this machine, also adds advice.
fn bind_error(error: io::Error, port: &str) -> anyhow::Error {
    let advice = match error.kind() {
        io::ErrorKind::AddrNotAvailable => " (set front.freebind if this machine receives the address later)",
        _ => "",
    };
    anyhow::Error::new(error).context(format!("binding {port}{advice}"))
}
