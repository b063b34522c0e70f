//! Memory use of tunnels.

use std::sync::Arc;

use rustls::version::{TLS12, TLS13};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::Semaphore,
    task::JoinSet,
};

use crate::{
    support::{
        RawShard, poll_until,
        proxy::{TestProxy, config_for_shards},
        raise_file_limit,
        shards::SWITCHING_PROTOCOLS,
        tunnel::{TunnelTransport, upgraded},
    },
    tls::{
        client::{Endpoint, Tls},
        secure::TlsProxy,
    },
};

/// Opens tunnels with limited concurrency, and echoes a message through each so that every buffer has been used.
async fn open(endpoint: &Endpoint, count: usize, message_size: usize) -> Vec<Box<dyn TunnelTransport>> {
    let semaphore = Arc::new(Semaphore::new(32));
    let open = |turn: usize| {
        let (semaphore, endpoint) = (Arc::clone(&semaphore), endpoint.clone());
        async move {
            let _permit = semaphore.acquire().await.unwrap();
            let mut stream = upgraded(endpoint.connect().await, &format!("conference-{}", turn / 10)).await;
            assert_echo(&mut stream, message_size).await;
            stream
        }
    };
    (0..count).map(open).collect::<JoinSet<_>>().join_all().await
}

async fn assert_echo(stream: &mut Box<dyn TunnelTransport>, size: usize) {
    let message = vec![0x5a; size];
    stream.write_all(&message).await.unwrap();
    stream.flush().await.unwrap();
    let mut echo = vec![0; size];
    stream.read_exact(&mut echo).await.unwrap();
    assert_eq!(echo, message);
}

/// Leaves out the program's code, of which more is loaded whenever a periodic task runs for the first time.
async fn allocated_bytes(proxy: &TestProxy) -> u64 {
    proxy.process.settled_rss().await;
    testkit::memory_kib(proxy.process.id(), "RssAnon").unwrap() * 1024
}

/// The budgets are resident bytes per idle tunnel. The TLS budget is the measured value plus 25% for other allocators
/// and machines.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_tunnels_stay_within_the_memory_budget() {
    raise_file_limit(10_000);
    let shard = RawShard::echo().await;
    for (tls, count, message_size, budget) in
        [(None, 3_000, 200, 1536), (Some(&TLS13), 600, 20_000, 8 * 1024), (Some(&TLS12), 600, 20_000, 8 * 1024)]
    {
        // Start a new proxy for each case, because reused memory would not show up as growth.
        let secure = TlsProxy::start(&[("s1", shard.addr)], "", "threads: 2\n").await;
        let endpoint = match tls {
            Some(version) => Endpoint(secure.proxy.front(), Some(Tls::of(&[version]))),
            None => Endpoint(secure.plain, None),
        };
        // Warm up first to exclude one-time costs: per-thread buffers, tables and the allocator's first pages.
        let mut first = open(&endpoint, 300, message_size).await;
        let before = allocated_bytes(&secure.proxy).await;
        let mut tunnels = open(&endpoint, count, message_size).await;
        let after = allocated_bytes(&secure.proxy).await;
        let each = after.saturating_sub(before) / count as u64;
        eprintln!("{each} bytes resident per idle tunnel, TLS {tls:?} ({before} -> {after})");
        assert!(each <= budget, "{each} bytes per idle tunnel");
        for stream in first.iter_mut().chain(&mut tunnels).step_by(37) {
            assert_echo(stream, 200).await;
        }
        drop((first, tunnels));
        secure.proxy.until_no_connections().await;
    }
}

#[tokio::test]
async fn incomplete_messages_are_charged_by_their_size() {
    let shard = RawShard::start(|mut wire, _| async move {
        wire.send(SWITCHING_PROTOCOLS.replace("\r\n\r\n", "\r\nSec-WebSocket-Protocol: xmpp\r\n\r\n")).await;
        let (mut tcp, _) = wire.into_parts();
        let (mut from, mut to) = tcp.split();
        let _ = tokio::io::copy(&mut from, &mut to).await;
    })
    .await;
    let sections = "front: {memory: 1GiB}\ntunnels: {rejoin: {muc_domains: [muc.test], mobile_apps: true}}\n";
    let proxy = TestProxy::start(&config_for_shards(&[("s1", shard.addr)], sections)).await;

    let mut tunnels = Vec::new();
    for _ in 0..20 {
        let mut tunnel = upgraded(TcpStream::connect(proxy.front()).await.unwrap(), "board").await;
        tunnel.write_u8(0x81).await.unwrap();
        assert_eq!(tunnel.read_u8().await.unwrap(), 0x81);
        tunnels.push(tunnel);
    }

    // One byte must count, but for less than the tunnel that carries it.
    let used = async |budget| proxy.metric(&format!("roompin_budget_used_ratio{{budget=\"{budget}\"}}")).await;
    let both = async || (used("buffers").await, used("memory").await);
    poll_until("a small charge", both, |(buffers, memory)| *buffers > 0.0 && buffers <= memory).await;
}
