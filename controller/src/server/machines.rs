//! Runs the process of the `machines` command: the control loop, the HTTP servers, and shutdown.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use anyhow::Context as _;
use axum::{Router, routing::get};
use controller_machines as machines;
use controller_machines::Groups;
use controller_rest as rest;
use controller_rest::auth::Guard;
use tokio::sync::watch;

use super::{http, signalled, supervisor::Supervisor};
use crate::page;

/// Settings of the servers.
pub(crate) struct Options {
    /// Name of the installation.
    pub(crate) name: String,
    pub(crate) listen: SocketAddr,
    pub(crate) rest_listen: SocketAddr,
    pub(crate) guard: Guard,
}

/// Manages the groups of machines until `shutdown` completes or a long-running task fails.
pub(crate) async fn run(
    options: Options,
    groups: Arc<Groups>,
    shutdown: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let Options { name, listen, rest_listen, guard } = options;
    let listener = common::net::listen(listen).with_context(|| format!("failed to listen on {listen}"))?;
    let rest_listener = common::net::listen(rest_listen)
        .with_context(|| format!("failed to listen on {rest_listen} for the REST API"))?;

    rest::auth::announce(&guard);
    tracing::info!(
        name,
        groups = groups.all().len(),
        %listen,
        %rest_listen,
        dry_run = groups.settings.dry_run,
        initial_wait = ?groups.settings.timeouts.initial_wait,
        "managing machines"
    );

    let supervisor = Supervisor::default();
    let [stop_control, stop_serving] = [false; 2].map(watch::Sender::new);
    let shutting_down = Arc::new(AtomicBool::new(false));

    let for_metrics = groups.clone();
    let for_bridges = groups.clone();
    let for_readiness = supervisor.clone();
    // The readiness check is the same as the liveness check. It must pass during the initial wait after startup, in
    // which sidecars have to report, and also if a state file is damaged, which affects only one group.
    let routes = Router::new()
        .route("/readyz", get(http::healthy).with_state(for_readiness))
        .route("/metrics", get(move || std::future::ready(http::metrics_response(for_metrics.metrics_text()))))
        .merge(machines::bridges::routes(Arc::new(move || for_bridges.bridges())));

    let page = page::start_for_machines(name, groups.clone());
    let health = http::serve_routes(listener, routes, page, supervisor.clone(), signalled(stop_serving.subscribe()));
    let health = supervisor.spawn("health and metrics server", health);

    let api = machines::rest::routes(groups.clone(), guard, shutting_down.clone());
    let api = rest::serve::serve(rest_listener, api, signalled(stop_serving.subscribe()));
    let api = supervisor.spawn("REST server", api);
    let control = supervisor.spawn("control loop", machines::run(groups, signalled(stop_control.subscribe())));

    tokio::select! {
        () = shutdown => tracing::info!("shutting down: waiting for calls to the clouds"),
        () = supervisor.failed() => {}
    }

    supervisor.stop();
    shutting_down.store(true, Relaxed);
    stop_control.send_replace(true);
    let _ = control.await;
    stop_serving.send_replace(true);
    let _ = tokio::join!(api, health);

    supervisor.failure().map_or(Ok(()), |reason| Err(anyhow::Error::msg(reason)))
}
