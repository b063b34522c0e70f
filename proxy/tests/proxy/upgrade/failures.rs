//! Failed upgrades: the old process keeps serving without interruption.

use std::{net::TcpListener, process::Command, time::Duration};

use super::{
    load::Load,
    plain_endpoints,
    upgrades::{NO_HEALTH_CHECKS, UPGRADE_SOCKET, Upgrades, generation, is_proxy, run_upgrade, send_signal},
};
use crate::support::{
    TestProxy,
    dns::{DnsBehaviour, DnsServer},
    fixed,
    proxy::TEST_TIMEOUT,
    stub, until,
};

/// Builds the `run` command that a supervisor would use to start the proxy.
fn run_command(proxy: &TestProxy) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_roompin-proxy"));
    command.args(["run", "--config"]).arg(proxy.file("roompin.yaml"));
    command
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_upgrade_does_not_affect_clients() {
    let (a, b) = (stub("a").await, stub("b").await);
    let body = format!("{}{NO_HEALTH_CHECKS}{UPGRADE_SOCKET}log: {{level: info, access: off}}\n", fixed([&a, &b]));
    let proxy = TestProxy::start(&body).await;
    let mut upgrades = Upgrades::default();
    let load = Load::start(&plain_endpoints(&[proxy.front()]), 10).await;

    proxy.write("shards: nonsense\n");
    // The `upgrade` command rejects the invalid file up front. SIGUSR2 skips that check, so the new process fails
    // instead.
    assert_eq!(run_upgrade(&proxy).await.status.code(), Some(64));
    send_signal(proxy.process.id(), "USR2");
    proxy
        .until_logged(&["upgrade failed, this process continues to serve", "exited before completing the upgrade"])
        .await;

    // The new process receives all state and then fails to bind a newly configured port that is in use.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = listener.local_addr().unwrap();
    proxy.write(&format!("listen: [\"@LISTEN@\", \"{taken}\"]\n{body}"));
    let refused = run_upgrade(&proxy).await;
    assert_eq!(refused.status.code(), Some(69), "{refused:?}");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("the old process keeps serving"), "{refused:?}");

    // An upgrade cannot add `haproxy:`, because the new process would have to learn HAProxy's table while the old
    // process is still the cluster member.
    proxy.write(&format!("{body}haproxy: {{name: me, table: t, listen: \"127.0.0.1:0\", peers: [{{name: h}}]}}\n"));
    assert_eq!(run_upgrade(&proxy).await.status.code(), Some(69));
    proxy.until_logged(&["haproxy: HAProxy peering does not support an in-place upgrade"]).await;

    proxy.write(&body);
    let metrics = proxy.metrics().await;
    assert_eq!(metrics.get("roompin_upgrade_failures_total"), Some(3.0));
    assert_eq!(generation(&proxy).await, 0.0);
    upgrades.upgrade(&proxy).await;
    let _tunnels = load.finish("three failures").await;
    // An idle connection may briefly still reach the old process.
    until("the new process to be seen", async || generation(&proxy).await == 1.0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrade_fails_if_the_new_process_discovers_no_shard() {
    let a = stub("a").await;
    let dns = DnsServer::start().await;
    dns.host("web.test", 1, &["127.0.0.1"]);
    let (port, server) = (a.addr.port(), dns.address());
    let source = format!("{{host: web.test, port: {port}, shard: a, servers: [\"{server}\"]}}");
    let proxy = TestProxy::start(&format!("shards: {{dns: [{source}]}}\n{UPGRADE_SOCKET}")).await;
    assert_eq!(proxy.visit("room").await, "a");
    let mut upgrades = Upgrades::default();

    dns.set_behaviour("web.test", DnsBehaviour::ServFail);
    let refused = run_upgrade(&proxy).await;
    assert_eq!(refused.status.code(), Some(69), "{refused:?}");
    proxy.until_logged(&["the old process knows the shards and continues to serve"]).await;
    assert_eq!(proxy.visit("room").await, "a");

    dns.set_behaviour("web.test", DnsBehaviour::Normal);
    upgrades.upgrade(&proxy).await;
    assert_eq!(proxy.visit("room").await, "a");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrade_requires_a_socket_and_a_second_run_does_not_take_over() {
    let a = stub("a").await;
    let proxy = TestProxy::start(&fixed([&a])).await;
    send_signal(proxy.process.id(), "USR2");
    proxy.until_logged(&["upgrade.socket is not configured"]).await;
    assert_eq!(run_upgrade(&proxy).await.status.code(), Some(69));
    assert_eq!(proxy.visit("room").await, "a");

    let body = format!("{}{UPGRADE_SOCKET}", fixed([&a]));
    let proxy = TestProxy::start(&body).await;
    let run = run_command(&proxy).output().unwrap();
    assert_eq!(run.status.code(), Some(69), "{run:?}");
    assert_eq!(proxy.visit("room").await, "a");
    assert_eq!(generation(&proxy).await, 0.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_tunnels_survive_a_successor_crash_and_register_with_its_replacement() {
    let (a, b) = (stub("a").await, stub("b").await);
    let body = format!("{}{NO_HEALTH_CHECKS}{UPGRADE_SOCKET}snapshot: {{path: pins, interval: 1s}}\n", fixed([&a, &b]));
    let proxy = TestProxy::start(&body).await;
    let mut upgrades = Upgrades::default();
    let mut tunnel = proxy.tunnel("room").await;
    let shard = tunnel.shard_name().await;
    let successor = upgrades.upgrade(&proxy).await;
    tokio::time::sleep(Duration::from_millis(1_500)).await;
    send_signal(successor, "KILL");
    assert!(tunnel.is_open().await);
    // No supervisor replaces the crashed process, so the old process starts a replacement.
    upgrades.started(&proxy).await;
    until("the replacement is ready", async || {
        reqwest::get(proxy.admin_url("/readyz")).await.is_ok_and(|response| response.status() == 200)
    })
    .await;
    proxy.metric_reaches("roompin_upgrade_old_tunnels", 1.0).await;
    assert_eq!(proxy.visit("room").await, shard);
    assert!(tunnel.is_open().await);
    tunnel.leave().await;
    proxy
        .until_metrics("the old process has exited", |metrics| {
            metrics.get("roompin_upgrade_old_processes") == Some(0.0)
        })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn successor_stopped_by_sigterm_is_not_replaced() {
    let a = stub("a").await;
    let proxy = TestProxy::start(&format!("{}{UPGRADE_SOCKET}shutdown: {{drain_delay: 0}}\n", fixed([&a]))).await;
    let mut upgrades = Upgrades::default();
    let mut tunnel = proxy.tunnel("room").await;
    let successor = upgrades.upgrade(&proxy).await;
    send_signal(successor, "TERM");
    until("the new process has exited", async || !is_proxy(successor)).await;
    // Wait three times as long as the old process waits before it replaces a crashed successor.
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(proxy.process.log().matches("started a new process").count(), 1, "{}", proxy.process.log());
    assert!(tunnel.is_open().await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shard_that_is_down_stays_down_after_upgrade() {
    let (a, b) = (stub("a").await, stub("b").await);
    // Health checks are so slow that the new process cannot detect the failure by itself during the test.
    let probes = "probes: {http: off, tcp: {interval: 1s, timeout: 1s, rise: 1, fall: 3}}\n";
    let body = format!("{}{probes}{UPGRADE_SOCKET}upstream: {{connect_attempts: 1}}\n", fixed([&a, &b]));
    let proxy = TestProxy::start(&body).await;
    let mut upgrades = Upgrades::default();
    b.stop().await;
    proxy.until_state("b", "down").await;
    upgrades.upgrade(&proxy).await;
    assert_eq!(proxy.shard("b").await["state"], "down");
    for n in 0..20 {
        assert_eq!(proxy.visit(&format!("room{n}")).await, "a");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shard_that_goes_down_during_an_upgrade_stays_down() {
    let a = stub("a").await;
    // Both processes have only the TCP check, because the result of a check that is switched off is discarded.
    let probes = "probes: {http: off, tcp: {interval: 1s, timeout: 1s, rise: 3, fall: 1}}\n";
    let mut proxy = TestProxy::start(&format!("{}{probes}{UPGRADE_SOCKET}", fixed([&a]))).await;

    // The new process waits for DNS after it has received the old one's state. Its own health checks are too slow to
    // detect the failure.
    let dns = DnsServer::start().await;
    dns.host("web.test", 1, &["127.0.0.1"]);
    dns.set_behaviour("web.test", DnsBehaviour::ServFail);
    let source = format!("{{host: web.test, port: {}, shard: a, servers: [\"{}\"]}}", a.addr.port(), dns.address());
    let probes = "probes: {http: off, tcp: {interval: 1m, timeout: 1s, rise: 3, fall: 3}}\n";
    proxy.write(&format!("shards: {{dns: [{source}]}}\n{probes}{UPGRADE_SOCKET}"));

    let mut upgrades = Upgrades::default();
    let failure = async {
        until("the new process queries DNS", async || dns.queries() != (0, 0)).await;
        a.stop().await;
        proxy.until_state("a", "down").await;
        dns.set_behaviour("web.test", DnsBehaviour::Normal);
    };
    tokio::join!(upgrades.upgrade(&proxy), failure);

    assert!(proxy.process.wait(TEST_TIMEOUT).await.success());
    assert_eq!(proxy.shard("a").await["state"], "down");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn default_check_still_detects_a_failed_prosody_after_upgrades() {
    let a = stub("a").await;
    let b = stub("b").await;
    let proxy = TestProxy::start(&format!("{}{UPGRADE_SOCKET}probes: {{}}\n", fixed([&a, &b]))).await;
    let passed = r#"roompin_probe_results_total{probe="http",result="ok",shard="b"}"#;
    proxy.metric_reaches(passed, 2.0).await;

    b.set_prosody(false);
    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&proxy).await;
    upgrades.upgrade(&proxy).await;

    until("the HTTP check marks the shard as down", async || {
        let shard = proxy.shard("b").await;
        shard["state"] == "down" && shard["why"].as_str().unwrap().starts_with("HTTP probe")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrade_fails_if_it_would_swap_shards_with_calls() {
    let a = stub("a").await;
    let b = stub("b").await;
    let called = |first, second| crate::support::shards::named(&[(first, a.addr), (second, b.addr)]) + UPGRADE_SOCKET;
    let proxy = TestProxy::start(&called("a", "b")).await;
    let _call = proxy.tunnel("room").await;

    proxy.write(&called("b", "a"));
    assert!(!run_upgrade(&proxy).await.status.success());
    proxy.until_logged(&["has rooms, but its address now belongs to"]).await;
}
