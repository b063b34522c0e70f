//! Events that a starting replica receives: which peers were discovered, and which peers refuse it.

use std::{net::Ipv4Addr, time::Duration};

use proxy_config::Peer;
use proxy_routing::replicas::mesh::{Keys, Limits, LinkOutcome, MeshConfig, MeshEvent, Side};
use tokio::{net::TcpListener, time::timeout};

use super::replica::{Replica, TEST_TIMEOUT, config, eventually, key};
use crate::support::dns::{DnsBehaviour, DnsServer};

#[tokio::test]
async fn dns_failure_is_not_reported_as_an_empty_peer_list() {
    let server = DnsServer::start().await;
    server.set_behaviour("mesh.test", DnsBehaviour::ServFail);
    let b = Replica::start(2, config()).await;
    let peer = Peer::Name { host: "mesh.test".into(), port: b.address.port() };
    let limits = Limits { refresh_alone: Duration::from_millis(20), ..config().limits };
    let a = MeshConfig { peers: vec![peer], servers: vec![server.address()], limits, ..config() };
    let mut a = Replica::start(1, a).await;
    eventually("the DNS query is retried", || {
        let (udp, tcp) = server.queries();
        udp + tcp >= 20
    })
    .await;
    assert!(a.events.is_empty(), "{:?}", a.events.try_recv());
    server.host("mesh.test", 1, &["127.0.0.1"]);
    server.set_behaviour("mesh.test", DnsBehaviour::Normal);
    assert_eq!(a.event().await, MeshEvent::Found(vec![b.address]));
    a.linked(&[2]).await;
}

/// If it did not learn why it was refused, a new replica with the wrong key would conclude that it is the only replica.
#[tokio::test]
async fn refused_replica_learns_the_reason() {
    let a = Replica::start(1, config()).await;
    let other = |id, config| Replica::start(id, MeshConfig { peers: vec![a.peer()], ..config });
    let wrong = other(2, MeshConfig { keys: Keys { current: key(9), previous: Some(key(8)) }, ..config() }).await;
    let names = other(3, MeshConfig { room_key: 7, ..config() }).await;
    let later = other(4, MeshConfig { versions: 3..=4, ..config() }).await;
    let refused = [(&wrong, LinkOutcome::WrongKey), (&names, LinkOutcome::RoomKey), (&later, LinkOutcome::Version)];
    for (replica, reason) in refused {
        eventually(reason.as_str(), || replica.handle.refusal() == Some((a.address, reason))).await;
        assert!(reason.refusal().is_some());
    }
    assert_eq!(a.handle.refusal(), None, "a replica without configured peers sees no refusal");
    for replica in [&names, &later] {
        assert_eq!(replica.handle.links(), []);
    }
    // A link uses the newest version that both sides support. A refused replica is accepted once it has the right key.
    let both = other(5, MeshConfig { versions: 1..=2, ..config() }).await;
    eventually("linked", || both.handle.links().first().is_some_and(|link| link.version == 1)).await;
    wrong.handle.set_keys(config().keys);
    eventually("accepted with the right key", || wrong.handle.links().len() == 1 && wrong.handle.refusal().is_none())
        .await;
}

/// A sidecar proxy may accept and close connections for a replica that no longer exists. That must not count as a
/// refusal.
#[tokio::test]
async fn immediate_close_is_not_a_refusal() {
    let sidecar = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let peer = Peer::Address(sidecar.local_addr().unwrap());
    let a = Replica::start(1, MeshConfig { peers: vec![peer], ..config() }).await;
    for _ in 0..5 {
        drop(timeout(TEST_TIMEOUT, sidecar.accept()).await.unwrap().unwrap());
        assert_eq!(a.handle.refusal(), None);
    }
    assert_eq!(a.counters().handshakes(Side::Dialled, LinkOutcome::WrongKey), 0);
}
