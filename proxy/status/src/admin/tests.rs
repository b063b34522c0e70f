//! Tests of the admin port through real HTTP requests to a loopback listener.

mod hand_over;
mod overrides;
mod page;
mod rooms;
mod shards;

use std::{collections::HashMap, net::SocketAddr};

use proxy_base::clock::Clock;
use proxy_routing::{
    fixtures::{self, name},
    routing::decider::Decider,
    tunnel_registry::{CloseCause, TunnelGuard, Tunnels},
};
use reqwest::{Method, RequestBuilder};
use router_core::{
    room::{KeyHasher, RoomKey, RoomName},
    router::Router,
    shard::{ShardId, ShardState},
    shard_set::ShardSet,
};
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::watch,
};

use super::*;

struct Admin {
    address: SocketAddr,
    client: reqwest::Client,
    router: Arc<Router>,
    tunnels: Arc<Tunnels>,
    /// The shard set as published to the rest of the process.
    published: watch::Receiver<Arc<ShardSet>>,
    clock: Clock,
    decider: Arc<Decider>,
    /// Set to true to simulate handing the port over to another process.
    handed_over: watch::Sender<bool>,
}

/// Starts an admin server that runs until the runtime shuts down.
async fn start() -> Admin {
    let routing = Arc::new(fixtures::routing(&["a", "b", "c"]));
    let Routing { router, clock, metrics, tunnels, decider, .. } = &*routing;
    metrics.sync_shards(&router.shards());
    tunnels.set_names(true);
    let updates = fixtures::updates(&routing);
    let published = updates.watch();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (handed_over, mut handed_over_rx) = watch::channel(false);
    let admin = Admin {
        address: listener.local_addr().unwrap(),
        client: reqwest::Client::builder().no_proxy().build().unwrap(),
        router: Arc::clone(router),
        tunnels: Arc::clone(tunnels),
        published,
        clock: *clock,
        decider: Arc::clone(decider),
        handed_over,
    };
    let modules = Modules::new(&routing);
    let http_metrics = Arc::new(HttpMetrics::register(routing.metrics.registry()));
    let state = AdminState::from(AdminParts {
        routing,
        http_metrics,
        modules,
        updates,
        readiness: Readiness::new([]),
        token: None,
    });
    let hand_over = async move { _ = handed_over_rx.wait_for(|&handed_over| handed_over).await };
    tokio::spawn(serve(listener, state, hand_over, std::future::pending()));
    admin
}

impl Admin {
    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.client.request(method, format!("http://{}{path}", self.address))
    }

    async fn get(&self, path: &str) -> (u16, Value) {
        send_request(self.request(Method::GET, path)).await
    }

    async fn post(&self, path: &str) -> (u16, Value) {
        send_request(self.request(Method::POST, path)).await
    }

    async fn put(&self, path: &str, body: &str) -> (u16, Value) {
        let request = self.request(Method::PUT, path).header("content-type", "application/json");
        send_request(request.body(body.to_owned())).await
    }

    async fn delete(&self, path: &str) -> (u16, Value) {
        send_request(self.request(Method::DELETE, path)).await
    }

    fn shard(&self, name: &str) -> ShardId {
        self.router.shards().by_name(name).unwrap().id
    }

    /// Registers a tunnel for the room. It stays open until the returned guard is dropped.
    fn tunnel(&self, key: RoomKey, shard: &str, (tenant, room): (&str, &str)) -> TunnelGuard {
        self.tunnels.register(Some((key, &RoomName::new(tenant, room))), self.shard(shard))
    }

    fn pin(&self, tenant: &str, room: &str, shard: &str) -> RoomKey {
        let key = KeyHasher::default().key(&RoomName::new(tenant, room));
        self.router.pin(key, &name(shard), self.clock.now()).unwrap();
        key
    }

    /// Sends raw bytes and reads until the server closes the connection.
    async fn send_raw(&self, bytes: &[u8]) -> String {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        // The server may close the connection before the whole request is written.
        drop(stream.write_all(bytes).await);
        let mut response = Vec::new();
        drop(stream.read_to_end(&mut response).await);
        String::from_utf8_lossy(&response).into_owned()
    }
}

async fn send_request(request: RequestBuilder) -> (u16, Value) {
    let response = request.send().await.unwrap();
    let status = response.status().as_u16();
    let text = response.text().await.unwrap();
    (status, serde_json::from_str(&text).unwrap_or(Value::String(text)))
}

#[track_caller]
fn assert_error((status, body): &(u16, Value), expected: u16, fragment: &str) {
    assert_eq!(*status, expected, "{body}");
    let message = body["error"].as_str().unwrap_or_else(|| panic!("no error message in {body}"));
    assert!(message.contains(fragment), "{fragment:?} is not in {message:?}");
}

