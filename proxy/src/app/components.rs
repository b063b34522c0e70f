//! Creates the individual components of a starting process.

use std::sync::{Arc, OnceLock};

use anyhow::Context;
use proxy_base::{liveness::TASKS, readiness::Readiness};
use proxy_config::{Config, secret, shard_tls::ClientTls};
use proxy_http::{
    ProxyState, list_reload,
    tls::{Tls, cert_store::CertificateStatus},
    workers::{self, Worker},
};
use proxy_meetings::{
    meeting_check::{Checker, MeetingCheck},
    shard_module::{Modules, follow_shards},
};
use proxy_routing::{
    replicas::{membership::Membership, sessions::SuspendedSessions},
    routing::{Routing, decider::Decider},
    shards::{
        activity::Activity,
        connect::Connector,
        discovery::{self, Discovery, DiscoveryEvents, DiscoveryHandle},
        probe::{FailureReports, Prober, ProberHandle},
        updates::{self, ShardUpdates},
    },
};
use proxy_status::{
    admin::{AdminParts, AdminState},
    findings::CertificateRow,
};
use tokio::{sync::mpsc, time::Instant};

use super::{bind::Base, haproxy, housekeeping};

/// Capacity of the shard input channel. When it is full, backpressure slows down health checks and discovery.
const INPUT_QUEUE_CAPACITY: usize = 1024;
/// Name of the readiness condition that is pending until the first shard is known. Each discovery source has its own
/// condition as well.
pub(super) const FIRST_SHARD: &str = "a first shard";

/// Returns the readiness of a process that has discovered nothing yet.
pub(super) fn initial_readiness(config: &Config) -> Readiness {
    let sources = discovery::source_names(&config.shards).map(|name| name.as_ref().into());
    let table = config.haproxy.iter().map(|_| haproxy::TABLE_CONDITION.into());
    let first = (!config.shards.is_empty()).then(|| FIRST_SHARD.into());

    let readiness = Readiness::new(sources.chain(first).chain(table));
    readiness.set_needs_shard(!config.shards.is_empty());
    readiness
}

/// Waits until a shard has an address, from discovery or from the previous process. The others are only placeholders
/// for restored pins.
pub(super) async fn await_first_shard(updates: ShardUpdates, readiness: Readiness) {
    if updates.watch().wait_for(|shards| shards.iter().any(|shard| !shard.addresses.is_empty())).await.is_ok() {
        readiness.set_needs_shard(false);
    }
}

pub(super) fn routing(base: &Base, sessions: Arc<SuspendedSessions>, membership: Option<&Membership>) -> Arc<Routing> {
    let Base { clock, metrics, events, hasher, router, tunnels, moves, .. } = base;
    Arc::new(Routing {
        router: Arc::clone(router),
        hasher: hasher.clone(),
        path_tenant: None.into(),
        clock: *clock,
        metrics: Arc::clone(metrics),
        events: events.clone(),
        moves: moves.clone(),
        tunnels: Arc::clone(tunnels),
        cluster: membership.map(|membership| membership.handle().clone()),
        sessions,
        pin_listener: OnceLock::new(),
        decider: Arc::<Decider>::default(),
    })
}

