//! Receives the body of a request, and enforces its minimum rate.

use std::{
    future::poll_fn,
    mem,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::BytesMut;
use proxy_config::Front;
use tokio::time::{Instant, Sleep, sleep};

use super::Client;
use crate::{
    http1::refusal::Refusal,
    info::{Framing, RequestInfo},
    limits::BodyPace,
};

/// Number of bytes that are buffered before the server is contacted. BOSH bodies are about a tenth of this size.
const MAX_BUFFERED: usize = 16 * 1024;

/// The content of a request's body. Trailers are discarded.
pub(crate) struct RequestBody {
    /// Data that has been received but not taken yet.
    buffer: BytesMut,
    /// Number of bytes that have been received.
    length: u64,
    is_received: bool,
    /// Whether the client still waits for `100 Continue`.
    needs_continue: bool,
    pace: BodyPace,
    /// The deadline for the next part, while the proxy waits for it.
    timer: Option<Pin<Box<Sleep>>>,
}

impl RequestBody {
    pub(crate) fn new(request: &RequestInfo<'_>, front: &Front) -> Self {
        let is_received = request.framing == Framing::Length(0);
        Self {
            buffer: BytesMut::new(),
            length: 0,
            is_received,
            needs_continue: request.expects_continue && !is_received,
            pace: BodyPace::new(front.body_timeout, front.body_rate),
            timer: None,
        }
    }

    /// Returns whether the client has sent the whole body.
    pub(crate) fn is_received(&self) -> bool {
        self.is_received
    }

    pub(crate) fn needs_continue(&self) -> bool {
        self.needs_continue
    }

    pub(super) fn length(&self) -> u64 {
        self.length
    }

    pub(crate) fn buffered(&self) -> &[u8] {
        &self.buffer
    }

    /// Returns whether nothing has been taken from the buffer, so that the body can be sent again.
    pub(super) fn is_replayable(&self) -> bool {
        self.buffer.len() as u64 == self.length
    }

    pub(super) fn take(&mut self) -> BytesMut {
        mem::take(&mut self.buffer)
    }

    pub(super) async fn send_continue(&mut self, client: &mut impl Client, limit: Duration) {
        if mem::take(&mut self.needs_continue) {
            client.send_continue(limit).await;
        }
    }

    /// Buffers the start of the body, so that a slow client does not tie up a shard (like HAProxy's
    /// `option http-buffer-request`). No server has the request yet, so the proxy sends `100 Continue` itself.
    ///
    /// # Errors
    /// Fails with a refusal if the body is malformed or too slow, and with `None` if the client is gone.
    pub(crate) async fn buffer(&mut self, client: &mut impl Client, front: &Front) -> Result<&[u8], Option<Refusal>> {
        self.send_continue(client, front.write_timeout).await;

        while !self.is_received && self.buffer.len() < MAX_BUFFERED {
            poll_fn(|cx| self.poll_receive(cx, client)).await?;
        }
        Ok(&self.buffer)
    }

    /// Buffers the next part of the body. A client that waits for `100 Continue` does not time out.
    pub(super) fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
        client: &mut impl Client,
    ) -> Poll<Result<(), Option<Refusal>>> {
        let before = self.buffer.len();
        let Poll::Ready(is_last) = client.poll_body(cx, &mut self.buffer)? else {
            if self.needs_continue {
                return Poll::Pending;
            }

            self.pace.start_waiting(Instant::now().into_std());
            ready!(self.timer.get_or_insert_with(|| Box::pin(sleep(self.pace.remaining()))).as_mut().poll(cx));
            return Poll::Ready(Err(Some(Refusal::BodyTimeout)));
        };

        let size = self.buffer.len() - before;
        self.length += size as u64;
        (self.is_received, self.needs_continue, self.timer) = (is_last, false, None);
        Poll::Ready(self.pace.record_read(size, Instant::now().into_std()).map_err(|_| Some(Refusal::BodyTimeout)))
    }
}
