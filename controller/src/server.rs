//! Runs the controller process: leader election, the reconcilers while it is the leader, the HTTP servers, and
//! shutdown.

mod control;
mod http;
pub(crate) mod machines;
mod secret;
mod supervisor;
mod watches;

use std::{net::SocketAddr, pin::pin, sync::Arc, time::Duration};

use anyhow::Context as _;
use controller_kubernetes::{
    adopt,
    clients::HttpPodClient,
    events::Events,
    kube_client,
    lease::{Elector, KubeLease, Leadership, Timing, kube_api},
    metrics::Metrics,
    reconcile::{self, Context, LeaderState},
    rest,
    rest::Rest,
};
use controller_objects::{validate::Defaults, webhook::Webhook};
use controller_rest::auth;
use jiff::Timestamp;
use kube::{Client, Config};
use tokio::{
    runtime::Handle,
    sync::{oneshot, watch},
    task::JoinHandle,
};

use self::supervisor::{Supervisor, stalled};
use crate::page::Source;

/// Options of the `run` command.
#[derive(Clone, Debug)]
pub struct Options {
    /// Namespace to manage, or `None` for all namespaces.
    pub namespace: Option<String>,
    /// Namespace of the `Lease`.
    pub lease_namespace: String,
    /// Name of the `Lease`.
    pub lease_name: String,
    /// Identity in the leader election. It must be unique to this process.
    pub identity: String,
    /// Listen address for health checks, metrics and the status page.
    pub listen: SocketAddr,
    /// Listen address for the REST API and webhooks.
    pub rest_listen: SocketAddr,
    /// Settings of the REST API.
    pub rest: rest::Settings,
    /// Whether to also export metrics under jitsi-autoscaler's names.
    pub autoscaler_metrics: bool,
    /// Controller-wide defaults, such as container images.
    pub defaults: Defaults,
    /// URL to which recorders send webhooks. If `None`, recorders are only polled.
    pub webhook_url: Option<String>,
}

/// Clients for the Kubernetes API.
#[derive(Clone)]
pub struct Clients {
    /// The client for everything but the lease.
    pub api: Client,
    /// The client for the lease, configured by [`kube_api::client_config`].
    pub lease: Client,
}

/// Runs the controller until `shutdown` completes.
///
/// # Errors
/// Fails if a client cannot be created, and in the same cases as [`run_with_clients`].
pub async fn run(
    options: Options,
    guard: auth::Guard,
    config: Config,
    shutdown: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let lease_config = kube_api::client_config(&config, Timing::default());
    let api = kube_client::new(config).context("failed to create the Kubernetes client")?;

    let (lease_runtime, _stop) = start_lease_thread().context("failed to start the thread for the lease")?;
    let lease = lease_runtime.spawn(async { kube_client::new(lease_config) }).await?;
    let lease = lease.context("failed to create the Kubernetes client for the lease")?;

    serve(options, guard, Clients { api, lease }, &lease_runtime, shutdown).await
}

/// Starts a separate thread and runtime for the lease, so that a renewal never waits behind reconciles. The thread
/// stops when the returned sender is dropped.
fn start_lease_thread() -> std::io::Result<(Handle, oneshot::Sender<()>)> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    let (stop, stopped) = oneshot::channel();

    std::thread::Builder::new().name("lease".to_owned()).spawn(move || runtime.block_on(stopped))?;
    Ok((handle, stop))
}

/// Runs the controller until `shutdown` completes or a long-running task fails. After a failure the replica fails its
/// health checks, releases the lease, and returns the error so that the process is restarted.
///
/// # Errors
/// Fails if a port cannot be bound, or if a long-running task ends, panics or stalls.
pub async fn run_with_clients(
    options: Options,
    guard: auth::Guard,
    clients: Clients,
    shutdown: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    serve(options, guard, clients, &Handle::current(), shutdown).await
}