/// Starts discovery, health checks, and the task that applies their results. The returned connector opens connections
/// to shards for both health checks and proxied requests.
pub(super) fn watch_shards(
    config: &Config,
    base: &Base,
    updates: &ShardUpdates,
    events: DiscoveryEvents,
    failure_reports: &FailureReports,
) -> anyhow::Result<(DiscoveryHandle, ProberHandle, Connector)> {
    let (inputs, inbox) = mpsc::channel(INPUT_QUEUE_CAPACITY);
    tokio::spawn(TASKS.essential("shard updates", updates.clone().run(inbox, base.clock)));

    let events = updates::awaiting_discovery(events, updates);
    updates.publish(&base.router.set_last_resort(config.rooms.fail_over_to_drained));
    let events = updates::applying_annotations(events, updates, base.clock);
    base.router.set_lookups(discovery::lookups(&config.shards));
    let discovery = Discovery::spawn(&config.shards, updates.watch(), inputs.clone(), events);
    let health_events = updates::probe_events(&base.router, &base.metrics);

    let connector = Connector::default();
    connector.set(ClientTls::from_shards(&config.shards).map_err(anyhow::Error::msg)?);
    connector.set_send_proxy(config.shards.send_proxy);
    connector.set_site(config.jitsi.clone());

    let watched = updates.watch();
    let prober = Prober::spawn(
        &config.probes,
        watched,
        inputs,
        health_events,
        (failure_reports.clone(), Activity::new(&base.router, &base.metrics)),
        connector.clone(),
    );

    Ok((discovery, prober, connector))
}

/// Starts the tasks of the shard modules and the meeting check. They are idle until they are configured.
pub(super) fn start_modules(
    config: &Config,
    base: &Base,
    meeting_check: &Arc<MeetingCheck>,
    routing: &Arc<Routing>,
    connector: &Connector,
    updates: &ShardUpdates,
) -> Arc<Modules> {
    let modules = Modules::new(routing);
    modules.configure(config);

    let task = follow_shards(Arc::clone(&modules), connector.clone(), updates.watch());
    tokio::spawn(TASKS.essential("shard modules", task));

    let checker = Checker {
        state: Arc::clone(meeting_check),
        routing: Arc::clone(routing),
        http_metrics: Arc::clone(&base.http_metrics),
        modules: Arc::clone(&modules),
        connector: connector.clone(),
        updates: updates.clone(),
    };
    tokio::spawn(TASKS.essential("meeting check", checker.run()));
    modules
}

pub(super) fn admin_state(
    config: &Config,
    base: &Base,
    routing: &Arc<Routing>,
    modules: &Arc<Modules>,
    updates: &ShardUpdates,
    readiness: &Readiness,
    tls: Option<Arc<Tls>>,
) -> anyhow::Result<AdminState> {
    let token = config.admin.token_file.as_deref().map(secret::read_token).transpose().context("admin.token_file")?;
    let parts = AdminParts {
        routing: Arc::clone(routing),
        http_metrics: Arc::clone(&base.http_metrics),
        modules: Arc::clone(modules),
        updates: updates.clone(),
        readiness: readiness.clone(),
        token,
    };
    Ok(AdminState::from(parts).with_certificates(move || tls.as_deref().map(certificate_rows).unwrap_or_default()))
}

/// Describes the certificates for the status page.
fn certificate_rows(tls: &Tls) -> Vec<CertificateRow> {
    let row = |CertificateStatus { names, file, certificate, lacks_intermediate, error }| CertificateRow {
        names,
        file,
        expires_ms: certificate.as_ref().map(|it| it.not_after.saturating_mul(1000)),
        expiring_ms: certificate.map(|it| it.expiring_from().saturating_mul(1000)),
        lacks_intermediate,
        error,
    };
    tls.statuses().into_iter().map(row).collect()
}

pub(super) fn start_workers(config: &Config, admin: &AdminState) -> anyhow::Result<Arc<[Worker]>> {
    let workers = workers::start(config.threads).context("failed to start the worker threads")?;
    for (number, worker) in workers.iter().enumerate() {
        admin.watch_runtime(&format!("client-{number}"), worker.runtime.clone());
    }
    Ok(workers.into())
}

pub(super) fn spawn_maintenance(shared: &Arc<ProxyState>) {
    let maintained = Arc::clone(shared);
    let started = Instant::now();
    tokio::spawn(TASKS.restarting("housekeeping", move || housekeeping::run(Arc::clone(&maintained), started)));

    let with_lists = Arc::clone(shared);
    tokio::spawn(TASKS.restarting("list reload", move || list_reload::run(Arc::clone(&with_lists))));
}
