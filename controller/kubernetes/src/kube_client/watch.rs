//! Watches that recover from every error.

use std::{fmt::Debug, future::ready, time::Duration};

use futures_util::{Stream, StreamExt, stream};
use kube::{
    Api, Resource,
    runtime::{
        WatchStreamExt,
        reflector::{self, Store},
        utils::Backoff,
        watcher,
    },
};
use serde::de::DeserializeOwned;

use super::cache::PAGE_SIZE;

const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// A constant delay after a failed list or watch.
///
/// A kube `Controller` suspends all of its triggers during the delay, including the Jicofo poller. With kube's default
/// backoff of up to a minute, one failing watch would suspend the other triggers almost all of the time.
pub struct RetryDelay;

impl Iterator for RetryDelay {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        Some(RETRY_INTERVAL)
    }
}

impl Backoff for RetryDelay {
    fn reset(&mut self) {}
}

/// Returns whether the server rejected a watch with HTTP status 410, because its resource version has expired.
///
/// kube 5.0's watcher lists again after a 410 that arrives as a watch event. After an HTTP 410, it requests the same
/// version forever (`State::InitListed` in its `watcher.rs`), so the watcher must be replaced.
pub fn is_expired(error: &watcher::Error) -> bool {
    matches!(error, watcher::Error::WatchStartFailed(kube::Error::Api(status)) if status.code == 410)
}

/// Returns a cache of the selected objects, and the future that keeps it up to date. The future never completes.
///
/// `trim` removes the fields that need not be cached.
pub(crate) fn cache<K>(
    api: Api<K>,
    config: watcher::Config,
    trim: fn(&mut K),
) -> (Store<K>, impl Future<Output = ()> + Send + 'static)
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + Sync + 'static,
{
    let (store, writer) = reflector::store();
    let events = restarting(api, config.page_size(PAGE_SIZE)).backoff(RetryDelay).modify(trim).reflect(writer);

    let update = events.for_each(|event| {
        if let Err(error) = event {
            tracing::warn!(error = super::describe(&error), resource = &*K::plural(&()), "watch failed, retrying");
        }
        ready(())
    });

    (store, update)
}

/// A watch stream that replaces its underlying watcher when the resource version has expired.
fn restarting<K>(api: Api<K>, config: watcher::Config) -> impl Stream<Item = watcher::Result<watcher::Event<K>>> + Send
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    let start = move || watcher(api.clone(), config.clone()).boxed();
    stream::unfold((start(), start), |(mut events, start)| async move {
        let event = events.next().await?;
        if event.as_ref().is_err_and(is_expired) {
            events = start();
        }
        Some((event, (events, start)))
    })
}
