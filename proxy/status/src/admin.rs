//! The admin port: health checks, metrics, and the API that operators use to inspect and manage shards and rooms.
//!
//! `docs/reference/admin-api.md` describes it for operators.

mod api;
mod auth;
mod carried;
mod check_view;
mod evacuation;
mod health;
mod metrics;
mod page;
mod predict;
mod site;
mod status;
#[cfg(test)]
mod tests;

use std::{
    future::Future,
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use arc_swap::{ArcSwap, ArcSwapOption};
use axum::{
    Router as Routes,
    extract::{DefaultBodyLimit, Request},
    http::StatusCode,
    middleware::{self, Next},
    response::Response,
    routing::{get, post, put},
};
use common::http_server::{Limits, Server};
use parking_lot::Mutex;
use proxy_api::{media::MediaView, reload::RefusedReload};
use proxy_base::{installation::Installation, liveness::TASKS, readiness::Readiness};
use proxy_config::Config;
use proxy_haproxy::HaproxyHandle;
use proxy_http::{ProxyState, metrics::HttpMetrics};
use proxy_media::MediaMetrics;
use proxy_meetings::{meeting_check::MeetingCheck, shard_module::Modules};
use proxy_routing::{
    routing::Routing,
    shards::{connect::Connector, updates::ShardUpdates},
    snapshot::{OverrideStore, SnapshotWriter},
};
use tokio::{
    net::TcpListener,
    sync::{Semaphore, mpsc},
};

pub use self::api::{reload::ReloadRequest, rooms::copied::path_of};
use self::{
    api::ApiError,
    auth::Token,
    metrics::AdminMetrics,
    page::{Live, ReloadNotice},
};
use crate::findings::{self, CertificateRow};

/// Maximum size of a request body. Bodies contain only a shard name or a weight.
const MAX_BODY_BYTES: usize = 64 * 1024;
/// Time allowed between receiving the request head and sending the response. Listing a million pins takes well under a
/// second.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time that a response waits for a write to disk. A slower write completes in the background.
const SAVE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of concurrent pin table scans and metrics scrapes.
const MAX_SCANS: usize = 2;

const LIMITS: Limits = Limits {
    // Enough for a scraper, a few probes and a few operators.
    max_connections: 128,
    max_head_bytes: 16 * 1024,
    max_headers: 100,
    head_timeout: Duration::from_secs(5),
    keep_alive: true,
    max_connection_age: Some(Duration::from_secs(300)),
    // After a hand-over, requests may run until the process shuts down.
    drain_timeout: None,
};

/// Shared state of the admin handlers. Clones refer to the same state.
#[derive(Clone)]
pub struct AdminState {
    routing: Arc<Routing>,
    metrics: Arc<AdminMetrics>,
    http_metrics: Arc<HttpMetrics>,
    pub modules: Arc<Modules>,
    pub updates: ShardUpdates,
    readiness: Readiness,
    /// The admin token. Replaced on reload.
    token: Arc<ArcSwapOption<Token>>,
    scans: Arc<Semaphore>,
    live: Live,
    media: Option<Arc<MediaMetrics>>,
    /// The state of the public listeners. It is set later, because the admin port opens first.
    pub front: Arc<OnceLock<Arc<ProxyState>>>,
    /// Set once peering with HAProxy has started.
    pub haproxy: Arc<OnceLock<HaproxyHandle>>,
    /// `None` if no snapshot is configured.
    overrides: Option<Arc<OverrideStore>>,
    /// `None` if no snapshot is configured.
    snapshots: Option<Arc<SnapshotWriter>>,
    reloads: Option<mpsc::Sender<ReloadRequest>>,
    /// The file that a reload reads.
    config_file: Option<Arc<Path>>,
    /// Set while the most recent reload was refused.
    refused_reload: Arc<ArcSwapOption<ReloadNotice>>,
    /// Set while the proxy would not start with its configuration file.
    file_error: Arc<ArcSwapOption<String>>,
    certificates: Arc<dyn Fn() -> Vec<CertificateRow> + Send + Sync>,
    /// `admin.room_names`
    room_names: Arc<AtomicBool>,
    /// Whether the configuration has a source of shards.
    expects_shards: Arc<AtomicBool>,
    evacuations: Arc<evacuation::Evacuations>,
    pub meeting_check: Arc<MeetingCheck>,
    settings: Arc<ArcSwap<findings::Settings>>,
    monitor: Arc<Mutex<status::Monitor>>,
}

/// Inputs for building an [`AdminState`].
pub struct AdminParts {
    /// Routing state that the API reads and changes.
    pub routing: Arc<Routing>,
    pub http_metrics: Arc<HttpMetrics>,
    pub modules: Arc<Modules>,
    /// Publishes the shard changes caused by an operator override.
    pub updates: ShardUpdates,
    /// Readiness reported on `/readyz`.
    pub readiness: Readiness,
    /// The admin token, with whitespace trimmed. May be `None` only if the admin port listens on loopback.
    pub token: Option<String>,
}

impl From<AdminParts> for AdminState {
    fn from(AdminParts { routing, http_metrics, modules, updates, readiness, token }: AdminParts) -> Self {
        Self {
            metrics: Arc::new(AdminMetrics::register(routing.metrics.registry())),
            routing,
            http_metrics,
            modules,
            updates,
            readiness,
            token: Arc::new(ArcSwapOption::from_pointee(token.as_deref().map(Token::new))),
            scans: Arc::new(Semaphore::new(MAX_SCANS)),
            live: Live::default(),
            media: None,
            front: Arc::default(),
            haproxy: Arc::default(),
            overrides: None,
            snapshots: None,
            reloads: None,
            config_file: None,
            refused_reload: Arc::default(),
            file_error: Arc::default(),
            certificates: Arc::new(Vec::new),
            room_names: Arc::default(),
            evacuations: Arc::default(),
            meeting_check: Arc::default(),
            settings: Arc::default(),
            monitor: Arc::default(),
            expects_shards: Arc::new(AtomicBool::new(true)),
        }
    }
}

impl AdminState {
    /// Sets the media router whose state the API reports.
    pub fn with_media(self, media: Option<Arc<MediaMetrics>>) -> Self {
        Self { media, ..self }
    }

    /// Sets the connector with which an evacuation checks that other shards are reachable.
    pub fn with_connector(self, connector: Connector) -> Self {
        Self { evacuations: Arc::new(evacuation::Evacuations::new(connector)), ..self }
    }

    /// Sets the store that operator overrides are saved to.
    pub fn with_override_store(self, overrides: Option<Arc<OverrideStore>>) -> Self {
        Self { overrides, ..self }
    }

    /// Sets the writer with which `GET /v1/haproxy` saves the pins.
    pub fn with_snapshot_writer(self, snapshots: Option<Arc<SnapshotWriter>>) -> Self {
        Self { snapshots, ..self }
    }

    /// Sets the channel that `POST /v1/reload` sends its requests to, and the file that it loads.
    pub fn with_reloads(self, reloads: mpsc::Sender<ReloadRequest>, config_file: PathBuf) -> Self {
        Self { reloads: Some(reloads), config_file: Some(config_file.into()), ..self }
    }

    /// Sets the source of the status page's certificate list. It is called every second and must not block.
    pub fn with_certificates(self, list: impl Fn() -> Vec<CertificateRow> + Send + Sync + 'static) -> Self {
        Self { certificates: Arc::new(list), ..self }
    }

    /// Sets the meeting check whose results the API reports.
    pub fn with_meeting_check(self, meeting_check: Arc<MeetingCheck>) -> Self {
        Self { meeting_check, ..self }
    }

    /// Applies the settings that change what the API reports.
    pub fn configure(&self, config: &Config) {
        self.routing.tunnels.set_names(config.admin.room_names);
        self.room_names.store(config.admin.room_names, Ordering::Relaxed);
        self.expects_shards.store(!config.shards.is_empty(), Ordering::Relaxed);
        let mut settings = findings::Settings::new(config, Installation::detect());
        settings.has_state_directory = std::env::var_os("STATE_DIRECTORY").is_some();
        self.settings.store(Arc::new(settings));
        self.metrics.haproxy_names.store(proxy_haproxy::exporter::Settings::new(config).map(Arc::new));
    }

    /// Sets the refused reload that the status page shows, or clears it after a successful reload.
    pub fn set_refused_reload(&self, refused: Option<&RefusedReload>) {
        let notice =
            refused.map(|refused| ReloadNotice { at_ms: self.routing.clock.now().0, refused: refused.clone() });
        self.refused_reload.store(notice.map(Arc::new));
    }

    /// Sets or clears the error with which the configuration file would keep the proxy from starting.
    pub fn set_file_error(&self, error: Option<String>) {
        self.file_error.store(error.map(Arc::new));
    }

    /// Writes the overrides to disk, so that a change survives a crash that directly follows the response.
    /// Returns the error if that fails.
    async fn save_overrides(&self) -> Option<String> {
        let overrides = self.overrides.as_ref()?;

        match tokio::time::timeout(SAVE_TIMEOUT, overrides.save()).await {
            Ok(result) => result.err().map(|error| error.to_string()),
            Err(_) => Some("the write has not finished in time".into()),
        }
    }

    fn media(&self) -> Option<MediaView> {
        self.media.as_ref()?.view()
    }

    /// Replaces the bearer token. The token may be `None` only if the admin port listens on loopback.
    pub fn set_token(&self, token: Option<&str>) {
        self.token.store(token.map(|token| Arc::new(Token::new(token))));
    }

    /// Runs a table scan or file read on a blocking thread, with at most `MAX_SCANS` running concurrently.
    async fn scan<T: Send + 'static>(&self, work: impl FnOnce(&Self) -> T + Send + 'static) -> Result<T, ApiError> {
        let permit = Arc::clone(&self.scans).acquire_owned().await;
        let state = self.clone();
        let scan = move || {
            let _permit = permit;
            work(&state)
        };

        let failed = |_| ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, "internal error; see the log for details");
        tokio::task::spawn_blocking(scan).await.map_err(failed)
    }
}

