//! Kubernetes discovery: watches Services by label, and the EndpointSlices with their addresses.
//!
//! - Each Service is a shard, whose name and state come from its labels. With `pod_label`, the
//!   labels of its pods divide it into several shards. [`view`] converts the objects to shards.
//! - The watches resume after a disconnect and relist after a 410. While the API server is unreachable, they retry with
//!   a backoff of at most ten seconds, so that changes are detected soon after it recovers.
//! - During an outage the shards stay unchanged and `roompin_discovery_answered_timestamp_seconds` stops advancing. A
//!   small list request every few seconds checks whether the API server responds.
//! - Discovery only reads one namespace, so it needs a Role and no ClusterRole.

mod view;

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
    time::Duration,
};

use futures_util::{StreamExt, stream};
use k8s_openapi::api::{
    core::v1::{Pod, Service},
    discovery::v1::EndpointSlice,
};
use kube::{Api, Client, runtime::reflector};
use proxy_config::KubernetesSource;
use router_core::shard::{ShardName, ShardSpec};
use tokio::time::{Instant, MissedTickBehavior};

use self::view::View;
use super::{
    DiscoveryError, DiscoveryEvent, Reporter,
    kube_api::{
        API_CHECK_INTERVAL, RELIST_DELAY, RESYNC_INTERVAL, SETUP_RETRY_DELAY, WatchUpdate, check_api, connect, is_gone,
        is_synced, observe, watch_error,
    },
    problems::ProblemLog,
};

/// Delay after a change, so that related changes (such as a label and its endpoints) are published together.
const DEBOUNCE_DELAY: Duration = Duration::from_millis(50);
/// Label that links an EndpointSlice to its Service.
const SERVICE_LABEL: &str = "kubernetes.io/service-name";
/// Start of the selector's term that selects the Services of one Jitsi resource.
const JITSI_TERM: &str = "apps.jit.si/jitsi=";

/// Watches one selector until the task is aborted or the receiver is dropped.
pub(super) async fn run(source: KubernetesSource, reporter: Reporter) {
    let mut log = ProblemLog::default();
    let client = loop {
        match connect(source.kubeconfig.as_deref(), "shards").await {
            Ok(client) => break client,
            Err(error) => {
                log.report(vec![error.to_string()], &reporter.source);
                reporter.failed(error);
                reporter.settled();
                tokio::time::sleep(SETUP_RETRY_DELAY).await;
            }
        }
    };

    Watcher::new(source, client, reporter, log).run().await;
}

/// State of a running Kubernetes source.
struct Watcher {
    services: Api<Service>,
    slices: Api<EndpointSlice>,
    pods: Api<Pod>,
    namespace: String,
    source: KubernetesSource,
    reporter: Reporter,
    log: ProblemLog,
    /// Current errors of the watches and of the API server check, keyed by their origin.
    failing: BTreeMap<&'static str, DiscoveryError>,
    /// The last published shards. A Service without a ready pod keeps its published addresses as long as its pods still
    /// have them.
    published: BTreeMap<ShardName, ShardSpec>,
    /// No list has been published yet.
    first: bool,
    /// Problems with individual Services.
    service_problems: Vec<DiscoveryError>,
}

/// Reason why the watches stopped.
enum WatchEnd {
    /// A relist is needed, because the resync interval has elapsed or the resource version has expired.
    Relist,
    /// The receiver of the shard lists was dropped.
    ReceiverDropped,
}

impl Watcher {
    fn new(source: KubernetesSource, client: Client, reporter: Reporter, log: ProblemLog) -> Self {
        let namespace = source.namespace.clone().unwrap_or_else(|| client.default_namespace().to_owned());
        Self {
            services: Api::namespaced(client.clone(), &namespace),
            slices: Api::namespaced(client.clone(), &namespace),
            pods: Api::namespaced(client, &namespace),
            namespace,
            source,
            reporter,
            log,
            failing: BTreeMap::new(),
            published: BTreeMap::new(),
            first: true,
            service_problems: Vec::new(),
        }
    }

    async fn run(mut self) {
        while let WatchEnd::Relist = self.watch().await {
            tokio::time::sleep(RELIST_DELAY).await;
        }
    }

