//! Fixtures for unit tests that need shards, a router, sockets or a process's routing state.
#![allow(clippy::unwrap_used, reason = "only tests use this module")]

use std::{
    fs,
    path::Path,
    sync::{Arc, OnceLock},
    time::Duration,
};

use proxy_base::{clock::Clock, events::Events};
use proxy_config::{DnsRecord, DnsSource};
use router_core::{
    pin::DeciderId,
    registry::{RegistrySettings, ShardInput},
    room::KeyHasher,
    router::{Router, RouterSettings},
    shard::{Labels, ShardName, ShardSpec, ShardState},
    time::Timestamp,
};
use tokio::net::{TcpListener, TcpStream};

use crate::{metrics::Metrics, moves::Moves, routing::Routing, shards::updates::ShardUpdates};

pub const NOW: Timestamp = Timestamp(1_800_000_000_000);

pub fn name(text: &str) -> ShardName {
    ShardName::new(text).unwrap()
}

/// Returns a typical shard: ready, with one address, and without labels or an agent.
pub fn shard(text: &str) -> ShardSpec {
    ShardSpec {
        name: name(text),
        addresses: vec!["127.0.0.1:80".parse().unwrap()],
        weight: 100,
        state: ShardState::Ready,
        agent_port: None,
        labels: Labels::default(),
    }
}

/// Returns a discovery result that lists exactly these shards.
pub fn listed(shards: Vec<ShardSpec>) -> ShardInput {
    ShardInput::Discovered { source: "static".into(), shards, hold_down: Duration::ZERO }
}

pub fn settings() -> RouterSettings {
    RouterSettings {
        ttl: Duration::from_secs(600),
        max_pins: 1_000,
        decider: DeciderId(1),
        registry: RegistrySettings::default(),
        restored_hold: Duration::from_secs(30),
    }
}

pub fn router(settings: RouterSettings, shards: &[&str], now: Timestamp) -> Arc<Router> {
    let router = Router::new(settings);
    router.handle(listed(shards.iter().copied().map(shard).collect()), now);
    Arc::new(router)
}

/// Returns both ends of a loopback TCP connection.
pub async fn sockets() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (near, listener.accept().await.unwrap().0)
}

/// Returns the time at which an earlier release wrote this file.
pub fn written_at(file: &Path) -> Timestamp {
    let time: jiff::Timestamp = fs::read_to_string(file.with_file_name("written.txt")).unwrap().trim().parse().unwrap();
    Timestamp(time.as_millisecond().try_into().unwrap())
}

pub fn dns(record: DnsRecord) -> DnsSource {
    DnsSource {
        record,
        servers: vec!["127.0.0.1:53".parse().unwrap()],
        hold_down: Duration::from_secs(30),
        min_refresh: Duration::from_secs(1),
        max_refresh: Duration::from_secs(30),
        weight: 100,
        agent_port: None,
        labels: Labels::default(),
    }
}

/// Returns the routing state of a standalone process.
pub fn routing(shards: &[&str]) -> Routing {
    let clock = Clock::starting_at(NOW);
    let router = router(settings(), shards, clock.now());
    let (metrics, events, tunnels) = (Arc::new(Metrics::default()), Events::new(clock), Arc::default());

    Routing {
        moves: Moves::new(&router, &metrics, &events, &tunnels, clock),
        router,
        hasher: KeyHasher::default(),
        path_tenant: None.into(),
        clock,
        metrics,
        events,
        tunnels,
        cluster: None,
        sessions: Arc::default(),
        pin_listener: OnceLock::new(),
        decider: Arc::default(),
    }
}

pub fn updates(routing: &Routing) -> ShardUpdates {
    let Routing { router, metrics, events, tunnels, .. } = routing;
    ShardUpdates::new(Arc::clone(router), Arc::clone(metrics), events.clone(), Arc::clone(tunnels))
}
