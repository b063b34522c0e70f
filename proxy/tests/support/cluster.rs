//! A test cluster: several replicas that share a cluster key and route to the same shards.

use std::{
    fs,
    net::SocketAddr,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use serde_json::Value;
use tempfile::TempDir;
use testkit::stub::StubShard;

use super::{Port, TestProxy, fixed, poll_until, relay::Relay, stub, until};

/// Health check settings that tolerate a stub whose thread is starved of CPU. Stricter checks would mark it down and
/// move its rooms. A stub that has stopped is still detected after a few seconds.
const TOLERANT_HEALTH_CHECKS: &str = "probes: {http: off, tcp: {interval: 1s, timeout: 1s, rise: 1, fall: 3}}\n";

/// The shards and replicas that a test runs.
pub(crate) struct TestCluster {
    pub(crate) shards: Vec<StubShard>,
    pub(crate) replicas: Vec<Replica>,
    keys: TempDir,
}

/// A running replica of a [`TestCluster`].
pub(crate) struct Replica {
    pub(crate) proxy: TestProxy,
    /// Address on which the replica accepts mesh connections.
    pub(crate) mesh: SocketAddr,
    pub(crate) _port: Option<Port>,
}

/// Settings of one replica, apart from its listen addresses.
pub(crate) struct ReplicaConfig {
    /// The `shards:` section.
    pub(crate) shards: String,
    pub(crate) probes: &'static str,
    /// Mesh addresses that the replica dials.
    pub(crate) peers: Vec<SocketAddr>,
    /// Mesh address to advertise, if it differs from the listen address.
    pub(crate) advertise: Option<SocketAddr>,
    /// Name of the cluster key file.
    pub(crate) key: &'static str,
    /// Additional fields of the `cluster:` section, with a trailing comma.
    pub(crate) cluster: &'static str,
    /// Additional top-level configuration sections.
    pub(crate) more: &'static str,
    /// The binary to run.
    pub(crate) program: PathBuf,
}

impl TestCluster {
    /// Starts the given number of stub shards and no replicas.
    pub(crate) async fn new(shards: usize) -> Self {
        let mut stubs = Vec::new();
        for n in 0..shards {
            stubs.push(stub(&format!("s{n}")).await);
        }
        Self::with(stubs)
    }

    /// Creates a cluster with the given shards and no replicas.
    pub(crate) fn with(shards: Vec<StubShard>) -> Self {
        Self { shards, replicas: Vec::new(), keys: tempfile::tempdir().expect("create the key directory") }
    }

    /// Starts shards and fully connected replicas, and waits until the replicas are ready.
    pub(crate) async fn of(shards: usize, replicas: usize) -> Self {
        Self::with_more(shards, replicas, "", "").await
    }

    /// Like [`TestCluster::of`], but adds `section` to each replica's `cluster:` section and appends `more` to its
    /// configuration.
    pub(crate) async fn with_more(shards: usize, replicas: usize, section: &'static str, more: &'static str) -> Self {
        let mut cluster = Self::new(shards).await;
        cluster.start_replicas(replicas, |_, config| (config.cluster, config.more) = (section, more)).await;
        cluster
    }

    /// Starts replicas that all dial each other, and waits until they are ready. `change` can adjust each replica's
    /// settings.
    pub(crate) async fn start_replicas(&mut self, replicas: usize, change: impl Fn(usize, &mut ReplicaConfig)) {
        let ports: Vec<_> = (0..replicas).map(|_| Port::reserve()).collect();
        let peers: Vec<_> = ports.iter().map(Port::address).collect();
        for (n, port) in ports.into_iter().enumerate() {
            let mut config = self.replica_config(peers.clone());
            change(n, &mut config);
            self.launch(port, &config);
        }
        self.ready().await;
    }

    /// Like [`TestCluster::start_replicas`], for two replicas that reach each other only through the returned relays.
    pub(crate) async fn start_pair_with_relays(&mut self, change: impl Fn(usize, &mut ReplicaConfig)) -> [Relay; 2] {
        let ports = [Port::reserve(), Port::reserve()];
        let relays = [Relay::start(ports[0].address()).await, Relay::start(ports[1].address()).await];
        for (n, port) in ports.into_iter().enumerate() {
            let mut config = self.replica_config(vec![relays[1 - n].address]);
            config.advertise = Some(relays[n].address);
            change(n, &mut config);
            self.launch(port, &config);
        }
        self.ready().await;
        relays
    }

    /// Returns the default replica settings.
    pub(crate) fn replica_config(&self, peers: Vec<SocketAddr>) -> ReplicaConfig {
        let shards = fixed(&self.shards);
        let program = env!("CARGO_BIN_EXE_roompin-proxy").into();
        ReplicaConfig {
            program,
            shards,
            probes: TOLERANT_HEALTH_CHECKS,
            peers,
            advertise: None,
            key: "key",
            cluster: "",
            more: "",
        }
    }

    /// Returns the path of the named key file, and creates the file on first use.
    pub(crate) fn key(&self, name: &str) -> PathBuf {
        let path = self.keys.path().join(name);
        if !path.exists() {
            write_key(&path);
        }
        path
    }

    /// Renders a replica's configuration without the `listen` and `admin` addresses.
    pub(crate) fn render_config(&self, mesh: SocketAddr, config: &ReplicaConfig) -> String {
        let ReplicaConfig { shards, probes, peers, advertise, key, cluster, more, .. } = config;
        let advertise = advertise.map_or_else(String::new, |address| format!(", advertise: \"{address}\""));
        let (peers, key) = (yaml_list(peers), self.key(key));
        format!(
            "{shards}{probes}threads: 1\n\
             cluster: {{{cluster}listen: \"{mesh}\", peers: {peers}, key_file: \"{}\"{advertise}}}\n\
             shutdown: {{drain_delay: 100ms, drain_window: 300ms}}\nlog: {{level: info, access: off}}\n{more}",
            key.display(),
        )
    }

    /// Starts another replica without waiting for it to become ready.
    pub(crate) fn launch(&mut self, mesh: Port, config: &ReplicaConfig) {
        let proxy = TestProxy::launch_binary(&config.program, &self.render_config(mesh.address(), config));
        self.replicas.push(Replica { proxy, mesh: mesh.address(), _port: Some(mesh) });
    }

    /// Waits until every replica is ready and sees all other replicas as ready.
    pub(crate) async fn ready(&mut self) {
        for replica in &mut self.replicas {
            replica.proxy.ready().await;
        }
        self.wait_for_full_mesh().await;
    }

    /// Waits until every replica sees all other replicas as ready.
    pub(crate) async fn wait_for_full_mesh(&self) {
        for replica in &self.replicas {
            replica.until_fully_meshed(self.replicas.len()).await;
        }
    }

    /// Returns the proxy of the replica with the given index.
    pub(crate) fn proxy(&self, replica: usize) -> &TestProxy {
        &self.replicas[replica].proxy
    }

    /// Returns the client-facing address of every replica.
    pub(crate) fn fronts(&self) -> Vec<SocketAddr> {
        self.replicas.iter().map(|replica| replica.proxy.front()).collect()
    }

    pub(crate) fn mesh_addresses(&self) -> Vec<SocketAddr> {
        self.replicas.iter().map(|replica| replica.mesh).collect()
    }

    /// Returns the sum of a metric over all replicas.
    pub(crate) async fn sum(&self, family: &str, label: &str) -> f64 {
        let mut sum = 0.0;
        for replica in &self.replicas {
            sum += replica.proxy.metrics().await.sum(family, label);
        }
        sum
    }

    /// Asserts that no replica has recorded a pin conflict or moved a room.
    pub(crate) async fn assert_no_conflicts_or_moves(&self) {
        assert_eq!(self.sum("roompin_conflicts_total", "").await, 0.0, "conflicts");
        assert_eq!(self.sum("roompin_pins_moved_total", "").await, 0.0, "moved");
    }
}

impl Replica {
    /// Returns the live cluster members that this replica knows.
    pub(crate) async fn members(&self) -> Vec<Value> {
        self.proxy.json("/v1/members").await["members"].as_array().expect("a list").clone()
    }

    /// Waits until the replica reports that a peer refused it for the given reason, then asserts that it has not joined
    /// the cluster.
    pub(crate) async fn until_refused(&self, reason: &str) {
        let url = self.proxy.admin_url("/readyz");
        until(&format!("{} is refused: {reason}", self.mesh), async || {
            let Ok(response) = reqwest::get(&url).await else { return false };
            assert_eq!(response.status(), 503, "the replica is ready although it has not joined");
            response.text().await.is_ok_and(|text| text.contains("refuses this replica") && text.contains(reason))
        })
        .await;
        let members = self.members().await;
        assert!(members.len() == 1 && members[0]["state"] == "joining", "{members:?}");
    }

    /// Waits until the replica sees `count` members, all ready and linked.
    pub(crate) async fn until_fully_meshed(&self, count: usize) {
        let what = format!("{count} members in the view of {}", self.mesh);
        poll_until(&what, async || self.members().await, |members| is_fully_meshed(members, count)).await;
    }
}

/// Returns whether there are exactly `count` members, all ready and linked.
pub(crate) fn is_fully_meshed(members: &[Value], count: usize) -> bool {
    let ready_and_linked =
        |member: &Value| member["state"] == "ready" && (member["own"] == true || !member["link"].is_null());
    members.len() == count && members.iter().all(ready_and_linked)
}

/// Formats addresses as a YAML list.
pub(crate) fn yaml_list(addresses: &[SocketAddr]) -> String {
    format!("{:?}", addresses.iter().map(ToString::to_string).collect::<Vec<_>>())
}

/// Writes a new random cluster key to `path`.
pub(crate) fn write_key(path: &Path) {
    fs::write(path, format!("{:032x}{:032x}\n", rand::random::<u128>(), rand::random::<u128>())).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}
