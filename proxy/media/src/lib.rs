//! The media router: sockets, bridge discovery and the state file for [`router_core::media`].
//!
//! Dedicated threads relay the packets ([`relay`]). One task does everything else: it tracks the bridges, expires
//! flows, updates the metrics and saves the state.
//!
//! This crate may use `proxy-routing` and the crates below that.
#![allow(missing_docs, reason = "internal crate: as for private items, a comment must add to the name")]

mod bridges;
mod metrics;
mod relay;
mod sockets;
mod state;

use std::{
    io,
    net::{SocketAddr, UdpSocket},
    sync::Arc,
    time::Duration,
};

use common::metrics::as_gauge;
use proxy_base::{clock::Clock, liveness::TASKS, readiness::Readiness};
use proxy_config::Media;
use proxy_routing::{metrics::Metrics, shards::discovery::DiscoveryEvents};
use router_core::media::{Flows, Peers};
use tokio::{
    sync::{mpsc, watch},
    task::{JoinHandle, JoinSet},
    time::{MissedTickBehavior, sleep},
};

pub use self::metrics::{MediaMetrics, refused_packets};
use self::{
    bridges::{Sources, source_names, watch_peers},
    relay::{Relay, Threads},
    state::StateFile,
};

const SWEEP_INTERVAL: Duration = Duration::from_millis(250);
/// Interval between attempts to bind the port while the previous process releases it. No media is relayed meanwhile.
const BIND_RETRY_INTERVAL: Duration = Duration::from_millis(5);
/// Maximum number of bind attempts. If all of them fail, an unrelated process holds the port.
const MAX_BIND_ATTEMPTS: u32 = 1000;

/// The sockets bound to `media.listen`, one per relay thread.
pub struct MediaPort {
    threads: usize,
    /// The `front.freebind` setting, which allows binding an address that is not assigned to this host.
    freebind: bool,
    /// `None` while the previous process still holds the port.
    sockets: Option<Vec<UdpSocket>>,
}

impl MediaPort {
    /// Binds the port, or defers binding if this process is taking over from one that still holds it.
    ///
    /// # Errors
    /// Fails if the address is not local, or if it is in use and no takeover is in progress.
    pub fn bind(config: &Media, threads: usize, freebind: bool, takes_over: bool) -> io::Result<Self> {
        match sockets::public(config.listen, threads, freebind) {
            Err(error) if takes_over && error.kind() == io::ErrorKind::AddrInUse => {
                Ok(Self { threads, freebind, sockets: None })
            }
            bound => Ok(Self { threads, freebind, sockets: Some(bound?) }),
        }
    }

    /// Returns the sockets, and retries binding if necessary. The old process releases the port after it has saved its
    /// flows and closed their sockets.
    async fn sockets(self, config: &Media) -> io::Result<Vec<UdpSocket>> {
        let mut bound = self.sockets.ok_or_else(|| io::ErrorKind::AddrInUse.into());
        for _ in 0..MAX_BIND_ATTEMPTS {
            if bound.is_err() {
                sleep(BIND_RETRY_INTERVAL).await;
                bound = sockets::public(config.listen, self.threads, self.freebind);
            }
        }
        bound
    }
}

/// Handles that the media router shares with the rest of the process.
pub struct MediaParts {
    clock: Clock,
    pub metrics: Arc<MediaMetrics>,
    discovery_metrics: Arc<Metrics>,
    readiness: Readiness,
    discovery_events: DiscoveryEvents,
}

impl MediaParts {
    pub fn new(
        metrics: &Arc<Metrics>,
        clock: Clock,
        readiness: &Readiness,
        discovery_events: &DiscoveryEvents,
    ) -> Self {
        Self {
            clock,
            metrics: Arc::new(MediaMetrics::register(metrics.registry())),
            discovery_metrics: Arc::clone(metrics),
            readiness: readiness.clone(),
            discovery_events: Arc::clone(discovery_events),
        }
    }
}

/// Handle to a running media router.
pub struct MediaRouter {
    config: watch::Sender<Media>,
    metrics: Arc<MediaMetrics>,
    /// Changes after each sweep, once the metrics have its counts.
    swept: watch::Receiver<()>,
    task: JoinHandle<()>,
}

impl MediaRouter {
    pub fn start(config: &Media, port: MediaPort, parts: MediaParts) -> Self {
        let (config, configured) = watch::channel(config.clone());
        let (sweeps, swept) = watch::channel(());
        let metrics = Arc::clone(&parts.metrics);

        let task = tokio::spawn(TASKS.essential("media router", async move {
            if let Err(error) = run(configured, sweeps, port, &parts).await {
                tracing::error!("media.listen: {error}; no media is routed until the next start or upgrade");
                parts.readiness.set_media(Some(error.to_string()));
                TASKS.fail("media router");
            }
        }));

        Self { config, metrics, swept, task }
    }

    /// Applies a reloaded configuration, with new bridges and flow limits.
    pub fn replace(&self, config: &Media) {
        self.config.send_replace(config.clone());
    }

