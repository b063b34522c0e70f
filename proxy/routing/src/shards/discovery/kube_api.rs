//! Kubernetes watch helpers shared by shard and bridge discovery.

use std::{fmt::Debug, future::ready, path::Path, time::Duration};

use common::backoff::Backoff;
use futures_util::{FutureExt, Stream, StreamExt};
use kube::{
    Api, Client, Config,
    api::ListParams,
    config::{KubeConfigOptions, Kubeconfig},
    runtime::{WatchStreamExt, reflector, utils, watcher},
};
use serde::de::DeserializeOwned;

use super::DiscoveryError;

/// Delay between attempts to create the client. The service account's files may not be mounted yet.
pub const SETUP_RETRY_DELAY: Duration = Duration::from_secs(5);
/// Delay before a failed watch is retried. kube's `default_backoff` grows to a minute, which would delay detecting that
/// the API server has recovered.
const RETRY_DELAY: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(10));
/// Delay before a relist, so that a struggling API server is not queried in a tight loop.
pub const RELIST_DELAY: Duration = Duration::from_secs(1);
/// Interval between checks that the API server responds.
pub const API_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Timeout for an API server check, and for connecting to the API server.
const API_CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between unconditional relists, which repair the state if a watch has failed without being detected.
pub const RESYNC_INTERVAL: Duration = Duration::from_secs(600);
/// Server-side timeout of one watch, in seconds. The client's read timeout, which detects a silently dropped
/// connection, is 5 s longer.
const WATCH_TIMEOUT_SECS: u32 = 60;

/// Creates a client from `kubeconfig`, or from the in-cluster configuration.
pub async fn connect(kubeconfig: Option<&Path>, section: &str) -> Result<Client, DiscoveryError> {
    let failed = |why: String| DiscoveryError::Setup { name: "the Kubernetes API".into(), why };
    let mut config = match kubeconfig {
        None => Config::incluster()
            .map_err(|error| failed(format!("{error}; outside a cluster, set {section}.kubernetes[].kubeconfig")))?,
        Some(path) => {
            let file = Kubeconfig::read_from(path).map_err(|error| failed(error.to_string()))?;
            let options = KubeConfigOptions::default();
            Config::from_custom_kubeconfig(file, &options).await.map_err(|error| failed(error.to_string()))?
        }
    };

    config.connect_timeout = Some(API_CHECK_TIMEOUT);
    // The timeout outlasts an idle watch, but keeps a silently dropped connection from blocking the watch forever.
    config.read_timeout = Some(Duration::from_secs(u64::from(WATCH_TIMEOUT_SECS) + 5));
    config.reset_reader_on_write = true;

    let host = config.cluster_url.host();
    let port = config.cluster_url.port_u16();
    tracing::info!(host, port, "discovering {section} through the Kubernetes API");
    Client::try_from(config).map_err(|error| failed(error.to_string()))
}

/// Checks whether the API server responds, which an idle watch does not reveal.
pub async fn check_api<K: Clone + Debug + DeserializeOwned>(
    api: &Api<K>,
    resource: &str,
    selector: &str,
) -> Result<(), DiscoveryError> {
    let params = ListParams::default().labels(selector).limit(1);
    match tokio::time::timeout(API_CHECK_TIMEOUT, api.list_metadata(&params)).await {
        Ok(result) => result.map(drop).map_err(|error| api_error(resource, &error)),
        Err(_) => Err(DiscoveryError::Timeout { query: format!("list {resource}") }),
    }
}

