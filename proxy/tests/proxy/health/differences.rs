//! Shards whose releases, modules, pages or accounts differ.

use std::{collections::BTreeSet, fs};

use super::{
    shard::{OPEN, PASSWORD, SITE, Shard, Shards},
    until_status,
};
use crate::support::{
    Port,
    cluster::TestCluster,
    proxy::{TestProxy, rooms},
    shards::named,
    until,
};

/// Like [`SITE`], with a page and a report that are files.
fn site() -> String {
    SITE.replace("return 200 page;", "") + "\nlocation /roompin-shard/ { try_files $uri =425; }"
}

async fn start() -> Shards {
    let site = site();
    let (a, b) = tokio::join!(Shard::with_site("a", OPEN, &site), Shard::with_site("b", OPEN, &site));
    for shard in [&a, &b] {
        install_release(shard, "1");
        report(shard, r#"{"is_current": true, "findings": []}"#);
    }
    Shards(a, b)
}

fn install_release(shard: &Shard, number: &str) {
    fs::create_dir_all(shard.root.join("libs")).unwrap();
    fs::write(shard.root.join("libs/app.bundle.min.js"), number).unwrap();
    fs::write(shard.root.join("index.html"), format!("<script src='libs/app.bundle.min.js?v={number}'>")).unwrap();
}

fn report(shard: &Shard, text: &str) {
    fs::create_dir_all(shard.root.join("roompin-shard")).unwrap();
    fs::write(shard.root.join("roompin-shard/status"), text).unwrap();
}

async fn shards_of_new_rooms(proxy: &TestProxy, prefix: &str) -> BTreeSet<String> {
    let mut shards = BTreeSet::new();
    for room in rooms(prefix, 20) {
        proxy.get(&format!("/http-bind?room={room}")).await;
        shards.insert(proxy.json(&format!("/v1/rooms/{room}")).await["shard"].as_str().unwrap().to_owned());
    }
    shards
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn script_comes_from_a_shard_with_the_release_that_it_names() {
    let shards = start().await;
    let proxy = shards.proxy("", true).await;
    proxy.put("board", "a").await;
    let script = async |number: &str, headers: &str| {
        let request = format!("GET /libs/app.bundle.min.js?v={number} HTTP/1.1\r\nHost: meet.example\r\n{headers}\r\n");
        proxy.send_raw(request).await.text()
    };

    // The request itself makes the proxy look for the release, long before the next inspection.
    install_release(&shards.1, "2");
    until("the new release", async || script("2", "Referer: https://meet.example/board\r\n").await == "2").await;

    for _ in 0..10 {
        assert_eq!([script("1", "").await, script("2", "").await], ["1", "2"]);
    }
    until_status(&proxy, 0, "the release of Jitsi's pages is 1 on a, but 2 on b").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn different_pages_and_modules_are_reported() {
    let site = site();
    let component = |text| text + "\nComponent 'events.meet.test' 'time'";
    let (a, b) = tokio::join!(Shard::edited("a", OPEN, &site, component), Shard::with_site("b", OPEN, &site));
    for shard in [&a, &b] {
        install_release(shard, "1");
        report(shard, "");
    }
    b.append_to_config_js("config.startAudioOnly = true;");

    let mut shards = Shards(a, b);
    let plugin = shards.1.prosody.key_file().with_file_name("modules/mod_token_verification.lua");
    fs::write(&plugin, fs::read_to_string(&plugin).unwrap() + "-- Edited in place.\n").unwrap();
    shards.1.prosody.process.restart();

    let proxy = shards.proxy("", true).await;
    until_status(&proxy, 0, "modules: time is not loaded on b, token_verification has different code").await;
    until_status(&proxy, 0, "the shards differ in config.js: [a], [b]").await;
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn machine_without_the_current_accounts_gets_new_rooms_only_if_no_other_does() {
    let mut shards = start().await;
    fs::remove_file(shards.1.root.join("roompin-shard/status")).unwrap();

    let proxy = shards.proxy("", true).await;
    until_status(&proxy, 0, "b: the service that keeps the two machines equal is not running").await;
    assert_eq!(shards_of_new_rooms(&proxy, "behind").await, ["a".to_owned()].into());

    report(&shards.1, r#"{"is_current": true, "findings": [{"cause": "a change waits", "cure": "Restart."}]}"#);
    until_status(&proxy, 1, "b: a change waits").await;
    assert_eq!(shards_of_new_rooms(&proxy, "current").await.len(), 2);

    let finding = r#"{"cause": "the accounts differ", "cure": "Choose.", "is_critical": true}"#;
    report(&shards.1, &format!(r#"{{"is_current": true, "findings": [{finding}]}}"#));
    until_status(&proxy, 2, "b: the accounts differ").await;

    report(&shards.1, r#"{"is_current": false, "findings": []}"#);
    until_status(&proxy, 1, "b: it may lack the other machine's latest accounts").await;

    shards.0.nginx.kill();
    until_status(&proxy, 1, "remove its DNS record").await;
    assert_eq!(shards_of_new_rooms(&proxy, "alone").await, ["b".to_owned()].into());
}

#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn restored_machine_loses_its_rooms_but_remains_the_last_resort() {
    let mut shards = start().await;
    let proxy = shards.proxy("", true).await;
    until_status(&proxy, 0, "Healthy").await;
    assert_eq!(shards_of_new_rooms(&proxy, "pinned").await.len(), 2);

    report(&shards.0, r#"{"is_current": false, "is_restored": true, "findings": []}"#);
    let is_only_on = async |name: &str| shards_of_new_rooms(&proxy, "pinned").await == [name.to_owned()].into();
    until("the rooms to leave", async || is_only_on("b").await).await;

    shards.1.nginx.kill();
    until("the rooms to return", async || is_only_on("a").await).await;
}

/// A firewall keeps only the second machine from reaching the first.
#[tokio::test]
#[ignore = "needs Prosody and nginx: make test-all"]
async fn replica_that_cannot_reach_the_current_accounts_places_no_room_on_outdated_ones() {
    let site = site();
    let (a, b) = tokio::join!(Shard::with_site("a", PASSWORD, &site), Shard::with_site("b", PASSWORD, &site));
    for (shard, is_current) in [(&a, true), (&b, false)] {
        install_release(shard, "1");
        report(shard, &format!(r#"{{"is_current": {is_current}, "findings": []}}"#));
    }

    let blocked = Port::reserve();
    let mut cluster = TestCluster::with(Vec::new());
    let starting = cluster.start_replicas(2, |replica, config| {
        config.shards = named(&[("a", [a.address(), blocked.address()][replica]), ("b", b.address())]);
        config.more = "jitsi: {domain: meet.example, login: password}\n";
    });
    starting.await;

    until_status(cluster.proxy(1), 2, "a: other replicas reach the shard, but this one does not").await;
    for proxy in [cluster.proxy(0), cluster.proxy(1)] {
        proxy.until_shard("b", "a drain", |b| b["why"] == "it may lack the other machine's latest accounts").await;
    }
    assert_eq!(shards_of_new_rooms(cluster.proxy(0), "cut").await, ["a".to_owned()].into());
}
