//! Test fixture with two peered HAProxies, some Roompin replicas, and the shards that they all share.

use std::{fmt::Write as _, net::SocketAddr};

use loadtest::haproxy::{CONSISTENT_HASH, KUBERNETES, TemplateValues, render};
use serde_json::Value;
use tempfile::TempDir;
use testkit::{haproxy::send_command, stub::StubShard};

use crate::support::{
    Port, Process, TestProxy,
    cluster::{write_key, yaml_list},
    fixed, haproxy, stub, until,
};

/// Health check settings that do not mark a stub down just because the machine is busy.
const TOLERANT_HEALTH_CHECKS: &str = "probes: {http: off, tcp: {interval: 1s, timeout: 1s, rise: 1, fall: 5}}\n";

/// One of the published HAProxy configurations for Jitsi Meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PublishedConfig {
    /// Round-robin balancing. Keys are taken verbatim from the request, and servers are identified by name.
    Kubernetes,
    /// Consistent hashing. Keys include the tenant, and servers are identified by address.
    Hash,
}

impl PublishedConfig {
    fn template(self) -> &'static str {
        if self == Self::Kubernetes { KUBERNETES } else { CONSISTENT_HASH }
    }

    pub(crate) fn table(self) -> &'static str {
        if self == Self::Kubernetes { "jitsi-meet" } else { "nodes" }
    }

    fn key(self) -> &'static str {
        if self == Self::Kubernetes { "room" } else { "tenant/room" }
    }
}

/// A running HAProxy.
pub(crate) struct Haproxy {
    pub(crate) process: Process,
    pub(crate) front: SocketAddr,
    pub(crate) peer: SocketAddr,
    pub(crate) name: String,
    _ports: [Port; 2],
}

impl Haproxy {
    /// Sends a command to HAProxy's stats socket and returns the output.
    pub(crate) async fn command(&self, command: &str) -> String {
        send_command(&self.process.directory().join("socket"), command).await.unwrap_or_default()
    }

    /// Looks up a key in a stick table, and returns the server's name or address and its ID.
    pub(crate) async fn entry(&self, table: &str, key: &str) -> Option<(String, u32)> {
        let lines = self.command(&format!("show table {table}")).await;
        let line = lines.lines().find(|line| line.contains(&format!("key={key} ")))?;
        let field = |name: &str| line.split(' ').find_map(|word| word.strip_prefix(name)).map(str::to_owned);
        Some((field("server_key=").unwrap_or_default(), field("server_id=")?.parse().ok()?))
    }
}

/// The running shards, HAProxies and replicas of one test.
pub(crate) struct HaproxyFixture {
    pub(crate) published: PublishedConfig,
    pub(crate) shards: Vec<StubShard>,
    pub(crate) haproxies: Vec<Haproxy>,
    pub(crate) replicas: Vec<TestProxy>,
    /// Each replica's ports: one for HAProxy's peers protocol and one for the mesh.
    ports: Vec<[Port; 2]>,
    keys: TempDir,
}

impl HaproxyFixture {
    /// Starts the shards and two HAProxies that share their stick table. Their peers section lists `replicas` replicas,
    /// which are not started yet.
    pub(crate) async fn new(published: PublishedConfig, shards: usize, replicas: usize) -> Self {
        let mut stubs = Vec::new();
        for n in 0..shards {
            stubs.push(stub(&format!("s{n}")).await);
        }
        let ports: Vec<_> = (0..replicas).map(|_| [Port::reserve(), Port::reserve()]).collect();
        let keys = tempfile::tempdir().unwrap();
        write_key(&keys.path().join("key"));
        let mut fixture = Self { published, shards: stubs, haproxies: Vec::new(), replicas: Vec::new(), ports, keys };
        let pairs: Vec<_> = (0..2).map(|_| [Port::reserve(), Port::reserve()]).collect();
        let mut peers: Vec<_> =
            pairs.iter().enumerate().map(|(n, [_, peer])| (format!("haproxy-{n}"), peer.address())).collect();
        peers.extend(fixture.ports.iter().enumerate().map(|(n, [peer, _])| (format!("roompin-{n}"), peer.address())));
        for (n, pair) in pairs.into_iter().enumerate() {
            let haproxy = fixture.haproxy(n, pair, &peers).await;
            fixture.haproxies.push(haproxy);
        }
        let [one, other] = &fixture.haproxies[..] else { unreachable!("there are two HAProxies") };
        until("the two HAProxies share their table", async || {
            let is_established = |output: String, name: &str| {
                output.lines().any(|line| line.contains(&format!("id={name}(")) && line.contains("last_status=ESTA"))
            };
            is_established(one.command("show peers").await, &other.name)
                && is_established(other.command("show peers").await, &one.name)
        })
        .await;
        fixture
    }

