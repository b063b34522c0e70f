//! Headers that identify the client to the shard, and the shard to the client.

use crate::support::{
    RawShard, TestProxy, stub,
    wire::{fields, get, upgrade},
};

const FORWARDED_HEADERS: &str = "X-Forwarded-For: 198.51.100.7\r\nX-Forwarded-For: 10.9.9.9\r\nX-Forwarded-Proto: https\r\n\
     X-Forwarded-Host: meet.public.example\r\nX-Real-IP: 198.51.100.7\r\n";

#[tokio::test]
async fn forwarded_headers_are_extended_if_trusted_and_otherwise_replaced() {
    let shard = RawShard::mirror().await;
    let extended = ["198.51.100.7, 10.9.9.9", "https", "meet.public.example", "198.51.100.7"];
    let own = ["127.0.0.1", "http", "meet.example", "127.0.0.1"];
    for (trusted, client_headers, expected) in [
        ("127.0.0.0/8, 10.0.0.0/8", FORWARDED_HEADERS, extended),
        ("", FORWARDED_HEADERS, own),
        ("127.0.0.0/8", "", own),
    ] {
        let proxy =
            TestProxy::for_shards(&[("s1", shard.addr)], &format!("front: {{trusted_proxies: [{trusted}]}}\n")).await;
        let request = format!("GET /http-bind?room=a HTTP/1.1\r\nHost: meet.example\r\n{client_headers}\r\n");
        for request in [request, upgrade("a", client_headers)] {
            let head = proxy.send_raw(&request).await.text();
            let names = ["x-forwarded-for", "x-forwarded-proto", "x-forwarded-host", "x-real-ip"];
            assert_eq!(names.map(|name| fields(&head, name)), expected.map(|value| vec![value]), "{trusted} {request}");
        }
    }
}

/// Headers listed in `Connection` are hop-by-hop, but a client cannot use that to remove headers that the proxy sets.
#[tokio::test]
async fn connection_header_cannot_remove_forwarded_headers() {
    let shard = RawShard::mirror().await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "").await;
    let named = "Connection: X-Forwarded-For, X-Real-IP, X-Forwarded-Proto, Host\r\nX-Real-IP: 6.6.6.6\r\n";
    let request = format!("GET /http-bind?room=a HTTP/1.1\r\nHost: meet.example\r\n{named}\r\n");
    assert_eq!(proxy.send_raw(request).await.status, 400);
    assert_eq!(proxy.send_raw(upgrade("a", named)).await.status, 400);
}

/// The rest of the request head arrives unchanged, for both ordinary requests and upgrades.
#[tokio::test]
async fn request_target_and_headers_are_unchanged() {
    let shard = RawShard::mirror().await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "").await;
    let target = "/%7Etenant/http-bind?a=%2f&room=Caf%25c3%25a9&b=//..&c";
    let sent = "Cookie: a=b; c=d\r\nX-Mixed-Case: Value  with   blanks\r\nSec-WebSocket-Protocol: xmpp\r\n";
    let request = format!("GET {target} HTTP/1.1\r\nHost: Meet.Example:8443\r\n{sent}\r\n");
    let websocket = request.replace("Cookie", "Connection: upgrade\r\nUpgrade: WebSocket\r\nCookie");
    for request in [request, websocket] {
        let head = proxy.send_raw(request).await.text();
        assert!(head.starts_with(&format!("GET {target} HTTP/1.1\r\n")), "{head}");
        let names = ["host", "cookie", "x-mixed-case", "sec-websocket-protocol"];
        let expected = ["Meet.Example:8443", "a=b; c=d", "Value  with   blanks", "xmpp"];
        assert_eq!(names.map(|name| fields(&head, name)), expected.map(|value| vec![value]));
    }
}

#[tokio::test]
async fn shard_header_is_added_only_if_missing() {
    let stub = stub("theirs").await;
    let proxy = TestProxy::for_shards(&[("ours", stub.addr)], "").await;
    for (sends, named) in [(true, "theirs"), (false, "ours")] {
        stub.set_jitsi_header(sends);
        let mut wire = proxy.connect().await;
        let response = wire.request(get("/http-bind?room=a")).await;
        assert_eq!(response.header("x-jitsi-shard"), Some(named));
        let exposed = response.header("access-control-expose-headers");
        assert_eq!(exposed, (!sends).then_some("X-Jitsi-Shard"), "{}", response.head);
        let response = wire.request(upgrade("a", "")).await;
        assert_eq!((response.status, response.header("x-jitsi-shard")), (101, Some(named)));
    }
    // Headers that the shard lists in its own `Access-Control-Expose-Headers` remain exposed.
    let shard = RawShard::responding_with(
        "HTTP/1.1 200 OK\r\nAccess-Control-Expose-Headers: X-Own\r\nContent-Length: 0\r\n\r\n",
    )
    .await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "").await;
    assert_eq!(
        proxy.send_raw(get("/")).await.header_values("access-control-expose-headers"),
        ["X-Own", "X-Jitsi-Shard"]
    );
}

#[tokio::test]
async fn http_is_redirected_to_https_if_configured() {
    let (proxy, _stub) = TestProxy::with_stub("front: { redirect_https: true }\n").await;
    let mut wire = proxy.connect().await;
    let response = wire.request(get("/standup?lang=de")).await;
    assert_eq!((response.status, response.header("location")), (301, Some("https://meet.example/standup?lang=de")));
    wire.assert_closed().await;
    // The proxy does not redirect a request whose TLS the ingress terminated, or a load balancer's health check.
    for request in [get("/standup").replace("\r\n\r\n", "\r\nX-Forwarded-Proto: https\r\n\r\n"), get("/about/health")] {
        assert_eq!(proxy.send_raw(&request).await.status, 200, "{request}");
    }
}
