//! The state of the REST API on Kubernetes, with its watch caches.

use std::sync::Arc;

use controller_api::{Jitsi, JitsiShard, SHARD_LABEL};
use controller_objects::validate::Defaults;
use controller_rest::{auth::Guard, jwt, refusal::Refusal};
use futures_util::{FutureExt, future::select_all};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Client, Resource,
    core::DeserializeGuard,
    runtime::{reflector::Store, watcher},
};
use parking_lot::Mutex;

use crate::{apply::scoped, kube_client::watch::cache, metrics::Metrics, rest::precheck::Precheck};

/// Field manager of all writes made through the REST API.
pub const MANAGER: &str = "roompin-rest";

/// Settings of the REST API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Restricts each sidecar to its own instance: the token's subject must be the pod's name, or the request must come
    /// from the pod's address.
    pub ownership: bool,
    /// Rules for signed tokens that recorders may use as an alternative way to authenticate.
    pub webhook_tokens: Option<TokenRules>,
}

impl Default for Settings {
    fn default() -> Self {
        Self { ownership: true, webhook_tokens: None }
    }
}

/// Rules for signed tokens that authenticate recorders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenRules {
    /// Public keys, one of which must have signed the token.
    pub keys: Vec<jwt::PublicKey>,
    /// Further requirements on the token.
    pub rules: jwt::Rules,
}

/// State of the REST API on Kubernetes.
pub struct Rest {
    /// Kubernetes client. Replicas that are not the leader also write through it, which is safe because all writes of
    /// the REST API are idempotent.
    pub client: Client,
    /// Managed namespace, or `None` for all namespaces.
    pub namespace: Option<String>,
    /// Watch cache of the shards' pods (those with the label [`SHARD_LABEL`]).
    pub pods: Store<Pod>,
    /// Watch cache of the JitsiShards.
    pub shards: Store<DeserializeGuard<JitsiShard>>,
    /// Watch cache of the Jitsi resources, for the status page and metrics. Readiness does not depend on this cache
    /// being synced.
    pub(in crate::rest) jitsis: Store<DeserializeGuard<Jitsi>>,
    /// Watch cache of recorders adopted from existing Deployments, if adoption is enabled.
    pub(in crate::rest) adopted: Option<Store<Pod>>,
    /// Metrics of the controller.
    pub metrics: Arc<Metrics>,
    /// Controller-wide defaults, such as images.
    pub defaults: Defaults,
    /// Authentication policy.
    pub guard: Guard,
    /// Settings of the API.
    pub settings: Settings,
    /// The wall clock.
    pub clock: Box<dyn Fn() -> Timestamp + Send + Sync>,
    /// Rate and path checks that run before a webhook request is routed.
    pub door: Precheck,
    pub(in crate::rest) shutting_down: std::sync::atomic::AtomicBool,
    pub(in crate::rest) deep_health: Mutex<Option<(tokio::time::Instant, bool)>>,
}

impl Rest {
    /// Returns the shared state, and a future that keeps its watch caches updated and never completes.
    pub fn new(parts: Parts) -> (Arc<Self>, impl Future<Output = ()> + Send + 'static) {
        let Parts { client, namespace, metrics, defaults, guard, settings, clock } = parts;

        let all = watcher::Config::default;
        let (pods, update_pods) = cache(scoped(&client, namespace.as_deref()), all().labels(SHARD_LABEL), trim);
        let (shards, update_shards) = cache(scoped(&client, namespace.as_deref()), all(), trim);
        let (jitsis, update_jitsis) = cache(scoped(&client, namespace.as_deref()), all(), trim);

        let adopted = defaults.adoption.as_ref().map(|adoption| {
            let selected = all().labels(&adoption.selector.to_string());
            cache(scoped(&client, namespace.as_deref()), selected, |pod: &mut Pod| {
                trim(pod);
                pod.spec = None;
            })
        });
        let (adopted, update_adopted) = adopted.unzip();

        let updates = [update_pods.boxed(), update_shards.boxed(), update_jitsis.boxed()];
        let watches = select_all(updates.into_iter().chain(update_adopted.map(FutureExt::boxed))).map(|_| ());

        let rest = Arc::new(Self {
            client,
            namespace,
            pods,
            shards,
            jitsis,
            adopted,
            door: Precheck::new(metrics.clone()),
            metrics,
            defaults,
            guard,
            settings,
            clock,
            shutting_down: false.into(),
            deep_health: Mutex::default(),
        });
        (rest, watches)
    }

    /// Returns the current wall-clock time.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        (self.clock)()
    }

    /// Waits for the initial sync of the pod and shard caches.
    pub async fn ready(&self) {
        let _ = self.pods.wait_until_ready().await;
        let _ = self.shards.wait_until_ready().await;
    }

    /// Checks that the pod and shard caches are synced. Before that, every pod would wrongly appear unknown.
    ///
    /// # Errors
    /// Returns [`Refusal::Unavailable`] until the initial sync is complete.
    pub fn in_sync(&self) -> Result<(), Refusal> {
        match self.ready().now_or_never() {
            Some(()) => Ok(()),
            None => Err(Refusal::Unavailable("the initial sync with the API server is not complete".to_owned())),
        }
    }

    /// Returns a shard from the watch cache.
    #[must_use]
    pub fn shard(&self, namespace: &str, name: &str) -> Option<JitsiShard> {
        let shards = self.shards.state();
        let matches = |guard: &&Arc<DeserializeGuard<JitsiShard>>| {
            guard.meta().name.as_deref() == Some(name) && guard.meta().namespace.as_deref() == Some(namespace)
        };
        shards.iter().find(matches).and_then(|guard| guard.0.as_ref().ok().cloned())
    }

    /// Marks the process as shutting down, so that `/health` returns 503.
    pub fn leave(&self) {
        self.shutting_down.store(true, std::sync::atomic::Ordering::Relaxed);
    }
}

/// Arguments of [`Rest::new`].
pub struct Parts {
    /// Kubernetes client.
    pub client: Client,
    /// Managed namespace, or `None` for all namespaces.
    pub namespace: Option<String>,
    /// Metrics of the controller.
    pub metrics: Arc<Metrics>,
    /// Controller-wide defaults, such as images.
    pub defaults: Defaults,
    /// Authentication policy.
    pub guard: Guard,
    /// Settings of the API.
    pub settings: Settings,
    /// The wall clock.
    pub clock: Box<dyn Fn() -> Timestamp + Send + Sync>,
}

/// Removes an object's `managedFields`, which are unused here and are as large as the rest of the object.
fn trim<K: Resource>(object: &mut K) {
    object.meta_mut().managed_fields = None;
}
