//! Cluster membership: discovery, joining, leaving and key rotation.

use std::time::Duration;

use crate::support::{
    Port,
    cluster::{TestCluster, is_fully_meshed},
    proxy::{TestProxy, rooms},
    until,
};

#[tokio::test]
async fn listed_replicas_connect_without_warnings() {
    for count in [2, 5] {
        let cluster = TestCluster::of(1, count).await;
        let metrics = cluster.proxy(0).metrics().await;
        assert_eq!(metrics.get(r#"roompin_members{state="ready"}"#), Some(count as f64));
        assert_eq!(metrics.get("roompin_mesh_links"), Some(count as f64 - 1.0));
        assert_eq!(metrics.0.lines().filter(|line| line.starts_with("roompin_mesh_lag_seconds{")).count(), count - 1);
        // Replicas that start together cannot reach each other at first. That is normal and must not log a warning.
        for replica in &cluster.replicas {
            let log = replica.proxy.process.log();
            assert!(!log.contains(" WARN ") && !log.contains(" ERROR "), "{log}");
        }
    }
}

/// The third replica is configured with only the second as a peer, and the second with only the first.
#[tokio::test]
async fn late_replica_discovers_members_by_gossip_and_receives_their_pins() {
    let (mut cluster, mut known) = (TestCluster::new(2).await, None);
    let mut placements = Default::default();
    for n in 0..3 {
        let config = cluster.replica_config(known.into_iter().collect());
        let port = Port::reserve();
        known = Some(port.address());
        cluster.launch(port, &config);
        cluster.ready().await;
        if n == 1 {
            placements = cluster.proxy(0).visit_all(&rooms("room", 500)).await;
        }
    }
    let late = cluster.proxy(2);
    assert_eq!(late.metrics().await.get("roompin_table_entries"), Some(500.0));
    assert_eq!(late.visit_all(&rooms("room", 500)).await, placements);
    assert_eq!(late.metrics().await.sum("roompin_claim_seconds_count", ""), 0.0, "it already had every pin");
}

#[tokio::test]
async fn readiness_waits_for_pin_sync() {
    let mut cluster = TestCluster::new(1).await;
    let unreachable_peer = Port::reserve();
    let config = cluster.replica_config(vec![unreachable_peer.address()]);
    cluster.launch(Port::reserve(), &config);
    let ready = cluster.proxy(0).admin_url("/readyz");
    until("the replica is joining", async || {
        let Ok(response) = reqwest::get(&ready).await else { return false };
        assert_eq!(response.status(), 503);
        response.text().await.is_ok_and(|text| text.starts_with("joining:"))
    })
    .await;
    let early = cluster.proxy(0).get("/http-bind?room=early").await;
    assert_eq!(early.status, 503, "a replica must not place rooms before it has synchronised");
    // The replica waits for an unreachable peer only for a limited time.
    cluster.ready().await;
    assert_eq!(cluster.proxy(0).visit("early").await, "s0");
    assert_eq!(cluster.proxy(0).refused("joining").await, 1.0);
}

#[tokio::test]
async fn terminating_replica_announces_its_departure() {
    let mut cluster = TestCluster::of(2, 3).await;
    let placements = cluster.proxy(2).visit_all(&rooms("room", 50)).await;
    cluster.replicas[2].proxy.process.terminate().await;
    for n in 0..2 {
        cluster.replicas[n].until_fully_meshed(2).await;
        cluster.proxy(n).until_logged(&["draining"]).await;
    }
    assert_eq!(cluster.proxy(0).visit_all(&rooms("room", 50)).await, placements);
    cluster.proxy(1).visit_all(&rooms("new", 50)).await;
    for n in 0..2 {
        let metrics = cluster.proxy(n).metrics().await;
        let late = ["fallback", "successor"].map(|outcome| metrics.sum("roompin_claim_seconds_count", outcome));
        assert_eq!(late, [0.0; 2], "no claim is sent to the replica that left");
    }
}

/// SIGHUP reloads peers and keys without dropping a link.
#[tokio::test]
async fn key_rotation_drops_no_link() {
    let mut cluster = TestCluster::of(1, 2).await;
    let (old, new) = (cluster.key("key"), cluster.key("new key"));
    let peers = cluster.mesh_addresses();
    for (current, previous) in [(&old, &new), (&new, &old), (&new, &new)] {
        for replica in &cluster.replicas {
            let body = cluster.render_config(replica.mesh, &cluster.replica_config(peers.clone()));
            let files = if current == previous {
                format!("key_file: \"{}\"", current.display())
            } else {
                format!("key_file: \"{}\", previous_key_file: \"{}\"", current.display(), previous.display())
            };
            let body = body.replace(&format!("key_file: \"{}\"", old.display()), &files);
            assert!(replica.proxy.reload(&body).await, "{}", replica.proxy.process.log());
        }
    }
    for replica in &cluster.replicas {
        assert!(is_fully_meshed(&replica.members().await, 2), "the links stay up");
        assert!(!replica.proxy.process.log().contains("replica down"));
    }
    let mut config = cluster.replica_config(peers[..1].to_vec());
    config.key = "new key";
    cluster.launch(Port::reserve(), &config);
    cluster.ready().await;
    let mut config = cluster.replica_config(peers);
    config.key = "key";
    cluster.launch(Port::reserve(), &config);
    // The old key is no longer accepted.
    cluster.replicas[3].until_refused("cluster.key_file").await;
}

#[tokio::test]
async fn last_replica_keeps_its_calls_until_a_successor_has_the_pins() {
    let mut cluster = TestCluster::new(2).await;
    let mesh = Port::reserve();
    let config = cluster.replica_config(vec![mesh.address()]);
    let text = cluster.render_config(mesh.address(), &config).replace("drain_window: 300ms", "drain_window: 20s");
    let mut last = TestProxy::launch_binary(&config.program, &text);
    last.ready().await;
    let mut call = last.tunnel("board").await;

    last.process.signal("TERM");
    last.until_logged(&["starting graceful shutdown"]).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let placements = last.visit_all(&rooms("room", 20)).await;
    assert!(call.is_open().await);

    cluster.launch(Port::reserve(), &config);
    call.closes_with(1012).await;
    last.process.wait(Duration::from_secs(10)).await;
    assert_eq!(cluster.proxy(0).pins().await.len(), 1 + placements.len());
}
