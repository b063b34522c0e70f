//! The REST API of jitsi-autoscaler, for operators and sidecars: its routes, authentication, formats and metrics.
//!
//! The routes work on a [`backend::Backend`], which `controller-kubernetes` implements for pods and `controller-machines`
//! for machines. This crate knows neither. It may use `controller-plan` and `controller-api`.
#![allow(missing_docs, reason = "internal crate: as for private items, a comment must add to the name")]

pub mod audit;
pub mod auth;
mod authenticate;
pub mod backend;
pub mod body;
pub mod edit;
pub mod fields;
pub mod group;
mod groups;
mod health;
pub mod jwt;
mod layers;
pub mod metrics;
pub mod openapi;
pub mod refusal;
pub mod report;
pub mod serve;
pub mod sidecar;
mod sidecar_routes;
pub mod wire;

use std::sync::Arc;

use axum::{Router, extract::DefaultBodyLimit, middleware};
use tokio::sync::Semaphore;

use self::{auth::Scope, backend::Backend};

/// Returns the routes of jitsi-autoscaler's API for any backend.
pub fn routes(backend: Arc<dyn Backend>) -> Router {
    routes_with(backend, Router::new())
}

/// Like [`routes`], with `others` behind the same limits and metrics.
pub fn routes_with(backend: Arc<dyn Backend>, others: Router) -> Router {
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
