//! Slow, silent, oversized and malformed requests. The proxy ends each of them at the applicable timeout or size limit,
//! without affecting other clients.

use std::{sync::Arc, time::Duration};

use rand::{Rng, RngExt, SeedableRng, rngs::StdRng};
use tokio::{io::AsyncWriteExt, sync::Semaphore, task::JoinSet};

use crate::support::{
    TestProxy,
    clients::Bystander,
    raise_file_limit, until,
    wire::{Wire, get},
};

/// Allowed growth of resident memory. It covers allocator pages and per-thread buffers, which are not leaks.
const RSS_SLACK: u64 = 16 << 20;

/// Generates input typical of an internet scan, a broken client or an attacker.
fn garbage(round: u64) -> Vec<u8> {
    let mut rng = StdRng::seed_from_u64(round);
    match round % 6 {
        0 => {
            let mut bytes = vec![0; rng.random_range(1..2000)];
            rng.fill_bytes(&mut bytes);
            bytes
        }
        1 => {
            // A TLS ClientHello: record header, handshake header, random.
            let mut bytes = vec![0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3];
            bytes.resize(517, 0);
            rng.fill_bytes(&mut bytes[11..]);
            bytes
        }
        2 => b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\x12\x04\0\0\0\0\0".to_vec(),
        3 => get("/http-bind?room=half").into_bytes()[..rng.random_range(1..40)].to_vec(),
        4 => [b"GET /".to_vec(), vec![b'a'; rng.random_range(1000..30_000)]].concat(),
        _ => b"\r\n".repeat(rng.random_range(1..20)),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn garbage_connections_leak_nothing_and_reach_no_shard() {
    raise_file_limit(4_000);
    let (proxy, stub) = TestProxy::with_stub("front: { head_timeout: 3s, keepalive: 3s }\n").await;
    let permits = Arc::new(Semaphore::new(480));
    let send_all = async |rounds: std::ops::Range<u64>| {
        let mut sending = JoinSet::new();
        for round in rounds {
            let (permit, front) = (Arc::clone(&permits).acquire_owned().await.unwrap(), proxy.front());
            sending.spawn(async move {
                // Use several source addresses, to avoid exhausting the ephemeral ports of one.
                let mut wire = Wire::connect_from(2 + u8::try_from(round % 16).unwrap(), front).await;
                // The proxy may reject the request and close the connection before the write completes.
                let _ = wire.tcp.write_all(&garbage(round)).await;
                let response = String::from_utf8_lossy(&wire.read_to_eof().await).into_owned();
                // Any response must be a rejection by the proxy. Requests that time out get 503.
                let refusals = ["HTTP/1.1 4", "HTTP/1.1 503", "HTTP/1.1 505"];
                assert!(
                    response.is_empty() || refusals.iter().any(|refusal| response.starts_with(refusal)),
                    "{response}"
                );
                drop(permit);
            });
        }
        sending.join_all().await;
    };
    // Warm up, so that one-time allocations precede the measurement.
    send_all(0..800).await;
    proxy.send_raw(get("/http-bind?room=well")).await;
    proxy.until_no_connections().await;
    let (rss, descriptors, hits) = (proxy.process.rss(), proxy.process.descriptors(), stub.hits());

    let bystander = Bystander::start(&proxy, "well").await;
    send_all(800..5_000).await;
    let served = bystander.finish().await;
    assert!(served > 20, "only {served} requests of the bystander succeeded");
    assert_eq!(stub.hits() - hits, served + 1, "only the bystander's requests and tunnel may reach the shard");
    proxy.until_no_connections().await;
    // The admin connection and the pooled upstream connection of the well-behaved client may remain open.
    until("descriptors to be released", async || proxy.process.descriptors() <= descriptors + 4).await;
    let grown = proxy.process.rss().saturating_sub(rss);
    assert!(grown <= RSS_SLACK, "resident memory grew by {grown} bytes");
    assert!(proxy.refused("head_timeout").await > 1000.0);
    assert!(proxy.refused("head_too_large").await > 250.0);
}

/// One deadline covers the whole request head, so sending an occasional byte does not extend it.
#[tokio::test]
async fn slow_request_heads_get_503_and_silent_connections_are_closed() {
    let (proxy, stub) = TestProxy::with_stub("front: { head_timeout: 1500ms }\n").await;
    // Imitates a browser's preconnected, unused connection.
    let mut silent = proxy.connect().await;
    // The same deadline applies to the next request head on a keep-alive connection.
    let mut kept = proxy.connect().await;
    assert_eq!(kept.request(get("/http-bind?room=slow")).await.status, 200);
    for mut wire in [proxy.connect().await, kept] {
        wire.send("GET /").await;
        let response = wire.trickle(b"x", Duration::from_millis(25)).await;
        assert!(response.starts_with("HTTP/1.1 503 "), "{response:?}");
    }
    silent.assert_closed().await;
    assert_eq!(stub.hits(), 1, "an incomplete request head reached the shard");
    assert_eq!(proxy.refused("head_timeout").await, 2.0);
}

#[tokio::test]
async fn request_head_gets_431_only_above_the_limit() {
    let (proxy, stub) = TestProxy::with_stub("front: { head_max_bytes: 8KiB }\n").await;
    let sized = |size: usize| {
        let empty = "GET /http-bind?room=a HTTP/1.1\r\nHost: m\r\nX-Pad: \r\n\r\n".len();
        format!("GET /http-bind?room=a HTTP/1.1\r\nHost: m\r\nX-Pad: {}\r\n\r\n", "p".repeat(size - empty))
    };
    assert_eq!(proxy.send_raw(sized(8192)).await.status, 200);
    let fields = format!("GET / HTTP/1.1\r\nHost: m\r\n{}\r\n", "A: b\r\n".repeat(101));
    // Request heads that never end: one in the request line, one in the headers.
    let endless = [format!("GET /{}", "a".repeat(100_000)), format!("GET / HTTP/1.1\r\n{}", "A: b\r\n".repeat(20_000))];
    for request in [sized(8193), sized(60_000), fields].into_iter().chain(endless) {
        let mut wire = proxy.connect().await;
        let _ = wire.tcp.write_all(request.as_bytes()).await;
        // If the client has sent more data than the proxy drains before closing, a TCP reset may discard the response.
        // In either case, the request is not forwarded.
        assert!(wire.try_read_response(false).await.is_none_or(|response| response.status == 431));
        wire.assert_closed().await;
    }
    assert_eq!(stub.hits(), 1);
    assert_eq!((proxy.refused("head_too_large").await, proxy.refused("bad_request").await), (4.0, 1.0));
}
