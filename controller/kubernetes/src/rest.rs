//! The REST API on Kubernetes, and the recorder webhooks.
//!
//! Every replica serves the API. Groups are views of JitsiShards. Writes patch `spec.groups` under a separate field
//! manager, so a field owned by GitOps causes a conflict error instead of being overwritten. A sidecar's reports are
//! written only to the annotations of its own pod.

pub mod errors;
pub mod instance;
mod kubernetes;
mod precheck;
pub mod webhook;

use std::sync::Arc;

use axum::Router;
use controller_rest::{routes_with, serve::serve_with_precheck};
use tokio::net::TcpListener;

pub use self::kubernetes::{
    find,
    state::{MANAGER, Parts, Rest, Settings, TokenRules},
    write,
};

/// Returns all routes. Each request must carry the client's address in a `ConnectInfo<SocketAddr>` extension.
pub fn router(rest: &Arc<Rest>) -> Router {
    routes_with(rest.clone(), webhook::router(rest.clone()))
}

/// Serves the whole REST API until `shutdown` completes, and prechecks webhook requests before routing them.
pub async fn serve_all(listener: TcpListener, rest: Arc<Rest>, shutdown: impl Future<Output = ()>) {
    let router = router(&rest);
    serve_with_precheck(listener, router, move |peer, request| rest.door.refuse(peer.ip(), request), shutdown).await;
}
