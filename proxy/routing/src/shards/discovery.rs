//! Shard discovery: one task per source sends the source's shards to the registry.
//!
//! The tasks make no decisions about rooms. They send complete lists ([`ShardInput::Discovered`]); the registry in
//! `router-core` compares them, keeps a missing shard for the hold-down period and then removes it. A failed lookup
//! sends no list, so it changes nothing.

mod dns;
mod error;
mod kube;
pub mod kube_api;
mod problems;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

pub use dns::{Hosts, Resolved, Targets};
pub use error::DiscoveryError;
pub use problems::ProblemLog;
use proxy_base::liveness::TASKS;
use proxy_config::{DnsRecord, DnsSource, KubernetesSource, Shards, SourceKind};
pub(crate) use router_core::registry::FIXED_SOURCE;
use router_core::{
    registry::ShardInput,
    shard::{ShardName, ShardSpec},
    shard_set::ShardSet,
    time::Timestamp,
};
use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
};

/// Minimum time for which the shards of a source are kept after a reload removes it, so that new sources can take them
/// over.
const MIN_HANDOVER_DELAY: Duration = Duration::from_secs(5);

/// Result of a discovery attempt, for metrics and readiness.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiscoveryEvent {
    /// The source responded, and its list is being sent to the registry.
    Answered {
        /// Name of the source, as in [`ShardInput::Discovered`].
        source: Arc<str>,
        /// Number of shards in the response, excluding those that are missing from it but still kept.
        shards: usize,
    },
    /// Discovery failed. May accompany [`DiscoveryEvent::Answered`] if only part of a response is unusable, or if the
    /// response is negative.
    Failed {
        /// Name of the source.
        source: Arc<str>,
        /// The error. [`DiscoveryError::kind`] provides a metric label for it.
        error: DiscoveryError,
    },
    /// The latest response of a Kubernetes source still has a problem that [`DiscoveryEvent::Failed`] has reported.
    Unresolved {
        /// Name of the source.
        source: Arc<str>,
        /// The problem.
        error: DiscoveryError,
    },
    /// The source watches the shards of a Jitsi resource, and its controller offers none.
    NoneOffered,
    /// The source has read the controller's annotations. This precedes the list of shards to which they apply.
    Annotated(Annotations),
}

/// Callback for every [`DiscoveryEvent`]. It runs on the source's task and must not block.
pub type DiscoveryEvents = Arc<dyn Fn(DiscoveryEvent) + Send + Sync>;

/// The controller's annotations on the shards of a discovery source, including those that have no address yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Annotations {
    pub(crate) source: Arc<str>,
    pub(crate) created: Vec<(ShardName, Timestamp)>,
    /// The shards that are out of service, and that the controller does not offer as a last resort.
    pub(crate) barred: BTreeSet<ShardName>,
}

/// Entry point for starting discovery.
#[derive(Debug)]
pub struct Discovery;

impl Discovery {
    /// Starts one task per source in `config`. Shard lists are sent to `inputs`, and results for metrics to `events`.
    /// A name is looked up early while one of its `shards` fails.
    ///
    /// Must be called within a tokio runtime. The tasks stop when the handle is dropped.
    #[must_use = "dropping the handle stops discovery"]
    pub fn spawn(
        config: &Shards,
        shards: watch::Receiver<Arc<ShardSet>>,
        inputs: mpsc::Sender<ShardInput>,
        events: DiscoveryEvents,
    ) -> DiscoveryHandle {
        let unsettled = watch::Sender::new(0);
        let mut handle = DiscoveryHandle { shards, inputs, events, running: BTreeMap::new(), unsettled };
        for (name, source) in sources(config) {
            handle.start(name, source, dns::KnownAddresses::default());
        }
        handle
    }
}

/// Handle to the running sources. Dropping it aborts them and leaves their shards in the registry.
pub struct DiscoveryHandle {
    shards: watch::Receiver<Arc<ShardSet>>,
    inputs: mpsc::Sender<ShardInput>,
    events: DiscoveryEvents,
    running: BTreeMap<Arc<str>, RunningSource>,
    /// Number of sources that have not yet responded or failed.
    unsettled: watch::Sender<usize>,
}

struct RunningSource {
    source: Source,
    task: JoinHandle<()>,
    first: Arc<FirstReport>,
    known: dns::KnownAddresses,
}

