//! Replicas that are cut off, or that disagree.

use std::{fs, process::Command, time::Duration};

use super::{run, until_status};
use crate::support::{
    Port,
    cluster::{ReplicaConfig, TestCluster, is_fully_meshed},
    dns::{DnsBehaviour, DnsServer},
    poll_until,
    proxy::{TestProxy, rooms},
    require,
    shards::{fixed, named},
};
use crate::upgrade::upgrades::{UPGRADE_SOCKET, Upgrades};

async fn until_readiness(proxy: &TestProxy, text: &str) {
    poll_until(text, async || proxy.admin_request("GET", "/readyz").await.body, |body| body.starts_with(text)).await;
}

#[tokio::test]
async fn replica_that_reaches_no_shard_is_unready_only_while_another_can_serve() {
    let mut cluster = TestCluster::of(1, 2).await;
    let blocked = Port::reserve();
    let mut config = cluster.replica_config(cluster.mesh_addresses());
    config.shards = named(&[("s0", blocked.address())]);
    assert!(cluster.proxy(1).reload(&cluster.render_config(cluster.replicas[1].mesh, &config)).await);

    until_readiness(cluster.proxy(1), "isolated").await;
    until_status(cluster.proxy(1), 2, "s0: other replicas reach the shard, but this one does not").await;
    until_readiness(cluster.proxy(0), "ready").await;

    cluster.replicas[0].proxy.process.kill();
    until_readiness(cluster.proxy(1), "ready").await;
}

#[tokio::test]
async fn owner_without_a_usable_shard_leaves_new_rooms_to_the_others() {
    let mut cluster = TestCluster::new(1).await;
    let unverifiable = "jitsi: {domain: meet.test, login: jwt}\n";
    cluster.start_replicas(2, |replica, config| config.more = ["", unverifiable][replica]).await;

    until_status(cluster.proxy(1), 2, "its login cannot be verified").await;
    assert_eq!(cluster.proxy(0).visit_all(&rooms("new", 40)).await.len(), 40);
}

#[tokio::test]
async fn peer_that_was_never_reachable_is_shown_and_makes_a_change_incomplete() {
    let mut cluster = TestCluster::new(2).await;
    let blocked = Port::reserve();
    cluster.start_replicas(1, |_, config| config.peers.push(blocked.address())).await;

    let proxy = cluster.proxy(0);
    until_status(proxy, 0, &format!("PENDING   {}: the replica is unreachable", blocked.address())).await;
    assert_eq!(run(proxy, "ctl status --wait 1").await.0, 1);
    assert!(run(proxy, "ctl members").await.1.contains("unreachable"));
    assert!(run(proxy, "ctl drain s0").await.1.contains("the change is incomplete"));
}

#[tokio::test]
async fn status_shows_another_replicas_problem_while_that_one_responds() {
    let cluster = TestCluster::of(1, 2).await;
    assert!(!cluster.proxy(1).reload("nonsense: 1\n").await);

    let source = format!("({}).\n          See ", cluster.replicas[1].mesh);
    until_status(cluster.proxy(0), 1, &source).await;
    until_status(cluster.proxy(0), 1, "reference/findings.md#reload").await;
    until_status(cluster.proxy(0), 1, &format!("Status page: {}", cluster.proxy(0).admin_url("/"))).await;
    assert!(!cluster.proxy(0).metrics().await.0.contains("kind=\"reload\""), "the metric has only own findings");

    cluster.proxy(1).process.signal("STOP");
    until_status(cluster.proxy(0), 0, "the replica is unreachable").await;
}

#[tokio::test]
async fn every_replica_reports_a_disagreement() {
    let mut cluster = TestCluster::new(2).await;
    let incomplete = fixed(&cluster.shards[..1]) + "rooms: {parameter: meeting}\n";
    cluster
        .start_replicas(2, |replica, config| {
            if replica == 1 {
                config.shards.clone_from(&incomplete);
            }
        })
        .await;

    for replica in 0..2 {
        let cause = ["that replica does not list s1, so", "that replica lists s1, but this one does not"][replica];
        until_status(cluster.proxy(replica), 0, cause).await;
        until_status(cluster.proxy(replica), 0, "rooms.parameter is").await;
    }
}

#[tokio::test]
#[ignore = "needs faketime: make test-all"]
async fn replica_whose_clock_is_hours_off_joins_when_it_is_set() {
    for offset in ["-2h", "+2h"] {
        let mut cluster = with_wrong_clock(offset).await;
        fs::write(cluster.proxy(0).file("offset"), "+0\n").unwrap();
        cluster.ready().await;
    }
}

