//! Serves HTTP/2 (RFC 9113) connections over TLS.
//!
//! The `h2` crate handles the framing. One task polls the connection and all its requests, so that their frames share
//! system calls. Each stream is routed separately. Extended CONNECT (RFC 8441) is disabled, so browsers
//! open a separate HTTP/1.1 connection for a WebSocket.

mod close;
mod stream;
mod wakeup;

use std::{
    future::poll_fn,
    io,
    net::SocketAddr,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll, Waker, ready},
    time::Duration,
};

use bytes::Bytes;
use common::metrics::GaugeGuard;
use futures_util::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use h2::{RecvStream, server::SendResponse};
use http::{Request, header::CONTENT_LENGTH};
use thiserror::Error;
use tokio::time::{Instant, Sleep, sleep_until, timeout_at};

use self::{
    close::End,
    stream::{Endpoints, Stream, StreamOutcome},
    wakeup::Wakeup,
};
use super::{ConnectionHandler, LAST_REQUEST_TIMEOUT};
use crate::{
    exchange::StreamClient,
    fields::decimal,
    forwarded::Origin,
    http1::{client::ClientStream, refusal::Refusal},
    http2::{ReadLimit, Responder, Socket, request},
    limits::{Cost, Source},
    metrics::Budget,
    settings::Settings,
};

/// Maximum number of concurrent streams per connection. HAProxy and nginx have similar limits.
const MAX_STREAMS: u32 = 100;

/// Replaces `MAX_STREAMS` for connections that start while memory is scarce. The browser then queues its other requests
/// itself, so that a page load fits into the smallest share of the budgets that a source can have.
const MAX_STREAMS_UNDER_PRESSURE: u32 = 10;

/// Maximum number of running requests per connection, including those of streams that the client has reset. The
/// connection is closed above this limit, to stop clients that use resets to bypass the stream limit (CVE-2023-44487).
const MAX_REQUESTS: usize = 4 * MAX_STREAMS as usize;

/// Number of requests that a client may cancel before their response starts, each of which can cost a connection to a
/// shard. Above this number, the connection is closed if more than half of its requests were cancelled.
const MAX_CANCELLED: u32 = 4 * MAX_STREAMS;

/// Receive window of the connection. It is 16 times the window of a stream, so that uploads that wait for a shard do
/// not block the bodies of other requests.
const CONNECTION_WINDOW: u32 = 1024 * 1024;

/// Number of malformed requests after which the connection is closed.
const MAX_MALFORMED: u32 = 32;

/// Time for the client to acknowledge a GOAWAY, once no stream is open.
const GOAWAY_TIMEOUT: Duration = Duration::from_secs(2);

