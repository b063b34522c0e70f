//! The state that pingora passes from hook to hook, and the meaning of pingora's errors.

use std::{io, sync::Arc, time::Instant};

use pingora::{Error, ErrorSource};
use proxy_base::metrics::FrontRefusal;
use tokio::sync::oneshot;

use super::connector::Lease;
use crate::{
    access_log::Served,
    forward::context::{Failed, RequestContext},
    http1::{head::HeadError, refusal::Refusal},
    info::RequestInfo,
    shared::ProxyState,
};

/// The context that pingora passes from hook to hook. `None` until the connection handler's context is attached.
pub struct Context(pub(super) Option<Box<HookContext>>);

impl Drop for Context {
    fn drop(&mut self) {
        if let Some(ctx) = self.0.take() {
            ctx.hand_back();
        }
    }
}

/// The channel on which pingora hands back the context of a finished request. If this value is dropped without a call
/// of `finish`, as happens when the process exits, it logs the request as interrupted.
pub(super) struct Completion<'a> {
    pub(super) shared: &'a ProxyState,
    pub(super) request: &'a RequestInfo<'a>,
    pub(super) context: oneshot::Receiver<Box<HookContext>>,
}

impl Completion<'_> {
    /// Returns the final context. Returns `None` and counts a bad request if pingora has rejected the request head.
    pub(super) fn finish(mut self) -> Option<Box<HookContext>> {
        self.context.try_recv().inspect_err(|_| self.shared.metrics.refusals.inc(FrontRefusal::BadRequest)).ok()
    }
}

impl Drop for Completion<'_> {
    fn drop(&mut self) {
        if let Ok(ctx) = self.context.try_recv() {
            ctx.request.record_interruption(self.shared, self.request, ctx.served);
        }
    }
}

/// State of a request that pingora forwards.
pub(crate) struct HookContext {
    pub(super) request: RequestContext,
    pub(super) request_id: Vec<u8>,
    /// The connection for the current attempt.
    pub(super) lease: Option<Arc<Lease>>,
    pub(super) connect_started: Instant,
    /// Number of bytes of the request body that the current attempt has forwarded.
    pub(super) body_bytes: usize,
    pub(super) served: Served,
    /// The refusal and the cause of a failed request, as in [`Failed`].
    pub(super) failure: Option<(Option<Refusal>, String)>,
    on_finish: Option<oneshot::Sender<Box<Self>>>,
}

impl HookContext {
    pub(super) fn new(request: RequestContext, request_id: Vec<u8>, on_finish: oneshot::Sender<Box<Self>>) -> Self {
        Self {
            connect_started: request.started,
            request,
            request_id,
            lease: None,
            body_bytes: 0,
            served: Served::default(),
            failure: None,
            on_finish: Some(on_finish),
        }
    }

    /// Returns this context to the connection handler.
    pub(super) fn hand_back(mut self: Box<Self>) {
        if let Some(on_finish) = self.on_finish.take() {
            let _ = on_finish.send(self);
        }
    }

    /// Maps a pingora error to an error response. Returns `None` if the client has disconnected.
    pub(super) fn refusal(&self, error: &Error) -> Option<Refusal> {
        use pingora::ErrorType::{ConnectionClosed, ReadError, ReadTimedout, WriteError, WriteTimedout};

        let cause = error.root_cause();
        let io_error = cause.downcast_ref::<io::Error>();
        let own = cause.downcast_ref::<Refusal>().or_else(|| io_error?.get_ref()?.downcast_ref());

        // `ClientStream` reports a malformed body as `InvalidData`, and a slow body as `TimedOut`.
        let refusal = match (own, error.esource(), error.etype(), io_error.map(io::Error::kind)) {
            (Some(refusal), ..) => *refusal,
            (_, ErrorSource::Downstream, ReadError, Some(io::ErrorKind::InvalidData)) => HeadError::Framing.into(),
            (_, ErrorSource::Downstream, ReadError, Some(io::ErrorKind::TimedOut))
            | (_, ErrorSource::Downstream, ReadTimedout, _) => Refusal::BodyTimeout,
            (_, ErrorSource::Downstream, WriteError | ReadError | ConnectionClosed, _) => return None,
            (_, ErrorSource::Downstream, WriteTimedout, _) => Refusal::WriteTimeout,
            (_, ErrorSource::Downstream, ..) => HeadError::Syntax.into(),
            (_, ErrorSource::Upstream, ..) if self.request.connect.is_none() => Refusal::Unreachable,
            (_, ErrorSource::Upstream, ReadTimedout | WriteTimedout, _) => Refusal::ShardTimeout,
            _ => Refusal::ShardBroken,
        };

        Some(refusal.for_destination(self.request.routed.service.is_some()))
    }

    /// Records an error for the log. The logged cause is the refusal's message, or pingora's message if there is no
    /// refusal or the refusal is too general to name the cause.
    pub(super) fn set_failure(&mut self, error: &Error) {
        let refusal = self.refusal(error);
        let cause = match refusal {
            None | Some(Refusal::ShardBroken | Refusal::ServiceBroken | Refusal::Head(_)) => error.to_string(),
            Some(refusal) => refusal.to_string(),
        };
        self.failure = Some((refusal, cause));
    }

    /// Updates the metrics and writes the access log line.
    pub(super) fn record_outcome(&self, shared: &ProxyState, request: &RequestInfo<'_>) {
        let failed = self.failure.as_ref().map(|(refusal, cause)| Failed { refusal: *refusal, cause });
        self.request.record_outcome(shared, request, self.served, failed.as_ref());
    }
}