    async fn watch(&mut self) -> WatchEnd {
        let (services, writer) = reflector::store();
        let service_events = observe("services", self.services.clone(), &self.source.selector, writer);
        let (slices, writer) = reflector::store();
        let slice_events = observe("endpointslices", self.slices.clone(), SERVICE_LABEL, writer);
        let (pods, writer) = reflector::store();
        let pod_events = self.source.pod_label.as_ref().map(|label| observe("pods", self.pods.clone(), label, writer));
        let mut events =
            stream::select(stream::select(service_events, slice_events), stream::iter(pod_events).flatten());

        let mut api_check = tokio::time::interval(API_CHECK_INTERVAL);
        api_check.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut publish_at: Option<Instant> = None;
        let resync = Instant::now() + RESYNC_INTERVAL;

        loop {
            tokio::select! {
                event = events.next() => match event {
                    Some(WatchUpdate::Changed(watch)) => {
                        self.failing.remove(watch);
                        publish_at.get_or_insert_with(|| Instant::now() + DEBOUNCE_DELAY);
                    }
                    Some(WatchUpdate::Failed(watch, error)) => {
                        self.failed(watch, watch_error(watch, &error));
                        if is_gone(&error) {
                            return WatchEnd::Relist;
                        }
                    }
                    // Watch streams are not expected to end, but discovery must continue if they do.
                    None => return WatchEnd::Relist,
                },
                () = sleep_until_deadline(publish_at) => {
                    publish_at = None;
                    // Wait for all initial lists, because Services without their EndpointSlices would appear to have
                    // no addresses.
                    // With an outdated list of pods, the shards of new pods would appear to be gone.
                    let has_current_pods = is_synced(&pods) && !self.failing.contains_key("pods");
                    let has_pods = self.source.pod_label.is_none() || has_current_pods;
                    let has_all_lists = is_synced(&services) && is_synced(&slices) && has_pods;
                    if has_all_lists && !self.publish(&services.state(), &slices.state(), &pods.state()).await {
                        return WatchEnd::ReceiverDropped;
                    }
                }
                _ = api_check.tick() => self.check_api().await,
                () = tokio::time::sleep_until(resync) => return WatchEnd::Relist,
            }
        }
    }

    async fn check_api(&mut self) {
        match check_api(&self.services, "services", &self.source.selector).await {
            Ok(()) => {
                self.failing.remove("contact");
                self.report();
                // Report nothing until the first list is published, because a count of zero would wrongly indicate that
                // there are no shards.
                if !self.first {
                    self.answered();
                }
            }
            Err(error) => self.failed("contact", error),
        }
    }

    fn failed(&mut self, what: &'static str, error: DiscoveryError) {
        self.reporter.failed(error.clone());
        self.failing.insert(what, error);
        self.report();
        self.reporter.settled();
    }

    /// Publishes the current shards if they have changed. Returns `false` if the receiver has been dropped.
    async fn publish(&mut self, services: &[Arc<Service>], slices: &[Arc<EndpointSlice>], pods: &[Arc<Pod>]) -> bool {
        let View { shards, mut problems } = view::shards(services, slices, pods, &self.source, &self.published);
        let annotations = view::annotations(services, &shards, &self.source, &self.reporter.source);
        (self.reporter.events)(DiscoveryEvent::Annotated(annotations));

        // With any other selector, an empty list is more likely a mistake than a site that is scaled to zero.
        let has_controller = self.source.selector.split(',').any(|term| term.trim().starts_with(JITSI_TERM));
        if has_controller && shards.is_empty() && problems.is_empty() {
            (self.reporter.events)(DiscoveryEvent::NoneOffered);
        } else if services.is_empty() {
            let selector = self.source.selector.clone();
            problems.push(DiscoveryError::NoService { selector, namespace: self.namespace.clone() });
        }

        let known: HashSet<_> = self.service_problems.iter().map(ToString::to_string).collect();
        for problem in &problems {
            if !known.contains(&problem.to_string()) {
                self.reporter.failed(problem.clone());
            }
        }
        self.service_problems = problems;
        self.report();

        if std::mem::take(&mut self.first) || shards != self.published {
            let list: Vec<ShardSpec> = shards.values().cloned().collect();
            self.published = shards;
            if !self.reporter.send_list(list, self.source.hold_down).await {
                return false;
            }
        }

        self.answered();
        self.reporter.settled();
        true
    }

    fn answered(&self) {
        self.reporter.answered(self.published.len());

        // The API server may respond while it refuses a watch, for example because the Role lacks a resource.
        if let Some(error) = self.failing.values().chain(&self.service_problems).next().cloned() {
            (self.reporter.events)(DiscoveryEvent::Unresolved { source: self.reporter.source.clone(), error });
        }
    }

    fn report(&mut self) {
        let problems = self.failing.values().chain(&self.service_problems).map(ToString::to_string).collect();
        self.log.report(problems, &self.reporter.source);
    }
}

async fn sleep_until_deadline(when: Option<Instant>) {
    match when {
        Some(when) => tokio::time::sleep_until(when).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests;
