//! The status and its advice fit the installation.

use std::{fs, path::PathBuf, process::Command};

use tempfile::TempDir;

use super::{
    run,
    shard::{OLD_APPLICATION, OPEN, RECENT_APPLICATION, SITE, Shard, Shards, TOKEN},
    until_status,
};
use crate::support::{
    Port,
    cluster::TestCluster,
    poll_until,
    proxy::TestProxy,
    shards::{fixed, named, stub},
    until,
};

/// Returns a program that runs the proxy with the variable that a pod has.
fn in_pod() -> (TempDir, PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let [source, program] = ["source", "in-pod"].map(|name| directory.path().join(name));
    let proxy = env!("CARGO_BIN_EXE_roompin-proxy");
    fs::write(&source, format!("#!/bin/sh\nKUBERNETES_SERVICE_HOST=127.0.0.1 exec {proxy} \"$@\"\n")).unwrap();

    // A file that this process has written may still be open in a concurrent fork, and then cannot be executed.
    assert!(Command::new("install").args([&source, &program]).status().unwrap().success());
    (directory, program)
}

#[tokio::test]
async fn proxy_in_a_pod_gets_advice_for_pods() {
    let (_directory, program) = in_pod();
    let (shard, closed) = (stub("a").await, Port::reserve());
    let shards = named(&[("a", shard.addr), ("b", closed.address())]);
    let mut proxy = TestProxy::launch_binary(&program, &shards);
    proxy.ready().await;

    assert!(!proxy.reload(&format!("{shards}threads: 7\n")).await);
    proxy.write(&format!("{shards}nonsense: 1\n"));
    for cure in ["Replace the pods", "Correct its ConfigMap", "the shard's web pod is running"] {
        until_status(&proxy, 1, cure).await;
    }

    let (_, status) = run(&proxy, "ctl status").await;
    assert!(!status.contains("sudo") && !status.contains("would not survive"), "{status}");
}

#[tokio::test]
async fn replaced_pod_is_not_reported_but_a_crashed_one_is() {
    let (_directory, program) = in_pod();
    let mut cluster = TestCluster::new(1).await;
    cluster.start_replicas(3, |_, config| config.program.clone_from(&program)).await;
    until_status(cluster.proxy(0), 0, "3 replicas").await;

    // The list of peers keeps the address, as an outdated DNS response would.
    cluster.replicas[2].proxy.process.terminate().await;
    let unreachable = async || cluster.proxy(0).json("/v1/members").await["unreachable"].to_string();
    poll_until("the address is tried in vain", unreachable, |list| list != "[]").await;
    let (_, status) = run(cluster.proxy(0), "ctl status").await;
    assert!(!status.contains("unreachable"), "{status}");

    cluster.replicas[1].proxy.process.kill();
    let members = async || cluster.proxy(0).json("/v1/members").await["members"].as_array().unwrap().len();
    poll_until("the crashed replica is no member", members, |members| *members == 1).await;
    let (_, status) = run(cluster.proxy(0), "ctl status").await;
    assert!(status.contains(&cluster.replicas[1].mesh.to_string()) && status.contains("Check its pod"), "{status}");
}

