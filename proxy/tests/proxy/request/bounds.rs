//! Tests of configured limits. Once a limit is reached, the proxy rejects new connections and keeps existing ones.

use std::time::Duration;

use tokio::{
    io::AsyncWriteExt,
    time::{Instant, sleep},
};

use crate::support::{
    RawShard, TestProxy, until,
    wire::{get, upgrade},
};

#[tokio::test]
async fn connections_beyond_the_limit_are_closed_and_counted() {
    let (proxy, _stub) = TestProxy::with_stub("front: { max_connections: 8 }\n").await;
    let mut accepted = Vec::new();
    for turn in 0..8 {
        let mut wire = proxy.connect().await;
        let (request, status) = if turn % 2 == 0 { (upgrade("a", ""), 101) } else { (get("/http-bind?room=a"), 200) };
        assert_eq!(wire.request(request).await.status, status);
        accepted.push(wire);
    }
    for _ in 0..5 {
        proxy.connect().await.assert_closed().await;
    }
    assert_eq!(proxy.refused("too_many_connections").await, 5.0);
    // Existing connections are unaffected, and a freed slot is available immediately.
    assert_eq!(accepted[1].request(get("/http-bind?room=a")).await.status, 200);
    accepted.truncate(6);
    until("two slots to be free", async || proxy.metric("roompin_connections_open").await <= 6.0).await;
    assert_eq!(proxy.send_raw(get("/http-bind?room=a")).await.status, 200);
}

/// A slow reader receives the whole response. A client that never reads is disconnected, along with its upstream
/// connection.
#[tokio::test]
async fn write_timeout_closes_a_stalled_client_but_not_a_slow_one() {
    /// Larger than the kernel's socket buffers.
    const BODY: usize = 32 << 20;
    const SLOW: usize = 20;
    const PART: usize = 1 << 20;
    let shard = RawShard::start(|mut wire, head| async move {
        let length = if head.contains("room=slow") { SLOW * PART } else { BODY };
        wire.send(format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n")).await;
        // The write fails partway through the large response.
        let _ = wire.tcp.write_all(&vec![b'x'; length]).await;
    })
    .await;
    let proxy = TestProxy::for_shards(&[("s1", shard.addr)], "front: { write_timeout: 4s }\n").await;
    let mut stuck = proxy.connect().await;
    stuck.send(get("/http-bind?room=stuck")).await;
    until("the request to reach the shard", async || shard.open() == 1).await;
    let started = Instant::now();

    let mut slow = proxy.connect().await;
    slow.send(get("/http-bind?room=slow")).await;
    let head = slow.head().await.expect("a response");
    for _ in 0..SLOW {
        assert!(slow.read_bytes(PART).await.iter().all(|&byte| byte == b'x'), "{head}");
        sleep(Duration::from_millis(100)).await;
    }
    until("the stalled client to be disconnected", async || {
        shard.open() == 0 && proxy.metric("roompin_connections_open").await <= 1.0
    })
    .await;
    let after = started.elapsed();
    assert!(after < Duration::from_secs(10), "{after:?}");
    // When the stalled client finally reads, the response is truncated.
    assert!(stuck.read_to_eof().await.len() < BODY);
}
