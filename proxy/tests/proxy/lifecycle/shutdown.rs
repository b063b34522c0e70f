//! Graceful shutdown: the proxy first reports not ready, then disconnects its clients, and always exits within its
//! deadline.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::{
    net::TcpStream,
    sync::watch,
    time::{Instant, sleep},
};

use crate::support::{
    RawShard, TestProxy, Tunnel, fixed,
    proxy::TEST_TIMEOUT,
    stub, until,
    wire::{RawResponse, chunked, get, post, upgrade},
};

#[tokio::test]
async fn shutdown_serves_during_the_delay_then_closes_tunnels_gradually() {
    let a = stub("a").await;
    let body = format!("{}shutdown: {{drain_delay: 5s, drain_window: 6s}}\n", fixed([&a]));
    let mut proxy = TestProxy::start(&body).await;
    let mut tunnels = Vec::new();
    for n in 0..6 {
        let mut tunnel = proxy.tunnel(&format!("room{n}")).await;
        assert_eq!(tunnel.shard_name().await, "a");
        tunnels.push(tunnel);
    }
    let mut idle = proxy.connect().await;
    assert_eq!(idle.request(get("/libs/x.js")).await.status, 200);

    let signalled_at = Instant::now();
    proxy.process.signal("TERM");
    until("/readyz returns 503", async || proxy.admin_request("GET", "/readyz").await.status == 503).await;
    assert!(proxy.admin_request("GET", "/readyz").await.body.contains("draining"));
    assert_eq!(proxy.visit("room0").await, "a", "load balancers have not noticed yet");
    let mut late = proxy.tunnel("late").await;
    assert_eq!(late.shard_name().await, "a");
    tunnels.push(late);
    // This request starts before the listeners close, and finishes afterwards.
    a.set_delay(Duration::from_secs(6));
    let slow = async {
        let response = proxy.get("/http-bind?room=slow").await;
        (response.status, signalled_at.elapsed())
    };
    let ends = async { join_all(tunnels.iter_mut().map(Tunnel::closed)).await };
    let silence = async {
        idle.assert_closed().await;
        signalled_at.elapsed()
    };
    let (slow, ends, silent_after) = tokio::join!(slow, ends, silence);

    let delay = Duration::from_millis(4900);
    assert_eq!(slow.0, 200, "an in-flight request completes");
    assert!(slow.1 > delay, "the request must outlast the drain delay: {slow:?}");
    assert!(silent_after > delay, "{silent_after:?}");
    for (code, at) in &ends {
        assert_eq!(*code, Some(1012));
        assert!(*at - signalled_at > delay, "a tunnel closed during the drain delay");
    }
    let (first, last) = (ends.iter().map(|end| end.1).min().unwrap(), ends.iter().map(|end| end.1).max().unwrap());
    assert!(last - first > Duration::from_secs(1), "spread over the window, not all at once: {:?}", last - first);
    assert!(TcpStream::connect(proxy.front()).await.is_err(), "the listener must be closed");
    assert!(proxy.process.wait(Duration::from_secs(15)).await.success());
}

fn closes(response: &RawResponse) -> bool {
    response.header("connection").is_some_and(|value| value.eq_ignore_ascii_case("close"))
}

/// Returns one request per forwarding path. The first two take the direct path, and the chunked one goes through
/// pingora.
fn one_request_per_path() -> [String; 3] {
    let target = "/http-bind?room=a";
    [get(target), post(target, "<body/>"), chunked(target, &["<body/>"])]
}

#[tokio::test]
async fn responses_close_the_connection_during_the_drain_delay() {
    let (proxy, _stub) = TestProxy::with_stub("shutdown: {drain_delay: 10m}\n").await;
    let mut reused = Vec::new();
    for request in one_request_per_path() {
        let mut wire = proxy.connect().await;
        assert!(!closes(&wire.request(&request).await), "{request}");
        reused.push((wire, request));
    }
    proxy.process.signal("TERM");
    until("the drain starts", async || proxy.admin_request("GET", "/readyz").await.status == 503).await;
    for (reused, request) in reused {
        for mut wire in [reused, proxy.connect().await] {
            let response = wire.request(&request).await;
            assert!(response.status == 200 && closes(&response), "{request}: {}", response.head);
            wire.assert_closed().await;
        }
    }
    let local = proxy.send_raw(get(&format!("/http-bind?room={}", "x".repeat(3000)))).await;
    assert!(local.status == 414 && closes(&local), "{}", local.head);
}