async fn serve(
    options: Options,
    guard: auth::Guard,
    clients: Clients,
    lease_runtime: &Handle,
    shutdown: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let client = clients.api;
    let listener =
        common::net::listen(options.listen).with_context(|| format!("failed to listen on {}", options.listen))?;

    let rest_listener = common::net::listen(options.rest_listen)
        .with_context(|| format!("failed to listen on {} for the REST API", options.rest_listen))?;

    let lease = KubeLease::new(clients.lease, &options.lease_namespace, &options.lease_name);
    let (elector, leadership) = Elector::new(lease, options.identity.clone(), Timing::default(), Timestamp::now);
    let metrics = Arc::new(Metrics::with(options.autoscaler_metrics));
    let supervisor = Supervisor::default();
    let [stop_leading, release_lease, stop_serving] = [false; 3].map(watch::Sender::new);

    let page = Source::new(leadership.clone());
    let http =
        http::serve(listener, metrics.clone(), page.clone(), supervisor.clone(), signalled(stop_serving.subscribe()));
    let http = supervisor.spawn("health and metrics server", http);

    // Both the reconciler that creates recorders and the webhook handler need the webhook key.
    let mut defaults = options.defaults.clone();
    let mut loading_key = None;
    if let Some(url) = &options.webhook_url {
        let name = format!("{}-webhook", options.lease_name);
        let webhook = defaults.webhook.insert(Webhook::without_key(url));
        loading_key = Some(secret::load(&supervisor, &client, &options.lease_namespace, name, webhook.clone()).await);
    }

    auth::announce(&guard);
    let (rest, update_caches) = Rest::new(rest::Parts {
        client: client.clone(),
        namespace: options.namespace.clone(),
        metrics: metrics.clone(),
        defaults: defaults.clone(),
        guard,
        settings: options.rest.clone(),
        clock: Box::new(Timestamp::now),
    });
    let caches = supervisor.spawn("caches", update_caches);

    page.attach(rest.clone());
    let known = Arc::downgrade(&rest);
    metrics.know_groups(move || known.upgrade().map(|rest| (rest.seen(), rest.load())).unwrap_or_default());

    let serving = rest::serve_all(rest_listener, rest.clone(), signalled(stop_serving.subscribe()));
    let serving = supervisor.spawn("REST server", serving);

    let electing = {
        let _runtime = lease_runtime.enter();
        supervisor.spawn("leader election", elect(elector, leadership.clone(), release_lease.subscribe()))
    };

    let context = Arc::new(Context {
        events: Events::new(client.clone(), Some(options.identity.clone()), leadership.clone(), metrics.clone()),
        pod_client: Box::new(HttpPodClient::new().context("failed to create the HTTP client")?),
        client,
        leadership: leadership.clone(),
        metrics: metrics.clone(),
        defaults,
        clock: Box::new(Timestamp::now),
        failures: std::sync::Mutex::default(),
        state: LeaderState::default(),
    });
    let leading = lead(context.clone(), options.namespace.clone(), stop_leading.subscribe());
    let leading = supervisor.spawn("reconcile loops", leading);

    let mut shutdown = pin!(shutdown);
    let shutdown_requested = tokio::select! {
        () = &mut shutdown => true,
        () = supervisor.failed() => false,
    };

    supervisor.stop();
    let failure = supervisor.failure();
    if let Some(reason) = &failure {
        tracing::error!(reason, "this replica is unhealthy; releasing the lease and exiting");
    } else {
        tracing::info!("shutting down: finishing writes, then releasing the lease");
        stop_serving.send_replace(true);
    }

    rest.leave();
    stop_leading.send_replace(true);
    let _ = leading.await;
    metrics.leads(false);

    // If the controller's own namespace is being deleted, no controller will be left to remove the finalizers of its
    // shards, so they are removed now. The deletion of any other namespace is handled by normal reconciles.
    let home = options.namespace.as_ref().unwrap_or(&options.lease_namespace);
    if let Err(error) = reconcile::release_shards_if_terminating(&context, home).await {
        tracing::warn!(%error, "failed to remove shard finalizers, which may block namespace deletion");
    }

    release_lease.send_replace(true);
    let _ = electing.await;
    if !shutdown_requested {
        let _ = tokio::time::timeout(FAILURE_EXIT_DELAY, shutdown).await;
    }

    stop_serving.send_replace(true);
    // Finish the requests in flight. Another replica may already be the leader.
    let _ = serving.await;
    caches.abort();
    loading_key.inspect(JoinHandle::abort);
    let _ = http.await;

    failure.map_or(Ok(()), |reason| Err(anyhow::Error::msg(reason)))
}

/// Takes part in the election until `release` is set or the elector stalls. The elector publishes its state after every
/// request, even a failed one, so an unreachable API server does not count as a stall.
async fn elect(elector: Elector<KubeLease>, leadership: Leadership, release: watch::Receiver<bool>) {
    let mut state = leadership.subscribe();
    tokio::select! {
        () = elector.run(signalled(release)) => {}
        () = stalled(|| state.borrow_and_update().has_changed()) => tracing::error!("leader election has stalled"),
    }
}

async fn signalled(mut ended: watch::Receiver<bool>) {
    let _ = ended.wait_for(|ended| *ended).await;
}

/// Runs the controllers whenever this replica is the leader. Returns once `ended` is set, or earlier if the controllers
/// fail; the caller must then release the lease.
pub async fn lead(context: Arc<Context>, namespace: Option<String>, ended: watch::Receiver<bool>) {
    loop {
        let mut leadership = context.leadership.clone();
        tokio::select! {
            biased;
            () = signalled(ended.clone()) => return,
            () = leadership.gained() => {}
        }

        context.metrics.leads(true);
        // Discard the pod reports from this replica's earlier term as leader, because they are stale.
        context.state.clear();

        let end = tokio::select! {
            end = control::run(&context, namespace.as_deref(), leadership, ended.clone()) => end,
            never = adopt::sweep(&context, namespace.as_deref()) => match never {},
        };
        context.metrics.leads(false);

        match end {
            control::End::Stopped => {}
            // Restarting the controllers lists all resources again. Pause first, so that an overloaded API server does
            // not receive list requests in a tight loop.
            control::End::WatchExpired => tokio::time::sleep(RELIST_DELAY).await,
            control::End::Failed => return,
        }
    }
}

/// Time between a failure and the exit, in which the readiness probe takes the pod out of its Service.
const FAILURE_EXIT_DELAY: Duration = Duration::from_secs(15);
/// Delay before all resources are listed again after a watch has expired.
const RELIST_DELAY: Duration = Duration::from_secs(1);
/// Maximum time for a graceful shutdown. Operations in flight have their own, shorter timeouts.
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(25);
