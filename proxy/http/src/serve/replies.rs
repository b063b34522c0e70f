//! Applies the routes to a request, and sends the responses that the proxy generates itself.

use std::{net::SocketAddr, time::Instant};

use http::HeaderValue;
use proxy_routing::{
    metrics::RequestOutcome,
    routing::{RequestTarget, Routed},
};
use router_core::room::Target;

use super::ConnectionHandler;
use crate::{
    access_log::{self, EndedRequest, Served},
    bosh,
    forwarded::names_tls,
    http1::{
        client::{ClientStream, ReadHeadError},
        refusal::Refusal,
        response::{LocalResponse, PLAIN_TEXT},
    },
    info::{GeneratedId, RequestInfo},
    metrics::FrontRefusal,
    routes::{Arrival, Decision, ProcessState, Reply, ReplyKind},
    settings::Settings,
};

impl ConnectionHandler {
    /// Decides where the request goes.
    ///
    /// # Errors
    /// Fails if the request's host is in `tls.passthrough`, or if the routes refuse the request.
    pub(super) fn apply_routes<'s>(
        &self,
        request: &RequestInfo<'_>,
        arrival: Arrival<'_>,
        settings: &'s Settings,
    ) -> Result<Decision<'s>, Refusal> {
        // A browser reuses a connection for every name that the certificate covers, which may include a passthrough
        // host. Status 421 makes it open a new connection.
        if arrival.origin.is_tls() && settings.relays.passes_host(request.host) {
            return Err(Refusal::Misdirected);
        }

        // This request is for the proxy itself (RFC 9110 §7.6.2). With it, nginx checks that the proxy is not frozen.
        if request.method == b"TRACE" && request.value("max-forwards") == Some(b"0") {
            let mut response = LocalResponse::uncached(405, PLAIN_TEXT, "");
            response.headers.push(("Allow", HeaderValue::from_static("")));
            return Ok(Decision::Respond(Box::new(Reply { response, kind: ReplyKind::Readiness, route: None })));
        }

        let state = ProcessState { readiness: &self.shared.readiness, acme_thumbprint: &self.shared.acme_thumbprint };
        settings.routes.decide(request, arrival, state)
    }

    /// Returns the reply to a telephone call's BOSH request, if the request creates a session that must be refused.
    pub(super) fn call_refusal(&self, routed: &Routed, body: &[u8]) -> Option<Box<Reply>> {
        let room = routed.key()?;
        let shard = routed.shard()?;

        let is_new_session = bosh::session(body).is_none();
        if !is_new_session || !self.shared.meetings.refuses_call(room, &shard.name) {
            return None;
        }

        let content_type = HeaderValue::from_static("text/xml; charset=utf-8");
        let response = LocalResponse::uncached(200, content_type, bosh::CALL_REFUSAL);
        Some(Box::new(Reply { response, kind: ReplyKind::Denied, route: None }))
    }

    /// Returns the reply to a page's report of lost media, or `None` for any other request.
    pub(super) async fn media_loss_reply(
        &self,
        request: &RequestInfo<'_>,
        target: &RequestTarget,
    ) -> Option<Box<Reply>> {
        let Target::Room(name) = &target.target else { return None };
        if request.parameter(b"roompin=") != Some(b"media-lost") {
            return None;
        }

        let response = self.shared.meetings.report_media_loss(request, name, &target.releases).await;
        Some(Box::new(Reply { response, kind: ReplyKind::Content, route: None }))
    }

    /// Updates the metrics and writes the access log line for a response of the proxy itself.
    pub(super) fn record_reply(&self, reply: &Reply, request: &RequestInfo<'_>, client: SocketAddr, started: Instant) {
        let metrics = &self.shared.metrics;
        let status = reply.response.status;

        match reply.kind {
            ReplyKind::ToHttps if names_tls(request.forwarded_proto) => {
                let (count, peer) = &mut *metrics.redirect_loops.lock();
                *count += 1;
                *peer = Some(client.ip().to_canonical());
                return;
            }
            ReplyKind::ToHttps => return,
            ReplyKind::Denied => metrics.refusals.inc(FrontRefusal::Denied),
            ReplyKind::TooLarge => metrics.refusals.inc(FrontRefusal::BodyTooLarge),
            ReplyKind::Readiness | ReplyKind::Content => {}
        }

        if let Some(route) = reply.route {
            let is_refused = reply.kind == ReplyKind::TooLarge;
            let outcome = if is_refused { RequestOutcome::Refused } else { RequestOutcome::from_status(status) };
            metrics.route_request(route, outcome);
        }

        let ended = EndedRequest {
            client,
            request,
            generated_id: &GeneratedId::random(),
            routed: None,
            route: reply.route,
            is_health_check: reply.kind == ReplyKind::Readiness,
            attempts: 0,
            connect: None,
            response: None,
            total: started.elapsed(),
            served: Served { status, bytes: reply.response.body_for(request.method).len() as u64 },
            error: None,
        };
        access_log::request(&self.shared, &ended);
    }

    /// Sends a reply over HTTP/1. Returns the connection if `keep_alive` is set and the reply was sent.
    pub(super) async fn send_reply(
        &self,
        mut client: ClientStream,
        reply: &Reply,
        method: &[u8],
        keep_alive: bool,
        settings: &Settings,
    ) -> Option<ClientStream> {
        let is_final =
            matches!(reply.kind, ReplyKind::ToHttps | ReplyKind::Denied) || settings.routes.denies(client.peer().ip());
        let closes = is_final || !keep_alive || *self.shutting_down.borrow();
        let bytes = reply.response.to_http1(method, closes, settings.reply_headers(reply));

        if closes {
            client.respond_and_close(&bytes).await;
            return None;
        }

        tokio::time::timeout(settings.front.write_timeout, client.send(&bytes)).await.ok()?.ok()?;
        Some(client)
    }

    pub(super) async fn handle_head_error(&self, client: ClientStream, head_error: ReadHeadError) {
        let refusal = match head_error {
            // Close without a response, because there is no request to respond to. Browsers open connections
            // speculatively.
            ReadHeadError::Closed | ReadHeadError::TimedOut { started: false } => return,
            ReadHeadError::TimedOut { started: true } => Refusal::HeadTimeout,
            ReadHeadError::TooLarge => Refusal::HeadTooLarge,
            ReadHeadError::Refused(error) => error.into(),
        };
        self.refuse(client, refusal, false).await;
    }

    /// Counts and logs a request that is refused before it is forwarded.
    pub(super) fn record_refusal(&self, client: SocketAddr, refusal: Refusal) {
        self.shared.metrics.refusals.inc(refusal.label());
        if refusal == Refusal::BodyTimeout {
            self.shared.log_slow_body(client);
        }
        tracing::debug!(%client, status = refusal.status(), "request refused: {refusal}");
    }

    /// Counts a refusal, sends its error response over HTTP/1 and closes the connection.
    pub(crate) async fn refuse(&self, client: ClientStream, refusal: Refusal, wants_page: bool) {
        self.record_refusal(client.peer(), refusal);
        let response = refusal.to_http1(&self.shared.settings.load().front, wants_page);
        client.respond_and_close(&response).await;
    }
}
