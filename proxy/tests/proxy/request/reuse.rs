//! Reuse of pooled connections to shards.

use crate::support::{
    RawShard, TestProxy,
    proxy::config_for_shards,
    until,
    wire::{Wire, chunked, get, post},
};

const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

#[tokio::test]
async fn upstream_connection_is_reused_within_the_pool_limits() {
    let shard = RawShard::echo_bodies().await;
    let heads = || shard.heads().len();
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "threads: 1\n").await;
    for turn in 0..20 {
        assert_eq!(proxy.send_raw(post(&format!("/http-bind?room=r{turn}"), "ok")).await.text(), "ok");
    }
    assert_eq!(heads(), 1);
    drop(proxy);
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "upstream: { pool_size: 0 }\n").await;
    for _ in 0..3 {
        assert_eq!(proxy.send_raw(get("/http-bind?room=a")).await.status, 200);
    }
    assert_eq!(heads(), 4);
    until("the upstream connections to close", async || shard.open() == 0).await;

    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "upstream: { pool_idle: 1s }\n").await;
    assert_eq!(proxy.send_raw(get("/http-bind?room=a")).await.status, 200);
    assert_eq!(shard.open(), 1);
    until("the idle connection to close", async || shard.open() == 0).await;
}

/// The shard closes a pooled connection on receiving the second request. An idempotent request is retried. A `POST` is
/// not, because the shard may have processed it, and no request is retried once part of a response has arrived.
#[tokio::test]
async fn request_on_a_closing_connection_is_retried_only_if_safe() {
    let idempotent = get("/http-bind?room=a");
    // Pingora forwards requests that have a hop-by-hop header.
    let through_pingora = |request: &str| request.replace("Host:", "TE: trailers\r\nHost:");
    for (request, part, statuses, connections) in [
        (through_pingora(&idempotent), "", [200, 200, 200], 3),
        (through_pingora(&post("/http-bind?room=a", "hi")), "", [200, 502, 200], 2),
        (idempotent.clone(), "", [200, 200, 200], 3),
        (post("/http-bind?room=a", "hi"), "", [200, 502, 200], 2),
        (idempotent, "HTTP/1.1 2", [200, 502, 200], 2),
    ] {
        let shard = RawShard::start(move |mut wire, head| async move {
            if head.starts_with("POST") {
                wire.body(&head).await;
            }
            wire.send(OK).await;
            wire.head().await;
            wire.send(part).await;
        })
        .await;
        let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "threads: 1\n").await;
        for status in statuses {
            assert_eq!(proxy.send_raw(&request).await.status, status, "{request} {part}");
        }
        assert_eq!(shard.heads().len(), connections, "{request} {part}");
    }
}

/// Bytes beyond the declared length must not become the response to the next client.
#[tokio::test]
async fn connection_with_excess_response_bytes_is_not_reused() {
    let shard = RawShard::start(|mut wire, _| async move {
        wire.send(format!("{OK}HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\npoison")).await;
        wire.read_to_eof().await;
    })
    .await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "threads: 1\n").await;
    for request in [get("/http-bind?room=a"), chunked("/http-bind?room=a", &[])] {
        for _ in 0..3 {
            assert_eq!(proxy.send_raw(&request).await.text(), "ok");
        }
    }
    assert_eq!(shard.heads().len(), 6);
}

#[tokio::test]
async fn connection_with_a_proxy_header_is_not_reused() {
    // The text header becomes the first line of the head that the shard records.
    let shard = RawShard::start(|mut wire, _| async move {
        wire.send(OK).await;
        while wire.head().await.is_some() {
            wire.send(OK).await;
        }
    })
    .await;
    let config = config_for_shards(&[("s1", shard.addr)], "threads: 1\n");
    let proxy = TestProxy::start(&config.replace("shards:\n", "shards:\n  send_proxy: v1\n")).await;
    let (direct, pingora) =
        (get("/http-bind?room=a"), get("/http-bind?room=a").replace("Host:", "TE: trailers\r\nHost:"));
    for (last, request) in (2..).zip([&direct, &direct, &pingora, &pingora, &direct]) {
        assert_eq!(Wire::connect_from(last, proxy.front()).await.request(request).await.text(), "ok");
        let head = shard.heads().pop().unwrap();
        assert!(head.starts_with(&format!("PROXY TCP4 127.0.0.{last} ")), "{head}");
    }
}
