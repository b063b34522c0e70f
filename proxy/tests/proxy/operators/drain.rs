//! `ctl drain --wait` on shards without the shard module.

use std::time::Duration;

use testkit::participant::{Connection, Session, Transport};
use tokio::time::Instant;

use crate::{
    health::run,
    support::{cluster::TestCluster, until},
};

#[tokio::test]
async fn drain_waits_for_bosh_and_for_a_reconnection_but_not_for_the_pins() {
    let cluster = TestCluster::of(2, 2).await;
    let (first, second) = (cluster.proxy(0), cluster.proxy(1));
    first.put("standup", "s0").await;
    until("both replicas have the pin", async || second.pins().await.len() == 1).await;

    let connection = Connection::open(second.front()).await.unwrap();
    let mut caller = Session::join(connection, Transport::Bosh, "standup").await.unwrap();
    caller.confirm().await.unwrap();
    let (code, output) = run(first, "ctl drain s0 --wait=5s").await;
    assert!(code == 1 && output.contains("1 participant"), "{output}");

    let tunnel = second.tunnel("standup").await;
    caller.leave().await;
    drop(tunnel);
    let dropped = Instant::now();

    let (code, output) = run(first, "ctl drain s0 --wait=100s").await;
    assert_eq!(code, 0, "{output}");
    assert!(dropped.elapsed() > Duration::from_secs(60), "the participant could still have resumed its session");
    assert_eq!(second.visit("standup").await, "s1");
}
