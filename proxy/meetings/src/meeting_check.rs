//! The meeting check, which tests whether a meeting can start on each shard. It opens no conference.
//!
//! `inspector` visits a shard as a browser would. `assessment` combines the inspector's observations with the report of
//! the shard module (Roompin's Prosody module), and derives the result without I/O. `docs/reference/meeting-check.md`
//! describes the consequences, and this crate's `README.md` the method of each check.

mod application;
mod assessment;
mod audit;
mod carried;
mod checker;
mod client;
mod fault;
mod inspector;
mod module_pairing;
mod observation;
mod obstacle;
mod pairing;
mod rejoin;
mod release;
mod site_config;
mod survey;
mod upgrade;

use std::{
    collections::{BTreeMap, HashMap},
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use arc_swap::{ArcSwap, ArcSwapOption};
use parking_lot::Mutex;
use proxy_config::{Config, Jitsi};
use proxy_routing::routing::Routing;
use router_core::{
    shard::ShardName,
    shard_set::{Fitness, ProtectionRange},
};
use tokio::{
    sync::{Notify, watch},
    task::AbortHandle,
    time::timeout,
};

pub use self::{
    application::Application,
    assessment::Assessment,
    audit::{Audit, TurnCheck, TurnResult},
    checker::Checker,
    fault::{Fault, LOOP_CURE},
    observation::Access,
    obstacle::Obstacle,
    pairing::{Pairing, PairingFinding},
    rejoin::RejoinPolicy,
    site_config::SiteConfig,
    survey::{Survey, SurveyError},
};
use self::{audit::Verification, carried::CarriedCheck, observation::Observation};

/// The state of the meeting check for all shards.
#[derive(Default)]
pub struct MeetingCheck {
    /// The `jitsi` section of the configuration. `None` disables the check.
    settings: ArcSwapOption<Jitsi>,
    verification: ArcSwapOption<Verification>,
    shards: Mutex<HashMap<ShardName, CheckedShard>>,
    /// The previous process's results for the shards that are not checked yet.
    carried: Mutex<HashMap<ShardName, CarriedCheck>>,
    /// The protection that was saved before a restart, for the shards that are not assessed yet.
    restored: Mutex<BTreeMap<ShardName, ProtectionRange>>,
    /// It is replaced only while `shards` is locked.
    rejoin: ArcSwap<RejoinPolicy>,
    /// The version that each shard's page names. Requests read it without the lock of `shards`.
    versions: ArcSwap<Vec<(ShardName, String)>>,
    /// The time at which an operator last requested new results.
    requested: Mutex<Option<Instant>>,
    /// Wakes the inspectors of all shards for their next check. One notification costs less than a timer per inspector.
    round: Notify,
    /// Requests an assessment ahead of schedule.
    urgent: Notify,
    /// The time at which the latest scheduled assessment began. It includes the shards that were known by then.
    assessed: watch::Sender<Option<Instant>>,
}

struct CheckedShard {
    task: AbortHandle,
    addresses: Arc<[SocketAddr]>,
    observation: Option<Arc<Observation>>,
    assessment: Option<Arc<Assessment>>,
    audit: Arc<Audit>,
    /// Whether the first attempt to connect to the shard's module is still running.
    awaits_module: bool,
}

impl MeetingCheck {
    /// Creates the state of a process that knows the shards' protection from before a restart.
    pub fn restoring(protection: BTreeMap<ShardName, ProtectionRange>) -> Self {
        Self { restored: Mutex::new(protection), ..Self::default() }
    }

    /// Returns whether a `Host` header names `jitsi.domain`.
    pub(crate) fn is_domain(&self, host: &[u8]) -> bool {
        self.settings.load().as_ref().is_some_and(|jitsi| host.eq_ignore_ascii_case(jitsi.domain.as_bytes()))
    }

    /// Applies the `jitsi` section and `tunnels.rejoin`. Call this before discovery reports the configuration's shards,
    /// because it determines whether new shards start as unverified.
    pub fn configure(&self, config: &Config, routing: &Routing) {
        self.settings.store(config.jitsi.clone().map(Arc::new));
        self.verification.store(Verification::new(config).map(Arc::new));
        routing.router.set_initial_fitness(self.initial_fitness());

        *self.requested.lock() = Some(Instant::now());
        self.update_rejoin(Some(&RejoinPolicy::new(config)));
    }

    /// Returns the fitness of a shard that is discovered now. At start-up, when no shard has a result yet, the shards
    /// count as fit. Otherwise the order of their first results would decide where rooms are placed.
    fn initial_fitness(&self) -> Fitness {
        let Some(jitsi) = self.settings.load_full() else { return Fitness::Fit };

        if jitsi.requires_login() {
            Fitness::Unverified
        } else if self.shards.lock().values().any(|shard| shard.assessment.is_some()) {
            Fitness::Unchecked
        } else {
            Fitness::Fit
        }
    }

    pub fn is_enabled(&self) -> bool {
        self.settings.load().is_some()
    }

    pub(crate) fn rejoin(&self) -> Arc<RejoinPolicy> {
        self.rejoin.load_full()
    }

    /// Completes the `configured` or the current policy with the latest observations.
    fn update_rejoin(&self, configured: Option<&RejoinPolicy>) {
        let shards = self.shards.lock();
        let observations = shards.values().filter_map(|shard| shard.observation.as_deref());

        let policy = configured.unwrap_or(&self.rejoin.load()).learn(observations);
        self.rejoin.store(Arc::new(policy));
    }

    pub fn assessment(&self, shard: &ShardName) -> Option<Arc<Assessment>> {
        self.shards.lock().get(shard)?.assessment.clone()
    }

    fn protection(&self, shard: &ShardName) -> Option<ProtectionRange> {
        let assessment = self.shards.lock().get(shard)?.assessment.clone();
        assessment.map_or_else(|| self.restored.lock().get(shard).copied(), |assessment| assessment.protection)
    }

    pub fn audit(&self, shard: &ShardName) -> Arc<Audit> {
        self.shards.lock().get(shard).map(|shard| Arc::clone(&shard.audit)).unwrap_or_default()
    }

    /// Returns whether the check can open the WebSocket of any shard, even if that shard is slow at the moment.
    fn is_site_served(&self) -> bool {
        let shards = self.shards.lock();
        let mut observations = shards.values().filter_map(|shard| shard.observation.as_ref());
        observations.any(|seen| seen.access.is_some() && !seen.is_refused())
    }

    /// Returns whether new results were requested at least `limit` ago, and the shard still has only earlier ones.
    pub fn is_overdue(&self, assessment: &Assessment, limit: Duration) -> bool {
        let requested = *self.requested.lock();
        assessment.seen.inspected < requested && requested.is_some_and(|requested| requested.elapsed() >= limit)
    }

    /// Inspects all shards ahead of schedule, and waits up to `limit` for the results of those that are awaited.
    pub async fn refresh(&self, limit: Duration, is_awaited: impl Fn(&ShardName) -> bool) {
        *self.requested.lock() = Some(Instant::now());
        self.round.notify_waiters();
        self.wait_for_results(limit, is_awaited).await;
    }

    /// Waits up to `limit` until each shard has been inspected since the last call of `refresh` or `configure`.
    pub async fn settle(&self, limit: Duration) {
        self.wait_for_results(limit, |_| true).await;
    }

    async fn wait_for_results(&self, limit: Duration, is_awaited: impl Fn(&ShardName) -> bool) {
        let requested = *self.requested.lock();
        let is_current = |(name, shard): (&ShardName, &CheckedShard)| {
            let is_inspected = shard.assessment.as_ref().is_some_and(|it| it.seen.inspected >= requested);
            is_inspected && !shard.awaits_module || !is_awaited(name)
        };

        // An assessment that began before this call may lack a shard that has just been discovered.
        let called = Some(Instant::now());
        let is_settled = |began: &Option<Instant>| {
            !self.is_enabled() || (*began >= called && self.shards.lock().iter().all(is_current))
        };

        let _ = timeout(limit, self.assessed.subscribe().wait_for(is_settled)).await;
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn settle_ignores_an_assessment_that_began_before_it() {
        let check = MeetingCheck::default();
        check.settings.store(Some(Arc::new(Jitsi::default())));
        let earlier = Instant::now().checked_sub(Duration::from_millis(1));

        let mut settle = pin!(check.settle(Duration::from_secs(1)));
        assert!(settle.as_mut().now_or_never().is_none());

        check.assessed.send_replace(earlier);
        assert!(settle.as_mut().now_or_never().is_none());

        check.assessed.send_replace(Some(Instant::now()));
        assert!(settle.now_or_never().is_some());
    }
}