#[tokio::test]
#[ignore = "needs faketime: make test-all"]
async fn replica_whose_clock_is_hours_ahead_serves_only_alone() {
    let mut cluster = with_wrong_clock("+2h").await;
    tokio::time::sleep(Duration::from_secs(6)).await;
    until_readiness(cluster.proxy(1), "joining: its clock differs").await;

    cluster.replicas[0].proxy.process.kill();
    until_readiness(cluster.proxy(1), "ready").await;
}

/// Starts a replica, and a second one whose clock has the offset in the first one's file `offset`.
async fn with_wrong_clock(offset: &str) -> TestCluster {
    let mut cluster = TestCluster::of(1, 1).await;
    let file = cluster.proxy(0).file("offset");
    fs::write(&file, format!("{offset}\n")).unwrap();
    let mut config = cluster.replica_config(cluster.mesh_addresses());

    // `faketime` would run the proxy as a child, which outlives the test.
    let library = format!("$({} -m -f +0 printenv LD_PRELOAD)", require("faketime", "faketime").display());
    let variables = format!(
        "LD_PRELOAD={library} FAKETIME_TIMESTAMP_FILE={} FAKETIME_CACHE_DURATION=1 DONT_FAKE_MONOTONIC=1",
        file.display()
    );
    let script = format!("#!/bin/sh\n{variables} exec {} \"$@\"\n", config.program.display());
    config.program = cluster.proxy(0).file("ahead");
    let source = cluster.proxy(0).file("source");
    fs::write(&source, script).unwrap();
    // A file that this process has written may still be open in a concurrent fork, and then cannot be executed.
    assert!(Command::new("install").args([&source, &config.program]).status().unwrap().success());
    cluster.launch(Port::reserve(), &config);

    until_status(cluster.proxy(0), 0, "its clock differs").await;
    until_readiness(cluster.proxy(1), "joining: its clock differs from the other replicas' by about 120 min").await;
    cluster
}

#[tokio::test]
async fn stalled_rollout_is_a_warning() {
    let mut cluster = TestCluster::new(1).await;
    let ports = [Port::reserve(), Port::reserve()];
    let mut config = cluster.replica_config(ports.iter().map(Port::address).collect());
    let [old, new] = ports;
    cluster.launch(old, &config);
    cluster.ready().await;

    config.more = "rooms: {tenant_in_key: false}\n";
    cluster.launch(new, &config);
    for replica in 0..2 {
        until_status(cluster.proxy(replica), 1, "the replica shares no pins with this one").await;
    }
    assert_eq!(cluster.proxy(0).get("/roompin:health").await.status, 200);
}

#[tokio::test]
async fn replica_that_finds_no_shard_is_a_warning_while_another_serves() {
    let mut cluster = TestCluster::of(1, 1).await;
    cluster.proxy(0).visit("board").await;
    let dns = DnsServer::start().await;
    let mut config = cluster.replica_config(cluster.mesh_addresses());
    config.shards = format!("shards: {{dns: [{{srv: _http._tcp.none.test, servers: [\"{}\"]}}]}}\n", dns.address());
    cluster.launch(Port::reserve(), &config);
    cluster.proxy(1).until_logged(&["serving"]).await;

    until_status(cluster.proxy(0), 1, "this replica has found no shard").await;
    assert_eq!(cluster.proxy(0).get("/roompin:health").await.status, 200);
    let status = run(cluster.proxy(0), "ctl status").await.1;
    assert!(!status.contains("replicas_differ"), "this pending finding would become critical: {status}");

    until_status(cluster.proxy(1), 1, "Another replica lists the shard").await;
    assert!(!run(cluster.proxy(1), "ctl status").await.1.contains("ctl down"), "that would stop a working shard");

    cluster.replicas[0].proxy.process.kill();
    until_status(cluster.proxy(1), 2, "no shard accepts new rooms").await;
}

#[tokio::test]
async fn shard_that_a_rolling_update_adds_gets_no_rooms_while_an_old_replica_lacks_it() {
    let mut cluster = TestCluster::new(2).await;
    let first = fixed(&cluster.shards[..1]);
    cluster.start_replicas(1, |_, config| config.shards.clone_from(&first)).await;
    let config = cluster.replica_config(cluster.mesh_addresses());
    cluster.launch(Port::reserve(), &config);
    cluster.ready().await;

    let placements = cluster.proxy(1).visit_all(&rooms("early", 40)).await;
    assert!(placements.values().all(|shard| shard == "s0"), "{placements:?}");

    cluster.replicas[0].proxy.process.terminate().await;
    cluster.proxy(1).until_state("s1", "ready").await;
}

