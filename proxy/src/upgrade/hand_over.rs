//! The old process's side of an upgrade: transfers sockets and state, and can roll back until the new process serves.

use std::{io, sync::Arc, time::Duration};

use anyhow::Context;
use proxy_base::{carry::Owner, liveness::TASKS};
use proxy_http::ProxyState;
use proxy_routing::{
    replicas::membership::Membership,
    snapshot::{OverrideStore, SnapshotWriter},
};
use proxy_status::admin::AdminState;
use tokio::{net::UnixStream, task::JoinHandle, time::Instant};

use super::{
    pins::PinSender,
    socket::UpgradeSocket,
    state,
    wire::{self, Message, Role},
};
use crate::upgrade::sockets::Sockets;

/// Timeout for the new process to become ready, which includes discovering its shards.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for the new process to start serving after the final pins are sent. It waits up to a second for cluster
/// links.
const SERVING_TIMEOUT: Duration = Duration::from_secs(10);

/// Resources that are transferred or paused during a handover.
pub(crate) struct HandOver {
    pub(crate) shared: Arc<ProxyState>,
    pub(crate) admin: AdminState,
    pub(crate) room_key: u64,
    pub(crate) ports: Sockets,
    pub(crate) membership: Option<Membership>,
    pub(crate) snapshots: Option<Snapshots>,
    /// Number of processes that preceded this one.
    pub(crate) generation: u32,
}

/// Periodic snapshot task, which only one process may run at a time.
pub(crate) struct Snapshots {
    pub(crate) writer: Arc<SnapshotWriter>,
    pub(crate) overrides: Arc<OverrideStore>,
    pub(super) interval: Duration,
    running: Option<JoinHandle<()>>,
}

impl Snapshots {
    pub(crate) fn new(writer: Arc<SnapshotWriter>, overrides: Arc<OverrideStore>, interval: Duration) -> Self {
        Self { writer, overrides, interval, running: None }
    }

    /// Starts writing snapshots periodically.
    pub(crate) fn start(&mut self) {
        self.running = Some(tokio::spawn(self.periodic_writes()));
    }

    fn periodic_writes(&self) -> impl Future<Output = ()> + use<> {
        self.overrides.enable();
        let writer = Arc::clone(&self.writer);
        let overrides = Arc::clone(&self.overrides);
        let interval = self.interval;

        TASKS.restarting("snapshot", move || {
            let pins = Arc::clone(&writer).run(interval);
            let overrides = Arc::clone(&overrides).run();
            async {
                tokio::join!(pins, overrides);
            }
        })
    }

    /// Like [`Self::start`], but also writes a snapshot immediately, because the last one is from the previous process.
    pub(crate) fn take_over(&mut self) {
        let writer = Arc::clone(&self.writer);
        let periodic_writes = self.periodic_writes();

        self.running = Some(tokio::spawn(async move {
            // `write_now` counts and logs its own failures.
            drop(writer.write_now().await);
            periodic_writes.await;
        }));
    }

    /// Stops the periodic writes and waits for any write in progress.
    pub(crate) async fn stop(&mut self) {
        if let Some(running) = self.running.take() {
            running.abort();
        }
        self.overrides.disable().await;
        self.writer.settle().await;
    }
}

