//! The connection of an HTTP/1 client. Its buffer is allocated on demand, so an idle connection uses almost no memory.

use std::{
    future::poll_fn,
    io,
    net::SocketAddr,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::{Buf, BytesMut};
use proxy_base::{
    socket_options,
    stream::{OverTcp, poll_read_into},
};
use tokio::{io::AsyncWriteExt, net::TcpStream, time::Instant};

use super::{
    Transport,
    body::RemainingBody,
    chunks::ChunkScanner,
    head,
    linger::{LINGER_TIMEOUT, close_gracefully},
    refusal::Refusal,
};
use crate::{
    info::{Framing, HeadError},
    limits::ConnectionPermit,
};

/// Maximum size of one read, and of the data that is buffered while a response is pending.
const MAX_READ_BUFFER: usize = 16 * 1024;

/// Size of a response that is certain to fit into the socket's buffer.
const SMALL_RESPONSE: usize = 16 * 1024;

/// Time allowed for sending a final response that may not fit into the socket's buffer, such as `front.error_page`.
const LARGE_RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection from a client.
pub(crate) struct ClientStream {
    tcp: Transport,
    peer: SocketAddr,
    /// Data read from the socket but not yet consumed.
    read_buffer: BytesMut,
    /// The part of the current request's body that has not been read yet.
    body: RemainingBody,
    pub(crate) permit: ConnectionPermit,
}

/// Reason why no request head could be read.
#[derive(Debug)]
pub(crate) enum ReadHeadError {
    /// The client disconnected between requests or in the middle of a head.
    Closed,
    /// The head was not complete before the deadline. `started` is true if any of it was received.
    TimedOut { started: bool },
    /// The head exceeds the size limit.
    TooLarge,
    /// The head is invalid.
    Refused(HeadError),
}

impl ClientStream {
    pub(crate) fn new(tcp: impl Into<Transport>, peer: SocketAddr, permit: ConnectionPermit) -> Self {
        Self { tcp: tcp.into(), peer, read_buffer: BytesMut::new(), body: RemainingBody::Length(0), permit }
    }

    /// Returns the client's address: the socket's peer, or the source address from a PROXY header.
    pub(crate) fn peer(&self) -> SocketAddr {
        self.peer
    }

    /// Returns the client's address and the address that it connected to, for a PROXY header. Makes a system call.
    pub(crate) fn addresses(&self) -> Option<(SocketAddr, SocketAddr)> {
        Some((self.peer, self.tcp.tcp().local_addr().ok()?))
    }

    /// Returns whether the proxy terminates TLS on this connection.
    pub(crate) fn is_tls(&self) -> bool {
        self.tcp.is_tls()
    }

    pub(crate) fn socket(&self) -> &TcpStream {
        self.tcp.tcp()
    }

    /// Waits for the first byte of the next request without holding a buffer. Returns `false` if the client
    /// disconnected.
    pub(crate) async fn wait_for_request(&mut self) -> io::Result<bool> {
        loop {
            self.drop_empty_lines();
            if !self.read_buffer.is_empty() {
                return Ok(true);
            }

            self.read_buffer = BytesMut::new();
            if !poll_fn(|cx| self.poll_fill(cx)).await? {
                return Ok(false);
            }
        }
    }

    /// Discards empty lines before the next request and returns whether there were any.
    fn drop_empty_lines(&mut self) -> bool {
        let empty = head::leading_empty_lines(&self.read_buffer);
        self.read_buffer.advance(empty);
        empty > 0
    }

    /// Reads once into `read_buffer`. Returns `false` if the client disconnected.
    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<bool>> {
        poll_read_into(&mut self.tcp, cx, &mut self.read_buffer, MAX_READ_BUFFER).map_ok(|read| read > 0)
    }

    /// Reads and consumes a request head of at most `max` bytes before `deadline`.
    pub(crate) async fn read_head(&mut self, max: usize, deadline: Instant) -> Result<BytesMut, ReadHeadError> {
        let mut scanned = 0;
        loop {
            if self.drop_empty_lines() {
                scanned = 0;
            }

            if let Some(end) = head::find_end(&self.read_buffer, scanned).map_err(ReadHeadError::Refused)? {
                return if end > max { Err(ReadHeadError::TooLarge) } else { Ok(self.read_buffer.split_to(end)) };
            }

            if self.read_buffer.len() >= max {
                return Err(ReadHeadError::TooLarge);
            }

            scanned = self.read_buffer.len();
            match tokio::time::timeout_at(deadline, poll_fn(|cx| self.poll_fill(cx))).await {
                Err(_) => return Err(ReadHeadError::TimedOut { started: scanned > 0 }),
                Ok(Ok(false) | Err(_)) => return Err(ReadHeadError::Closed),
                Ok(Ok(true)) => {}
            }
        }
    }

    /// Sets the framing of the body that follows the head.
    pub(crate) fn expect_body(&mut self, framing: Framing) {
        self.body = match framing {
            Framing::Length(length) => RemainingBody::Length(length),
            Framing::Chunked => RemainingBody::Chunked(ChunkScanner::for_request()),
        };
    }

    /// Appends the next part of the request body to `content`, and returns whether it was the last. Fails with a refusal
    /// if the body is malformed, and with `None` if the client has disconnected.
    pub(crate) fn poll_content(
        &mut self,
        cx: &mut Context<'_>,
        content: &mut BytesMut,
    ) -> Poll<Result<bool, Option<Refusal>>> {
        if self.read_buffer.is_empty() && !ready!(self.poll_fill(cx)).unwrap_or(false) {
            return Poll::Ready(Err(None));
        }

        let used = self.body.decode_into(&self.read_buffer, content).map_err(|_| Refusal::Head(HeadError::Chunk))?;
        self.read_buffer.advance(used);
        Poll::Ready(Ok(self.body.is_complete()))
    }

    /// Returns the data that has been read but not consumed.
    pub(crate) fn unread(&self) -> &[u8] {
        &self.read_buffer
    }

    /// Writes all of `bytes` and flushes.
    pub(crate) async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.tcp.write_all(bytes).await?;
        self.tcp.flush().await
    }

    /// Closes the connection gracefully, so that a reset does not discard the last response.
    pub(crate) async fn finish(mut self) {
        self.close().await;
    }

    /// Closes a connection between two requests. The close is graceful if the client is still receiving the last
    /// response.
    pub(crate) async fn close_idle(mut self) {
        if socket_options::delivery(self.tcp.tcp()).pending > 0 {
            self.close().await;
        }
    }

    async fn close(&mut self) {
        close_gracefully(&mut self.tcp, self.peer, &mut self.permit.reservation).await;
    }

    /// See [`Transport::reset_on_drop`].
    pub(crate) fn reset_on_drop(&self) {
        self.tcp.reset_on_drop();
    }

    /// Sends a final response and closes the connection gracefully, so that a reset does not discard the response.
    pub(crate) async fn respond_and_close(mut self, response: &[u8]) {
        let time_limit = if response.len() > SMALL_RESPONSE { LARGE_RESPONSE_TIMEOUT } else { LINGER_TIMEOUT };
        if let Ok(Ok(())) = tokio::time::timeout(time_limit, self.tcp.write_all(response)).await {
            self.close().await;
        }
    }

    /// Returns the transport, the unconsumed input and the connection permit.
    pub(crate) fn into_parts(self) -> (Transport, BytesMut, ConnectionPermit) {
        (self.tcp, self.read_buffer, self.permit)
    }

    /// Resolves when the client disconnects or its connection fails. Data that arrives meanwhile is buffered.
    pub(crate) fn poll_disconnect(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while self.read_buffer.len() < MAX_READ_BUFFER {
            if !ready!(self.poll_fill(cx)).unwrap_or(false) {
                return Poll::Ready(());
            }
        }

        // The buffer is full. No waker is registered on purpose: the server will wake the task.
        Poll::Pending
    }
}
