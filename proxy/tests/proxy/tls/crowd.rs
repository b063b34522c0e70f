//! Many clients at once, for an nginx that has the TLS settings of Jitsi's site.

use std::time::Duration;

use futures_util::future::join_all;
use testkit::stub::StubShard;
use tokio::time::sleep;

use super::certificates::directory_with_certificate;
use crate::support::{
    Port, Process, TestProxy,
    nginx::nginx_with,
    stub,
    wire::{chunked, get, upgrade},
};

const SITE: &str = " ssl; ssl_certificate tls.crt; ssl_certificate_key tls.key; ssl_protocols TLSv1.3;
    ssl_session_cache shared:SSL:1m; ssl_session_tickets off; add_header X-Tls $ssl_curve:$ssl_session_reused always;";

async fn shard(name: &str) -> (Process, Port, StubShard) {
    let (stub, port, directory) = (stub(name).await, Port::reserve(), directory_with_certificate("meet.example"));

    (nginx_with(directory, port.address(), stub.addr, SITE).await, port, stub)
}

/// Starts a proxy with the room `board` on the shard at `a`.
async fn proxy(a: &Port, b: &Port) -> TestProxy {
    let shards = format!("[{{name: a, address: '{}'}}, {{name: b, address: '{}'}}]", a.address(), b.address());
    let proxy = TestProxy::start(&format!("shards: {{static: {shards}, tls: {{verify: false}}}}\n")).await;

    proxy.put("board", "a").await;
    proxy
}

#[tokio::test]
#[ignore = "needs nginx: make test-all"]
async fn crowd_waits_for_a_stalled_web_server_and_gets_cheap_handshakes() {
    let (a, b) = tokio::join!(shard("a"), shard("b"));
    let proxy = proxy(&a.1, &b.1).await;

    let mut requests = vec![upgrade("board", ""); 200];
    requests.extend([get("/http-bind?room=board"), chunked("/http-bind?room=board", &["<body/>"])]);

    a.0.signal("STOP");
    let (responses, ()) = tokio::join!(join_all(requests.iter().map(|request| proxy.send_raw(request))), async {
        sleep(Duration::from_secs(7)).await;
        a.0.signal("CONT");
    });

    for response in &responses {
        assert!(response.status <= 200 && response.head.contains("X25519"), "{}", response.head);
    }
    let resumed = responses.iter().filter(|response| response.head.contains(":r\r\n")).count();
    assert!(resumed >= 100, "only {resumed} sessions were resumed");
}

#[tokio::test]
#[ignore = "needs nginx: make test-all"]
async fn crowd_that_waits_for_a_frozen_web_server_follows_its_room() {
    let (a, b) = tokio::join!(shard("a"), shard("b"));
    let proxy = proxy(&a.1, &b.1).await;

    a.0.signal("STOP");
    let tunnels = join_all((0..50).map(|_| proxy.tunnel("board")));
    let requests = [get("/board"), chunked("/http-bind?room=board", &["<body/>"])].map(|it| proxy.send_raw(it));
    let (tunnels, responses, ()) = tokio::join!(tunnels, join_all(requests), async {
        sleep(Duration::from_secs(7)).await;
        proxy.admin_request("POST", "/v1/shards/a/down").await;
    });

    for response in responses {
        assert_eq!(response.stub(), "b");
    }
    for mut tunnel in tunnels {
        assert_eq!(tunnel.shard_name().await, "b");
    }
}

#[tokio::test]
#[ignore = "needs nginx: make test-all"]
async fn crowd_does_not_wait_for_a_frozen_web_server_if_its_shard_has_another() {
    let (frozen, other) = tokio::join!(shard("a"), shard("a"));
    let shards = format!("[{{name: a, addresses: ['{}', '{}']}}]", frozen.1.address(), other.1.address());
    // On a busy machine, the server that works would miss the default timeout, and leave only the frozen one to try.
    let upstream = "upstream: {connect_timeout: 8s}";
    let proxy = TestProxy::start(&format!("shards: {{static: {shards}, tls: {{verify: false}}}}\n{upstream}\n")).await;

    frozen.0.signal("STOP");
    for response in join_all((0..100).map(|_| proxy.send_raw(upgrade("board", "")))).await {
        assert_eq!(response.status, 101);
    }
}
