//! Sends the response on an HTTP/2 stream.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use h2::{Reason, SendStream, server::SendResponse};
use http::{HeaderMap, Response, StatusCode};
use proxy_base::stream::SCRATCH_SIZE;
use proxy_config::Front;
use tokio::{sync::oneshot, time::timeout};

use crate::{
    fields::Configured,
    http1::{refusal::Refusal, response::LocalResponse},
};

/// Initial number of entries in the header map of a response.
const RESPONSE_HEADERS: usize = 12;
/// Maximum size of a final body part for which `send` returns as soon as flow control has capacity for it, without
/// waiting until it has left the stream's queue.
const MAX_UNTRACKED_BYTES: usize = 512;
/// Maximum number of times that a stream's write timeout restarts because the connection is sending other streams'
/// data.
const MAX_EXTENSIONS: u8 = 10;

/// A part of a body that reports when `h2` drops it.
struct TrackedPart {
    data: Bytes,
    _on_drop: oneshot::Sender<()>,
}

impl AsRef<[u8]> for TrackedPart {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

/// The sending half of a stream. A method that fails gives a refusal, or `None` if the stream is closed.
pub(crate) struct Responder {
    respond: SendResponse<Bytes>,
    /// The handle for the body, once the head has been sent.
    body: Option<SendStream<Bytes>>,
    /// The bytes that the whole connection has sent.
    total_sent: Arc<AtomicUsize>,
}

impl Responder {
    pub(crate) fn new(respond: SendResponse<Bytes>, total_sent: Arc<AtomicUsize>) -> Self {
        Self { respond, body: None, total_sent }
    }

    /// Resolves when the stream is reset or the connection closes.
    pub(crate) fn poll_closed(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match &mut self.body {
            Some(body) => body.poll_reset(cx).map(drop),
            None => self.respond.poll_reset(cx).map(drop),
        }
    }

    /// Sends `100 Continue`.
    pub(crate) fn send_continue(&mut self) {
        let mut response = Response::new(());
        *response.status_mut() = StatusCode::CONTINUE;
        // Ignore an error, because reading the body detects a closed stream.
        let _ = self.respond.send_informational(response);
    }

    /// Returns whether a response head has been queued.
    pub(crate) fn has_started(&self) -> bool {
        self.body.is_some()
    }

    /// Queues a response head with the fields that `write` adds.
    pub(crate) fn start(
        &mut self,
        status: u16,
        write: impl FnOnce(&mut HeaderMap),
        is_last: bool,
    ) -> Result<(), Option<Refusal>> {
        let mut response = Response::new(());
        *response.status_mut() = StatusCode::from_u16(status).map_err(|_| None)?;
        response.headers_mut().reserve(RESPONSE_HEADERS);
        write(response.headers_mut());

        self.body = Some(self.respond.send_response(response, is_last).map_err(|_| None)?);
        Ok(())
    }

    /// Sends a part of the body, and waits until it has left the stream's queue. A slow client therefore holds one part
    /// per stream. Fails if the part has not left after `limit`, unless the connection is busy with other streams.
    pub(crate) async fn send(&mut self, data: Bytes, is_last: bool, limit: Duration) -> Result<(), Option<Refusal>> {
        let body = self.body.as_mut().ok_or(None)?;
        if is_last && data.len() <= MAX_UNTRACKED_BYTES {
            body.reserve_capacity(data.len());
            if body.capacity() >= data.len() {
                return body.send_data(data, true).map_err(|_| None);
            }
        }

        if !data.is_empty() {
            let (_on_drop, mut dropped) = oneshot::channel();
            body.send_data(Bytes::from_owner(TrackedPart { data, _on_drop }), is_last).map_err(|_| None)?;

            // Wait until `h2` drops the part. It also does so when the stream is reset, in which case the next call of
            // `send` fails.
            let mut extensions = 0..MAX_EXTENSIONS;
            let mut sent = self.total_sent.load(Relaxed);
            while timeout(limit, &mut dropped).await.is_err() {
                let before = std::mem::replace(&mut sent, self.total_sent.load(Relaxed));
                if sent.wrapping_sub(before) < SCRATCH_SIZE || extensions.next().is_none() {
                    return Err(Some(Refusal::WriteTimeout));
                }
            }
        }

        Ok(())
    }

    /// Sends a response of the proxy itself to a request with this method.
    pub(crate) fn send_local(&mut self, response: &LocalResponse, method: &[u8], configured: &Configured) {
        let data = response.body_for(method);

        // Ignore errors, because they mean that the client no longer wants the response.
        let _ = self.start(response.status, |fields| response.write_fields(configured, fields), data.is_empty());
        if let Some(body) = self.body.as_mut()
            && !data.is_empty()
        {
            let _ = body.send_data(data, true);
        }
    }

    /// Sends the error response for a request that has not been routed.
    pub(crate) fn refuse(&mut self, refusal: Refusal, wants_page: bool, method: &[u8], front: &Front) {
        self.send_local(&refusal.response(front.error_page.as_ref(), wants_page), method, &front.response_headers);
    }

    /// Resets the stream, so that the client does not mistake a partial response for a complete one.
    pub(crate) fn reset(&mut self) {
        self.respond.send_reset(Reason::INTERNAL_ERROR);
    }
}
