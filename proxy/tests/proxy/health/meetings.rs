//! Shards on which no meeting can start, or which admit too many people.

use std::{collections::BTreeSet, fs};

use futures_util::{SinkExt, StreamExt, future::join_all};
use serde_json::json;
use tokio_tungstenite::{
    connect_async,
    tungstenite::{Message, client::IntoClientRequest},
};

use super::{
    run,
    shard::{OPEN, OPTIONAL_TOKEN, PASSWORD, SITE, Shard, Shards, TOKEN, WITH_GUESTS},
    until_status,
};
use crate::{
    support::{
        prosody::token,
        proxy::{TestProxy, rooms},
        until,
    },
    upgrade::upgrades::{UPGRADE_SOCKET, Upgrades},
};

/// Returns the names of the shards that receive new rooms.
pub(super) async fn destinations(proxy: &TestProxy) -> String {
    let placed = proxy.visit_all(&rooms(&format!("new{}-", rand::random::<u32>()), 40)).await;
    placed.into_values().collect::<BTreeSet<_>>().into_iter().collect()
}

/// Returns whether a client can log in to the shard of the room `board`, with a token that is signed with `secret`.
pub(super) async fn log_in(proxy: &TestProxy, secret: &str) -> bool {
    log_in_with(proxy, &token(secret, "board", &json!({}))).await
}