    /// Waits up to `media.drain` for all flows to end, including those that it passes to a peer, and for `open_relays`,
    /// the number of relayed connections, to reach 0. Waits at least `delay`, during which load balancers may still
    /// send new flows.
    pub async fn drain(&self, delay: Duration, open_relays: impl Fn() -> usize) {
        let limit = self.config.borrow().drain;
        let open = || self.metrics.view().map_or(0, |view| view.bridges.iter().map(|bridge| bridge.open).sum());
        tracing::info!(flows = open(), relays = open_relays(), ?limit, "draining media, waiting for all flows to end");

        let is_busy = || open() > 0_usize || self.metrics.moved_flows.get() > 0 || open_relays() > 0;
        let ended = async {
            sleep(delay.max(SWEEP_INTERVAL)).await;

            // The flows are counted by the sweeps, which a slow disk delays. An old count may miss a new call.
            let mut swept = self.swept.clone();
            swept.mark_unchanged();
            let _ = swept.changed().await;

            while is_busy() {
                sleep(SWEEP_INTERVAL).await;
            }
        };
        if tokio::time::timeout(limit, ended).await.is_err() && is_busy() {
            tracing::warn!(flows = open(), relays = open_relays(), "media.drain expired, exiting with open flows");
        }
    }

    /// Saves the flows and releases the port.
    pub async fn stop(self) {
        drop(self.config);
        let _ = self.task.await;
    }
}

/// Runs the media router until the sender of `configured` is dropped.
async fn run(
    mut configured: watch::Receiver<Media>,
    sweeps: watch::Sender<()>,
    port: MediaPort,
    parts: &MediaParts,
) -> io::Result<()> {
    let MediaParts { clock, metrics, discovery_metrics, readiness, discovery_events } = parts;
    let mut config = configured.borrow_and_update().clone();
    let freebind = port.freebind;
    let public = port.sockets(&config).await?;

    let flows = Arc::new(Flows::new(config.bounds));
    let relay = |socket: &UdpSocket| Relay::new(socket.try_clone()?, Arc::clone(&flows), Arc::clone(metrics), *clock);
    let mut relays = public.iter().map(relay).collect::<io::Result<Vec<_>>>()?;

    let peers = Arc::new(Peers::default());
    let (peer_lists, mut listed_peers) = mpsc::channel(1);
    let mut peer_discovery = JoinSet::new();
    if let Some(source) = config.peers.clone() {
        let sockets = sockets::public(SocketAddr::new(config.listen.ip(), source.port), relays.len(), freebind)
            .map_err(|error| io::Error::other(format!("cannot bind media.peers.port on this address: {error}")))?;
        relays.iter_mut().zip(sockets).try_for_each(|(relay, socket)| relay.connect_peers(socket, &peers))?;
        peer_discovery.spawn(watch_peers(source, Arc::clone(discovery_events), peer_lists));
    }

    let mut file = StateFile::new(config.state.clone(), Arc::clone(metrics));
    let restored = flows.restore(file.read(), clock.now(), |client, port, bridge| {
        relays[usize::from(port) % public.len()].bridge_sockets.connect(client, port, bridge)
    });
    if !config.bridges.kubernetes.is_empty() {
        // In Kubernetes, kube-proxy deletes the conntrack entries of a pod whose container has exited, so a restored
        // flow must not send to its client until a packet from that client has created a new entry. Outside
        // Kubernetes, waiting would only prolong the interruption for clients that rarely send packets.
        flows.wait_for_clients();
    }

    let mut sources = Sources::start(&config, discovery_events, &flows.bridges());
    sources.apply(&flows, readiness);

    let threads = Threads::start(relays)?;
    tracing::info!(listen = %config.listen, threads = public.len(), restored, "routing media");

    let mut sweep = tokio::time::interval(SWEEP_INTERVAL);
    sweep.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = sweep.tick() => {
                metrics.update(&config, &flows.bridges(), &flows.sweep(clock.now()));
                metrics.moved_flows.set(as_gauge(peers.sweep(clock.now())));
                sweeps.send_replace(());
                file.write_if_due(&flows, clock.now()).await;
            }
            () = sources.changed(&flows, metrics) => sources.apply(&flows, readiness),
            Some((_, addresses)) = listed_peers.recv() => peers.set(addresses),
            changed = configured.changed() => {
                if changed.is_err() {
                    break;
                }
                let previous = std::mem::replace(&mut config, configured.borrow_and_update().clone());
                flows.set_bounds(config.bounds);

                // A source that was still running could report once more after it has been forgotten.
                sources.stop().await;
                for removed in source_names(&previous).difference(&source_names(&config)) {
                    discovery_metrics.forget_discovery_source(removed);
                }

                sources = Sources::start(&config, discovery_events, &flows.bridges());
                sources.apply(&flows, readiness);
            }
        }
    }

    threads.stop().await;
    file.write(&flows).await;

    // Close the flows' sockets before the public ones. The next process assumes that the flows' ports are free as soon
    // as it can bind the public port.
    drop(flows);
    drop(public);
    Ok(())
}
