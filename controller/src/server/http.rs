//! Serves `/healthz`, `/readyz`, `/metrics`, and the status page at `/`.

use std::{sync::Arc, time::Duration};

use axum::{
    Router,
    extract::State,
    http::{StatusCode, header},
    response::IntoResponse,
    routing::get,
};
use common::http_server::{Limits, Server};
use controller_kubernetes::{lease, metrics::Metrics};
use tokio::net::TcpListener;

use super::supervisor::Supervisor;
use crate::page;

/// Limits that keep connection slots available for the kubelet's probes, which time out after 5 seconds. Keep-alive is
/// disabled, so a client holds a slot for one request only. The status page's event streams hold a slot for minutes,
/// but there are at most [`common::status_page::MAX_VIEWERS`] of them, and each ends before `max_connection_age`.
const LIMITS: Limits = Limits {
    max_connections: 256,
    // An authenticating proxy in front of the status page may add large cookies.
    max_head_bytes: 64 * 1024,
    max_headers: 100,
    head_timeout: Duration::from_secs(2),
    keep_alive: false,
    max_connection_age: Some(Duration::from_secs(300)),
    drain_timeout: Some(Duration::from_secs(5)),
};

/// Serves the controller's health checks, metrics and status page until `shutdown` completes.
pub(super) async fn serve(
    listener: TcpListener,
    metrics: Arc<Metrics>,
    source: page::Source,
    supervisor: Supervisor,
    shutdown: impl Future<Output = ()> + Send + 'static,
) {
    let routes = Router::new()
        .route("/readyz", get(ready).with_state((source.clone(), supervisor.clone())))
        .route("/metrics", get(render_metrics).with_state(metrics));
    serve_routes(listener, routes, page::start(source), supervisor, shutdown).await;
}

/// Serves `routes`, the liveness check and a status page until `shutdown`.
pub(super) async fn serve_routes(
    listener: TcpListener,
    routes: Router,
    (page, page_updater): (Router, page::PageUpdater),
    supervisor: Supervisor,
    shutdown: impl Future<Output = ()> + Send + 'static,
) {
    let router = routes.merge(page).route("/healthz", get(healthy).with_state(supervisor.clone()));
    let work = supervisor.spawn("status page", page_updater.clone().run());
    let shutdown = async move {
        shutdown.await;
        work.abort();
        page_updater.end();
    };

    Server::new("health", LIMITS, router).serve(listener, shutdown).await;
}

/// Liveness check. Fails once a long-running task has failed. An unreachable API server does not fail it, because a
/// restart would not help.
pub(super) async fn healthy(State(supervisor): State<Supervisor>) -> Result<&'static str, (StatusCode, String)> {
    supervisor.failure().map_or(Ok("ok\n"), |reason| Err((StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n"))))
}

/// Readiness check. It does not depend on leadership, because a standby replica serves requests too. It requires the
/// cache of pods to be in sync, because any ready replica can receive the requests of sidecars.
async fn ready(State((source, supervisor)): State<(page::Source, Supervisor)>) -> Result<String, (StatusCode, String)> {
    healthy(State(supervisor)).await?;
    source.in_sync().map_err(|why| (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")))?;

    Ok(match source.leadership.state() {
        lease::State::Leading { .. } => "leading\n".to_owned(),
        lease::State::Following { holder: Some(holder) } => format!("following {holder}\n"),
        lease::State::Following { holder: None } => "there is no leader yet\n".to_owned(),
    })
}

async fn render_metrics(State(metrics): State<Arc<Metrics>>) -> impl IntoResponse {
    metrics_response(metrics.text())
}

pub(super) fn metrics_response(text: String) -> impl IntoResponse {
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text)
}

#[cfg(test)]
mod tests {
    use common::status_page::{MAX_VIEWERS, Viewers};
    use tokio::{io::AsyncWriteExt, net::TcpStream, time::timeout};

    use super::*;

    #[tokio::test]
    async fn probe_succeeds_and_streams_stay_open_when_all_slots_are_taken() {
        let viewers = Viewers::default();
        let stream = async |State(viewers): State<Viewers>| {
            viewers.clone().stream(move || ("snapshot".to_owned(), viewers.follow())).unwrap()
        };
        let router = Router::new().route("/healthz", get(async || "ok")).route("/stream", get(stream));
        let listener = common::net::listen("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = listener.local_addr().unwrap();
        let server = Server::new("health", LIMITS, router.with_state(viewers.clone()));
        tokio::spawn(server.serve(listener, std::future::pending()));
        let client = reqwest::Client::builder().no_proxy().build().unwrap();

        let mut streams = Vec::new();
        for _ in 0..MAX_VIEWERS {
            let mut stream = client.get(format!("http://{address}/stream")).send().await.unwrap();
            assert_eq!(stream.chunk().await.unwrap().unwrap(), "data: snapshot\n\n");
            streams.push(stream);
        }
        let mut stalled = Vec::new();
        for _ in MAX_VIEWERS..LIMITS.max_connections {
            let mut connection = TcpStream::connect(address).await.unwrap();
            connection.write_all(b"GET /hea").await.unwrap();
            stalled.push(connection);
        }

        let probe = client.get(format!("http://{address}/healthz")).send();
        let response = timeout(Duration::from_secs(30), probe).await.expect("a slot is released").unwrap();
        assert_eq!(response.status(), 200);
        assert_eq!(response.headers()["connection"], "close");
        viewers.broadcast("update".to_owned());
        for mut stream in streams {
            assert_eq!(stream.chunk().await.unwrap().unwrap(), "data: update\n\n");
        }
    }
}
