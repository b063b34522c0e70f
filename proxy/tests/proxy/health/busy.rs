//! Shards that are slow or overloaded, but on which calls continue.

use std::time::Duration;

use futures_util::future::join_all;
use router_core::registry::MAX_SILENCE;
use tokio::{io::AsyncWriteExt, net::TcpStream, time::sleep};

use super::{
    meetings::{destinations, log_in},
    run,
    shard::{OPEN, Shards, TOKEN},
    until_status,
};
use crate::{
    prosody::session::{Session, Transport},
    support::{DOMAIN, poll_until, proxy::TestProxy, raise_file_limit},
};

/// Starts a proxy whose checks have passed, with the room `board` on shard `a`.
async fn proxy(shards: &Shards, fields: &str, uses_module: bool, probes: &str) -> TestProxy {
    let proxy = TestProxy::start(&shards.configuration(fields, uses_module).replace("probes: {}", probes)).await;
    for shard in ["a", "b"] {
        let checks = format!("roompin_probe_results_total{{probe=\"http\",result=\"ok\",shard=\"{shard}\"}}");
        proxy.metric_reaches(&checks, 3.0).await;
    }

    poll_until("a accepts the room", async || proxy.put("board", "a").await.status, |status| *status == 200).await;
    proxy
}

async fn call(proxy: &TestProxy) -> Session {
    let url = format!("{}/xmpp-websocket?room=board", proxy.base());
    Session::log_in(Transport::WebSocket, &url, None).await.unwrap()
}

async fn ping(call: &mut Session) {
    call.send_iq("get", DOMAIN, "<ping xmlns='urn:xmpp:ping'/>").await.unwrap();
}

async fn assert_never_down(proxy: &TestProxy) {
    assert_eq!(proxy.get("/config.js?room=board").await.shard.as_deref(), Some("a"));

    let (_, events) = run(proxy, "ctl events").await;
    assert!(!events.contains("to down"), "{events}");
}

/// There is no call, so only the late responses to the checks, or the module's feed, show that Prosody is alive.
#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn slow_prosody_keeps_its_rooms_and_gets_new_ones_only_if_all_are_slow() {
    let check = async |(uses_module, probes)| {
        let shards = Shards::start(OPEN, OPEN).await;
        let proxy = proxy(&shards, "", uses_module, probes).await;

        shards.0.set_fault("prosody-slow");
        until_status(&proxy, 1, "a: it is slow").await;
        assert_eq!(destinations(&proxy).await, "b");

        sleep(MAX_SILENCE + Duration::from_secs(3)).await;
        assert_never_down(&proxy).await;
        assert!(!proxy.process.log().contains("Jicofo"), "{}", proxy.process.log());

        shards.1.set_fault("prosody-slow");
        proxy.until_shard("b", "is slow", |shard| shard["why"].to_string().contains("it is slow")).await;
        assert!(!destinations(&proxy).await.is_empty());

        shards.0.set_fault("");
        shards.1.set_fault("");
        let (code, status) = run(&proxy, "ctl status --wait").await;
        assert_eq!(code, 0, "{status}");
    };

    // With the second check, only the meeting check notices the delay.
    join_all([(false, "probes: {}"), (true, "probes: {http: {path: /config.js}}")].map(check)).await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn login_of_a_slow_shard_is_verified() {
    let shards = Shards::start(TOKEN, TOKEN).await;
    shards.0.set_fault("login-slow");

    // With only one shard in service, the room is placed there as soon as its login is verified.
    let proxy = shards.proxy("login: jwt", false).await;
    run(&proxy, "ctl drain b").await;
    proxy.until_state("a", "ready").await;
    assert!(log_in(&proxy, "right").await);
    assert_eq!(proxy.visit("board").await, "a");
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn call_survives_while_nginx_has_no_connections_left() {
    let shards = Shards::start(OPEN, OPEN).await;
    let proxy = proxy(&shards, "", true, "probes: {}").await;
    let mut call = call(&proxy).await;

    // nginx has 512 connections by default, and does not reclaim one on which a request has begun.
    let mut held = Vec::new();
    let exhaust = async {
        loop {
            let mut stream = TcpStream::connect(shards.0.address()).await.unwrap();
            let _ = stream.write_all(b"GET /").await;
            held.push(stream);
            sleep(Duration::from_millis(if held.len() < 520 { 1 } else { 250 })).await;
        }
    };
    let observe = async {
        until_status(&proxy, 1, "worker_connections").await;
        for _ in 0..10 {
            ping(&mut call).await;
            sleep(Duration::from_secs(1)).await;
        }
    };
    raise_file_limit(2_048);
    tokio::select! {
        () = exhaust => {}
        () = observe => {}
    }

    drop(held);
    assert_never_down(&proxy).await;
    ping(&mut call).await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn call_survives_a_rate_limit_on_the_checked_path() {
    let shards = Shards::start(OPEN, OPEN).await;
    let proxy = proxy(&shards, "", true, "probes: {}").await;
    let mut call = call(&proxy).await;

    shards.0.set_fault("rate-limit");
    until_status(&proxy, 1, "limit_req").await;
    sleep(Duration::from_secs(10)).await;

    assert_never_down(&proxy).await;
    ping(&mut call).await;
}

/// No proxy polls either shard meanwhile, which must not be taken for a stall.
#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn bridges_are_recovering_after_a_stall_that_makes_jicofo_give_them_up() {
    let shards = Shards::start(OPEN, OPEN).await;
    until_status(&shards.proxy("", true).await, 0, "Healthy").await;

    shards.0.prosody.process.signal("STOP");
    sleep(Duration::from_secs(43)).await;
    shards.0.prosody.process.signal("CONT");

    let proxy = shards.proxy("", true).await;
    until_status(&proxy, 1, "  a: no bridge accepts conferences (1 recovering)").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn status_is_not_healthy_if_its_own_check_does_not_finish() {
    let shards = Shards::start(OPEN, OPEN).await;
    let proxy = shards.proxy("", true).await;
    until_status(&proxy, 0, "Healthy").await;

    shards.0.prosody.process.signal("STOP");
    let (_, status) = run(&proxy, "ctl status").await;
    shards.0.prosody.process.signal("CONT");

    assert!(!status.contains("Healthy"), "{status}");
}
