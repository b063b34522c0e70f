//! Waits for the server. Meanwhile, this code forwards the request body, watches the client, and enforces the timeout.

use std::{
    future::poll_fn,
    task::{Context, Poll, ready},
    time::Duration,
};

use proxy_base::socket_options;
use tokio::time::Instant;

use super::{Client, Exchange, ExchangeFailure, server::Server};
use crate::{http1::refusal::Refusal, limits::TRANSFER_BYTES, rules::response::ResponseError};

/// Time without data from the server after which a request returns its share of the buffers budget. Long polls, event
/// streams and a hung server would otherwise use up the budget that all other requests need.
pub(super) const QUIET_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum amount of data that is forwarded without a reservation in the buffers budget. The memory that is reserved for
/// every request covers it.
const MAX_SMALL_MESSAGE: u64 = 8 * 1024;

impl Exchange<'_> {
    /// Polls `read` until it is ready. The server times out if it neither sends nor accepts data, unless it is waiting
    /// for the client. A handshake has a time limit of its own.
    pub(super) fn wait<T>(
        &mut self,
        client: &mut impl Client,
        server: &mut Server,
        mut read: impl FnMut(&mut Server, &mut Context<'_>) -> Poll<Result<T, ResponseError>>,
    ) -> impl Future<Output = Result<T, ExchangeFailure>> {
        let mut silence = None;

        poll_fn(move |cx| {
            let reads_client = self.poll_upload(cx, client, server)?;
            if let Poll::Ready(value) = read(server, cx)? {
                return Poll::Ready(Ok(value));
            }
            if !reads_client && !self.is_delivered && client.poll_gone(cx).is_ready() {
                return Poll::Ready(Err(ExchangeFailure::ClientGone));
            }

            let awaits_client = reads_client && !self.body.needs_continue();
            let state = (server.with_socket(|socket| socket.sent.wrapping_add(socket.received)), awaits_client);
            let since = silence.filter(|(before, _)| *before == state).map_or_else(Instant::now, |(_, since)| since);
            silence = Some((state, since));

            let is_handshake = self.admitted.request.is_websocket && self.response_time.is_none();
            let is_timed = !awaits_client && !is_handshake;
            let limit = is_timed.then(|| self.admitted.settings.response_timeout(&self.routed));
            self.poll_timeout(cx, server, since, limit).map(Err)
        })
    }

    fn poll_timeout(
        &mut self,
        cx: &mut Context<'_>,
        server: &mut Server,
        since: Instant,
        limit: Option<Duration>,
    ) -> Poll<ExchangeFailure> {
        // The buffers of a blocked upload are full.
        let may_release = self.reservation.has_buffers() && server.with_socket(|socket| socket.has_sent_all());

        // The timer stays with the connection, because moving it is much cheaper than registering a new one.
        let mut poll_until = |deadline| {
            if server.timer.deadline() != deadline {
                server.timer.as_mut().reset(deadline);
            }
            server.timer.as_mut().poll(cx)
        };

        if may_release && limit.is_none_or(|limit| limit > QUIET_TIMEOUT) {
            ready!(poll_until(since + QUIET_TIMEOUT));
            self.reservation.release_buffers();
        }
        limit.map_or(Poll::Pending, |limit| poll_until(since + limit)).map(|()| Refusal::ShardTimeout.into())
    }

    /// Moves the request from the client to the server, as far as both allow. Returns whether it waits for the client.
    #[inline]
    fn poll_upload(
        &mut self,
        cx: &mut Context<'_>,
        client: &mut impl Client,
        server: &mut Server,
    ) -> Result<bool, ExchangeFailure> {
        while server.with_socket(|socket| socket.poll_send(cx).is_ready() && !socket.is_stopped) && !server.has_request
        {
            if self.body.poll_receive(cx, client)?.is_pending() {
                return Ok(true);
            }

            self.check_body_length()?;
            let part = self.body.take();
            self.hold_buffers(server, u64::MAX)?;
            self.reservation.record_progress();
            server.write_body(&part, self.body.is_received())?;
        }
        Ok(false)
    }

    /// Enforces the route's `max_body` on a body of unknown length. A declared length was checked during routing.
    pub(super) fn check_body_length(&self) -> Result<(), Refusal> {
        let is_too_large = self.routed.service.as_ref().is_some_and(|service| service.is_too_large(self.body.length()));
        if is_too_large { Err(Refusal::BodyTooLarge) } else { Ok(()) }
    }

    /// Reserves buffers for `bytes` that are about to pass, up to [`TRANSFER_BYTES`]. Does nothing if they are few, or if
    /// the request already has buffers.
    pub(super) fn hold_buffers(&mut self, server: &mut Server, bytes: u64) -> Result<(), Refusal> {
        if bytes > MAX_SMALL_MESSAGE && !self.reservation.has_buffers() {
            server.with_socket(|socket| socket_options::fix_receive_buffer(socket.tcp()));
            self.reservation.hold_buffers(u32::try_from(bytes).unwrap_or(u32::MAX).min(TRANSFER_BYTES))?;
        }
        Ok(())
    }

    /// Like [`Self::hold_buffers`], for a body of unknown length. `unreserved` counts the bytes since the last
    /// reservation, so that an event stream rarely holds one.
    pub(super) fn hold_buffers_for_stream(&mut self, server: &mut Server, unreserved: &mut u64) -> Result<(), Refusal> {
        if *unreserved > MAX_SMALL_MESSAGE {
            *unreserved = 0;
            self.hold_buffers(server, u64::MAX)?;
        }
        Ok(())
    }
}
