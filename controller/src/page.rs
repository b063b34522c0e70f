//! The controller's status page: shards, bridges, recorders, and scaling decisions with their reasons. The page is
//! read-only. Changes are made with `kubectl` or the REST API.

mod changes;
mod live;
mod machines;
mod view;

use std::sync::{Arc, OnceLock};

use axum::{
    Router,
    extract::Path,
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::get,
};
use common::status_page::{CONTROLLER, Page};
use controller_kubernetes::{lease::Leadership, rest::Rest};
use controller_machines::Groups;

use self::live::Live;

/// Data source of the page: the REST API's watch caches, which every replica maintains.
#[derive(Clone)]
pub struct Source {
    /// Leader election state.
    pub leadership: Leadership,
    rest: Arc<OnceLock<Arc<Rest>>>,
}

impl Source {
    /// Creates a data source that provides only the leader election state until [`Self::attach`] attaches the watch
    /// caches.
    #[must_use]
    pub fn new(leadership: Leadership) -> Self {
        Self { leadership, rest: Arc::default() }
    }

    /// Attaches the watch caches. Only the first call has an effect.
    pub(crate) fn attach(&self, rest: Arc<Rest>) {
        let _ = self.rest.set(rest);
    }

    /// Returns the watch caches once their initial sync is complete.
    ///
    /// # Errors
    /// Returns the reason why they are not ready yet.
    pub fn in_sync(&self) -> Result<&Rest, String> {
        let rest = self.rest.get().ok_or("the process is starting")?;
        rest.in_sync().map_err(|why| why.to_string())?;
        Ok(rest)
    }
}

/// Handle of the background task that updates the page.
#[derive(Clone)]
pub struct PageUpdater(Live);

impl PageUpdater {
    /// Refreshes the page's data periodically. Never returns.
    pub async fn run(self) {
        self.0.run().await;
    }

    /// Closes all event streams. Otherwise an open page would block the shutdown of the process.
    pub fn end(&self) {
        self.0.end();
    }
}

/// Returns the page's routes and the updater that feeds them.
pub fn start(source: Source) -> (Router, PageUpdater) {
    routes(Live::new(Arc::new(move |now| live::cluster_view(&source, now))))
}

/// Like [`start`], but the page shows groups of virtual machines instead of a Kubernetes cluster. `name` is the name of
/// the installation.
pub(crate) fn start_for_machines(name: String, groups: Arc<Groups>) -> (Router, PageUpdater) {
    routes(Live::new(Arc::new(move |now| machines::view(&name, &groups, now))))
}

fn routes(live: Live) -> (Router, PageUpdater) {
    let router = Router::new()
        .route("/", get(async || Page::html(CONTROLLER.index)))
        .route("/page/{file}", get(file))
        .route("/v1/stream", get(live::stream).with_state(live.clone()));
    (router, PageUpdater(live))
}

async fn file(Path(name): Path<String>) -> Response {
    let missing = || (StatusCode::NOT_FOUND, "no such file\n").into_response();
    CONTROLLER.file(&name).unwrap_or_else(missing)
}
