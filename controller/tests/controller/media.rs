//! Tests the HTTP clients against stubs of a bridge, Jigasi, Jicofo and a recorder, and against misbehaving servers.

use std::{
    collections::BTreeSet,
    net::Ipv4Addr,
    sync::{Arc, Mutex},
};

use axum::{Router, body::to_bytes, extract::Request, http::StatusCode};
use controller_kubernetes::clients::{BridgeClient, HttpPodClient, JicofoClient, JigasiClient, PodClient, Ports};
use controller_plan::report::{Busy, Report};
use testkit::Port;
use tokio::{net::TcpListener, task::JoinHandle};

/// A stub server that responds from a table and records requests, such as `POST /colibri/shutdown
/// {"graceful-shutdown":"true"}`.
pub(crate) struct StubServer {
    pub(crate) port: u16,
    requests: Arc<Mutex<Vec<String>>>,
    task: JoinHandle<()>,
}

impl Drop for StubServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl StubServer {
    /// Each table entry has a method and path, a status and a body. All other requests get 404.
    pub(crate) async fn start(table: &[(&str, u16, &str)]) -> Self {
        let owned = |(request_line, status, body): &(&str, u16, &str)| {
            ((*request_line).to_owned(), *status, (*body).to_owned())
        };
        let table: Vec<_> = table.iter().map(owned).collect();
        let requests = Arc::<Mutex<Vec<String>>>::default();
        let recorded = requests.clone();
        let handler = async move |request: Request| {
            let request_line = format!("{} {}", request.method(), request.uri());
            let authorization = request.headers().get("authorization").map(|value| value.to_str().unwrap().to_owned());
            let body = to_bytes(request.into_body(), 1000).await.unwrap();
            let line =
                format!("{request_line} {}{}", authorization.unwrap_or_default(), String::from_utf8_lossy(&body));
            recorded.lock().unwrap().push(line.trim_end().to_owned());
            let found = table.into_iter().find(|(known, ..)| *known == request_line);
            let (_, status, body) = found.unwrap_or_else(|| (request_line, 404, String::new()));
            (StatusCode::from_u16(status).unwrap(), body)
        };
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let task = tokio::spawn(async move {
            let _ = axum::serve(listener, Router::new().fallback(handler)).await;
        });
        Self { port, requests, task }
    }

    /// Stops the server and waits until its port is closed.
    pub(crate) async fn end(mut self) {
        self.task.abort();
        let _ = (&mut self.task).await;
    }
}

const LOCALHOST: &str = "127.0.0.1";

/// Runs a request with a client that uses `port` for every component. Retries timeouts, because a busy machine can be
/// slow.
async fn send<T>(port: u16, send: impl AsyncFn(&HttpPodClient) -> Result<T, String>) -> Result<T, String> {
    let client = HttpPodClient::with_ports(Ports { focus: port, admin: port, bridge: port, gateway: port }).unwrap();
    for _ in 0..20 {
        match send(&client).await {
            Err(error) if error == "request timed out" => {}
            result => return result,
        }
    }
    send(&client).await
}

