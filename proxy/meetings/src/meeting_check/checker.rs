//! The tasks that inspect and assess the shards, and pass the results to the router.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use proxy_base::liveness::TASKS;
use proxy_http::metrics::HttpMetrics;
use proxy_routing::{
    metrics::JoinOutcome,
    routing::Routing,
    shards::{connect::Connector, updates::ShardUpdates},
};
use router_core::{
    registry::Logins,
    shard::{ShardName, ShardState},
    shard_set::{Fitness, Shard},
};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout_at},
};

use super::{
    CheckedShard, MeetingCheck,
    assessment::{self, Assessment},
    audit::{self, Audit, Auditor, Scope},
    carried::CarriedCheck,
    client,
    inspector::Inspector,
    observation::Observation,
};
use crate::shard_module::Modules;

const ASSESSMENT_INTERVAL: Duration = Duration::from_millis(250);
/// Number of assessments between two pings of Jicofo.
const ASSESSMENTS_PER_PING: u32 = 4;

/// Time allowed for testing a shard's login again after the check's XMPP session has ended. If the test takes longer,
/// the login counts as unverified, which makes clients wait. Prosody cannot restart with another login this quickly.
const RETEST_TIME: Duration = Duration::from_millis(75);

/// The dependencies of the meeting check's tasks.
#[derive(Clone)]
pub struct Checker {
    pub state: Arc<MeetingCheck>,
    pub routing: Arc<Routing>,
    pub http_metrics: Arc<HttpMetrics>,
    pub modules: Arc<Modules>,
    pub connector: Connector,
    pub updates: ShardUpdates,
}

impl Checker {
    /// Starts an inspector for each shard and assesses the shards periodically, for the lifetime of the process.
    pub async fn run(self) {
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
            self.http_metrics.tls.set_shard_expiry(&name, None);
        }
        while tasks.try_join_next().is_some() {}

        for shard in set.iter().filter(|shard| is_checked(shard)) {
            let checked = shards.entry(shard.name.clone()).or_insert_with(|| self.start_inspector(shard, tasks));
            checked.addresses = Arc::clone(&shard.addresses);
        }
        self.state.publish_versions(&shards);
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
                open_login: inspector.open_login(&jitsi),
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
            self.http_metrics.tls.set_shard_expiry(name, audit.certificate);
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
        self.state.publish_versions(&shards);
    }

    /// Assesses every shard, and updates the router for each shard whose fitness has changed.
    fn assess_all(&self) {
        let Routing { router, clock, .. } = &*self.routing;
        let set = router.shards();
        let is_site_served = self.state.is_site_served();
        self.state.update_rejoin(None);

        let in_service = set.iter().filter(|shard| !shard.is_withdrawn() && shard.stricter.is_none());
        let logins = in_service.filter_map(|shard| self.state.assessment(&shard.name)?.trusted_login()).collect();

        let change = |shard: &Shard| {
            let fitness = self.assess(shard, is_site_served, &logins).filter(|fitness| *fitness != shard.fitness)?;
            match &fitness {
                Fitness::Failing { why, .. } | Fitness::Exposed(why) | Fitness::Suspect(why) | Fitness::Slow(why) => {
                    tracing::warn!(shard = %shard.name, why, "the meeting check fails");
                }
                Fitness::Fit => tracing::info!(shard = %shard.name, "the meeting check passes"),
                _ => {
                    tracing::debug!(shard = %shard.name, ?fitness, "the meeting check has a new result");
                }
            }
            Some((shard.name.clone(), fitness))
        };

        let changes: Vec<_> = set.iter().filter_map(change).collect();

        let names = set.iter().map(|shard| &shard.name);
        let doubtful = names.filter(|name| self.state.assessment(name).is_some_and(|it| it.has_other_login));
        self.updates.publish(&router.bar_from_last_resort("the meeting check", doubtful.cloned().collect()));

        // This comes before the fitness, which may be what has kept rooms from a new shard so far.
        let protection = |shard: &Shard| Some((shard.name.clone(), self.state.protection(&shard.name)?));
        let floor = self.state.settings.load().as_deref().map(assessment::floor).unwrap_or_default();
        self.updates.publish(&router.set_logins(Logins { floor, shards: set.iter().filter_map(protection).collect() }));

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
        let restored = self.state.restored.lock().remove(&shard.name);
        assessment.keep_protection(checked.assessment.as_ref().map_or(restored, |previous| previous.protection));
        assessment.compare_login(logins);
        if checked.audit.split.is_some() {
            assessment.mistake = Some("its addresses lead to different Prosodys".into());
        }
        if is_site_served {
            assessment.expect_site();
        }

        let fitness = assessment.fitness();
        checked.assessment = Some(Arc::new(assessment));
        Some(fitness)
    }
}
