//! The upstream socket as pingora sees it. It does the work for which pingora has no hook: it reserves buffers,
//! enforces the read timeout and detects new BOSH sessions.

use std::{
    fmt, io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::BytesMut;
use futures_util::{FutureExt, future::BoxFuture};
use parking_lot::Mutex;
use pingora::protocols::l4::virt::{VirtualSockOpt, VirtualSocket};
use proxy_base::{
    socket_options,
    stream::{OverTcp, SCRATCH_SIZE, poll_read_into},
};
use proxy_routing::{routing::Routing, shards::connect::ShardStream};
use router_core::shard::ShardId;
use tokio::{
    io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf},
    time::{Sleep, sleep},
};

use crate::{
    bosh,
    forward::context::{MAX_SMALL_MESSAGE, QUIET_TIMEOUT},
    http1::refusal::Refusal,
    limits::{Reservation, TRANSFER_BYTES},
};

/// Size of a read while buffers are scarce. It is small because pingora queues the data of up to eleven reads for a
/// client that has stalled.
const SMALL_READ: usize = 8 * 1024;
/// Maximum number of bytes, including the response head, to search for the ID of a new BOSH session.
const MAX_SESSION_SEARCH_BYTES: usize = 16 * 1024;

/// Progress in detecting a BOSH session that the response creates. The session ID is shared with the other replicas
/// before the client receives it.
pub(super) enum NewSession {
    None,
    Expected { routing: Arc<Routing>, shard: ShardId, seen: Vec<u8> },
    Sharing(BoxFuture<'static, ()>),
}

impl NewSession {
    fn observe(&mut self, data: &[u8]) {
        let Self::Expected { routing, shard, seen } = self else { return };
        seen.extend_from_slice(data);

        if let Some(id) = bosh::session(seen) {
            let routing = Arc::clone(routing);
            let shard = *shard;
            *self = Self::Sharing(async move { routing.session_opened(&id, shard).await }.boxed());
        } else if seen.len() >= MAX_SESSION_SEARCH_BYTES {
            *self = Self::None;
        }
    }
}

/// The socket of one attempt, and the resources that it uses.
pub(super) struct Upstream {
    /// `None` before the connection is opened, and after it is closed or returned.
    pub(super) stream: Option<BufWriter<ShardStream>>,
    pub(super) reservation: Reservation,
    /// Whether any part of a response has arrived.
    pub(super) has_responded: bool,
    /// Status of the final response, once pingora has read it.
    pub(super) status: Option<u16>,
    /// Whether pingora has read the whole response.
    pub(super) is_complete: bool,
    /// Whether pingora has found the connection fit for another request.
    is_reusable: bool,
    /// Response bytes that pingora has not read yet.
    pub(super) unread: BytesMut,
    new_session: NewSession,
    /// Number of bytes transferred since the request or the response started, or since the server was last silent for
    /// `QUIET_TIMEOUT`.
    burst: usize,
    /// The timers for `QUIET_TIMEOUT` (`quiet`) and for `read_timeout` (`deadline`). They run while pingora waits for
    /// the server.
    quiet: Option<Pin<Box<Sleep>>>,
    deadline: Option<Pin<Box<Sleep>>>,
    read_timeout: Duration,
    /// Whether the client has not sent the whole body yet.
    pub(super) awaits_client: bool,
    /// Whether the server has stopped accepting the body.
    is_write_stuck: bool,
}

impl Upstream {
    pub(super) fn new(
        stream: Option<BufWriter<ShardStream>>,
        reservation: Reservation,
        new_session: NewSession,
        read_timeout: Duration,
    ) -> Self {
        Self {
            stream,
            reservation,
            has_responded: false,
            status: None,
            is_complete: false,
            is_reusable: false,
            unread: BytesMut::new(),
            new_session,
            burst: 0,
            quiet: None,
            deadline: None,
            read_timeout,
            awaits_client: false,
            is_write_stuck: false,
        }
    }

    /// Records that `bytes` bytes were read or written, and clears the timers. Reserves buffers for the request once
    /// `burst` exceeds `MAX_SMALL_MESSAGE`.
    fn record_transfer(&mut self, bytes: usize) -> io::Result<()> {
        self.burst = self.burst.saturating_add(bytes);
        self.quiet = None;
        self.deadline = None;
        self.reservation.record_progress();

        if self.burst > MAX_SMALL_MESSAGE as usize && !self.reservation.has_buffers() {
            self.stream.iter().for_each(|stream| socket_options::fix_receive_buffer(stream.get_ref().tcp()));
            self.reservation.hold_buffers(TRANSFER_BYTES).map_err(|_| io::Error::other(Refusal::Overloaded))?;
        }
        Ok(())
    }

