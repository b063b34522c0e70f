//! Receives the body of an HTTP/2 request and encodes it for HTTP/1.1.

use std::{future::poll_fn, mem, time::Duration};

use h2::RecvStream;
use proxy_config::Front;
use tokio::time::{Instant, timeout_at};

use crate::{
    http1::{
        head::{Framing, MAX_SMALL_BODY},
        refusal::Refusal,
    },
    limits::BodyPace,
};

/// Maximum time for which the proxy keeps reading and discarding a request body after it has sent the response.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(2);

/// The body of a request. Trailers are discarded.
pub(crate) struct RequestBody {
    stream: RecvStream,
    /// Data that has been received but not taken yet.
    buffer: Vec<u8>,
    is_chunked: bool,
    is_received: bool,
    pace: BodyPace,
    /// Deadline for the next part, while the proxy waits for it.
    deadline: Option<Instant>,
}

impl RequestBody {
    /// Creates the body of a request whose translated head declares `framing`.
    pub(crate) fn new(stream: RecvStream, framing: Framing, front: &Front) -> Self {
        Self {
            is_received: stream.is_end_stream(),
            stream,
            buffer: Vec::new(),
            is_chunked: framing == Framing::Chunked,
            pace: BodyPace::new(front.body_timeout, front.body_rate),
            deadline: None,
        }
    }

    /// Returns whether the client has sent the whole body.
    pub(crate) fn is_received(&self) -> bool {
        self.is_received
    }

    /// Buffers the body until it is complete or [`MAX_SMALL_BODY`] is exceeded, so that a slow client does not tie up a
    /// shard. Returns the buffered data.
    ///
    /// # Errors
    /// See [`Self::receive`].
    pub(crate) async fn buffer(&mut self) -> Result<&[u8], Option<Refusal>> {
        while !self.is_received && self.buffer.len() <= MAX_SMALL_BODY {
            self.receive().await?;
        }
        Ok(&self.buffer)
    }

    /// Buffers the next part of the body. This method is cancel-safe.
    ///
    /// # Errors
    /// Fails with a refusal if the body is too slow, and with `None` if the stream was reset.
    pub(crate) async fn receive(&mut self) -> Result<(), Option<Refusal>> {
        let now = Instant::now();
        self.pace.start_waiting(now.into_std());
        let deadline = *self.deadline.get_or_insert(now + self.pace.remaining());
        let part = timeout_at(deadline, poll_fn(|cx| self.stream.poll_data(cx))).await;
        self.deadline = None;

        match part.map_err(|_| Refusal::BodyTimeout)? {
            Some(Ok(data)) => {
                self.pace.record_read(data.len(), Instant::now().into_std()).map_err(|_| Refusal::BodyTimeout)?;
                self.stream.flow_control().release_capacity(data.len()).map_err(|_| None)?;
                self.buffer.extend_from_slice(&data);
                self.is_received = self.stream.is_end_stream();
            }
            Some(Err(_)) => return Err(None),
            None => self.is_received = true,
        }

        Ok(())
    }

    /// Discards the rest of the body for a short time. Dropping an unfinished stream resets it, and some clients then
    /// discard its response, contrary to RFC 9113 §8.1.
    pub(crate) async fn discard(&mut self) {
        let deadline = Instant::now() + DISCARD_TIMEOUT;
        while !self.is_received
            && Instant::now() < deadline
            && matches!(timeout_at(deadline, self.receive()).await, Ok(Ok(())))
        {
            self.buffer.clear();
        }
    }

    /// Takes the buffered data in its HTTP/1.1 encoding. Must not be called again once it has returned the end of the
    /// body.
    pub(crate) fn take_encoded(&mut self) -> Vec<u8> {
        let data = mem::take(&mut self.buffer);
        if !self.is_chunked {
            return data;
        }

        let mut encoded = match data.len() {
            0 => Vec::new(),
            size => [format!("{size:x}\r\n").as_bytes(), &data, b"\r\n"].concat(),
        };
        if self.is_received {
            encoded.extend_from_slice(b"0\r\n\r\n");
        }
        encoded
    }
}
