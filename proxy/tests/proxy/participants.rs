//! The numbers of participants and meetings, and each shard's latencies and traffic. No test has the controller, the
//! shard module or `jitsi.domain`.

use std::time::Duration;

use serde_json::{Value, json};
use testkit::participant::{Connection, Session, Transport};
use tokio::time::{Instant, sleep};

use crate::{
    support::{
        Port, TestProxy, Tunnel,
        cluster::TestCluster,
        poll_until, until,
        wire::{get, post},
    },
    upgrade::upgrades::{UPGRADE_SOCKET, Upgrades},
};

const MEETINGS: &str = "roompin_meetings_total";

async fn join(proxy: &TestProxy, by: Transport, room: &str) -> Session {
    let mut session = Session::join(Connection::open(proxy.front()).await.unwrap(), by, room).await.unwrap();
    session.confirm().await.unwrap();
    session
}

/// Waits until `/v1/status` and `/v1/shards` both show these participants on each shard, and their total.
async fn until_participants(proxy: &TestProxy, expected: Value, total: Value) {
    let column = |list: &Value| -> Value {
        list["shards"].as_array().unwrap().iter().map(|shard| shard["participants"].clone()).collect()
    };
    let shown = async || {
        let status = proxy.json("/v1/status").await;
        [column(&status), column(&proxy.json("/v1/shards").await), status["participants"].clone()]
    };

    let expected = [expected.clone(), expected, total];
    poll_until(&format!("the participants {expected:?}"), shown, |shown| *shown == expected).await;
}

/// Keeps a new room in use until it counts as a meeting. By then, any earlier room has been counted too.
async fn hold_meeting(proxy: &TestProxy, room: &str) -> Tunnel {
    sleep(Duration::from_secs(2)).await;
    let before = proxy.metric(MEETINGS).await;
    let (tunnel, joined) = (proxy.tunnel(room).await, Instant::now());

    sleep(Duration::from_secs(12)).await;
    proxy.metric_reaches(MEETINGS, before + 1.0).await;
    sleep(Duration::from_secs(17).saturating_sub(joined.elapsed())).await;
    tunnel
}

#[tokio::test]
async fn every_replica_shows_the_participants_of_all_replicas() {
    let cluster = TestCluster::of(2, 2).await;
    let (first, second) = (cluster.proxy(0), cluster.proxy(1));
    first.put("standup", "s0").await;
    first.put("retro", "s1").await;
    until("both replicas have the pins", async || second.pins().await.len() == 2).await;
    until_participants(second, json!([0, 0]), json!(0)).await;

    let _standup = [first.tunnel("standup").await, second.tunnel("standup").await, second.tunnel("standup").await];
    let _bridge = Tunnel::open(first.front(), "/colibri-ws/bridge/conference/endpoint").await;
    let caller = join(second, Transport::Bosh, "retro").await;
    for proxy in [first, second] {
        until_participants(proxy, json!([3, 1]), json!(4)).await;
    }

    until("each replica exports its own participants", async || {
        let on_first = first.metric("roompin_participants{shard=\"s0\"}").await;
        [on_first, cluster.sum("roompin_participants", "s0").await, cluster.sum("roompin_participants", "s1").await]
            == [1.0, 3.0, 1.0]
    })
    .await;

    let down = first.json("/v1/consequences?order=down&shard=s0").await;
    let text = down["text"].as_str().unwrap();
    assert!(down["people"] == 3 && text.contains("3 participants are disconnected"), "{down}");
    assert!(!text.contains("No participant is connected"), "{text}");

    let moved = first.json("/v1/consequences?order=move&room=standup&shard=s1").await;
    let text = moved["text"].as_str().unwrap();
    assert!(text.contains("3 participants are disconnected") && !text.contains("No participant"), "{moved}");

    caller.leave().await;
    assert_eq!(second.shard("s1").await["participants"], 0, "the session has been terminated");
}

#[tokio::test]
async fn bosh_session_that_uses_several_replicas_is_one_participant() {
    let cluster = TestCluster::of(1, 3).await;
    let created = cluster.proxy(0).send_raw(post("/http-bind?room=call", "<body rid='1'/>")).await.text();
    let sid = created.split("sid='").nth(1).unwrap().split('\'').next().unwrap();

    let polled = Instant::now();
    for replica in &cluster.replicas {
        let request = post("/http-bind?room=call", &format!("<body rid='2' sid='{sid}'/>"));
        assert!(!replica.proxy.send_raw(request).await.text().contains("terminate"));
    }

    let mut tunnels = Vec::new();
    for replica in &cluster.replicas {
        tunnels.push(replica.proxy.tunnel("call").await);
    }
    // Before the replicas have reported everything, the total can be right by chance.
    sleep(Duration::from_secs(3)).await;

    for replica in &cluster.replicas {
        until_participants(&replica.proxy, json!([4]), json!(4)).await;
    }
    until("the metrics add up", async || cluster.sum("roompin_participants", "").await == 4.0).await;

    let request = post("/http-bind?room=call", &format!("<body rid='3' sid='{sid}' type='terminate'/>"));
    cluster.proxy(1).send_raw(request).await;
    until_participants(cluster.proxy(0), json!([3]), json!(3)).await;
    assert!(polled.elapsed() < Duration::from_secs(60), "the session has ended on all replicas before it would expire");
}

