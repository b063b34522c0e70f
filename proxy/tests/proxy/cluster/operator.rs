//! An operator's command to one replica takes effect on all replicas.

use testkit::stub::{StubOptions, StubShard};

use crate::{
    health::run,
    support::{TestProxy, cluster::TestCluster, proxy::rooms, stub, until},
};

#[tokio::test]
async fn drain_and_down_overrides_reach_all_replicas() {
    let cluster = TestCluster::of(2, 3).await;
    let placements = cluster.proxy(0).visit_all(&rooms("room", 30)).await;
    let [room, other] =
        ["s0", "s1"].map(|at| placements.iter().find(|(_, shard)| *shard == at).expect("a room on each shard").0);
    let (mut here, mut there) = (cluster.proxy(0).tunnel(room).await, cluster.proxy(1).tunnel(room).await);
    let mut elsewhere = cluster.proxy(0).tunnel(other).await;
    assert_eq!(cluster.proxy(1).admin_request("POST", "/v1/shards/s0/drain").await.status, 200);
    for n in 0..3 {
        let shard = cluster.proxy(n).until_state("s0", "draining").await;
        assert_eq!(shard["operator"], "draining", "{shard}");
    }
    for n in 0..3 {
        for (room, shard) in cluster.proxy(n).visit_all(&rooms(&format!("new{n}-"), 20)).await {
            assert_eq!(shard, "s1", "{room}");
        }
        assert_eq!(cluster.proxy(n).visit_all(&rooms("room", 30)).await, placements);
    }
    assert!(here.is_open().await && there.is_open().await, "draining closes no tunnel");
    // Marking the shard down on one replica closes its tunnels on all replicas, even without a new request for the
    // room.
    assert_eq!(cluster.proxy(0).admin_request("POST", "/v1/shards/s0/down").await.status, 200);
    assert_eq!((here.closed().await.0, there.closed().await.0), (Some(1012), Some(1012)));
    assert!(elsewhere.is_open().await);
    assert_eq!(cluster.proxy(1).visit(room).await, "s1");
    // Clear the override through a third replica.
    assert_eq!(cluster.proxy(2).admin_request("POST", "/v1/shards/s0/ready").await.status, 200);
    for n in 0..3 {
        cluster.proxy(n).until_state("s0", "ready").await;
    }
}

/// The agent keeps the shard draining, so neither command changes its state.
#[tokio::test]
async fn another_replica_shows_an_evacuation_and_stops_it_even_if_a_drain_follows() {
    let any = "127.0.0.1:0".parse().unwrap();
    let a = StubShard::start_with("a", any, StubOptions { agent: Some(any), ..StubOptions::default() }).await.unwrap();
    let b = stub("b").await;
    let shards = format!(
        "shards: {{static: [{{name: a, address: '{}', agent_port: {}}}, {{name: b, address: '{}'}}]}}\n",
        a.addr,
        a.agent_addr().unwrap().port(),
        b.addr
    );
    let probes =
        "probes: {http: off, tcp: {interval: 1s, timeout: 1s, rise: 1, fall: 3}, agent: {interval: 1s, timeout: 1s}}\n";

    let mut cluster = TestCluster::with(vec![a, b]);
    cluster.start_replicas(2, |_, config| (config.shards, config.probes) = (shards.clone(), probes)).await;
    let [evacuating, other] = [0, 1].map(|n| cluster.proxy(n));

    let mut tunnels = Vec::new();
    for room in rooms("room", 60) {
        tunnels.push(evacuating.tunnel(&room).await);
    }

    cluster.shards[0].set_agent("drain");
    for proxy in [evacuating, other] {
        proxy.until_state("a", "draining").await;
    }
    assert_eq!(evacuating.admin_request("POST", "/v1/shards/a/evacuate?rate=1").await.status, 200);
    other.until_shard("a", "is being evacuated", |shard| shard["evacuating_elsewhere"] == true).await;

    for command in ["ctl shards", "ctl status"] {
        let (_, output) = run(other, command).await;
        assert!(output.contains("being evacuated"), "{output}");
    }
    let preview = other.admin_request("GET", "/v1/consequences?order=drain&shard=a").await.body;
    assert!(preview.contains("its rooms keep moving"), "{preview}");

    // Both overrides arrive together.
    evacuating.process.signal("STOP");
    other.admin_request("POST", "/v1/shards/a/ready").await;
    other.admin_request("POST", "/v1/shards/a/drain").await;
    evacuating.process.signal("CONT");

    let reason = "the shard was returned to service";
    evacuating.until_shard("a", "is not evacuated", |shard| shard["evacuation_error"] == reason).await;
    other.until_shard("a", "is not evacuated", |shard| shard["evacuating_elsewhere"].is_null()).await;
}

