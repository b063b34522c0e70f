//! Runs conferences while replicas and shards fail, and checks that no invariant is violated.
//!
//! The seed, which `ROOMPIN_SIM_SEED` overrides, determines the participants' behaviour and the target of each fault.

use std::{env, sync::Arc, time::Duration};

use futures_util::future::join_all;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::SliceRandom};
use serde_json::Value;
use testkit::{
    crowd::{Crowd, FLOOD_CONCURRENCY},
    observer::{FaultEvent, Observer, Rules},
    stub::StubShard,
};
use tokio::time::sleep;

use crate::support::{
    Port,
    cluster::{ReplicaConfig, TestCluster},
    relay::{Relay, RelayState},
    stub,
};

const DEFAULT_SEED: u64 = 7;
const OUTAGE_DURATION: Duration = Duration::from_secs(1);
const PROBES: &str = "probes: {http: off, tcp: {interval: 500ms, timeout: 500ms, rise: 2, fall: 3}}\n";
const SETTINGS: &str = "rooms: {ttl: 20s, max_pins: 200}\nsnapshot: {path: pins, interval: 1s}\n";
/// The guarantees that follow from [`SETTINGS`]. A replica does not know about the rooms that another is admitting at
/// the same moment, so a flood can exceed the limit.
const RULES: Rules = Rules { ttl_ms: 20_000, max_pins: Some(200), max_overshoot: FLOOD_CONCURRENCY };

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invariants_hold_under_replica_and_shard_faults() {
    let _machine = crate::machine::alone().await;
    let seed = env::var("ROOMPIN_SIM_SEED").map_or(DEFAULT_SEED, |seed| seed.parse().unwrap());
    let mut rng = StdRng::seed_from_u64(seed);
    let mut shards = [0, 1, 2];
    shards.shuffle(&mut rng);
    let ([slow, killed, retired], first) = (shards, rng.random_range(0..2));

    let mut site = Site::start().await;
    let observer = site.observer.clone();
    let replicas = site.cluster.fronts();
    let crowd = Arc::new(Crowd { replicas, rooms: 8, participants: 3, seed, observer: observer.clone() });
    let _participants = crowd.start();

    sleep(Duration::from_millis(2_500)).await;
    site.kill_replica(first).await;
    sleep(Duration::from_secs(2)).await;
    site.restart_replica(1 - first).await;
    sleep(Duration::from_millis(1_500)).await;
    site.partition(first, slow).await;
    sleep(Duration::from_millis(500)).await;
    site.kill_shard(killed).await;
    sleep(Duration::from_millis(500)).await;
    site.slow_down_shard(slow).await;
    site.replace_shard(retired).await;
    sleep(Duration::from_millis(500)).await;
    crowd.flood(600).await;
    sleep(Duration::from_millis(1_500)).await;

    let totals = observer.totals();
    println!("seed {seed}: {totals:?}");
    assert_eq!(observer.violations(), []);
    assert!(site.cluster.replicas.iter_mut().all(|replica| replica.proxy.process.exited().is_none()));
    // Check that the faults had an effect; otherwise the test would pass trivially.
    assert!(totals.disconnects >= 10 && totals.moves > 0 && totals.refused >= 100);
}

/// Two replicas and their shards. All connections between them pass through relays.
struct Site {
    cluster: TestCluster,
    /// The relay in front of each replica's mesh port.
    mesh: Vec<Relay>,
    shards: Vec<Shard>,
    observer: Observer,
}

struct Shard {
    name: String,
    /// The state in the replicas' configuration, or `None` while the shard is not listed.
    state: Option<&'static str>,
    /// Each replica's address of the shard.
    ports: [Port; 2],
    stub: StubShard,
    /// The relays that listen on `ports`. There are none while the shard is dead.
    relays: Vec<Relay>,
}

impl Shard {
    async fn start(number: usize) -> Self {
        let (name, ports) = (format!("s{number}"), [Port::reserve(), Port::reserve()]);
        let mut shard = Self { stub: stub(&name).await, name, state: Some("ready"), ports, relays: Vec::new() };
        shard.listen().await;
        shard
    }

    async fn listen(&mut self) {
        self.relays = join_all(self.ports.iter().map(|port| Relay::start_at(port.address(), self.stub.addr))).await;
    }
}

