//! Dual-stack sockets: an IPv4 client is identified by its IPv4 address in network lists, limits and logs.

use std::net::{Ipv6Addr, SocketAddr};

use crate::support::{
    Port, RawShard, TestProxy,
    cluster::{Replica, TestCluster},
    wire::{Wire, fields},
};

/// Starts a proxy on `[::]` in front of a shard that echoes the request head.
async fn start_dual_stack(shard: &RawShard, front: &str) -> (TestProxy, SocketAddr, [Port; 2]) {
    let ports = [Port::reserve(), Port::reserve()];
    let at = ports[0].address();
    let body = format!(
        "shards: {{static: [{{name: a, address: \"{}\"}}]}}\nprobes: {{tcp: off}}\nlog: {{level: info, access: all}}\n\
         front: {{{front}, trusted_proxies: [127.0.0.2]}}\n",
        shard.addr
    );
    let mut proxy = TestProxy::launch_at((Ipv6Addr::UNSPECIFIED, at.port()).into(), ports[1].address(), &body);
    proxy.ready().await;
    (proxy, at, ports)
}

async fn forwarded_for(mut wire: Wire, header: &str) -> (Wire, String) {
    let request = "GET /http-bind?room=a HTTP/1.1\r\nHost: m\r\nX-Forwarded-For: 192.0.2.1\r\n\r\n";
    let head = wire.request(format!("{header}{request}")).await.text();
    (wire, fields(&head, "x-forwarded-for").join("; "))
}

#[tokio::test]
async fn ipv4_clients_keep_their_address_in_networks_limits_and_logs() {
    let shard = RawShard::mirror().await;
    let (proxy, at, _ports) = start_dual_stack(&shard, "source_connections: 1").await;
    let mut kept = Vec::new();
    for (last, expected) in [(2, "192.0.2.1"), (3, "127.0.0.3"), (4, "127.0.0.4")] {
        let (wire, forwarded) = forwarded_for(Wire::connect_from(last, at).await, "").await;
        assert_eq!(forwarded, expected);
        kept.push(wire);
    }
    // The shard closed only the upstream connection. The client's connection is still open, so a second connection from
    // the same address exceeds the limit.
    Wire::connect_from(3, at).await.assert_closed().await;
    proxy.until_logged(&["roompin_access", "client=127.0.0.3:"]).await;
    if let Ok(tcp) = tokio::net::TcpStream::connect((Ipv6Addr::LOCALHOST, at.port())).await {
        assert_eq!(forwarded_for(Wire::new(tcp), "").await.1, "::1");
        proxy.until_logged(&["roompin_access", "client=[::1]:"]).await;
    }
    assert!(!proxy.process.log().contains("::ffff:"));
}

#[tokio::test]
async fn proxy_header_may_contain_ipv4_mapped_addresses() {
    let shard = RawShard::mirror().await;
    let (proxy, at, _ports) = start_dual_stack(&shard, "accept_proxy: \"@LISTEN@\"").await;
    let header = "PROXY TCP6 ::ffff:203.0.113.7 ::ffff:192.0.2.2 4660 80\r\n";
    assert_eq!(forwarded_for(Wire::connect_from(2, at).await, header).await.1, "203.0.113.7");
    proxy.until_logged(&["roompin_access", "client=203.0.113.7:"]).await;
    assert!(!proxy.process.log().contains("::ffff:"));
    Wire::connect_from(3, at).await.assert_closed().await;
}

#[tokio::test]
async fn replicas_connect_over_dual_stack_sockets() {
    let mut cluster = TestCluster::new(2).await;
    let ports = [Port::reserve(), Port::reserve()];
    let peers: Vec<_> = ports.iter().map(Port::address).collect();
    for port in ports {
        let (mut config, mesh) = (cluster.replica_config(peers.clone()), port.address());
        config.advertise = Some(mesh);
        let proxy = TestProxy::launch(&cluster.render_config((Ipv6Addr::UNSPECIFIED, mesh.port()).into(), &config));
        cluster.replicas.push(Replica { proxy, mesh, _port: Some(port) });
    }
    cluster.ready().await;
    let shard = cluster.proxy(0).visit("room").await;
    assert_eq!(cluster.proxy(1).visit("room").await, shard);
}
