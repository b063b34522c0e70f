//! Startup after the ports are bound: start the components, discover shards, take over, and accept connections.

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::Context;
use arc_swap::ArcSwap;
use proxy_acme::{Acme, AcmeMetrics};
use proxy_base::{
    events::{Category, Severity},
    liveness::TASKS,
    readiness::Readiness,
};
use proxy_config::Config;
use proxy_haproxy::metrics::PeeringMetrics;
use proxy_http::{
    ProxyState,
    file_cache::FileCache,
    limits::{Budgets, Capacity, Connections, Limits},
    pool::Pool,
    serve::{ConnectionHandler, listen::accept},
    settings::Settings,
    tls::Tls,
    workers::Worker,
};
use proxy_media::{MediaParts, MediaPort, MediaRouter};
use proxy_meetings::{meeting_check::MeetingCheck, meetings::Meetings};
use proxy_routing::{
    replicas::{ClusterParts, membership::Membership, mesh::Mesh, metrics::ReplicaMetrics},
    shards::{
        discovery::DiscoveryHandle,
        probe::{FailureReports, ProberHandle},
        updates::{self, ShardUpdates},
    },
    snapshot,
};
use proxy_status::admin::ReloadRequest;
use router_core::{cluster::Node, pin::DeciderId};
use tokio::{
    net::TcpListener,
    sync::{mpsc, watch},
};

use super::{
    admin_port::AdminPort,
    bind::{Base, Bound},
    clock_step,
    components::{
        FIRST_SHARD, admin_state, await_first_shard, initial_readiness, routing, spawn_maintenance, start_modules,
        start_workers, watch_shards,
    },
    haproxy, notify,
};
use crate::upgrade::{hand_over::Snapshots, socket::UpgradeSocket, sockets::Sockets, state, takeover::Takeover};

/// Maximum time that startup waits for the first discovery results. Without shards, every request would get a 503.
const INITIAL_DISCOVERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum time that startup waits for the first meeting check after discovery, so that the first rooms are not placed
/// on broken shards.
const FIRST_CHECK_TIMEOUT: Duration = Duration::from_secs(4);

/// The started components of a process that does not accept connections yet.
pub(super) struct Components {
    pub(super) readiness: Readiness,
    pub(super) updates: ShardUpdates,
    pub(super) shared: Arc<ProxyState>,
    pub(super) workers: Arc<[Worker]>,
    pub(super) snapshots: Option<Snapshots>,
    pub(super) discovery: DiscoveryHandle,
    pub(super) prober: ProberHandle,
    pub(super) admin: AdminPort,
    /// Reload requests from the admin port.
    pub(super) reloads: mpsc::Receiver<ReloadRequest>,
    pub(super) membership: Option<Membership>,
    pub(super) tls: Option<Arc<Tls>>,
    pub(super) acme: Option<Acme>,
    pub(super) socket: Option<UpgradeSocket>,
    pub(super) media_router: Option<MediaRouter>,
    takeover: Takeover,
    front: Vec<TcpListener>,
    /// Set only in a process that is taking over, which joins the cluster later.
    mesh: Option<Mesh>,
    haproxy: Option<(TcpListener, Arc<PeeringMetrics>)>,
    media: Option<(MediaPort, MediaParts)>,
}

