//! The meeting check, which tests whether a meeting can start on each shard. It opens no conference.
//!
//! `inspector` visits a shard as a browser would. `assessment` combines the inspector's observations with the report of
//! the shard module (Roompin's Prosody module), and derives the result without I/O. `docs/reference/meeting-check.md`
//! specifies the checks and their consequences.

mod application;
mod assessment;
mod audit;
mod carried;
mod client;
mod fault;
mod inspector;
mod observation;
mod obstacle;
mod rejoin;
mod site_config;
mod survey;
mod upgrade;

use std::{
    collections::{BTreeSet, HashMap},
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use arc_swap::{ArcSwap, ArcSwapOption};
use parking_lot::Mutex;
use router_core::{
    shard::{ShardName, ShardState},
    shard_set::{Fitness, Shard},
};
use tokio::{
    sync::{Notify, watch},
    task::{AbortHandle, JoinSet},
    time::{sleep, timeout, timeout_at},
};

pub(crate) use self::{
    application::Application,
    assessment::Assessment,
    audit::{Audit, TurnCheck, TurnResult},
    fault::{Fault, LOOP_CURE},
    observation::Access,
    obstacle::Obstacle,
    rejoin::RejoinPolicy,
    site_config::SiteConfig,
    survey::{Survey, SurveyError},
};
use self::{
    audit::{Auditor, Scope, Verification},
    carried::CarriedCheck,
    inspector::Inspector,
    observation::Observation,
};
use crate::{
    config::{Config, Extensions, Jitsi},
    liveness::TASKS,
    metrics::JoinOutcome,
    routing::Routing,
    shard_module::Modules,
    shards::{connect::Connector, updates::ShardUpdates},
};

const ASSESSMENT_INTERVAL: Duration = Duration::from_millis(250);
/// Number of assessments between two pings of Jicofo.
const ASSESSMENTS_PER_PING: u32 = 4;

/// Time allowed for testing a shard's login again after the check's XMPP session has ended. If the test takes longer,
/// the login counts as unverified, which makes clients wait. Prosody cannot restart with another login this quickly.
const RETEST_TIME: Duration = Duration::from_millis(75);

/// The state of the meeting check for all shards.
#[derive(Default)]
pub(crate) struct MeetingCheck {
    /// The `jitsi` section of the configuration. `None` disables the check.
    settings: ArcSwapOption<Jitsi>,
    verification: ArcSwapOption<Verification>,
    shards: Mutex<HashMap<ShardName, CheckedShard>>,
    /// The previous process's results for the shards that are not checked yet.
    carried: Mutex<HashMap<ShardName, CarriedCheck>>,
    /// It is replaced only while `shards` is locked.
    rejoin: ArcSwap<RejoinPolicy>,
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
    /// Whether a process of release 0.2.0 had already given up the shard for its current fault.
    was_broken: bool,
}

/// The dependencies of the meeting check's tasks.
#[derive(Clone)]
pub(crate) struct Checker {
    pub(crate) state: Arc<MeetingCheck>,
    pub(crate) routing: Arc<Routing>,
    pub(crate) modules: Arc<Modules>,
    pub(crate) connector: Connector,
    pub(crate) updates: ShardUpdates,
}

impl MeetingCheck {
    /// Returns whether a `Host` header names `jitsi.domain`.
    pub(crate) fn is_domain(&self, host: &[u8]) -> bool {
        self.settings.load().as_ref().is_some_and(|jitsi| host.eq_ignore_ascii_case(jitsi.domain.as_bytes()))
    }

    /// Applies the `jitsi` section and `tunnels.rejoin`. Call this before discovery reports the configuration's shards,
    /// because it determines whether new shards start as unverified.
    pub(crate) fn configure(&self, config: &Config, extensions: &Extensions, routing: &Routing) {
        self.settings.store(extensions.jitsi.clone().map(Arc::new));
        self.verification.store(config.shards.tls.as_ref().and_then(Verification::new).map(Arc::new));
        routing.router.set_initial_fitness(self.initial_fitness());

        *self.requested.lock() = Some(Instant::now());
        self.update_rejoin(Some(&RejoinPolicy::new(config, extensions)));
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

    pub(crate) fn is_enabled(&self) -> bool {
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

    pub(crate) fn assessment(&self, shard: &ShardName) -> Option<Arc<Assessment>> {
        self.shards.lock().get(shard)?.assessment.clone()
    }

    pub(crate) fn audit(&self, shard: &ShardName) -> Arc<Audit> {
        self.shards.lock().get(shard).map(|shard| Arc::clone(&shard.audit)).unwrap_or_default()
    }

    /// Returns whether the check can open the WebSocket of any shard, even if that shard is slow at the moment.
    fn is_site_served(&self) -> bool {
        let shards = self.shards.lock();
        let mut observations = shards.values().filter_map(|shard| shard.observation.as_ref());
        observations.any(|seen| seen.access.is_some() && !seen.is_refused())
    }

    /// Returns whether new results were requested at least `limit` ago, and the shard still has only earlier ones.
    pub(crate) fn is_overdue(&self, assessment: &Assessment, limit: Duration) -> bool {
        let requested = *self.requested.lock();
        assessment.seen.inspected < requested && requested.is_some_and(|requested| requested.elapsed() >= limit)
    }

    /// Inspects all shards ahead of schedule, and waits up to `limit` for the results.
    pub(crate) async fn refresh(&self, limit: Duration) {
        *self.requested.lock() = Some(Instant::now());
        self.round.notify_waiters();
        self.settle(limit).await;
    }

    /// Waits up to `limit` until each shard has been inspected since the last call of `refresh` or `configure`.
    pub(crate) async fn settle(&self, limit: Duration) {
        let requested = *self.requested.lock();
        let is_current = |shard: &CheckedShard| {
            !shard.awaits_module && shard.assessment.as_ref().is_some_and(|it| it.seen.inspected >= requested)
        };

        // An assessment that began before this call may lack a shard that has just been discovered.
        let called = Some(Instant::now());
        let is_settled = |began: &Option<Instant>| {
            !self.is_enabled() || (*began >= called && self.shards.lock().values().all(is_current))
        };

        let _ = timeout(limit, self.assessed.subscribe().wait_for(is_settled)).await;
    }
}

impl Checker {
    /// Starts an inspector for each shard and assesses the shards periodically, for the lifetime of the process.
    pub(crate) async fn run(self) {
        let mut tasks = JoinSet::new();

        loop {
            for _ in 0..ASSESSMENTS_PER_PING {
                let began = Instant::now();
                self.update_inspectors(&mut tasks);
                self.assess_all();
                self.state.assessed.send_replace(Some(began));

                let next = tokio::time::Instant::now() + ASSESSMENT_INTERVAL;
                while timeout_at(next, self.state.urgent.notified()).await.is_ok() {
                    self.assess_all();
                    sleep(self.routing.router.shards().change_interval()).await;
                }
            }
            self.state.round.notify_waiters();
        }
    }

    /// Keeps one inspector running for each shard.
    fn update_inspectors(&self, tasks: &mut JoinSet<()>) {
        let set = self.routing.router.shards();
        let is_enabled = self.state.is_enabled();
        let is_checked = |shard: &Shard| is_enabled && !shard.addresses.is_empty();

        let mut shards = self.state.shards.lock();
        for (name, removed) in shards.extract_if(|name, _| !set.by_name(name.as_str()).is_some_and(is_checked)) {
            removed.task.abort();
            self.routing.metrics.tls.set_shard_expiry(&name, None);
        }
        while tasks.try_join_next().is_some() {}

        for shard in set.iter().filter(|shard| is_checked(shard)) {
            let checked = shards.entry(shard.name.clone()).or_insert_with(|| self.start_inspector(shard, tasks));
            checked.addresses = Arc::clone(&shard.addresses);
        }
    }

    fn start_inspector(&self, shard: &Shard, tasks: &mut JoinSet<()>) -> CheckedShard {
        let checker = self.clone();
        let name = shard.name.clone();
        let start = move || checker.clone().inspect(name.clone());

        let carried = self.state.take_carried(shard, self.routing.clock.now());
        CheckedShard {
            task: tasks.spawn(TASKS.restarting(&format!("meeting check {}", shard.name), start)),
            addresses: Arc::clone(&shard.addresses),
            observation: carried.as_ref().map(|carried| Arc::new(carried.observation())),
            assessment: carried.as_ref().map(CarriedCheck::assessment),
            audit: Arc::default(),
            awaits_module: false,
            was_broken: carried.is_some_and(|carried| carried.is_broken),
        }
    }

    async fn inspect(self, name: ShardName) {
        let earlier = self.state.shards.lock().get(&name).and_then(|shard| shard.observation.clone());
        let mut inspector = Inspector::new(earlier.as_deref().cloned().unwrap_or_default());
        let mut auditor = Auditor::default();

        loop {
            let started = Instant::now();
            let stale_observation = inspector.seen.is_access_stale.then(|| inspector.seen.clone());
            let report_stale = async {
                if let Some(seen) = stale_observation {
                    sleep(RETEST_TIME).await;
                    self.store(&name, &seen);
                }
                std::future::pending::<()>().await;
            };

            tokio::select! {
                () = self.visit(&name, &mut inspector, &mut auditor) => self.store(&name, &inspector.seen),
                () = report_stale => {}
            }

            tokio::select! {
                () = self.state.round.notified() => {}
                () = inspector.until_session_ends() => sleep(RETEST_TIME.saturating_sub(started.elapsed())).await,
            }
        }
    }

    async fn visit(&self, name: &ShardName, inspector: &mut Inspector, auditor: &mut Auditor) {
        let set = self.routing.router.shards();
        let Some((shard, jitsi)) = set.by_name(name.as_str()).zip(self.state.settings.load_full()) else { return };

        let requested = *self.state.requested.lock();
        let failed_joins = self.routing.metrics.shard(shard.id).joins.get(JoinOutcome::NoWebSocket).get();
        let report = self.modules.report(name);
        let target = client::Target {
            connector: &self.connector,
            addresses: &shard.addresses,
            jitsi: &jitsi,
            has_module: report.is_some(),
            timeout: client::TIMEOUT,
        };

        if inspector.seen.inspected.is_some() && shard.health != ShardState::Down {
            let scope = Scope {
                addresses: Arc::clone(&shard.addresses),
                xmpp_domain: inspector.seen.site.xmpp_domain(&jitsi).into(),
                turn_servers: report.and_then(|it| it.health.as_ref().map(audit::turn_servers)).unwrap_or_default(),
                verification: self.state.verification.load_full(),
                requested,
            };
            let (checker, name) = (self.clone(), name.clone());
            auditor.poll(target, scope, move |audit| checker.store_audit(&name, audit));
        }

        inspector.inspect_if_due(target, requested, failed_joins).await;
        inspector.ping_jicofo(target).await;
        if self.state.rejoin.load().is_enabled() {
            inspector.watch_application(target);
        }

        if inspector.seen.jicofo == Some(true) && inspector.seen.jicofo_http.is_none() {
            self.routing.metrics.shard(shard.id).record_prosody_response();
        }
    }

    fn store_audit(&self, name: &ShardName, audit: Audit) {
        if let Some(shard) = self.state.shards.lock().get_mut(name) {
            self.routing.metrics.tls.set_shard_expiry(name, audit.certificate);
            shard.audit = Arc::new(audit);
        }
    }

    fn store(&self, name: &ShardName, seen: &Observation) {
        let mut shards = self.state.shards.lock();
        let is_new = |shard: &&mut CheckedShard| seen.inspected.is_some() && shard.observation.as_deref() != Some(seen);
        let Some(shard) = shards.get_mut(name).filter(is_new) else { return };

        let previous = shard.observation.replace(Arc::new(seen.clone()));
        if previous.is_some_and(|previous| previous.is_access_stale != seen.is_access_stale) {
            self.state.urgent.notify_one();
        }
    }

    /// Assesses every shard, and updates the router for each shard whose fitness has changed.
    fn assess_all(&self) {
        let Routing { router, clock, .. } = &*self.routing;
        let set = router.shards();
        let is_site_served = self.state.is_site_served();
        self.state.update_rejoin(None);

        let in_service = set.iter().filter(|shard| !shard.is_withdrawn());
        let logins = in_service.filter_map(|shard| self.state.assessment(&shard.name)?.trusted_login()).collect();

        let change = |shard: &Shard| {
            let fitness = self.assess(shard, is_site_served, &logins).filter(|fitness| *fitness != shard.fitness)?;
            match &fitness {
                Fitness::Failing { why, .. } | Fitness::Exposed(why) | Fitness::Suspect(why) | Fitness::Slow(why) => {
                    tracing::warn!(shard = %shard.name, why, "the meeting check fails");
                }
                Fitness::Fit => tracing::info!(shard = %shard.name, "the meeting check passes"),
                _ => tracing::debug!(shard = %shard.name, ?fitness, "the meeting check has a new result"),
            }
            Some((shard.name.clone(), fitness))
        };

        let changes: Vec<_> = set.iter().filter_map(change).collect();

        let names = set.iter().map(|shard| &shard.name);
        let doubtful = names.filter(|name| self.state.assessment(name).is_some_and(|it| it.has_other_login));
        self.updates.publish(&router.bar_from_last_resort("the meeting check", doubtful.cloned().collect()));

        if !changes.is_empty() {
            self.updates.publish(&router.set_fitness(changes, clock.now()));
        }
        router.set_initial_fitness(self.state.initial_fitness());
    }

    fn assess(&self, shard: &Shard, is_site_served: bool, logins: &BTreeSet<u64>) -> Option<Fitness> {
        let Some(jitsi) = self.state.settings.load_full() else { return Some(Fitness::Fit) };
        let awaits_module = self.modules.is_enabled() && self.modules.status(&shard.name).is_none();
        let report = self.modules.report(&shard.name);

        let mut shards = self.state.shards.lock();
        let checked = shards.get_mut(&shard.name)?;
        checked.awaits_module = awaits_module;
        if awaits_module && checked.assessment.is_none() {
            return None;
        }

        let mut assessment =
            Assessment::new(&jitsi, checked.observation.clone()?, report.as_deref(), checked.assessment.as_deref());
        assessment.compare_login(logins);
        if is_site_served {
            assessment.expect_site();
        }

        let fitness = match assessment.fitness() {
            Fitness::Failing { why, ends_calls: true, is_unverified: false } if checked.was_broken => {
                Fitness::Broken(why)
            }
            fitness => fitness,
        };

        checked.was_broken = matches!(fitness, Fitness::Broken(_));
        checked.assessment = Some(Arc::new(assessment));
        Some(fitness)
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
