//! Precheck of webhook requests, based on the request head alone.
//!
//! Any client that reaches the port can flood it. Requests that exceed the rate limit or have an invalid path are
//! rejected here, before routing, pod lookup or reading the body, so they cost little more than HTTP parsing.

mod limits;
pub(super) mod path;
pub(super) mod refusal;

use std::{net::IpAddr, sync::Arc};

use axum::{
    body::Body,
    http::{Request, Response},
    response::IntoResponse,
};

use self::{limits::Limits, path::PATH_PREFIX, refusal::Refusal};
use crate::metrics::Metrics;

/// Request extension that marks a request as already prechecked.
#[derive(Clone, Copy, Debug)]
struct Passed;

/// Rate limit and path check for webhook requests.
pub struct Precheck {
    pub(super) limits: Limits,
    metrics: Arc<Metrics>,
}

impl Precheck {
    pub(super) fn new(metrics: Arc<Metrics>) -> Self {
        Self { limits: Limits::default(), metrics }
    }

    /// Returns the error response for a webhook request that fails the precheck. Returns `None` if the request passes
    /// or is not for a webhook.
    pub(crate) fn refuse<B>(&self, peer: IpAddr, request: &mut Request<B>) -> Option<Response<Body>> {
        if !request.uri().path().starts_with(PATH_PREFIX) {
            return None;
        }

        match self.check(peer.to_canonical(), request) {
            Ok(()) => {
                request.extensions_mut().insert(Passed);
                None
            }
            Err(refusal) => Some(self.reject(&refusal).into_response()),
        }
    }

    /// Counts a rejection and returns its response.
    pub(super) fn reject(&self, refusal: &Refusal) -> impl IntoResponse + use<> {
        self.metrics.webhook(refusal.label());
        tracing::debug!(reason = refusal.label(), "webhook request rejected");
        (refusal.status(), format!("{refusal}\n"))
    }

    /// Checks the rate limit and the path, unless the request has already passed these checks.
    pub(super) fn check<B>(&self, peer: IpAddr, request: &Request<B>) -> Result<(), Refusal> {
        if request.extensions().get::<Passed>().is_some() {
            return Ok(());
        }
        self.limits.check_rate(peer)?;
        path::parse(request.uri().path()).map(drop).ok_or(Refusal::Path)
    }
}
