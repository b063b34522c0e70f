//! The main loop, which handles signals, reload requests and connections to the upgrade socket.

use std::{io, sync::Arc, time::Duration};

use proxy_status::admin::ReloadRequest;
use tokio::{net::UnixStream, sync::mpsc};

use crate::{
    app::{
        capacity,
        metrics::LifecycleMetrics,
        notify,
        reload::Reloader,
        shutdown::{SignalAction, Signals},
    },
    upgrade::{
        hand_over::HandOver,
        new_process::{NewProcess, NewProcessError},
        socket::{Caller, UpgradeSocket},
        sockets::Sockets,
        wire::{self, Message},
    },
};

/// Time to wait for a new process to exit by itself after a failed hand-over. Requests for unknown rooms may be blocked
/// during this time.
const NEW_PROCESS_EXIT_TIMEOUT: Duration = Duration::from_millis(500);
/// Timeout for a whole hand-over. Reloads are blocked during a hand-over, and without this timeout, a hung snapshot
/// write or a new process that stops reading would block the main loop indefinitely.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(60);

/// The reason why the main loop ended.
pub(crate) enum StopReason {
    /// A stop signal was received. `urgent` is true for SIGINT.
    Signal { urgent: bool },
    /// A new process has taken over. Holds the connection to that process.
    HandedOver(UnixStream),
}

/// State of the main loop.
pub(crate) struct MainLoop {
    hand_over: HandOver,
    metrics: Arc<LifecycleMetrics>,
    /// `None` if `upgrade.socket` is not configured.
    socket: Option<UpgradeSocket>,
    callers: Option<mpsc::Receiver<Caller>>,
    new_process: Option<NewProcess>,
    /// Connections of operators who are waiting for the result of an upgrade.
    waiting: Vec<UnixStream>,
}

impl MainLoop {
    pub(crate) fn new(hand_over: HandOver, socket: Option<UpgradeSocket>, metrics: Arc<LifecycleMetrics>) -> Self {
        Self { hand_over, metrics, socket, callers: None, new_process: None, waiting: Vec::new() }
    }

    /// Opens the upgrade socket and runs until a stop signal or a successful hand-over. After this returns, reload
    /// requests fail, because `reloads` is dropped.
    pub(crate) async fn run(
        &mut self,
        signals: &mut Signals,
        reloader: &mut Reloader,
        mut reloads: mpsc::Receiver<ReloadRequest>,
    ) -> StopReason {
        self.open();

        loop {
            tokio::select! {
                action = signals.next() => match action {
                    // `reload` logs its own result.
                    SignalAction::Reload => drop(reloader.reload().await),
                    SignalAction::Upgrade => self.start_new_process().await,
                    SignalAction::Stop { urgent } => return StopReason::Signal { urgent },
                },
                Some(request) = reloads.recv() => {
                    // A request that timed out while it was queued has been reported as failed, so it must not apply.
                    if !request.is_closed() {
                        // A send error means that the client has disconnected.
                        drop(request.send(reloader.reload().await));
                    }
                }
                caller = next_caller(&mut self.callers) => match caller {
                    Caller::Operator { stream, if_needed } => {
                        self.waiting.push(stream);
                        self.serve_operator(reloader, if_needed).await;
                    }
                    Caller::NewProcess(stream) => {
                        let pid = stream.peer_cred().ok().and_then(|peer| peer.pid()).unwrap_or(0);
                        tokio::select! {
                            handed_over = self.hand_over(stream) => match handed_over {
                                Ok(link) => return self.handed_over(link, pid).await,
                                Err(error) => {
                                    let why = self.failure_reason(&error).await;
                                    self.abort_upgrade(&why).await;
                                }
                            },
                            urgent = signals.stop_signal() => {
                                self.abort_upgrade("received a stop signal").await;
                                return StopReason::Signal { urgent };
                            }
                        }
                    }
                },
                failed = failed(&mut self.new_process) => {
                    self.abort_upgrade(&failed.to_string()).await;
                }
            }
        }
    }

    /// Removes the upgrade socket, so that no process can take over during shutdown, and returns the duplicated
    /// listening sockets for the caller to close.
    pub(crate) fn release_ports(&mut self) -> Sockets {
        if let Some(socket) = self.socket.take() {
            socket.remove();
        }
        std::mem::take(&mut self.hand_over.ports)
    }

    /// Writes the final snapshot before the process exits.
    pub(crate) async fn write_final_snapshot(self) {
        if let Some(mut snapshots) = self.hand_over.snapshots {
            let _ = snapshots.overrides.save().await;
            snapshots.stop().await;

            // `write_now` logs and counts its own errors.
            let is_written = snapshots.writer.write_now().await.is_ok();
            if is_written && self.hand_over.shared.routing.cluster.is_none() {
                snapshots.writer.mark_complete().await;
            }
        }
    }