    fn read_size(&self) -> usize {
        if self.reservation.may_autotune { SCRATCH_SIZE } else { SMALL_READ }
    }

    /// Reads once into `unread`, and returns the number of bytes.
    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let start = self.unread.len();
        let max = self.read_size();
        let stream = self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        let read = ready!(poll_read_into(stream, cx, &mut self.unread, max))?;

        if read > 0 && !self.has_responded {
            self.has_responded = true;
            self.burst = 0;
        }

        self.new_session.observe(&self.unread[start..]);
        Poll::Ready(self.record_transfer(read).map(|()| read))
    }

    fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.unread.is_empty() && self.poll_fill(cx)?.is_pending() {
            // Pingora reads past the end of the response only to test a connection that it is about to pool. Reporting
            // EOF keeps pingora from creating a pool entry and a task that watches that entry.
            if self.is_complete && !self.awaits_client {
                self.is_reusable = true;
                return Poll::Ready(Ok(()));
            }

            if self.quiet.get_or_insert_with(|| Box::pin(sleep(QUIET_TIMEOUT))).poll_unpin(cx).is_ready() {
                self.reservation.release_buffers();
                self.burst = 0;
                self.unread = BytesMut::new();
            }

            if self.awaits_client && !self.is_write_stuck {
                return Poll::Pending;
            }
            ready!(self.deadline.get_or_insert_with(|| Box::pin(sleep(self.read_timeout))).poll_unpin(cx));
            return Poll::Ready(Err(io::Error::other(Refusal::ShardTimeout)));
        }

        if let NewSession::Sharing(sharing) = &mut self.new_session {
            ready!(sharing.poll_unpin(cx));
            self.new_session = NewSession::None;
        }

        buf.put_slice(&self.unread.split_to(self.unread.len().min(buf.remaining())));
        Poll::Ready(Ok(()))
    }

    /// Runs a write operation. Pingora does not read the response while a write is blocked, so this method does. If the
    /// server has rejected the request, the write fails, which makes pingora forward the server's response.
    fn poll_send<T>(
        &mut self,
        cx: &mut Context<'_>,
        operation: impl FnOnce(Pin<&mut BufWriter<ShardStream>>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let result = operation(Pin::new(self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?), cx);
        self.is_write_stuck = !matches!(result, Poll::Ready(Ok(_)));

        if result.is_pending() {
            // Start the read timeout now. Otherwise, a server that lets the write time out would get the same time
            // again for its response.
            self.deadline.get_or_insert_with(|| Box::pin(sleep(self.read_timeout)));
            while self.unread.len() < 4 * self.read_size() && matches!(self.poll_fill(cx)?, Poll::Ready(1..)) {}

            let is_error = self.unread.starts_with(b"HTTP/1.") && matches!(self.unread.get(9), Some(b'3'..=b'5'));
            let is_rejected = self.status.map_or(is_error, |status| status >= 300 && !self.unread.is_empty());
            if is_rejected {
                return Poll::Ready(Err(io::Error::other("the server has rejected the request body")));
            }
        }

        result
    }
}

impl fmt::Debug for Upstream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.stream.fmt(f)
    }
}

/// Pingora's handle to a leased connection. Dropping it closes the connection, unless it is reusable or the
/// lease has been released.
#[derive(Debug)]
pub(super) struct LentSocket(pub(super) Arc<Mutex<Upstream>>);

impl Drop for LentSocket {
    fn drop(&mut self) {
        let mut upstream = self.0.lock();
        if !upstream.is_reusable {
            upstream.stream = None;
        }
    }
}

impl AsyncRead for LentSocket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.0.lock().poll_read(cx, buf)
    }
}

impl AsyncWrite for LentSocket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let mut upstream = self.0.lock();
        let sent = ready!(upstream.poll_send(cx, |stream, cx| stream.poll_write(cx, bytes)))?;
        // Close the connection if no buffers can be reserved. After a failed write, pingora would otherwise wait for
        // the response.
        Poll::Ready(upstream.record_transfer(sent).map(|()| sent).inspect_err(|_| upstream.stream = None))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.lock().poll_send(cx, AsyncWrite::poll_flush)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.lock().poll_send(cx, AsyncWrite::poll_shutdown)
    }
}

impl VirtualSocket for LentSocket {
    fn set_socket_option(&self, _option: VirtualSockOpt) -> io::Result<()> {
        // Ignore the options that pingora sets for each request. The proxy configured the socket when it connected.
        Ok(())
    }
}
