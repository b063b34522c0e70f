//! Failures that real participants experience although the meeting check passes.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::sleep;
use tokio_tungstenite::connect_async;

use super::{
    meetings::destinations,
    run,
    shard::{OPEN, OPTIONAL_TOKEN, PASSWORD, SITE, Shard, Shards, TOKEN},
    until_status,
};
use crate::{
    prosody::session::{Session, Transport},
    support::{CONFERENCE, Port, nginx::nginx_with, proxy::TestProxy, shards::stub, until},
    upgrade::upgrades::{UPGRADE_SOCKET, Upgrades},
};

/// Time for which missing media and a split must last.
const FINDING_DELAY: Duration = Duration::from_secs(30);

/// Enters the room `board` at `address`.
async fn enter(address: std::net::SocketAddr, nick: &str) -> Session {
    let url = format!("http://{address}/xmpp-websocket?room=board");
    let mut session = Session::log_in(Transport::WebSocket, &url, None).await.unwrap();

    let muc = "<x xmlns='http://jabber.org/protocol/muc'/>";
    session
        .send(&format!("<presence xmlns='jabber:client' to='board@{CONFERENCE}/{nick}'>{muc}</presence>"))
        .await
        .unwrap();
    session.expect("presence").await.unwrap();
    session
}

async fn failures(proxy: &TestProxy, step: &str) -> f64 {
    proxy.metric(&format!("roompin_join_failures_total{{shard=\"a\",step=\"{step}\"}}")).await
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn each_failing_step_is_named_and_survives_an_upgrade_but_does_not_affect_routing() {
    let site = format!("{SITE} location /colibri-ws/ {{ return 502; }}");
    let (a, b) = tokio::join!(Shard::with_site("a", PASSWORD, &site), Shard::start("b", PASSWORD));
    let shards = Shards(a, b);

    let proxy = TestProxy::start(&(shards.configuration("", true) + UPGRADE_SOCKET)).await;
    until_status(&proxy, 0, "Healthy").await;

    for room in (0..12).map(|n| format!("room{n}")) {
        proxy.put(&room, "a").await;
        let url = format!("{}/xmpp-websocket?room={room}", proxy.base());
        assert!(Session::connect(Transport::WebSocket, &url, Some("unknown"), async {}).await.is_err());
    }

    let port = Port::reserve();
    let without_upgrade = format!("; location /xmpp-websocket {{ proxy_pass {}; }}", proxy.base());
    let _front = nginx_with(tempfile::tempdir().unwrap(), port.address(), proxy.front(), &without_upgrade).await;

    // Files come from any shard that is ready.
    run(&proxy, "ctl drain b").await;
    for _ in 0..3 {
        let refusal = connect_async(format!("ws://{}/xmpp-websocket?room=room0", port.address())).await.unwrap_err();
        assert!(refusal.to_string().contains("400"), "{refusal}");

        // This is the client's keep-alive request, which is no handshake.
        assert_eq!(proxy.get("/xmpp-websocket?room=room0").await.status, 200);
        assert_eq!(proxy.get("/libs/app.bundle.min.js").await.status, 404);

        // Only the first of these is a participant's request for a page.
        for (host, path) in [("meet.example", "/room0"), ("192.0.2.1", "/admin"), ("meet.example", "/wp/setup.php")] {
            proxy.send_raw(format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: Mozilla/5.0\r\n\r\n")).await;
        }
        assert!(connect_async(format!("ws://{}/colibri-ws/a/conference/endpoint", proxy.front())).await.is_err());
    }
    assert_eq!(join_all(["page", "websocket", "login"].map(|step| failures(&proxy, step))).await, [6.0, 6.0, 12.0]);

    run(&proxy, "ctl ready b").await;
    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&proxy).await;

    for text in [
        "a: the last 12 logins with a password were refused",
        "a: the last 3 XMPP WebSockets arrived without their Upgrade header",
        "a: the last 3 requests for libs/app.bundle.min.js got status 404",
        "a: the last 3 WebSockets to its bridges got status 502",
        "a: the last 3 requests for a meeting's page got status 404",
        "5 warnings",
    ] {
        until_status(&proxy, 1, text).await;
    }
    assert_eq!(destinations(&proxy).await, "ab");
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn websockets_that_reach_their_bridge_only_sometimes_are_reported() {
    let bridge = stub("bridge").await;
    let forward = "proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade";
    let site = format!(
        "{SITE} location /colibri-ws/ {{ return 404; }} location /colibri-ws/own/ {{ proxy_pass http://{}; {forward}; }}",
        bridge.addr
    );
    let shard = Shard::with_site("a", OPEN, &site).await;
    let proxy = TestProxy::for_shards(&[("a", shard.address())], "").await;

    for (conference, id) in ["other", "own"].repeat(6).into_iter().enumerate() {
        let result = connect_async(format!("ws://{}/colibri-ws/{id}/{conference}/endpoint", proxy.front())).await;
        assert_eq!(result.is_ok(), id == "own");
    }
    until_status(&proxy, 1, "a: 6 of the last 12 WebSockets to its bridges got status 404").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn missing_media_and_a_split_meeting_are_reported_while_they_last() {
    let shards = Shards::start(OPEN, OPEN).await;
    let proxy = shards.proxy("", true).await;
    until_status(&proxy, 0, "Healthy").await;

    shards.0.set_fault("media-blocked");
    proxy.put("board", "a").await;
    let _through_proxy = enter(proxy.front(), "ann").await;
    let bypassing = enter(shards.1.address(), "bob").await;
    assert_eq!(run(&proxy, "ctl status").await.0, 0);

    sleep(FINDING_DELAY).await;
    until_status(&proxy, 1, "a: the bridge bridge has received no media").await;
    until_status(&proxy, 1, "it announces [2001:db8::1]:10000\n").await;
    until_status(&proxy, 1, "b: it hosts 1 meeting that the proxies have not placed there").await;
    assert_eq!(destinations(&proxy).await, "ab");

    shards.0.set_fault("allocation-fails");
    until_status(&proxy, 1, "a: Jicofo has found no bridge for 1 meeting").await;

    shards.0.set_fault("media-works allocation-works");
    drop(bypassing);
    until_status(&proxy, 0, "Healthy").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn missing_media_is_awaited_and_then_critical_unless_another_shard_works() {
    let shards = Shards::start(OPEN, OPEN).await;
    let proxy = shards.proxy("", true).await;
    run(&proxy, "ctl drain b").await;
    until_status(&proxy, 0, "Healthy").await;

    shards.0.set_fault("media-blocked");
    until_status(&proxy, 0, "PENDING   a: participants are connecting").await;
    assert_eq!(run(&proxy, "ctl status --wait 1s").await.0, 1);
    assert_eq!(proxy.get("/roompin:health").await.status, 200);

    sleep(FINDING_DELAY).await;
    until_status(&proxy, 2, "CRITICAL  a: the bridge bridge has received no media").await;
    assert_eq!(proxy.get("/roompin:health").await.status, 503);
    assert_eq!(destinations(&proxy).await, "a");

    run(&proxy, "ctl ready b").await;
    until_status(&proxy, 1, "WARNING   a: the bridge bridge has received no media").await;
    assert_eq!(proxy.get("/roompin:health").await.status, 200);
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn failure_of_a_shard_is_remembered_with_the_calls_that_it_cut() {
    let mut shards = Shards::start(OPEN, OPEN).await;
    let proxy = shards.proxy("", false).await;
    proxy.put("board", "a").await;
    let calls = [enter(proxy.front(), "ann").await, enter(proxy.front(), "bob").await];
    until_status(&proxy, 0, "ok 2/2").await;
    until_status(&proxy, 0, "1 replica, 2 participants)").await;

    // This participant hangs up just before the failure.
    drop(enter(proxy.front(), "cy").await);
    until("the tunnel has closed", async || proxy.metric("roompin_tunnels_open{shard=\"a\"}").await == 2.0).await;
    until_status(&proxy, 0, "ok 3/3").await;

    shards.0.prosody.process.kill();
    proxy.until_state("a", "down").await;
    drop(calls);
    until_status(&proxy, 1, "Include").await;
    assert_eq!(proxy.visit("board").await, "b");

    shards.0.prosody.process.restart();
    until_status(&proxy, 0, "a: the shard failed at").await;
    until_status(&proxy, 0, "1 room moved, and 2 participants lost the connection").await;
    until_status(&proxy, 0, "(resumed: 0, asked to rejoin: 0, entered again: unknown)").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn mistakes_in_prosody_are_named_with_their_own_cures() {
    let edit = |configuration: String| {
        let account = "'client_proxy'\ntarget_address = 'focus@auth.meet.test'";
        let hosts = format!(
            "VirtualHost 'auth.meet.test'\nauthentication = 'anybody'\nssl = {{ key = 'missing.key' }}\n\
             VirtualHost 'guest.meet.test'\napp_id = 'test'\n{TOKEN}\nComponent 'old.meet.test' 'muc'\nstorage = 'null'"
        );
        configuration.replace("'client_proxy'", account) + &hosts
    };
    let (a, b) =
        tokio::join!(Shard::edited("a", OPTIONAL_TOKEN, SITE, edit), Shard::edited("b", OPTIONAL_TOKEN, SITE, edit));
    let shards = Shards(a, b);

    let url = format!("{}/xmpp-websocket", shards.1.prosody.base());
    let _jicofo = Session::log_in(Transport::WebSocket, &url, Some("focus@auth.meet.test")).await.unwrap();

    for shard in [&shards.0, &shards.1] {
        shard.append_to_config_js("config.hosts.anonymousdomain = 'guest.meet.test';");
    }
    let proxy = shards.proxy("", true).await;
    until_status(&proxy, 1, "a, b: no guest can join").await;
    until_status(&proxy, 1, "a, b: Jicofo's account is not an admin").await;
    until_status(&proxy, 1, "a, b: Prosody cannot read the storage").await;

    shards.0.set_fault("jicofo-stopped");
    shards.1.set_fault("jicofo-stopped");
    until_status(&proxy, 2, "a: Jicofo does not respond\n          Prosody cannot read the TLS key").await;
    until_status(&proxy, 2, "b: Jicofo does not respond\n          Jicofo's roster lacks").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn guest_domain_that_config_js_lacks_is_reported_for_each_login() {
    let edit = |configuration: String| configuration + "VirtualHost 'guest.meet.test'\nauthentication = 'anonymous'";
    let (a, b) = tokio::join!(Shard::edited("a", TOKEN, SITE, edit), Shard::edited("b", PASSWORD, SITE, edit));

    let shards = Shards(a, b);
    let proxy = shards.proxy("", false).await;
    until_status(&proxy, 2, "a, b: Prosody has a guest domain that config.js does not name").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn tokens_need_no_check_of_their_room_if_they_name_none() {
    let edit = |configuration: String| configuration.replace(", 'token_verification'", "");
    let without_room = format!("{TOKEN}; asap_require_room_claim = false");
    let (a, b) = tokio::join!(Shard::edited("a", TOKEN, SITE, edit), Shard::edited("b", &without_room, SITE, edit));

    let shards = Shards(a, b);
    let proxy = shards.proxy("", true).await;
    until_status(&proxy, 1, "differ in Prosody's asap_require_room_claim").await;
    until_status(&proxy, 1, " a: Prosody does not check which room a token is for").await;
}