/// Builds the HTTP router of the admin port.
fn routes(state: AdminState) -> Routes {
    let v1 = Routes::new()
        .route("/v1/consequences", get(api::consequences::show))
        .route("/v1/events", get(api::events::list))
        .route("/v1/explain", get(api::explain::explain))
        .route("/v1/media", get(api::media::show))
        .route("/v1/members", get(api::members::list))
        .route("/v1/haproxy", get(api::haproxy::show))
        .route("/v1/relays", get(api::media::list_relays))
        .route(api::reload::PATH, post(api::reload::reload))
        .route("/v1/status", get(status::show))
        .route("/v1/shards", get(api::shards::list))
        .route("/v1/shards/{name}/{order}", post(api::shards::order))
        .route("/v1/shards/{name}/evacuate", post(api::shards::evacuate))
        .route("/v1/shards/{name}/weight", put(api::shards::put_weight).delete(api::shards::reset_weight))
        .route("/v1/rooms", get(api::rooms::list::list))
        .route("/v1/rooms/{*room}", get(api::rooms::show).put(api::rooms::put).delete(api::rooms::delete))
        .merge(page::protected_routes())
        .layer(middleware::from_fn_with_state(state.clone(), auth::guard));

    Routes::new()
        .route("/healthz", get(health::healthz))
        .route("/readyz", get(health::readyz))
        .route("/metrics", get(metrics::scrape))
        .merge(v1)
        .merge(page::public_routes())
        .fallback(api::unknown_path)
        .method_not_allowed_fallback(api::unknown_method)
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .layer(middleware::from_fn(enforce_timeout))
        .with_state(state)
}

