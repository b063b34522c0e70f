//! A client whose session cannot be resumed is told so, and does not spend seconds on trying.

use std::time::Duration;

use tokio::time::timeout;

use super::{
    address::{Spelling, service_url},
    session::{Session, Transport},
};
use crate::support::{
    Prosody, TestProxy,
    cluster::TestCluster,
    fixed,
    relay::{Relay, Wire},
    shards::named,
    stub,
};

/// Somebody on one of two shards, behind a proxy with default settings.
struct Meeting {
    proxy: TestProxy,
    person: Session,
    /// Each with what stands for its web server; that of the room first.
    shards: Vec<(Prosody, Relay)>,
}

/// Two shards, and the section that names them.
async fn shards() -> (Vec<(Prosody, Relay)>, String) {
    let mut shards = Vec::new();
    for name in ["a", "b"] {
        let prosody = Prosody::start(name).await;
        let web = Relay::start(prosody.address()).await;
        shards.push((prosody, web));
    }
    let section = named(&shards.iter().map(|(prosody, web)| (prosody.name(), web.address)).collect::<Vec<_>>());
    (shards, section)
}

/// The series that counts a shard's answers to probes.
fn answers(shard: &Prosody) -> String {
    format!("roompin_probe_results_total{{probe=\"http\",result=\"ok\",shard=\"{}\"}}", shard.name())
}

impl Meeting {
    async fn start(more: &str) -> Self {
        let (shards, section) = shards().await;
        Self::through(TestProxy::start(&(section + more)).await, shards).await
    }

    async fn through(proxy: TestProxy, mut shards: Vec<(Prosody, Relay)>) -> Self {
        for (prosody, _) in &shards {
            proxy.metric_reaches(&answers(prosody), 3.0).await;
        }
        let url = service_url(&proxy.base(), "/xmpp-websocket", Some(("standup", Spelling::Twice))) + "&release=r1";
        let mut person = Session::connect(Transport::WebSocket, &url, None, async {}).await.unwrap();
        person.bind().await.unwrap();
        let home = person.shard().await.unwrap();
        shards.sort_by_key(|(prosody, _)| prosody.name() != home);
        Self { proxy, person, shards }
    }

    /// Whether the connection ends with a stream error, and as RFC 7395 wants it.
    async fn is_told(&mut self) -> bool {
        let mut next = async || {
            let end = timeout(Duration::from_secs(15), self.person.receive()).await.expect("an end in time");
            format!("{:#}", end.unwrap_err())
        };
        let told = next().await.contains("<system-shutdown ");
        if told {
            assert!(next().await.contains("<close "));
            assert!(next().await.contains("Restart"));
        }
        told
    }
}

#[tokio::test]
async fn who_loses_the_shard_is_told() {
    let mut meeting = Meeting::start("").await;
    meeting.shards[0].0.process.kill();
    assert!(meeting.is_told().await);
    let room = meeting.proxy.json("/v1/rooms/standup").await;
    assert_eq!((&room["shard"], &room["epoch"]), (&meeting.shards[1].0.name().into(), &2.into()), "without a request");
}

/// It takes the vote of the other replica, which has nobody there and has just had an answer.
#[tokio::test]
async fn who_is_alone_on_a_replica_is_told_too() {
    let (shards, section) = shards().await;
    let mut cluster = TestCluster::with(Vec::new());
    cluster.open(2, |_, plan| (plan.shards, plan.probes) = (section.clone(), "")).await;
    let mut meeting = Meeting::through(cluster.replicas.remove(0).proxy, shards).await;
    let (other, answers) = (cluster.proxy(0), answers(&meeting.shards[0].0));
    let so_far = other.metrics().await.get(&answers).unwrap();
    other.metric_reaches(&answers, so_far.max(3.0) + 1.0).await;
    meeting.shards[0].0.process.kill();
    assert!(meeting.is_told().await);
}

/// Only its next request says what it prefers.
#[tokio::test]
async fn a_room_with_a_preference_is_not_moved_without_a_request() {
    let mut meeting = Meeting::start("rooms: {prefer: {release_parameter: release}}\n").await;
    meeting.shards[0].0.process.kill();
    assert!(!meeting.is_told().await);
}

/// Its web server takes connections and says nothing, so that each probe takes its time.
#[tokio::test]
async fn nobody_waits_long_for_probes() {
    let mut meeting = Meeting::start("probes: {http: {path: /http-bind, timeout: 2s}}\n").await;
    meeting.shards[0].1.set(Wire::Broken);
    meeting.shards[0].0.process.until_logged(&["Client disconnected"]).await;
    meeting.shards[0].1.set(Wire::Silent);
    assert!(!meeting.is_told().await);
}

#[tokio::test]
async fn whose_room_is_moved_is_told() {
    let mut meeting = Meeting::start("").await;
    assert_eq!(meeting.proxy.put("standup", meeting.shards[1].0.name()).await.status, 200);
    assert!(meeting.is_told().await);
}

#[tokio::test]
async fn who_only_loses_a_connection_may_resume() {
    let mut meeting = Meeting::start("").await;
    meeting.shards[0].1.set(Wire::Broken);
    meeting.shards[0].0.process.until_logged(&["Client disconnected"]).await;
    meeting.shards[0].1.set(Wire::Whole);
    assert!(!meeting.is_told().await);
}

/// It may be only the web server that is gone.
#[tokio::test]
async fn who_has_no_other_shard_may_resume() {
    let mut meeting = Meeting::start("").await;
    meeting.shards[1].1.set(Wire::Broken);
    meeting.proxy.until_state(meeting.shards[1].0.name(), "down").await;
    meeting.shards[0].1.set(Wire::Broken);
    assert!(!meeting.is_told().await);
}

#[tokio::test]
async fn a_tunnel_of_another_protocol_gets_no_xmpp() {
    let shards = [stub("a").await, stub("b").await];
    let proxy = TestProxy::start(&fixed(&shards)).await;
    let mut tunnel = proxy.tunnel("standup").await;
    let other = if tunnel.who().await == "a" { "b" } else { "a" };
    assert_eq!(proxy.put("standup", other).await.status, 200);
    let last = tunnel.next().await.unwrap().unwrap();
    assert!(last.is_close(), "{last:?}");
}