/// Reason why a connection ended abnormally.
#[derive(Debug, Error)]
enum ConnectionError {
    #[error("the handshake timed out")]
    HandshakeTimeout,
    #[error("timed out reading a request head")]
    HeadTimeout,
    #[error("too many reset streams")]
    TooManyResets,
    #[error("{MAX_MALFORMED} malformed requests")]
    TooManyMalformed,
    #[error(transparent)]
    Protocol(#[from] h2::Error),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The running requests of a connection. The futures are boxed, because `FuturesUnordered` keeps one entry allocated
/// even while it is empty, and an unboxed entry would be large.
type Requests<'a> = FuturesUnordered<BoxFuture<'a, StreamOutcome>>;

/// Serves an HTTP/2 connection in a new task, so that the much larger task for HTTP/1 is freed. `client` holds the
/// connection permit. The first request must arrive before `deadline`.
pub(super) fn spawn(handler: ConnectionHandler, client: ClientStream, listener: SocketAddr, deadline: Instant) {
    tokio::spawn(serve(handler, client, listener, deadline));
}

async fn serve(handler: ConnectionHandler, client: ClientStream, listener: SocketAddr, deadline: Instant) {
    let endpoints = Endpoints { listener, peer: client.peer(), proxy_addresses: client.addresses() };
    let mut requests = Requests::new();
    if let Err(error) = run(&handler, &endpoints, client, &mut requests, deadline).await {
        tracing::debug!(client = %endpoints.peer, "HTTP/2 connection failed: {error}");
    }

    // Run the remaining requests to completion, so that each detects the closed connection and writes its log line.
    while requests.next().await.is_some() {}
}

async fn run<'a>(
    handler: &'a ConnectionHandler,
    endpoints: &'a Endpoints,
    client: ClientStream,
    requests: &mut Requests<'a>,
    deadline: Instant,
) -> Result<(), ConnectionError> {
    let _open = GaugeGuard::new(&handler.shared.metrics.tls.http2_open);
    let (transport, _, mut permit) = client.into_parts();
    permit.reservation.set(Cost::HTTP2_CONNECTION);

    let is_under_pressure = handler.shared.budgets.is_under_pressure(&[Budget::Memory, Budget::Buffers]);
    let max_streams = if is_under_pressure { MAX_STREAMS_UNDER_PRESSURE } else { MAX_STREAMS };
    let socket = Socket::new(transport);
    let settings = handler.shared.settings.load_full();
    // Boxed, so that the state of the handshake is freed afterwards.
    let h2 = Box::pin(handshake(&socket, &settings, max_streams, deadline)).await?;

    let now = Instant::now();
    let mut connection = Connection {
        handler,
        endpoints,
        socket: &socket,
        h2,
        h2_wakeup: Wakeup::new(),
        requests,
        requests_wakeup: Wakeup::new(),
        has_polled_requests: false,
        origin: Origin::new(endpoints.peer, settings.trusted()).over_tls(true),
        settings,
        source: permit.reservation.source(),
        read_limit: ReadLimit::default(),
        first_deadline: deadline,
        is_denied: false,
        accepted: 0,
        cancelled: 0,
        malformed: 0,
        idle_since: now,
        is_shutting_down: false,
        goaway_sent: None,
    };

    let mut shutting_down = handler.shutting_down.clone();
    let mut shutdown = pin!(shutting_down.wait_for(|&shutting_down| shutting_down).map(drop));
    let mut timer = pin!(sleep_until(now));
    let end = poll_fn(|cx| {
        connection.is_shutting_down = connection.is_shutting_down || shutdown.as_mut().poll(cx).is_ready();
        let polled = connection.poll(cx, timer.as_mut());

        // Reserve one byte of buffers, so that the closing connection counts as a transfer and a shutdown waits for it.
        if connection.is_closing() && !permit.reservation.has_buffers() {
            permit.reservation.set_buffers(1);
        }
        polled
    })
    .await;

    // Clear the flag, so that dropping `connection` does not log undelivered data. From here on, `Linger` does that.
    connection.is_shutting_down = false;
    Box::pin(connection.close(end?, &mut permit.reservation)).await;
    Ok(())
}

async fn handshake<'s>(
    socket: &'s Socket,
    settings: &Settings,
    max_streams: u32,
    deadline: Instant,
) -> Result<h2::server::Connection<&'s Socket, Bytes>, ConnectionError> {
    let mut handshake = h2::server::Builder::new()
        .max_concurrent_streams(max_streams)
        // After a stall, many requests arrive together with their cancellations. `h2` would close the connection if
        // they exceeded this limit.
        .max_pending_accept_reset_streams(MAX_CANCELLED as usize)
        .max_concurrent_reset_streams(MAX_STREAMS as usize)
        // `head_max_bytes` is slightly stricter for HTTP/2 than for HTTP/1, because RFC 9113 §6.5.2 adds 32 bytes of
        // overhead per header. `h2` also derives its limit on CONTINUATION frames from this value.
        .max_header_list_size(u32::try_from(settings.front.head_max_bytes).unwrap_or(u32::MAX))
        .initial_connection_window_size(CONNECTION_WINDOW)
        .handshake(socket);

    let handshake = poll_fn(|cx| -> Poll<Result<_, ConnectionError>> {
        let result = handshake.poll_unpin(cx)?;
        let _ = socket.poll_send(cx)?;
        result.map(Ok)
    });
    timeout_at(deadline, handshake).await.map_err(|_| ConnectionError::HandshakeTimeout)?
}

