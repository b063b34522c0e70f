//! Runs a reconcile against the [`WatchCache`] first, and repeats it against the API server only if it needs to change
//! something.
//!
//! The first run is called the *cached pass*. Most reconciles change nothing, and so cost no request. A cached pass
//! that is about to write, or to send a command to a pod, is cancelled and repeated with fresh reads. A stale cache can
//! therefore delay an action, but not cause one.

use std::{fmt::Debug, sync::Arc};

use kube::{Api, Resource, api::ListParams};
use serde::{Serialize, de::DeserializeOwned};
use tokio::sync::{Notify, Semaphore};

use super::cache::WatchCache;

#[derive(Clone)]
struct CachedPass {
    cache: Arc<WatchCache>,
    needs_fresh_reads: Arc<Notify>,
}

tokio::task_local! {
    static PASS: CachedPass;
}

fn cache() -> Option<Arc<WatchCache>> {
    PASS.try_with(|pass| pass.cache.clone()).ok()
}

/// Runs `reconcile` with reads from the cache. If it calls [`restart_if_cached`], it is cancelled and run again with
/// reads from the API server. `fresh_passes` limits how many of those second runs are in progress at once.
pub async fn run<F: Future>(
    cache: Arc<WatchCache>,
    fresh_passes: Arc<Semaphore>,
    reconcile: impl Fn() -> F,
) -> F::Output {
    let pass = CachedPass { cache, needs_fresh_reads: Arc::default() };
    tokio::select! {
        output = PASS.scope(pass.clone(), Box::pin(reconcile())) => return output,
        () = pass.needs_fresh_reads.notified() => {}
    }

    let _permit = fresh_passes.acquire().await;
    Box::pin(reconcile()).await
}

/// Returns whether the current task is in a cached pass, that is, reads from the cache and must not write.
pub(crate) fn is_cached() -> bool {
    cache().is_some()
}

/// Cancels the current reconcile if it reads from the cache, so that it starts again with reads from the API server.
/// Otherwise does nothing. Call this before anything that must not be based on stale data, or must not happen twice.
pub(crate) async fn restart_if_cached() {
    if PASS.try_with(|pass| pass.needs_fresh_reads.notify_one()).is_ok() {
        std::future::pending::<()>().await;
    }
}

/// Lists the objects that match a label selector. A cached pass may omit objects that the controller does not manage.
pub(crate) async fn list<K>(api: &Api<K>, selector: &str) -> kube::Result<Vec<K>>
where
    K: Resource + Clone + DeserializeOwned + Debug,
{
    match cache().and_then(|cache| cache.list(api, selector)) {
        Some(objects) => Ok(objects),
        None => Ok(api.list(&ListParams::default().labels(selector)).await?.items),
    }
}

/// Gets an object, or returns `None` if it does not exist.
pub(crate) async fn get<K>(api: &Api<K>, name: &str) -> kube::Result<Option<K>>
where
    K: Resource + Clone + DeserializeOwned + Serialize + Debug,
{
    if let Some(object) = cache().and_then(|cache| cache.get(api, name)) {
        return Ok(Some(object));
    }
    Ok(api.get_opt(name).await?.inspect(|object| remember(api, object)))
}

/// Stores an object's content in the cache, if the cache has only its metadata. Does nothing outside a cached pass.
pub(crate) fn remember<K: Resource + Serialize>(api: &Api<K>, object: &K) {
    if let Some(cache) = cache() {
        cache.complete(api, object);
    }
}
