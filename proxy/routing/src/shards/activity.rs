//! Signs of life of each shard's Prosody, which tell a busy shard from a dead one.
//!
//! Tunnels, BOSH requests, the module's feed and the checks only count Prosody's responses, which is cheap. The counts
//! are compared only for shards that fail a check.

use std::{collections::HashMap, sync::Arc};

use router_core::{
    router::Router,
    shard::{ShardId, ShardName},
};

use crate::metrics::Metrics;

/// The health checks' view of the traffic of each shard. By default, there is no traffic.
#[derive(Clone, Default)]
pub struct Activity(Option<(Arc<Router>, Arc<Metrics>)>);

impl Activity {
    pub fn new(router: &Arc<Router>, metrics: &Arc<Metrics>) -> Self {
        Self(Some((Arc::clone(router), Arc::clone(metrics))))
    }

    pub(super) fn has_calls(&self, shard: ShardId) -> bool {
        self.0.as_ref().is_some_and(|(router, _)| router.has_calls_on(shard))
    }

    /// Returns a number that changes whenever the shard's Prosody responds.
    pub(super) fn responses(&self, shard: ShardId) -> u64 {
        self.0.as_ref().map_or(0, |(_, metrics)| metrics.shard(shard).prosody_responses())
    }

    pub(super) fn record_response(&self, shard: ShardId) {
        if let Some((_, metrics)) = &self.0 {
            metrics.shard(shard).record_prosody_response();
        }
    }
}

/// The number of responses that each slow shard had when it was last examined.
#[derive(Default)]
pub struct SlowShards(HashMap<ShardId, u64>);

impl SlowShards {
    /// Returns the slow shards whose Prosody has responded since the last call.
    pub fn responding(&mut self, router: &Router, metrics: &Metrics) -> Vec<ShardName> {
        let earlier = std::mem::take(&mut self.0);
        let mut responding = Vec::new();

        for shard in router.shards().iter().filter(|shard| shard.slowness().is_some()) {
            let responses = metrics.shard(shard.id).prosody_responses();
            self.0.insert(shard.id, responses);

            if earlier.get(&shard.id).is_some_and(|earlier| *earlier != responses) {
                responding.push(shard.name.clone());
            }
        }
        responding
    }
}
