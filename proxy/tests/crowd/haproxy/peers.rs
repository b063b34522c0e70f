//! Tests the peers protocol against Debian's HAProxy, checking the state that each side reports.

use std::{net::SocketAddr, path::Path};

use testkit::{
    haproxy::send_command,
    stub::{SHARD_HEADER, StubShard},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use super::fixture::{HaproxyFixture, PublishedConfig, joined};
use crate::{
    machine::shared,
    support::{Port, Process, TestProxy, fixed, haproxy, proxy::client, stub, until},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pins_reach_haproxy_table_and_restarted_haproxy_relearns_them() {
    let _machine = shared().await;
    tokio::join!(check_pin_is_shared(PublishedConfig::Kubernetes), check_pin_is_shared(PublishedConfig::Hash));
}

async fn check_pin_is_shared(published: PublishedConfig) {
    let mut fixture = HaproxyFixture::new(published, 3, 1).await;
    // Roompin dials only the first HAProxy. Both HAProxies dial Roompin.
    fixture.start_replicas(&[0]).await;
    let table = published.table();
    let proxy = &fixture.replicas[0];
    let shard = proxy.visit("caf%25c3%25a9").await;
    // The table key is the room name as browsers send it, after this HAProxy configuration's own decoding.
    let key = if published == PublishedConfig::Kubernetes { "caf%25c3%25a9" } else { "caf%c3%a9" };
    let n = fixture.shards.iter().position(|stub| *stub.name == *shard).unwrap();
    let server =
        if published == PublishedConfig::Kubernetes { shard.clone() } else { fixture.shards[n].addr.to_string() };
    for haproxy in &fixture.haproxies {
        until("HAProxy knows the room", async || haproxy.entry(table, key).await.is_some()).await;
        let (found, _) = haproxy.entry(table, key).await.unwrap();
        assert_eq!(found, server, "{published:?}");
        let peers = haproxy.command("show peers").await;
        let line = peers.lines().find(|line| line.contains("id=roompin-0(")).unwrap();
        assert!(line.contains("last_status=ESTA"), "{line}");
    }
    // HAProxy routes the room to the same shard.
    let url = format!("http://{}/http-bind?room=caf%25c3%25a9", fixture.haproxies[1].front);
    let response = client().get(url).send().await.unwrap();
    assert_eq!(response.headers()["x-jitsi-shard"], *shard);
    // Stop both HAProxies and restart one, so that it can learn the room only from Roompin.
    fixture.haproxies[1].process.kill();
    fixture.haproxies[0].process.restart();
    let fresh = &fixture.haproxies[0];
    until("HAProxy has learned the room from Roompin", async || fresh.entry(table, key).await.is_some()).await;
    assert_eq!(fresh.entry(table, key).await.unwrap().0, server);
    let view = joined(proxy, 1).await;
    let disconnected = view["peers"].as_array().unwrap().iter().find(|peer| peer["name"] == "haproxy-1").unwrap();
    assert_eq!(disconnected["state"], "away");
    let errors = fresh.command("show peers").await;
    assert!(!errors.contains("proto_err=1"), "{errors}");
}

/// Connections to the peers port that do not come from a configured HAProxy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_peers_get_an_error_status_and_are_counted() {
    let _machine = shared().await;
    let mut fixture = HaproxyFixture::new(PublishedConfig::Kubernetes, 2, 1).await;
    fixture.start_replicas(&[0, 1]).await;
    let proxy = &fixture.replicas[0];
    let text = proxy.json("/v1/haproxy").await;
    assert_eq!(text["learned"], true, "{text}");
    let body = fixture.render_config(0, &[]);
    let port = body.split("haproxy:\n  listen: \"").nth(1).unwrap().split('"').next().unwrap();
    for (hello, expected) in [
        ("HAProxyS 2.1\nsomebody\nhaproxy-0 1 1\n", "503\n"),
        ("HAProxyS 2.1\nroompin-0\nmallory 1 1\n", "504\n"),
        ("HAProxyS 9.9\nroompin-0\nhaproxy-0 1 1\n", "502\n"),
        ("GET / HTTP/1.1\r\n\r\n", "501\n"),
    ] {
        let mut stream = TcpStream::connect(port).await.unwrap();
        stream.write_all(hello.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        assert_eq!(response, expected, "{hello}");
    }
    // A valid handshake followed by garbage gets a protocol error message, and the connection is closed.
    let mut stream = TcpStream::connect(port).await.unwrap();
    stream.write_all(b"HAProxyS 2.1\nroompin-0\nhaproxy-0 1 1\n\x0a\x80\x05aaaaa").await.unwrap();
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response).await;
    assert!(response.starts_with(b"200\n") && response.ends_with(&[1, 0]), "{response:?}");
    let metrics = proxy.metrics().await;
    assert_eq!(metrics.get("roompin_haproxy_refusals_total{reason=\"name\"}"), Some(2.0));
    assert_eq!(metrics.get("roompin_haproxy_refusals_total{reason=\"protocol\"}"), Some(2.0));
    joined(proxy, 2).await;
}

/// Two HAProxies with two tables in one peers section. Roompin is configured for only one of the tables.
struct Pair {
    haproxies: Vec<(Process, SocketAddr)>,
    proxy: TestProxy,
    _shards: Vec<StubShard>,
    _ports: Vec<Port>,
}

impl Pair {
    /// Starts the HAProxies and a proxy that uses `table` as the stick table of rooms.
    async fn new(table: &str) -> Self {
        let shards = vec![stub("s0").await, stub("s1").await];
        let ports: Vec<_> = (0..5).map(|_| Port::reserve()).collect();
        let at = |n: usize| ports[n].address();
        let servers: String = shards.iter().map(|shard| format!("  server {} {}\n", shard.name, shard.addr)).collect();
        let mut haproxies = Vec::new();
        for (n, name) in ["one", "two"].into_iter().enumerate() {
            let text = |directory: &Path| {
                format!(
                    "global\n  stats socket {}/socket level admin\ndefaults\n  mode http\n  timeout connect 1s\n  \
                     timeout client 5s\n  timeout server 5s\npeers mypeers\n  peer one {}\n  peer two {}\n  peer roompin-1 {}\n  \
                     table pads type string len 128 size 10k expire 1h\nfrontend web\n  bind {}\n  \
                     use_backend pads if {{ url_param(padId) -m found }}\n  default_backend rooms\nbackend rooms\n  \
                     stick-table type string len 128 size 10k expire 1h peers mypeers\n  stick on url_param(room)\n{servers}\
                     backend pads\n  stick on url_param(padId) table mypeers/pads\n{servers}",
                    directory.display(),
                    at(0),
                    at(1),
                    at(2),
                    at(3 + n),
                )
            };
            haproxies.push((haproxy(name, at(3 + n), text).await, at(3 + n)));
        }
        let body = format!(
            "{}haproxy:\n  listen: \"{}\"\n  name: roompin-1\n  table: {table}\n  key: room\n  peers:\n    \
             - {{name: one, address: \"{}\"}}\n    - {{name: two, address: \"{}\"}}\n",
            fixed(&shards),
            at(2),
            at(0),
            at(1),
        );
        let proxy = TestProxy::start(&body).await;
        Self { haproxies, proxy, _shards: shards, _ports: ports }
    }

    async fn entries(&self, haproxy: usize, table: &str) -> usize {
        let socket = self.haproxies[haproxy].0.directory().join("socket");
        let response = send_command(&socket, &format!("show table {table}")).await.unwrap_or_default();
        response.lines().filter(|line| line.contains("key=")).count()
    }
}

/// Roompin must not report the resync as finished: HAProxy would take that to cover all tables of the section, and
/// would not query its other peers.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_haproxy_recovers_every_table() {
    let _machine = shared().await;
    let mut pair = Pair::new("rooms").await;
    let (http, front) = (client(), pair.haproxies[0].1);
    let mut placements = Vec::new();
    for n in 0..20 {
        for kind in ["room", "padId"] {
            let path = format!("/http-bind?{kind}=x{n}");
            let response = http.get(format!("http://{front}{path}")).send().await.unwrap();
            placements.push((path, response.headers()[SHARD_HEADER].clone()));
        }
    }
    until("both HAProxies have all entries", async || {
        pair.entries(1, "rooms").await == 20 && pair.entries(1, "mypeers/pads").await == 20
    })
    .await;
    // Restart one HAProxy, so that it has no old process to resync from. Pause the other HAProxy, so that the restarted
    // one queries Roompin first.
    let resync_requests = || {
        pair.proxy.process.log().lines().filter(|l| l.contains("requested a full resync") && l.contains("two")).count()
    };
    let before = resync_requests();
    pair.haproxies[0].0.signal("STOP");
    pair.haproxies[1].0.restart();
    until("HAProxy has requested a resync from Roompin", async || resync_requests() > before).await;
    pair.haproxies[0].0.signal("CONT");
    until("HAProxy has recovered both tables", async || {
        pair.entries(1, "rooms").await == 20 && pair.entries(1, "mypeers/pads").await == 20
    })
    .await;
    for (path, shard) in placements {
        let response = http.get(format!("http://{}{path}", pair.haproxies[1].1)).send().await.unwrap();
        assert_eq!(response.headers()[SHARD_HEADER], shard, "{path}");
        if path.contains("room") {
            assert_eq!(pair.proxy.get(&path).await.shard.as_deref(), shard.to_str().ok(), "{path}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peers_section_table_is_learned_and_missing_table_is_reported() {
    let _machine = shared().await;
    let (mut own, missing) = tokio::join!(Pair::new("mypeers/pads"), Pair::new("room"));
    client().get(format!("http://{}/http-bind?padId=x", own.haproxies[0].1)).send().await.unwrap();
    until("the room is learned", async || own.proxy.json("/v1/haproxy").await["rooms"] == 1).await;
    own.haproxies[0].0.restart();
    until("the room is sent back to HAProxy", async || own.entries(0, "mypeers/pads").await == 1).await;
    let view = missing.proxy.json("/v1/haproxy").await;
    assert_eq!(view["learned"], false, "{view}");
    for peer in view["peers"].as_array().unwrap() {
        let problem = "table room: its peers section has no such table, only /pads, rooms";
        assert_eq!((&peer["state"], &peer["problem"]), (&"learning".into(), &problem.into()), "{view}");
    }
}
