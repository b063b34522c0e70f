//! The jitsi-autoscaler-compatible REST API for operators and sidecars, and the recorder webhooks.
//!
//! The routes work on a backend (see `backend`), which is either Kubernetes ([`Rest`]) or a set of machines.
//!
//! On Kubernetes, every replica serves the API. Groups are views of JitsiShards. Writes patch `spec.groups` under a
//! separate field manager, so a field owned by GitOps causes a conflict error instead of being overwritten. A sidecar's
//! reports are written only to the annotations of its own pod.

pub mod audit;
pub mod auth;
mod authenticate;
pub(crate) mod backend;
pub mod body;
mod compat;
pub(crate) mod edit;
pub mod fields;
pub(crate) mod group;
mod groups;
mod health;
pub mod instance;
mod kubernetes;
pub mod layers;
pub mod openapi;
mod precheck;
pub mod refusal;
pub mod report;
pub mod serve;
pub mod sidecar;
mod sidecar_routes;
pub mod webhook;
pub mod wire;

use std::sync::Arc;

use axum::{Router, extract::DefaultBodyLimit, middleware};
use tokio::sync::Semaphore;

pub use self::kubernetes::{
    find,
    state::{MANAGER, Parts, Rest, Settings},
    write,
};
use self::{auth::Scope, backend::Backend};

/// Returns all routes. Each request must carry the client's address in a `ConnectInfo<SocketAddr>` extension.
pub fn router(rest: &Arc<Rest>) -> Router {
    routes_with(rest.clone(), webhook::router(rest.clone()))
}

/// Returns the routes of jitsi-autoscaler's API for any backend.
pub(crate) fn routes(backend: Arc<dyn Backend>) -> Router {
    routes_with(backend, Router::new())
}

fn routes_with(backend: Arc<dyn Backend>, others: Router) -> Router {
    let require = |scope| middleware::from_fn_with_state((backend.clone(), scope), authenticate::require);
    let permits = Arc::new(Semaphore::new(layers::MAX_CONCURRENT_REQUESTS));

    Router::new()
        .merge(groups::router().route_layer(require(Scope::Groups)))
        .merge(sidecar_routes::router().route_layer(require(Scope::Sidecars)))
        .merge(openapi::router(backend.platform()))
        .merge(health::router())
        .with_state(backend.clone())
        .merge(others)
        .layer(DefaultBodyLimit::max(body::LIMIT))
        .layer(middleware::from_fn_with_state((permits, backend.platform()), layers::limit))
        .layer(middleware::from_fn_with_state(backend, layers::count))
}

// Aliases that keep the names from earlier releases available.
#[doc(hidden)]
pub use self::compat::{change, view};
