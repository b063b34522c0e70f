//! Fixtures for unit tests that need a process's routing state.
#![allow(clippy::unwrap_used, reason = "only tests use this module")]

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

pub use proxy_base::fixtures::*;
use proxy_base::{clock::Clock, events::Events, metrics::Metrics};
use proxy_config::{DnsRecord, DnsSource};
use router_core::{room::KeyHasher, shard::Labels};

use crate::{moves::Moves, routing::Routing, shards::updates::ShardUpdates};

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

pub fn updates(routing: &Routing) -> ShardUpdates {
    let Routing { router, metrics, events, tunnels, .. } = routing;
    ShardUpdates::new(Arc::clone(router), Arc::clone(metrics), events.clone(), Arc::clone(tunnels))
}
