//! Budgets and local errors on every path.

use std::fs;

use futures_util::future::join_all;
use tokio::{io::AsyncWriteExt, net::TcpStream};

use super::{Body, Client, PATHS_WITH_WEBSOCKET, Path, ROOM};
use crate::{
    media::namespace::{isolated, shell},
    support::{
        RawShard,
        proxy::FAST_HEALTH_CHECKS,
        shards::SWITCHING_PROTOCOLS,
        stub, until,
        wire::{Wire, upgrade},
    },
};

fn set_local_ports(count: u16) {
    fs::write("/proc/sys/net/ipv4/ip_local_port_range", format!("61000 {}", 61_000 + count - 1)).unwrap();
}

/// Another program, here the test, holds every local port for the shard's address.
#[tokio::test]
#[ignore = "needs user namespaces: make test-all"]
async fn lack_of_local_ports_is_not_blamed_on_the_shard() {
    isolated(&[], async {
        let shard = RawShard::mirror().await;
        let checks = FAST_HEALTH_CHECKS.replace("150ms", "500ms");
        let clients =
            join_all(PATHS_WITH_WEBSOCKET.map(async |path| Client::start(path, &[("s1", shard.addr)], &checks).await))
                .await;
        // Without TIME_WAIT, the ports suffice for the test's own requests.
        fs::write("/proc/sys/net/ipv4/tcp_max_tw_buckets", "0").unwrap();
        clients.iter().for_each(|client| client.secure.proxy.process.signal("STOP"));
        set_local_ports(20);
        let _held = join_all((0..20).map(async |_| TcpStream::connect(shard.addr).await.unwrap())).await;
        clients.iter().for_each(|client| client.secure.proxy.process.signal("CONT"));
        for client in &clients {
            let proxy = &client.secure.proxy;
            proxy.metric_reaches("roompin_local_errors_total", 4.0).await;
            assert_eq!(
                client.get(ROOM).await,
                (503, "the proxy is overloaded; try again\n".into()),
                "{:?}",
                client.path
            );
            assert_eq!(proxy.shard("s1").await["state"], "ready");
            assert_eq!(proxy.metric(r#"roompin_requests_total{outcome="connect_failed""#).await, 0.0);
            proxy.until_logged(&["ERROR", "ip_local_port_range"]).await;
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "needs user namespaces: make test-all"]
async fn behind_an_ingress_only_the_heaviest_client_waits_for_ports() {
    isolated(&[], async {
        set_local_ports(100);
        for path in PATHS_WITH_WEBSOCKET {
            let shard = stub("s1").await;
            let mut client = Client::start(path, &[("s1", shard.addr)], "front: {budget_timeout: 50ms}\n").await;
            let mut calls = Vec::new();
            loop {
                let mut wire = Wire::connect(client.secure.plain).await;
                if wire
                    .request(upgrade("a", "X-Forwarded-For: 203.0.113.1\r\nSec-WebSocket-Protocol: xmpp\r\n"))
                    .await
                    .status
                    != 101
                {
                    break;
                }
                calls.push(wire);
            }
            assert_eq!(calls.len(), 31, "of 50 ports for clients");
            for (source, status) in [("203.0.113.1", 503), ("203.0.113.2", 200)] {
                client.forward_for(source);
                assert_eq!(client.get(ROOM).await.0, status, "{path:?} {source}");
            }
            client.secure.proxy.until_logged(&["the ports budget", "source=203.0.113.1"]).await;
        }
    })
    .await;
}

/// The buffers suffice for 205 transfers.
#[tokio::test]
async fn hung_server_does_not_keep_the_buffers_of_other_requests() {
    let (hung, shard) = (RawShard::unresponsive().await, stub("s1").await);
    let more = format!("front: {{memory: 128MiB}}\nroutes: [{{path: /hung, to: '{}'}}]\n", hung.addr);
    let client = Client::start(Path::Http1, &[("s1", shard.addr)], &more).await;
    let _waiting = join_all((0..250).map(|_| client.send_http1("GET", "/hung", Body::None))).await;
    until("all requests to reach the server", async || hung.open() == 250).await;
    assert_eq!(client.get(ROOM).await.0, 200);
}

#[tokio::test]
async fn flood_of_room_names_leaves_room_for_conferences() {
    let shard = stub("s1").await;
    // The first flood comes from a trusted address, which has no share.
    for (source, method, pins) in [("10.0.0.1", "GET", 90), ("203.0.113.1", "POST", 68)] {
        let mut client = Client::start(Path::Http2, &[("s1", shard.addr)], "rooms: {max_pins: 100}\n").await;
        client.forward_for(source);
        for number in 0..120 {
            client.send(method, &format!("/http-bind?room=flood{number}"), Body::None).await;
        }
        assert_eq!(client.secure.proxy.pins().await.len(), pins);
        assert_eq!(client.send("POST", "/http-bind?room=flood0", Body::None).await.0, 200, "a known room");
        client.forward_for("203.0.113.2");
        assert_eq!(client.send("POST", "/http-bind?room=real", Body::None).await.0, 200);
        assert_eq!(client.secure.proxy.pins().await.len(), pins + 1);
    }
}

#[tokio::test]
async fn tunnels_that_do_not_read_are_closed_when_buffers_are_scarce() {
    let shard = RawShard::start(|mut wire, _| async move {
        socket2::SockRef::from(&wire.tcp).set_send_buffer_size(65_536).unwrap();
        wire.send(SWITCHING_PROTOCOLS).await;
        while wire.tcp.write_all(&[b'x'; 65_536]).await.is_ok() {}
    })
    .await;
    let client =
        Client::start(Path::WebSocket, &[("s1", shard.addr)], "front: {memory: 64MiB, trusted_proxies: []}\n").await;
    let mut light = Wire::connect_from(2, client.secure.plain).await;
    light.send(upgrade("a", "")).await;

    let mut unread = Vec::new();
    let closed = r#"roompin_tunnels_closed_total{reason="slow""#;
    while unread.len() < 900 && client.secure.proxy.metric(closed).await == 0.0 {
        unread.extend(join_all((0..20).map(|_| client.send_http1("GET", ROOM, Body::None))).await);
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }

    // On a busy machine, the buffers fill later than the tunnels open.
    client.secure.proxy.metric_reaches(closed, 1.0).await;
    light.read_bytes(4_000_000).await;
}

/// Both requests start without buffers. Reading quickly at first would make the kernel grow the socket's buffer.
#[tokio::test]
#[ignore = "needs ss: make test-all"]
async fn unexpected_large_response_does_not_grow_the_socket_buffer() {
    let shard = RawShard::start(|mut wire, head| async move {
        wire.send(if head.starts_with("POST") { "HTTP/1.1 200 OK\r\n\r\n" } else { SWITCHING_PROTOCOLS }).await;
        while wire.tcp.write_all(&[b'x'; 65_536]).await.is_ok() {}
    })
    .await;
    for (path, method) in [(Path::Http1, "POST"), (Path::Pingora, "POST"), (Path::WebSocket, "GET")] {
        let client = Client::start(path, &[("s1", shard.addr)], "").await;
        let mut wire = client.send_http1(method, ROOM, Body::None).await;
        wire.read_bytes(8_000_000).await;
        let sockets = shell(&format!("ss --tcp --numeric --memory state established dst {}", shard.addr));
        assert!(sockets.contains(",rb131072,"), "{path:?}: {sockets}");
    }
}

#[tokio::test]
#[ignore = "needs user namespaces and nft: make test-all"]
async fn page_on_a_pooled_connection_to_a_vanished_shard_is_retried_on_another() {
    isolated(&[], async {
        let (lost, other) = (stub("lost").await, stub("other").await);
        let shards = [("lost", lost.addr), ("other", other.addr)];
        let settings = format!("upstream: {{connect_timeout: 500ms}}\n{FAST_HEALTH_CHECKS}");
        let clients = join_all(super::PATHS.map(|path| Client::start(path, &shards, &settings))).await;

        for client in &clients {
            client.secure.proxy.put("a", "lost").await;
            assert_eq!(client.response_headers("/a", ["x-jitsi-shard"]).await, ["lost"]);
        }

        let rule = format!("tcp dport {} drop", lost.addr.port());
        shell(&format!("nft 'table inet test {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}'"));

        let shards = join_all(clients.iter().map(|client| client.response_headers("/a", ["x-jitsi-shard"]))).await;
        assert_eq!(shards, [["other"]; 4]);
    })
    .await;
}