impl Components {
    pub(super) async fn start(
        path: &Path,
        config: &Config,
        base: &Base,
        bound: Bound,
        mut snapshots: Option<Snapshots>,
        capacity: Capacity,
    ) -> anyhow::Result<Self> {
        let Bound { mut takeover, admin, front, tls, acme, mut mesh, haproxy, media, socket } = bound;
        let Base { clock, metrics, http_metrics, events, router, .. } = base;
        let snapshot = config.snapshot.as_ref().map(|snapshot| snapshot.path.as_path());
        router.restore_bindings(takeover.bindings(snapshot, clock.now()));

        let readiness = initial_readiness(config);
        let tunnels = Arc::clone(&base.tunnels);
        let updates = ShardUpdates::new(Arc::clone(router), Arc::clone(metrics), events.clone(), Arc::clone(&tunnels));

        // Register these metrics even if clustering, HAProxy peering and ACME are disabled.
        let acme_metrics = AcmeMetrics::register(metrics.registry());
        let replica_metrics = Arc::new(ReplicaMetrics::register(metrics.registry()));
        let peering = Arc::new(PeeringMetrics::register(metrics.registry()));

        let failure_reports = FailureReports::default();
        let sessions = Arc::default();
        let membership = match (&mesh, &config.cluster) {
            (Some(mesh), Some(cluster)) => {
                let parts = ClusterParts {
                    router: Arc::clone(router),
                    clock: *clock,
                    metrics: Arc::clone(metrics),
                    replica_metrics,
                    tunnels: Arc::clone(&tunnels),
                    updates: updates.clone(),
                    failure_reports: failure_reports.clone(),
                    readiness: readiness.clone(),
                    events: events.clone(),
                    moves: base.moves.clone(),
                    challenges: tls.as_ref().map(|tls| Arc::clone(&tls.challenges)).unwrap_or_default(),
                    sessions: Arc::clone(&sessions),
                    claim_timeout: cluster.claim_timeout,
                };
                let address = mesh.advertised().await.context("cluster.advertise")?;
                Some(Membership::new(parts, mesh, Node { id: base.replica, address, started: clock.now() }))
            }
            _ => None,
        };

        if !takeover.is_some() {
            if let (Some(membership), Some(mesh)) = (&membership, mesh.take()) {
                // Only a process that starts without a predecessor stays unready while it joins the cluster. A process
                // that takes over already has the pin table, and queries other replicas about new rooms.
                readiness.set_joining(true);
                membership.join(mesh);
                tokio::spawn(clock_step::restart_after_step(*clock, readiness.clone(), membership.handle().clone()));
            }
            snapshots.iter_mut().for_each(Snapshots::start);
        }

        let routing = routing(base, sessions, membership.as_ref());
        routing.set_site(config.jitsi.as_ref());

        let discovery_events = updates::discovery_events(metrics, &readiness, *clock);
        let media = media.map(|port| (port, MediaParts::new(metrics, *clock, &readiness, &discovery_events)));

        let logins = config.snapshot.as_ref().map(|it| snapshot::logins::load(&it.path));
        let meeting_check = Arc::new(MeetingCheck::restoring(logins.unwrap_or_default()));
        meeting_check.configure(config, &routing);
        takeover.import(&state::early_owners(&meeting_check), *clock);

        let (discovery, prober, connector) = watch_shards(config, base, &updates, discovery_events, &failure_reports)?;
        let modules = start_modules(config, base, &meeting_check, &routing, &connector, &updates);

        let (reload_requests, reloads) = mpsc::channel(1);
        let state = admin_state(config, base, &routing, &modules, &updates, &readiness, tls.clone())?
            .with_media(media.as_ref().map(|(_, parts)| Arc::clone(&parts.metrics)))
            .with_meeting_check(Arc::clone(&meeting_check))
            .with_reloads(reload_requests, path.into())
            .with_connector(connector.clone())
            .with_snapshot_writer(snapshots.as_ref().map(|snapshots| Arc::clone(&snapshots.writer)))
            .with_override_store(snapshots.as_ref().map(|snapshots| Arc::clone(&snapshots.overrides)));
        state.configure(config);
        state.watch_runtime("main", tokio::runtime::Handle::current());
        http_metrics.relays.configure(config);

        let mut admin = AdminPort::new(admin, state);
        if !takeover.is_some() {
            readiness.set_media(media.as_ref().map(|_| "starting".into()));
            // In an upgrade, the old process serves the admin port until this one is ready.
            admin.open();
        }

        let meetings = Arc::new(Meetings {
            routing: Arc::clone(&routing),
            modules,
            check: meeting_check,
            failure_reports: failure_reports.clone(),
        });

        let workers = start_workers(config, &admin.state)?;
        let shared = Arc::new(ProxyState {
            routing,
            metrics: Arc::clone(http_metrics),
            tunnels,
            meetings,
            limits: Limits::default(),
            budgets: Budgets::new(capacity, workers.len(), Arc::clone(http_metrics)),
            files: FileCache::default(),
            pools: std::array::from_fn(|_| Pool::new(workers.len())),
            connector,
            failure_reports,
            settings: ArcSwap::from_pointee(Settings::of(config)?),
            readiness: readiness.clone(),
            acme_thumbprint: arc_swap::ArcSwapOption::empty(),
        });
        admin.state.front.get_or_init(|| Arc::clone(&shared));
        spawn_maintenance(&shared);

        let acme = match tls.clone() {
            Some(tls) => Some(Acme::load(acme, tls, Arc::clone(&shared), acme_metrics).await),
            None => None,
        };

        let haproxy = haproxy.map(|port| (port, peering));
        Ok(Self {
            readiness,
            updates,
            shared,
            workers,
            snapshots,
            discovery,
            prober,
            admin,
            reloads,
            membership,
            tls,
            acme,
            socket,
            takeover,
            front,
            mesh,
            haproxy,
            media,
            media_router: None,
        })
    }

