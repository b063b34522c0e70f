//! Signal handling and graceful shutdown: fail readiness, keep serving for the drain delay, close tunnels gradually,
//! exit.

use std::{sync::Arc, time::Duration};

use anyhow::Context;
use proxy_config::Shutdown;
use proxy_http::{ProxyState, limits::Connections};
use proxy_media::MediaRouter;
use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    sync::watch,
    time::Instant,
};

use crate::upgrade::sockets::Sockets;

/// Extra time after the drain window for closing handshakes that are in progress.
pub(super) const GRACE_TIMEOUT: Duration = Duration::from_secs(3);
/// Replaces `GRACE_TIMEOUT` for a proxy without other replicas. It is short because clients cannot connect at all until
/// the proxy has restarted.
const RESTART_GRACE_TIMEOUT: Duration = Duration::from_millis(250);
/// Interval between checks for whether all connections have closed.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The signals that the proxy handles.
pub(crate) struct Signals {
    hangup: Signal,
    terminate: Signal,
    interrupt: Signal,
    upgrade: Signal,
}

/// The action that a signal requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SignalAction {
    /// SIGHUP
    Reload,
    /// SIGUSR2
    Upgrade,
    /// SIGTERM or SIGINT
    Stop {
        /// True for SIGINT, which skips the drain delay and window.
        urgent: bool,
    },
}

impl Signals {
    /// Installs the signal handlers.
    pub(super) fn listen() -> anyhow::Result<Self> {
        let install = |kind| signal(kind).context("failed to install a signal handler");
        Ok(Self {
            hangup: install(SignalKind::hangup())?,
            terminate: install(SignalKind::terminate())?,
            interrupt: install(SignalKind::interrupt())?,
            upgrade: install(SignalKind::user_defined2())?,
        })
    }

    /// Waits for the next signal.
    pub(super) async fn next(&mut self) -> SignalAction {
        tokio::select! {
            _ = self.hangup.recv() => SignalAction::Reload,
            _ = self.upgrade.recv() => SignalAction::Upgrade,
            urgent = stop_signal(&mut self.terminate, &mut self.interrupt) => SignalAction::Stop { urgent },
        }
    }

    /// Waits for a stop signal. Returns `false` for SIGTERM and `true` for SIGINT, which is urgent.
    pub(super) async fn stop_signal(&mut self) -> bool {
        stop_signal(&mut self.terminate, &mut self.interrupt).await
    }
}

async fn stop_signal(terminate: &mut Signal, interrupt: &mut Signal) -> bool {
    tokio::select! {
        _ = terminate.recv() => false,
        _ = interrupt.recv() => true,
    }
}

/// Drains media flows and TURN connections. This must run first, while the process is still ready, because
/// kube-proxy removes UDP flows from a pod that is not ready. Returns true if the shutdown was urgent from the start or
/// a second signal has made it urgent.
pub(super) async fn drain_media(
    media: MediaRouter,
    shared: &ProxyState,
    config: &Shutdown,
    urgent: bool,
    signals: &mut Signals,
) -> bool {
    let urgent = urgent
        || tokio::select! {
            () = media.drain(config.drain_delay, || shared.tunnels.open_relays()) => false,
            _ = signals.stop_signal() => true,
        };
    media.stop().await;
    urgent
}

/// Handles needed for a graceful shutdown.
pub(super) struct GracefulShutdown {
    pub(super) shared: Arc<ProxyState>,
    pub(super) connections: Connections,
    /// Signal to stop accepting connections.
    pub(super) close: watch::Sender<bool>,
    /// Signal to close idle keep-alive connections.
    pub(super) close_idle: watch::Sender<bool>,
    /// Duplicates of the listening sockets. A port stays open as long as its duplicate exists.
    pub(super) ports: Sockets,
}

impl GracefulShutdown {
    /// Drains connections within `drain_delay` + `drain_window` + `GRACE_TIMEOUT`. A second stop signal ends the drain
    /// immediately.
    pub(super) async fn drain(mut self, config: &Shutdown, urgent: bool, signals: &mut Signals) {
        let (delay, window) =
            if urgent { (Duration::ZERO, Duration::ZERO) } else { (config.drain_delay, config.drain_window) };
        tracing::info!(tunnels = self.shared.tunnels.open(), ?delay, ?window, "starting graceful shutdown");

        tokio::select! {
            () = self.close_connections(delay, window, config.skips_window) => {}
            _ = signals.stop_signal() => tracing::warn!("received a second stop signal, exiting immediately"),
        }

        let left = self.connections.open();
        if left > 0 {
            tracing::warn!(connections = left, "exiting with connections still open");
        }
    }

    /// Returns whether this replica carries calls, and no other can serve. A replica that replaces it needs its pins.
    fn awaits_successor(&self) -> bool {
        let routing = &self.shared.routing;
        let is_last = routing.cluster.as_ref().is_some_and(|cluster| !cluster.reports().another_can_serve());
        is_last && routing.router.shards().iter().any(|shard| routing.router.has_calls_on(shard.id))
    }

    async fn close_connections(&mut self, delay: Duration, window: Duration, is_single: bool) {
        tokio::time::sleep(delay).await;

        // Clients that cannot reconnect elsewhere are served for as long as possible.
        let deadline = Instant::now() + window;
        let is_needed = || if is_single { self.shared.budgets.has_transfers() } else { self.awaits_successor() };
        while is_needed() && Instant::now() < deadline {
            tokio::time::sleep(POLL_INTERVAL).await;
        }

        let (window, grace) = if is_single {
            (Duration::ZERO, RESTART_GRACE_TIMEOUT)
        } else {
            (deadline.saturating_duration_since(Instant::now()), GRACE_TIMEOUT)
        };

        self.close.send_replace(true);
        self.ports = Sockets::default();
        self.close_idle.send_replace(true);

        let end = Instant::now() + window + grace;
        let all_closed = async {
            self.close.closed().await;
            while self.connections.open() > 0 {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        let drain = async {
            self.shared.tunnels.drain(window).await;
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = all_closed => {}
            () = drain => {}
            () = tokio::time::sleep_until(end) => {}
        }
    }
}
