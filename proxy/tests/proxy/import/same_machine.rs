//! Follows `docs/migrate-haproxy.md` on HAProxy's machine, without systemd.

use std::{fs, net::SocketAddr};

use testkit::stub::StubShard;

use super::{Imported, site::Site, until_ctl_haproxy};
use crate::support::{
    Process, TestProxy, haproxy, stub,
    wire::{Wire, get},
};

const SAFE: &str = "it is safe to switch";

/// A running HAProxy with rooms on two shards, and its imported configuration.
struct Migration {
    haproxy: Process,
    front: SocketAddr,
    yaml: String,
    shards_of_rooms: Vec<String>,
    stubs: [StubShard; 2],
    site: Site,
}

impl Migration {
    async fn start() -> Self {
        let mut site = Site::new();
        let stubs = [stub("a").await, stub("b").await];
        let [front, statistics, haproxy_peer, roompin_peer] = [(); 4].map(|()| site.reserve());
        let text = format!(
            "defaults\nmode http\ntimeout connect 30s\ntimeout client 5m\ntimeout server 5m\n\
             peers all\npeer haproxy {haproxy_peer}\npeer roompin-1 {roompin_peer}\n\
             frontend stats\nbind {statistics}\nstats enable\n\
             listen meet\nbind {front}\nbalance roundrobin\n\
             stick-table type string len 128 size 2k expire 1d peers all\nstick on url_param(room)\n\
             server a {}\nserver b {}\n",
            stubs[0].addr, stubs[1].addr
        );

        let haproxy = haproxy("haproxy", front, |_| text.clone()).await;
        let shards_of_rooms = shards_of_rooms(front).await;

        // The admin port has moved off HAProxy's statistics port, but tests cannot share a fixed port.
        let yaml = Imported::of(&text, site.directory(), &["--join", "roompin-1"]).yaml;
        assert!(yaml.contains("127.0.0.1:9090"), "{yaml}");
        let yaml = format!("snapshot: on\n{}", yaml.replace("127.0.0.1:9090", "@ADMIN@"));

        Self { haproxy, front, yaml, shards_of_rooms, stubs, site }
    }

    fn on_free_port(&self) -> String {
        self.yaml.replace(&self.front.to_string(), "@LISTEN@")
    }
}

async fn shards_of_rooms(front: SocketAddr) -> Vec<String> {
    let mut wire = Wire::connect(front).await;
    let mut shards = Vec::new();
    for room in 0..20 {
        shards.push(wire.request(get(&format!("/http-bind?room=call{room}"))).await.stub().to_owned());
    }
    shards
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs HAProxy: make test-all"]
async fn switch_on_one_machine_moves_no_room() {
    let mut migration = Migration::start().await;
    let mut proxy = TestProxy::start(&migration.on_free_port()).await;
    until_ctl_haproxy(&proxy, SAFE).await;

    // A table that has been received once is not enough.
    migration.haproxy.kill();
    let output = until_ctl_haproxy(&proxy, "haproxy is not connected").await;
    assert!(!output.contains(SAFE), "{output}");

    proxy.write(migration.yaml.split_once("haproxy:\n").unwrap().0);
    proxy.process.terminate().await;
    proxy.restart().await;

    assert_eq!(shards_of_rooms(migration.front).await, migration.shards_of_rooms);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs HAProxy: make test-all"]
async fn switch_is_not_called_safe_if_rooms_would_move() {
    let mut migration = Migration::start().await;
    let shard_address = migration.stubs[1].addr.to_string();
    let closed_port = migration.site.reserve().to_string();

    for (part, replacement, obstacle) in [
        ("snapshot: on", "snapshot: off", "There is no snapshot"),
        ("snapshot: on", "snapshot: {path: missing/pins}", "The pins cannot be saved"),
        ("name: b,", "name: renamed,", "the server b, which matches no shard"),
        (shard_address.as_str(), closed_port.as_str(), "b: the shard is down"),
    ] {
        let proxy = TestProxy::start(&migration.on_free_port().replace(part, replacement)).await;
        until_ctl_haproxy(&proxy, "joined").await;

        let output = until_ctl_haproxy(&proxy, obstacle).await;
        assert!(output.contains("do NOT switch"), "{output}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs HAProxy: make test-all"]
async fn switch_is_called_safe_only_after_a_current_snapshot() {
    let migration = Migration::start().await;
    let yaml = migration.on_free_port().replace("snapshot: on", "snapshot: {path: pins, interval: 1h}");
    let mut proxy = TestProxy::start(&yaml).await;
    until_ctl_haproxy(&proxy, SAFE).await;

    // A directory in place of the temporary file makes writes fail, even for root.
    fs::create_dir(proxy.file("pins.tmp")).unwrap();
    let output = until_ctl_haproxy(&proxy, "synchronized").await;
    assert!(output.contains("do NOT switch") && output.contains("The pins cannot be saved"), "{output}");

    fs::remove_dir(proxy.file("pins.tmp")).unwrap();
    proxy.visit("late").await;
    until_ctl_haproxy(&proxy, SAFE).await;

    // Without peering, the pins can come only from the snapshot.
    let pins = proxy.pins().await;
    proxy.process.kill();
    proxy.write(yaml.split_once("haproxy:\n").unwrap().0);
    proxy.restart().await;

    assert_eq!(proxy.pins().await, pins);
}