    fn route_media(&mut self, config: &Config) {
        if let Some(((port, parts), config)) = self.media.take().zip(config.media.as_ref()) {
            self.media_router = Some(MediaRouter::start(config, port, parts));
        }
    }

    /// Waits a limited time for the first shards and for the table of a running HAProxy.
    pub(super) async fn find_shards(&mut self, config: &Config, base: &Base) {
        if !self.takeover.is_some() {
            // Restored media flows do not depend on shards, so start routing them immediately.
            self.route_media(config);
        }
        if config.shards.is_empty() {
            return;
        }

        let initial_discovery = async {
            self.discovery.settled().await;
            await_first_shard(self.updates.clone(), self.readiness.clone()).await;
            self.admin.state.meeting_check.settle(FIRST_CHECK_TIMEOUT).await;
            self.readiness.clear(FIRST_SHARD);
        };
        if tokio::time::timeout(INITIAL_DISCOVERY_TIMEOUT, initial_discovery).await.is_err() {
            let missing = self.readiness.check().err().unwrap_or_default();
            tracing::warn!("initial discovery timed out ({missing}); continuing with the shards known so far");
            tokio::spawn(await_first_shard(self.updates.clone(), self.readiness.clone()));
        }

        if let Some((port, peering_metrics)) = self.haproxy.take() {
            let decider = DeciderId(base.replica.0);
            haproxy::join(config, port, &self.shared.routing, &self.admin.state, peering_metrics, decider).await;
        }
    }

    /// Takes over from the old process, if any. After this returns, only this process places rooms.
    ///
    /// # Errors
    /// Fails if the takeover fails or the old process should keep serving, for example because this process has not
    /// discovered its shards.
    pub(super) async fn take_over(&mut self, config: &Config, base: &Base) -> anyhow::Result<()> {
        let Base { router, clock, .. } = base;
        if self.takeover.is_some()
            && let Err(missing) = self.readiness.check()
            && router.shards().iter().any(|shard| shard.addresses.is_empty())
        {
            anyhow::bail!("{missing}; the old process knows the shards and continues to serve");
        }
        self.takeover.check_names(&router.shards())?;
        self.readiness.stop_waiting();

        let snapshot = config.snapshot.as_ref().map(|snapshot| snapshot.path.as_path());
        self.updates
            .publish(&router.handle_all(self.takeover.inherited_shards(&router.shards(), snapshot), clock.now()));

        self.takeover.take_over(&self.shared, &self.admin.state).await?;

        if let (Some(membership), Some(mesh)) = (&self.membership, self.mesh.take()) {
            membership.join(mesh);
            membership.wait_for_links().await;
        }
        Ok(())
    }

