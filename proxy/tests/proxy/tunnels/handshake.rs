//! Upgrade requests that do not result in a tunnel.

use crate::support::{RawShard, TestProxy, wire::upgrade};

/// The shard's response, including its body, reaches the client, and the connection is then closed.
#[tokio::test]
async fn refused_upgrade_response_is_forwarded() {
    for (response, status, body) in [
        ("HTTP/1.1 403 Forbidden\r\nContent-Length: 4\r\nX-Why: because\r\n\r\nno!\n", 403, "no!\n"),
        ("HTTP/1.1 302 Found\r\nLocation: /elsewhere\r\nX-Why: because\r\nContent-Length: 0\r\n\r\n", 302, ""),
        ("HTTP/1.1 200 OK\r\nX-Why: because\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n", 200, "hi"),
        ("HTTP/1.1 503 Busy\r\nConnection: keep-alive\r\nX-Why: because\r\n\r\nuntil the end", 503, "until the end"),
        ("HTTP/1.1 102 Processing\r\n\r\nHTTP/1.1 204 No Content\r\nX-Why: because\r\n\r\n", 204, ""),
    ] {
        let shard = RawShard::responding_with(response).await;
        let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "").await;
        let mut wire = proxy.connect().await;
        // Send frames early. They are never read, and must not cause a TCP reset that discards the response.
        wire.send([upgrade("refused", "").as_bytes(), &[0x82; 5000]].concat()).await;
        let got = wire.read_response().await;
        assert_eq!((got.status, got.text().as_str()), (status, body), "{}", got.head);
        let named = (status < 400).then_some("s1");
        assert_eq!((got.header("x-why"), got.header("x-jitsi-shard")), (Some("because"), named));
        assert_eq!(got.header("connection"), Some("close"));
        wire.assert_closed().await;
        assert_eq!(proxy.metric("roompin_tunnels_total{outcome=\"refused\"").await, 1.0);
        proxy.until_no_connections().await;
        assert_eq!(proxy.metric("roompin_tunnels_open").await, 0.0);
    }
}

/// As in HAProxy, a request may offer other protocols besides WebSocket, but the shard may switch only to WebSocket,
/// and only if the client requested an upgrade.
#[tokio::test]
async fn shard_may_switch_only_to_a_requested_websocket() {
    let shard = RawShard::start(|mut wire, head| async move {
        let upgrade = match head.split(['/', '?']).nth(1) {
            Some("other") => "Upgrade: h2c\r\n",
            Some("none") => "",
            _ => "Upgrade: websocket\r\n",
        };
        wire.send(format!("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\n{upgrade}\r\n")).await;
        wire.read_to_eof().await;
    })
    .await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "").await;
    let key = "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";
    let get = |path: &str, fields: &str| format!("GET /{path}?room=a HTTP/1.1\r\nHost: m\r\n{fields}\r\n");
    let chunked = "POST /x?room=a HTTP/1.1\r\nHost: m\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n";
    let both = format!("Connection: upgrade\r\nUpgrade: h2c, websocket\r\n{key}");
    for (request, status) in [
        (get("x", &both), 101),
        (get("x", &both.replace("h2c, ", "h2c\r\nUpgrade: ")), 101),
        (get("other", &both), 502),
        (get("none", &both), 502),
        (get("x", &format!("Upgrade: websocket\r\n{key}")), 502),
        (get("x", ""), 502),
        (chunked.into(), 502),
    ] {
        assert_eq!(proxy.send_raw(&request).await.status, status, "{request}");
    }
}

#[tokio::test]
async fn truncated_refusal_is_logged_with_its_size_and_error() {
    let shard = RawShard::responding_with("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhi").await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "log: {access: all}\n").await;
    let mut wire = proxy.connect().await;
    wire.send(upgrade("a", "")).await;
    proxy.until_logged(&["status=200", "bytes=2", "the server closed the connection"]).await;
}
