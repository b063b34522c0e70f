//! Applies all shard inputs to the router in a single order, and notifies the components that depend on the shards.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use proxy_base::{carry::Carry, clock::Clock, events::Events, readiness::Readiness};
use proxy_config::{Probes, SourceKind};
use router_core::{
    registry::{ProbeKind, RegistrySettings, ShardEvent, ShardInput, ShardOverride},
    replica::ReplicaId,
    router::{Carried, Router},
    shard::{ShardName, ShardState},
    shard_set::{Shard, ShardSet},
    time::Timestamp,
};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::{Instant, MissedTickBehavior, timeout_at},
};

use crate::{
    metrics::Metrics,
    shards::{
        activity::SlowShards,
        discovery::{DiscoveryError, DiscoveryEvent, DiscoveryEvents},
        probe::ProbeEvents,
    },
    tunnel_registry::{HealthChange, Tunnels},
};

/// Interval at which hold-downs are checked for expiry, and slow shards for responses.
const TICK_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of inputs that are applied together.
const MAX_BATCH_LEN: usize = 16_384;
/// Maximum time that rooms wait for their shard to recover after an outage of all shards, regardless of the check
/// interval.
const MAX_RECOVERY_DELAY: Duration = Duration::from_secs(30);
/// Time allowed for health check results to reach the other replicas.
const PROPAGATION_DELAY: Duration = Duration::from_secs(2);

/// Applies shard inputs and publishes the resulting changes. Clones share all state.
#[derive(Clone)]
pub struct ShardUpdates {
    router: Arc<Router>,
    metrics: Arc<Metrics>,
    events: Events,
    tunnels: Arc<Tunnels>,
    published: watch::Sender<Arc<ShardSet>>,
    /// The discovery sources whose last result may have been incomplete.
    failing_sources: Arc<Mutex<HashSet<Arc<str>>>>,
    return_waiters: Arc<Mutex<Vec<ReturnWaiter>>>,
}

/// A task that waits for a shard's return to service.
struct ReturnWaiter {
    shard: ShardName,
    notify: oneshot::Sender<()>,
}

/// Returns whether neither an operator nor discovery has taken the shard out of service.
pub fn is_in_service(shard: &Shard) -> bool {
    shard.operator.is_none() && shard.discovery == ShardState::Ready
}

impl ShardUpdates {
    pub fn new(router: Arc<Router>, metrics: Arc<Metrics>, events: Events, tunnels: Arc<Tunnels>) -> Self {
        let published = watch::Sender::new(router.shards());
        Self {
            router,
            metrics,
            events,
            tunnels,
            published,
            failing_sources: Arc::default(),
            return_waiters: Arc::default(),
        }
    }

    /// Subscribes to changes of the shard set, for the health checks.
    pub fn watch(&self) -> watch::Receiver<Arc<ShardSet>> {
        self.published.subscribe()
    }

    /// Completes when the shard next returns to service, however briefly. [`Self::watch`] would show only the latest of
    /// several changes.
    pub fn return_to_service(&self, shard: ShardName) -> oneshot::Receiver<()> {
        let (notify, returned) = oneshot::channel();
        self.return_waiters.lock().push(ReturnWaiter { shard, notify });
        returned
    }

    /// Forgets a discovery source that is no longer configured, so that neither rooms nor alerts wait for it.
    pub fn forget_source(&self, source: &str) {
        self.failing_sources.lock().remove(source);
        self.metrics.forget_discovery_source(source);
    }

