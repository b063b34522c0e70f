//! An established connection to an HAProxy peer, after the handshake.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::{Buf, BytesMut};
use proxy_base::liveness::TASKS;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpStream, tcp::OwnedWriteHalf},
    sync::mpsc,
    time::{Instant, MissedTickBehavior, interval, timeout},
};

use super::{
    message::{HEARTBEAT, ProtocolError, RESYNC_CONFIRM, RESYNC_PARTIAL, RESYNC_REQUEST},
    session::{Event, Session},
    table::UpdateOut,
};

/// Interval between heartbeats, the same as HAProxy's.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
/// Time without input after which a peer that sends heartbeats is considered dead. Also the TCP user timeout for all
/// peers.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time to wait for a peer to end a resync. HAProxy always ends its resyncs. If a peer does not, its updates
/// without a lifetime, which are ignored during the first resync, are accepted after this time.
pub(super) const RESYNC_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a single write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of bytes queued for writing: several times a full table of 200,000 rooms.
const MAX_QUEUED_BYTES: usize = 64 << 20;
/// Maximum number of events forwarded in one report.
const MAX_EVENTS: usize = 512;
/// Minimum free space in the read buffer, in bytes.
const READ_BUFFER_SIZE: usize = 16 * 1024;
/// Size in bytes at which batched updates are flushed to the writer.
const WRITE_CHUNK_SIZE: usize = 64 * 1024;

/// Message from a connection to the peering task, sent together with the connection's ID.
#[derive(Debug)]
pub(super) enum Report {
    Up(Up),
    Events(Vec<Event>),
    /// The connection closed for the given reason.
    Down(CloseReason),
}

/// Details of a newly established connection.
#[derive(Debug)]
pub(super) struct Up {
    pub(super) peer: String,
    pub(super) address: std::net::SocketAddr,
    pub(super) dialled: bool,
    pub(super) commands: mpsc::UnboundedSender<Command>,
}

/// Command from the peering task to a connection.
#[derive(Clone, Debug)]
pub(super) enum Command {
    SendUpdates(Arc<[UpdateOut]>),
    /// Signals the end of the resync that this replica is sending.
    EndResync,
    /// Requests a full resync from the peer.
    RequestResync,
    Close,
}

