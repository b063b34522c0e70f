//! The fast path: forwards simple requests to shards without pingora.
//!
//! A [`Simple`] request has only end-to-end headers, apart from `Connection` and `Keep-Alive`, and at most a small body
//! that is already buffered. The response keeps the shard's framing, so its bytes are scanned only to find the end of
//! the message, and no header map is built. An HTTP/2 request arrives here with its head translated to HTTP/1.1.
//! Pingora handles all other requests (routes, large bodies, HTTP/1.0, `Expect`, …); see [`super::General`].
//! Both paths produce the same metrics, logs and error responses.

mod client;
mod failure;
#[cfg(any(fuzzing, test, feature = "testing"))]
pub mod fuzzing;
mod receive;

use std::{net::SocketAddr, time::Duration};

use bytes::BytesMut;
use proxy_base::{metrics::RequestOutcome, stream::OverTcp};
use proxy_routing::{
    routing::{PinOutcome, Routed},
    shards::connect::ShardStream,
};
use tokio::sync::watch;

use self::{client::Client, failure::Failure};
use super::{
    RequestContext,
    response::{ResponseError, ResponseHead},
    splice::{self, Splice},
};
use crate::{
    ProxyState,
    access_log::Served,
    bosh,
    forward::context::Failed,
    http1::{
        client::ClientStream, head::Simple, refusal::Refusal, response::set_headers, response_body::ResponseBody,
        upstream_head,
    },
    http2::{ReadLimit, RequestBody, Responder},
    info::RequestInfo,
    upstream::{self, Attempts, Dialled},
};

/// Hop-by-hop headers that a simple request may have. They are not forwarded.
const HOP_BY_HOP_HEADERS: [&str; 2] = ["connection", "keep-alive"];

/// Headers of an HTTP/2 request that are not forwarded. The proxy responds to `Expect` itself, and discards trailers.
const HTTP2_HOP_BY_HOP_HEADERS: [&str; 4] = ["te", "trailer", "expect", "proxy-authorization"];

/// Maximum number of response bytes to search for the ID of a new BOSH session.
const MAX_SESSION_SEARCH_BYTES: usize = 4 * 1024;

/// A connection to a shard, with the address it is connected to.
struct UpstreamConn {
    stream: ShardStream,
    address: SocketAddr,
}

/// A request that is being forwarded on the fast path.
pub(crate) struct Direct<'a> {
    pub(crate) shared: &'a ProxyState,
    /// True once the process is shutting down or has handed over to a new process.
    pub(crate) shutting_down: &'a watch::Receiver<bool>,
    pub(crate) request: &'a RequestInfo<'a>,
    pub(crate) bytes: &'a [u8],
    pub(crate) simple: Simple,
    pub(crate) ctx: RequestContext,
    /// Status and number of body bytes sent to the client so far.
    pub(crate) served: Served,
    pub(crate) is_logged: bool,
    pub(crate) read_limit: ReadLimit,
}

impl Drop for Direct<'_> {
    fn drop(&mut self) {
        if !self.is_logged {
            self.ctx.record_interruption(self.shared, self.request, self.served);
        }
    }
}

