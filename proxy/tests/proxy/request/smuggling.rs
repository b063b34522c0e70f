//! Request smuggling (RFC 9112 §11.2): ambiguous requests are rejected, and no data that follows them reaches a shard.

use crate::support::{
    RawShard, TestProxy,
    wire::{fields, get},
};

/// The request that an attacker tries to smuggle behind another one.
const SMUGGLED: &str = "GET /http-bind?room=smuggled HTTP/1.1\r\nHost: meet.example\r\n\r\n";

fn post(fields: &str) -> Vec<u8> {
    format!("POST /http-bind?room=open HTTP/1.1\r\nHost: meet.example\r\n{fields}\r\n").into_bytes()
}

/// Headers that make a POST ambiguous.
const AMBIGUOUS_HEADERS: [&str; 36] = [
    // Combinations of `Content-Length` and `Transfer-Encoding`: both headers together, or several values of either.
    "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n",
    "Transfer-Encoding: chunked\r\nContent-Length: 0\r\n",
    "Content-Length: 5\r\nContent-Length: 6\r\n",
    "Content-Length: 5\r\nContent-Length: 5\r\n",
    "Content-Length: 5, 5\r\n",
    "Content-Length: +5\r\n",
    "Content-Length: -5\r\n",
    "Content-Length: 0x5\r\n",
    "Content-Length: 5 5\r\n",
    "Content-Length: \r\n",
    "Content-Length: 99999999999999999999\r\n",
    "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n",
    "Transfer-Encoding: chunked, identity\r\n",
    "Transfer-Encoding: identity, chunked\r\n",
    "Transfer-Encoding: gzip\r\n",
    "Transfer-Encoding: xchunked\r\n",
    "Transfer-Encoding: \"chunked\"\r\n",
    "Transfer-Encoding:\x0bchunked\r\n",
    "Transfer-Encoding: chunked;q=1\r\n",
    "Transfer-Encoding: \r\n",
    // Malformed lines and header names.
    "X-A: b\r\n folded: c\r\n",
    "X-A: b\r\n\tTransfer-Encoding: chunked\r\n",
    "X-A: b\rTransfer-Encoding: chunked\r\n",
    "X-A: b\nTransfer-Encoding: chunked\r\n",
    "X-A: b\r\r\n",
    "X-A: b\0c\r\n",
    "Content-Length : 5\r\n",
    "Transfer-Encoding : chunked\r\n",
    " Content-Length: 5\r\n",
    "Content-Length\r\n",
    ": nameless\r\n",
    "Transfer\u{a0}Encoding: chunked\r\n",
    // A second Host header.
    "Host: other.example\r\n",
    // Invalid WebSocket upgrades.
    "Connection: Upgrade\r\nUpgrade: websocket\r\nContent-Length: 5\r\n",
    "Connection: Upgrade\r\nUpgrade: websocket\r\nTransfer-Encoding: chunked\r\n",
    "Connection: Upgrade\r\nUpgrade: websocket\r\n",
];

/// Complete request heads, grouped by the status they are rejected with.
const INVALID_HEADS: [(u16, &[&str]); 3] = [
    (
        400,
        &[
            "GET / HTTP/1.1\r\n\r\n",
            "GET / HTTP/1.1\r\nHost: a\r\nHost: a\r\n\r\n",
            "POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n",
            "POST / HTTP/1.0\r\nHost: a\r\nTransfer-Encoding: chunked\r\nContent-Length: 3\r\n\r\n",
            "GET / HTTP/1.1\nHost: a\n\n",
            "GET  / HTTP/1.1\r\nHost: a\r\n\r\n",
            "GET / HTTP/1.1 \r\nHost: a\r\n\r\n",
            "GET /a b HTTP/1.1\r\nHost: a\r\n\r\n",
            "GET a HTTP/1.1\r\nHost: a\r\n\r\n",
            "GET /\r\n\r\n",
            "\x01\x02\x03\r\n\r\n",
            "GET /xmpp-websocket?room=a HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nContent-Length: 4\r\n\r\n",
        ],
    ),
    (
        505,
        &["GET / HTTP/2.0\r\nHost: a\r\n\r\n", "GET / HTTP/1.2\r\nHost: a\r\n\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"],
    ),
    (405, &["CONNECT 10.0.0.1:25 HTTP/1.1\r\nHost: 10.0.0.1:25\r\n\r\n"]),
];