#[tokio::test]
async fn client_uses_each_components_own_api() {
    let moves = "GET /move-endpoints/move-fraction?bridge=jvbbrewery%40internal-muc.m.org%2Fmeet-0-jvb-0&fraction=1.0";
    let server = StubServer::start(&[
        (
            "GET /colibri/stats",
            200,
            r#"{"stress_level": 0.42, "conferences": 2, "participants": 7, "endpoints": 7, "octo_endpoints": 4, "drain": false,
                "graceful_shutdown": false, "shutting_down": true, "healthy": true, "version": "2.3.209", "muc_clients": 1}"#,
        ),
        ("POST /colibri/drain/enable", 200, ""),
        ("POST /colibri/drain/disable", 200, ""),
        ("POST /colibri/shutdown", 200, ""),
        ("GET /about/stats", 200, r#"{"conferences": 7, "participants": 21, "graceful_shutdown": false}"#),
        ("POST /about/shutdown", 200, ""),
        (moves, 200, r#"{"movedEndpoints": 5, "conferences": 2}"#),
        ("GET /jibri/api/v1.0/health", 200, r#"{"status": {"busyStatus": "EXPIRED"}}"#),
    ])
    .await;
    let port = server.port;
    let bridge = Report {
        stress: Some(0.42),
        endpoints: Some(3),
        conferences: Some(2),
        drain: Some(false),
        graceful_shutdown: Some(false),
        shutting_down: Some(true),
        healthy: Some(true),
        version: Some("2.3.209".to_owned()),
        ..Report::default()
    };
    assert_eq!(send(port, async |client| client.bridge(LOCALHOST).await).await, Ok(bridge));
    for drain in [true, false] {
        send(port, async |client| client.drain(LOCALHOST, drain).await).await.unwrap();
    }
    send(port, async |client| client.shutdown(LOCALHOST).await).await.unwrap();
    let gateway = send(port, async |client| client.gateway(LOCALHOST).await).await.unwrap();
    assert_eq!((gateway.endpoints, gateway.graceful_shutdown), (Some(7), Some(false)));
    send(port, async |client| client.stop_gateway(LOCALHOST).await).await.unwrap();
    let address = "jvbbrewery@internal-muc.m.org/meet-0-jvb-0";
    assert_eq!(send(port, async |client| client.move_all(LOCALHOST, address).await).await, Ok(5));
    assert_eq!(
        send(port, async |client| client.recorder(LOCALHOST, port).await).await.unwrap().busy,
        Some(Busy::Expired)
    );
    let mut requests = server.requests.lock().unwrap().clone();
    // Ignore duplicates, which occur when a request times out and is retried.
    requests.dedup();
    let expected = [
        "GET /colibri/stats",
        "POST /colibri/drain/enable",
        "POST /colibri/drain/disable",
        r#"POST /colibri/shutdown {"graceful-shutdown":"true"}"#,
        "GET /about/stats",
        r#"POST /about/shutdown {"graceful-shutdown":"true"}"#,
        moves,
        "GET /jibri/api/v1.0/health",
    ];
    assert_eq!(requests, expected);
}

#[tokio::test]
async fn every_read_of_a_proxy_has_the_admin_token() {
    let table = [("GET /v1/shards", 200, r#"{"shards": []}"#), ("GET /v1/status", 200, r#"{"findings": []}"#)];
    let server = StubServer::start(&table).await;
    send(server.port, async |client| client.shard(LOCALHOST, "t", "meet-0").await).await.unwrap();
    send(server.port, async |client| client.proxy_view(LOCALHOST, "t").unwrap().await).await.unwrap();

    let requests = BTreeSet::from_iter(server.requests.lock().unwrap().clone());
    assert_eq!(Vec::from_iter(requests), ["GET /v1/shards Bearer t", "GET /v1/status Bearer t"]);
}

#[tokio::test]
async fn bridge_without_rest_api_is_read_from_metrics_and_rejects_shutdown() {
    let server = StubServer::start(&[("GET /metrics", 200, "jitsi_jvb_local_endpoints 3\n")]).await;
    let report = send(server.port, async |client| client.bridge(LOCALHOST).await).await;
    assert_eq!(report, Ok(Report { endpoints: Some(3), ..Report::default() }));
    assert!(send(server.port, async |client| client.shutdown(LOCALHOST).await).await.unwrap_err().contains("404"));
}

#[tokio::test]
async fn invalid_oversized_and_missing_responses_are_errors() {
    for (status, body, error) in [
        (200, "{}", "response contains no statistics"),
        (200, "not JSON", "invalid response"),
        (200, r#"{"participants": "none"}"#, "invalid response"),
        (200, &"x".repeat(2 << 20), "response too large"),
        (500, "", "HTTP status 500 Internal Server Error"),
    ] {
        let server = StubServer::start(&[("GET /colibri/stats", status, body)]).await;
        assert_eq!(send(server.port, async |client| client.bridge(LOCALHOST).await).await, Err(error.to_owned()));
    }
    // The kernel accepts the connection, but the server never reads from it.
    let unresponsive = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let bridge = unresponsive.local_addr().unwrap().port();
    let client = HttpPodClient::with_ports(Ports { bridge, ..Ports::default() }).unwrap();
    assert_eq!(client.bridge(LOCALHOST).await, Err("request timed out".to_owned()));

    // Dropping the listener would not close its port while a child process of another test is between fork and exec.
    let closed = Port::reserve();
    let bridge = closed.address().port();
    assert_eq!(send(bridge, async |client| client.bridge(LOCALHOST).await).await, Err("no connection".to_owned()));
}
