//! Bridges from DNS and from a machines process.

use std::sync::{Arc, Mutex};

use axum::{http::StatusCode, routing::get};
use serde_json::json;
use testkit::stub::ice::Peer;
use tokio::net::TcpListener;

use super::Router;
use crate::support::{
    Port, TestProxy,
    dns::{DnsBehaviour, DnsServer},
    proxy::TEST_TIMEOUT,
    until,
};

const SERVICE: &str = "_jvb._udp.example.org";

impl Router {
    /// Starts a router with the given sources, which must list the bridges `first` and `idle`.
    async fn with_sources(bridges: [Peer; 2], sources: &str) -> Self {
        let port = Port::reserve();
        let config = format!("media: {{listen: '{}', state: flows, bridges: {sources}}}", port.address());
        let router = Self { proxy: TestProxy::start(&config).await, port, bridges, config };
        router.until_bridges(&["first", "idle"]).await;
        router
    }

    async fn until_bridges(&self, expected: &[&str]) {
        until("the router has the expected bridges", async || {
            let view = self.proxy.admin_request("GET", "/v1/media").await.body;
            ["first", "idle"].iter().all(|name| view.contains(&format!("\"{name}\"")) == expected.contains(name))
        })
        .await;
    }

    /// Waits for further failed lookups of a kind. All but the last one have been handled completely.
    async fn until_more_errors(&self, kind: &str, count: u32) {
        let errors = async || self.proxy.metrics().await.sum("roompin_discovery_errors_total", kind);
        let before = errors().await;
        until("further lookups fail", async || errors().await >= before + f64::from(count)).await;
    }
}

fn bridges() -> [Peer; 2] {
    [(); 2].map(|()| Peer::bind("127.0.0.1:0").unwrap())
}

#[tokio::test]
async fn call_outlasts_the_dns_records_of_its_bridge() {
    let (dns, bridges) = (DnsServer::start().await, bridges());
    let [first, idle] = [0, 1].map(|index| bridges[index].address.port());
    let hosts = ["first.eu.example.org", "idle.example.org"];
    hosts.iter().for_each(|host| dns.host(host, 0, &["127.0.0.1"]));
    // The higher priority number marks a draining target.
    dns.service(SERVICE, 0, &[(20, 0, first, hosts[0]), (10, 0, idle, hosts[1])]);
    let source =
        format!("srv: {SERVICE}, servers: ['{}'], hold_down: 0, min_refresh: 100ms, max_refresh: 100ms", dns.address());
    let router = Router::with_sources(bridges, &format!("{{dns: [{{{source}}}]}}")).await;
    let call = router.call("127.0.0.1:0", "127.0.0.1", 0).await;
    router.until_flows("open", 1).await;

    dns.set_behaviour(SERVICE, DnsBehaviour::ServFail);
    router.until_more_errors("response", 3).await;
    router.until_bridges(&["first", "idle"]).await;
    dns.remove(SERVICE);
    dns.set_behaviour(SERVICE, DnsBehaviour::Normal);
    router.until_bridges(&["first"]).await;
    router.assert_media_flows(&call);
}

/// The alert on stale discovery reads this timestamp.
#[tokio::test]
async fn reload_removes_the_timestamp_of_a_removed_source() {
    let (dns, port) = (DnsServer::start().await, Port::reserve());
    dns.host("first.example.org", 0, &["127.0.0.1"]);
    dns.service(SERVICE, 0, &[(0, 0, 10_000, "first.example.org")]);
    let source = format!("{{srv: {SERVICE}, servers: ['{}'], min_refresh: 100ms}}", dns.address());
    let config = |sources: &str| format!("media: {{listen: '{}', bridges: {{dns: [{sources}]}}}}", port.address());
    let proxy = TestProxy::start(&config(&format!("{source}, {source}"))).await;
    let has_timestamp =
        async |source| proxy.metrics().await.sum("roompin_discovery_answered_timestamp_seconds", source) > 0.0;
    until("the second source has reported", async || has_timestamp("dns[1]").await).await;

    assert!(proxy.reload(&config(&source)).await);

    until("the second source is forgotten", async || !has_timestamp("dns[1]").await).await;
    until("the first source has a timestamp", async || has_timestamp("dns[0]").await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn call_outlasts_restarts_of_the_machines_process_and_the_router() {
    let list = |names: &[&str]| {
        let bridge = |name| json!({"name": name, "group": "eu", "address": "127.0.0.1", "draining": true});
        (StatusCode::OK, json!({"bridges": names.iter().map(bridge).collect::<Vec<_>>()}).to_string())
    };
    let response = Arc::new(Mutex::new(list(&["first", "idle"])));
    let respond = |new| *response.lock().unwrap() = new;
    let (listener, served) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::clone(&response));
    let (address, bridges) = (listener.local_addr().unwrap(), bridges());
    let route = get(move || std::future::ready(served.lock().unwrap().clone()));
    tokio::spawn(axum::serve(listener, axum::Router::new().route("/v1/bridges", route)).into_future());
    let source = format!("address: '{address}', port: {}, hold_down: 0, interval: 100ms", bridges[0].address.port());
    let mut router = Router::with_sources(bridges, &format!("{{machines: [{{{source}}}]}}")).await;
    let call = router.call("127.0.0.1:0", "127.0.0.1", 0).await;
    router.until_flows("open", 1).await;

    for failure in [(StatusCode::SERVICE_UNAVAILABLE, list(&[]).1), (StatusCode::OK, "{}".to_owned())] {
        respond(failure);
        router.until_more_errors("transport", 3).await;
        router.until_bridges(&["first", "idle"]).await;
    }
    // After its restart, the machines process lists no bridge until the sidecars have reported.
    respond(list(&[]));
    router.until_bridges(&["first"]).await;
    router.assert_media_flows(&call);

    router.proxy.process.signal("INT");
    router.proxy.process.wait(TEST_TIMEOUT).await;
    respond(list(&["idle"]));
    router.proxy.restart().await;
    // A restored flow drops the media of a client that stays silent for 2.5 s.
    router.assert_media_flows(&call);
    router.until_bridges(&["first", "idle"]).await;
    respond(list(&[]));
    router.until_bridges(&["first"]).await;
    router.assert_media_flows(&call);
}
