//! Fixtures for unit tests that need shards, a router or sockets.
#![allow(clippy::unwrap_used, reason = "only tests use this module")]

use std::{fs, path::Path, sync::Arc, time::Duration};

use router_core::{
    pin::DeciderId,
    registry::{RegistrySettings, ShardInput},
    router::{Router, RouterSettings},
    shard::{Labels, ShardName, ShardSpec, ShardState},
    time::Timestamp,
};
use tokio::net::{TcpListener, TcpStream};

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
