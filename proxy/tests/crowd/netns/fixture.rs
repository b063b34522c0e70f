//! A test cluster whose replicas run in separate network namespaces. Clients, operators and shards reach them over a
//! reliable network. The replicas reach each other over a network that tests can impair.

use std::{
    net::{Ipv4Addr, SocketAddr},
    thread,
    time::Duration,
};

use jiff::Timestamp;
use testkit::{
    netns::{Netns, hub, netem::Netem},
    stub::StubShard,
};
use tokio::time::{Instant, sleep};

use crate::support::{
    TestProxy,
    clients::{Placements, race_first_requests},
    cluster::{Replica, TestCluster},
    until,
};

/// Fixed ports are safe here, because each replica has its own namespace.
const FRONT: u16 = 8080;
const ADMIN: u16 = 9090;
const MESH: u16 = 1024;
/// Interval between membership checks.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A running cluster and the network between its replicas, to which tests can add packet loss and delay.
pub(crate) struct NetnsCluster {
    pub(crate) cluster: TestCluster,
    pub(crate) network: Netem,
}

/// Returns a replica's address on the network between the replicas.
pub(crate) fn mesh_ip(replica: usize) -> Ipv4Addr {
    Ipv4Addr::new(198, 19, 0, u8::try_from(replica + 1).unwrap())
}

/// Runs a test against ready replicas in network namespaces. `cluster` holds additional fields for their `cluster:`
/// section.
pub(crate) fn with_netns_cluster(replicas: usize, cluster: &'static str, test: impl AsyncFnOnce(NetnsCluster) + Send) {
    let _machine = crate::machine::shared_blocking();
    // Use a new thread: entering a namespace would affect later tests on the test harness's thread.
    let run = || {
        let hub = Netns::move_here().unwrap_or_else(|error| {
            panic!("no network namespaces ({error}): run as root with iproute2, or in `unshare --user --map-root-user --net`")
        });
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let fixture = NetnsCluster::start(&hub, replicas, cluster).await;
            println!("packet loss and delay are emulated by: {}", fixture.network.name());
            test(fixture).await;
        });
    };
    let outcome = thread::scope(|scope| scope.spawn(run).join());
    outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
}

impl NetnsCluster {
    async fn start(hub: &Netns, replicas: usize, section: &'static str) -> Self {
        let mut shards = Vec::new();
        for n in 0..3 {
            shards.push(StubShard::start(&format!("s{n}"), (hub::ADDRESS, 0).into()).await.unwrap());
        }
        let mut cluster = TestCluster::with(shards);
        let management_ip = |n: usize| Ipv4Addr::new(198, 18, 1, u8::try_from(n + 1).unwrap());
        let nets: Vec<_> =
            (0..replicas).map(|n| hub.attach(&format!("replica-{n}"), management_ip(n)).unwrap()).collect();
        let stations: Vec<_> = nets.iter().cloned().zip((0..replicas).map(mesh_ip)).collect();
        let network = Netem::open(hub, &stations, std::env::var_os("ROOMPIN_NO_NETEM").is_none()).unwrap();
        let mut config = cluster.replica_config((0..replicas).map(|n| (mesh_ip(n), MESH).into()).collect());
        config.cluster = section;
        for (n, net) in nets.iter().enumerate() {
            let mesh = SocketAddr::from((mesh_ip(n), MESH));
            let body = cluster.render_config(mesh, &config);
            let (front, admin) = ((management_ip(n), FRONT).into(), (management_ip(n), ADMIN).into());
            let proxy = net.enter(|| TestProxy::launch_at(front, admin, &body)).unwrap();
            cluster.replicas.push(Replica { proxy, mesh, _port: None });
        }
        cluster.ready().await;
        Self { cluster, network }
    }

    /// Creates rooms for the given time, each with two simultaneous requests through different replicas. Meanwhile
    /// asserts that no live replica is considered dead.
    pub(crate) async fn run_traffic(&self, prefix: &str, time: Duration, placements: &Placements) {
        let fronts = self.cluster.fronts();
        let until = Instant::now() + time;
        let traffic = async {
            for round in 0.. {
                if Instant::now() >= until {
                    return;
                }
                race_first_requests(&fronts, &format!("{prefix}{round}-"), 24, 6, placements).await;
            }
        };
        let membership_checks = async {
            while Instant::now() < until {
                for replica in &self.cluster.replicas {
                    let members = replica.members().await;
                    // A link may be down, but every member must still be ready.
                    let ready = members.iter().filter(|member| member["state"] == "ready").count();
                    assert_eq!(ready, self.cluster.replicas.len(), "{} sees {members:?}", replica.mesh);
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        tokio::join!(traffic, membership_checks);
    }

    /// Asserts the invariants that must hold after any packet loss or delay. Up to `may_split` rooms may be split; this
    /// is nonzero only in tests where responses take longer than the claim timeout.
    pub(crate) async fn assert_invariants(&self, placements: &Placements, may_split: usize) {
        let split = placements.split();
        assert!(split.len() <= may_split, "too many split rooms: {split:?}");
        for replica in &self.cluster.replicas {
            let log = replica.proxy.process.log();
            assert!(!log.contains("replica down"), "a live replica was declared dead:\n{log}");
            replica.until_fully_meshed(self.cluster.replicas.len()).await;
            // Anti-entropy repair delivers the pins whose broadcast was lost.
            let rooms = Some(placements.rooms() as f64);
            replica.proxy.until_metrics("all rooms", |m| m.get("roompin_table_entries") == rooms).await;
        }
        let [fallbacks, unconfirmed, moved] = [
            self.cluster.sum("roompin_claim_seconds_count", "fallback").await,
            self.cluster.sum("roompin_claims_unconfirmed_total", "").await,
            self.cluster.sum("roompin_pins_moved_total", "").await,
        ];
        let conflicts = self.cluster.sum("roompin_conflicts_total", "").await;
        println!(
            "{} rooms: {} split, {fallbacks} fallbacks, {unconfirmed} unconfirmed, {conflicts} conflicts, {:?}",
            placements.rooms(),
            split.len(),
            self.network.counts()
        );
        // Every replica may count one conflict and one move for each split room.
        let max = (may_split * self.cluster.replicas.len()) as f64;
        assert!(moved <= max && conflicts <= max, "{moved} moved, {conflicts} conflicts");
        assert!(self.network.counts().is_none_or(|counts| counts.too_long == 0), "{:?}", self.network.counts());
    }

    /// Waits for a replica to log a line with all the given fragments at or after `since`, and returns the line's
    /// timestamp.
    pub(crate) async fn logged(&self, replica: usize, since: Timestamp, fragments: &[&str]) -> Timestamp {
        let times = || self.cluster.proxy(replica).process.logged_at(fragments);
        let found = || times().into_iter().find(|time| *time >= since);
        until(&format!("replica {replica} logs {fragments:?}"), async || found().is_some()).await;
        found().unwrap()
    }
}
