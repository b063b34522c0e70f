//! Shards that refuse connections, do not respond, or send invalid responses.

use std::time::Duration;

use testkit::stub::StubShard;
use tokio::{
    io::AsyncWriteExt,
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::support::{
    Port, RawShard, TestProxy, stub,
    wire::{chunked, get, post, upgrade},
};

/// If a shard refuses the connection, a request that is not pinned to that shard is retried on another shard, including
/// its body.
#[tokio::test]
async fn unpinned_request_fails_over_to_another_shard() {
    let (dead, alive, echo) = (Port::reserve(), stub("alive").await, RawShard::echo_bodies().await);
    let proxy = TestProxy::for_shards(&[("dead", dead.address()), ("alive", alive.addr)], "").await;
    for turn in 0..40 {
        // Half of the page loads and requests without a room try the dead shard first.
        let target = if turn % 2 == 0 { format!("/Page{turn}") } else { "/static/app.js".to_owned() };
        let response = proxy.send_raw(get(&target)).await;
        assert_eq!((response.status, response.stub()), (200, "alive"), "{target}");
    }
    assert!(proxy.metric("roompin_requests_total{outcome=\"connect_failed\",shard=\"dead\"}").await > 0.0);
    let colibri = upgrade("x", "").replace("/xmpp-websocket?room=x", "/colibri-ws/jvb-1/x");
    for _ in 0..10 {
        assert_eq!(proxy.send_raw(&colibri).await.status, 101);
    }
    let proxy = TestProxy::for_shards(&[("dead", dead.address()), ("alive", echo.addr)], "").await;
    let body = "x".repeat(50_000);
    for _ in 0..20 {
        assert_eq!(proxy.send_raw(post("/upload", &body)).await.text(), body);
    }
}

/// A pinned room gets 503 until health checks mark its shard down. Then it moves permanently.
#[tokio::test]
async fn pinned_room_gets_503_until_its_shard_is_down_then_moves() {
    // The reservation keeps other tests from listening on the port after the shard has stopped.
    let port = Port::reserve();
    let (a, b) = (StubShard::start("a", port.address()).await.unwrap(), stub("b").await);
    let more = "probes: {grace: 0s, http: off, tcp: {interval: 1s, timeout: 500ms, rise: 1, fall: 2}}\n\
                upstream: {connect_attempts: 1}\n";
    let proxy = TestProxy::for_shards(&[("a", a.addr), ("b", b.addr)], more).await;
    proxy.put("standup", "a").await;
    assert_eq!(proxy.visit("standup").await, "a");
    a.stop().await;
    let mut refused = 0;
    loop {
        let response = proxy.send_raw(get("/http-bind?room=standup")).await;
        if response.status == 200 {
            break;
        }
        assert_eq!((response.status, response.header("retry-after")), (503, Some("2")), "{}", response.head);
        let response = proxy.send_raw(upgrade("standup", "")).await;
        // The shard may have been marked down between the two requests.
        assert!(matches!((response.status, response.header("retry-after")), (503, Some("2")) | (101, None)));
        refused += 1;
        assert!(refused < 400, "the shard was never marked down");
        sleep(Duration::from_millis(50)).await;
    }
    // Marking the shard down takes two failed health checks a second apart, so the first request must have been
    // rejected.
    assert!(refused > 0, "the room moved before a health check failed");
    assert_eq!(proxy.visit("standup").await, "b");
    assert!(proxy.metric("roompin_pins_moved_total").await >= 1.0, "the move is counted");
}

/// Requests that arrive while a shard's web server restarts wait for it and then succeed.
#[tokio::test]
async fn short_shard_restart_fails_no_request() {
    let port = Port::reserve();
    let slow_checks = "probes: { http: off, tcp: { interval: 10s, timeout: 1s, fall: 9 } }\n";
    let proxy = TestProxy::for_shards(&[("s1", port.address())], slow_checks).await;
    let room = "/http-bind?room=a";
    let mut requests = JoinSet::new();
    for request in [get(room), get("/standup"), get("/static/x.js"), post(room, "<body/>"), chunked(room, &["<body/>"])]
    {
        let mut wire = proxy.connect().await;
        requests.spawn(async move { wire.request(request).await.status });
    }
    sleep(Duration::from_millis(500)).await;
    let _back = StubShard::start("s1", port.address()).await.unwrap();
    assert_eq!(requests.join_all().await, [200; 5]);
    // If the shard stays unreachable, the request stops waiting for it after `connect_timeout`.
    let gone = Port::reserve();
    let proxy = TestProxy::for_shards(
        &[("s1", gone.address())],
        &format!("{slow_checks}upstream: {{connect_timeout: 300ms}}\n"),
    )
    .await;
    let started = Instant::now();
    assert_eq!(proxy.send_raw(get(room)).await.status, 503);
    assert!(started.elapsed() >= Duration::from_millis(300));
    assert_eq!(proxy.metric("roompin_requests_total{outcome=\"connect_failed\",shard=\"s1\"}").await, 3.0);
}

#[tokio::test]
async fn invalid_response_results_in_502() {
    for invalid in
        ["SSH-2.0-OpenSSH_9.2\r\n", "HTTP/1.1 001 No\r\n\r\n", "HTTP/1.1 2x0 OK\r\n\r\n", "", "HTTP/1.1 200 OK\r\nX"]
    {
        let shard = RawShard::responding_with(invalid).await;
        let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "upstream: { response_timeout: 5s }\n").await;
        for request in [get("/http-bind?room=a"), upgrade("a", "")] {
            let mut wire = proxy.connect().await;
            assert_eq!(wire.request(&request).await.status, 502, "{invalid:?} to {request}");
            wire.assert_closed().await;
        }
    }
}