    fn open(&mut self) {
        let Some(socket) = &mut self.socket else { return };
        match socket.open(&self.hand_over.shared, self.hand_over.room_key) {
            Ok(callers) => self.callers = Some(callers),
            Err(error) => tracing::error!(%error, "cannot open upgrade.socket; in-place upgrades are unavailable"),
        }
    }

    /// Starts an upgrade for an operator. With `if_needed`, it reloads instead if the binary is unchanged and a reload
    /// can apply the configuration. A reload is less disruptive, because after an upgrade the old process closes its
    /// connections at the end of `upgrade.window`.
    async fn serve_operator(&mut self, reloader: &mut Reloader, if_needed: bool) {
        if if_needed
            && self.new_process.is_none()
            && NewProcess::has_same_binary()
            && let Some(result) = reloader.reload_if_possible().await
        {
            let reply = result.map_or_else(|refused| Message::No(refused.error), |_| Message::Reloaded);
            return self.reply_to_operators(&reply).await;
        }

        self.start_new_process().await;
    }

    async fn start_new_process(&mut self) {
        if self.socket.is_none() {
            self.reply_to_operators(&Message::No("upgrade.socket is not configured".into())).await;
            return tracing::warn!("upgrade requested, but upgrade.socket is not configured");
        }
        if self.new_process.is_some() {
            return tracing::info!("upgrade requested, but one is already in progress");
        }

        let shared = &self.hand_over.shared;
        let has_old_process = !shared.tunnels.old_processes.process_ids().is_empty();
        if let Err(why) = capacity::check_room_for_upgrade(shared.routing.router.len(), has_old_process) {
            return self.abort_upgrade(&why).await;
        }

        match NewProcess::start() {
            Ok(new_process) => self.new_process = Some(new_process),
            Err(error) => self.abort_upgrade(&format!("cannot start a process: {error}")).await,
        }
    }

    async fn hand_over(&mut self, stream: UnixStream) -> io::Result<UnixStream> {
        let socket = self.socket.as_mut().ok_or_else(|| io::Error::other("no socket"))?;
        // From here on, clients of the upgrade socket wait until the new process accepts their connections or this
        // process resumes accepting.
        socket.close();
        tokio::time::timeout(HAND_OVER_TIMEOUT, self.hand_over.hand_over(stream, socket)).await?
    }

    async fn handed_over(&mut self, link: UnixStream, pid: i32) -> StopReason {
        self.new_process = None;
        let pid = u32::try_from(pid).unwrap_or(0);
        notify::main_process(pid);
        self.reply_to_operators(&Message::Done { pid }).await;

        self.hand_over.shared.tunnels.old_processes.release();
        // Close the duplicated sockets. They would keep the ports listening after the new process has exited.
        self.hand_over.ports = Sockets::default();
        self.socket = None;
        StopReason::HandedOver(link)
    }

    /// Returns the reason for a failed hand-over. A new process that gives up closes its connection, logs the cause and
    /// exits, so this waits briefly for its exit status.
    async fn failure_reason(&mut self, error: &io::Error) -> String {
        if let Some(new_process) = &mut self.new_process
            && let Ok(failed) = tokio::time::timeout(NEW_PROCESS_EXIT_TIMEOUT, new_process.failed()).await
        {
            return failed.to_string();
        }
        format!("connection to the new process failed: {error}")
    }

    async fn abort_upgrade(&mut self, why: &str) {
        self.metrics.upgrade_failures.inc();
        tracing::error!("upgrade failed, this process continues to serve: {why}");

        if let Some(new_process) = self.new_process.take() {
            new_process.kill();
        }
        self.hand_over.roll_back().await;

        self.reply_to_operators(&Message::No(why.to_owned())).await;
        self.reopen();
    }

    fn reopen(&mut self) {
        if let Some(socket) = &mut self.socket {
            socket.close();
        }
        self.open();
    }

    async fn reply_to_operators(&mut self, message: &Message) {
        for mut operator in self.waiting.drain(..) {
            // Ignore the error: the operator may have disconnected.
            let _ = wire::send(&mut operator, message).await;
        }
    }
}

async fn next_caller(callers: &mut Option<mpsc::Receiver<Caller>>) -> Caller {
    if let Some(callers) = callers
        && let Some(caller) = callers.recv().await
    {
        return caller;
    }
    std::future::pending().await
}

async fn failed(new_process: &mut Option<NewProcess>) -> NewProcessError {
    match new_process {
        Some(new_process) => new_process.failed().await,
        None => std::future::pending().await,
    }
}