impl Direct<'_> {
    /// Serves an HTTP/1.1 request. Returns the client connection if it can be reused.
    pub(crate) async fn serve(&mut self, mut client: ClientStream) -> Option<ClientStream> {
        let request = self.upstream_request(&HOP_BY_HOP_HEADERS, &client.take_small_body(self.simple.body));
        let result = self.forward(&mut client, request).await;

        match self.finish(&result) {
            Ok(()) if self.ctx.close_connection => client.finish().await,
            Ok(()) => return Some(client),
            Err(Some(refusal)) => {
                let front = &self.shared.settings.load_full().front;
                let response = refusal.response(front.error_page.as_ref(), self.request.wants_page());
                client.respond_and_close(&response.to_http1(self.request.method, true, &front.response_headers)).await;
            }
            // Drop the connection, so that the client can detect a truncated response.
            Err(None) => {}
        }
        None
    }

    /// Serves an HTTP/2 request. All of `body` must have been buffered.
    pub(crate) async fn serve_http2(&mut self, client: &mut Responder, body: &mut RequestBody) {
        let request = self.upstream_request(&HTTP2_HOP_BY_HOP_HEADERS, &body.take_encoded());
        let result = self.forward(client, request).await;

        if let Err(Some(refusal)) = self.finish(&result) {
            let front = &self.shared.settings.load().front;
            client.send_local(
                &refusal.response(front.error_page.as_ref(), self.request.wants_page()),
                self.request.method,
                &front.response_headers,
            );
        }
    }

    /// Returns the head for the shard, without the headers in `excluded`, followed by `body`.
    fn upstream_request(&self, excluded: &[&str], body: &[u8]) -> Option<Vec<u8>> {
        let id = self.request.id(&self.ctx.generated_id);
        let mut request = upstream_head::head(self.bytes, &self.ctx.origin, id, excluded)?;
        set_headers(&mut request, self.shared.settings.load().request_headers(&self.ctx.routed));
        request.extend_from_slice(body);
        Some(request)
    }

    /// Sends `request` to the shard, and relays the response.
    async fn forward(&mut self, client: &mut impl Client, request: Option<Vec<u8>>) -> Result<(), Failure> {
        let request = request.ok_or(ResponseError::Syntax(httparse::Error::Token))?;
        let (mut conn, response, rest) = tokio::select! {
            biased;
            result = self.send_request_and_record_session(&request) => result?,
            () = client.gone() => return Err(Failure::ClientGone),
        };

        self.ctx.response = Some(self.ctx.started.elapsed());
        let reusable = response.reusable;
        let close_delimited = response.body == ResponseBody::UntilClose;

        // The client takes a normal close as the end of this body. If the process exits during the transfer, the kernel
        // must therefore reset the connection instead.
        if close_delimited {
            client.set_reset_on_close(true);
        }
        let relayed = self.relay(client, &mut conn.stream, response, rest).await;
        if close_delimited {
            client.set_reset_on_close(false);
        }

        if relayed.is_err() && self.served.status != 0 {
            let is_stalled = matches!(relayed, Err(Failure::Refused(Refusal::WriteTimeout)));
            client.abort(close_delimited || is_stalled);
        }

        let exact = relayed?;
        if exact && reusable {
            self.ctx.keep_pooled(self.shared, conn.stream, conn.address);
        }
        Ok(())
    }

    /// Like [`Self::send_request`], but if the response creates a BOSH session, shares the session ID with the other
    /// replicas before the client receives it.
    async fn send_request_and_record_session(
        &mut self,
        request: &[u8],
    ) -> Result<(UpstreamConn, ResponseHead, BytesMut), Failure> {
        if request.starts_with(b"POST ") {
            self.ctx.bosh_session = bosh::session_hash(request);
        }

        let (mut conn, response, mut rest) = self.send_request(request).await?;
        if self.ctx.routed.pin == PinOutcome::OpensSession {
            let response_timeout = self.shared.settings.load().upstream.response_timeout;

            let mut body = response.body;
            let mut scanned = 0;
            let id = loop {
                let id = bosh::session(&rest);
                body.take(&rest[scanned..])?;
                scanned = rest.len();
                let is_search_over = id.is_some() || body.is_complete() || scanned >= MAX_SESSION_SEARCH_BYTES;
                if is_search_over {
                    break id;
                }

                if self.read_body(&mut conn.stream, &mut rest, response_timeout).await? == 0 {
                    break None;
                }
            };

            if let Some(id) = id {
                self.shared.routing.session_opened(&id, self.ctx.routed.shard).await;
            }
        }

        Ok((conn, response, rest))
    }

    /// Sends the request and reads the response head. The shard may close a pooled connection just as it is reused. In
    /// that case the request is retried once on a new connection, if it is idempotent (RFC 9110 §9.2.2).
    async fn send_request(&mut self, request: &[u8]) -> Result<(UpstreamConn, ResponseHead, BytesMut), Failure> {
        let mut received = BytesMut::new();
        if let Some(mut conn) =
            self.ctx.take_pooled(self.shared, None).map(|(stream, address)| UpstreamConn { stream, address })
        {
            self.ctx.attempts = Attempts::reused();
            self.ctx.connect = Some(Duration::ZERO);
            match self.exchange(&mut conn.stream, request, &mut received).await {
                Ok(response) => return Ok((conn, response, received)),
                Err(Failure::Response(_)) if received.is_empty() && self.simple.idempotent => {
                    self.ctx.attempts = Attempts::default();
                }
                Err(failure) => return Err(failure),
            }
        }

        let failed = |routed: &Routed| self.shared.count(routed, RequestOutcome::ConnectFailed);
        let RequestContext { routed, permit, attempts, proxy_addresses, .. } = &mut self.ctx;
        // Boxed, so that it does not enlarge the future of requests that use a pooled connection.
        let dialled = Box::pin(upstream::dial(self.shared, routed, permit, attempts, *proxy_addresses, failed)).await;
        let Dialled { stream, address, took } = dialled.map_err(Failure::Refused)?;
        upstream::configure_for_requests(stream.tcp(), self.shared.settings.load().delivery_timeout(&self.ctx.routed));
        self.ctx.connect = Some(took);

        let mut conn = UpstreamConn { stream, address };
        let response = self.exchange(&mut conn.stream, request, &mut received).await?;
        Ok((conn, response, received))
    }

    /// Forwards the response to the client. `data` holds the body bytes that were already read. Returns whether the
    /// shard's data ended exactly at the end of the response.
    async fn relay<C: Client>(
        &mut self,
        client: &mut C,
        shard: &mut ShardStream,
        mut response: ResponseHead,
        mut data: BytesMut,
    ) -> Result<bool, Failure> {
        let (read_timeout, write_timeout) = {
            let settings = self.shared.settings.load();
            set_headers(&mut response.head, &settings.front.response_headers);
            (settings.upstream.response_timeout, settings.front.write_timeout)
        };

        let mut exact = C::extract_body(&mut response.body, &mut data)?;
        self.hold_buffers(shard, data.len(), response.body)?;
        self.served.status = response.status;
        self.ctx.close_connection = response.closes;

        let size = data.len() as u64;
        client.send_head(&mut response, &mut data, write_timeout).await?;
        self.served.bytes += size;

        let mut body = response.body;
        while !body.is_complete() {
            if let ResponseBody::Length(remaining @ splice::MIN_LENGTH..) = &mut body
                && let (ShardStream::Plain(shard), Some(client)) = (&*shard, client.body_socket())
            {
                let splice =
                    Splice { shard, client, read_timeout, write_timeout, reservation: Some(&self.ctx.reservation) };
                // Boxed, so that it does not enlarge the future of requests with small responses.
                Box::pin(splice.transfer(remaining, &mut self.served.bytes)).await?;
                if body.is_complete() {
                    break;
                }
            }

            data.clear();
            let read = tokio::select! {
                biased;
                read = self.read_body(shard, &mut data, read_timeout) => read?,
                () = client.gone() => return Err(Failure::ClientGone),
            };
            if read == 0 {
                if body != ResponseBody::UntilClose {
                    return Err(ResponseError::Closed.into());
                }
                client.send_body(&mut data, true, write_timeout).await?;
                return Ok(false);
            }

            exact = C::extract_body(&mut body, &mut data)?;
            self.hold_buffers(shard, data.len(), body)?;

            let size = data.len() as u64;
            client.send_body(&mut data, body.is_complete(), write_timeout).await?;
            self.ctx.reservation.record_progress();
            self.served.bytes += size;
        }

        Ok(exact)
    }

    /// Updates the metrics, writes the access log line and releases the shard permit.
    ///
    /// # Errors
    /// Fails if the request failed, with the refusal to send if the client can still receive one.
    fn finish(&mut self, result: &Result<(), Failure>) -> Result<(), Option<Refusal>> {
        let failure = result.as_ref().err();
        let refusal = failure.and_then(Failure::refusal);
        let failed = failure.map(|cause| Failed { refusal, cause });

        let refusal = if self.served.status == 0 { refusal } else { None };
        let status = refusal.map_or(self.served.status, Refusal::status);
        self.ctx.record_outcome(self.shared, self.request, Served { status, ..self.served }, failed.as_ref());
        self.is_logged = true;

        // Release the permit early, because closing the client connection can take time.
        self.ctx.permit = None;
        if result.is_ok() { Ok(()) } else { Err(refusal) }
    }
}
