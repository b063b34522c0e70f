//! An in-place upgrade changes neither what the admin API reports nor where rooms go.

use std::fs;

use futures_util::future::join_all;
use serde_json::{Value, json};

use super::{
    meetings::destinations,
    run,
    shard::{OPEN, RECENT_APPLICATION, SITE, Shard, Shards, TOKEN},
};
use crate::{
    prosody::session::{Session, Transport},
    support::{
        poll_until,
        proxy::{TestProxy, config_for_shards, rooms},
    },
    upgrade::upgrades::{UPGRADE_SOCKET, Upgrades},
};

/// A bad state of shard `a`. Each lasts once it is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Drained,
    Slow,
    /// No meeting can start, but a call keeps the rooms.
    WithoutWebSocket,
    /// The rooms have left, because the module has reported this for long enough.
    WithoutBridge,
    /// Only an earlier response shows that Jicofo has an HTTP API, which is the only way to reach it.
    WithoutJicofo,
    Open,
    /// The rooms wait for the shard.
    InGrace,
    Down,
    Removed,
}

async fn start(state: State) -> (Shards, String) {
    use State::{InGrace, Open, WithoutBridge, WithoutJicofo};

    let jicofo = "location = /conference-request/v1 { if (-f $document_root/no-jicofo) { return 502; } return 200; }";
    let site = format!("{SITE} {jicofo}");
    let (login, fields) = if matches!(state, Open | WithoutJicofo) { (TOKEN, "login: jwt") } else { (OPEN, "") };
    let login_of_a = if state == Open { OPEN } else { login };

    let (a, b) = tokio::join!(Shard::with_site("a", login_of_a, &site), Shard::with_site("b", login, &site));
    a.install_application(RECENT_APPLICATION);
    b.install_application(RECENT_APPLICATION);
    let shards = Shards(a, b);

    let probes = format!("probes: {{grace: {}}}", if state == InGrace { "60s" } else { "0s" });
    let configuration = shards.configuration(fields, state == WithoutBridge).replace("probes: {}", &probes);
    (shards, configuration + UPGRADE_SOCKET + "tunnels: {rejoin: true}\n")
}

/// Creates a room in each phase, on `a` if it takes them. Returns their names, and the call.
async fn open_rooms(proxy: &TestProxy, state: State) -> (Vec<String>, Option<Session>) {
    let mut names = rooms("page", 10);
    run(proxy, "ctl drain b").await;
    for name in &names {
        proxy.get(&format!("/{name}")).await;
    }
    run(proxy, "ctl ready b").await;

    for name in ["idle", "unpinned", "call"] {
        proxy.put(name, "a").await;
        names.push(name.into());
    }
    proxy.admin_request("DELETE", "/v1/rooms/unpinned").await;

    if !matches!(state, State::Drained | State::Slow | State::WithoutWebSocket) {
        return (names, None);
    }
    let url = format!("{}/xmpp-websocket?room=call", proxy.base());
    (names, Some(Session::connect(Transport::WebSocket, &url, None, async {}).await.unwrap()))
}

async fn enter(state: State, shards: &mut Shards, proxy: &TestProxy, configuration: &str) {
    match state {
        State::Drained => _ = run(proxy, "ctl drain a").await,
        State::Slow => shards.0.set_fault("rate-limit"),
        State::WithoutWebSocket => shards.0.set_fault("no-location"),
        State::WithoutBridge => shards.0.set_fault("bridge-stopped"),
        State::WithoutJicofo => fs::write(shards.0.root.join("no-jicofo"), "").unwrap(),
        State::Open => {}
        State::InGrace | State::Down => shards.0.prosody.process.kill(),
        State::Removed => {
            let sections = &configuration[configuration.find("jitsi:").unwrap()..];
            assert!(proxy.reload(&config_for_shards(&[("b", shards.1.address())], sections)).await);
            return;
        }
    }

    let expected = match state {
        State::Drained | State::Slow | State::WithoutWebSocket => "draining",
        _ => "down",
    };
    proxy.until_state("a", expected).await;
}

/// Returns the parts of the admin API's responses that contain no time and no counter.
async fn view(proxy: &TestProxy, rooms: &[String]) -> Value {
    let pick = |list: &Value, fields: &[&str]| -> Vec<Vec<Value>> {
        let items = list.as_array().unwrap().iter();
        items.map(|item| fields.iter().map(|field| item[field].clone()).collect()).collect()
    };

    let status = proxy.json("/v1/status").await;
    let shards = proxy.json("/v1/shards").await;

    let mut explained = Vec::new();
    for room in rooms {
        let explanation = proxy.json(&format!("/v1/explain?room={room}")).await;
        explained.push(json!([room, explanation["goes_to"], explanation["why"], explanation["pin"]["shard"]]));
    }

    json!({
        "shards": pick(&shards["shards"], &["name", "state", "why", "health", "operator", "meeting_check", "rooms"]),
        "checks": status["shards"],
        "findings": pick(&status["findings"], &["severity", "kind", "subjects", "cure"]),
        "survival": status["survival"]["text"],
        "rooms": explained,
    })
}

async fn check(state: State) {
    let (mut shards, configuration) = start(state).await;
    let proxy = TestProxy::start(&configuration).await;
    poll_until(
        "the first checks",
        async || proxy.json("/v1/status").await,
        |status| status["shards"][1]["jicofo"] == true && status["shards"][0]["jicofo"] == true,
    )
    .await;

    let (rooms, _call) = open_rooms(&proxy, state).await;
    enter(state, &mut shards, &proxy, &configuration).await;
    run(&proxy, "ctl status").await;

    let before = view(&proxy, &rooms).await;
    let mut upgrades = Upgrades::default();
    upgrades.upgrade(&proxy).await;

    assert_eq!(view(&proxy, &rooms).await, before, "{state:?}\n{}", proxy.process.log());
    assert_eq!(destinations(&proxy).await, "b", "{state:?}");
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn upgrade_keeps_each_bad_state_of_a_shard_and_each_phase_of_a_room() {
    use State::{Down, Drained, InGrace, Open, Removed, Slow, WithoutBridge, WithoutJicofo, WithoutWebSocket};

    // The first two states take 20 s to reach, during which the others are checked in turn.
    let others = async {
        for pair in [[Drained, Slow], [WithoutWebSocket, Open], [InGrace, Down]] {
            join_all(pair.map(check)).await;
        }
        check(Removed).await;
    };
    tokio::join!(check(WithoutBridge), check(WithoutJicofo), others);
}
