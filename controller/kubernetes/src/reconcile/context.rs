//! The clients, settings and caches that all reconciles share.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use controller_objects::{build::Kinds, validate::Defaults};
use jiff::Timestamp;
use kube::{Client, runtime::controller::Action};
use tokio::time::Instant;

use super::{Error, LeaderState, retry_after};
use crate::{
    apply,
    clients::PodClient,
    events::Events,
    kube_client::reader::{Freshness, Reader},
    lease::Leadership,
    metrics::Metrics,
    observe,
};

/// Maximum number of resources whose consecutive failures are tracked.
const MAX_TRACKED_RESOURCES: usize = 10_000;
/// Time for which the list of optional resource kinds is reused, unless everything is read from the API server.
const KINDS_TTL: Duration = Duration::from_secs(30);

/// State shared by all reconciles.
pub struct Context {
    /// Client for the API server.
    pub client: Client,
    /// Leadership handle, checked before each write.
    pub leadership: Leadership,
    /// HTTP client for Jitsi's pods and the proxies.
    pub pod_client: Box<dyn PodClient>,
    /// Publisher of Kubernetes events.
    pub events: Events,
    /// The controller's metrics.
    pub metrics: Arc<Metrics>,
    /// Controller-wide defaults, such as container images.
    pub defaults: Defaults,
    /// The wall clock.
    pub clock: Box<dyn Fn() -> Timestamp + Send + Sync>,
    /// Number of consecutive failed reconciles, by resource UID.
    pub failures: Mutex<BTreeMap<String, u32>>,
    /// What the leader remembers between reconciles.
    pub state: LeaderState,
}

impl Context {
    /// Increments a resource's number of consecutive failures if its reconcile `failed`, and resets the number
    /// otherwise.
    pub fn count(&self, uid: Option<String>, failed: bool) {
        let mut all = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        let uid = uid.unwrap_or_default();

        if failed {
            // A resource that is deleted while failing leaves its entry behind, so the map needs a size limit.
            if all.len() >= MAX_TRACKED_RESOURCES {
                all.clear();
            }
            let failures = all.entry(uid).or_default();
            *failures = failures.saturating_add(1);
        } else {
            all.remove(&uid);
        }
    }

    /// Returns the requeue action for a failed reconcile, with backoff based on the resource's consecutive failures.
    pub fn retry(&self, uid: &Option<String>, error: &Error) -> Action {
        let all = self.failures.lock().unwrap_or_else(PoisonError::into_inner);
        let failures = uid.as_ref().and_then(|uid| all.get(uid)).copied().unwrap_or(1);
        retry_after(error, failures.saturating_sub(1))
    }

    /// Returns which of the optional resource kinds (PodMonitor, HTTPRoute) the cluster supports.
    pub(super) async fn kinds(&self, reader: &Reader) -> Result<Kinds, apply::Error> {
        let may_reuse = reader.freshness < Freshness::AllFresh;
        let known = self.state.kinds.lock().filter(|(at, _)| may_reuse && at.elapsed() < KINDS_TTL);
        if let Some((_, kinds)) = known {
            return Ok(kinds);
        }

        let kinds = observe::kinds(&self.client).await?;
        *self.state.kinds.lock() = Some((Instant::now(), kinds));
        Ok(kinds)
    }

    /// Returns the handles that [`crate::audit::record`] needs.
    pub(super) fn audit_handles(&self) -> (&Client, &Leadership, &Metrics) {
        (&self.client, &self.leadership, &self.metrics)
    }

    /// Returns the current time in whole seconds, the precision of status timestamps.
    pub(super) fn now(&self) -> Timestamp {
        let now = (self.clock)();
        Timestamp::from_second(now.as_second()).unwrap_or(now)
    }
}
