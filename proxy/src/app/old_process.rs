//! The old process after a hand-over. It serves its existing connections until they close or `upgrade.window` ends.

use std::{io::ErrorKind, path::PathBuf, sync::Arc, time::Duration};

use common::backoff::Backoff;
use futures_util::future::join;
use proxy_base::liveness::TASKS;
use proxy_http::{ProxyState, limits::Connections};
use proxy_meetings::shard_module::Modules;
use tokio::{
    net::UnixStream,
    sync::watch,
    time::{Instant, MissedTickBehavior, sleep},
};

use crate::{
    app::shutdown::{GRACE_TIMEOUT, SignalAction, Signals},
    upgrade::{
        link,
        new_process::NewProcess,
        socket::{self, hello},
        wire::{self, Intent},
    },
};

/// Interval between attempts to connect to the active process.
const RECONNECT_INTERVAL: Duration = Duration::from_millis(200);
/// Initial and maximum delay before this process starts a replacement for a crashed successor. A supervisor may not
/// notice the crash, because the service still has a process. The delay doubles with each attempt.
const REPLACEMENT_DELAY: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));
/// Interval between log messages about the remaining connections.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Interval between checks for whether all connections have closed.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A process that has handed over and only serves its remaining connections.
pub(crate) struct OldProcess {
    pub(crate) shared: Arc<ProxyState>,
    pub(crate) modules: Arc<Modules>,
    pub(crate) connections: Connections,
    /// Signal that closes idle connections when it is set to true.
    pub(crate) close_idle: watch::Sender<bool>,
    pub(crate) socket: PathBuf,
    pub(crate) room_key: u64,
    /// `upgrade.window`
    pub(crate) window: Duration,
    /// `shutdown.drain_window`
    pub(crate) drain_window: Duration,
}

impl OldProcess {
    /// Runs until the last connection has closed, or has been drained after the upgrade window.
    pub(crate) async fn run(self, link: UnixStream, signals: &mut Signals) {
        let tunnels = self.shared.tunnels.open();
        let connections = self.connections.open();
        tracing::info!(
            tunnels, connections, window = ?self.window,
            "handed over: this process serves its existing connections until they close"
        );

        let shared = Arc::clone(&self.shared);
        let mut link = Some(link);
        let socket = self.socket.clone();
        let room_key = self.room_key;
        let start = move || maintain_link(Arc::clone(&shared), link.take(), socket.clone(), room_key);
        let link_task = tokio::spawn(TASKS.restarting("upgrade link", start));

        if self.wait(signals).await {
            self.modules.sign_off().await;
        } else {
            self.close_idle.send_replace(true);
            tracing::info!(
                tunnels = self.shared.tunnels.open(), over = ?self.drain_window,
                "closing the remaining connections so that clients reconnect"
            );

            let drain = join(self.shared.tunnels.drain(self.drain_window), sleep(self.drain_window + GRACE_TIMEOUT));
            tokio::select! {
                _ = drain => {}
                () = self.all_closed() => {}
                _ = signals.stop_signal() => tracing::warn!("received a second stop signal, exiting immediately"),
            }
        }

        link_task.abort();
        match self.connections.open() {
            0 => tracing::info!("old process has no connections left"),
            left => tracing::warn!(connections = left, "exiting with connections still open"),
        }
    }

    /// Returns true when the last connection has closed, or false when the upgrade window ends or a stop signal
    /// arrives.
    async fn wait(&self, signals: &mut Signals) -> bool {
        let end = Instant::now() + self.window;
        let mut log_tick = tokio::time::interval_at(Instant::now() + LOG_INTERVAL, LOG_INTERVAL);
        log_tick.set_missed_tick_behavior(MissedTickBehavior::Delay);

        loop {
            tokio::select! {
                () = self.all_closed() => return true,
                () = tokio::time::sleep_until(end) => return false,
                _ = log_tick.tick() => {
                    let tunnels = self.shared.tunnels.open();
                    let connections = self.connections.open();
                    let left = end.saturating_duration_since(Instant::now());
                    tracing::info!(
                        tunnels, connections, window_left_s = left.as_secs(),
                        "old process still has open connections"
                    );
                }
                action = signals.next() => match action {
                    SignalAction::Stop { .. } => return false,
                    SignalAction::Reload | SignalAction::Upgrade => {
                        tracing::warn!("this process has handed over; send signals to the new process");
                    }
                },
            }
        }
    }

    async fn all_closed(&self) {
        while self.connections.open() > 0 {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Maintains a link to the active process, and starts a replacement if that process has crashed.
async fn maintain_link(shared: Arc<ProxyState>, mut next: Option<UnixStream>, socket: PathBuf, room_key: u64) {
    let mut backoff = REPLACEMENT_DELAY;
    let mut delay = backoff.next_delay();
    let mut since = Instant::now();

    loop {
        if let Some(stream) = next.take() {
            if let Err(error) = link::follow_new(stream, &shared).await {
                // An error is also expected when the active process hands over or exits.
                tracing::debug!(%error, "lost the link to the active process; reconnecting");
            }
            since = Instant::now();
        }

        match connect_to_active(&socket, room_key).await {
            Ok(stream) => next = Some(stream),
            // A process that shuts down cleanly removes its socket and must not be replaced. Only a refused connection
            // indicates a crash.
            Err(error) if since.elapsed() < delay || error.kind() != ErrorKind::ConnectionRefused => {
                tracing::debug!(%error, "cannot connect to an active process");
                sleep(RECONNECT_INTERVAL).await;
            }
            Err(_) => {
                tracing::error!(
                    "the process that took over has exited and no process is serving; starting a replacement"
                );
                if let Err(error) = NewProcess::start() {
                    tracing::error!(%error, "cannot start a replacement process");
                }
                delay = backoff.next_delay();
                since = Instant::now();
            }
        }
    }
}

async fn connect_to_active(socket: &std::path::Path, room_key: u64) -> std::io::Result<UnixStream> {
    let mut stream = UnixStream::connect(socket).await?;
    if !socket::is_same_user(&stream) {
        return Err(std::io::Error::other("the upgrade socket belongs to another user"));
    }

    wire::send(&mut stream, &hello(Intent::Bond, room_key)).await?;
    Ok(stream)
}