    /// Starts accepting client connections.
    ///
    /// # Errors
    /// Fails if the old process has rolled back the hand-over.
    pub(super) async fn accept(&mut self, config: &Config, base: &Base) -> anyhow::Result<Serving> {
        let shared = Arc::clone(&self.shared);
        let open = shared.metrics.connections_open.clone();
        let total = shared.metrics.connections.clone();
        let connections = Connections::new(self.workers.len(), open, total);

        let (close, closed) = watch::channel(false);
        let (shutting_down, shutting_down_rx) = watch::channel(false);
        let (close_idle, close_idle_rx) = watch::channel(false);

        let handler = ConnectionHandler {
            shared: Arc::clone(&shared),
            shutting_down: shutting_down_rx,
            close_idle: close_idle_rx,
            tls: None,
            origin: None,
        };

        // Read the bound addresses, because a configured port 0 has been replaced by an actual port.
        let listen = self.front.iter().map(TcpListener::local_addr).collect::<Result<Vec<_>, _>>()?;
        let takeover = std::mem::take(&mut self.takeover);
        let generation = takeover.generation();
        let took_over = takeover.is_some();
        base.lifecycle_metrics.generation.set(generation.into());

        // This process accepts no connection before this point, so if it crashes earlier, the old process continues and
        // no client is dropped.
        let ports = takeover.serving(&shared).await?;
        self.route_media(config);

        let workers = Arc::clone(&self.workers);
        for ((port, &configured), worker) in self.front.drain(..).zip(&config.listen).zip(workers.iter().cycle()) {
            let uses_tls = config.tls.as_ref().is_some_and(|settings| settings.listen.contains(&configured));
            let tls = if uses_tls { self.tls.clone() } else { None };
            let handler = ConnectionHandler { tls, ..handler.clone() };
            let connections = connections.clone();
            let closed = closed.clone();
            let workers = Arc::clone(&workers);
            worker.accept(port, |port| {
                let port = Arc::new(port);
                TASKS.restarting(&format!("listener {configured}"), move || {
                    let port = Arc::clone(&port);
                    let workers = Arc::clone(&workers);
                    accept(port, configured, handler.clone(), connections.clone(), workers, closed.clone())
                })
            })?;
        }

        if let Some(tls) = self.tls.clone() {
            tokio::spawn(TASKS.restarting("certificate reload", move || Arc::clone(&tls).watch()));
        }
        if let Some(acme) = &mut self.acme {
            acme.start(took_over);
        }
        self.admin.open();

        if took_over {
            // Start writing snapshots only now, because only one process may write them at a time.
            self.snapshots.iter_mut().for_each(Snapshots::take_over);
        }

        tracing::info!(version = common::build::description(), ?listen, admin = %config.admin.address, generation, "serving");
        tracing::info!("status page: http://{}/", config.admin.address);
        let text = format!("this proxy, version {}, is serving", common::build::description());
        shared.routing.events.record(Category::Proxy, Severity::Good, None, text);
        notify::ready("serving");

        Ok(Serving { connections, ports, generation, close, shutting_down, close_idle })
    }
}

/// Handles for stopping a serving process.
pub(super) struct Serving {
    pub(super) connections: Connections,
    /// Duplicates of all listening sockets, to pass to the next process.
    pub(super) ports: Sockets,
    /// Number of in-place upgrades that preceded this process.
    pub(super) generation: u32,
    /// Signal to stop accepting connections.
    pub(super) close: watch::Sender<bool>,
    /// Signal to close each keep-alive connection after its next request.
    pub(super) shutting_down: watch::Sender<bool>,
    /// Signal to close idle keep-alive connections immediately.
    pub(super) close_idle: watch::Sender<bool>,
}