/// An event on the watch with the given name.
pub enum WatchUpdate {
    Changed(&'static str),
    Failed(&'static str, watcher::Error),
}

/// Starts a watch that keeps the store of `writer` up to date.
pub fn observe<K>(
    name: &'static str,
    api: Api<K>,
    selector: &str,
    writer: reflector::store::Writer<K>,
) -> impl Stream<Item = WatchUpdate> + Unpin + use<K>
where
    K: kube::Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync + 'static,
{
    let config = watcher::Config::default().timeout(WATCH_TIMEOUT_SECS).labels(selector);

    // Each attempt to list begins with these events, which would reset the backoff although the list may still fail.
    let is_result = |event: &_| ready(!matches!(event, Ok(watcher::Event::Init | watcher::Event::InitApply(_))));
    let events = watcher(api, config).reflect(writer).filter(is_result).backoff(WatchBackoff(RETRY_DELAY));
    Box::pin(events.map(move |event| match event {
        Ok(_) => WatchUpdate::Changed(name),
        Err(error) => WatchUpdate::Failed(name, error),
    }))
}

/// Adapts the backoff to kube's watcher.
struct WatchBackoff(Backoff);

impl Iterator for WatchBackoff {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        Some(self.0.next_jittered(rand::random()))
    }
}

impl utils::Backoff for WatchBackoff {
    fn reset(&mut self) {
        self.0.reset();
    }
}

/// Returns whether the initial list is complete.
pub fn is_synced<K>(store: &reflector::Store<K>) -> bool
where
    K: reflector::Lookup<DynamicType = ()> + Clone + 'static,
{
    store.wait_until_ready().now_or_never().is_some()
}

/// Returns whether a watch request got a 410 response. kube 5.0's watcher relists after a 410 event, but after a 410
/// response it retries the same expired resource version forever (`State::InitListed` in its `watcher.rs`).
pub fn is_gone(error: &watcher::Error) -> bool {
    matches!(error, watcher::Error::WatchStartFailed(kube::Error::Api(status)) if status.code == 410)
}

pub fn watch_error(watch: &'static str, error: &watcher::Error) -> DiscoveryError {
    match error {
        watcher::Error::InitialListFailed(error)
        | watcher::Error::WatchStartFailed(error)
        | watcher::Error::WatchFailed(error) => api_error(watch, error),
        other => DiscoveryError::Transport { query: format!("watch {watch}"), why: other.to_string() },
    }
}

fn api_error(resource: &str, error: &kube::Error) -> DiscoveryError {
    match error {
        kube::Error::Api(status) => {
            let advice =
                if status.is_forbidden() { "; grant get, list and watch on it in the proxy's Role" } else { "" };
            let code = format!("{} {}{advice}", status.code, status.message);
            DiscoveryError::Api { resource: resource.to_owned(), code }
        }
        other => DiscoveryError::Transport { query: format!("watch {resource}"), why: with_causes(other) },
    }
}

/// Formats an error with its causes, because hyper displays every failure to connect as `client error (Connect)`.
fn with_causes(error: &kube::Error) -> String {
    let causes = anyhow::Chain::new(error).skip(1).map(ToString::to_string);
    causes.fold(error.to_string(), |text, cause| if text.contains(&cause) { text } else { format!("{text}: {cause}") })
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Service;
    use tokio::time::Instant;

    use super::*;

    #[tokio::test]
    async fn transport_error_names_its_cause() {
        // The socket is bound but does not listen, so connections to it are refused.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let url = format!("http://{}", socket.local_addr().unwrap()).parse().unwrap();
        let pods = Api::<k8s_openapi::api::core::v1::Pod>::all(Client::try_from(Config::new(url)).unwrap());
        let error = check_api(&pods, "pods", "").await.unwrap_err().to_string();
        assert!(error.contains("Connection refused"), "{error}");
    }

    #[tokio::test(start_paused = true)]
    async fn backoff_grows_while_the_first_list_fails() {
        let refuse =
            tower::service_fn(async |_| http::Response::builder().status(403).body(kube::client::Body::empty()));
        let api: Api<Service> = Api::namespaced(Client::new(refuse, "jitsi"), "jitsi");
        let updates = observe("services", api, "", reflector::store().1);

        let started = Instant::now();
        updates.filter(|update| ready(matches!(update, WatchUpdate::Failed(..)))).take(10).count().await;
        assert!(started.elapsed() > Duration::from_secs(30), "{:?}", started.elapsed());
    }
}
