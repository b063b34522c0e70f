//! The PROXY protocol as sent by a real HAProxy in front of the proxy.

use std::time::Duration;

use tokio::time::sleep;

use crate::support::{
    Port, Process, RawShard, TestProxy, haproxy,
    wire::{Wire, fields, get, upgrade},
};

/// Starts a proxy behind HAProxy as a TCP load balancer, which also sends PROXY headers in its health checks.
async fn start_behind_haproxy(send: &str, shard: std::net::SocketAddr) -> (TestProxy, Process, Port) {
    let settings = "front: { accept_proxy: [\"@LISTEN@\"], trusted_proxies: [127.0.0.1] }\n";
    let proxy = TestProxy::for_shards(&[("s1", shard)], settings).await;
    let port = Port::reserve();
    let configuration = format!(
        "defaults\n  mode tcp\n  timeout connect 2s\n  timeout client 30s\n  timeout server 30s\n\
         listen passes\n  bind {}\n  server roompin {} {send} check inter 100ms check-send-proxy\n",
        port.address(),
        proxy.front()
    );
    let haproxy = haproxy("haproxy", port.address(), |_| configuration).await;
    (proxy, haproxy, port)
}

#[tokio::test]
#[ignore = "needs HAProxy: make test-all"]
async fn haproxy_forwards_client_addresses_in_both_protocol_versions() {
    let shard = RawShard::mirror().await;
    for send in
        ["send-proxy", "send-proxy-v2", "send-proxy-v2-ssl-cn", "send-proxy-v2 proxy-v2-options crc32c,unique-id"]
    {
        let (proxy, _haproxy, port) = start_behind_haproxy(send, shard.addr).await;
        for request in [get("/http-bind?room=a"), upgrade("a", "")] {
            let head = Wire::connect_from(9, port.address()).await.request(request).await.text();
            assert_eq!(fields(&head, "x-forwarded-for"), ["127.0.0.9"], "{send}");
            assert_eq!(fields(&head, "x-real-ip"), ["127.0.0.9"], "{send}");
        }
        // Wait for a few of HAProxy's health checks.
        sleep(Duration::from_millis(300)).await;
        assert_eq!(proxy.refused("proxy_header").await, 0.0, "{send}: {}", proxy.process.log());
    }
}
