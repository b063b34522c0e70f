//! Multiple requests on one connection: sequential, pipelined, after idling, and followed by an upgrade.

use std::time::Duration;

use tokio::{io::AsyncWriteExt, time::sleep};

use crate::support::{
    RawShard, TestProxy, Tunnel, stub, until,
    wire::{chunked, get, post, upgrade},
};

/// Builds a request in one of three framings: without a body, with `Content-Length`, or chunked.
fn request(kind: usize, room: &str) -> String {
    let target = format!("/http-bind?room={room}");
    match kind % 3 {
        0 => get(&target),
        1 => post(&target, "<body/>"),
        _ => chunked(&target, &["<bo", "dy/>"]),
    }
}

#[tokio::test]
async fn hundred_requests_and_a_tunnel_share_a_connection() {
    let (proxy, stub) = TestProxy::with_stub("").await;
    let mut wire = proxy.connect().await;
    for turn in 0..100 {
        let response = wire.request(request(turn, &format!("room-{}", turn % 7))).await;
        assert_eq!((response.status, response.stub()), (200, "s1"), "turn {turn}");
    }
    assert_eq!(stub.hits(), 100);
    assert_eq!(proxy.metric("roompin_connections_total").await, 1.0);
    let mut tunnel = Tunnel::over(wire.into_parts().0, "/xmpp-websocket?room=room-1").await.unwrap();
    assert_eq!(tunnel.shard_name().await, "s1");
}

#[tokio::test]
async fn pipelined_requests_are_routed_individually_and_answered_in_order() {
    let (a, b) = (stub("a").await, stub("b").await);
    let proxy = TestProxy::for_shards(&[("a", a.addr), ("b", b.addr)], "").await;
    let shards = ["a", "b", "b", "a", "b", "a", "a", "b"];
    for (turn, shard) in shards.iter().enumerate() {
        proxy.put(&format!("room-{turn}"), shard).await;
    }
    for kinds in 0..9 {
        // Send all requests in one TCP segment.
        let requests = (0..8).map(|turn| request([kinds / 3, kinds % 3][turn % 2], &format!("room-{turn}")));
        let mut wire = proxy.connect().await;
        wire.send(requests.collect::<String>()).await;
        for (turn, shard) in shards.iter().enumerate() {
            let response = wire.read_response().await;
            assert_eq!((response.status, response.stub()), (200, *shard), "{kinds}: turn {turn}");
        }
    }
}

/// The second request arrives while the shard is still processing the first.
#[tokio::test]
async fn pipelined_request_waits_for_the_previous_response() {
    let (proxy, stub) = TestProxy::with_stub("").await;
    stub.set_delay(Duration::from_millis(300));
    for kind in 0..3 {
        let mut wire = proxy.connect().await;
        let hits = stub.hits();
        wire.send(request(kind, "a")).await;
        until("the first request to arrive", async || stub.hits() == hits + 1).await;
        wire.send(post("/http-bind?room=b", "<body sid='none'/>")).await;
        // A third request arrives in two fragments.
        let third = get("/config.js?room=c");
        wire.send(&third[..20]).await;
        assert_eq!(wire.read_response().await.status, 200, "{kind}");
        assert!(wire.read_response().await.text().contains("item-not-found"), "{kind}");
        wire.send(&third[20..]).await;
        assert!(wire.read_response().await.text().contains("deploymentInfo"), "{kind}");
    }
}

/// When pipelined requests exceed its buffer, the proxy stops reading and resumes later.
#[tokio::test]
async fn deep_pipeline_gets_all_responses() {
    let (proxy, stub) = TestProxy::with_stub("").await;
    stub.set_delay(Duration::from_millis(5));
    let (read, mut write) = proxy.connect().await.into_parts().0.into_split();
    let sending = tokio::spawn(async move {
        for turn in 0..300 {
            let request = format!("GET /http-bind?room=r HTTP/1.1\r\nHost: m\r\nX-Pad: {turn:0300}\r\n\r\n");
            write.write_all(request.as_bytes()).await.expect("the proxy accepts the request");
        }
        write
    });
    let mut lines = tokio::io::AsyncBufReadExt::lines(tokio::io::BufReader::new(read));
    let mut responses = 0;
    while responses < 300 {
        let line = tokio::time::timeout(crate::support::wire::STEP_TIMEOUT, lines.next_line()).await.expect("in time");
        let line = line.expect("text").unwrap_or_else(|| panic!("ended after {responses} responses"));
        responses += u32::from(line.starts_with("HTTP/1.1 200"));
    }
    drop(sending.await);
    assert_eq!(stub.hits(), 300);
}

#[tokio::test]
async fn http_1_0_closes_unless_keep_alive_is_requested() {
    let (proxy, _stub) = TestProxy::with_stub("").await;
    for (version, header, stays) in
        [("1.0", "", false), ("1.0", "Connection: keep-alive\r\n", true), ("1.1", "Connection: close\r\n", false)]
    {
        let mut wire = proxy.connect().await;
        for _ in 0..if stays { 3 } else { 1 } {
            let response =
                wire.request(format!("GET /http-bind?room=a HTTP/{version}\r\nHost: m\r\n{header}\r\n")).await;
            assert_eq!((response.status, response.stub()), (200, "s1"));
            let connection_header = response.header("connection").unwrap_or("close").to_ascii_lowercase();
            assert_eq!(connection_header, if stays { "keep-alive" } else { "close" }, "{}", response.head);
            assert!(version == "1.1" || response.header_values("transfer-encoding").is_empty(), "{}", response.head);
        }
        if !stays {
            wire.assert_closed().await;
        }
    }
}

/// An idle keep-alive connection is closed after `front.keepalive`, without a response.
#[tokio::test]
async fn idle_connection_is_closed_after_keepalive() {
    let (proxy, _stub) = TestProxy::with_stub("front: { keepalive: 3s, head_timeout: 10s }\n").await;
    let mut wire = proxy.connect().await;
    assert_eq!(wire.request(get("/http-bind?room=a")).await.status, 200);
    sleep(Duration::from_millis(500)).await;
    assert_eq!(wire.request(get("/http-bind?room=a")).await.status, 200);
    wire.assert_closed().await;
    proxy.until_no_connections().await;
}

/// If a client disconnects while the shard is processing its request, the upstream connection closes long before any
/// timeout.
#[tokio::test]
async fn client_disconnect_closes_the_upstream_connection() {
    let shard = RawShard::unresponsive().await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "tunnels: { handshake_timeout: 5m }\n").await;
    for request in [request(0, "a"), request(1, "a"), request(2, "a"), upgrade("a", "")] {
        let mut wire = proxy.connect().await;
        wire.send(request).await;
        until("the shard to receive the request", async || shard.open() == 1).await;
        drop(wire);
        until("the upstream connection to close", async || shard.open() == 0).await;
    }
    proxy.metric_reaches("roompin_requests_total{outcome=\"client_gone\",shard=\"s1\"}", 3.0).await;
    proxy.metric_reaches("roompin_tunnels_total{outcome=\"client_gone\"", 1.0).await;
    proxy.until_no_connections().await;
}
