//! The `ProxyHttp` hooks for requests that pingora forwards.

use std::{
    any::Any,
    future::poll_fn,
    mem,
    sync::Arc,
    task::Poll,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use bytes::Bytes;
use http::{HeaderName, HeaderValue, header};
use pingora::{
    http::{RequestHeader, ResponseHeader},
    modules::http::HttpModules,
    prelude::*,
    protocols::Digest,
    proxy::{FailToProxy, ProxyWarnLogContext},
};
use proxy_base::metrics::RequestOutcome;
use tokio::{sync::watch, time::timeout};

use super::{
    connector::Lease,
    context::{Context, HookContext},
    responses,
};
use crate::{
    ProxyState,
    access_log::Served,
    forward::context::RequestContext,
    http1::{
        forwarded,
        linger::LINGER_TIMEOUT,
        refusal::Refusal,
        response::is_same_name,
        upstream_head::{self, SHARD_HEADER},
    },
    info,
    upstream::{self, Attempts},
};

/// Implements pingora's `ProxyHttp` callbacks with the proxy's routing, retries and logging.
pub struct PingoraHooks {
    shared: Arc<ProxyState>,
    /// True once the process is shutting down or has handed over to a new process.
    shutting_down: watch::Receiver<bool>,
}

impl PingoraHooks {
    pub fn new(shared: Arc<ProxyState>, shutting_down: watch::Receiver<bool>) -> Self {
        Self { shared, shutting_down }
    }
}

fn attached(ctx: &mut Context) -> Result<&mut HookContext> {
    ctx.0.as_deref_mut().ok_or_else(|| Error::explain(InternalError, "request has no routing decision"))
}

/// Returns the error with which a hook ends a request.
fn refuse(refusal: Refusal) -> Box<Error> {
    Error::because(InternalError, "request refused", refusal)
}

/// Yields once, so that other ready tasks run first. A busy thread then runs the same stage of many requests in a row,
/// which keeps that stage's code in the processor's caches. That matters because even a small request executes about
/// 200 KB of code. Tokio's `yield_now` is not used, because it would also wait until the runtime next polls the
/// sockets.
async fn end_stage() {
    let mut has_yielded = false;

    poll_fn(|cx| {
        if mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }

        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

#[async_trait]
impl ProxyHttp for PingoraHooks {
    type CTX = Context;

    fn new_ctx(&self) -> Context {
        Context(None)
    }

    fn init_downstream_modules(&self, _modules: &mut HttpModules) {
        // Skip pingora's default compression module, because the shard's nginx already compresses responses.
    }

    fn on_connection_reuse(&self, _session: &mut Session, ctx: &mut Context, carried: Box<dyn Any + Send + Sync>) {
        ctx.0 = carried.downcast().ok();
    }

    async fn early_request_filter(&self, session: &mut Session, ctx: &mut Context) -> Result<()> {
        let request = &attached(ctx)?.request;
        if !request.forwards_expect {
            session.req_header_mut().remove_header(&header::EXPECT);
        }

        if request.close_connection {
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
        let ctx = attached(ctx)?;
        let shared = &*self.shared;
        let request = &mut ctx.request;

        // If the previous attempt failed on a pooled connection, the server closed that connection just as it was
        // reused. Such a failure does not count as an attempt, and the request is repeated at once on a new connection.
        let previous = ctx.lease.take().inspect(|lease| lease.release(shared, request));
        let pooled_failed = previous.is_some_and(|lease| lease.reused);
        if pooled_failed {
            request.attempts = Attempts::default();
            request.connect = None;
        }

        let RequestContext { routed, permit, attempts, .. } = request;
        let address = upstream::next_address(shared, routed, permit, attempts).await.map_err(refuse)?;
        ctx.connect_started = Instant::now();
        ctx.body_bytes = 0;

        let pooled = if pooled_failed { None } else { request.take_pooled(shared, Some(address)) };
        let lease = Lease::new(shared, request, address, pooled.map(|(stream, _)| stream));
        let mut peer = ctx.lease.insert(lease).peer();
        // Only the write timeout is set. `Upstream` enforces the read timeout itself, because pingora's read timeout
        // would also run while the client pauses its upload.
        peer.options.write_timeout = Some(shared.settings.load().response_timeout(&request.routed));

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
        let ctx = attached(ctx)?;
        let mut took = Duration::ZERO;
        if ctx.lease.as_ref().is_some_and(|lease| !lease.reused) {
            took = ctx.connect_started.elapsed();
            self.shared.counters(&ctx.request.routed).connected_in(took);
        }

        ctx.request.connect = Some(took);
        ctx.request.attempts.connected();
        Ok(())
    }

    fn fail_to_connect(
        &self,
        _session: &mut Session,
        peer: &HttpPeer,
        ctx: &mut Context,
        mut error: Box<Error>,
    ) -> Box<Error> {
        let Some(ctx) = &mut ctx.0 else { return error };
        if let Some(refusal @ (Refusal::Overloaded | Refusal::ShardTimeout)) = ctx.refusal(&error) {
            return refuse(refusal);
        }

        let RequestContext { routed, permit, attempts, client, .. } = &mut ctx.request;
        tracing::debug!(%client, %peer, attempt = attempts.count(), "connect failed: {}", error.root_cause());
        self.shared.count(routed, RequestOutcome::ConnectFailed);

        error.set_retry(true);
        upstream::exclude_queue_time(&self.shared, attempts, ctx.connect_started);
        upstream::fail_over(&self.shared, routed, permit, attempts).map_or_else(refuse, |()| error)
    }

    /// Repeats an idempotent request whose pooled connection failed before the response started (RFC 9110 §9.2.2).
    fn error_while_proxy(
        &self,
        _peer: &HttpPeer,
        session: &mut Session,
        mut error: Box<Error>,
        ctx: &mut Context,
        _reused_by_pingora: bool,
    ) -> Box<Error> {
        let is_stale = ctx.0.as_ref().is_some_and(|ctx| {
            ctx.lease.as_deref().is_some_and(Lease::may_be_stale)
                && matches!(ctx.refusal(&error), Some(Refusal::ShardBroken | Refusal::ServiceBroken))
        });
        let may_retry =
            is_stale && session.req_header().method.is_idempotent() && !session.as_ref().retry_buffer_truncated();

        error.set_retry(may_retry);
        error
    }

    async fn upstream_request_filter(
        &self,
        session: &mut Session,
        upstream: &mut RequestHeader,
        ctx: &mut Context,
    ) -> Result<()> {
        end_stage().await;

        let HookContext { request, request_id, lease, .. } = attached(ctx)?;
        let headers = &session.req_header().headers;
        for name in headers.keys().filter(|name| request.origin.forbids(name.as_str())) {
            upstream.remove_header(name);
        }

        let first = |name: &HeaderName| headers.get(name).map(HeaderValue::as_bytes);
        let chain = headers.get_all(forwarded::HEADERS[0].clone());
        // An HTTP/1.0 request may carry the host only in its target.
        let authority = || session.req_header().uri.authority().map(|authority| authority.as_str().as_bytes());
        let host = first(&header::HOST).or_else(authority);
        for (name, value) in request.origin.headers(first, chain.iter().map(HeaderValue::as_bytes), host) {
            upstream.insert_header(name, value)?;
        }

        if let Some(lease) = lease.as_ref()
            && host.is_none()
        {
            // The request is forwarded as HTTP/1.1, which requires a `Host` header.
            upstream.insert_header(header::HOST, lease.address.to_string())?;
        }

        upstream.insert_header(forwarded::REQUEST_ID, request_id.as_slice())?;
        upstream.append_header(forwarded::LOOP, forwarded::OWN_NAME.as_str())?;
        if let Some(target) = &request.routed.target {
            upstream.set_raw_path(target)?;
        }

        for (name, value) in self.shared.settings.load().request_headers(&request.routed) {
            // Also remove spellings with underscores, because CGI and WSGI servers cannot tell `X_User` from `X-User`.
            for alias in headers.keys().filter(|sent| is_same_name(sent.as_ref(), name.as_ref())).chain([name]) {
                upstream.remove_header(alias);
            }
            if !value.is_empty() {
                upstream.insert_header(name.clone(), value)?;
            }
        }

        Ok(())
    }

    /// Enforces the route's `max_body` on a body of unknown length. A declared `Content-Length` was already checked
    /// during routing.
    async fn request_body_filter(
        &self,
        _session: &mut Session,
        body: &mut Option<Bytes>,
        end: bool,
        ctx: &mut Context,
    ) -> Result<()> {
        let ctx = attached(ctx)?;
        ctx.lease.iter().for_each(|lease| lease.set_awaits_client(!end));

        ctx.body_bytes = ctx.body_bytes.saturating_add(body.as_ref().map_or(0, Bytes::len));
        match &ctx.request.routed.service {
            Some(service) if service.is_too_large(ctx.body_bytes as u64) => Err(refuse(Refusal::BodyTooLarge)),
            _ => Ok(()),
        }
    }

    async fn response_filter(
        &self,
        session: &mut Session,
        response: &mut ResponseHeader,
        ctx: &mut Context,
    ) -> Result<()> {
        end_stage().await;

        responses::validate(response)
            .map_err(|error| Error::explain(InvalidHTTPHeader, error.to_string()).into_up())?;
        if response.status.is_informational() {
            attached(ctx)?.lease.iter().for_each(|lease| lease.set_awaits_client(!session.is_body_done()));
            return Ok(());
        }

        // Pingora checks for shutdown only when a request starts, so it misses a shutdown that began later.
        if *self.shutting_down.borrow() {
            session.set_keepalive(None);
        }

        let HookContext { request, lease, served, .. } = attached(ctx)?;
        served.status = response.status.as_u16();
        request.response = Some(request.started.elapsed());
        if let Some(lease) = lease {
            lease.set_status(response.status.as_u16(), session.is_body_done());
        }

        if !response.headers.contains_key(SHARD_HEADER)
            && upstream_head::may_add_shard_header(response.status.as_u16())
            && !upstream_head::is_jitsi_keep_alive(session.req_header().uri.path().as_bytes())
            && let Some(shard) = request.routed.shard()
        {
            response.insert_header(SHARD_HEADER, shard.name.as_str())?;
            // Browsers hide response headers from cross-origin scripts unless they are exposed (Fetch §3.3.1).
            response.append_header(header::ACCESS_CONTROL_EXPOSE_HEADERS, SHARD_HEADER)?;
        }

        responses::prepare(session, response, request.routed.response_headers(&self.shared.settings.load().front))
    }

    fn response_body_filter(
        &self,
        session: &mut Session,
        _body: &mut Option<Bytes>,
        end: bool,
        ctx: &mut Context,
    ) -> Result<Option<Duration>> {
        let ctx = attached(ctx)?;
        ctx.served.bytes = session.body_bytes_sent() as u64;

        if let Some(lease) = ctx.lease.as_ref()
            && end
        {
            lease.set_complete();
        }
        Ok(None)
    }

    async fn fail_to_proxy(&self, session: &mut Session, error: &Error, ctx: &mut Context) -> FailToProxy {
        let refusal = ctx.0.as_ref().and_then(|ctx| ctx.refusal(error));
        responses::reset_if_needed(session, refusal == Some(Refusal::WriteTimeout));

        if let (Some(ctx), Some(refusal)) = (&ctx.0, refusal)
            && session.response_written().is_none_or(|response| response.status.is_informational())
        {
            let front = &self.shared.settings.load_full().front;
            let head = session.req_header();
            let accepted = head.headers.get_all(header::ACCEPT).iter().map(HeaderValue::as_bytes);
            let wants_page = info::wants_page(head.method.as_str().as_bytes(), accepted);

            let response = refusal.response(front.error_page.as_ref(), wants_page);
            let headers = ctx.request.routed.response_headers(front);
            if let Err(error) = responses::respond(session, &response, headers).await {
                tracing::debug!(%error, "client disconnected before the error response was sent");
            }
        }

        FailToProxy { error_code: refusal.map_or(0, Refusal::status), can_reuse_downstream: false }
    }

    fn suppress_error_log(&self, _session: &Session, _ctx: &Context, _error: &Error) -> bool {
        // Pingora need not log the error, because the access log reports it together with the room and the shard.
        true
    }

    fn suppress_proxy_warn_log(&self, _: &Session, _: &Context, _: &Error, _: ProxyWarnLogContext) -> bool {
        true
    }

    fn request_summary(&self, session: &Session, _ctx: &Context) -> String {
        // Pingora's default summary includes the request target, which would put room names and tokens into the log.
        session.req_header().method.to_string()
    }

    async fn logging(&self, session: &mut Session, error: Option<&Error>, ctx: &mut Context) {
        let Some(mut ctx) = ctx.0.take() else { return };
        if let Some(lease) = ctx.lease.take() {
            lease.release(&self.shared, &mut ctx.request);
        }

        // Release the permit early, because closing the client connection can take time.
        ctx.request.permit = None;

        let status = session
            .response_written()
            .map(|response| response.status.as_u16())
            .filter(|&status| status >= 200)
            .unwrap_or(0);
        ctx.served = Served { status, bytes: session.body_bytes_sent() as u64 };
        if let Some(error) = error {
            ctx.set_failure(error);
        }

        if status != 0 {
            // Discard the rest of the request body. Closing a connection with unread data resets it, and the client
            // could then lose the response.
            let _ = timeout(LINGER_TIMEOUT, session.drain_request_body()).await;
        }

        ctx.hand_back();
    }
}
