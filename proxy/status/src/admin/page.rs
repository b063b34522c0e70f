//! The status page at `/`: static files and a stream of updates. Browsers without JavaScript get plain HTML tables.

mod live;
mod plain;
mod view;

use axum::{
    Router as Routes,
    extract::{Path, State},
    http::StatusCode,
    response::Response,
    routing::get,
};
use common::status_page::{PROXY, Page};

use self::view::PageView;
pub(super) use self::{live::Live, view::ReloadNotice};
use super::{AdminState, api::ApiError};

/// Placeholder in the page's HTML that is replaced with the plain tables.
const TABLES_PLACEHOLDER: &str = "<!--plain-->";

/// Returns the routes that expose cluster state and need the same access control as the API.
pub(super) fn protected_routes() -> Routes<AdminState> {
    Routes::new().route("/", get(index)).route("/v1/stream", get(live::stream))
}

/// Returns the routes for static files, which contain no cluster data and need no access control.
pub(super) fn public_routes() -> Routes<AdminState> {
    Routes::new().route("/page/{file}", get(file))
}

/// `GET /`
async fn index(State(state): State<AdminState>) -> Response {
    Page::html(PROXY.index.replacen(
        TABLES_PLACEHOLDER,
        &plain::tables(&PageView::new(&state, state.diagnose_site())),
        1,
    ))
}

/// `GET /page/{file}`
async fn file(Path(name): Path<String>) -> Result<Response, ApiError> {
    let missing = || ApiError::new(StatusCode::NOT_FOUND, format!("the page has no file {name:?}"));
    PROXY.file(&name).ok_or_else(missing)
}
