//! Runs an established link: sends frames from the two lanes and forwards received frames.

use std::{io, sync::Arc, time::Duration};

use bytes::Bytes;
use proxy_base::liveness::TASKS;
use router_core::cluster::{Lane, ReplicaId};
use socket2::{SockRef, TcpKeepalive};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, BufReader},
    net::{
        TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
};

use super::{
    MeshEvent,
    counters::{Counters, Direction},
    frame::{self, FrameError},
    lanes::{Filled, Lanes, Phase, Report},
    noise::{Opener, Sealer, Session},
    table::{LinkRegistration, Table},
};

/// TCP user timeout: the peer is considered dead if sent data stays unacknowledged for this long. It also closes a link
/// whose peer stops reading for this long.
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(8);
/// Idle time before the first TCP keepalive probe.
const KEEPALIVE_DELAY: Duration = Duration::from_secs(4);
/// Interval between TCP keepalive probes. Together with [`TCP_USER_TIMEOUT`], it detects a dead peer within 10 s.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);
/// Limit on unsent bytes in the kernel's buffer, so that at most one bulk frame is ahead of an urgent one.
const MAX_UNSENT_BYTES: u32 = 16 * 1024;
/// Time for a closing link to flush its urgent frames and for the peer to close its side.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum total size of one replica's frames that have been delivered as events but not dropped yet. At this limit,
/// the link stops reading. It equals four snapshot chunks, and bounds the memory use and the lag of a joining replica.
const MAX_UNCONSUMED_BYTES: usize = 128 * 1024;
/// Size of the read buffer, which lets one read return several small messages.
const READ_BUFFER: usize = 16 * 1024;

/// Sets the socket options. Called before the handshake.
pub(super) fn configure_socket(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_DELAY).with_interval(KEEPALIVE_INTERVAL);
    socket.set_tcp_keepalive(&keepalive)?;

    #[cfg(target_os = "linux")]
    {
        socket.set_tcp_user_timeout(Some(TCP_USER_TIMEOUT))?;
        socket.set_tcp_notsent_lowat(MAX_UNSENT_BYTES)?;
    }
    Ok(())
}

