//! Reads objects for a reconcile, from the [`WatchCache`] or from the API server.

use std::{
    collections::BTreeMap,
    fmt::Debug,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use kube::{Api, Client, Resource, ResourceExt, api::ListParams, core::NamespaceResourceScope};
use parking_lot::Mutex;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

use super::cache::{WatchCache, plural};
use crate::apply::{Error, read};

/// The kinds that the controller only keeps applied. No decision about another object depends on them.
const AUXILIARY_KINDS: [&str; 7] =
    ["ingresses", "networkpolicies", "poddisruptionbudgets", "podmonitors", "rolebindings", "roles", "serviceaccounts"];

/// How current an observation is. Each level includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Freshness {
    /// From the cache, which may be older than what this controller has already read or written.
    Cached,
    /// From a cache that agreed with the API server in the resource's latest fresh observation.
    CaughtUp,
    /// From the API server, except for auxiliary kinds such as NetworkPolicies.
    Fresh,
    /// From the API server.
    AllFresh,
}

impl Freshness {
    /// Returns the level at which the kind with this plural name is read from the API server.
    pub(crate) fn of_kind(plural: &str) -> Self {
        if AUXILIARY_KINDS.contains(&plural) { Self::AllFresh } else { Self::Fresh }
    }
}

/// The source of one observation.
pub struct Reader {
    pub(crate) client: Client,
    cache: Arc<WatchCache>,
    pub(crate) freshness: Freshness,
    is_cache_stale: AtomicBool,
    /// The objects of a preview, by the plural name of their kind and by their name.
    assumed: Mutex<BTreeMap<(String, String), Value>>,
}

impl Reader {
    #[must_use]
    pub fn new(client: Client, cache: Arc<WatchCache>, freshness: Freshness) -> Self {
        Self { client, cache, freshness, is_cache_stale: AtomicBool::new(false), assumed: Mutex::default() }
    }

    /// Makes [`Self::get`] return this object instead of the stored one.
    pub(crate) fn assume(&self, plural: &str, object: Value) {
        let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
        self.assumed.lock().insert((plural.to_owned(), name), object);
    }

    pub(crate) fn is_fresh(&self) -> bool {
        self.freshness >= Freshness::Fresh
    }

    /// Returns whether a response of the API server has differed from the cache.
    pub(crate) fn has_found_stale_cache(&self) -> bool {
        self.is_cache_stale.load(Ordering::Relaxed)
    }

    pub(crate) fn api<K>(&self, namespace: &str) -> Api<K>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    {
        Api::namespaced(self.client.clone(), namespace)
    }

    fn cache_for<K: Resource>(&self, api: &Api<K>) -> Option<&WatchCache> {
        (self.freshness < Freshness::of_kind(plural(api))).then_some(&self.cache)
    }

    /// Lists the objects that match a label selector. The cache omits objects that the controller does not manage.
    pub(crate) async fn list<K>(&self, api: &Api<K>, selector: &str) -> Result<Vec<K>, Error>
    where
        K: Resource + Clone + DeserializeOwned + Debug,
    {
        if let Some(objects) = self.cache_for(api).and_then(|cache| cache.list(api, selector)) {
            return Ok(objects);
        }

        let params = ListParams::default().labels(selector);
        let found = read(&format!("list {}", plural(api)), api.list(&params)).await?.items;

        self.is_cache_stale.fetch_or(self.cache.differs(api, selector, &found), Ordering::Relaxed);
        Ok(found)
    }

    /// Gets an object, or returns `None` if it does not exist. The API server confirms every absence.
    pub(crate) async fn get<K>(&self, api: &Api<K>, name: &str) -> Result<Option<K>, Error>
    where
        K: Resource + Clone + DeserializeOwned + Serialize + Debug,
    {
        if let Some(object) = self.assumed.lock().get(&(plural(api).to_owned(), name.to_owned())) {
            return Ok(serde_json::from_value(object.clone()).ok());
        }
        if let Some(object) = self.cache_for(api).and_then(|cache| cache.get(api, name)) {
            return Ok(Some(object));
        }

        let found = read(&format!("get {} {name}", plural(api)), api.get_opt(name)).await?;

        let version = found.as_ref().and_then(ResourceExt::resource_version);
        let differs = self.cache.version(api, name).is_some_and(|cached| cached != version);
        self.is_cache_stale.fetch_or(differs, Ordering::Relaxed);
        Ok(found.inspect(|object| self.remember(api, object)))
    }

    /// Returns whether this kind is read from the cache, and the cache has no such object.
    pub(crate) fn is_absent_from_cache<K: Resource>(&self, api: &Api<K>, name: &str) -> bool {
        self.cache_for(api).is_some_and(|cache| cache.version(api, name) == Some(None))
    }

    /// Stores an object's content in the cache, if the cache has only its metadata.
    pub(crate) fn remember<K: Resource + Serialize>(&self, api: &Api<K>, object: &K) {
        self.cache.complete(api, object);
    }
}
