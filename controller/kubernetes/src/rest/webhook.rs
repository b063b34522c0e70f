//! Recorder webhooks. Jibri posts its status here on every change and once a minute.
//!
//! Three paths are accepted: `/webhook/<pod>/v1/status` (as in jibri-pod-controller),
//! `/webhook/<namespace>/<pod>/v1/status` and `/webhook/<namespace>/<pod>/<secret>/v1/status`. Any client in the
//! cluster can reach them, so a report is accepted only if it comes from the pod's address and carries that pod's
//! secret or a signed token. For adopted recorders, the address alone can be configured to suffice. Rejecting a request
//! is cheap and has no side effects. Rejections are counted by reason.
//!
//! Every replica accepts reports. The resulting writes are idempotent and are bound to the pod's UID.

mod body;
mod caller;
mod effect;
mod pending_recording;
mod state;
mod supervisor;
mod tokens;

use std::{net::SocketAddr, sync::Arc};

use axum::{
    Router,
    extract::{ConnectInfo, Request, State},
    http::{StatusCode, header},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use k8s_openapi::api::core::v1::Pod;

use self::{caller::RecorderOwner, state::WebhookState, tokens::ReplayGuard};
use super::{
    Rest,
    precheck::{
        path::{self, Target},
        refusal::Refusal,
    },
};
use crate::{events::Events, lease::Leadership};

/// Returns the webhook routes.
pub fn router(rest: Arc<Rest>) -> Router {
    // Replicas that are not the leader also publish events, because any replica may act on a report.
    let events = Events::new(rest.client.clone(), None, Leadership::always(), rest.metrics.clone());
    let hooks = WebhookState { rest, replays: ReplayGuard::default(), events };

    // Serve `/`, because Kubernetes probes that were configured for jibri-pod-controller request that path.
    let root = get(async || "").options(async || "");
    Router::new().route("/", root).route("/webhook/{*rest}", post(receive)).with_state(Arc::new(hooks))
}

async fn receive(State(hooks): State<Arc<WebhookState>>, request: Request) -> Response {
    match hooks.handle(request).await {
        Ok(outcome) => {
            hooks.rest.metrics.webhook(outcome);
            StatusCode::OK.into_response()
        }
        Err(refusal) => hooks.rest.door.reject(&refusal).into_response(),
    }
}

impl WebhookState {
    /// Validates a report, running the cheapest checks first, and applies it. Returns the outcome as a metric label.
    async fn handle(&self, request: Request) -> Result<&'static str, Refusal> {
        let peer = request.extensions().get::<ConnectInfo<SocketAddr>>().map(|info| info.0.ip().to_canonical());
        let peer = peer.ok_or(Refusal::Address)?;
        self.rest.door.check(peer, &request)?;

        let target = path::parse(request.uri().path()).ok_or(Refusal::Path)?;
        let (pod, owner) = caller::find(self, &target, peer).await?;
        self.authenticate(&target, &pod, owner, &request)?;

        let _permit = self.rest.door.limits.acquire_permit()?;
        let payload = body::read(request.into_body()).await?;
        match (owner, payload.waits, payload.outcome, payload.site_error, payload.bucket_error) {
            (RecorderOwner::Managed, Some(why), ..) => pending_recording::note(self, &pod, why).await,
            (RecorderOwner::Managed, _, Some(outcome), ..) => supervisor::store_outcome(self, &pod, outcome).await,
            (RecorderOwner::Managed, .., Some(code), _) => supervisor::store_site_error(self, &pod, code).await,
            (RecorderOwner::Managed, .., Some(code)) => supervisor::store_bucket_error(self, &pod, code).await,
            _ => effect::apply_report(self, &pod, owner, payload.report).await,
        }
    }

    /// Authenticates a report by the pod's secret or a signed token. Adopted recorders may be trusted by address alone.
    fn authenticate(
        &self,
        target: &Target<'_>,
        pod: &Pod,
        owner: RecorderOwner,
        request: &Request,
    ) -> Result<(), Refusal> {
        let defaults = &self.rest.defaults;
        if let Some(secret) = target.secret {
            let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
            let name = pod.metadata.name.as_deref().unwrap_or_default();
            let valid = defaults.webhook.as_ref().is_some_and(|webhook| webhook.is_secret(namespace, name, secret));
            return if valid { Ok(()) } else { Err(Refusal::Secret) };
        }

        let bearer = request.headers().get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        let bearer = bearer.and_then(|text| text.strip_prefix("Bearer "));
        if let (Some(token), Some(rules)) = (bearer, &self.rest.settings.webhook_tokens) {
            return self.replays.check(token, rules, pod.metadata.uid.as_deref().unwrap_or_default(), self.rest.now());
        }

        let trusted =
            owner == RecorderOwner::Adopted && defaults.adoption.as_ref().is_some_and(|one| one.unauthenticated);
        if trusted { Ok(()) } else { Err(Refusal::Unauthenticated) }
    }
}
