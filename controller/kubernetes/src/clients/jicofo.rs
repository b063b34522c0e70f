//! Client for Jicofo: statistics, and moving participants off a bridge. A move briefly interrupts the participant's
//! audio.

use controller_plan::shard::JicofoStats;
use futures_util::future::BoxFuture;
use serde::Deserialize;

use super::http::HttpPodClient;

/// Client for Jicofo's API for moving participants. Tests use a fake implementation.
pub trait JicofoClient {
    /// Requests that the Jicofo at `ip` move all participants off a bridge, which is identified by its JID in the
    /// brewery MUC. Returns the number of participants that are being moved.
    fn move_all<'a>(&'a self, ip: &'a str, bridge: &'a str) -> BoxFuture<'a, Result<u64, String>>;
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct MoveResponse {
    moved_endpoints: u64,
}

impl JicofoClient for HttpPodClient {
    fn move_all<'a>(&'a self, ip: &'a str, bridge: &'a str) -> BoxFuture<'a, Result<u64, String>> {
        Box::pin(async move {
            let query = [("bridge", bridge), ("fraction", "1.0")];
            let moved: MoveResponse = self.get(ip, self.ports.focus, "/move-endpoints/move-fraction", &query).await?;
            Ok(moved.moved_endpoints)
        })
    }
}

/// The relevant fields of Jicofo's `GET /stats`. Only `conferences` is required.
#[derive(Deserialize)]
struct JicofoStatsResponse {
    conferences: u64,
    /// Number of participants, including visitors.
    participants: Option<u64>,
    #[serde(default)]
    visitors: u64,
    #[serde(default)]
    bridge_selector: BridgeSelector,
}

/// Counts of the bridges in the brewery MUC that passed Jicofo's last health check.
#[derive(Default, Deserialize)]
struct BridgeSelector {
    /// Number of operational bridges, including those that are shutting down.
    operational_bridge_count: Option<u64>,
    #[serde(default)]
    in_shutdown_bridge_count: u64,
}

impl From<JicofoStatsResponse> for JicofoStats {
    fn from(stats: JicofoStatsResponse) -> Self {
        let BridgeSelector { operational_bridge_count, in_shutdown_bridge_count } = stats.bridge_selector;
        Self {
            conferences: stats.conferences,
            people: stats.participants.map(|all| all.saturating_sub(stats.visitors)),
            visitors: stats.visitors,
            bridges: operational_bridge_count.map(|count| count.saturating_sub(in_shutdown_bridge_count)),
            stopping_bridges: in_shutdown_bridge_count,
        }
    }
}

/// Fetches conference and bridge counts from the Jicofo at `ip`.
pub(super) async fn fetch_stats(http: &HttpPodClient, ip: &str) -> Result<JicofoStats, String> {
    let stats: JicofoStatsResponse = http.get(ip, http.ports.focus, "/stats", &[]).await?;
    Ok(stats.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn visitors_are_not_counted_as_participants() {
        let response = r#"{"conferences": 1, "participants": 3050, "visitors": 3000}"#;
        let stats = JicofoStats::from(serde_json::from_str::<JicofoStatsResponse>(response).unwrap());
        assert_eq!((stats.conferences, stats.people, stats.visitors), (1, Some(50), 3000));
    }

    #[test]
    fn missing_bridge_count_is_unknown_not_zero() {
        let focus = |text: &str| serde_json::from_str::<JicofoStatsResponse>(text).map(JicofoStats::from).ok();
        let stats = r#"{"conferences": 2, "participants": 7, "bridge_selector": {"bridge_count": 3, "operational_bridge_count": 1}}"#;
        assert_eq!(
            focus(stats),
            Some(JicofoStats { conferences: 2, people: Some(7), visitors: 0, bridges: Some(1), stopping_bridges: 0 })
        );
        let stopping =
            r#"{"conferences": 1, "bridge_selector": {"operational_bridge_count": 1, "in_shutdown_bridge_count": 1}}"#;
        assert_eq!(
            focus(stopping),
            Some(JicofoStats { conferences: 1, people: None, visitors: 0, bridges: Some(0), stopping_bridges: 1 })
        );
        assert_eq!(focus(r#"{"conferences": 0}"#), Some(JicofoStats::default()));
        assert_eq!(focus(r#"{"bridge_selector": {"operational_bridge_count": 1}}"#), None);
    }
}