/// Serves the admin port until `shutdown` completes. Stop it last, so that `/readyz` and `/metrics` stay available
/// throughout a shutdown.
///
/// `handed_over` completes when another process has taken over the port. In-flight requests are then finished, and
/// status page streams are closed so that browsers reconnect to the new process.
pub async fn serve(
    listener: TcpListener,
    state: AdminState,
    handed_over: impl Future<Output = ()>,
    shutdown: impl Future<Output = ()>,
) {
    let page_state = state.clone();
    let live = state.live.clone();
    let page_updates = TASKS.restarting("status page", move || Live::run(page_state.clone()));
    let site_state = state.clone();
    let refreshes = TASKS.restarting("status refresh", move || site_state.clone().serve_refreshes());
    let handed_over = async move {
        handed_over.await;
        live.close_streams();
    };

    tokio::select! {
        () = page_updates => {}
        () = refreshes => {}
        () = shutdown => {}
        () = Server::new("admin", LIMITS, routes(state)).serve(listener, handed_over) => {}
    }
}

async fn enforce_timeout(request: Request, next: Next) -> Result<Response, ApiError> {
    let timed_out = |_| ApiError::new(StatusCode::SERVICE_UNAVAILABLE, "request timed out; try again");
    tokio::time::timeout(REQUEST_TIMEOUT, next.run(request)).await.map_err(timed_out)
}