    /// Processes inputs until all senders have been dropped. The first change is applied immediately. Health check
    /// results that follow within [`ShardSet::change_interval`] are applied together.
    pub async fn run(self, mut inbox: mpsc::Receiver<ShardInput>, clock: Clock) {
        let mut tick = tokio::time::interval(TICK_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut next_batch = Instant::now();
        let mut batch = Vec::new();
        let mut slow_shards = SlowShards::default();

        loop {
            tokio::select! {
                received = inbox.recv_many(&mut batch, MAX_BATCH_LEN) => if received == 0 {
                    return;
                },
                _ = tick.tick() => {
                    if !self.failing_sources.lock().is_empty() {
                        self.router.await_discovery(clock.now());
                    }

                    let responding = slow_shards.responding(&self.router, &self.metrics);
                    if !responding.is_empty() {
                        self.publish(&self.router.record_responses(&responding, clock.now()));
                    }
                    batch.push(ShardInput::Tick);
                }
            }

            collect_until(next_batch, &mut inbox, &mut batch).await;
            // Apply check results before shard lists, because a result that follows a list forces an extra rebuild.
            // Results and lists come from different tasks, so their relative order has no meaning.
            batch.sort_by_key(|input| is_shard_list(input) || matches!(input, ShardInput::Tick));
            let before = self.router.shards();

            // Publish each list separately, so that a later list cannot hide that a shard was marked as down.
            while !batch.is_empty() {
                let end = batch.iter().position(is_shard_list).map_or(batch.len(), |list| list + 1);
                self.publish(&self.router.handle_all(batch.drain(..end), clock.now()));
            }

            let after = self.router.shards();
            if !Arc::ptr_eq(&before, &after) {
                next_batch = Instant::now() + after.change_interval();
            }
        }
    }

    /// Publishes changes to logs, metrics and the health checks. Some changes have no event, such as a new agent port,
    /// so the shard set is compared too.
    pub fn publish(&self, events: &[ShardEvent]) {
        if events.is_empty() && Arc::ptr_eq(&self.router.shards(), &self.published.borrow()) {
            return;
        }

        for event in events {
            log_event(event);
        }
        self.events.shards(events, &self.router.shards());

        // Read the shard set while holding the channel's lock. The admin API publishes concurrently, and the last
        // publisher must not store an older shard set.
        self.published.send_modify(|published| {
            let before = std::mem::replace(published, self.router.shards());
            self.notify_tunnels(events, &before, published);
            self.notify_returns(&before, published);
            self.metrics.sync_shards(published);
        });
    }

    fn notify_returns(&self, before: &ShardSet, after: &ShardSet) {
        let has_returned = |shard: &str| {
            before.by_name(shard).is_some_and(|shard| !is_in_service(shard))
                && after.by_name(shard).is_some_and(is_in_service)
        };

        let mut waiters = self.return_waiters.lock();
        waiters.retain(|waiter| !waiter.notify.is_closed());
        for waiter in waiters.extract_if(.., |waiter| has_returned(waiter.shard.as_str())) {
            _ = waiter.notify.send(());
        }
    }

    /// Notifies the tunnels when a shard goes down or recovers. Otherwise tunnels to an unresponsive host would stay
    /// open for a long time, and tunnels to a shard without a bridge would never close.
    fn notify_tunnels(&self, events: &[ShardEvent], before: &ShardSet, shards: &ShardSet) {
        let mut affected = Vec::new();
        for event in events {
            if let ShardEvent::Replaced(shard) = event
                && let Some(shard) = shards.by_name(shard.as_str())
            {
                self.tunnels.close_shard(shard.id);
            }

            let ShardEvent::Changed { shard, from, to, .. } = event else { continue };
            let Some(shard) = shards.by_name(shard.as_str()) else { continue };
            match (from, to) {
                (_, ShardState::Down) if !shard.only_carries_calls() => affected.push((shard, HealthChange::Down)),
                (ShardState::Down, _) => affected.push((shard, HealthChange::Recovered)),
                _ => {}
            }
        }

        // A shard that is down can still carry calls. There is no event when that ends or begins again.
        for old in before.iter().filter(|old| old.state == ShardState::Down) {
            let Some(new) = shards.get(old.id).filter(|new| new.state == ShardState::Down) else { continue };
            if old.only_carries_calls() && !new.can_carry_calls() {
                affected.push((new, HealthChange::Down));
            } else if !old.can_carry_calls() && new.only_carries_calls() {
                affected.push((new, HealthChange::Recovered));
            }
        }

        let mut changes = HashMap::new();
        for (shard, health_change) in affected {
            if health_change == HealthChange::Down && shard.discovery == ShardState::Down {
                // Unlike a failed health check, a down state from discovery is authoritative: the shard cannot host
                // conferences, so close its tunnels.
                let closing = self.tunnels.close_shard(shard.id);
                tracing::info!(shard = %shard.name, tunnels_closing = closing, "shard marked down by discovery");
            } else {
                changes.insert(shard.id, health_change);
            }
        }

        if !changes.is_empty() {
            self.tunnels.notify_health(&changes);
        }
    }
}

impl Carry for ShardUpdates {
    const SECTION: &'static str = "router";
    type Item = Carried;

