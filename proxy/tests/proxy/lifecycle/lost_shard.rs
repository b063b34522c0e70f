//! Detection of a failed shard by the default health checks. These tests use no grace period, so rooms move as soon as
//! the failure is detected.

use std::{net::TcpListener, time::Duration};

use testkit::stub::StubShard;
use tokio::{
    net::TcpStream,
    time::{Instant, timeout},
};

use crate::support::{
    TestProxy, Tunnel,
    cluster::TestCluster,
    fixed,
    proxy::{client, rooms},
    stub, until, with_scheduling_delay,
};

const NO_GRACE: &str = "probes: {grace: 0s}\n";
/// Time within which the failure must be detected. It is shorter than three health checks at the normal interval.
const DETECTION_TIMEOUT: Duration = Duration::from_millis(3_500);

/// Requests the room repeatedly, as clients do, and asserts that another shard responds within the time limit.
async fn assert_room_moves(proxy: &TestProxy, from: &str, within: Duration, what: &str) {
    let moved = async {
        let lost = Instant::now();
        until("the room has moved", async || {
            let request = client().get(format!("{}/http-bind?room=meeting", proxy.base())).send();
            let Ok(Ok(response)) = timeout(Duration::from_millis(500), request).await else { return false };
            response.status() == 200 && response.headers()["x-stub-shard"] != from
        })
        .await;
        lost.elapsed()
    };
    let (moved, scheduling_delay) = with_scheduling_delay(moved).await;
    println!("{what}: moved after {moved:?}");
    assert!(moved < within + scheduling_delay, "{moved:?}, including a scheduling delay of {scheduling_delay:?}");
}

/// Waits until both shards pass the Prosody health check, then joins a room. Returns the tunnel, its shard and the
/// other shard.
async fn join_when_healthy(proxy: &TestProxy, [a, b]: [StubShard; 2]) -> (Tunnel, StubShard, StubShard) {
    for shard in [&a, &b] {
        proxy.until_shard(&shard.name, "is probed", |shard| shard["health"] == "ready").await;
        let series = format!("roompin_probe_results_total{{probe=\"http\",result=\"ok\",shard=\"{}\"}}", shard.name);
        proxy.metric_reaches(&series, 3.0).await;
    }
    let mut tunnel = proxy.tunnel("meeting").await;
    if tunnel.shard_name().await == a.name { (tunnel, a, b) } else { (tunnel, b, a) }
}

/// Like `join_when_healthy`, but starts its own proxy and shards.
async fn start_with_tunnel() -> (TestProxy, Tunnel, StubShard, StubShard) {
    let shards = [stub("a").await, stub("b").await];
    let proxy = TestProxy::start(&(fixed(&shards) + NO_GRACE)).await;
    let (tunnel, at, other) = join_when_healthy(&proxy, shards).await;
    (proxy, tunnel, at, other)
}

#[tokio::test]
async fn room_moves_if_prosody_fails_behind_a_healthy_web_server() {
    let (proxy, mut tunnel, lost, _other) = start_with_tunnel().await;
    lost.set_prosody(false);
    assert_room_moves(&proxy, &lost.name, DETECTION_TIMEOUT, "prosody is dead").await;
    assert_eq!(tunnel.closed().await.0, Some(1012));
    assert_eq!(proxy.shard(&lost.name).await["why"], "HTTP probe: status 502");
    let back = Instant::now();
    lost.set_prosody(true);
    proxy.until_state(&lost.name, "ready").await;
    println!("prosody is back: ready after {:?}", back.elapsed());
}

/// Clients reconnect after 1.5 to 3 s, often before the shard is marked down. Their next attempt is many seconds later.
#[tokio::test]
async fn immediate_reconnect_reaches_the_other_shard() {
    for _ in 0..5 {
        let (proxy, mut tunnel, lost, other) = start_with_tunnel().await;
        lost.set_prosody(false);
        let (again, scheduling_delay) =
            with_scheduling_delay(Tunnel::try_open(proxy.front(), "/xmpp-websocket?room=meeting")).await;
        match again {
            Ok(mut again) => {
                assert_eq!(again.shard_name().await, other.name);
                return assert_eq!(tunnel.closed().await.0, Some(1012));
            }
            // On a stalled machine, the health check cannot run in time, so try again.
            Err(error) => assert!(scheduling_delay > Duration::from_millis(100), "{error:#}"),
        }
    }
    panic!("the machine was too busy in every attempt");
}

/// The shard either refuses connections, or drops all packets so that each health check takes its full 1 s timeout.
#[tokio::test]
async fn room_moves_if_its_shard_refuses_or_drops_connections() {
    for silently in [false, true] {
        let (proxy, _tunnel, lost, _other) = start_with_tunnel().await;
        let (name, address) = (lost.name.clone(), lost.addr);
        lost.stop().await;
        let black_hole = if silently { Some(black_hole(address).await) } else { None };
        let within = DETECTION_TIMEOUT + Duration::from_secs(if silently { 2 } else { 0 });
        assert_room_moves(
            &proxy,
            &name,
            within,
            if silently { "connections time out" } else { "connections are refused" },
        )
        .await;
        drop(black_hole);
    }
}

/// Creates a listener with a full accept queue, so that the kernel drops new connections.
async fn black_hole(address: std::net::SocketAddr) -> (TcpListener, Vec<TcpStream>) {
    let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
    socket.set_reuse_address(true).unwrap();
    socket.bind(&address.into()).unwrap();
    socket.listen(0).unwrap();
    let mut waiting = Vec::new();
    while let Ok(Ok(stream)) = timeout(Duration::from_millis(200), TcpStream::connect(address)).await {
        waiting.push(stream);
    }
    (socket.into(), waiting)
}

/// Both replicas must detect the failure and agree on it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_agree_quickly_on_a_prosody_failure() {
    let mut cluster = TestCluster::new(2).await;
    cluster.start_replicas(2, |_, plan| plan.probes = NO_GRACE).await;
    let shards = [cluster.shards.remove(0), cluster.shards.remove(0)];
    let (mut tunnel, lost, _other) = join_when_healthy(cluster.proxy(0), shards).await;
    lost.set_prosody(false);
    assert_room_moves(cluster.proxy(1), &lost.name, DETECTION_TIMEOUT, "two replicas").await;
    assert_eq!(tunnel.closed().await.0, Some(1012));
}

#[tokio::test]
async fn shard_whose_prosody_is_down_when_the_proxy_starts_gets_no_rooms() {
    let (a, b) = (stub("a").await, stub("b").await);
    a.set_prosody(false);
    let proxy = TestProxy::start(&fixed([&a, &b])).await;

    proxy.until_state("a", "down").await;
    assert!(proxy.visit_all(&rooms("room", 20)).await.values().all(|shard| shard == "b"));
}
