//! The per-shard connection limit. Excess requests wait in a bounded queue with a timeout, and never go to another
//! shard.

use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::support::{
    Port, RawShard, SWITCHING_PROTOCOLS, TestProxy, stub, until,
    wire::{Wire, get, post, upgrade},
};

const ROOM: &str = "/http-bind?room=crowded";

/// A proxy in front of two shards, each of which waits for a semaphore permit before it sends a response. The test room
/// is pinned to the first shard.
struct QueueFixture {
    proxy: TestProxy,
    /// The shards, each with the semaphore that releases its responses.
    shards: Vec<(RawShard, Arc<Semaphore>)>,
}

async fn slow_shard() -> (RawShard, Arc<Semaphore>) {
    let permits = Arc::new(Semaphore::new(0));
    let gate = Arc::clone(&permits);
    let shard = RawShard::start(move |mut wire, head| {
        let gate = Arc::clone(&gate);
        async move {
            if head.contains("Upgrade: websocket") {
                wire.send(SWITCHING_PROTOCOLS).await;
                wire.read_to_eof().await;
                return;
            }
            let permit = gate.acquire().await.expect("never closed");
            permit.forget();
            wire.respond_ok(b"", "Connection: close\r\n").await;
        }
    })
    .await;
    (shard, permits)
}

impl QueueFixture {
    async fn start(settings: &str) -> Self {
        let shards = vec![slow_shard().await, slow_shard().await];
        let proxy = TestProxy::for_shards(&[("a", shards[0].0.addr), ("b", shards[1].0.addr)], settings).await;
        assert_eq!(proxy.put("crowded", "a").await.status, 200);
        Self { proxy, shards }
    }

    /// Sends a request for the room without waiting for the response.
    async fn send_request(&self) -> Wire {
        let mut wire = self.proxy.connect().await;
        wire.send(get(ROOM)).await;
        wire
    }

    async fn until_counts(&self, at_the_shard: usize, waiting: f64) {
        until(&format!("{at_the_shard} at the shard and {waiting} waiting"), async || {
            self.shards[0].0.open() == at_the_shard && self.proxy.metric("roompin_shard_queue").await == waiting
        })
        .await;
    }

    /// Allows the shard to send one response.
    fn release_response(&self) {
        self.shards[0].1.add_permits(1);
    }
}

#[tokio::test]
async fn requests_beyond_the_limit_are_queued_and_no_room_moves() {
    let fixture = QueueFixture::start("upstream: { shard_connections: 2, queue: 2, queue_timeout: 1m }\n").await;
    let mut first = fixture.send_request().await;
    let mut second = fixture.send_request().await;
    fixture.until_counts(2, 0.0).await;
    let mut third = fixture.send_request().await;
    fixture.until_counts(2, 1.0).await;
    let fourth = fixture.send_request().await;
    fixture.until_counts(2, 2.0).await;

    // Both the connection slots and the queue are full.
    let mut wire = fixture.proxy.connect().await;
    let response = wire.request(get(ROOM)).await;
    assert_eq!((response.status, response.header("retry-after")), (503, Some("2")));
    wire.assert_closed().await;
    assert_eq!(fixture.proxy.send_raw(upgrade("crowded", "")).await.status, 503);
    assert_eq!(fixture.proxy.refused("queue_full").await, 2.0);
    assert_eq!(fixture.proxy.metric("roompin_shard_connections{").await, 2.0);

    // A queued client disconnects, which frees its position in the queue.
    drop(fourth);
    fixture.until_counts(2, 1.0).await;
    let mut fifth = fixture.send_request().await;
    fixture.until_counts(2, 2.0).await;
    fixture.release_response();
    fixture.until_counts(2, 1.0).await;
    for _ in 0..3 {
        fixture.release_response();
    }
    for wire in [&mut first, &mut second, &mut third, &mut fifth] {
        assert_eq!(wire.read_response().await.status, 200);
    }
    until("all slots to be free", async || fixture.proxy.metric("roompin_shard_connections{").await == 0.0).await;
    assert_eq!(fixture.shards[1].0.heads().len(), 0, "a request went to the other shard");
    fixture.proxy.until_logged(&["upstream.shard_connections"]).await;
}