impl HandOver {
    /// Hands over to the process at the other end of `stream`, and returns the stream as the link to it. If this fails
    /// or is cancelled, call [`Self::roll_back`] to resume normal operation.
    ///
    /// # Errors
    /// Fails if the new process exits or times out before it serves.
    pub(crate) async fn hand_over(&mut self, mut stream: UnixStream, socket: &UpgradeSocket) -> io::Result<UnixStream> {
        wire::send(&mut stream, &self.welcome()).await?;

        let mut sockets = self.ports.copies()?;
        sockets.push((Role::Upgrade, socket.path().display().to_string(), socket.socket()?));
        let named = sockets.iter().map(|(role, name, _)| (*role, name.clone())).collect();
        wire::send(&mut stream, &Message::Sockets(named)).await?;
        let passed: Vec<_> = sockets.iter().map(|(.., socket)| socket).collect();
        wire::send_sockets(&stream, &passed).await?;
        drop(sockets);

        self.send_overrides(&mut stream).await?;
        self.send_sections(&mut stream, &state::early_owners(&self.admin.meeting_check)).await?;

        let mut sent = PinSender::new(self.room_key);
        let router = Arc::clone(&self.shared.routing.router);
        let clock = self.shared.routing.clock;
        let pins = sent.send_changes(&router, clock, &mut stream).await?;
        wire::send(&mut stream, &Message::Table).await?;
        expect_message(&mut stream, READY_TIMEOUT, |message| matches!(message, Message::Ready)).await?;

        // Send the changed pins once more while requests are still being served, so that few remain to be sent while
        // placement is paused.
        let more = sent.send_changes(&router, clock, &mut stream).await?;

        if let Some(snapshots) = &mut self.snapshots {
            snapshots.stop().await;
        }
        self.send_sections(&mut stream, &state::owners(&self.shared, &self.admin)).await?;

        self.shared.routing.decider.pause();
        let paused_at = Instant::now();
        self.send_sections(&mut stream, &state::late_owners(&self.admin)).await?;
        if let Some(membership) = &mut self.membership {
            membership.leave().await;
        }

        self.send_overrides(&mut stream).await?;
        let last = sent.send_changes(&router, clock, &mut stream).await?;
        wire::send(&mut stream, &Message::Yours).await?;
        expect_message(&mut stream, SERVING_TIMEOUT, |message| matches!(message, Message::Serving)).await?;

        // If the new process died after sending `Serving`, this send fails and the handover is rolled back.
        wire::send(&mut stream, &Message::Accept).await?;
        tracing::info!(pins, more, last, parked_ms = paused_at.elapsed().as_millis(), "handed over");
        Ok(stream)
    }

    fn welcome(&self) -> Message {
        let router = &self.shared.routing.router;
        let known = router.shards();
        let tunnels = self.shared.tunnels.open_by_shard();

        let discovered = known.iter().filter(|shard| !shard.addresses.is_empty());
        let in_use = discovered.filter(|shard| router.rooms_on(shard.id) > 0 || tunnels.contains_key(&shard.id));
        Message::Welcome {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            generation: self.generation,
            shards: in_use.map(|shard| (shard.name.clone(), shard.addresses.to_vec())).collect(),
            incomplete: !router.is_complete(),
            pid: std::process::id().try_into().ok(),
        }
    }

    async fn send_overrides(&self, stream: &mut UnixStream) -> io::Result<()> {
        wire::send(stream, &Message::Orders(self.shared.routing.router.overrides())).await
    }

    async fn send_sections(&self, stream: &mut UnixStream, owners: &[&dyn Owner]) -> io::Result<()> {
        for owner in owners {
            wire::send_section(stream, owner.section(), &owner.write(self.shared.routing.clock)).await?;
        }
        Ok(())
    }

    async fn rejoin_cluster(&self, membership: &Membership) -> anyhow::Result<()> {
        let listener = self.ports.reopen(Role::Mesh).context("listening on the mesh port again")?;
        membership.rejoin(listener).await
    }

    /// Rolls back a handover: rejoins the cluster, and resumes placing rooms and writing snapshots.
    pub(crate) async fn roll_back(&mut self) {
        let still_placing = self.shared.routing.decider.is_local();
        if let Some(membership) = &self.membership
            && !still_placing
            && let Err(error) = self.rejoin_cluster(membership).await
        {
            tracing::error!("this replica failed to rejoin the cluster and must be restarted: {error:#}");
            TASKS.fail("membership");
        }

        self.shared.routing.decider.resume();
        if let Some(snapshots) = &mut self.snapshots
            && snapshots.running.is_none()
        {
            snapshots.start();
        }
    }
}

async fn expect_message(
    stream: &mut UnixStream,
    limit: Duration,
    is_expected: impl Fn(&Message) -> bool,
) -> io::Result<()> {
    let message = wire::within(limit, wire::receive_message(stream)).await?;
    if is_expected(&message) { Ok(()) } else { Err(wire::unexpected(&message)) }
}
