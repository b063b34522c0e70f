//! `GET /v1/bridges`, from which media routers learn the names and addresses of the bridges on machines.

use std::{net::IpAddr, sync::Arc};

use axum::{Json, Router, http::header::CACHE_CONTROL, routing::get};
use serde::Serialize;

/// A bridge whose sidecar has reported. It is listed until its machine is gone, because a silent or draining bridge can
/// still have calls.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Bridge {
    /// The machine's ID.
    pub(crate) id: String,
    /// The name from which a router derives the bridge's ufrag prefix.
    pub(crate) name: String,
    pub(crate) group: String,
    /// The `privateIp` that the sidecar reports. Its `publicIp` is unsuitable, because a bridge behind media routers
    /// uses the routers' address as its public one.
    pub(crate) address: Option<IpAddr>,
    pub(crate) draining: bool,
}

#[derive(Serialize)]
struct List {
    bridges: Vec<Bridge>,
}

/// Returns the route `GET /v1/bridges`. `source` is called for each request and returns the current bridges.
pub fn routes(source: Arc<dyn Fn() -> Vec<Bridge> + Send + Sync>) -> Router {
    let list = move || std::future::ready(([(CACHE_CONTROL, "no-store")], Json(List { bridges: source() })));
    Router::new().route("/v1/bridges", get(list))
}

#[cfg(test)]
mod tests {
    use axum::body::{Body, to_bytes};
    use serde_json::Value;
    use tower::ServiceExt;

    use super::*;

    /// The proxy's tests parse the same file.
    #[tokio::test]
    async fn response_has_the_format_that_routers_read() {
        let bridge = |id: &str, group: &str, address: &str, draining| {
            let (name, address) = (format!("jvb-{id}"), address.parse().ok());
            Bridge { id: id.to_owned(), name, group: group.to_owned(), address, draining }
        };
        let bridges =
            [bridge("1", "eu", "10.0.0.21", false), bridge("2", "eu", "fd00::22", true), bridge("3", "us", "", false)];
        let request = http::Request::get("/v1/bridges").body(Body::empty()).unwrap();
        let response = routes(Arc::new(move || bridges.to_vec())).oneshot(request).await.unwrap();
        let body: Value = serde_json::from_slice(&to_bytes(response.into_body(), usize::MAX).await.unwrap()).unwrap();
        assert_eq!(body, serde_json::from_str::<Value>(include_str!("../../tests/data/bridges.json")).unwrap());
    }
}
