//! Closes a client connection without losing the end of its last response (RFC 9112 §9.6).
//!
//! If a socket is simply closed, the kernel discards its unsent data as soon as the client sends anything. An HTTP/2
//! client does so routinely, because it acknowledges data while it reads. Unsent data is also lost if the process exits
//! and its container is removed.

use std::{
    future::poll_fn,
    io,
    net::SocketAddr,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use proxy_base::stream::{OverTcp, with_scratch};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::Transport;
use crate::limits::{Progress, Reservation};

/// Time for which input is discarded after the client's machine has received all data.
pub(crate) const LINGER_TIMEOUT: Duration = Duration::from_millis(500);
/// Time for which an HTTP/1 client may make no progress with the end of a response.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// Closes an HTTP/1 connection once the client has received everything, or has stopped reading.
pub(crate) async fn close_gracefully(transport: &mut Transport, peer: SocketAddr, reservation: &mut Reservation) {
    let mut linger = Linger::new(peer, DELIVERY_TIMEOUT, Duration::ZERO);
    poll_fn(|cx| linger.poll_close(cx, transport, reservation)).await;
}

/// The state of a connection that is being closed.
pub(crate) struct Linger {
    peer: SocketAddr,
    /// Maximum time without progress while data is undelivered.
    delivery_timeout: Duration,
    /// Maximum time to wait for the client to close the connection once all data has been delivered.
    close_timeout: Duration,
    is_shut_down: bool,
    progress: Option<Progress>,
    /// Bytes that the client is still expected to receive.
    undelivered: u32,
}

impl Linger {
    pub(crate) fn new(peer: SocketAddr, delivery_timeout: Duration, close_timeout: Duration) -> Self {
        Self { peer, delivery_timeout, close_timeout, is_shut_down: false, progress: None, undelivered: 0 }
    }

    /// Shuts down the write side, and discards input until the client closes or a timeout expires.
    pub(crate) fn poll_close(
        &mut self,
        cx: &mut Context<'_>,
        transport: &mut Transport,
        reservation: &mut Reservation,
    ) -> Poll<()> {
        if self.poll_discard(cx, transport).is_pending() {
            return self.poll_timeout(cx, transport, reservation);
        }

        self.undelivered = 0;
        Poll::Ready(())
    }

    /// Resolves when `delivery_timeout` or `close_timeout` expires. Until then, the undelivered data (at least one
    /// byte) is charged to the buffers budget, so that the connection counts as a transfer in progress.
    pub(crate) fn poll_timeout(
        &mut self,
        cx: &mut Context<'_>,
        transport: &Transport,
        reservation: &mut Reservation,
    ) -> Poll<()> {
        let progress = self.progress.get_or_insert_with(Progress::start);
        loop {
            if progress.has_measured() {
                ready!(progress.poll_due(cx));
            }

            self.undelivered = progress.measure(transport.tcp());
            reservation.set_buffers(self.undelivered.max(1));

            let timeout = if self.undelivered > 0 { self.delivery_timeout } else { self.close_timeout };
            if progress.stalled_for() >= timeout.max(LINGER_TIMEOUT) {
                self.undelivered = 0;
                return Poll::Ready(());
            }
        }
    }

    fn poll_discard(&mut self, cx: &mut Context<'_>, transport: &mut Transport) -> Poll<io::Result<()>> {
        if !self.is_shut_down {
            ready!(Pin::new(&mut *transport).poll_shutdown(cx))?;
            self.is_shut_down = true;
        }

        with_scratch(|scratch| {
            let mut input = ReadBuf::new(scratch);
            ready!(Pin::new(transport).poll_read(cx, &mut input))?;
            if input.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }

            // Yield after each read, so that endless input cannot keep the timer from being polled.
            cx.waker().wake_by_ref();
            Poll::Pending
        })
    }
}

impl Drop for Linger {
    fn drop(&mut self) {
        if self.undelivered > 0 {
            log_undelivered(self.peer);
        }
    }
}

/// Warns that a response was not delivered completely. The access log has already listed that response as sent.
pub(crate) fn log_undelivered(client: SocketAddr) {
    tracing::warn!(%client, "the proxy stopped before the client had received its last response");
}