    async fn haproxy(&self, n: usize, ports: [Port; 2], peers: &[(String, SocketAddr)]) -> Haproxy {
        let shards = self.shards.iter().map(|shard| (shard.name.clone(), shard.addr, "inter 1s fall 5".to_owned()));
        let (shards, [front, peer]) = (shards.collect::<Vec<_>>(), ports.each_ref().map(Port::address));
        let name = format!("haproxy-{n}");
        let configuration = |directory: &std::path::Path| {
            let socket = &directory.join("socket");
            render(
                self.published.template(),
                &TemplateValues { listen: front, socket, peers, shards: &shards, table: 100_000 },
            )
        };
        let process = haproxy(&name, front, configuration).await;
        Haproxy { process, front, peer, name, _ports: ports }
    }

    /// Starts all replicas, as a cluster if there is more than one. `dial` lists the HAProxies that the replicas dial;
    /// every HAProxy dials the replicas.
    pub(crate) async fn start_replicas(&mut self, dial: &[usize]) {
        for n in 0..self.ports.len() {
            let body = self.render_config(n, dial);
            self.replicas.push(TestProxy::launch(&body));
        }
        for replica in &mut self.replicas {
            replica.ready().await;
        }
        for replica in &self.replicas {
            joined(replica, self.haproxies.len()).await;
        }
    }

    /// Waits until every HAProxy and every running replica has the given number of rooms.
    pub(crate) async fn wait_for_rooms(&self, rooms: usize) {
        for haproxy in &self.haproxies {
            until("every room is in every table", async || {
                let table = haproxy.command(&format!("show table {}", self.published.table())).await;
                table.lines().filter(|line| line.contains("key=conference-")).count() == rooms
            })
            .await;
        }
        for replica in &self.replicas {
            replica.until_metrics("every pin", |m| m.get("roompin_table_entries") == Some(rooms as f64)).await;
        }
    }

    /// Renders the configuration of a replica.
    pub(crate) fn render_config(&self, n: usize, dial: &[usize]) -> String {
        let mut text = format!(
            "{}{TOLERANT_HEALTH_CHECKS}shutdown: {{drain_delay: 100ms, drain_window: 300ms}}\nlog: {{level: info, access: off}}\n",
            fixed(&self.shards)
        );
        if self.ports.len() > 1 {
            let peers: Vec<_> = self.ports.iter().map(|[_, mesh]| mesh.address()).collect();
            let (mesh, peers, key) = (peers[n], yaml_list(&peers), self.keys.path().join("key"));
            writeln!(text, "cluster: {{listen: \"{mesh}\", peers: {peers}, key_file: \"{}\"}}", key.display()).unwrap();
        }
        let by = if self.published == PublishedConfig::Hash { "addr" } else { "name" };
        let (table, key, listen) = (self.published.table(), self.published.key(), self.ports[n][0].address());
        writeln!(
            text,
            "haproxy:\n  listen: \"{listen}\"\n  name: roompin-{n}\n  table: {table}\n  key: {key}\n  server_key: {by}\n  peers:"
        )
        .unwrap();
        for (n, haproxy) in self.haproxies.iter().enumerate() {
            let address = if dial.contains(&n) { format!(", address: \"{}\"", haproxy.peer) } else { String::new() };
            writeln!(text, "    - {{name: {}{address}}}", haproxy.name).unwrap();
        }
        text
    }
}

/// Waits until a replica has synchronised with `count` HAProxies.
pub(crate) async fn joined(proxy: &TestProxy, count: usize) -> Value {
    until(&format!("{count} HAProxies are joined"), async || {
        let view = proxy.json("/v1/haproxy").await;
        let joined = |peer: &Value| peer["state"] == "joined";
        view["peers"].as_array().is_some_and(|peers| peers.iter().filter(|peer| joined(peer)).count() == count)
    })
    .await;
    proxy.json("/v1/haproxy").await
}
