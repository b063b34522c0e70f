//! The proxy refuses a telephone call to a shard without the module, if the room may have just moved there.

use std::{fs, time::Duration};

use proxy_base::clock::Clock;
use tokio::time::sleep;

use crate::{
    support::{Port, TestProxy, cluster::TestCluster, proxy, stub, until, write_pins},
    upgrade::upgrades::{UPGRADE_SOCKET, Upgrades},
};

pub(crate) const SNAPSHOT: &str = "snapshot: {path: pins, interval: 1s}\n";
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);
const CALL: &str = "room=standup&roompin=gateway";

/// Creates a BOSH session, and returns the status and the body of the response.
async fn create_session(proxy: &TestProxy, query: &str) -> (u16, String) {
    let request = proxy::client().post(format!("{}/http-bind?{query}", proxy.base())).body("<body rid='1'/>");
    let response = request.send().await.unwrap();

    (response.status().as_u16(), response.text().await.unwrap())
}

async fn refuses_calls(proxy: &TestProxy) -> bool {
    let (status, body) = create_session(proxy, CALL).await;

    assert_eq!(status, 200, "{body}");
    body.contains("sid='refused'")
}

/// Restarts the proxy as if it had run for a long time, and had just stopped cleanly.
async fn restart_with_complete_pins(proxy: &mut TestProxy) {
    proxy.process.kill();
    write_pins(&proxy.file("pins"), 0, &[]);
    fs::write(proxy.file("pins.complete"), Clock::system().now().0.to_string()).unwrap();

    proxy.restart().await;
}

async fn restart_cleanly(proxy: &mut TestProxy) {
    proxy.process.signal("TERM");
    proxy.process.wait(EXIT_TIMEOUT).await;
    proxy.restart().await;
}

/// Gives the first replica a complete pin table, without waiting five minutes. Only a proxy without a cluster trusts a
/// snapshot, so the replica starts as one, and joins the cluster in an in-place upgrade.
pub(crate) async fn complete_pins(cluster: &mut TestCluster) -> Upgrades {
    let proxy = &mut cluster.replicas[0].proxy;
    let file = proxy.file("roompin.yaml");
    let clustered = fs::read_to_string(&file).unwrap();
    let standalone: Vec<_> = clustered.lines().filter(|line| !line.starts_with("cluster:")).collect();

    fs::write(&file, standalone.join("\n")).unwrap();
    restart_with_complete_pins(proxy).await;

    let mut upgrades = Upgrades::default();
    fs::write(&file, clustered).unwrap();
    upgrades.upgrade(proxy).await;
    proxy.process.wait(EXIT_TIMEOUT).await;

    cluster.wait_for_full_mesh().await;
    upgrades
}

#[tokio::test]
async fn clean_restart_and_upgrade_neither_end_nor_start_the_refusal() {
    for is_refusing in [true, false] {
        let settings = format!("{SNAPSHOT}{UPGRADE_SOCKET}shutdown: {{drain_delay: 100ms, drain_window: 300ms}}\n");
        let (mut proxy, _shard) = TestProxy::with_stub(&settings).await;
        if !is_refusing {
            restart_with_complete_pins(&mut proxy).await;
        }
        assert_eq!(refuses_calls(&proxy).await, is_refusing);

        restart_cleanly(&mut proxy).await;
        assert_eq!(refuses_calls(&proxy).await, is_refusing, "after a restart");

        let mut upgrades = Upgrades::default();
        upgrades.upgrade(&proxy).await;
        proxy.process.wait(EXIT_TIMEOUT).await;
        assert_eq!(refuses_calls(&proxy).await, is_refusing, "after an upgrade");
    }
}

/// The last snapshot may lack a room.
#[tokio::test]
async fn calls_are_refused_after_a_crash() {
    let (mut proxy, _shard) = TestProxy::with_stub(SNAPSHOT).await;
    restart_with_complete_pins(&mut proxy).await;
    proxy.until_saved().await;

    proxy.restart().await;
    assert!(refuses_calls(&proxy).await);
}

#[tokio::test]
async fn replica_accepts_calls_only_after_it_has_joined_one_with_complete_pins() {
    let mut cluster = TestCluster::new(1).await;
    cluster.start_replicas(2, |_, config| config.shards += &format!("{SNAPSHOT}{UPGRADE_SOCKET}")).await;
    assert!(refuses_calls(cluster.proxy(0)).await && refuses_calls(cluster.proxy(1)).await);

    let successor = complete_pins(&mut cluster).await;
    restart_cleanly(&mut cluster.replicas[1].proxy).await;
    until("the other replica accepts calls", async || !refuses_calls(cluster.proxy(1)).await).await;

    // Its own snapshot lacks the rooms that other replicas may open while it is stopped.
    drop(successor);
    restart_cleanly(&mut cluster.replicas[1].proxy).await;
    assert!(refuses_calls(cluster.proxy(1)).await);
}

#[tokio::test]
async fn replica_that_was_frozen_refuses_calls_until_a_live_peer_has_updated_it() {
    let run = async |peer_survives: bool| {
        let mut cluster = TestCluster::new(1).await;
        cluster.start_replicas(2, |_, config| config.shards += &format!("{SNAPSHOT}{UPGRADE_SOCKET}")).await;
        let successor = complete_pins(&mut cluster).await;
        let replica = cluster.proxy(1);
        until("the replica accepts calls", async || !refuses_calls(replica).await).await;

        replica.process.signal("STOP");
        let _peer = peer_survives.then_some(successor);
        sleep(Duration::from_secs(6)).await;
        replica.process.signal("CONT");
        assert!(refuses_calls(replica).await);

        if peer_survives {
            until("the replica accepts calls again", async || !refuses_calls(replica).await).await;
        } else {
            sleep(Duration::from_secs(6)).await;
            assert!(refuses_calls(replica).await);
        }
    };

    tokio::join!(run(true), run(false));
}

#[tokio::test]
async fn retry_does_not_take_a_call_to_the_new_shard_of_its_room() {
    for (query, expected) in [("room=standup", 200), (CALL, 503)] {
        let closed = Port::reserve();
        let other = stub("b").await;
        let settings = format!("{SNAPSHOT}upstream: {{connect_timeout: 10s, connect_attempts: 20}}\n");
        let mut proxy = TestProxy::for_shards(&[("a", closed.address()), ("b", other.addr)], &settings).await;
        restart_with_complete_pins(&mut proxy).await;
        assert_eq!(proxy.put("standup", "a").await.status, 200);

        let move_room = async {
            proxy
                .until_metrics("a failed attempt", |all| all.sum("roompin_requests_total", "connect_failed") > 0.0)
                .await;
            assert_eq!(proxy.put("standup", "b").await.status, 200);
        };
        let ((status, _), ()) = tokio::join!(create_session(&proxy, query), move_room);

        assert_eq!(status, expected, "{query}");
    }
}
