//! Operator overrides and authentication on the admin port, and `/readyz` during startup.

use std::{fs, net::IpAddr, time::Duration};

use tokio::time::Instant;

use crate::support::{
    TestProxy,
    dns::{DnsBehaviour, DnsServer},
    fixed,
    proxy::{WITH_TOKEN, rooms},
    stub, until,
};

/// A handshake that the shard completes soon is closed, and one that takes longer is sent to the other shard.
#[tokio::test]
async fn marking_a_shard_down_leaves_it_no_tunnel_that_was_still_opening() {
    for (delay, must_be_retried) in [(Duration::from_millis(350), false), (Duration::from_secs(8), true)] {
        let (a, b) = (stub("a").await, stub("b").await);
        let proxy = TestProxy::start(&fixed([&a, &b])).await;
        let placements = proxy.visit_all(&rooms("room", 20)).await;
        let room = placements.keys().find(|room| placements[*room] == "a").expect("a room at a");

        a.set_delay(delay);
        let before = a.rooms_seen()[room];
        let (mut late, ()) = tokio::join!(proxy.tunnel(room), async {
            until("the shard receives the upgrade request", async || a.rooms_seen()[room] > before).await;
            assert_eq!(proxy.admin_request("POST", "/v1/shards/a/down").await.status, 200);
        });

        if must_be_retried || b.rooms_seen().contains_key(room) {
            assert_eq!(late.shard_name().await, "b");
        } else {
            assert_eq!(late.closed().await.0, Some(1012));
            proxy.metric_reaches(r#"roompin_tunnels_closed_total{reason="moved",shard="a"}"#, 1.0).await;
        }
        assert_eq!(proxy.visit(room).await, "b");
    }
}

#[tokio::test]
async fn restart_keeps_the_rooms_and_the_drain_without_any_setting() {
    let (a, b) = (stub("a").await, stub("b").await);
    let mut proxy = TestProxy::start(&format!("{}snapshot:\nshutdown: {{drain_delay: 0s}}\n", fixed([&a, &b]))).await;
    let before = proxy.visit_all(&rooms("room", 40)).await;
    assert_eq!(proxy.admin_request("POST", "/v1/shards/a/drain").await.status, 200);

    proxy.process.terminate().await;
    proxy.restart().await;

    assert_eq!(proxy.shard("a").await["state"], "draining");
    assert_eq!(proxy.visit_all(&rooms("room", 40)).await, before);
}

#[tokio::test]
async fn other_machines_read_only_metrics_and_health_without_the_token() {
    let a = stub("a").await;
    let proxy = TestProxy::start(&fixed([&a])).await;
    fs::write(proxy.file("token"), "correct-horse-battery").unwrap();
    assert!(proxy.reload(&format!("{WITH_TOKEN}{}", fixed([&a]))).await);
    proxy.visit("board").await;

    let client = reqwest::Client::builder().no_proxy().local_address(IpAddr::from([127, 0, 0, 6])).build().unwrap();
    let get = |path: &str| client.get(proxy.admin_url(path));
    let status = async |request: reqwest::RequestBuilder| request.send().await.unwrap().status().as_u16();

    for path in ["/", "/v1/rooms", "/v1/rooms/board", "/v1/explain?room=board", "/v1/stream", "/v1/status"] {
        assert_eq!(status(get(path)).await, 401, "{path}");
        assert_eq!(status(get(path).bearer_auth("guess")).await, 403, "{path}");
        assert_eq!(status(get(path).basic_auth("correct-horse-battery", Some("guess"))).await, 401, "{path}");
        assert_eq!(status(get(path).bearer_auth("correct-horse-battery")).await, 200, "{path}");
        assert_eq!(status(get(path).basic_auth("", Some("correct-horse-battery"))).await, 200, "{path}");
    }
    for path in ["/healthz", "/readyz", "/metrics"] {
        assert_eq!(status(get(path)).await, 200, "{path}");
    }

    let refusal = get("/").send().await.unwrap();
    assert!(refusal.headers().get_all("www-authenticate").iter().any(|scheme| scheme == "Basic realm=\"roompin\""));

    // A browser would also send the password with a form on another site.
    let drain = client.post(proxy.admin_url("/v1/shards/a/drain")).basic_auth("", Some("correct-horse-battery"));
    assert_eq!(status(drain).await, 401);
}

#[tokio::test]
async fn writes_need_the_token_and_reload_rotates_it() {
    let a = stub("a").await;
    let body = format!("{WITH_TOKEN}{}", fixed([&a]));
    // The proxy does not start without the token file.
    let mut proxy = TestProxy::launch(&body);
    assert_eq!(proxy.process.wait(Duration::from_secs(15)).await.code(), Some(64));
    let set = |token: &str| fs::write(proxy.file("token"), format!("{token}\n")).unwrap();
    set("correct-horse-battery");
    proxy.restart().await;
    let proxy = proxy;
    let drain = async |token| proxy.admin_request_with("POST", "/v1/shards/a/drain", token, None).await.status;
    assert_eq!(drain(None).await, 401);
    assert_eq!(drain(Some("guess")).await, 403);
    assert_eq!(proxy.admin_request("POST", "/v1/reload").await.status, 401);
    assert_eq!(proxy.shard("a").await["state"], "ready", "local reads need no token, and nothing has changed");
    assert_eq!(drain(Some("correct-horse-battery")).await, 200);
    for path in ["/healthz", "/readyz", "/metrics", "/v1/rooms"] {
        assert_eq!(proxy.admin_request("GET", path).await.status, 200, "{path}");
    }
    fs::write(proxy.file("token"), "another-horse-battery").unwrap();
    assert!(proxy.send_sighup().await);
    assert_eq!(drain(Some("correct-horse-battery")).await, 403);
    assert_eq!(drain(Some("another-horse-battery")).await, 200);

    // `reload` sends the token of the new file, which is valid for nothing else until the reload.
    fs::write(proxy.file("token"), "third-horse-battery").unwrap();
    let reload = async |token| proxy.admin_request_with("POST", "/v1/reload", Some(token), None).await.status;
    assert_eq!([drain(Some("third-horse-battery")).await, reload("guess").await], [403, 403]);
    assert_eq!(reload("third-horse-battery").await, 200);
    assert_eq!([drain(Some("another-horse-battery")).await, drain(Some("third-horse-battery")).await], [403, 200]);
}

#[tokio::test]
async fn unresponsive_dns_is_reported_and_blocks_neither_startup_nor_shutdown() {
    let dns = DnsServer::start().await;
    dns.set_behaviour("_http._tcp.web.test", DnsBehaviour::Silent);
    let started = Instant::now();
    let body = format!("shards: {{dns: [{{srv: _http._tcp.web.test, servers: [\"{}\"]}}]}}\n", dns.address());
    let (proxy, mut terminated) = (TestProxy::launch(&body), TestProxy::launch(&body));
    for proxy in [&proxy, &terminated] {
        let url = proxy.admin_url("/readyz");
        until("the admin port responds", async || reqwest::get(&url).await.is_ok()).await;
    }
    terminated.process.terminate().await;
    assert!(!terminated.process.log().contains("initial discovery timed out"), "shutdown must not wait for DNS");

    assert_eq!(proxy.admin_request("GET", "/healthz").await.status, 200);
    let waiting = proxy.admin_request("GET", "/readyz").await;
    assert_eq!(waiting.status, 503, "{waiting:?}");
    assert!(waiting.body.contains("waiting for") && waiting.body.contains("dns:_http._tcp.web.test"), "{waiting:?}");
    assert_eq!(proxy.metrics().await.get("roompin_ready"), Some(0.0));
    proxy.until_logged(&["INFO", "serving"]).await;
    assert!(started.elapsed() >= Duration::from_secs(4), "started to serve without waiting for DNS");
    let refused = proxy.get("/http-bind?room=x").await;
    assert!(refused.status == 503 && refused.headers.contains_key("retry-after"), "{refused:?}");
    proxy.until_logged(&["WARN", "initial discovery timed out", "dns:_http._tcp.web.test"]).await;
    assert_eq!(proxy.refused("no_shard").await, 1.0);
}
