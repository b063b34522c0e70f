//! Reuse of pooled connections to shards.

use crate::support::{
    RawShard, TestProxy,
    proxy::{FAST_HEALTH_CHECKS, config_for_shards},
    until,
    wire::{Wire, get, post},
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

/// After a power cut, these connections look open until the machine is back, and then resets them.
#[tokio::test]
async fn idle_connection_to_a_shard_that_is_down_is_closed() {
    let mut shard = RawShard::echo_bodies().await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], FAST_HEALTH_CHECKS).await;
    assert_eq!(proxy.send_raw(post("/http-bind?room=a", "ok")).await.text(), "ok");

    shard.stop_listening();
    until("the idle connection to close", async || shard.open() == 0).await;
}
