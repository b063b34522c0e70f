//! Closes an HTTP/2 connection after its last response.

use std::{future::poll_fn, task::Poll, time::Duration};

use futures_util::StreamExt;
use proxy_base::{socket_options, stream::OverTcp};

use super::Connection;
use crate::{
    http1::linger::{Linger, log_undelivered},
    limits::Reservation,
};

/// Number of delivered bytes from which a connection waits for the client to close first. At this amount, half of the
/// default window, a client starts to send WINDOW_UPDATE frames as it reads.
const MIN_ACKNOWLEDGED_BYTES: u64 = 32 * 1024;

/// The way in which a connection has stopped serving requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// `h2` has shut down the write side.
    Closed,
    /// The client has not acknowledged the GOAWAY, which may be queued behind a response.
    Unacknowledged,
    /// The client is denied, or has stopped reading.
    Abandoned,
}

impl Connection<'_, '_> {
    /// Returns whether the connection only waits for the client to receive the remaining data.
    pub(super) fn is_closing(&self) -> bool {
        self.goaway_sent.is_some() && self.requests.is_empty()
    }

    /// Waits until the client has read all responses.
    pub(super) async fn close(&mut self, mut end: End, reservation: &mut Reservation) {
        match end {
            End::Closed => {}
            // The final GOAWAY shows the client which of its requests it must repeat.
            End::Unacknowledged => self.h2.abrupt_shutdown(h2::Reason::NO_ERROR),
            End::Abandoned => return,
        }

        let mut linger = self.linger();
        poll_fn(|cx| {
            while let Poll::Ready(Some(_)) = self.requests.poll_next_unpin(cx) {}
            if end != End::Closed && self.h2.poll_closed(cx).is_ready() {
                end = End::Closed;
            }

            self.socket.with_transport(|transport| match end {
                End::Closed => linger.poll_close(cx, transport, reservation),
                _ => linger.poll_timeout(cx, transport, reservation),
            })
        })
        .await;
    }

    /// Creates the `Linger` that closes this connection. If much data was sent, it also waits for the client to close.
    /// Data that TCP has acknowledged may still wait in a load balancer or in the client's kernel, so only that close
    /// proves that the client has read a large response.
    fn linger(&self) -> Linger {
        let idle_for = if self.requests.is_empty() { self.idle_since.elapsed() } else { Duration::ZERO };
        let timeout = self.settings.front.write_timeout.saturating_sub(idle_for);

        let sent = self.socket.with_transport(|transport| socket_options::delivery(transport.tcp()));
        let is_large = sent.acknowledged >= MIN_ACKNOWLEDGED_BYTES;
        Linger::new(self.endpoints.peer, timeout, if is_large { timeout } else { Duration::ZERO })
    }
}

impl Drop for Connection<'_, '_> {
    fn drop(&mut self) {
        let pending = || self.socket.with_transport(|transport| socket_options::delivery(transport.tcp())).pending;

        let is_interrupted = self.is_shutting_down && self.is_closing();
        if is_interrupted && (self.h2.has_streams() || pending() > 0) {
            log_undelivered(self.endpoints.peer);
        }
    }
}