#[tokio::test]
async fn ambiguous_request_head_is_rejected_and_smuggles_nothing() {
    let (proxy, stub) = TestProxy::with_stub("").await;
    let whole =
        INVALID_HEADS.iter().flat_map(|(status, heads)| heads.iter().map(|head| (*status, head.as_bytes().to_vec())));
    for (status, head) in AMBIGUOUS_HEADERS.map(|fields| (400, post(fields))).into_iter().chain(whole) {
        let shown = String::from_utf8_lossy(&head);
        let mut wire = proxy.connect().await;
        // Append a body that fits each interpretation, followed by the smuggled request.
        wire.send([&head[..], b"0\r\n\r\n", SMUGGLED.as_bytes()].concat()).await;
        let response = wire.read_response().await;
        assert_eq!((response.status, response.header("connection")), (status, Some("close")), "{shown:?}");
        wire.assert_closed().await;
        assert_eq!(stub.hits(), 0, "reached the shard: {shown:?}");
    }
    assert!(proxy.refused("bad_request").await > 40.0);
    assert_eq!(proxy.refused("upgrade_with_body").await, 4.0);
    // A valid request still reaches the shard.
    assert_eq!(proxy.send_raw(get("/http-bind?room=open")).await.status, 200);
    assert_eq!(stub.hits(), 1);
}

/// Chunked bodies whose end is ambiguous. `src/request/http1/chunks.rs` tests more cases.
#[tokio::test]
async fn malformed_chunk_closes_the_connection_and_smuggles_nothing() {
    let (proxy, stub) = TestProxy::with_stub("").await;
    for chunks in ["0x5\r\nhello\r\n0\r\n\r\n", "5\nhello\r\n0\r\n\r\n", "5\r\nhelloXX0\r\n\r\n"] {
        let mut wire = proxy.connect().await;
        wire.send([&post("Transfer-Encoding: chunked\r\n"), chunks.as_bytes(), SMUGGLED.as_bytes()].concat()).await;
        if let Some(response) = wire.try_read_response(false).await {
            assert_eq!(response.status, 400, "{chunks:?}");
        }
        wire.assert_closed().await;
        assert!(!stub.rooms_seen().contains_key("smuggled"), "smuggled behind {chunks:?}");
    }
}

/// The forwarded request is unambiguous, however the client wrote it.
#[tokio::test]
async fn shard_receives_one_framing_and_no_unsupported_upgrade() {
    let shard = RawShard::echo_bodies().await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "").await;
    let chunked =
        [&post("Transfer-Encoding: Chunked\r\n")[..], b"5;ext=1\r\nhello\r\n0\r\nX-Trailer: t\r\n\r\n"].concat();
    assert_eq!(proxy.send_raw(chunked).await.text(), "hello");
    let (mut heads, mirror) = (shard.heads(), RawShard::mirror().await);
    let proxy = TestProxy::for_shards(&[("s1", mirror.addr)], "").await;
    // h2c, and an Upgrade header not listed in Connection, are forwarded as ordinary requests.
    for more in [
        "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAAP__\r\n",
        "Upgrade: websocket\r\n",
        "Connection: keep-alive\r\nUpgrade: websocket\r\n",
    ] {
        let request = format!("GET /xmpp-websocket?room=open HTTP/1.1\r\nHost: meet.example\r\n{more}\r\n");
        heads.push(proxy.send_raw(request).await.text());
    }
    for head in heads {
        let codings = fields(&head, "transfer-encoding");
        assert!(fields(&head, "content-length").len() + codings.len() <= 1, "{head}");
        assert!(codings.iter().all(|coding| coding.eq_ignore_ascii_case("chunked")), "{head}");
        assert_eq!(fields(&head, "host"), ["meet.example"], "{head}");
        assert!(fields(&head, "upgrade").is_empty() && fields(&head, "http2-settings").is_empty(), "{head}");
    }
}