#[tokio::test]
async fn metric_names_the_shards_of_a_finding_until_they_are_removed() {
    let (shard, closed) = (stub("a").await, Port::reserve());
    let proxy = TestProxy::start(&named(&[("a", shard.addr), ("b", closed.address()), ("c", closed.address())])).await;

    for (kind, severity, shard) in
        [("shard_down", "warning", "b"), ("shard_down", "warning", "c"), ("not_checked", "info", "")]
    {
        let series = format!(r#"roompin_findings{{kind="{kind}",severity="{severity}",shard="{shard}"}}"#);
        proxy.metric_reaches(&series, 1.0).await;
    }

    assert!(proxy.reload(&named(&[("a", shard.addr)])).await);
    until("the series is gone", async || !proxy.metrics().await.0.contains(r#"severity="warning",shard="b""#)).await;
}

#[tokio::test]
async fn shard_that_is_taken_down_or_removed_is_not_counted_as_missing() {
    let mut cluster = TestCluster::new(2).await;
    cluster.start_replicas(2, |_, _| {}).await;
    run(cluster.proxy(0), "ctl drain s1").await;
    until_status(cluster.proxy(0), 0, "(1 of 1 shard ready, 1 out of service, 2 replicas").await;

    // The shard stays known while the other replica lists it.
    let mut config = cluster.replica_config(cluster.mesh_addresses());
    config.shards = fixed(&cluster.shards[..1]);
    assert!(cluster.proxy(0).reload(&cluster.render_config(cluster.replicas[0].mesh, &config)).await);
    until_status(cluster.proxy(0), 0, "s1: the shard is no longer listed").await;
    let (_, status) = run(cluster.proxy(0), "ctl status").await;
    assert!(status.contains("1 of 1 shard ready") && !status.contains("ctl ready"), "{status}");
}

#[tokio::test]
async fn broken_list_file_is_reported_once_with_its_effect() {
    let directory = tempfile::tempdir().unwrap();
    let [banned, denied] = ["banned", "denied"].map(|name| directory.path().join(name));
    let write = |rooms: &str, networks: &str| fs::write(&banned, rooms).and(fs::write(&denied, networks)).unwrap();
    write("spam\n", "192.0.2.0/24\n");

    let stubs = [stub("a").await];
    let files = format!("rooms: {{banned_file: {}}}\nfront: {{deny_file: {}}}\n", banned.display(), denied.display());
    let proxy = TestProxy::start(&(fixed(&stubs) + &files)).await;

    write("spam\na\u{7}b\n", "nonsense\n");
    // This makes the proxy check whether it would start.
    proxy.write(&(fixed(&stubs) + &files));
    for setting in ["rooms.banned_file", "front.deny_file"] {
        until_status(&proxy, 1, &format!("{setting} is unusable, so its earlier entries are still in force")).await;
    }
    until_status(&proxy, 1, "2 warnings").await;

    write("spam\n", "");
    until_status(&proxy, 0, "No problem found").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn site_that_only_replaces_haproxy_is_healthy() {
    let shards = Shards::start(OPEN, OPEN).await;
    let proxy = shards.proxy("", false).await;

    let end =
        "If a shard fails, its meetings move to another shard, and their pages reload.\nHealthy (2 of 2 shards ready";
    until_status(&proxy, 0, end).await;
    assert_eq!(proxy.json("/v1/status").await["findings"], serde_json::json!([]));
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn status_says_whether_each_release_is_supported() {
    let site = |build| SITE.replace("return 200 page;", &format!("return 200 app.bundle.min.js?v={build};"));
    let (recent, old) = (site(9365), site(8542));
    let (a, b) = tokio::join!(Shard::with_site("a", OPEN, &recent), Shard::with_site("b", OPEN, &old));
    a.install_application(RECENT_APPLICATION);
    b.install_application(OLD_APPLICATION);

    let shards = Shards(a, b);
    let proxy = shards.proxy("", false).await;
    for release in ["9365 (supported)", "8542 (too old to rejoin)"] {
        until_status(&proxy, 1, release).await;
    }
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn web_server_that_accepts_every_path_is_not_taken_for_jicofo() {
    let jicofo = format!("{SITE} location = /conference-request/v1 {{ return 200; }}");
    let catch_all = format!("if ($request_method = OPTIONS) {{ return 200; }} {SITE}");
    let (a, b) = tokio::join!(Shard::with_site("a", TOKEN, &jicofo), Shard::with_site("b", TOKEN, &catch_all));
    let shards = Shards(a, b);
    let proxy = shards.proxy("", false).await;

    until_status(&proxy, 0, "a      ready  ok         ok  ").await;
    until_status(&proxy, 0, "INFO      b: Jicofo and the bridges are not checked").await;
}
