//! Traffic that breaks off asks for a probe at once, as HAProxy's `observe layer4` does. A probe that fails asks the other replicas
//! for theirs.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use dashmap::DashMap;
use router_core::shard::{ShardId, ShardName};
use tokio::{sync::broadcast, time::Instant};

/// How long it is remembered that a doubt was cleared: longer than anybody waits for it.
const REMEMBERED: Duration = Duration::from_secs(10);
/// Doubts that may wait. More at a time are about all shards, or about one whose probe is due anyway.
const WAITING: usize = 64;

/// Where connections report shards that refused or dropped them. Clones share everything.
#[derive(Clone, Debug)]
pub(crate) struct Doubts(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    raised: broadcast::Sender<ShardId>,
    confirmed: broadcast::Sender<ShardName>,
    /// When the last probe began that a doubt had brought forward and that found nothing wrong.
    cleared: DashMap<ShardId, Instant>,
    /// There is a probe that doubts bring forward, and that clears them.
    heeded: AtomicBool,
}

impl Default for Doubts {
    fn default() -> Self {
        Self(Arc::new(Inner {
            raised: broadcast::Sender::new(WAITING),
            confirmed: broadcast::Sender::new(WAITING),
            cleared: DashMap::new(),
            heeded: false.into(),
        }))
    }
}

impl Doubts {
    /// A shard has refused a connection, or dropped one without a word.
    pub(crate) fn about(&self, shard: ShardId) {
        // Nobody listens while probes are exchanged, or when they keep a pace of their own.
        let _ = self.0.raised.send(shard);
    }

    /// Whether the probes are still looking into a doubt that came `at` that time.
    pub(crate) fn is_open(&self, shard: ShardId, at: Instant) -> bool {
        self.0.heeded.load(Ordering::Relaxed) && self.0.cleared.get(&shard).is_none_or(|began| *began < at)
    }

    pub(super) fn set_heeded(&self, heeded: bool) {
        self.0.heeded.store(heeded, Ordering::Relaxed);
    }

    /// A probe that `began` then has found nothing wrong.
    pub(super) fn clear(&self, shard: ShardId, began: Instant) {
        self.0.cleared.retain(|_, began| began.elapsed() < REMEMBERED);
        self.0.cleared.insert(shard, began);
    }

    /// A probe has failed, and a few more will find the shard down.
    pub(super) fn confirm(&self, shard: &ShardName) {
        // Nobody listens without a cluster.
        let _ = self.0.confirmed.send(shard.clone());
    }

    /// The shards that begin to fail their probes from now on.
    pub(crate) fn confirmed(&self) -> broadcast::Receiver<ShardName> {
        self.0.confirmed.subscribe()
    }

    /// Hears of doubts from now on.
    pub(super) fn listen(&self) -> Listener {
        Listener(self.0.raised.subscribe())
    }
}

/// Hears of the doubts about all shards.
#[derive(Debug)]
pub(super) struct Listener(broadcast::Receiver<ShardId>);

impl Listener {
    /// Resolves when there is a doubt about this shard.
    pub(super) async fn hear(&mut self, about: ShardId) {
        loop {
            match self.0.recv().await {
                Ok(shard) if shard != about => {}
                // Of many at a time, one may have been about this shard.
                Ok(_) | Err(broadcast::error::RecvError::Lagged(_)) => return,
                Err(broadcast::error::RecvError::Closed) => std::future::pending().await,
            }
        }
    }
}