#[tokio::test]
async fn long_poll_from_before_the_shutdown_closes_the_connection() {
    let (release, released) = watch::channel(false);
    let shard = RawShard::start(move |mut wire, head| {
        let mut released = released.clone();
        async move {
            if head.starts_with("POST") {
                wire.body(&head).await;
            }
            released.wait_for(|&released| released).await.unwrap();
            wire.respond_ok(b"late", "").await;
        }
    })
    .await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "shutdown: {drain_delay: 10m}\n").await;
    let mut polls = Vec::new();
    for request in one_request_per_path() {
        let mut wire = proxy.connect().await;
        wire.send(request).await;
        polls.push(wire);
    }
    until("the shard has all requests", async || shard.heads().len() == polls.len()).await;
    proxy.process.signal("TERM");
    until("the drain starts", async || proxy.admin_request("GET", "/readyz").await.status == 503).await;
    release.send_replace(true);
    for mut wire in polls {
        let response = wire.read_response().await;
        assert!(response.status == 200 && closes(&response), "{}", response.head);
        wire.assert_closed().await;
    }
}

#[tokio::test]
async fn idle_connection_serves_a_request_sent_as_the_listener_closes() {
    // Without a window, a single proxy would exit 250 ms after it closes the listener.
    let (mut proxy, _stub) = TestProxy::with_stub("shutdown: {drain_delay: 0, drain_window: 10s}\n").await;
    let mut idle = proxy.connect().await;
    assert!(!closes(&idle.request(get("/libs/x.js")).await));
    proxy.process.signal("TERM");
    until("the listener closes", async || TcpStream::connect(proxy.front()).await.is_err()).await;
    let response = idle.request(get("/libs/x.js")).await;
    assert!(response.status == 200 && closes(&response), "{}", response.head);
    assert!(proxy.process.wait(TEST_TIMEOUT).await.success());
}

#[tokio::test]
async fn process_exits_as_soon_as_all_clients_have_left() {
    let a = stub("a").await;
    let body = format!("{}shutdown: {{drain_delay: 0, drain_window: 40s}}\n", fixed([&a]));
    let mut proxy = TestProxy::start(&body).await;
    let mut tunnels = Vec::new();
    for n in 0..4 {
        tunnels.push(proxy.tunnel(&format!("room{n}")).await);
    }
    // A browser's unused, preconnected socket must not delay the exit.
    let mut silent = proxy.connect().await;
    until("the connection is accepted", async || proxy.metrics().await.get("roompin_connections_open") >= Some(5.0))
        .await;
    proxy.process.signal("TERM");
    let signalled_at = Instant::now();
    join_all(tunnels.into_iter().map(Tunnel::leave)).await;
    silent.assert_closed().await;
    assert!(proxy.process.wait(TEST_TIMEOUT).await.success());
    assert!(signalled_at.elapsed() < Duration::from_secs(8), "{:?} of a window of 40 s", signalled_at.elapsed());
}

#[tokio::test]
async fn stuck_clients_do_not_prevent_the_exit() {
    let a = stub("a").await;
    let body = format!("{}shutdown: {{drain_delay: 0, drain_window: 1s}}\n", fixed([&a]));
    let mut proxy = TestProxy::start(&body).await;
    // Open a tunnel whose client neither reads nor responds, and send a request to which the shard does not respond.
    let mut stuck = proxy.connect().await;
    stuck.send(upgrade("x", "")).await;
    until("the tunnel is open", async || a.tunnels() == 1).await;
    a.set_delay(Duration::from_secs(60));
    let mut waiting = proxy.connect().await;
    waiting.send(get("/http-bind?room=y")).await;
    until("the request is in flight", async || a.rooms_seen().contains_key("y")).await;
    proxy.process.signal("TERM");
    let signalled_at = Instant::now();
    assert!(proxy.process.wait(TEST_TIMEOUT).await.success());
    assert!(
        signalled_at.elapsed() > Duration::from_secs(3),
        "exited before the window and grace period ended: {:?}",
        signalled_at.elapsed()
    );
    assert!(signalled_at.elapsed() < Duration::from_secs(12), "{:?}", signalled_at.elapsed());
}

#[tokio::test]
async fn second_sigterm_and_sigint_skip_the_drain() {
    let a = stub("a").await;
    let slow = format!("{}shutdown: {{drain_delay: 10m, drain_window: 10m}}\nsnapshot: {{path: pins}}\n", fixed([&a]));
    let mut proxy = TestProxy::start(&slow).await;
    let tunnel = proxy.tunnel("room").await;
    proxy.process.signal("TERM");
    until("/readyz returns 503", async || proxy.admin_request("GET", "/readyz").await.status == 503).await;
    sleep(Duration::from_millis(300)).await;
    assert!(proxy.process.exited().is_none(), "the first SIGTERM only starts the drain");
    proxy.process.signal("TERM");
    assert!(proxy.process.wait(Duration::from_secs(15)).await.success());
    assert!(proxy.file("pins").exists(), "an immediate exit still writes the snapshot");
    drop(tunnel);

    proxy.restart().await;
    let mut tunnel = proxy.tunnel("room").await;
    proxy.process.signal("INT");
    assert_eq!(tunnel.closed().await.0, Some(1012), "tunnels still get a close frame");
    assert!(proxy.process.wait(Duration::from_secs(15)).await.success());
}
