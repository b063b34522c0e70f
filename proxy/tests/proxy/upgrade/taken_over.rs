//! The new process takes over the pin snapshot, the listening ports and work in progress, even if its configuration
//! differs.

use std::net::SocketAddr;

use futures_util::future::join_all;
use tokio::net::TcpStream;

use super::upgrades::{NO_HEALTH_CHECKS, UPGRADE_SOCKET, Upgrades};
use crate::support::{Port, TestProxy, fixed, proxy::rooms, stub, until};

/// `[::]` and `0.0.0.0` cannot be bound on the same port at the same time, so the socket must be reused.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrade_switches_a_listener_between_ipv4_and_dual_stack() {
    let a = stub("a").await;
    let (port, admin) = (Port::reserve(), Port::reserve());
    let everywhere = SocketAddr::from(([0, 0, 0, 0], port.address().port()));
    let mut proxy = TestProxy::launch_at(everywhere, admin.address(), &format!("{}{UPGRADE_SOCKET}", fixed([&a])));
    proxy.ready().await;
    let text = std::fs::read_to_string(proxy.file("roompin.yaml")).unwrap();
    let both = text.replace("0.0.0.0:", "[::]:");
    assert_ne!(both, text);
    std::fs::write(proxy.file("roompin.yaml"), both).unwrap();
    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&proxy).await;
    upgrades.upgrade(&proxy).await;
    assert_eq!(proxy.visit("room").await, "a");
    std::fs::write(proxy.file("roompin.yaml"), text).unwrap();
    upgrades.upgrade(&proxy).await;
    assert_eq!(proxy.visit("room").await, "a");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrade_opens_loopback_ports_to_the_network_and_closes_them_again() {
    let a = stub("a").await;
    let proxy = TestProxy::start(&format!("{}{UPGRADE_SOCKET}", fixed([&a]))).await;
    let loopback = std::fs::read_to_string(proxy.file("roompin.yaml")).unwrap();
    let (port, admin) = (proxy.front().port(), proxy.admin().port());
    let open = [port, admin]
        .iter()
        .fold(loopback.clone(), |text, it| text.replace(&format!("127.0.0.1:{it}"), &format!("0.0.0.0:{it}")));
    let open = open.replace("admin: {", "admin: {token_file: token, ");
    std::fs::write(proxy.file("token"), "a-token-of-sufficient-length").unwrap();
    let mut upgrades = Upgrades::default();

    for (text, is_open) in [(open, true), (loopback, false)] {
        std::fs::write(proxy.file("roompin.yaml"), text).unwrap();
        upgrades.upgrade(&proxy).await;

        for port in [port, admin] {
            until("the address has changed", async || TcpStream::connect(("127.0.0.2", port)).await.is_ok() == is_open)
                .await;
        }
        assert_eq!(proxy.visit("room").await, "a");
    }
}

/// The process that is serving writes the snapshot file. If the new process did not write it immediately, a standalone
/// replica that dies before the next periodic write would restart with outdated pins.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_process_writes_a_snapshot_immediately() {
    let a = stub("a").await;
    let every_hour = "snapshot: {path: pins, interval: 1h}\n";
    let proxy = TestProxy::start(&format!("{}{NO_HEALTH_CHECKS}{UPGRADE_SOCKET}{every_hour}", fixed([&a]))).await;
    let mut upgrades = Upgrades::default();
    proxy.visit("standup").await;
    assert!(!proxy.file("pins").exists());
    upgrades.upgrade(&proxy).await;
    until("a snapshot", async || proxy.file("pins").exists()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn evacuation_continues_after_an_upgrade_and_its_moves_are_recorded() {
    let (a, b) = (stub("a").await, stub("b").await);
    let proxy = TestProxy::start(&format!("{}{NO_HEALTH_CHECKS}{UPGRADE_SOCKET}", fixed([&a, &b]))).await;
    proxy.admin_request("POST", "/v1/shards/b/drain").await;

    let names = rooms("room", 6);
    let _calls = join_all(names.iter().map(|room| proxy.tunnel(room))).await;
    proxy.admin_request("POST", "/v1/shards/b/ready").await;
    assert_eq!(proxy.admin_request("POST", "/v1/shards/a/evacuate?rate=1").await.status, 200);

    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&proxy).await;
    until("the rooms are unpinned", async || proxy.pins().await.is_empty()).await;

    assert!(proxy.visit_all(&names).await.values().all(|shard| shard == "b"));
    let metrics = proxy.metrics().await;
    let counts = ["moved", "moved_away", "made"].map(|name| metrics.sum(&format!("roompin_pins_{name}_total"), ""));
    assert_eq!(counts, [6.0, 6.0, 0.0]);

    let events = async || proxy.admin_request("GET", "/v1/events").await.body;
    until("an event", async || events().await.contains("moved from a to b (evacuated from a draining shard)")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rooms_of_a_dead_shard_move_at_once_if_the_upgrade_removes_it() {
    let (a, b) = (stub("a").await, stub("b").await);
    let settings = format!("probes: {{http: off, tcp: {{interval: 100ms}}, grace: 0s}}\n{UPGRADE_SOCKET}");
    let proxy = TestProxy::start(&format!("{}{settings}", fixed([&a, &b]))).await;

    proxy.put("standup", "a").await;
    drop(a);
    proxy.until_state("a", "down").await;

    proxy.write(&format!("{}{settings}", fixed([&b])));
    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&proxy).await;
    assert_eq!(proxy.visit("standup").await, "b");
}
