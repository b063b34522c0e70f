//! A call on a working shard outweighs replicas that cannot reach that shard.

use testkit::participant::{Connection, Session, Transport};

use crate::support::{
    Port, TestProxy,
    cluster::TestCluster,
    relay::{Relay, RelayState},
    shards::named,
    until,
};

/// Opens a BOSH session in the room `polling`, and sends this many requests in it.
async fn poll(proxy: &TestProxy, requests: usize) {
    let connection = Connection::open(proxy.front()).await.unwrap();
    let mut session = Session::join(connection, Transport::Bosh, "polling").await.unwrap();
    for _ in 0..requests {
        session.confirm().await.unwrap();
    }
}

#[tokio::test]
async fn participant_of_a_cut_off_replica_joins_the_larger_call_unless_an_operator_moved_it() {
    let mut cluster = TestCluster::new(2).await;
    let to_s0 = Port::reserve();
    let route = Relay::start_at(to_s0.address(), cluster.shards[0].addr).await;
    let shards = [cluster.shards[0].addr, route.address].map(|s0| named(&[("s0", s0), ("s1", cluster.shards[1].addr)]));
    let links = cluster.start_pair_with_relays(|n, config| config.shards.clone_from(&shards[n])).await;

    let [main, remote] = [0, 1].map(|n| cluster.proxy(n));
    for room in ["board", "ordered", "polling"] {
        remote.put(room, "s0").await;
    }
    until("both replicas have the pins", async || main.pins().await.len() == 3).await;
    let mut board = [main.tunnel("board").await, main.tunnel("board").await];
    let mut ordered = main.tunnel("ordered").await;

    links.iter().for_each(|link| link.set(RelayState::Broken));
    drop(route);
    remote.until_state("s0", "down").await;
    let mut latecomer = remote.tunnel("board").await;
    assert_eq!(latecomer.shard_name().await, "s1");
    remote.put("ordered", "s1").await;
    for (proxy, requests) in [(main, 1), (main, 1), (remote, 3)] {
        poll(proxy, requests).await;
    }

    let _route = Relay::start_at(to_s0.address(), cluster.shards[0].addr).await;
    links.iter().for_each(|link| link.set(RelayState::Up));
    latecomer.closes_with(1012).await;
    ordered.closes_with(1012).await;

    remote.until_state("s0", "ready").await;
    assert_eq!(remote.visit("board").await, "s0");
    until("the larger BOSH call prevails", async || remote.visit("polling").await == "s0").await;
    for tunnel in &mut board {
        assert!(tunnel.is_open().await);
    }
}

#[tokio::test]
async fn only_rooms_without_a_call_leave_a_shard_that_the_majority_cannot_reach() {
    let mut cluster = TestCluster::new(2).await;
    let to_s0 = Port::reserve();
    let route = Relay::start_at(to_s0.address(), cluster.shards[0].addr).await;
    let through_relay = named(&[("s0", route.address), ("s1", cluster.shards[1].addr)]);
    cluster
        .start_replicas(3, |n, config| {
            if n > 0 {
                config.shards.clone_from(&through_relay);
            }
        })
        .await;

    let [near, far] = [0, 1].map(|n| cluster.proxy(n));
    for room in ["busy", "polling", "empty"] {
        near.put(room, "s0").await;
    }
    let mut call = near.tunnel("busy").await;
    poll(near, 1).await;

    drop(route);
    for n in 0..3 {
        cluster.proxy(n).until_state("s0", "down").await;
    }
    assert_eq!(far.visit("empty").await, "s1");
    assert_eq!(far.get("/http-bind?room=busy").await.status, 503);
    assert_eq!(far.get("/http-bind?room=polling").await.status, 503);
    assert_eq!(near.visit("busy").await, "s0");
    assert_eq!(near.get("/colibri-ws/s0/conference/endpoint").await.shard.unwrap(), "s0");
    assert!(call.is_open().await);

    call.leave().await;
    until("the room moves", async || far.get("/_unlock?room=busy").await.status == 200).await;
}

#[tokio::test]
async fn call_resumes_after_a_restart_of_the_only_replica_that_reaches_its_shard() {
    let mut cluster = TestCluster::new(2).await;
    let to_s0 = Port::reserve();
    let route = Relay::start_at(to_s0.address(), cluster.shards[0].addr).await;
    let through_relay = named(&[("s0", route.address), ("s1", cluster.shards[1].addr)]);
    cluster
        .start_replicas(3, |n, config| {
            config.probes =
                "probes: {grace: 60s, http: off, tcp: {interval: 500ms, timeout: 500ms, rise: 1, fall: 3}}\n";
            if n > 0 {
                config.shards.clone_from(&through_relay);
            }
        })
        .await;

    cluster.proxy(0).put("busy", "s0").await;
    let _call = cluster.proxy(0).tunnel("busy").await;
    drop(route);
    cluster.proxy(0).until_state("s0", "down").await;

    cluster.replicas[0].proxy.restart().await;
    cluster.proxy(0).until_state("s0", "down").await;
    assert_eq!(cluster.proxy(0).tunnel("busy").await.shard_name().await, "s0");
}

#[tokio::test]
async fn rooms_leave_a_shard_that_is_set_down_even_if_their_owner_has_not_discovered_it() {
    let mut cluster = TestCluster::new(2).await;
    let without_s0 = named(&[("s1", cluster.shards[1].addr)]);
    cluster
        .start_replicas(2, |n, config| {
            if n > 0 {
                config.shards.clone_from(&without_s0);
            }
        })
        .await;

    let rooms: Vec<_> = (0..16).map(|number| format!("room{number}")).collect();
    for room in &rooms {
        cluster.proxy(0).put(room, "s0").await;
    }

    cluster.proxy(0).admin_request("POST", "/v1/shards/s0/down").await;
    assert!(cluster.proxy(0).visit_all(&rooms).await.values().all(|shard| shard == "s1"));
}