impl Site {
    async fn start() -> Self {
        let ports = [Port::reserve(), Port::reserve()];
        let mut site = Self {
            cluster: TestCluster::with(Vec::new()),
            mesh: join_all(ports.iter().map(|port| Relay::start(port.address()))).await,
            shards: join_all((0..3).map(Shard::start)).await,
            observer: Observer::new(RULES),
        };
        for (replica, port) in ports.into_iter().enumerate() {
            site.cluster.launch(port, &site.config(replica));
        }
        site.cluster.ready().await;
        site
    }

    fn config(&self, replica: usize) -> ReplicaConfig {
        let entries = self.shards.iter().filter_map(|shard| {
            let (name, address, state) = (&shard.name, shard.ports[replica].address(), shard.state?);
            Some(format!("    - {{name: {name}, address: \"{address}\", state: {state}}}\n"))
        });
        ReplicaConfig {
            shards: format!("shards:\n  static:\n{}", entries.collect::<String>()),
            probes: PROBES,
            advertise: Some(self.mesh[replica].address),
            more: SETTINGS,
            ..self.cluster.replica_config(vec![self.mesh[1 - replica].address])
        }
    }

    /// Changes a shard's entry in the configuration, and waits until both replicas have applied it.
    async fn set_state(&mut self, shard: usize, state: Option<&'static str>) {
        self.shards[shard].state = state;
        let has_state = |shard: &Value| match state {
            Some(state) => shard["discovery"] == state,
            None => shard["present"] != true,
        };
        for (index, replica) in self.cluster.replicas.iter().enumerate() {
            assert!(replica.proxy.reload(&self.cluster.render_config(replica.mesh, &self.config(index))).await);
            replica.proxy.until_shard(&self.shards[shard].name, "the new state", has_state).await;
        }
    }

    async fn kill_replica(&mut self, replica: usize) {
        let proxy = &mut self.cluster.replicas[replica].proxy;
        self.observer.record_event(FaultEvent::ReplicaStopping);
        proxy.process.kill();
        sleep(OUTAGE_DURATION / 2).await;
        proxy.restart().await;
        self.observer.record_event(FaultEvent::ReplicasReady);
    }

    async fn restart_replica(&mut self, replica: usize) {
        let proxy = &mut self.cluster.replicas[replica].proxy;
        self.observer.record_event(FaultEvent::ReplicaStopping);
        proxy.process.terminate().await;
        proxy.restart().await;
        self.observer.record_event(FaultEvent::ReplicasReady);
    }

    /// Cuts a replica off from the other replica and from one shard.
    async fn partition(&self, replica: usize, shard: usize) {
        let relays = [&self.mesh[0], &self.mesh[1], &self.shards[shard].relays[replica]];
        self.observer.record_event(FaultEvent::PartitionStarting);
        relays.iter().for_each(|relay| relay.set(RelayState::Silent));
        sleep(OUTAGE_DURATION).await;
        relays.iter().for_each(|relay| relay.set(RelayState::Up));
        self.observer.record_event(FaultEvent::PartitionHealed);
    }

    async fn kill_shard(&mut self, shard: usize) {
        let shard = &mut self.shards[shard];
        self.observer.record_event(FaultEvent::ShardStopping(&shard.name));
        shard.relays.clear();
        // The new stub knows none of the BOSH sessions.
        shard.stub = stub(&shard.name).await;
        sleep(OUTAGE_DURATION).await;
        shard.listen().await;
        self.observer.record_event(FaultEvent::ShardStarted(&shard.name));
    }

    /// Delays a shard's responses by too little to justify moving its rooms, so the observer is not notified.
    async fn slow_down_shard(&self, shard: usize) {
        self.shards[shard].stub.set_delay(Duration::from_millis(200));
        sleep(OUTAGE_DURATION).await;
        self.shards[shard].stub.set_delay(Duration::ZERO);
    }

    /// Drains a shard, adds a new one, and removes the drained shard while it still has rooms.
    async fn replace_shard(&mut self, old: usize) {
        let (name, new) = (self.shards[old].name.clone(), self.shards.len());
        self.set_state(old, Some("draining")).await;
        self.observer.record_event(FaultEvent::Draining(&name));
        sleep(OUTAGE_DURATION / 2).await;

        self.shards.push(Shard::start(new).await);
        self.set_state(new, Some("ready")).await;
        sleep(OUTAGE_DURATION).await;

        self.observer.record_event(FaultEvent::ShardStopping(&name));
        self.set_state(old, None).await;
        self.observer.record_event(FaultEvent::Removed(&name));
        // Like a deleted pod, the shard keeps running for a moment.
        sleep(OUTAGE_DURATION / 2).await;
        self.shards[old].relays.clear();
    }
}