#[tokio::test]
async fn cross_origin_requests_are_refused_without_token() {
    let admin = start().await;
    let down_request = || admin.request(Method::POST, "/v1/shards/a/down");
    let foreign = send_request(down_request().header("origin", "http://evil.example")).await;
    assert_error(&foreign, 403, "another origin");
    assert_error(&send_request(down_request().header("sec-fetch-site", "cross-site")).await, 403, "another origin");
    // DNS rebinding: the page's own host name, and hence its origin, resolve to 127.0.0.1.
    let rebound = || down_request().header("host", "evil.example:9090").header("origin", "http://evil.example:9090");
    assert_error(&send_request(rebound()).await, 403, "localhost");
    let reading = admin.request(Method::GET, "/v1/rooms").header("host", "evil.example");
    assert_error(&send_request(reading).await, 403, "localhost");
    assert_eq!(admin.router.shards().by_name("a").unwrap().state, ShardState::Ready);
    let own = format!("http://{}", admin.address);
    assert_eq!(send_request(down_request().header("origin", own)).await.0, 200);
    // Scrapers and probes may use any host name.
    for path in ["/metrics", "/healthz"] {
        let request = admin.request(Method::GET, path).header("host", "proxy.internal");
        assert_eq!(send_request(request).await.0, 200, "{path}");
    }
}

#[tokio::test]
async fn unknown_path_or_method_error_lists_valid_routes() {
    let admin = start().await;
    assert_error(&admin.get("/v2/shards").await, 404, "/v1/shards");
    assert_error(&admin.post("/v1/shards").await, 405, "GET /v1/shards");
    assert_error(&admin.delete("/v1/rooms").await, 405, "DELETE /v1/rooms/ROOM");
}

#[tokio::test]
async fn large_and_broken_bodies_are_refused() {
    let admin = start().await;
    let large = format!("{{\"shard\":\"{}\"}}", "a".repeat(MAX_BODY_BYTES));
    assert_eq!(admin.put("/v1/rooms/x", &large).await.0, 413);
    for body in ["", "[]", "{}", "{\"shard\":1}", "{\"shard\":\"a\",\"colour\":\"red\"}", "{\"shard\":\"a\""] {
        let response = admin.put("/v1/rooms/x", body).await;
        assert!((400..500).contains(&response.0), "{body} {response:?}");
        assert_error(&response, response.0, "{\"shard\": \"name\"}");
    }
    assert_error(&admin.put("/v1/shards/a/weight", "{}").await, 422, "{\"weight\": 100}");
    let untyped = admin.request(Method::PUT, "/v1/rooms/x").body("{\"shard\":\"a\"}");
    assert_error(&send_request(untyped).await, 415, "Content-Type");
    assert_eq!(admin.router.len(), 0);
}

#[tokio::test]
async fn oversized_or_malformed_head_closes_connection() {
    let admin = start().await;
    let large = format!("GET /healthz HTTP/1.1\r\nhost: localhost\r\nx: {}\r\n\r\n", "a".repeat(100_000));
    let received = admin.send_raw(large.as_bytes()).await;
    assert!(received.is_empty() || received.starts_with("HTTP/1.1 431"), "{received}");
    let received = admin.send_raw(b"\x16\x03\x01\x02\x00 this is no HTTP\r\n\r\n").await;
    assert!(received.is_empty() || received.starts_with("HTTP/1.1 400"), "{received}");
    assert_eq!(admin.get("/healthz").await.0, 200);
}

#[tokio::test(start_paused = true)]
async fn slow_heads_and_idle_connections_are_closed() {
    let admin = start().await;
    for sent in [b"GET /healthz HTTP/1.1\r\nhost: lo".as_slice(), b""] {
        // The read completes only if the server closes the connection. Tokio's paused clock advances whenever the
        // runtime is idle.
        let received = tokio::time::timeout(Duration::from_secs(60), admin.send_raw(sent)).await;
        assert!(received.is_ok_and(|received| received.is_empty() || received.starts_with("HTTP/1.1 408")));
    }
    let idle = b"GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n";
    let received = tokio::time::timeout(Duration::from_secs(60), admin.send_raw(idle)).await;
    assert!(received.is_ok_and(|received| received.starts_with("HTTP/1.1 200")));
}

/// Indexes an array of JSON objects by one of their fields.
fn index_by<'a>(list: &'a Value, field: &str) -> HashMap<&'a str, &'a Value> {
    list.as_array().unwrap().iter().map(|item| (item[field].as_str().unwrap(), item)).collect()
}
