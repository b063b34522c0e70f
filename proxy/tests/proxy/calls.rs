//! The proxy refuses a telephone call to a shard without the module, if the room may have just moved there.

use std::time::Duration;

use crate::{
    support::{Port, TestProxy, cluster::TestCluster, proxy, stub, until, write_pins},
    upgrade::upgrades::{UPGRADE_SOCKET, Upgrades},
};

pub(crate) const SNAPSHOT: &str = "snapshot: {path: pins, interval: 1s}\n";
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

/// Restarts the proxy with the snapshot of a process that has run for a long time.
pub(crate) async fn restart_with_complete_pins(proxy: &mut TestProxy) {
    proxy.process.kill();
    write_pins(&proxy.file("pins"), 0, &[]);
    let _ = std::fs::remove_file(proxy.file("pins.incomplete"));

    proxy.restart().await;
}

#[tokio::test]
async fn restart_and_upgrade_neither_end_nor_start_the_refusal() {
    for is_refusing in [true, false] {
        let (mut proxy, _shard) = TestProxy::with_stub(&format!("{SNAPSHOT}{UPGRADE_SOCKET}")).await;
        if !is_refusing {
            restart_with_complete_pins(&mut proxy).await;
        }
        assert_eq!(refuses_calls(&proxy).await, is_refusing);

        proxy.until_saved().await;
        proxy.restart().await;
        assert_eq!(refuses_calls(&proxy).await, is_refusing, "after a restart");

        let mut upgrades = Upgrades::default();
        upgrades.upgrade(&proxy).await;
        proxy.process.wait(Duration::from_secs(30)).await;
        assert_eq!(refuses_calls(&proxy).await, is_refusing, "after an upgrade");
    }
}

#[tokio::test]
async fn every_replica_refuses_calls_until_one_has_complete_pins() {
    let mut cluster = TestCluster::with_more(1, 2, "", SNAPSHOT).await;
    for replica in [0, 1] {
        assert!(refuses_calls(cluster.proxy(replica)).await);

        cluster.replicas[replica].proxy.restart().await;
        cluster.wait_for_full_mesh().await;
        assert!(refuses_calls(cluster.proxy(replica)).await, "after a restart");
    }

    restart_with_complete_pins(&mut cluster.replicas[0].proxy).await;
    until("the other replica accepts calls", async || !refuses_calls(cluster.proxy(1)).await).await;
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