    fn export(&self, clock: Clock) -> Vec<Carried> {
        // The next process has its own discovery and waiters, and the other fields are only handles.
        let Self { router, metrics: _, events: _, tunnels: _, published: _, failing_sources: _, return_waiters: _ } =
            self;
        router.export(clock.to_wall())
    }

    fn import(&self, items: Vec<Carried>, clock: Clock) {
        self.publish(&self.router.import(items, clock.to_own(), clock.now()));
    }
}

/// Adds inputs to `batch` until `end`, or until one is a shard list. Lists are not delayed, because start-up continues
/// as soon as every source has sent one.
async fn collect_until(end: Instant, inbox: &mut mpsc::Receiver<ShardInput>, batch: &mut Vec<ShardInput>) {
    let mut examined = 0;
    while Instant::now() < end && batch.len() < MAX_BATCH_LEN && !batch[examined..].iter().any(is_shard_list) {
        examined = batch.len();
        let Ok(1..) = timeout_at(end, inbox.recv_many(batch, MAX_BATCH_LEN - examined)).await else { return };
    }
}

fn is_shard_list(input: &ShardInput) -> bool {
    matches!(input, ShardInput::Discovered { .. })
}

fn log_event(event: &ShardEvent) {
    match event {
        ShardEvent::Changed { shard, from, to, why } => {
            tracing::warn!(%shard, from = from.as_str(), to = to.as_str(), why, "shard changed state");
        }
        ShardEvent::Gone(shard) => tracing::warn!(%shard, "shard removed"),
        ShardEvent::Refused { shard, why } => tracing::warn!(%shard, why, "shard update rejected"),
        ShardEvent::Added(shard) => tracing::info!(%shard, "shard added"),
        ShardEvent::Readdressed(shard) => tracing::info!(%shard, "shard changed its addresses"),
        ShardEvent::Replaced(shard) => tracing::warn!(%shard, "shard replaced by the one that other replicas use"),
        ShardEvent::Reweighted { shard, from, to } => {
            let [from, to] = [from, to].map(|hundredths| f64::from(*hundredths) / 100.0);
            tracing::info!(%shard, from, to, "shard changed weight");
        }
    }
}

/// Returns the registry's settings for evaluating health check results.
pub fn registry_settings(probes: &Probes) -> RegistrySettings {
    // Allow one extra interval, because the last check may have failed just before the shard recovered.
    let rises = [ProbeKind::Tcp, ProbeKind::Http].into_iter().filter_map(|kind| probes.timing(kind));
    let rises = rises.map(|timing| timing.interval.saturating_mul(timing.rise.saturating_add(1)));

    RegistrySettings {
        counts: ProbeKind::ALL.map(|kind| probes.timing(kind).map(|timing| (timing.rise, timing.fall))),
        recovery: rises.max().unwrap_or_default().saturating_add(PROPAGATION_DELAY).min(MAX_RECOVERY_DELAY),
        grace: probes.grace,
    }
}

/// Returns a callback that records discovery events in the metrics and reports responding sources to `/readyz`.
pub fn discovery_events(metrics: &Arc<Metrics>, readiness: &Readiness, clock: Clock) -> DiscoveryEvents {
    let metrics = Arc::clone(metrics);
    let readiness = readiness.clone();

    Arc::new(move |event| match event {
        DiscoveryEvent::Answered { source, .. } => {
            metrics.discovery_answered(&source, clock.now());
            metrics.discovery_problems.lock().remove(&source);
            readiness.clear(&source);
        }
        DiscoveryEvent::Failed { source, error } => {
            metrics.discovery_failed(&source, error.kind());
            metrics.init_discovery_timestamp(&source, clock.now());
            metrics.discovery_problems.lock().insert(source, (error.to_string(), error.cure()));
        }
        DiscoveryEvent::Unresolved { source, error } => {
            metrics.discovery_problems.lock().insert(source, (error.to_string(), error.cure()));
        }
        DiscoveryEvent::NoneOffered => readiness.set_needs_shard(false),
        DiscoveryEvent::Annotated(_) => {}
    })
}

/// Wraps `events` to track which discovery sources are failing. While one is, a room that is pinned to an unknown shard
/// keeps its pin, because that source may list the shard once it recovers.
pub fn awaiting_discovery(events: DiscoveryEvents, updates: &ShardUpdates) -> DiscoveryEvents {
    let failing = Arc::clone(&updates.failing_sources);
    Arc::new(move |event| {
        match &event {
            DiscoveryEvent::Answered { source, .. } => _ = failing.lock().remove(source),
            DiscoveryEvent::Failed { source, error } => {
                // A missing address in DNS may be a lookup problem. The Kubernetes API server knows for certain that
                // a Service has no pods, so that error does not keep rooms waiting.
                let is_kubernetes = SourceKind::of(source) == Some(SourceKind::Kubernetes);
                let is_certain = is_kubernetes && matches!(error, DiscoveryError::NoAddress { .. });
                if !is_certain {
                    failing.lock().insert(Arc::clone(source));
                }
            }
            DiscoveryEvent::Unresolved { .. } | DiscoveryEvent::NoneOffered | DiscoveryEvent::Annotated(_) => {}
        }
        events(event);
    })
}

/// Wraps `events` so that the controller's annotations take effect before their shards are listed.
pub fn applying_annotations(events: DiscoveryEvents, updates: &ShardUpdates, clock: Clock) -> DiscoveryEvents {
    let forget_earlier_shards = forget_earlier_shards(updates, clock);
    let updates = updates.clone();

    Arc::new(move |event| match event {
        DiscoveryEvent::Annotated(annotations) => {
            updates.publish(&updates.router.bar_from_last_resort(&annotations.source, annotations.barred));
            forget_earlier_shards(annotations.created);
        }
        event => events(event),
    })
}

/// Returns a callback that keeps a new shard from inheriting anything from an earlier shard of the same name.
///
/// The earlier shard is removed with the results of its checks. The creation also counts as an override that sets
/// nothing, so it supersedes an older override even if that arrives later from another replica or from disk.
fn forget_earlier_shards(updates: &ShardUpdates, clock: Clock) -> impl Fn(Vec<(ShardName, Timestamp)>) + use<> {
    let updates = updates.clone();
    let known = Mutex::new(HashMap::new());

    move |shards| {
        let mut known = known.lock();
        let set = updates.router.shards();
        known.retain(|shard: &ShardName, _| set.by_name(shard.as_str()).is_some());

        for (shard, created) in &shards {
            if known.insert(shard.clone(), *created).is_some_and(|earlier| earlier < *created) {
                updates.publish(&updates.router.end_hold_down(shard, clock.now()));
            }
        }

        let cleared = shards.into_iter().map(|(shard, at)| ShardOverride {
            shard,
            state: None,
            weight: None,
            at,
            by: ReplicaId(0),
        });
        updates.publish(&updates.router.merge_overrides(cleared, clock.now()));
    }
}

/// Returns a callback that records health check results in the metrics.
pub fn probe_events(router: &Arc<Router>, metrics: &Arc<Metrics>) -> ProbeEvents {
    let router = Arc::clone(router);
    let metrics = Arc::clone(metrics);

    Arc::new(move |event| {
        if let Some(shard) = router.shards().by_name(event.shard.as_str()) {
            metrics.probed(shard.id, event.kind, event.ok(), event.elapsed);
            metrics.shard(shard.id).record_check_status(event.kind, event.status(), event.elapsed);

            if let Err(error) = &event.result {
                tracing::debug!(shard = %shard.name, probe = event.kind.as_str(), %error, "health check failed");
                metrics.shard(shard.id).record_check_failure(event.kind, error.category());
            }
        }
    })
}

#[cfg(test)]
mod tests;