/// Reason why a connection closed.
#[derive(Debug, thiserror::Error)]
pub(super) enum CloseReason {
    #[error("closed by the peer")]
    Closed,
    #[error("replaced by a newer connection")]
    Replaced,
    #[error("no data received for 10 s")]
    Silent,
    #[error("the peer stopped reading")]
    Stuck,
    #[error("the peer reported a protocol error")]
    Refused,
    #[error("task panicked")]
    Panicked,
    #[error("invalid data from the peer: {0}")]
    Broken(#[from] ProtocolError),
    #[error("{0}")]
    Io(#[from] io::Error),
}

/// Sends one connection's reports to the peering task.
#[derive(Clone, Debug)]
pub(super) struct Reporter {
    pub(super) number: u64,
    pub(super) reports: mpsc::Sender<(u64, Report)>,
}

impl Reporter {
    /// Sends a report. Returns false if the peering task has stopped.
    pub(super) async fn send(&self, report: Report) -> bool {
        self.reports.send((self.number, report)).await.is_ok()
    }
}

/// Runs the connection until it closes, then reports the reason. `buffered` holds bytes that were read past the
/// handshake.
pub(super) async fn run(
    stream: TcpStream,
    buffered: BytesMut,
    session: Session,
    reporter: Reporter,
    commands: mpsc::UnboundedReceiver<Command>,
) {
    #[cfg(target_os = "linux")]
    let _ = socket2::SockRef::from(&stream).set_tcp_user_timeout(Some(IDLE_TIMEOUT));

    let (write_tx, write_rx) = mpsc::unbounded_channel();
    let queued_bytes = Arc::new(AtomicUsize::new(0));
    let (read, write) = stream.into_split();
    let writer = tokio::spawn(write_loop(write, write_rx, Arc::clone(&queued_bytes)));

    let now = Instant::now();
    let mut link = Link {
        session,
        read,
        bytes: buffered,
        write_tx,
        queued_bytes,
        reporter,
        commands,
        started_at: now,
        last_received: now,
    };

    let end = TASKS.run("HAProxy link", link.run()).await.unwrap_or(CloseReason::Panicked);
    if let CloseReason::Broken(broken) = &end {
        let _ = link.write_tx.send(broken.error_message().to_vec());
    }

    let Link { write_tx, reporter, .. } = link;
    // Dropping the sender makes the writer task exit once it has written everything in its queue.
    drop(write_tx);
    let _ = timeout(WRITE_TIMEOUT, writer).await;
    reporter.send(Report::Down(end)).await;
}

struct Link {
    session: Session,
    read: tokio::net::tcp::OwnedReadHalf,
    bytes: BytesMut,
    write_tx: mpsc::UnboundedSender<Vec<u8>>,
    queued_bytes: Arc<AtomicUsize>,
    reporter: Reporter,
    commands: mpsc::UnboundedReceiver<Command>,
    started_at: Instant,
    last_received: Instant,
}

impl Link {
    async fn run(&mut self) -> CloseReason {
        match self.try_run().await {
            Ok(never) => match never {},
            Err(end) => end,
        }
    }

    async fn try_run(&mut self) -> Result<std::convert::Infallible, CloseReason> {
        self.write(RESYNC_REQUEST.to_vec())?;
        let mut heartbeat = interval(HEARTBEAT_INTERVAL);
        heartbeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        self.process_input().await?;

        loop {
            // The buffer stays bounded, because it holds at most one incomplete message of limited size.
            self.bytes.reserve(READ_BUFFER_SIZE);
            tokio::select! {
                read = self.read.read_buf(&mut self.bytes) => {
                    if read? == 0 {
                        return Err(CloseReason::Closed);
                    }
                    self.last_received = Instant::now();
                    self.process_input().await?;
                }
                command = self.commands.recv() => match command {
                    Some(command) => self.execute(command)?,
                    None => return Err(CloseReason::Replaced),
                },
                _ = heartbeat.tick() => {
                    if self.session.sends_heartbeats() && self.last_received.elapsed() > IDLE_TIMEOUT {
                        return Err(CloseReason::Silent);
                    }
                    if self.started_at.elapsed() > RESYNC_TIMEOUT {
                        self.session.stop_waiting_for_resync();
                    }
                    self.write(HEARTBEAT.to_vec())?;
                }
            }
        }
    }

    /// Parses the buffered messages, forwards their events and acknowledges the updates.
    async fn process_input(&mut self) -> Result<(), CloseReason> {
        let mut events = Vec::new();
        while let Some((event, length)) = self.session.take(&self.bytes)? {
            self.bytes.advance(length);
            let Some(event) = event else { continue };
            match &event {
                Event::ResyncEnd { .. } => self.write(RESYNC_CONFIRM.to_vec())?,
                Event::Refused => return Err(CloseReason::Refused),
                Event::Defined { .. } | Event::UpdateIn(_) | Event::ResyncRequested => {}
            }

            events.push(event);
            if events.len() >= MAX_EVENTS {
                self.forward(std::mem::take(&mut events)).await?;
            }
        }

        if !events.is_empty() {
            self.forward(events).await?;
        }
        if let Some(ack) = self.session.acknowledge() {
            self.write(ack)?;
        }
        Ok(())
    }

    async fn forward(&self, events: Vec<Event>) -> Result<(), CloseReason> {
        if self.reporter.send(Report::Events(events)).await { Ok(()) } else { Err(CloseReason::Replaced) }
    }

    fn execute(&mut self, command: Command) -> Result<(), CloseReason> {
        match command {
            Command::SendUpdates(updates) => {
                let mut out = Vec::new();
                for UpdateOut { key, server, left } in updates.iter() {
                    self.session.write_update(&mut out, key, server, *left);
                    if out.len() >= WRITE_CHUNK_SIZE {
                        self.write(std::mem::take(&mut out))?;
                    }
                }
                if out.is_empty() { Ok(()) } else { self.write(out) }
            }
            // Always send "resync partial". "Resync finished" would apply to all tables of the `peers` section, so
            // HAProxy would not request a resync from any other peer, although this replica has sent only one table.
            Command::EndResync => self.write(RESYNC_PARTIAL.to_vec()),
            Command::RequestResync => self.write(RESYNC_REQUEST.to_vec()),
            Command::Close => Err(CloseReason::Replaced),
        }
    }

    fn write(&self, bytes: Vec<u8>) -> Result<(), CloseReason> {
        if self.queued_bytes.fetch_add(bytes.len(), Relaxed) > MAX_QUEUED_BYTES || self.write_tx.send(bytes).is_err() {
            return Err(CloseReason::Stuck);
        }
        Ok(())
    }
}

async fn write_loop(
    mut to: OwnedWriteHalf,
    mut write_rx: mpsc::UnboundedReceiver<Vec<u8>>,
    queued_bytes: Arc<AtomicUsize>,
) {
    while let Some(bytes) = write_rx.recv().await {
        if !matches!(timeout(WRITE_TIMEOUT, to.write_all(&bytes)).await, Ok(Ok(()))) {
            return;
        }
        queued_bytes.fetch_sub(bytes.len(), Relaxed);
    }

    let _ = timeout(WRITE_TIMEOUT, to.shutdown()).await;
}

#[cfg(test)]
mod tests {
    use proxy_routing::fixtures::sockets;

    use super::*;
    use crate::session::SharedDefinition;

    /// Returns why the connection closes when the peer sends `input` and then stays silent, or `None` if it stays open.
    async fn end(input: &[u8]) -> Option<CloseReason> {
        let (mut peer, stream) = sockets().await;
        peer.write_all(input).await.unwrap();
        let (reports, mut report_rx) = mpsc::channel(8);
        let (_commands, command_rx) = mpsc::unbounded_channel();
        let session = Session::new("rooms", SharedDefinition::default());
        tokio::spawn(run(stream, BytesMut::new(), session, Reporter { number: 1, reports }, command_rx));
        match timeout(10 * IDLE_TIMEOUT, report_rx.recv()).await {
            Ok(Some((_, Report::Down(end)))) => Some(end),
            Ok(other) => panic!("{other:?}"),
            Err(_) => None,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn idle_timeout_applies_only_to_peers_with_heartbeats() {
        let old = end(&RESYNC_CONFIRM).await;
        assert!(old.is_none(), "{old:?}");
        let with_heartbeat = end(&HEARTBEAT).await;
        assert!(matches!(with_heartbeat, Some(CloseReason::Silent)), "{with_heartbeat:?}");
    }
}