#[tokio::test]
async fn replica_that_has_not_joined_does_not_know_the_participants() {
    let cluster = TestCluster::of(1, 2).await;
    let _tunnels = [cluster.proxy(0).tunnel("standup").await, cluster.proxy(1).tunnel("standup").await];
    until_participants(cluster.proxy(0), json!([2]), json!(2)).await;

    // A replica with another key cannot join, so it knows nothing about the others' participants.
    let mut outsider = TestCluster::new(1).await;
    outsider.launch(Port::reserve(), &outsider.replica_config(cluster.mesh_addresses()));
    outsider.replicas[0].until_refused("").await;
    until_participants(outsider.proxy(0), json!([null]), Value::Null).await;
}

#[tokio::test]
async fn meeting_is_counted_once_across_replicas_a_move_and_a_rollout() {
    let mut cluster = TestCluster::of(2, 2).await;
    assert_eq!(cluster.proxy(0).metrics().await.get(MEETINGS), Some(0.0));
    cluster.proxy(0).put("standup", "s0").await;
    cluster.proxy(0).tunnel("glance").await.leave().await;

    let tunnels = tokio::join!(cluster.proxy(0).tunnel("standup"), cluster.proxy(1).tunnel("standup"));
    hold_meeting(cluster.proxy(0), "second").await.leave().await;
    poll_until("two meetings", async || cluster.sum(MEETINGS, "").await, |meetings| *meetings >= 2.0).await;
    assert_eq!(cluster.sum(MEETINGS, "").await, 2.0);

    drop(tunnels);
    for replica in 0..2 {
        cluster.replicas[replica].proxy.process.terminate().await;
        cluster.replicas[replica].proxy.restart().await;
        cluster.wait_for_full_mesh().await;
        sleep(Duration::from_secs(2)).await;
    }

    // The move renews the pin, so its age does not show that the meeting has been counted.
    cluster.proxy(1).put("standup", "s1").await;
    let _rejoined = cluster.proxy(1).tunnel("standup").await;
    let _third = hold_meeting(cluster.proxy(0), "third").await;
    assert_eq!(cluster.sum(MEETINGS, "").await, 1.0, "the new processes have counted only the new meeting");
}

#[tokio::test]
async fn upgrade_keeps_the_participants_and_starts_no_meeting() {
    let (proxy, _stub) = TestProxy::with_stub(UPGRADE_SOCKET).await;
    let _tunnels = [hold_meeting(&proxy, "standup").await, proxy.tunnel("standup").await];

    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&proxy).await;
    until_participants(&proxy, json!([2]), json!(2)).await;

    let seconds = async || (proxy.metric("roompin_participant_seconds_total").await, Instant::now());
    let (before, started) = seconds().await;
    let _second = hold_meeting(&proxy, "second").await;
    let (after, ended) = seconds().await;

    assert_eq!(proxy.metric(MEETINGS).await, 1.0);
    // The third participant has joined after 2 s. Each participant can be off by a sample or two.
    let expected = 3.0 * (ended - started).as_secs_f64() - 2.0;
    assert!((after - before - expected).abs() < 9.0, "{} participant-seconds instead of {expected}", after - before);
}

#[tokio::test]
async fn pages_bosh_handshakes_and_joins_have_their_own_latencies() {
    let (proxy, stub) = TestProxy::with_stub("").await;
    proxy.get("/standup").await;
    proxy.send_raw(post("/http-bind?room=standup", "<body rid='1'/>")).await;

    stub.set_delay(Duration::from_millis(1500));
    let mut session = join(&proxy, Transport::Websocket, "standup").await;
    session.echo("<success xmlns='urn:ietf:params:xml:ns:xmpp-sasl'/>").await.unwrap();
    sleep(Duration::from_millis(500)).await;
    session.echo("<x xmlns='http://jabber.org/protocol/muc#user'/>").await.unwrap();

    for kind in ["page", "bosh", "websocket"] {
        proxy.metric_reaches(&format!("roompin_response_seconds_count{{kind=\"{kind}\",shard=\"s1\"}}"), 1.0).await;
    }
    let metrics = proxy.metrics().await;
    assert_eq!(metrics.count("roompin_response_seconds_count"), 3);
    assert!(metrics.sum("roompin_response_seconds_sum", "websocket") >= 1.5, "{metrics:?}");

    assert_eq!(metrics.count("roompin_join_seconds_count"), 1);
    assert!(metrics.sum("roompin_join_seconds_sum", "s1") >= 2.0, "the join includes the handshake: {metrics:?}");
}

#[tokio::test]
async fn traffic_of_a_shard_includes_requests_and_tunnels() {
    let (proxy, _stub) = TestProxy::with_stub("").await;
    let body = "<body rid='1'/>";
    let responses = [proxy.send_raw(get("/standup")).await, proxy.send_raw(post("/http-bind?room=a", body)).await];
    let mut tunnel = proxy.tunnel("standup").await;
    tunnel.echo(&"x".repeat(100)).await;

    // A frame has a header of 2 bytes, and that of a client also has a mask of 4.
    let to_client = responses.iter().map(|response| response.body.len()).sum::<usize>() + 102;
    let expected = [("to_shard", body.len() + 106), ("to_client", to_client)];
    proxy
        .until_metrics(&format!("{expected:?}"), |metrics| {
            expected
                .iter()
                .all(|(direction, bytes)| metrics.sum("roompin_shard_bytes_total", direction) == *bytes as f64)
        })
        .await;
}