#[tokio::test]
async fn replica_that_would_rename_a_shard_with_rooms_stays_unready_until_that_shard_is_down() {
    let mut cluster = TestCluster::of(2, 1).await;
    cluster.proxy(0).put("board", "s0").await;

    let mut config = cluster.replica_config(cluster.mesh_addresses());
    config.shards = named(&[("renamed", cluster.shards[0].addr), ("also-renamed", cluster.shards[1].addr)]);
    cluster.launch(Port::reserve(), &config);
    cluster.proxy(1).until_logged(&["cannot become ready"]).await;
    until_readiness(cluster.proxy(1), "joining: it would rename the shard s0 to renamed").await;

    assert_eq!(cluster.proxy(0).admin_request("POST", "/v1/shards/s0/down").await.status, 200);
    until_readiness(cluster.proxy(1), "ready").await;
}

#[tokio::test]
async fn replica_whose_peers_do_not_resolve_waits_and_then_has_all_pins() {
    let check = async |behaviour, problem| {
        let cluster = TestCluster::of(2, 1).await;
        let placements = cluster.proxy(0).visit_all(&rooms("room", 60)).await;

        let dns = DnsServer::start().await;
        dns.set_behaviour("mesh.test", behaviour);
        let mesh = Port::reserve();
        let late = launch_with_named_peer(&cluster, &mesh, &dns);

        let reason = format!("mesh.test in cluster.peers {problem}");
        late.until_logged(&[&reason]).await;
        let mut upgrades = Upgrades::default();
        upgrades.upgrade(&late).await;
        until_status(&late, 2, &reason).await;
        until_readiness(&late, &format!("joining: {reason}")).await;

        dns.host("mesh.test", 0, &[&cluster.replicas[0].mesh.ip().to_string()]);
        dns.set_behaviour("mesh.test", DnsBehaviour::Normal);
        until_readiness(&late, "ready").await;
        assert_eq!(late.pins().await.len(), placements.len());
    };
    tokio::join!(check(DnsBehaviour::Normal, "has no address"), check(DnsBehaviour::ServFail, "cannot be looked up"));
}

#[tokio::test]
async fn upgraded_replica_finds_its_peers_without_dns() {
    let cluster = TestCluster::of(1, 1).await;
    let dns = DnsServer::start().await;
    dns.host("mesh.test", 0, &[&cluster.replicas[0].mesh.ip().to_string()]);
    let mesh = Port::reserve();
    let mut second = launch_with_named_peer(&cluster, &mesh, &dns);
    second.ready().await;

    dns.remove("mesh.test");
    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&second).await;
    let members = async || second.json("/v1/members").await["members"].as_array().unwrap().clone();
    poll_until("the new process has a link", members, |members| is_fully_meshed(members, 2)).await;
}

/// Starts a replica that knows the first one as `mesh.test`, and that the first one does not know.
fn launch_with_named_peer(cluster: &TestCluster, mesh: &Port, dns: &DnsServer) -> TestProxy {
    let port = cluster.replicas[0].mesh.port();
    let peers = format!("peers: [\"mesh.test:{port}\"], servers: [\"{}\"]", dns.address());
    let config = ReplicaConfig { more: UPGRADE_SOCKET, ..cluster.replica_config(Vec::new()) };

    let text = cluster.render_config(mesh.address(), &config).replace("peers: []", &peers);
    TestProxy::launch_binary(&config.program, &text)
}

#[tokio::test]
async fn replicas_with_many_long_shard_names_share_a_drain() {
    let mut cluster = TestCluster::new(1).await;
    let names: Vec<_> = (0..300).map(|n| format!("{:x>250}{n:03}", "")).collect();
    let shards = named(&names.iter().map(|name| (name.as_str(), cluster.shards[0].addr)).collect::<Vec<_>>());
    cluster.start_replicas(2, |_, config| config.shards.clone_from(&shards)).await;

    let drain = format!("/v1/shards/{}/drain", names[299]);
    assert_eq!(cluster.proxy(0).admin_request("POST", &drain).await.status, 200);
    let state = async || cluster.proxy(1).json("/v1/shards").await["shards"][299]["state"].clone();
    poll_until("the drain arrives", state, |state| state == "draining").await;

    for replica in &cluster.replicas {
        assert!(!replica.proxy.process.log().contains("too long"));
    }
}
