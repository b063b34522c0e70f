//! A client connection that exposes one request at a time to pingora.
//!
//! Pingora accepts any stream that implements its `IO` trait. This stream is a plain socket with buffers that are
//! allocated on demand, so an idle connection uses almost no memory and a tunnel can take over the socket. Pingora can
//! read only the body of the current request; pipelined data stays in `read_buffer` for the next request.

mod body;

use std::{
    fmt,
    future::poll_fn,
    io,
    net::SocketAddr,
    os::fd::AsRawFd,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use async_trait::async_trait;
use bytes::{Buf, BytesMut};
use pingora::protocols::{
    GetProxyDigest, GetSocketDigest, GetTimingDigest, Peek, Shutdown, SocketDigest, Ssl, TimingDigest, UniqueID,
    UniqueIDType, raw_connect::ProxyDigest,
};
use proxy_base::{
    socket_options,
    stream::{OverTcp, poll_read_into},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf},
    net::TcpStream,
    time::Instant,
};

use self::body::Body;
use super::{
    head::{self, Head, HeadError, MAX_SMALL_BODY},
    linger::{LINGER_TIMEOUT, close_gracefully},
    refusal::Refusal,
    transport::Transport,
};
use crate::limits::{BodyPace, ConnectionPermit};

/// Maximum number of bytes buffered from the client while a response is pending. Large enough for a small body.
const MAX_READ_BUFFER: usize = MAX_SMALL_BODY;

/// Maximum number of body bytes returned by one read.
const BODY_CHUNK: usize = 16 * 1024;

/// Maximum number of buffered response bytes. Pingora writes the head and the body in two calls and then flushes.
/// Combining them saves a system call and a wake-up of the client. Body data is never held back, so that the client
/// receives all available data even if the body is cut short.
const MAX_WRITE_BUFFER: usize = 16 * 1024;

