//! The `ProxyHttp` hooks for requests that pingora forwards.

use std::{
    any::Any,
    io,
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use bytes::Bytes;
use http::{HeaderName, HeaderValue, StatusCode, Version, header};
use pingora::{
    http::{RequestHeader, ResponseHeader},
    modules::http::HttpModules,
    prelude::*,
    protocols::Digest,
    proxy::FailToProxy,
};
use tokio::sync::watch;

use super::{RequestContext, connector::Lease, responses};
use crate::{
    metrics::RequestOutcome,
    request::{
        ProxyState,
        access_log::Served,
        bosh,
        forward::context::Failed,
        http1::{client::ClientStream, forwarded, head::HeadError, refusal::Refusal, upstream_head},
        info::RequestInfo,
        upstream::{self, Attempts},
    },
    routing::PinOutcome,
    socket_options,
};

const SHARD_HEADER: HeaderName = HeaderName::from_static("x-jitsi-shard");

/// Implements pingora's `ProxyHttp` callbacks with the proxy's routing, retries and logging.
pub(crate) struct PingoraHooks {
    shared: Arc<ProxyState>,
    /// True once the process is shutting down or has handed over to a new process.
    shutting_down: watch::Receiver<bool>,
}

impl PingoraHooks {
    pub(crate) fn new(shared: Arc<ProxyState>, shutting_down: watch::Receiver<bool>) -> Self {
        Self { shared, shutting_down }
    }

    /// Maps a pingora error to an error response. Returns `None` if the client has disconnected.
    fn refusal(error: &Error, request_ctx: &RequestContext) -> Option<Refusal> {
        use pingora::ErrorType::{
            ConnectError, ConnectNoRoute, ConnectRefused, ConnectTimedout, ConnectionClosed, HTTPStatus, ReadError,
            ReadTimedout, SocketError, WriteError, WriteTimedout,
        };
        let refusal = match (error.esource(), error.etype()) {
            (ErrorSource::Downstream, ReadError) if has_cause(error, io::ErrorKind::InvalidData) => {
                Some(Refusal::Head(HeadError::Framing))
            }
            (ErrorSource::Downstream, ReadTimedout) => Some(Refusal::BodyTimeout),
            (ErrorSource::Downstream, ReadError) if has_cause(error, io::ErrorKind::TimedOut) => {
                Some(Refusal::BodyTimeout)
            }
            (ErrorSource::Upstream, ConnectError | ConnectNoRoute | ConnectRefused | ConnectTimedout | SocketError)
                if request_ctx.connect.is_none() =>
            {
                Some(request_ctx.retry_refusal.unwrap_or(Refusal::Unreachable))
            }
            (ErrorSource::Upstream, ReadTimedout | WriteTimedout) => Some(Refusal::ShardTimeout),
            (ErrorSource::Downstream, WriteError | ReadError | ConnectionClosed) => None,
            (ErrorSource::Downstream, WriteTimedout) => Some(Refusal::WriteTimeout),
            (_, HTTPStatus(503)) => Some(Refusal::NoShard),
            (ErrorSource::Downstream, _) => Some(Refusal::Head(HeadError::Syntax)),
            _ => Some(Refusal::ShardBroken),
        };
        refusal.map(|refusal| refusal.for_destination(request_ctx.routed.service.is_some()))
    }
}

/// Returns whether the root cause is an I/O error of this kind. [`crate::request::http1::client`] reports a malformed
/// body as `InvalidData` and a slow body as `TimedOut`.
fn has_cause(error: &Error, kind: io::ErrorKind) -> bool {
    // Pingora adds another layer of wrapping if the upstream connection was already established.
    error.root_cause().downcast_ref::<io::Error>().is_some_and(|cause| cause.kind() == kind)
}

/// The context that pingora passes from hook to hook. `None` until the connection handler's context is attached.
pub(crate) type Context = Option<Box<RequestContext>>;

fn request_ctx(ctx: &mut Context) -> Result<&mut RequestContext> {
    match ctx {
        Some(request_ctx) => Ok(request_ctx),
        None => Error::e_explain(InternalError, "request has no routing decision"),
    }
}

#[async_trait]
impl ProxyHttp for PingoraHooks {
    type CTX = Context;

    fn new_ctx(&self) -> Context {
        None
    }

    fn init_downstream_modules(&self, _modules: &mut HttpModules) {
        // Skip pingora's default compression module, because the shard's nginx already compresses responses.
    }

    fn on_connection_reuse(&self, _session: &mut Session, ctx: &mut Context, carried: Box<dyn Any + Send + Sync>) {
        *ctx = carried.downcast().ok();
    }

    async fn early_request_filter(&self, session: &mut Session, ctx: &mut Context) -> Result<()> {
        if request_ctx(ctx)?.close_connection {
            // Keep-alive cannot be disabled earlier, because pingora resets it to the client's preference when it reads
            // the head.
            session.set_keepalive(None);
        }
        // WebSocket upgrades become tunnels and never reach this hook. Any other upgrade is served as an ordinary
        // request (RFC 9110 §7.8). Pingora would treat `Upgrade: websocket` as an upgrade even without `Connection:
        // upgrade`.
        session.req_header_mut().remove_header(&header::UPGRADE);
        Ok(())
    }

    async fn upstream_peer(&self, _session: &mut Session, ctx: &mut Context) -> Result<Box<HttpPeer>> {
        let ctx = request_ctx(ctx)?;
        let RequestContext { routed, permit, attempts, lease, connect_started, connect, retry_refusal, .. } = ctx;
        // If a pooled connection has failed, the server closed it just as it was reused. That does not count as an
        // attempt, and the request is repeated at once on a new connection.
        let pooled_failed = lease.take().is_some_and(|previous| previous.reused);
        if pooled_failed {
            (*attempts, *connect) = (Attempts::default(), None);
        }
        let address = match upstream::next_address(&self.shared, routed, permit, attempts).await {
            Ok(address) => address,
            Err(refusal) => {
                *retry_refusal = Some(refusal);
                return Error::e_explain(ConnectError, refusal.to_string())
                    .map_err(|error: Box<Error>| error.into_up());
            }
        };
        *connect_started = Some(Instant::now());
        let pooled = if pooled_failed { None } else { ctx.take_pooled(&self.shared, Some(address)) };
        let lease =
            Lease::new(&self.shared, &ctx.routed, address, ctx.proxy_addresses, pooled.map(|(stream, _)| stream));
        let mut peer = ctx.lease.insert(lease).peer();
        let response_timeout = Some(self.shared.settings.load().upstream.response_timeout);
        (peer.options.read_timeout, peer.options.write_timeout) = (response_timeout, response_timeout);
        Ok(Box::new(peer))
    }

    async fn connected_to_upstream(
        &self,
        _session: &mut Session,
        _reused_by_pingora: bool,
        _peer: &HttpPeer,
        _fd: std::os::fd::RawFd,
        _digest: Option<&Digest>,
        ctx: &mut Context,
    ) -> Result<()> {
        let request_ctx = request_ctx(ctx)?;
        let reused = request_ctx.lease.as_ref().is_some_and(|lease| lease.reused);
        let took = request_ctx.connect_started.take().map(|began| began.elapsed()).unwrap_or_default();
        request_ctx.connect = Some(if reused { Duration::ZERO } else { took });
        request_ctx.attempts.connected();
        if let Some(lease) = request_ctx.lease.as_ref().filter(|_| !request_ctx.reservation.may_autotune) {
            lease.configure(socket_options::fix_receive_buffer);
        }
        if !reused {
            self.shared.counters(&request_ctx.routed).connected_in(took);
        }
        Ok(())
    }

    fn fail_to_connect(
        &self,
        _session: &mut Session,
        peer: &HttpPeer,
        ctx: &mut Context,
        mut error: Box<Error>,
    ) -> Box<Error> {
        let Some(request_ctx) = ctx else { return error };
        if request_ctx.lease.as_deref().is_some_and(Lease::has_local_error) {
            request_ctx.retry_refusal = Some(Refusal::Overloaded);
            error.set_retry(false);
            return error;
        }
        self.shared.count(&request_ctx.routed, RequestOutcome::ConnectFailed);
        self.shared.report_failure(request_ctx.routed.shard);
        let mut may_retry = true;
        let other = match request_ctx.attempts.is_complete() {
            true => self.shared.another_shard_with_permit(
                &request_ctx.routed,
                &request_ctx.attempts.shards(),
                &mut request_ctx.permit,
            ),
            false => Ok(None),
        };
        match other {
            Ok(Some(other)) => request_ctx.routed = other,
            Ok(None) => {}
            Err(refusal) => {
                request_ctx.retry_refusal = Some(refusal);
                may_retry = false;
            }
        }
        tracing::debug!(client = %request_ctx.client, %peer, attempt = request_ctx.attempts.count(), again = may_retry, "connect failed");
        error.set_retry(may_retry);
        error
    }

    /// Repeats an idempotent request whose pooled connection failed before the response started (RFC 9110 §9.2.2).
    fn error_while_proxy(
        &self,
        peer: &HttpPeer,
        session: &mut Session,
        error: Box<Error>,
        ctx: &mut Context,
        _reused_by_pingora: bool,
    ) -> Box<Error> {
        let mut error = error.more_context(format!("Peer: {peer}"));
        if session.req_header().method.is_idempotent() && !session.as_ref().retry_buffer_truncated() {
            let lease = ctx.as_ref().and_then(|request_ctx| request_ctx.lease.as_ref());
            error.retry.decide_reuse(lease.is_some_and(|lease| lease.reused));
        } else {
            error.set_retry(false);
        }
        error
    }

    async fn upstream_request_filter(
        &self,
        session: &mut Session,
        upstream: &mut RequestHeader,
        ctx: &mut Context,
    ) -> Result<()> {
        let request_ctx = request_ctx(ctx)?;
        let headers = &session.req_header().headers;
        for name in headers.keys().filter(|name| request_ctx.origin.forbids(name.as_str())) {
            upstream.remove_header(name);
        }
        let first = |name: &HeaderName| headers.get(name).map(HeaderValue::as_bytes);
        let chain = headers.get_all(forwarded::HEADERS[0].clone());
        // An HTTP/1.0 request may carry the host only in its target.
        let authority = || session.req_header().uri.authority().map(|authority| authority.as_str().as_bytes());
        let host = first(&header::HOST).or_else(authority);
        for (name, value) in request_ctx.origin.headers(first, chain.iter().map(HeaderValue::as_bytes), host) {
            upstream.insert_header(name, value)?;
        }
        let request = RequestInfo::from_header(session.req_header());
        upstream.insert_header(forwarded::REQUEST_ID, request.id(&request_ctx.generated_id))?;
        upstream.append_header(forwarded::LOOP, forwarded::OWN_NAME.as_str())?;
        Ok(())
    }

    async fn response_filter(
        &self,
        session: &mut Session,
        response: &mut ResponseHeader,
        ctx: &mut Context,
    ) -> Result<()> {
        if response.status == StatusCode::SWITCHING_PROTOCOLS {
            // The `Upgrade` header was removed, so the shard must not switch protocols.
            return Error::e_explain(InvalidHTTPHeader, "unexpected status 101 for a request without an upgrade")
                .map_err(|error: Box<Error>| error.into_up());
        }
        if session.req_header().version == Version::HTTP_10 && response.headers.contains_key(header::TRANSFER_ENCODING)
        {
            // HTTP/1.0 has no chunked encoding (RFC 9112 §6.1), so closing the connection ends the body.
            response.remove_header(&header::TRANSFER_ENCODING);
            session.set_keepalive(None);
        }
        // Pingora checks for shutdown only when a request starts, so it misses a shutdown that began later.
        if *self.shutting_down.borrow() {
            session.set_keepalive(None);
        }
        let request_ctx = request_ctx(ctx)?;
        request_ctx.response = Some(request_ctx.started.elapsed());
        if let Some(lease) =
            request_ctx.lease.as_ref().filter(|_| response.status.is_success() && !session.is_body_done())
        {
            // The server has accepted the request early, and a reset would discard the end of the body.
            lease.configure(|tcp| socket_options::reset_on_close(tcp, false));
        }
        if !response.headers.contains_key(&SHARD_HEADER)
            && upstream_head::may_add_shard_header(response.status.as_u16())
            && let Some(shard) = request_ctx.routed.shard()
        {
            response.insert_header(SHARD_HEADER, shard.name.as_str())?;
            // Browsers hide response headers from cross-origin scripts unless they are exposed (Fetch §3.3.1).
            response.append_header(header::ACCESS_CONTROL_EXPOSE_HEADERS, "X-Jitsi-Shard")?;
        }
        responses::set_headers(response, &self.shared.settings.load().front)
    }

    fn response_body_filter(
        &self,
        _session: &mut Session,
        body: &mut Option<Bytes>,
        _end: bool,
        ctx: &mut Context,
    ) -> Result<Option<Duration>> {
        let routed = &mut request_ctx(ctx)?.routed;
        if routed.pin == PinOutcome::OpensSession
            && let Some(id) = body.as_deref().and_then(bosh::session)
        {
            routed.pin = PinOutcome::Roomless;
            let (routing, shard) = (Arc::clone(&self.shared.routing), routed.shard);
            tokio::spawn(async move { routing.session_opened(&id, shard).await });
        }
        Ok(None)
    }

    async fn fail_to_proxy(&self, session: &mut Session, error: &Error, ctx: &mut Context) -> FailToProxy {
        let refusal = match ctx {
            Some(request_ctx) => Self::refusal(error, request_ctx),
            None => Some(Refusal::ShardBroken),
        };
        reset_if_needed(session, refusal == Some(Refusal::WriteTimeout));
        let Some(refusal) = refusal else { return FailToProxy { error_code: 0, can_reuse_downstream: false } };
        let code = refusal.status();
        let front = &self.shared.settings.load_full().front;
        if session.response_written().is_none_or(|response| response.status.is_informational())
            && let Err(error) = responses::respond(session, &refusal.response(front.error_page.as_ref()), front).await
        {
            tracing::debug!(%error, "client disconnected before the error response was sent");
        }
        FailToProxy { error_code: code, can_reuse_downstream: false }
    }

    fn suppress_error_log(&self, _session: &Session, _ctx: &Context, _error: &Error) -> bool {
        // The `logging` hook logs the error together with the room and the shard.
        true
    }

    async fn logging(&self, session: &mut Session, error: Option<&Error>, ctx: &mut Context) {
        let Some(request_ctx) = ctx else { return };
        if let Some((stream, address)) = request_ctx.lease.take().and_then(|lease| lease.release()) {
            request_ctx.keep_pooled(&self.shared, stream, address);
        }
        let status = session.response_written().map_or(0, |response| response.status.as_u16());
        let request = RequestInfo::from_header(session.req_header());
        let served = Served { status, bytes: session.body_bytes_sent() as u64 };
        let failed = error.map(|error| Failed { refusal: Self::refusal(error, request_ctx), cause: error });
        request_ctx.record_outcome(&self.shared, &request, served, failed.as_ref());
    }
}

/// Resets the client connection to signal a failure in the middle of a close-delimited response, as sent to HTTP/1.0
/// clients. HTTP/1.1 clients need no reset, because they notice the missing last chunk. A stalled client is reset in
/// order to free its socket buffer.
fn reset_if_needed(session: &Session, is_stalled: bool) {
    let framing = [header::CONTENT_LENGTH, header::TRANSFER_ENCODING];
    if let Some(response) = session.response_written()
        && !response.status.is_informational()
        && (is_stalled || !framing.iter().any(|name| response.headers.contains_key(name)))
        && let Some(client) = session.stream().and_then(|stream| stream.as_any().downcast_ref::<ClientStream>())
    {
        client.reset_on_drop();
    }
}