impl DiscoveryHandle {
    /// Resolves once every source has responded or failed for the first time, and its list (if any) is in the channel.
    /// Resolves immediately if there are no sources.
    pub fn settled(&self) -> impl Future<Output = ()> + Send + 'static {
        let mut unsettled = self.unsettled.subscribe();
        async move {
            // An error means that the handle was dropped, so there is nothing to wait for.
            let _ = unsettled.wait_for(|&n| n == 0).await;
        }
    }

    /// Applies a new configuration.
    ///
    /// Unchanged sources keep running, new ones are started, and changed ones are restarted under the same name.
    /// Removed sources are stopped and their shards are withdrawn. If other sources start at the same time, the
    /// withdrawal is delayed by their hold-down, because they may not respond immediately.
    pub async fn replace(&mut self, config: &Shards) {
        let mut desired: BTreeMap<_, _> = sources(config).into_iter().collect();
        let mut withdrawals = Vec::new();
        let mut known = BTreeMap::new();

        for (name, running) in std::mem::take(&mut self.running) {
            match desired.get(&name) {
                Some(source) if *source == running.source => {
                    desired.remove(&name);
                    self.running.insert(name, running);
                }
                Some(_) => {
                    known.insert(name.clone(), running.known.clone());
                    if let Source::Fixed(shards) = &running.source {
                        withdrawals.extend(without_resolved(shards, config).map(|rest| (name, rest)));
                    }
                    running.stop().await;
                }
                None => {
                    running.stop().await;
                    tracing::info!(source = %name, "discovery source no longer configured, removing its shards");
                    withdrawals.push((name, Vec::new()));
                }
            }
        }

        // Withdraw the shards of removed sources first, because the registry lets a source take over a shard only after
        // the previous source has stopped listing it.
        let hold_down = desired.values().map(Source::hold_down).max().unwrap_or_default();
        for (source, shards) in withdrawals {
            let gone = ShardInput::Discovered { source, shards, hold_down };
            if self.inputs.send(gone).await.is_err() {
                return;
            }
        }

        for (name, source) in desired {
            let known = known.remove(&name).unwrap_or_default();
            self.start(name, source, known);
        }
    }

    fn start(&mut self, name: Arc<str>, source: Source, known: dns::KnownAddresses) {
        self.unsettled.send_modify(|n| *n += 1);
        let first = Arc::new(FirstReport { done: AtomicBool::new(false), unsettled: self.unsettled.clone() });

        let reporter = Reporter {
            source: name.clone(),
            inputs: self.inputs.clone(),
            events: self.events.clone(),
            first: first.clone(),
        };

        let configured = source.clone();
        let addresses = known.clone();
        let shards = self.shards.clone();
        let start = move || configured.clone().run(reporter.clone(), addresses.clone(), shards.clone());
        let task = tokio::spawn(TASKS.restarting(&format!("discovery {name}"), start));
        self.running.insert(name, RunningSource { source, task, first, known });
    }
}

impl Drop for DiscoveryHandle {
    fn drop(&mut self) {
        for running in self.running.values() {
            running.task.abort();
        }
    }
}

impl fmt::Debug for DiscoveryHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DiscoveryHandle").field("sources", &self.running.keys()).finish_non_exhaustive()
    }
}

impl RunningSource {
    /// Aborts the task and waits until it can no longer send. Otherwise a late list could arrive after the final empty
    /// list and restore the source's shards permanently.
    async fn stop(self) {
        self.task.abort();
        let _ = self.task.await;
        self.first.mark();
    }
}

/// Records that a source has responded or failed for the first time. Each source is counted at most once.
struct FirstReport {
    done: AtomicBool,
    unsettled: watch::Sender<usize>,
}

impl FirstReport {
    fn mark(&self) {
        if !self.done.swap(true, Ordering::Relaxed) {
            self.unsettled.send_modify(|n| *n = n.saturating_sub(1));
        }
    }
}

/// The channels through which a source reports its results.
#[derive(Clone)]
struct Reporter {
    source: Arc<str>,
    inputs: mpsc::Sender<ShardInput>,
    events: DiscoveryEvents,
    first: Arc<FirstReport>,
}

impl Reporter {
    /// Sends a shard list. Returns `false` if the receiver has been dropped.
    async fn send_list(&self, shards: Vec<ShardSpec>, hold_down: Duration) -> bool {
        let source = self.source.clone();
        self.inputs.send(ShardInput::Discovered { source, shards, hold_down }).await.is_ok()
    }

    fn answered(&self, shards: usize) {
        (self.events)(DiscoveryEvent::Answered { source: self.source.clone(), shards });
    }

    fn failed(&self, error: DiscoveryError) {
        (self.events)(DiscoveryEvent::Failed { source: self.source.clone(), error });
    }

    /// Marks the first discovery attempt as finished, whether or not it succeeded.
    fn settled(&self) {
        self.first.mark();
    }
}

/// Returns the names of the sources that [`Discovery::spawn`] starts for a configuration.
pub fn source_names(config: &Shards) -> impl Iterator<Item = Arc<str>> {
    sources(config).into_iter().map(|(name, _)| name)
}

