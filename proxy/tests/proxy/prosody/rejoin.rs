//! Clients that follow Jitsi Meet's rules rejoin a moved room without a reload, with real Prosody and two replicas.

use std::time::Duration;

use futures_util::{StreamExt, future::join_all, stream};
use tokio::time::Instant;

use super::{resumption::ResumableClient, session::MOBILE_APP};
use crate::{
    support::{
        Port, Prosody, TestProxy,
        cluster::TestCluster,
        raise_file_limit,
        relay::{Relay, RelayState},
        shards::named,
        stub, until,
    },
    upgrade::upgrades::{NO_HEALTH_CHECKS, UPGRADE_SOCKET, Upgrades},
};

pub(super) const REJOIN: &str = "tunnels: {rejoin: {muc_domains: conference.meet.test}}\n";
const ROOM: &str = "Caffè & <会議>";

struct Deployment {
    cluster: TestCluster,
    shards: [Prosody; 2],
    /// The links between the replicas.
    links: [Relay; 2],
}

impl Deployment {
    async fn start() -> Self {
        let shards: [Prosody; 2] = tokio::join!(Prosody::with_accounts("a"), Prosody::with_accounts("b")).into();
        let mut cluster = TestCluster::with(Vec::new());
        let sections = named(&shards.each_ref().map(|shard| (shard.name(), shard.address()))) + UPGRADE_SOCKET + REJOIN;
        let links =
            cluster.start_pair_with_relays(|_, config| (config.shards, config.probes) = (sections.clone(), "")).await;
        Self { cluster, shards, links }
    }

    /// Returns the URL that participant `n` uses.
    fn base(&self, n: usize) -> String {
        self.cluster.proxy(n % 2).base()
    }

    async fn join(&self, n: usize, room: &str) -> ResumableClient {
        let mut client = ResumableClient::log_in_as(&self.base(n), format!("p{n}"), room.into()).await.unwrap();
        client.join().await.unwrap();
        client
    }

    async fn meeting(&self) -> Vec<ResumableClient> {
        stream::iter(0..3).then(|n| self.join(n, ROOM)).collect().await
    }

    /// Asserts that all clients rejoin on `shard`, in rooms of `size` occupants, after `attempts` attempts to resume.
    /// A client that resumes does so through the other replica.
    async fn assert_rejoin(&self, clients: &mut [ResumableClient], shard: &str, size: usize, attempts: usize) {
        let rejoins = clients.iter_mut().enumerate().map(async |(n, client)| {
            assert_eq!(client.rejoin(&self.base(n + attempts)).await.unwrap(), attempts);
        });
        join_all(rejoins).await;
        for client in clients {
            assert_eq!((client.shard().as_str(), client.occupants().await.unwrap()), (shard, size));
        }
    }

    /// Asserts that each client gets the stream error or the refusal to resume, after which the application reloads.
    async fn assert_reload(&self, clients: &mut [ResumableClient]) {
        let reloads = clients.iter_mut().enumerate().map(async |(n, client)| {
            let error = client.rejoin(&self.base(n)).await.expect_err("the client must not rejoin").to_string();
            assert!(error.contains("system-shutdown") || error.contains("item-not-found"), "{error}");
        });
        join_all(reloads).await;
    }
}

