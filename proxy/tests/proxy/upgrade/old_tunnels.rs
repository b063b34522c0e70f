//! Tunnels that remain in the old process after a handover keep their pins alive, follow room moves, and are closed
//! when the upgrade window ends.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::upgrades::{NO_HEALTH_CHECKS, UPGRADE_SOCKET, Upgrades};
use crate::{
    health::run,
    support::{TestProxy, fixed, proxy::TEST_TIMEOUT, stub},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_tunnels_keep_pins_alive_and_follow_room_moves() {
    let (a, b) = (stub("a").await, stub("b").await);
    let body = format!("{}{NO_HEALTH_CHECKS}{UPGRADE_SOCKET}rooms: {{ttl: 1s}}\n", fixed([&a, &b]));
    let proxy = TestProxy::start(&body).await;
    let mut upgrades = Upgrades::default();
    let (mut moved, mut stays) = (proxy.tunnel("moved").await, proxy.tunnel("stays").await);
    let (first, original_shard) = (moved.shard_name().await, stays.shard_name().await);
    upgrades.upgrade(&proxy).await;
    sleep(Duration::from_secs(3)).await;
    let room = proxy.json("/v1/rooms/stays").await;
    assert_eq!(room["shard"], original_shard.as_str(), "the tunnel keeps the pin beyond its TTL: {room}");
    let other = if first == "a" { "b" } else { "a" };
    let put = proxy.put("moved", other).await;
    assert_eq!(put.status, 200, "{put:?}");
    assert_eq!(moved.closed().await.0, Some(1012), "the old process closes the tunnel after the move");
    assert_eq!(proxy.visit("moved").await, other);
    assert!(stays.is_open().await);
    stays.leave().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drain_waits_for_the_tunnels_of_the_old_process() {
    let (a, b) = (stub("a").await, stub("b").await);
    let body = format!("{}{NO_HEALTH_CHECKS}{UPGRADE_SOCKET}rooms: {{ttl: 2s}}\n", fixed([&a, &b]));
    let proxy = TestProxy::start(&body).await;
    let mut tunnel = proxy.tunnel("room").await;
    let shard = tunnel.shard_name().await;

    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&proxy).await;

    let (code, output) = run(&proxy, &format!("ctl drain {shard} --wait=6s")).await;
    assert!(code == 1 && output.contains("still draining"), "{output}");

    tunnel.leave().await;
    let (code, output) = run(&proxy, &format!("ctl drain {shard} --wait=60s")).await;
    assert_eq!(code, 0, "{output}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn remaining_tunnels_get_a_close_frame_when_the_window_ends() {
    let a = stub("a").await;
    let body = format!(
        "{}{NO_HEALTH_CHECKS}upgrade: {{socket: upgrade.sock, window: 3s}}\nshutdown: {{drain_window: 1s}}\n",
        fixed([&a])
    );
    let mut proxy = TestProxy::start(&body).await;
    let mut upgrades = Upgrades::default();
    let mut tunnels = Vec::new();
    for n in 0..10 {
        tunnels.push(proxy.tunnel(&format!("room{n}")).await);
    }
    let requested = Instant::now();
    upgrades.upgrade(&proxy).await;
    for tunnel in &mut tunnels {
        let (code, at) = tunnel.closed().await;
        assert_eq!(code, Some(1012));
        assert!(at - requested >= Duration::from_secs(3), "closed before the window ended: {:?}", at - requested);
    }
    assert!(proxy.process.wait(TEST_TIMEOUT).await.success());
    assert_eq!(proxy.visit("room1").await, "a");
}

#[tokio::test]
async fn old_tunnels_count_against_the_memory_of_the_new_process() {
    let (proxy, _stub) = TestProxy::with_stub(&format!("{UPGRADE_SOCKET}front: {{memory: 512MiB}}\n")).await;
    let _tunnels = futures_util::future::join_all((0..100).map(|_| proxy.tunnel("room"))).await;

    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&proxy).await;
    proxy.metric_reaches(r#"roompin_budget_used_ratio{budget="memory"}"#, 0.005).await;
}
