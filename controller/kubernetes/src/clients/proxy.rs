//! Client for the proxy's admin API.

use controller_api::ShardState;
use controller_plan::{
    drain::ProxyShard,
    verdict::{Finding, ProxyView},
};
use reqwest::{Method, StatusCode};
use serde::Deserialize;

use super::http::{HttpPodClient, require_success};

#[derive(Deserialize)]
struct ShardList {
    shards: Vec<ShardView>,
}

#[derive(Deserialize)]
struct ShardView {
    name: String,
    discovery: ShardState,
    rooms: u64,
    tunnels: u64,
    tunnels_in_cluster: u64,
}

#[derive(Deserialize)]
struct Status {
    findings: Vec<Finding>,
}

/// Asks the proxy at `ip` to move a shard's rooms to other shards, at `rate` participants per second. Returns `false`
/// if the proxy's version does not support that, or if it has no other shard.
pub(super) async fn evacuate(
    http: &HttpPodClient,
    ip: &str,
    token: &str,
    shard: &str,
    rate: u64,
) -> Result<bool, String> {
    let path = format!("/v1/shards/{shard}/evacuate?rate={rate}");
    match http.with_token(token)?.send(Method::POST, (ip, http.ports.admin), &path, &[], None).await?.0 {
        StatusCode::NOT_FOUND | StatusCode::CONFLICT => Ok(false),
        status => require_success(status).map(|()| true),
    }
}

/// Fetches a shard's state from the proxy at `ip`. Returns `None` if the proxy does not know the shard.
pub(super) async fn fetch_shard(
    http: &HttpPodClient,
    ip: &str,
    token: &str,
    shard: &str,
) -> Result<Option<ProxyShard>, String> {
    let list: ShardList = http.with_token(token)?.get(ip, http.ports.admin, "/v1/shards", &[]).await?;
    Ok(list.shards.into_iter().find(|view| view.name == shard).map(|view| ProxyShard {
        discovery: view.discovery,
        rooms: view.rooms,
        tunnels: view.tunnels.max(view.tunnels_in_cluster),
    }))
}

/// Fetches the shards and the findings of the proxy at `ip`.
pub(super) async fn fetch_view(http: &HttpPodClient, ip: &str, token: &str) -> Result<ProxyView, String> {
    let http = http.with_token(token)?;
    let mut view: ProxyView = http.get(ip, http.ports.admin, "/v1/shards", &[]).await?;

    let (status, body) = http.send(Method::GET, (ip, http.ports.admin), "/v1/status", &[], None).await?;
    // Early releases of the proxy have no findings.
    if status != StatusCode::NOT_FOUND {
        require_success(status)?;
        view.findings = serde_json::from_slice::<Status>(&body).map_err(|_| "invalid response")?.findings;
    }
    Ok(view)
}