#[tokio::test]
async fn queue_timeout_results_in_503() {
    let fixture = QueueFixture::start("upstream: { shard_connections: 1, queue: 5, queue_timeout: 300ms }\n").await;
    let mut first = fixture.send_request().await;
    fixture.until_counts(1, 0.0).await;
    for _ in 0..2 {
        let response = fixture.proxy.send_raw(get(ROOM)).await;
        assert_eq!((response.status, response.header("retry-after")), (503, Some("2")));
    }
    assert_eq!(fixture.proxy.refused("queue_timeout").await, 2.0);
    fixture.release_response();
    assert_eq!(first.read_response().await.status, 200);
    // Every slot is released again. That happens after the response, and can take longer than the queue timeout.
    until("the slot to be free", async || fixture.proxy.metric("roompin_shard_connections{").await == 0.0).await;
    fixture.release_response();
    assert_eq!(fixture.proxy.send_raw(get(ROOM)).await.status, 200);
    assert_eq!(fixture.shards[1].0.heads().len(), 0, "a request went to the other shard");
    assert_eq!(fixture.proxy.metric("roompin_pins_moved_total").await, 0.0);
}

#[tokio::test]
async fn tunnel_holds_its_slot_until_it_closes() {
    let fixture = QueueFixture::start("upstream: { shard_connections: 1, queue: 1, queue_timeout: 1m }\n").await;
    let mut tunnel = fixture.proxy.connect().await;
    assert_eq!(tunnel.request(upgrade("crowded", "")).await.status, 101);
    let mut queued = fixture.proxy.connect().await;
    queued.send(upgrade("crowded", "")).await;
    fixture.until_counts(1, 1.0).await;
    drop(tunnel);
    assert_eq!(queued.read_response().await.status, 101);
    assert_eq!(fixture.proxy.metric("roompin_shard_connections{").await, 1.0);
}

/// A failed connect releases its slot, and a request that fails over takes a slot of the other shard.
#[tokio::test]
async fn failed_connect_leaks_no_slot() {
    let (dead, healthy) = (Port::reserve(), stub("well").await);
    let settings = "upstream: { shard_connections: 1, queue: 0, connect_attempts: 3 }\n";
    let proxy = TestProxy::for_shards(&[("dead", dead.address()), ("well", healthy.addr)], settings).await;
    for turn in 0..20 {
        let mut wire = proxy.connect().await;
        let request =
            if turn % 2 == 0 { get(&format!("/http-bind?room=r-{turn}")) } else { upgrade(&format!("r-{turn}"), "") };
        let status = wire.request(request).await.status;
        assert!(matches!(status, 200 | 101), "turn {turn}: {status}");
        drop(wire);
        until("its slot to be free", async || proxy.metric("roompin_shard_connections{").await == 0.0).await;
    }
    // Once the only live shard is at its limit, requests are rejected with the correct reason, both on the direct path
    // and with a long body that goes through pingora.
    let mut tunnel = proxy.connect().await;
    assert_eq!(tunnel.request(upgrade("r-0", "")).await.status, 101);
    for turn in 20..40 {
        let target = format!("/http-bind?room=r-{turn}");
        let request = if turn % 2 == 0 { post(&target, &"x".repeat(20_000)) } else { get(&target) };
        assert_eq!(proxy.send_raw(request).await.status, 503);
    }
    // On the pingora path, a request releases its slot and is counted only after its response has been sent.
    proxy.metric_reaches(r#"roompin_front_refusals_total{reason="queue_full"}"#, 20.0).await;
    assert_eq!((proxy.refused("queue_full").await, proxy.refused("unreachable").await), (20.0, 0.0));
    assert_eq!(proxy.metric("roompin_shard_connections{").await, 1.0);
}
