//! Replicas discover each other and form exactly one link per pair.

use std::time::Duration;

use proxy_config::Peer;
use proxy_routing::replicas::mesh::{LinkOutcome, Mesh, MeshConfig, Side};

use super::replica::{Replica, config, eventually, ping};
use crate::support::{Port, dns::DnsServer, relay::Relay};

#[tokio::test]
async fn replicas_are_discovered_through_a_dns_name() {
    let server = DnsServer::start().await;
    // Use the same port on several loopback addresses, like pods behind a headless Service.
    let reserved = Port::reserve();
    let port = reserved.address().port();
    let name = |mut config: MeshConfig, ip: [u8; 4]| {
        config.listen = (ip, port).into();
        config.peers = vec![Peer::Name { host: "mesh.test".into(), port }];
        config.servers = vec![server.address()];
        config.limits.refresh = Duration::from_millis(50);
        config.limits.refresh_alone = Duration::from_millis(20);
        config
    };
    let mut a = Replica::start(1, name(config(), [127, 0, 0, 1])).await;
    eventually("the name is missing", || a.handle.lookup_problem().is_some()).await;
    server.host("mesh.test", 1, &["127.0.0.1", "127.0.0.2"]);
    let mut b = Replica::start(2, name(config(), [127, 0, 0, 2])).await;
    a.linked(&[2]).await;
    b.linked(&[1]).await;
    server.host("mesh.test", 1, &["127.0.0.1", "127.0.0.2", "127.0.0.3"]);
    let mut c = Replica::start(3, name(config(), [127, 0, 0, 3])).await;
    for replica in [&mut a, &mut b] {
        replica.until(|replica| replica.found.len() == 2 && replica.links.len() == 2).await;
    }
    c.linked(&[1, 2]).await;
    // Removing the DNS records does not close existing links.
    server.remove("mesh.test");
    eventually("the name is missing again", || a.handle.lookup_problem().is_some()).await;
    ping(&mut a, &mut c).await;
    assert_eq!((a.up_events, b.up_events, c.up_events), (2, 2, 2));
}

#[tokio::test]
async fn two_addresses_of_one_replica_share_one_link() {
    let mut a = Replica::start(1, config()).await;
    let relay = Relay::start(a.address).await;
    let peers = vec![Peer::Address(relay.address), a.peer()];
    let mut b = Replica::start(2, MeshConfig { peers, ..config() }).await;
    a.linked(&[2]).await;
    b.linked(&[1]).await;
    let dialled = b.counters();
    eventually("the second address is tried", || {
        let tried: u64 = LinkOutcome::ALL.iter().map(|outcome| dialled.handshakes(Side::Dialled, *outcome)).sum();
        tried >= 2 || b.handle.links()[0].node.address == a.address
    })
    .await;
    ping(&mut a, &mut b).await;
    assert_eq!((a.up_events, b.up_events), (1, 1));
}

#[tokio::test]
async fn replica_does_not_link_to_itself() {
    let mesh = Mesh::bind(config()).await.unwrap();
    let relay = Relay::start(mesh.address()).await;
    let mut a = Replica::serve(1, mesh, 64).await;
    // A replica never dials its own address. If it reaches itself through another address, it detects the
    // self-connection and does not dial that address again.
    a.handle.set_peers(vec![a.peer(), Peer::Address(relay.address)], vec![]);
    let counters = a.counters();
    eventually("the self-connection is detected", || counters.handshakes(Side::Dialled, LinkOutcome::Itself) == 1)
        .await;
    a.handle.dial(relay.address);
    let mut b = Replica::start(2, MeshConfig { peers: vec![a.peer()], ..config() }).await;
    a.linked(&[2]).await;
    b.linked(&[1]).await;
    ping(&mut a, &mut b).await;
    assert_eq!(counters.handshakes(Side::Dialled, LinkOutcome::Itself), 1, "the address is not dialled again");
}
