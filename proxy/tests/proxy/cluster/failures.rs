//! Scenarios from the failure table in `router-core/src/cluster/README.md` that no other test file covers.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::support::{
    clients::{Placements, race_first_requests},
    cluster::TestCluster,
    proxy::rooms,
    wire::{get, post, upgrade},
};

/// A stopped process keeps its connections open but sends nothing.
#[tokio::test]
async fn hung_replica_moves_no_room_and_rejoins() {
    let cluster = TestCluster::of(3, 3).await;
    let known = rooms("known", 60);
    let placements = cluster.proxy(0).visit_all(&known).await;
    let mut tunnel = cluster.proxy(2).tunnel("known0").await;
    assert_eq!(tunnel.shard_name().await, placements["known0"]);

    cluster.proxy(2).process.signal("STOP");
    let (hung, found) = (Instant::now(), Placements::default());
    // Create rooms from the moment the replica hangs until well after it is declared down.
    let detected = async {
        for n in [0, 1] {
            cluster.replicas[n].until_fully_meshed(2).await;
        }
        hung.elapsed()
    };
    let fronts = cluster.fronts();
    let (detected, ()) = tokio::join!(detected, race_first_requests(&fronts[..2], "new", 300, 4, &found));
    println!("the hung replica was declared down after {detected:?}");
    assert_eq!(found.split(), []);
    for n in [0, 1] {
        assert_eq!(cluster.proxy(n).visit_all(&known).await, placements);
    }
    sleep(Duration::from_secs(4).saturating_sub(hung.elapsed())).await;
    cluster.proxy(2).process.signal("CONT");
    cluster.wait_for_full_mesh().await;
    // The replica knows the 300 rooms that were created while it was stopped.
    assert_eq!(cluster.proxy(2).visit_all(&known).await, placements);
    for (room, shard) in cluster.proxy(2).visit_all(&rooms("new", 300)).await {
        found.record(&room, &shard);
    }
    assert_eq!(found.split(), []);
    assert!(tunnel.is_open().await, "the hung replica's tunnels stay open");
    // After resuming, the replica may process claims that it received before it stopped. That causes a conflict, in
    // which the older placement made by the other replicas wins.
    assert_eq!(cluster.sum("roompin_pins_moved_total", "").await, 0.0);
}

#[tokio::test]
async fn pins_survive_killing_all_replicas_at_once() {
    let mut cluster = TestCluster::with_more(3, 3, "", "snapshot: {path: pins, interval: 1s}\n").await;
    let names = rooms("room", 200);
    let placements = cluster.proxy(0).visit_all(&names).await;
    for replica in &cluster.replicas {
        replica.proxy.until_saved().await;
    }
    for replica in &mut cluster.replicas {
        replica.proxy.process.kill();
    }
    for replica in &mut cluster.replicas {
        replica.proxy.process.restart();
    }
    cluster.ready().await;
    for n in 0..3 {
        assert_eq!(cluster.proxy(n).visit_all(&names).await, placements, "through {n}");
    }
    assert_eq!(cluster.sum("roompin_pins_made_total", "").await, 0.0);
    cluster.assert_no_conflicts_or_moves().await;
}

#[tokio::test]
async fn full_table_refuses_new_rooms_on_every_replica_and_moves_none() {
    let cluster = TestCluster::with_more(3, 2, "", "rooms: {max_pins: 40}\n").await;
    let names = rooms("room", 40);
    // Only requests that start a session can fill the last tenth of the table.
    for name in &names {
        assert_eq!(cluster.proxy(0).send_raw(post(&format!("/http-bind?room={name}"), "<body/>")).await.status, 200);
    }
    let placements = cluster.proxy(0).visit_all(&names).await;
    for n in 0..2 {
        let proxy = cluster.proxy(n);
        proxy.until_metrics("a full table", |metrics| metrics.get("roompin_table_entries") == Some(40.0)).await;
        for request in [get("/http-bind?room=new"), upgrade("new", "")] {
            let response = proxy.send_raw(request).await;
            assert_eq!((response.status, response.header("retry-after")), (503, Some("2")), "through {n}");
        }
        // These requests do not need a pin.
        for target in ["/AnyPage", "/static/x.js"] {
            assert_eq!(proxy.get(target).await.status, 200);
        }
        assert_eq!(proxy.visit_all(&names).await, placements, "through {n}");
        assert_eq!(proxy.metrics().await.get("roompin_table_entries"), Some(40.0));
        assert_eq!(proxy.refused("table_full").await, 2.0);
    }
    assert_eq!(cluster.sum("roompin_pins_moved_total", "").await, 0.0);
}
