//! Large response bodies between plain sockets, which the proxy moves through pipes.

use std::fs;

use tokio::io::AsyncWriteExt;

use crate::support::{
    RawShard, TestProxy, until,
    wire::{get, pattern},
};

const LENGTH: usize = 1_000_003;
const SETTINGS: &str = "threads: 1\nlog: {format: json, access: all}\n";

/// Counts the proxy's file descriptors that refer to pipes.
fn pipe_descriptors(proxy: &TestProxy) -> usize {
    let descriptors = fs::read_dir(format!("/proc/{}/fd", proxy.process.id())).unwrap();
    let targets = descriptors.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
    targets.filter(|target| target.to_string_lossy().starts_with("pipe:")).count()
}

#[tokio::test]
async fn large_responses_share_one_pipe_and_keep_both_connections() {
    let shard = RawShard::start(|mut wire, _| async move {
        let body = pattern(LENGTH);
        wire.respond_ok(&body, "").await;
        while wire.head().await.is_some() {
            wire.respond_ok(&body, "").await;
        }
    })
    .await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], SETTINGS).await;
    let (mut wire, body, before) = (proxy.connect().await, pattern(LENGTH), pipe_descriptors(&proxy));
    for round in 0..3 {
        assert!(wire.request(get("/large.bin")).await.body == body, "round {round}");
    }
    assert_eq!((shard.heads().len(), pipe_descriptors(&proxy)), (1, before + 2));
    proxy.until_logged(&["roompin_access", &format!("\"bytes\":{LENGTH},")]).await;
}

#[tokio::test]
async fn truncated_large_response_is_delivered_and_counted_as_a_shard_failure() {
    let shard = RawShard::start(|mut wire, _| async move {
        wire.send(format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", 2 * LENGTH)).await;
        wire.send(pattern(LENGTH)).await;
    })
    .await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], SETTINGS).await;
    let mut wire = proxy.connect().await;
    wire.send(get("/large.bin")).await;
    wire.head().await.unwrap();
    assert!(wire.read_to_eof().await == pattern(LENGTH));
    proxy.metric_reaches("roompin_requests_total{outcome=\"shard_failed\"", 1.0).await;
    proxy.until_logged(&["the server closed the connection", &format!("\"bytes\":{LENGTH},")]).await;
}

/// A client that shuts down its sending side before it disconnects makes `splice` raise `SIGPIPE`.
#[tokio::test]
async fn client_disconnect_during_a_large_response_ends_only_that_request() {
    let shard = RawShard::start(|mut wire, _| async move {
        wire.send(format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", 1_u64 << 40)).await;
        let part = vec![b'x'; LENGTH];
        while wire.tcp.write_all(&part).await.is_ok() {}
    })
    .await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], SETTINGS).await;
    let mut wire = proxy.connect().await;
    wire.send(get("/large.bin")).await;
    wire.read_bytes(LENGTH).await;
    wire.tcp.shutdown().await.unwrap();
    wire.read_bytes(LENGTH).await;
    drop(wire);
    proxy.metric_reaches("roompin_requests_total{outcome=\"client_gone\"", 1.0).await;
    until("the upstream connection to close", async || shard.open() == 0).await;
}