/// An established connection.
struct Connection<'a, 's> {
    handler: &'a ConnectionHandler,
    endpoints: &'a Endpoints,
    socket: &'s Socket,
    h2: h2::server::Connection<&'s Socket, Bytes>,
    h2_wakeup: Wakeup,
    requests: &'s mut Requests<'a>,
    requests_wakeup: Wakeup,
    /// Whether the last poll ran the requests instead of `h2`.
    has_polled_requests: bool,
    /// The settings at the time of the last request, and the origin that was derived from them.
    settings: Arc<Settings>,
    origin: Origin,
    source: Option<Source>,
    read_limit: ReadLimit,
    /// Deadline for the first request.
    first_deadline: Instant,
    /// Whether the peer was in `front.deny` at its last request.
    is_denied: bool,
    /// Number of requests so far.
    accepted: u32,
    cancelled: u32,
    malformed: u32,
    /// Time of the handshake, or of the end of the last request.
    idle_since: Instant,
    is_shutting_down: bool,
    goaway_sent: Option<Instant>,
}

impl Connection<'_, '_> {
    /// Serves the connection until it ends.
    fn poll(&mut self, cx: &mut Context<'_>, mut timer: Pin<&mut Sleep>) -> Poll<Result<End, ConnectionError>> {
        loop {
            self.h2_wakeup.resume();
            self.requests_wakeup.resume();
            if self.poll_streams()?.is_ready() {
                return Poll::Ready(Ok(End::Closed));
            }
            self.h2_wakeup.suspend(cx.waker());
            self.requests_wakeup.suspend(cx.waker());

            let head_deadline =
                self.socket.incomplete_head_since().map(|since| since + self.settings.front.head_timeout);
            let Some(deadline) = self.deadline().into_iter().chain(head_deadline).min() else { return Poll::Pending };
            if timer.deadline() != deadline {
                timer.as_mut().reset(deadline);
            }

            // Check `is_elapsed` first. Polling the timer alone would miss the deadline if the client's frames use up
            // Tokio's cooperative budget on every poll of the task.
            if !timer.is_elapsed() {
                ready!(timer.as_mut().poll(cx));
            }

            if head_deadline == Some(deadline) {
                self.handler.record_refusal(self.endpoints.peer, Refusal::HeadTimeout);
                return Poll::Ready(Err(ConnectionError::HeadTimeout));
            }
            if self.goaway_sent.is_some() {
                let is_abandoned = self.is_denied || self.h2.has_streams();
                return Poll::Ready(Ok(if is_abandoned { End::Abandoned } else { End::Unacknowledged }));
            }
            self.send_goaway();
        }
    }

    /// Polls either the requests or `h2`, and sends their frames once neither can make progress. Returns `Ready` when
    /// the connection has closed.
    ///
    /// If the requests wake `h2` or the reverse, the task is scheduled again instead of continuing at once. A busy
    /// thread then runs the same step for many connections in a row, which keeps that step's code in the processor's
    /// caches.
    fn poll_streams(&mut self) -> Poll<Result<(), ConnectionError>> {
        let is_h2_due = self.has_polled_requests && self.h2_wakeup.is_woken();
        self.has_polled_requests = !is_h2_due && self.requests_wakeup.is_woken();

        if self.has_polled_requests {
            self.poll_requests()?;
        } else if self.poll_h2()?.is_ready() {
            return Poll::Ready(Ok(()));
        }

        let is_idle = !self.h2_wakeup.is_woken() && !self.requests_wakeup.is_woken();
        if is_idle {
            let _ = self.socket.poll_send(&mut self.h2_wakeup.context())?;
        }
        Poll::Pending
    }

    /// Runs the requests that have been woken. Tokio's cooperative budget limits the time for which they run.
    fn poll_requests(&mut self) -> Result<(), ConnectionError> {
        while let Some(mut cx) = self.requests_wakeup.take() {
            while let Poll::Ready(Some(outcome)) = self.requests.poll_next_unpin(&mut cx) {
                self.idle_since = Instant::now();
                self.cancelled = self.cancelled.saturating_add(u32::from(outcome == StreamOutcome::Cancelled));
                self.malformed += u32::from(outcome == StreamOutcome::Malformed);
            }
        }

        if self.malformed >= MAX_MALFORMED {
            return Err(ConnectionError::TooManyMalformed);
        }
        let cancels_too_many = self.cancelled > MAX_CANCELLED.max(self.accepted / 2);
        if cancels_too_many { Err(ConnectionError::TooManyResets) } else { Ok(()) }
    }