/// Time allowed for sending a final response that may not fit into the socket's buffer, such as `front.error_page`.
const LARGE_RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection from a client.
pub(crate) struct ClientStream {
    tcp: Transport,
    peer: SocketAddr,
    /// Data read from the socket but not yet consumed.
    read_buffer: BytesMut,
    /// Data written by pingora but not yet sent. Empty and unallocated between requests.
    write_buffer: BytesMut,
    /// The part of the current request's body that pingora has not read yet.
    body: Body,
    /// Minimum transfer rate of the request body.
    pace: BodyPace,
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
        let pace = BodyPace::new(Duration::ZERO, 1);
        Self {
            tcp: tcp.into(),
            peer,
            read_buffer: BytesMut::new(),
            write_buffer: BytesMut::new(),
            body: Body::Length(0),
            pace,
            permit,
        }
    }

    /// Sets the minimum transfer rate for the current request's body.
    pub(crate) fn set_body_pace(&mut self, pace: BodyPace) {
        self.pace = pace;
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

    /// Returns the socket, unless the connection uses TLS.
    pub(crate) fn plain_socket(&self) -> Option<&TcpStream> {
        (!self.is_tls()).then(|| self.tcp.tcp())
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

    /// Reads, validates and consumes a request head of at most `max` bytes before `deadline`.
    pub(crate) async fn read_head(&mut self, max: usize, deadline: Instant) -> Result<(Head, BytesMut), ReadHeadError> {
        let mut scanned = 0;
        loop {
            if self.drop_empty_lines() {
                scanned = 0;
            }

            if let Some(end) = head::find_end(&self.read_buffer, scanned).map_err(ReadHeadError::Refused)? {
                if end > max {
                    return Err(ReadHeadError::TooLarge);
                }

                let bytes = self.read_buffer.split_to(end);
                let head = head::parse(&bytes).map_err(ReadHeadError::Refused)?;
                self.body = head.framing.into();
                return Ok((head, bytes));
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

    /// Buffers the current request's body until it is complete or the buffer is full, so that a slow client does not
    /// tie up a shard (like HAProxy's `option http-buffer-request`).
    ///
    /// # Errors
    /// Fails with a refusal if the body is malformed or too slow, and with `None` if the client disconnected.
    pub(crate) async fn buffer_body(&mut self) -> Result<(), Option<Refusal>> {
        let mut body = self.body;
        let mut scanned = 0;
        loop {
            let complete = body.ends_in(&self.read_buffer[scanned..]).map_err(|_| Refusal::Head(HeadError::Framing))?;
            scanned = self.read_buffer.len();
            if complete || scanned >= MAX_READ_BUFFER {
                return Ok(());
            }

            self.pace.start_waiting(Instant::now().into_std());
            match tokio::time::timeout(self.pace.remaining(), poll_fn(|cx| self.poll_fill(cx))).await {
                Ok(Ok(true)) => {}
                Ok(Ok(false) | Err(_)) => return Err(None),
                Err(_) => return Err(Some(Refusal::BodyTimeout)),
            }

            let result = self.pace.record_read(self.read_buffer.len() - scanned, Instant::now().into_std());
            result.map_err(|_| Refusal::BodyTimeout)?;
        }
    }

    /// Returns the buffered part of the current request's body, possibly followed by pipelined data.
    pub(crate) fn buffered_body(&self) -> &[u8] {
        &self.read_buffer
    }

    /// Takes the current request's body of `length` bytes. [`Self::buffer_body`] must have buffered all of it.
    pub(crate) fn take_small_body(&mut self, length: usize) -> BytesMut {
        self.body = Body::Length(0);
        self.read_buffer.split_to(length)
    }

    /// Returns whether the previous request's body is consumed and its response sent, so that the next byte starts a
    /// new request.
    pub(crate) fn at_request_boundary(&self) -> bool {
        self.body == Body::Length(0) && self.write_buffer.is_empty()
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
        let time_limit = if response.len() > MAX_WRITE_BUFFER { LARGE_RESPONSE_TIMEOUT } else { LINGER_TIMEOUT };
        let send = async {
            self.flush().await?;
            self.tcp.write_all(response).await
        };

        if let Ok(Ok(())) = tokio::time::timeout(time_limit, send).await {
            self.close().await;
        }
    }

    /// Resolves when the client disconnects. Data received in the meantime is buffered, up to a limit.
    pub(crate) async fn disconnected(&mut self) {
        // An I/O error also counts as a disconnect.
        let _ = poll_fn(|cx| self.poll_disconnect(cx)).await;
    }

    /// Returns the transport, the unconsumed input and the connection permit.
    pub(crate) fn into_parts(self) -> (Transport, BytesMut, ConnectionPermit) {
        (self.tcp, self.read_buffer, self.permit)
    }

    /// Sends the contents of `write_buffer`.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.write_buffer.is_empty() {
            match ready!(Pin::new(&mut self.tcp).poll_write(cx, &self.write_buffer))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => self.write_buffer.advance(sent),
            }
        }

        self.write_buffer = BytesMut::new();
        Poll::Ready(Ok(()))
    }

    /// Reads into `read_buffer` while the response is pending, in order to detect a client disconnect.
    fn poll_disconnect(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.read_buffer.len() < MAX_READ_BUFFER {
            if !ready!(self.poll_fill(cx))? {
                return Poll::Ready(Ok(()));
            }
        }

        // The buffer is full. No waker is registered on purpose: the shard's response will wake the task.
        Poll::Pending
    }
}

impl AsyncRead for ClientStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let visible = match this.body {
            Body::Length(0) => return this.poll_disconnect(cx),
            Body::Length(left) => usize::try_from(left).unwrap_or(usize::MAX),
            Body::Chunked(_) => usize::MAX,
        };
        let visible = visible.min(buf.remaining()).min(BODY_CHUNK);

        if this.read_buffer.is_empty() {
            let mut part = ReadBuf::new(buf.initialize_unfilled_to(visible));
            let Poll::Ready(result) = Pin::new(&mut this.tcp).poll_read(cx, &mut part) else {
                this.pace.start_waiting(Instant::now().into_std());
                return Poll::Pending;
            };
            result?;

            let read = part.filled();
            let in_time = this.pace.record_read(read.len(), Instant::now().into_std());
            in_time.map_err(|slow| io::Error::new(io::ErrorKind::TimedOut, slow))?;

            let body_len = this.body.take(read)?;
            this.read_buffer.extend_from_slice(&read[body_len..]);
            buf.advance(body_len);
        } else {
            let visible = visible.min(this.read_buffer.len());
            let body_len = this.body.take(&this.read_buffer[..visible])?;
            buf.put_slice(&this.read_buffer[..body_len]);
            this.read_buffer.advance(body_len);
        }

        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ClientStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let is_head = self.write_buffer.is_empty() && bytes.starts_with(b"HTTP/1.");
        if is_head && bytes.len() <= MAX_WRITE_BUFFER {
            self.write_buffer.extend_from_slice(bytes);
            return Poll::Ready(Ok(bytes.len()));
        }

        if self.write_buffer.is_empty() || self.write_buffer.len() + bytes.len() > MAX_WRITE_BUFFER {
            ready!(self.poll_send(cx))?;
            return Pin::new(&mut self.tcp).poll_write(cx, bytes);
        }

        self.write_buffer.extend_from_slice(bytes);
        // The bytes are buffered, so report them as written. The next write or flush sends any remainder.
        match self.poll_send(cx) {
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Ready(Ok(())) | Poll::Pending => Poll::Ready(Ok(bytes.len())),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.tcp).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.tcp).poll_shutdown(cx)
    }
}

#[async_trait]
impl Shutdown for ClientStream {
    async fn shutdown(&mut self) {
        // Ignore errors, because the client may have disconnected already.
        let _ = poll_fn(|cx| self.poll_send(cx)).await;
        self.close().await;
    }
}

impl UniqueID for ClientStream {
    fn id(&self) -> UniqueIDType {
        self.tcp.tcp().as_raw_fd()
    }
}

impl Ssl for ClientStream {}

#[async_trait]
impl Peek for ClientStream {}

// Pingora's digests (its metadata about a connection) are left empty. Filling them would cost one `getpeername` call
// per request, and the peer address is already known from `accept`.
impl GetTimingDigest for ClientStream {
    fn get_timing_digest(&self) -> Vec<Option<TimingDigest>> {
        Vec::new()
    }
}

impl GetProxyDigest for ClientStream {
    fn get_proxy_digest(&self) -> Option<Arc<ProxyDigest>> {
        None
    }
}

impl GetSocketDigest for ClientStream {
    fn get_socket_digest(&self) -> Option<Arc<SocketDigest>> {
        None
    }
}

impl fmt::Debug for ClientStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client {}", self.peer)
    }
}
