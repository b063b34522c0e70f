//! Records how an exchange has ended, in the metrics and the access log.

use std::fmt::Display;

use proxy_routing::{
    metrics::{Direction, RequestKind, RequestOutcome, TunnelOutcome},
    routing::Routed,
};

use super::{Admitted, Exchange, ExchangeFailure};
use crate::{
    ProxyState,
    access_log::{self, EndedRequest, Served},
    fields::Configured,
    http1::{refusal::Refusal, response::LocalResponse},
    info::RequestInfo,
    join_steps,
};

/// Counts the outcome of a request or of a connection attempt. A shard counts handshakes among its tunnels.
pub(super) fn count(shared: &ProxyState, request: &RequestInfo<'_>, routed: &Routed, outcome: RequestOutcome) {
    if !request.is_websocket || routed.service.is_some() {
        return shared.count(routed, outcome);
    }

    let outcome = match outcome {
        // The tunnel counts its own opening, and the attempts before a refusal have been counted.
        RequestOutcome::Informational | RequestOutcome::Refused => return,
        RequestOutcome::ClientGone => TunnelOutcome::ClientGone,
        RequestOutcome::ConnectFailed | RequestOutcome::ShardFailed | RequestOutcome::ShardTimeout => {
            TunnelOutcome::Failed
        }
        _ => TunnelOutcome::Refused,
    };
    shared.counters(routed).tunnels.inc(outcome);
}

impl ExchangeFailure {
    pub(super) fn outcome(&self) -> RequestOutcome {
        match self.refusal() {
            None | Some(Refusal::WriteTimeout) => RequestOutcome::ClientGone,
            Some(Refusal::ShardTimeout) => RequestOutcome::ShardTimeout,
            Some(Refusal::ShardBroken) => RequestOutcome::ShardFailed,
            // That includes an unreachable server, because each connection attempt has been counted as `ConnectFailed`.
            Some(_) => RequestOutcome::Refused,
        }
    }
}

impl Exchange<'_> {
    /// Updates the metrics, writes the access log line and releases the shard permit.
    ///
    /// # Errors
    /// Fails if `result` is a failure, with the error response if the client can still receive one.
    pub(super) fn finish(&mut self, result: Result<(), ExchangeFailure>) -> Result<(), Option<LocalResponse>> {
        let Admitted { shared, settings, request, .. } = self.admitted;
        // The permit is not held while the client's connection closes, which can take time.
        self.permit = None;

        let Err(failure) = result else {
            self.count(RequestOutcome::from_status(self.served.status));
            self.record_response();
            self.log(None);
            return Ok(());
        };

        // A rejected handshake counts as such, whatever becomes of the response's body.
        let is_rejected = request.is_websocket && self.served.status != 0;
        self.count(if is_rejected { RequestOutcome::from_status(self.served.status) } else { failure.outcome() });
        let Some(refusal) = failure.refusal() else {
            self.log(None);
            return Err(None);
        };

        let refusal = refusal.for_destination(self.routed.service.is_some());
        shared.metrics.refusals.inc(refusal.label());
        let response = (self.served.status == 0).then(|| {
            let response = refusal.response(settings.front.error_page.as_ref(), request.wants_page());
            self.served = Served { status: response.status, bytes: response.body_for(request.method).len() as u64 };
            response
        });

        self.log(Some(if let ExchangeFailure::Refused(_) = failure { &refusal } else { &failure }));
        Err(response)
    }

    /// Returns the headers to set on an error response.
    pub(crate) fn response_headers(&self) -> &Configured {
        self.routed.response_headers(&self.admitted.settings.front)
    }

    fn count(&self, outcome: RequestOutcome) {
        let Admitted { shared, request, .. } = self.admitted;
        if self.routed.service.is_some() {
            return count(shared, request, &self.routed, outcome);
        }

        let counters = shared.counters(&self.routed);
        counters.count_body(Direction::ToShard, self.body.length());
        counters.count_body(Direction::ToClient, self.served.bytes);
        if let Some(took) = self.response_time {
            counters.responded_in(self.kind(), took);
        }

        if request.is_websocket {
            count(shared, request, &self.routed, outcome);
        } else {
            counters.requests.inc(outcome);
        }
    }

    fn kind(&self) -> RequestKind {
        let request = self.admitted.request;
        if request.is_websocket {
            RequestKind::WebSocket
        } else if request.method == b"POST" && request.url.path.ends_with(b"/http-bind") {
            RequestKind::Bosh
        } else {
            RequestKind::Page
        }
    }

    /// Records what a response shows about its shard.
    fn record_response(&self) {
        let Admitted { shared, request, .. } = self.admitted;
        join_steps::record_file(shared, &self.routed, request, self.served.status);

        let is_bosh = self.served.status == 200 && self.kind() == RequestKind::Bosh;
        if let Some(room) = self.routed.key().filter(|_| is_bosh) {
            let routing = &shared.routing;
            shared.counters(&self.routed).record_prosody_response();

            let mut session = self.bosh_session;
            if let Some(ended) = session.take_if(|_| self.ends_session) {
                routing.bosh_terminated(room, self.routed.shard, ended);
            }
            routing.router.bosh_responded(room, self.routed.shard, session, routing.clock.now());
        }
    }

    fn log(&mut self, error: Option<&dyn Display>) {
        let Admitted { shared, request, peer, started, .. } = self.admitted;
        let ended = EndedRequest {
            client: peer,
            request,
            generated_id: &self.generated_id,
            routed: Some(&self.routed),
            route: self.routed.route(),
            is_health_check: false,
            attempts: self.attempts,
            connect: self.connect_time,
            response: self.response_time,
            total: started.elapsed(),
            served: self.served,
            error,
        };
        access_log::request(shared, &ended);
        self.is_logged = true;
    }
}

impl Drop for Exchange<'_> {
    fn drop(&mut self) {
        if !self.is_logged {
            self.log(Some(&"the proxy stopped before the response was complete"));
        }
    }
}