fn other_shard(clients: &[ResumableClient]) -> &'static str {
    if clients[0].shard() == "a" { "b" } else { "a" }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn room_moves_back_and_forth_without_duplicates_even_after_an_upgrade() {
    let deployment = Deployment::start().await;
    let mut clients = deployment.meeting().await;
    let mut upgrades = Upgrades::default();
    upgrades.upgrade(deployment.cluster.proxy(0)).await;
    deployment.cluster.wait_for_full_mesh().await;
    for replica in [1, 0, 1] {
        let target = other_shard(&clients);
        assert_eq!(deployment.cluster.proxy(replica).put(ROOM, target).await.status, 200);
        deployment.assert_rejoin(&mut clients, target, 3, 0).await;
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn clients_of_a_killed_shard_rejoin_when_they_try_to_resume() {
    let mut deployment = Deployment::start().await;
    let mut clients = deployment.meeting().await;

    // The first client's tunnel is then in an old process, and the second client resumes through the new one.
    let mut upgrades = Upgrades::default();
    upgrades.upgrade(deployment.cluster.proxy(0)).await;
    deployment.cluster.wait_for_full_mesh().await;

    let target = other_shard(&clients);
    deployment.shards[usize::from(target == "a")].process.kill();

    // One participant enables encryption during the outage.
    let property = "jitsi_participant_e2ee.enabled";
    clients[2].unsent = Some(format!("<presence xmlns='jabber:client'><{property}>true</{property}></presence>"));
    let (plain, encrypted) = clients.split_at_mut(2);
    tokio::join!(deployment.assert_rejoin(plain, target, 2, 1), deployment.assert_reload(encrypted));

    // A session that the new shard knows still resumes.
    clients[0].resume(&deployment.base(1), 0).await.unwrap();
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn clients_rejoin_if_their_replica_is_upgraded_while_they_wait_for_a_killed_shard() {
    let mut deployment = Deployment::start().await;
    let mut clients = deployment.meeting().await;
    let target = other_shard(&clients);
    deployment.shards[usize::from(target == "a")].process.kill();

    let mut upgrades = Upgrades::default();
    let upgrade = async {
        let proxy = deployment.cluster.proxy(0);
        proxy.metric_reaches("roompin_requests_waiting", 1.0).await;
        upgrades.upgrade(proxy).await;
    };
    tokio::join!(deployment.assert_rejoin(&mut clients, target, 3, 1), upgrade);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn clients_of_a_frozen_shard_wait_for_it_and_then_rejoin_at_their_first_attempt() {
    let deployment = Deployment::start().await;
    let mut clients = deployment.meeting().await;
    let source = clients[0].shard();
    let target = other_shard(&clients);

    let checks = format!("roompin_probe_results_total{{probe=\"http\",result=\"ok\",shard=\"{source}\"}}");
    join_all(deployment.cluster.replicas.iter().map(|replica| replica.proxy.metric_reaches(&checks, 3.0))).await;
    deployment.shards[usize::from(target == "a")].process.signal("STOP");
    let frozen = Instant::now();

    // One client gives up its connection after the application's shortest time. The proxy disconnects the others.
    tokio::time::sleep(Duration::from_secs(15)).await;
    clients[0].disconnect().await;
    deployment.assert_rejoin(&mut clients, target, 3, 1).await;

    println!("all participants were together again after {:?}", frozen.elapsed());
    assert!(frozen.elapsed() > router_core::registry::MAX_SILENCE);
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn page_without_the_script_reloads_after_a_move_and_after_a_failure() {
    let check = async |is_killed: bool| {
        let mut deployment = Deployment::start().await;
        let mut plain = ResumableClient::log_in_as(&deployment.base(0), "plain".into(), ROOM.into()).await.unwrap();
        plain.join_with("").await.unwrap();
        let mut clients = [plain];

        let target = other_shard(&clients);
        if is_killed {
            deployment.shards[usize::from(target == "a")].process.kill();
        } else {
            assert_eq!(deployment.cluster.proxy(0).put(ROOM, target).await.status, 200);
        }

        deployment.assert_reload(&mut clients).await;
        assert!(!clients[0].was_asked_to_leave);
    };
    tokio::join!(check(false), check(true));
}

/// The stream error would make the recorder reload into the new room.
#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn recorder_has_time_to_hang_up_before_the_stream_error() {
    let deployment = Deployment::start().await;
    let mut clients = [deployment.join(0, ROOM).await];
    clients[0].session.send("<presence xmlns='jabber:client'><stats-id>jibri</stats-id></presence>").await.unwrap();
    clients[0].occupants().await.unwrap();

    let started = Instant::now();
    assert_eq!(deployment.cluster.proxy(0).put(ROOM, other_shard(&clients)).await.status, 200);
    deployment.assert_reload(&mut clients).await;
    assert!(started.elapsed() > Duration::from_secs(8), "{:?}", started.elapsed());
}

/// The app's reload would enter the main room with an open microphone.
#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn mobile_app_hangs_up_in_a_breakout_room_and_reloads_in_the_main_room() {
    let check = async |is_killed: bool| {
        let mut deployment = Deployment::start().await;
        let base = deployment.base(0);
        let app = |user: &str| ResumableClient::log_in_with(&base, user.into(), ROOM.into(), MOBILE_APP.into());
        let mut clients = [app("main").await.unwrap(), app("away").await.unwrap()];

        clients[0].join().await.unwrap();
        let join = "<presence xmlns='jabber:client' to='1@internal.meet.test/away'>\
                    <x xmlns='http://jabber.org/protocol/muc'/></presence>";
        let query = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
        clients[1].session.send(join).await.unwrap();
        clients[1].session.send_iq("get", "1@internal.meet.test", query).await.unwrap();

        let target = other_shard(&clients);
        if is_killed {
            deployment.shards[usize::from(target == "a")].process.kill();
        } else {
            assert_eq!(deployment.cluster.proxy(0).put(ROOM, target).await.status, 200);
        }

        deployment.assert_reload(&mut clients).await;
        assert_eq!(clients.map(|client| client.was_asked_to_leave), [false, true], "killed: {is_killed}");
    };
    tokio::join!(check(false), check(true));
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn neither_host_nor_waiting_guest_follows_a_protected_room() {
    let mut deployment = Deployment::start().await;

    for is_killed in [false, true] {
        let mut clients = Vec::new();
        for (field, value) in [("membersonly", "1"), ("roomsecret", "secret")] {
            let room = format!("{field}-{is_killed}");
            for replica in &deployment.cluster.replicas {
                assert_eq!(replica.proxy.put(&room, "a").await.status, 200);
            }

            let mut host = deployment.join(0, &room).await;
            host.configure(field, value).await;
            let guest = deployment.join(1, &room).await;
            assert_eq!(host.occupants().await.unwrap(), 1, "the guest is outside");
            clients.extend([host, guest]);

            if !is_killed {
                assert_eq!(deployment.cluster.proxy(0).put(&room, "b").await.status, 200);
            }
        }

        if is_killed {
            deployment.shards[0].process.kill();
        }
        deployment.assert_reload(&mut clients).await;
    }
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn client_that_was_offline_during_a_move_reloads_and_one_that_had_resumed_rejoins() {
    let deployment = Deployment::start().await;
    let mut clients = deployment.meeting().await;
    let target = other_shard(&clients);

    let (online, offline) = clients.split_at_mut(2);
    tokio::join!(online[0].disconnect(), offline[0].disconnect());
    online[0].resume(&deployment.base(1), 0).await.unwrap();

    assert_eq!(deployment.cluster.proxy(0).put(ROOM, target).await.status, 200);
    deployment.assert_rejoin(online, target, 2, 0).await;
    deployment.assert_reload(offline).await;
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn session_that_is_lost_without_a_move_does_not_rejoin() {
    let deployment = Deployment::start().await;
    let base = deployment.base(0);
    let mut client = ResumableClient::log_in(&base, 0).await.unwrap();
    client.id = "expired".into();
    let error = client.resume(&base, 0).await.unwrap_err();
    assert!(error.to_string().contains("item-not-found"), "{error}");
}

#[tokio::test]
#[ignore = "needs Prosody: make test-all"]
async fn smaller_side_rejoins_when_a_partition_ends() {
    let deployment = Deployment::start().await;
    deployment.links.iter().for_each(|link| link.set(RelayState::Broken));
    for (replica, shard) in deployment.cluster.replicas.iter().zip(["a", "b"]) {
        replica.until_fully_meshed(1).await;
        assert_eq!(replica.proxy.put(ROOM, shard).await.status, 200);
    }
    let mut clients = deployment.meeting().await;
    deployment.links.iter().for_each(|link| link.set(RelayState::Up));
    deployment.assert_rejoin(&mut clients[1..2], "a", 3, 0).await;
}

/// The controller makes the same request at the drain deadline.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Prosody: make test-all"]
async fn evacuation_moves_a_thousand_participants_at_a_bounded_rate() {
    raise_file_limit(4_000);
    let deployment = Deployment::start().await;
    let proxy = deployment.cluster.proxy(0);
    let post = async |path: &str| proxy.admin_request("POST", &format!("/v1/shards/{path}")).await.status;
    assert_eq!(post("b/drain").await, 200);
    deployment.cluster.proxy(1).until_state("b", "draining").await;
    let joins = stream::iter(0..1000).map(async |n| deployment.join(n, &format!("room{}", n / 5)).await);
    let mut clients: Vec<_> = joins.buffered(8).collect().await;
    proxy.until_shard("a", "all tunnels are counted", |shard| shard["tunnels_in_cluster"] == 1000).await;
    assert_eq!(post("a/evacuate").await, 409, "the rooms have nowhere to go");
    assert_eq!(proxy.shard("a").await["state"], "ready");
    assert_eq!(post("b/ready").await, 200);

    let started = Instant::now();
    assert_eq!(post("a/evacuate?rate=50").await, 200);
    deployment.assert_rejoin(&mut clients, "b", 5, 0).await;
    assert!(started.elapsed().as_secs() >= 19, "{:?}", started.elapsed());
    proxy.until_logged(&["the evacuation of a is complete"]).await;
    assert_eq!(deployment.cluster.sum("roompin_rejoin_requests_total", "").await, 1000.0);
}

#[tokio::test]
async fn making_the_shard_ready_on_any_replica_stops_its_evacuation() {
    let cluster = TestCluster::of(2, 2).await;
    let (proxy, mut tunnels) = (cluster.proxy(0), Vec::new());
    for room in (0..60).map(|n| format!("room{n}")) {
        tunnels.push(proxy.tunnel(&room).await);
    }
    assert_eq!(proxy.admin_request("POST", "/v1/shards/s0/evacuate?rate=1").await.status, 200);
    cluster.proxy(1).until_state("s0", "draining").await;
    assert_eq!(cluster.proxy(1).admin_request("POST", "/v1/shards/s0/ready").await.status, 200);
    proxy.until_logged(&["has stopped: the shard was returned to service"]).await;
    assert!(proxy.pins().await.values().any(|shard| shard == "s0"));
}

#[tokio::test]
async fn evacuation_moves_no_room_to_a_shard_that_only_looks_healthy() {
    let (a, b) = (stub("a").await, Port::reserve());
    let proxy = TestProxy::for_shards(&[("a", a.addr), ("b", b.address())], NO_HEALTH_CHECKS).await;
    assert_eq!(proxy.put("standup", "a").await.status, 200);
    assert_eq!(proxy.admin_request("POST", "/v1/shards/a/evacuate").await.status, 200);
    proxy.until_shard("a", "the evacuation fails", |shard| shard["evacuation_error"].is_string()).await;
    assert_eq!(proxy.visit("standup").await, "a");
}

/// The participants use the second replica, so the first sees none of their handshakes.
#[tokio::test]
async fn evacuation_pauses_while_its_destination_is_stalled() {
    let shards = [stub("a").await, stub("b").await];
    let link = Relay::start(shards[1].addr).await;
    let addresses = named(&[("a", shards[0].addr), ("b", link.address)]);
    let mut cluster = TestCluster::with(Vec::new());
    cluster.start_replicas(2, |_, config| (config.shards, config.probes) = (addresses.clone(), NO_HEALTH_CHECKS)).await;

    let mut tunnels = Vec::new();
    for room in (0..100).map(|n| format!("room{n}")) {
        assert_eq!(cluster.proxy(1).put(&room, "a").await.status, 200);
        tunnels.push(cluster.proxy(1).tunnel(&room).await);
    }
    let proxy = cluster.proxy(0);
    proxy.until_shard("a", "all tunnels are counted", |shard| shard["tunnels_in_cluster"] == 100).await;

    assert_eq!(proxy.admin_request("POST", "/v1/shards/a/evacuate?rate=1000").await.status, 200);
    until("the first room moves", async || proxy.pins().await.len() < 100).await;
    link.set(RelayState::Silent);
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert!(!proxy.pins().await.is_empty(), "all calls were ended for a shard that does not respond");

    link.set(RelayState::Up);
    drop(tunnels);
    proxy.until_logged(&["the evacuation of a is complete"]).await;
}

#[tokio::test]
async fn evacuation_stops_when_a_moved_participant_is_turned_away() {
    let shards = [stub("a").await, stub("b").await];
    let proxy = TestProxy::for_shards(&[("a", shards[0].addr), ("b", shards[1].addr)], NO_HEALTH_CHECKS).await;
    let mut tunnels = Vec::new();
    for room in (0..30).map(|n| format!("room{n}")) {
        assert_eq!(proxy.put(&room, "a").await.status, 200);
        tunnels.push(proxy.tunnel(&room).await);
    }

    assert_eq!(proxy.admin_request("POST", "/v1/shards/a/evacuate?rate=1").await.status, 200);
    until("the first room moves", async || proxy.pins().await.len() < 30).await;
    shards[1].set_prosody(false);
    let url = |n| format!("{}/xmpp-websocket?room=room{n}", proxy.base().replacen("http", "ws", 1));
    let results = join_all((0..30).map(|n| tokio_tungstenite::connect_async(url(n)))).await;
    assert!(results.iter().any(Result::is_err));

    shards[1].set_prosody(true);
    proxy.until_logged(&["has stopped: a participant could not connect"]).await;
}

#[tokio::test]
async fn evacuation_fails_while_a_frozen_replica_holds_calls() {
    let cluster = TestCluster::of(2, 2).await;
    let (proxy, mut tunnel) = (cluster.proxy(0), cluster.proxy(1).tunnel("standup").await);
    let shard = tunnel.shard_name().await;
    proxy.until_shard(&shard, "the tunnel is counted", |shard| shard["tunnels_in_cluster"] == 1).await;
    assert_eq!(proxy.admin_request("POST", &format!("/v1/shards/{shard}/evacuate")).await.status, 200);
    cluster.proxy(1).process.signal("STOP");
    let ended = proxy.until_shard(&shard, "the evacuation ends", |shard| shard["evacuating"] != true).await;
    cluster.proxy(1).process.signal("CONT");
    assert!(ended["evacuation_error"].is_string(), "{ended}");
}

#[tokio::test]
async fn evacuation_is_not_complete_if_its_last_room_is_turned_away() {
    let shards = [stub("a").await, stub("b").await];
    let proxy = TestProxy::for_shards(&[("a", shards[0].addr), ("b", shards[1].addr)], NO_HEALTH_CHECKS).await;
    assert_eq!(proxy.put("last", "a").await.status, 200);
    let _tunnel = proxy.tunnel("last").await;

    assert_eq!(proxy.admin_request("POST", "/v1/shards/a/evacuate").await.status, 200);
    until("the room moves", async || proxy.pins().await.is_empty()).await;
    shards[1].set_prosody(false);

    let url = format!("{}/xmpp-websocket?room=last", proxy.base().replacen("http", "ws", 1));
    assert!(tokio_tungstenite::connect_async(url).await.is_err());
    proxy.until_logged(&["has stopped: a participant could not connect"]).await;
}