/// Reason why a link closed.
#[derive(Debug, thiserror::Error)]
enum LinkEnd {
    #[error("closed by the other replica")]
    Eof,
    #[error("closed by this replica")]
    Closed,
    #[error("replaced by a new connection")]
    Killed,
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("message encryption or decryption failed")]
    Seal(#[from] snow::Error),
    #[error("{0}")]
    Frame(#[from] FrameError),
    #[error("this process is shutting down")]
    ReceiverDropped,
    #[error("task panicked")]
    Panicked,
}

/// A decrypted message and its share of `MAX_UNCONSUMED_BYTES`, which is released once all its frames are dropped.
struct DecryptedMessage {
    plain: Vec<u8>,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for DecryptedMessage {
    fn as_ref(&self) -> &[u8] {
        &self.plain
    }
}

/// Handles that a link shares with the mesh.
pub(super) struct Link {
    pub(super) events: mpsc::Sender<MeshEvent>,
    pub(super) counters: Arc<Counters>,
    pub(super) table: Arc<Table>,
}

impl Link {
    /// Runs a link until it closes. First writes `first`, which is the handshake's verdict on the accepting side and
    /// empty on the dialling side. Then reports [`MeshEvent::Up`], the received frames and [`MeshEvent::Down`].
    pub(super) async fn run(self, stream: TcpStream, session: Session, registration: LinkRegistration, first: Vec<u8>) {
        let LinkRegistration { node, tag, lanes, replaced: before, ended } = registration;
        let (read, mut write) = stream.into_split();

        let opened = tokio::select! {
            opened = write.write_all(&first) => opened.map_err(LinkEnd::from),
            () = lanes.reached(Phase::Dead) => Err(LinkEnd::Killed),
        };
        if opened.is_err() {
            self.table.remove(node.id, tag);
        }

        if let Some(before) = before {
            // Wait until the link that this one replaces has reported its last event, so that the events stay in order.
            // That link then drops the sending side of `before`.
            let _ = before.await;
        }

        let end = match opened {
            Ok(()) if self.events.send(MeshEvent::Up(node)).await.is_err() => LinkEnd::ReceiverDropped,
            Ok(()) => {
                tracing::info!(replica = %node.id, address = %node.address, "linked");
                let carry = self.carry(read, write, session, node.id, &lanes);
                TASKS.run("mesh link", carry).await.unwrap_or(LinkEnd::Panicked)
            }
            Err(error) => {
                tracing::debug!(replica = %node.id, %error, "link closed before it was established");
                return;
            }
        };

        self.table.remove(node.id, tag);
        match &end {
            LinkEnd::Seal(_) | LinkEnd::Frame(_) => {
                self.counters.protocol_error();
                tracing::warn!(replica = %node.id, address = %node.address, why = %end, "link broken");
            }
            _ => tracing::info!(replica = %node.id, address = %node.address, why = %end, "link ended"),
        }

        // This fails only if the event receiver is gone.
        let _ = self.events.send(MeshEvent::Down(node.id)).await;
        drop(ended);
    }

    async fn carry(
        &self,
        read: OwnedReadHalf,
        write: OwnedWriteHalf,
        session: Session,
        peer: ReplicaId,
        lanes: &Lanes,
    ) -> LinkEnd {
        let end = |ended: Result<LinkEnd, LinkEnd>| ended.unwrap_or_else(|end| end);
        tokio::select! {
            ended = self.receive(read, session.opener, peer) => end(ended),
            ended = self.transmit(write, session.sealer, lanes) => end(ended),
            ended = self.report(peer, lanes) => ended,
            () = lanes.reached(Phase::Dead) => LinkEnd::Killed,
            () = async { lanes.reached(Phase::Closing).await; tokio::time::sleep(CLOSE_TIMEOUT).await } => LinkEnd::Closed,
        }
    }

    /// Reads frames and forwards them. A slow consumer applies backpressure.
    async fn receive(&self, read: OwnedReadHalf, mut opener: Opener, peer: ReplicaId) -> Result<LinkEnd, LinkEnd> {
        let mut read = BufReader::with_capacity(READ_BUFFER, read);
        let mut sealed = Vec::new();
        let space = Arc::new(Semaphore::new(MAX_UNCONSUMED_BYTES));

        loop {
            let length = match read.read_u16().await {
                Ok(length) => length,
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(LinkEnd::Eof),
                Err(error) => return Err(error.into()),
            };
            sealed.resize(usize::from(length), 0);
            read.read_exact(&mut sealed).await?;

            // The permit is released when the message's last frame is dropped. The semaphore is never closed.
            let space =
                Arc::clone(&space).acquire_many_owned(length.into()).await.map_err(|_| LinkEnd::ReceiverDropped)?;
            let message = DecryptedMessage { plain: opener.open(&sealed)?, _permit: space };

            for frame in frame::split(Bytes::from_owner(message)) {
                let (lane, bytes) = frame?;
                self.counters.frame(lane, Direction::In, 1, bytes.len());
                if self.events.send(MeshEvent::Frame { from: peer, bytes }).await.is_err() {
                    return Ok(LinkEnd::ReceiverDropped);
                }
            }
        }
    }

    /// Sends queued frames. Each write holds as many urgent frames as fit in one message, or one bulk frame.
    async fn transmit(&self, mut write: OwnedWriteHalf, mut sealer: Sealer, lanes: &Lanes) -> Result<LinkEnd, LinkEnd> {
        let mut plain = Vec::new();
        let mut sealed = Vec::new();

        loop {
            match lanes.fill(&mut plain) {
                Filled::Frames(lane, count) => {
                    sealer.seal(&plain, &mut sealed)?;
                    write.write_all(&sealed).await?;

                    let headers = usize::try_from(count).unwrap_or(0) * frame::HEADER_LEN;
                    self.counters.frame(lane, Direction::Out, count, plain.len() - headers);
                    if lane == Lane::Bulk {
                        lanes.written(lane);
                    }
                }
                Filled::Nothing => lanes.filled().await,
                Filled::Finished => {
                    write.shutdown().await?;
                    // Wait for the peer to close too. Dropping a socket with unread data resets the connection, and the
                    // peer might then lose the data just written.
                    std::future::pending::<()>().await;
                }
            }
        }
    }

    async fn report(&self, peer: ReplicaId, lanes: &Lanes) -> LinkEnd {
        loop {
            let event = match lanes.report().await {
                Report::Overflowed => MeshEvent::Overflowed(peer),
                Report::BulkDrained => MeshEvent::BulkDrained(peer),
            };
            if self.events.send(event).await.is_err() {
                return LinkEnd::ReceiverDropped;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn socket_detects_dead_peer_within_ten_seconds_and_sets_nodelay() {
        let (stream, _other) = crate::fixtures::sockets().await;
        configure_socket(&stream).unwrap();
        assert!(stream.nodelay().unwrap());
        let socket = SockRef::from(&stream);
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap() + KEEPALIVE_INTERVAL, Duration::from_secs(6));
        #[cfg(target_os = "linux")]
        assert_eq!(socket.tcp_user_timeout().unwrap(), Some(TCP_USER_TIMEOUT));
        assert!(TCP_USER_TIMEOUT + KEEPALIVE_INTERVAL <= Duration::from_secs(10));
    }
}
