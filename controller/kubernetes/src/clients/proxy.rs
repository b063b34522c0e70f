//! Client for the proxy's admin API.

use controller_api::ShardState;
use controller_plan::{drain::ProxyShard, verdict::ProxyView};
use proxy_api::{
    shards::{self, ShardList, ShardView},
    status::{Diagnosis, FindingView},
};
use reqwest::{Method, StatusCode};

use super::http::{HttpPodClient, require_success};

const INVALID_RESPONSE: &str = "invalid response";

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
    find_shard(http.with_token(token)?.get(ip, http.ports.admin, "/v1/shards", &[]).await?, shard)
}

/// Fails if any entry is incomplete, because a shard that is not found counts as empty.
fn find_shard(list: ShardList, name: &str) -> Result<Option<ProxyShard>, String> {
    let mut found = None;
    for view in list.shards.ok_or(INVALID_RESPONSE)? {
        let shard = drain_facts(&view).ok_or(INVALID_RESPONSE)?;
        if view.name == name {
            found = Some(shard);
        }
    }
    Ok(found)
}

fn drain_facts(view: &ShardView) -> Option<ProxyShard> {
    if view.name.is_empty() {
        return None;
    }

    let discovery = match view.discovery {
        shards::ShardState::Ready => ShardState::Ready,
        shards::ShardState::Draining => ShardState::Draining,
        shards::ShardState::Down => ShardState::Down,
        shards::ShardState::Unknown(_) => return None,
    };
    Some(ProxyShard { discovery, rooms: view.rooms?, tunnels: view.tunnels?.max(view.tunnels_in_cluster?) })
}

/// Fetches the shards and the findings of the proxy at `ip`.
pub(super) async fn fetch_view(http: &HttpPodClient, ip: &str, token: &str) -> Result<ProxyView, String> {
    let http = http.with_token(token)?;
    let list: ShardList = http.get(ip, http.ports.admin, "/v1/shards", &[]).await?;
    let mut view = ProxyView { shards: list.shards.unwrap_or_default(), findings: Vec::new() };
    if !view.shards.iter().all(supports_verdict) {
        return Err(INVALID_RESPONSE.into());
    }

    let (status, body) = http.send(Method::GET, (ip, http.ports.admin), "/v1/status", &[], None).await?;
    // Early releases of the proxy have no findings.
    if status != StatusCode::NOT_FOUND {
        require_success(status)?;
        view.findings = complete_findings(&body).ok_or(INVALID_RESPONSE)?;
    }
    Ok(view)
}

/// Returns the findings of a status, unless one lacks its kind or severity and could be mistaken for harmless.
fn complete_findings(status: &[u8]) -> Option<Vec<FindingView>> {
    let findings = serde_json::from_slice::<Diagnosis>(status).ok()?.findings?;
    let is_complete = |finding: &FindingView| !finding.kind.is_empty() && !finding.severity.as_str().is_empty();
    findings.iter().all(is_complete).then_some(findings)
}

/// Returns whether the fields on which a verdict rests are present, with values that this release knows.
fn supports_verdict(view: &ShardView) -> bool {
    let mut states = [&view.state, &view.discovery].into_iter().chain(&view.operator);
    !view.name.is_empty() && view.weight.is_some() && states.all(shards::ShardState::is_known)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    /// Returns a complete shard, in which `field` is replaced, or removed if `value` is `None`.
    fn shard_with(field: &str, value: Option<&str>) -> Value {
        let mut shard = json!({
            "name": "a", "state": "draining", "discovery": "draining", "weight": 100,
            "rooms": 1, "tunnels": 2, "tunnels_in_cluster": 3,
        });
        match value {
            Some(value) => shard[field] = value.into(),
            None => _ = shard.as_object_mut().unwrap().remove(field),
        }
        shard
    }

    #[test]
    fn incomplete_response_never_shows_an_empty_shard() {
        let find = |shard, name| find_shard(from_value(json!({"shards": [shard]})).unwrap(), name);
        let expected = ProxyShard { discovery: ShardState::Draining, rooms: 1, tunnels: 3 };

        assert_eq!(find(shard_with("state", Some("paused")), "a"), Ok(Some(expected)));
        assert_eq!(find(shard_with("new", Some("field")), "b"), Ok(None));

        assert!(find_shard(from_value(json!({})).unwrap(), "a").is_err());
        assert!(find(shard_with("discovery", Some("paused")), "a").is_err());
        for field in ["name", "discovery", "rooms", "tunnels", "tunnels_in_cluster"] {
            assert!(find(shard_with(field, None), "a").is_err(), "{field}");
        }
    }

    #[test]
    fn finding_without_kind_or_severity_makes_the_status_invalid() {
        let is_valid =
            |finding: Value| complete_findings(json!({"findings": [finding]}).to_string().as_bytes()).is_some();

        assert!(is_valid(json!({"kind": "no_meeting", "severity": "critical"})));
        assert!(!is_valid(json!({"kind": "no_meeting"})));
        assert!(!is_valid(json!({"severity": "critical"})));
    }

    #[test]
    fn missing_or_unknown_state_supports_no_verdict() {
        let supports = |field, value| supports_verdict(&from_value(shard_with(field, value)).unwrap());

        assert!(supports("operator", Some("down")) && supports("rooms", None));
        for field in ["name", "state", "discovery", "weight"] {
            assert!(!supports(field, None), "{field}");
        }
        for field in ["state", "discovery", "operator"] {
            assert!(!supports(field, Some("paused")), "{field}");
        }
    }
}