    /// Reads and writes frames, and accepts new streams.
    fn poll_h2(&mut self) -> Poll<Result<(), ConnectionError>> {
        while let Some(mut cx) = self.h2_wakeup.take() {
            match self.h2.poll_accept(&mut cx)? {
                Poll::Ready(Some((request, respond))) => {
                    self.h2_wakeup.wake();
                    self.accept(request, respond)?;
                }
                Poll::Ready(None) => return Poll::Ready(Ok(())),
                Poll::Pending => {}
            }
        }
        Poll::Pending
    }

    /// Starts to serve a new stream.
    fn accept(
        &mut self,
        request: Request<RecvStream>,
        mut respond: SendResponse<Bytes>,
    ) -> Result<(), ConnectionError> {
        // Refuse streams that start too long after the GOAWAY. `h2` would accept them until the client acknowledges the
        // GOAWAY, which the client can postpone forever.
        if self.goaway_sent.is_some_and(|sent| sent.elapsed() > GOAWAY_TIMEOUT) {
            respond.send_reset(h2::Reason::REFUSED_STREAM);
            return Ok(());
        }

        let Self { handler, endpoints, .. } = *self;
        handler.shared.metrics.tls.http2_streams.inc();
        let settings = handler.shared.settings.load_full();
        if !Arc::ptr_eq(&settings, &self.settings) {
            self.origin = Origin::new(endpoints.peer, settings.trusted()).over_tls(true);
            self.settings = Arc::clone(&settings);
        }

        let front = &settings.front;
        self.accepted = self.accepted.saturating_add(1);
        self.is_denied = settings.routes.denies(endpoints.peer.ip());
        if self.is_denied || front.keepalive_requests.is_some_and(|max| self.accepted >= max) {
            self.send_goaway();
        }

        let mut responder = Responder::new(respond, self.socket.total_sent());
        // A stream that the client has already reset must not cost a connection to a shard.
        if responder.poll_closed(&mut Context::from_waker(Waker::noop())).is_ready() {
            return Ok(());
        }

        let (parts, body) = request.into_parts();
        let has_body = !body.is_end_stream();
        let declared = || decimal(parts.headers.get(CONTENT_LENGTH)?.as_bytes());
        let cost =
            Cost::http2_request(request::size(&parts), if has_body { declared().unwrap_or(u64::MAX) } else { 0 });

        if let Ok(reservation) = handler.shared.budgets.reserve(self.source, cost) {
            let (read_limit, proxy_addresses) = (self.read_limit.clone(), &endpoints.proxy_addresses);
            let client = StreamClient { body, responder, reservation, read_limit, proxy_addresses };
            let origin = self.origin.clone();
            let mut stream = Stream { handler, endpoints, settings, origin, parts, has_body, client };

            self.requests.push(Box::pin(async move { stream.serve().await }));
            self.requests_wakeup.wake();
        } else {
            handler.record_refusal(endpoints.peer, Refusal::Overloaded);
            responder.refuse(Refusal::Overloaded, false, parts.method.as_str().as_bytes(), front);
            self.idle_since = Instant::now();
        }

        if self.requests.len() > MAX_REQUESTS { Err(ConnectionError::TooManyResets) } else { Ok(()) }
    }

    /// Returns the time at which to send GOAWAY or, if it has been sent, to close the connection.
    fn deadline(&self) -> Option<Instant> {
        let front = &self.settings.front;
        match self.goaway_sent {
            // A GOAWAY before the first request would only make the client reconnect, possibly to this process.
            None if self.is_shutting_down && self.accepted == 0 => Some(self.idle_since + LAST_REQUEST_TIMEOUT),
            None if self.is_shutting_down => Some(self.idle_since),
            None if self.accepted == 0 => Some(self.first_deadline),
            Some(sent) if self.is_denied => Some(sent + GOAWAY_TIMEOUT),
            _ if !self.requests.is_empty() => None,
            None => Some(self.idle_since + self.settings.http2_keepalive),
            // The end of a response is still queued.
            Some(sent) if self.h2.has_streams() => Some(sent.max(self.idle_since) + front.write_timeout),
            Some(sent) => Some(sent.max(self.idle_since) + GOAWAY_TIMEOUT),
        }
    }

    fn send_goaway(&mut self) {
        self.h2.graceful_shutdown();
        self.h2_wakeup.wake();
        self.goaway_sent.get_or_insert_with(Instant::now);
    }
}