async fn log_in_with(proxy: &TestProxy, token: &str) -> bool {
    let url = format!("ws://{}/xmpp-websocket?room=board&token={token}", proxy.front());
    let mut request = url.into_client_request().unwrap();
    request.headers_mut().insert("sec-websocket-protocol", "xmpp".parse().unwrap());
    let Ok((mut socket, _)) = connect_async(request).await else { return false };

    socket
        .send(Message::text("<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='meet.test' version='1.0'/>"))
        .await
        .unwrap();
    while !socket.next().await.unwrap().unwrap().to_string().contains("mechanism") {}

    socket.send(Message::text("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='ANONYMOUS'/>")).await.unwrap();
    socket.next().await.unwrap().unwrap().to_string().contains("success")
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn correct_sites_raise_no_alarm_during_a_reload_a_drain_and_an_upgrade() {
    let check = async |(login, fields, shown): (&str, &str, &str)| {
        let shards = Shards::start(login, login).await;
        let configuration = |uses_module| shards.configuration(fields, uses_module) + UPGRADE_SOCKET;
        let proxy = TestProxy::start(&configuration(false)).await;
        assert_eq!(destinations(&proxy).await, "ab");
        until_status(&proxy, 0, &format!("not checked  {shown}  ")).await;

        assert!(proxy.reload(&configuration(true)).await);
        until_status(&proxy, 0, &format!("ok      1        {shown}  ")).await;
        until_status(&proxy, 0, "Healthy").await;

        let mut upgrades = Upgrades::default();
        upgrades.upgrade(&proxy).await;
        assert_eq!(destinations(&proxy).await, "ab");
        assert_eq!(run(&proxy, "ctl status --wait").await.0, 0);
        assert!(!proxy.process.log().contains("the meeting check fails"), "{}", proxy.process.log());

        run(&proxy, "ctl drain a").await;
        shards.0.set_fault("jicofo-stopped");
        until_status(&proxy, 0, "a: Jicofo does not respond").await;
        assert!(!shards.0.prosody.process.log().contains("traceback"));
    };

    let sites = [
        (OPEN, "", "open"),
        (TOKEN, "login: jwt, guests: false", "jwt"),
        (OPTIONAL_TOKEN, "login: jwt", "jwt with guests"),
        (PASSWORD, "login: password", "password"),
        (WITH_GUESTS, "login: password, guests: true", "password with guests"),
        // The section is only a floor, so it may be out of date.
        (PASSWORD, "login: open", "password"),
        (TOKEN, "login: password, guests: true", "jwt"),
    ];
    join_all(sites.map(check)).await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn failing_shard_keeps_its_rooms_and_gets_new_ones_only_if_all_fail() {
    let check = async |login, uses_module, faults: &[(&str, &str)]| {
        let shards = Shards::start(login, login).await;
        let proxy = shards.proxy("", uses_module).await;
        proxy.put("board", "a").await;

        for (fault, cause) in faults {
            shards.0.set_fault(fault);
            until_status(&proxy, 1, &format!("a: {cause}")).await;
            assert_eq!(destinations(&proxy).await, "b", "{fault}");
            assert_eq!(proxy.visit("board").await, "a");
            assert_eq!(run(&proxy, "ctl evacuate b").await.0, 1);

            shards.1.set_fault(fault);
            until_status(&proxy, 2, "no meeting can start on any shard").await;
            // The emptier shard gets the first rooms.
            until("both shards get rooms", async || destinations(&proxy).await == "ab").await;
            assert_eq!(
                proxy.metric("roompin_findings{kind=\"no_meeting\",severity=\"critical\",shard=\"\"}").await,
                1.0
            );

            shards.0.set_fault("");
            shards.1.set_fault("");
            assert_eq!(run(&proxy, "ctl status --wait").await.0, 0);
        }
    };

    let jicofo = ["jicofo-stopped", "jicofo-frozen"].map(|fault| (fault, "Jicofo does not respond"));
    let websocket = ["no-location", "bad-gateway"].map(|fault| (fault, "the XMPP WebSocket's handshake"));
    let bridges = [
        ("bridge-stopped", "no bridge is"),
        ("bridge-stopping", "no bridge accepts"),
        ("jicofo-absent bridge-stopped", "no bridge accepts conferences (0 connected)"),
    ];
    tokio::join!(
        check(OPEN, false, &jicofo),
        check(TOKEN, true, &jicofo),
        check(OPEN, false, &websocket),
        check(OPEN, true, &bridges)
    );
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn rooms_survive_a_restart_of_nginx_and_leave_a_shard_whose_bridge_stays_frozen() {
    let mut shards = Shards::start(OPEN, OPEN).await;
    let proxy = shards.proxy("", true).await;
    proxy.put("board", "a").await;

    shards.0.nginx.kill();
    shards.0.nginx.restart();
    shards.0.set_fault("bridge-frozen");
    proxy.until_shard("a", "the cause", |shard| shard["why"] == "no bridge is connected to Jicofo").await;

    tokio::time::sleep(std::time::Duration::from_secs(12)).await;
    assert_eq!(proxy.visit("board").await, "a");
    proxy.until_state("a", "down").await;
    // If a check has noticed the restart of nginx, the room first waits for the shard's recovery.
    until("the room leaves", async || proxy.visit("board").await == "b").await;

    shards.0.set_fault("");
    until_status(&proxy, 1, "1 recovering").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn shard_that_is_more_open_than_another_gets_no_new_room_until_that_one_is_drained() {
    let check = async |(a, b, fields, cause): (&str, &str, &str, &str)| {
        let mut shards = Shards::start(a, b).await;
        shards.0.set_fault(if a == b { "jicofo-open" } else { "" });
        let configuration = shards.configuration(fields, false) + UPGRADE_SOCKET + "snapshot: {path: pins}\n";
        let mut proxy = TestProxy::start(&configuration).await;

        until_status(&proxy, 2, &format!("a: {cause}, so it is more open than b")).await;
        assert_eq!(destinations(&proxy).await, "b", "{cause}");
        assert_eq!(proxy.shard("a").await["stricter_shard"], "b");
        assert_eq!(run(&proxy, "ctl evacuate b").await.0, 1);

        // A failure does not open the site, even after a restart and an upgrade.
        shards.1.nginx.kill();
        proxy.until_state("b", "down").await;
        proxy.process.terminate().await;
        proxy.restart().await;
        proxy.until_state("b", "down").await;
        let mut upgrades = Upgrades::default();
        upgrades.upgrade(&proxy).await;
        assert_eq!(proxy.get("/http-bind?room=last").await.status, 503, "{cause}");

        run(&proxy, "ctl drain b").await;
        assert_eq!(destinations(&proxy).await, "a", "{cause}");

        // The rooms that the shard has stay there.
        assert_eq!(proxy.visit("board").await, "a");
        run(&proxy, "ctl ready b").await;
        proxy.until_state("a", "draining").await;
        assert_eq!(proxy.visit("board").await, "a");
    };

    let sites = [
        (OPEN, PASSWORD, "", "it requires no login"),
        (OPEN, TOKEN, "login: open", "it requires no login"),
        (WITH_GUESTS, TOKEN, "", "it admits guests"),
        (WITH_GUESTS, WITH_GUESTS, "", "its Jicofo requires no login"),
    ];
    join_all(sites.map(check)).await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn tokens_and_passwords_have_no_order_and_are_only_reported() {
    let shards = Shards::start(TOKEN, PASSWORD).await;
    let proxy = shards.proxy("", false).await;

    until_status(&proxy, 2, "the login is jwt on a, but password on b").await;
    assert_eq!(destinations(&proxy).await, "ab");
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn shard_that_is_more_open_than_stated_gets_no_room_even_as_the_last_one() {
    let check = async |(login, fields): (&str, &str)| {
        let shards = Shards::start(login, TOKEN).await;
        let proxy = shards.proxy(fields, false).await;
        assert_eq!(destinations(&proxy).await, "b");
        until_status(&proxy, 2, "The shard gets no rooms").await;

        run(&proxy, "ctl drain b").await;
        assert_eq!(proxy.get("/http-bind?room=last").await.status, 503);
    };

    join_all([(OPEN, "login: jwt"), (OPTIONAL_TOKEN, "login: jwt, guests: false")].map(check)).await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn shard_on_which_guests_can_start_meetings_gets_no_new_rooms() {
    let check = async |(login, fields)| {
        let shards = Shards::start(login, login).await;
        shards.0.set_fault("jicofo-open");
        let proxy = shards.proxy(fields, true).await;

        until_status(&proxy, 2, "a: guests can start meetings, so it is more open than").await;
        assert_eq!(destinations(&proxy).await, "b");
        assert_eq!(run(&proxy, "ctl evacuate b").await.0, 1);

        drop(proxy);
        shards.1.set_fault("jicofo-open");
        let proxy = shards.proxy(fields, true).await;
        if login == WITH_GUESTS {
            until_status(&proxy, 2, "a, b: guests can start meetings, so it is more open than jitsi.login").await;
            assert_eq!(proxy.get("/http-bind?room=last").await.status, 503);
        } else {
            // The tokens may serve only to identify moderators.
            until_status(&proxy, 1, "a, b: guests seem able to start meetings").await;
            assert_eq!(destinations(&proxy).await, "ab");
        }
    };

    join_all([(WITH_GUESTS, "login: password"), (OPTIONAL_TOKEN, "login: jwt")].map(check)).await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn logins_of_the_check_leave_no_files_on_the_shard() {
    // Like Jitsi's anonymous users, these may store data.
    let login = "authentication = 'anonymous'; allow_anonymous_storage = true; storage = { pep = 'internal' }";
    let with_bookmarks = |configuration: String| configuration.replace("\"disco\",", "'disco', 'bookmarks',");
    let shard = Shard::edited("a", login, SITE, with_bookmarks).await;
    let proxy = TestProxy::for_shards(&[("a", shard.address())], "jitsi: {domain: meet.example}\n").await;
    run(&proxy, "ctl status").await;

    let directory = shard.prosody.key_file().with_file_name("data/meet%2etest/pep");
    until("the files have been deleted", async || fs::read_dir(&directory).is_ok_and(|files| files.count() == 0)).await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn status_announces_that_a_login_which_cannot_be_tested_again_will_refuse_clients() {
    let mut shards = Shards::start(TOKEN, TOKEN).await;
    let proxy = shards.proxy("login: jwt", false).await;
    proxy.until_shard("a", "its login is verified", |shard| shard["state"] == "ready").await;
    proxy.put("board", "a").await;

    shards.0.set_fault("limited");
    until_status(&proxy, 1, "as from a rate limit").await;
    assert!(!proxy.json("/v1/status").await.to_string().contains("cannot be verified"));

    shards.0.set_fault("forbidden");
    until_status(&proxy, 2, "a: its login cannot be verified again, so after the next restart").await;
    assert_eq!(proxy.visit("board").await, "a");

    shards.0.nginx.kill();
    shards.0.nginx.restart();
    until_status(&proxy, 1, "a: its login cannot be verified, so clients are not sent to it").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn nobody_gets_in_when_prosody_restarts_without_its_login() {
    let check = async |uses_module| {
        let mut shards = Shards::start(TOKEN, TOKEN).await;
        let proxy = shards.proxy("login: jwt", uses_module).await;
        proxy.until_shard("a", "its login is verified", |shard| shard["state"] == "ready").await;
        proxy.put("board", "a").await;

        let path = shards.0.prosody.key_file().with_file_name("prosody.cfg.lua");
        fs::write(&path, fs::read_to_string(&path).unwrap().replace(TOKEN, OPEN)).unwrap();
        shards.0.prosody.process.kill();
        proxy.until_shard("a", "the loss", |shard| shard["state"] != "ready").await;
        shards.0.prosody.process.restart();

        let attempts = (0..100).map(async |n| {
            tokio::time::sleep(std::time::Duration::from_millis(20 * n)).await;
            log_in(&proxy, "wrong").await
        });
        assert!(!join_all(attempts).await.contains(&true));
        until_status(&proxy, 2, "a: Prosody requires no login").await;
    };

    join_all([false, true].map(check)).await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn failed_joins_are_reported_but_only_the_check_takes_a_shard_out_of_service() {
    let shards = Shards::start(&TOKEN.replace("right", "other"), TOKEN).await;
    let proxy = shards.proxy("", false).await;
    proxy.put("board", "a").await;

    assert!(!log_in_with(&proxy, &token("other", "board", &json!({"exp": 1}))).await);
    for _ in 0..3 {
        assert!(!log_in(&proxy, "right").await);
    }
    until_status(&proxy, 0, "NOTE      a: logins with a token").await;
    assert_eq!(proxy.metric("roompin_joins_total{outcome=\"token_refused\",shard=\"a\"}").await, 3.0);
    assert_eq!(destinations(&proxy).await, "ab");

    assert!(log_in(&proxy, "other").await);
    until_status(&proxy, 0, "ok 1/5").await;

    assert!(proxy.reload(&shards.configuration("", true)).await);
    until_status(&proxy, 2, "differ in Prosody's app_secret: [a], [b]").await;

    shards.0.set_fault("no-location");
    assert!(!log_in(&proxy, "other").await);
    assert_eq!(proxy.metric("roompin_joins_total{outcome=\"no_websocket\",shard=\"a\"}").await, 1.0);
    proxy.until_state("a", "draining").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn missing_comma_in_the_interface_configuration_fails_the_shard() {
    let shards = Shards::start(OPEN, OPEN).await;
    let proxy = shards.proxy("", true).await;
    let write = |shard: &Shard, comma: &str| {
        let source =
            format!("var interfaceConfig = {{\n    APP_NAME: 'Meet'{comma}\n    SHOW_POWERED_BY: false\n}};\n");
        fs::write(shard.root.join("interface_config.js"), source).unwrap();
    };

    write(&shards.0, "");
    until_status(&proxy, 1, "a: interface_config.js lacks a comma after the value in line 2").await;
    write(&shards.1, "");
    until_status(&proxy, 2, "a, b: interface_config.js lacks a comma").await;
    assert_eq!(proxy.get("/roompin:health").await.status, 503);

    write(&shards.0, ",");
    write(&shards.1, ",");
    until_status(&proxy, 0, "Healthy").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn mistakes_in_the_configuration_are_named() {
    let shards = Shards::start(OPEN, OPEN).await;
    let rejoin = |domain| {
        shards.configuration("aliases: ws.example", true) + &format!("tunnels: {{rejoin: {{muc_domains: {domain}}}}}\n")
    };
    let proxy = TestProxy::start(&rejoin("muc.meet.test")).await;
    until_status(&proxy, 1, "a, b: tunnels.rejoin.muc_domains lacks").await;
    assert!(proxy.reload(&rejoin("conference.meet.test")).await);

    for (code, exit_code, text) in [
        ("config.websocket = 'wss://a.example/xmpp-websocket'", 2, "a: websocket in config.js leads to a.example"),
        ("config.websocket = 'wss://ws.example/xmpp-websocket'", 0, "Healthy"),
        ("config.hosts.muc = 'muc.test'", 2, "does not serve the domain muc.test"),
        ("config.hosts.anonymousdomain = 'guest.test'", 2, "does not serve the domain guest.test"),
        ("config.p2p = { a: 1 b: 2 }", 1, "lacks a comma after the value in line 5"),
        ("Object.assign(config, other)", 0, "without Object.assign"),
        ("config.deploymentInfo = { shard: 'a' }", 1, "tells clients its name"),
    ] {
        shards.0.append_to_config_js(code);
        until_status(&proxy, exit_code, text).await;
    }

    shards.0.set_fault("intranet");
    until_status(&proxy, 1, "a: nginx refuses a client from an outside address").await;

    shards.0.set_fault("untrusted");
    until_status(&proxy, 1, "a: Prosody sees a proxy's address").await;

    for _ in 0..5 {
        assert!(connect_async(format!("ws://{}/colibri-ws/b/conference/endpoint", proxy.front())).await.is_err());
    }
    until_status(&proxy, 1, "b: the last 5 WebSockets to its bridges got status 404").await;

    let _without_cluster = shards.proxy("", true).await;
    until_status(&proxy, 2, "2 proxies use the shards").await;
}
