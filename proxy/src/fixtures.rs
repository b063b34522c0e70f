//! Fixtures shared by the unit tests of several modules.

use std::{
    path::Path,
    sync::{Arc, OnceLock},
    time::Duration,
};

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

use crate::{
    clock::Clock, events::Events, metrics::Metrics, moves::Moves, routing::Routing, shards::updates::ShardUpdates,
};

pub(crate) const NOW: Timestamp = Timestamp(1_800_000_000_000);

pub(crate) fn name(text: &str) -> ShardName {
    ShardName::new(text).unwrap()
}

/// Returns a typical shard: ready, with one address, and without labels or an agent.
pub(crate) fn shard(text: &str) -> ShardSpec {
    ShardSpec {
        name: name(text),
        addresses: vec!["127.0.0.1:80".parse().unwrap()],
        weight: 100,
        state: ShardState::Ready,
        agent_port: None,
        labels: Labels::default(),
    }
}

pub(crate) fn dns(record: DnsRecord) -> DnsSource {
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

/// Returns a discovery result that lists exactly these shards.
pub(crate) fn listed(shards: Vec<ShardSpec>) -> ShardInput {
    ShardInput::Discovered { source: "static".into(), shards, hold_down: Duration::ZERO }
}

pub(crate) fn settings() -> RouterSettings {
    RouterSettings {
        ttl: Duration::from_secs(600),
        max_pins: 1_000,
        decider: DeciderId(1),
        registry: RegistrySettings::default(),
        restored_hold: Duration::from_secs(30),
    }
}

pub(crate) fn router(settings: RouterSettings, shards: &[&str], now: Timestamp) -> Arc<Router> {
    let router = Router::new(settings);
    router.handle(listed(shards.iter().copied().map(shard).collect()), now);
    Arc::new(router)
}

/// Returns the routing state of a standalone process.
pub(crate) fn routing(shards: &[&str]) -> Routing {
    let clock = Clock::starting_at(NOW);
    let router = router(settings(), shards, clock.now());
    let (metrics, events, tunnels) = (Arc::new(Metrics::new()), Events::new(clock), Arc::default());

    Routing {
        moves: Moves::new(&router, &metrics, &events, &tunnels),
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

pub(crate) fn updates(routing: &Routing) -> ShardUpdates {
    let Routing { router, metrics, events, tunnels, .. } = routing;
    ShardUpdates::new(Arc::clone(router), Arc::clone(metrics), events.clone(), Arc::clone(tunnels))
}

/// Returns both ends of a loopback TCP connection.
pub(crate) async fn sockets() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (near, listener.accept().await.unwrap().0)
}

/// Returns the time at which an earlier release wrote this file.
pub(crate) fn written_at(file: &Path) -> Timestamp {
    let time: jiff::Timestamp = testkit::repository::read(file.with_file_name("written.txt")).trim().parse().unwrap();
    Timestamp(time.as_millisecond().try_into().unwrap())
}
