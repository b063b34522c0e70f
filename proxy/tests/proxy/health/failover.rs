//! Tests of which rooms leave a failing shard, and of their destinations.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use super::{
    run,
    shard::{OPEN, Shards, TOKEN},
    until_status,
};
use crate::{
    prosody::session::{Session, Transport},
    support::{DOMAIN, poll_until, proxy::TestProxy},
};

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn session_keeps_its_own_room_unless_the_fault_has_ended_its_call() {
    let check = async |(fault, transport, expected): (&str, Transport, &str)| {
        let shards = Shards::start(OPEN, OPEN).await;
        let proxy = shards.proxy("", true).await;
        until_status(&proxy, 0, "Healthy").await;
        proxy.put("board", "a").await;
        proxy.put("idle", "a").await;

        let url = format!("{}/{}?room=board", proxy.base(), transport.endpoint().trim_start_matches('/'));
        let mut session = Session::log_in(transport, &url, None).await.unwrap();

        shards.0.set_fault(fault);
        // While a call can continue on the faulty shard, further participants cannot join it, which is critical.
        until_status(&proxy, if fault == "bridge-unhealthy" { 1 } else { 2 }, "a: ").await;
        proxy.until_state("a", "down").await;
        session.send_iq("get", DOMAIN, "<ping xmlns='urn:xmpp:ping'/>").await.unwrap();

        poll_until("the idle room moves", async || proxy.visit("idle").await, |shard| shard == "b").await;
        assert_eq!(proxy.visit("board").await, expected, "{fault}");
    };

    let cases = [
        ("bridge-unhealthy", Transport::WebSocket, "b"),
        ("bridge-stopping", Transport::WebSocket, "a"),
        ("bridge-stopping allocation-refused", Transport::Bosh, "b"),
        ("bad-gateway", Transport::Bosh, "a"),
    ];
    join_all(cases.map(check)).await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn drained_shard_takes_the_rooms_of_the_last_one_only_if_it_has_the_same_secret() {
    let check = async |(secret, why, expected): (&str, &str, Option<&str>)| {
        let mut shards = Shards::start(TOKEN, &TOKEN.replace("right", secret)).await;
        let configuration = shards.configuration("login: jwt", true) + "rooms: {fail_over_to_drained: true}\n";
        let proxy = TestProxy::start(&configuration).await;

        run(&proxy, "ctl drain b").await;
        run(&proxy, "ctl status --wait").await;
        proxy.until_shard("b", why, |shard| shard["why"].to_string().contains(why)).await;
        assert_eq!(proxy.visit("board").await, "a");
        assert_eq!(run(&proxy, "ctl status").await.1.contains("app_secret"), expected.is_none());

        shards.0.nginx.kill();
        proxy.until_state("a", "down").await;
        assert_eq!(proxy.get("/http-bind?room=board").await.shard.as_deref(), expected);

        run(&proxy, "ctl down a").await;
        run(&proxy, "ctl status").await;
        assert_eq!(proxy.get("/http-bind?room=board").await.shard.as_deref(), expected);
        assert_eq!(proxy.get("/http-bind?room=new").await.status, 503);
    };

    join_all([("right", "is a last resort", Some("b")), ("old", "is not a last resort", None)].map(check)).await;
}

/// Tries to resume a session in the room `board`, as a page with the script does.
async fn resume_lost_session(proxy: &TestProxy) -> Session {
    let query = "room=board&previd=lost&roompin-rules=id&roompin-room=board@muc.test";
    let url = format!("{}/xmpp-websocket?{query}", proxy.base());

    let mut session = Session::connect(Transport::WebSocket, &url, None, async {}).await.unwrap();
    session.send("<resume xmlns='urn:xmpp:sm:3' previd='lost' h='0'/>").await.unwrap();
    session
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn refusal_to_resume_waits_until_jicofo_and_a_bridge_are_back() {
    let check = async |fault: &str| {
        let shards = Shards::start(OPEN, OPEN).await;
        let configuration = shards.configuration("", true) + "tunnels: {rejoin: {muc_domains: [muc.test]}}\n";
        let proxy = TestProxy::start(&configuration).await;
        run(&proxy, "ctl down b").await;
        shards.0.set_fault(fault);
        until_status(&proxy, 2, "no meeting can start").await;

        // The proxy's own ping can fail before the module has reported the outage, on which the wait depends.
        tokio::time::sleep(Duration::from_secs(4)).await;
        let mut session = resume_lost_session(&proxy).await;
        assert!(timeout(Duration::from_secs(4), session.receive()).await.is_err(), "{fault}");

        shards.0.set_fault("");
        session.expect("failed").await.unwrap();
    };

    join_all(["jicofo-stopped", "bridge-stopped"].map(check)).await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn lost_sessions_do_not_keep_their_room_on_a_shard_whose_jicofo_finds_no_bridge() {
    let shards = Shards::start(OPEN, OPEN).await;
    let configuration = shards.configuration("", true) + "tunnels: {rejoin: {muc_domains: [muc.test]}}\n";
    let proxy = TestProxy::start(&configuration).await;
    until_status(&proxy, 1, "2 of 2 shards ready").await;
    proxy.put("board", "a").await;

    shards.0.set_fault("jicofo-absent");
    until_status(&proxy, 1, "unknown to Jicofo").await;
    let mut sessions = [resume_lost_session(&proxy).await, resume_lost_session(&proxy).await];

    for session in &mut sessions {
        assert_eq!(timeout(Duration::from_secs(60), session.receive()).await.unwrap().unwrap().name, "failed");
    }
    assert_eq!(proxy.visit("board").await, "b");
}