/// Sends the list of static shards once. There is no hold-down, because removing a shard from the configuration is
/// deliberate.
async fn report_fixed(shards: Vec<ShardSpec>, reporter: Reporter) {
    let count = shards.len();
    if reporter.send_list(shards, Duration::ZERO).await {
        reporter.answered(count);
    }
    reporter.settled();
}

/// Returns the sources that look their shards up, which are all but the list of static addresses.
pub fn lookups(config: &Shards) -> router_core::registry::Lookups {
    let lookup = |(name, source)| match source {
        Source::Fixed(_) => None,
        Source::Dns(DnsSource { record: DnsRecord::Host { shard, .. }, .. }) => Some((name, Some(shard))),
        Source::StaticHosts(_) | Source::Dns(_) | Source::Kubernetes(_) => Some((name, None)),
    };
    sources(config).into_iter().filter_map(lookup).collect()
}

/// Configuration of one source.
#[derive(Clone, Debug, PartialEq)]
enum Source {
    Fixed(Vec<ShardSpec>),
    StaticHosts(dns::StaticHosts),
    Dns(DnsSource),
    Kubernetes(KubernetesSource),
}

impl Source {
    async fn run(self, reporter: Reporter, known: dns::KnownAddresses, shards: watch::Receiver<Arc<ShardSet>>) {
        match self {
            Self::Fixed(shards) => report_fixed(shards, reporter).await,
            Self::StaticHosts(shard) => dns::run(shard.source.clone(), Some((shard, known)), reporter, shards).await,
            Self::Dns(dns) => dns::run(dns, None, reporter, shards).await,
            Self::Kubernetes(kube) => kube::run(kube, reporter).await,
        }
    }

    /// Returns how long the shards of a removed source are kept after this source starts, so that it has time to
    /// discover them and take them over.
    fn hold_down(&self) -> Duration {
        match self {
            Self::Fixed(_) => MIN_HANDOVER_DELAY,
            Self::Dns(dns) | Self::StaticHosts(dns::StaticHosts { source: dns, .. }) => {
                dns.hold_down.max(MIN_HANDOVER_DELAY)
            }
            Self::Kubernetes(kube) => kube.hold_down.max(MIN_HANDOVER_DELAY),
        }
    }
}

/// Returns the sources of a configuration with their names. Duplicate names get a numeric suffix, in configuration
/// order.
fn sources(config: &Shards) -> Vec<(Arc<str>, Source)> {
    let mut found: Vec<(Arc<str>, Source)> = Vec::new();
    let (hosts, discovered) = config.split_dns();
    let mut fixed = Vec::new();
    for shard in &config.fixed {
        match hosts.get(&shard.name).and_then(|hosts| dns::StaticHosts::new(shard, hosts)) {
            Some(hosts) => found.push((format!("{FIXED_SOURCE}:{}", shard.name).into(), Source::StaticHosts(hosts))),
            None => fixed.push(shard.clone()),
        }
    }
    if !fixed.is_empty() {
        found.insert(0, (FIXED_SOURCE.into(), Source::Fixed(fixed)));
    }

    let mut seen: BTreeMap<String, u32> = BTreeMap::new();
    let mut add = |mut name: String, source| {
        let times = seen.entry(name.clone()).and_modify(|n| *n += 1).or_insert(1);
        if *times > 1 {
            name = format!("{name}#{times}");
        }
        found.push((name.into(), source));
    };

    for dns in discovered {
        let target = match &dns.record {
            DnsRecord::Srv { service } => canonical(service),
            DnsRecord::Host { host, port, .. } => format!("{}:{port}", canonical(host)),
        };
        add(SourceKind::Dns.name(&target), Source::Dns(dns.clone()));
    }
    for kube in &config.kubernetes {
        let namespace = kube.namespace.as_deref().map(|name| format!("{name}/")).unwrap_or_default();
        add(SourceKind::Kubernetes.name(&format!("{namespace}{}", kube.selector)), Source::Kubernetes(kube.clone()));
    }

    found
}

/// Returns the static `shards` without those that `config` now resolves by host name, or `None` if it resolves none of
/// them. The registry keeps an omitted shard and its rooms for a hold-down period, which gives the first lookup of
/// its name time to complete.
fn without_resolved(shards: &[ShardSpec], config: &Shards) -> Option<Vec<ShardSpec>> {
    let names = config.dns.iter().filter_map(|dns| match &dns.record {
        DnsRecord::Host { shard, .. } => Some(shard),
        DnsRecord::Srv { .. } => None,
    });
    let resolved: BTreeSet<_> = names.collect();

    let rest: Vec<_> = shards.iter().filter(|shard| !resolved.contains(&shard.name)).cloned().collect();
    (rest.len() < shards.len()).then_some(rest)
}

/// Normalises a DNS name for comparison and display: lower case, without the trailing dot.
fn canonical(name: &str) -> String {
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

#[cfg(test)]
mod tests;
