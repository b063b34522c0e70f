//! Runs a reconcile: observe, decide, apply.
//!
//! The first observation comes from the watch cache. Most decisions change nothing, and so cost no request. A decision
//! that would write an object or send a command to a pod is dropped, and made again from the API server's objects. A
//! stale cache can therefore delay an action, but not cause one.

use std::{collections::BTreeSet, sync::Arc};

use kube::{api::ObjectMeta, runtime::controller::Action};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::{Context, Error};
use crate::kube_client::{
    cache::WatchCache,
    reader::{Freshness, Reader},
};

/// Maximum number of a controller's concurrent reconciles that read from the API server instead of the cache. The API
/// server may scan all pods of the namespace for each list request, so many concurrent requests would all time out.
const MAX_FRESH_RECONCILES: usize = 4;
/// Maximum number of resources for which the cache is known to have caught up. Deleted resources leave their entries.
const MAX_TRACKED_RESOURCES: usize = 10_000;

/// What a reconcile knows about one resource.
pub(super) trait Observation: Sized + Send {
    type Decision: Decision;

    /// Returns whether it is not worth trying the cache first.
    fn is_urgent(_context: &Context, _resource: &ObjectMeta) -> bool {
        false
    }

    /// Reads the cluster and polls the pods. Changes nothing in the cluster.
    fn read(context: &Context, reader: &Reader, meta: &ObjectMeta) -> impl Future<Output = Result<Self, Error>> + Send;

    /// Decides without I/O.
    fn decide(self) -> Self::Decision;
}

/// What a reconcile is going to do.
pub(super) trait Decision: Send {
    /// Returns how current the observation must be for this decision to be applied.
    fn required_freshness(&self) -> Freshness;

    fn apply(self, context: &Context) -> impl Future<Output = Result<Action, Error>> + Send;
}

/// Runs the reconciles of one controller.
pub struct Runner {
    context: Arc<Context>,
    cache: Arc<WatchCache>,
    fresh_reconciles: Semaphore,
    /// The UIDs of the resources for which the cache is [`Freshness::CaughtUp`].
    caught_up: Mutex<BTreeSet<String>>,
}

impl Runner {
    #[must_use]
    pub fn new(context: Arc<Context>, cache: Arc<WatchCache>) -> Self {
        Self { context, cache, fresh_reconciles: Semaphore::new(MAX_FRESH_RECONCILES), caught_up: Mutex::default() }
    }

    pub(super) async fn run<O: Observation>(&self, resource: &ObjectMeta) -> Result<Action, Error> {
        let context = &*self.context;
        let uid = resource.uid.as_deref().unwrap_or_default();

        let mut freshness = if self.caught_up.lock().contains(uid) { Freshness::CaughtUp } else { Freshness::Cached };
        if O::is_urgent(context, resource) {
            freshness = Freshness::Fresh;
        }

        let mut permit = None;
        loop {
            let reader = Reader::new(context.client.clone(), self.cache.clone(), freshness);
            if reader.is_fresh() && permit.is_none() {
                permit = self.fresh_reconciles.acquire().await.ok();
            }

            let decision = O::read(context, &reader, resource).await?.decide();
            if reader.is_fresh() {
                self.record_caught_up(uid, !reader.has_found_stale_cache());
            }

            let required = decision.required_freshness();
            if required > freshness {
                freshness = required.max(Freshness::Fresh);
                continue;
            }

            match decision.apply(context).await {
                // A precondition has shown that the cache is stale.
                Err(Error::Apply(error)) if error.is_gone() && !reader.is_fresh() => freshness = Freshness::Fresh,
                result => return result,
            }
        }
    }

    fn record_caught_up(&self, uid: &str, is_caught_up: bool) {
        let mut all = self.caught_up.lock();
        if all.len() >= MAX_TRACKED_RESOURCES {
            all.clear();
        }

        if is_caught_up {
            all.insert(uid.to_owned());
        } else {
            all.remove(uid);
        }
    }
}