#[tokio::test]
async fn endless_response_head_results_in_502() {
    let endless = RawShard::start(|mut wire, _| async move {
        wire.send("HTTP/1.1 200 OK\r\n").await;
        while wire.tcp.write_all(&b"X-More: and more\r\n".repeat(500)).await.is_ok() {}
    })
    .await;
    let proxy = TestProxy::for_shards(&[("s1", endless.addr)], "").await;
    for request in [get("/"), upgrade("a", "")] {
        assert_eq!(proxy.send_raw(&request).await.status, 502, "{request}");
    }
}

/// Two proxies use each other as a shard. Validating either configuration alone cannot detect this loop.
#[tokio::test]
async fn forwarding_loop_results_in_508() {
    let (first, shard) = (Port::reserve(), stub("real").await);
    let second = TestProxy::for_shards(&[("first", first.address())], "").await;
    let listen = format!("listen: [\"@LISTEN@\", \"{}\"]\n", first.address());
    let loops = TestProxy::for_shards(&[("second", second.front())], &listen).await;
    let room = "/x?room=a";
    for request in [get("/standup"), get(room), chunked(room, &[]), upgrade("a", "")] {
        let response = second.send_raw(&request).await;
        assert_eq!(response.status, 508, "{request}: {}", response.text());
    }
    drop(loops);
    // A chain of two proxies is not a loop.
    let inner = TestProxy::for_shards(&[("real", shard.addr)], "").await;
    let outer = TestProxy::for_shards(&[("inner", inner.front())], "").await;
    assert_eq!(outer.visit("a").await, "real");
}

#[tokio::test]
async fn unreachable_service_is_not_logged_as_a_shard() {
    let closed = Port::reserve();
    let more = format!("log: {{access: all}}\nroutes: [{{path: /gone, to: '{}'}}]\n", closed.address());
    let (proxy, _stub) = TestProxy::with_stub(&more).await;
    proxy.get("/gone").await;
    proxy.until_logged(&["roompin_access", "the service cannot be reached"]).await;
}