#[tokio::test]
async fn weight_override_reaches_all_replicas_and_survives_other_overrides() {
    let cluster = TestCluster::of(2, 3).await;
    let weight = |proxy: &TestProxy| proxy.admin_url("/v1/shards/s1/weight");
    let set = reqwest::Client::new().put(weight(cluster.proxy(1))).json(&serde_json::json!({ "weight": 3 }));
    assert_eq!(set.send().await.unwrap().status(), 200);
    let everywhere = async |weight: u32| {
        for n in 0..3 {
            cluster.proxy(n).until_shard("s1", "has this weight", |shard| shard["weight"] == weight).await;
        }
    };
    everywhere(300).await;
    assert_eq!(cluster.proxy(2).admin_request("POST", "/v1/shards/s1/drain").await.status, 200);
    assert_eq!(cluster.proxy(0).until_state("s1", "draining").await["weight"], 300);
    assert_eq!(cluster.proxy(0).admin_request("DELETE", "/v1/shards/s1/weight").await.status, 200);
    everywhere(10_000).await;
    assert_eq!(
        cluster.proxy(1).shard("s1").await["state"],
        "draining",
        "resetting the weight keeps the drain override"
    );
}

#[tokio::test]
async fn room_move_and_deletion_reach_all_replicas() {
    let cluster = TestCluster::of(2, 3).await;
    let original_shard = cluster.proxy(0).visit("standup").await;
    let other = if original_shard == "s0" { "s1" } else { "s0" };
    let mut tunnels = Vec::new();
    for n in 0..3 {
        tunnels.push(cluster.proxy(n).tunnel("standup").await);
    }
    until("all tunnels are counted everywhere", async || {
        let shard = cluster.proxy(2).shard(&original_shard).await;
        shard["tunnels"] == 1 && shard["tunnels_in_cluster"] == 3
    })
    .await;

    let moved = cluster.proxy(0).put("standup", other).await;
    assert_eq!(moved.status, 200, "{moved:?}");
    for tunnel in &mut tunnels {
        assert_eq!(tunnel.closed().await.0, Some(1012), "every tunnel is closed so that its client reconnects");
    }
    for (n, tunnel) in tunnels.iter_mut().enumerate() {
        *tunnel = cluster.proxy(n).tunnel("standup").await;
        assert_eq!(tunnel.shard_name().await, other, "{n}");
    }

    let ended = cluster.proxy(1).admin_request("DELETE", "/v1/rooms/standup").await;
    assert_eq!(ended.status, 200, "{ended:?}");
    for tunnel in &mut tunnels {
        assert_eq!(tunnel.closed().await.0, Some(1012));
    }
    for n in 0..3 {
        until("the pin is deleted", async || {
            cluster.proxy(n).admin_request("GET", "/v1/rooms/standup").await.status == 404
        })
        .await;
    }
    // Anti-entropy repair must not restore the deleted pin. The next request creates one new pin for all replicas.
    tokio::time::sleep(std::time::Duration::from_secs(7)).await;
    assert_eq!(cluster.proxy(2).admin_request("GET", "/v1/rooms/standup").await.status, 404);
    let again = cluster.proxy(0).visit("standup").await;
    for n in 1..3 {
        assert_eq!(cluster.proxy(n).visit("standup").await, again);
    }
    assert_eq!(cluster.sum("roompin_conflicts_total", "").await, 0.0);
}
