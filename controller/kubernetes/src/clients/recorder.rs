//! Client for Jibri's health endpoint. Jibri's webhooks send the same document, but without `environmentContext`.

use controller_plan::report::{Busy, Report};
use serde::{Deserialize, de::IgnoredAny};

use super::http::HttpPodClient;

/// Port of Jibri's external API.
pub const PORT: u16 = 2222;

/// Health document of a Jibri.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Health {
    status: Status,
    /// The XMPP environment that requested the current recording.
    #[serde(default)]
    environment_context: Option<IgnoredAny>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    busy_status: Busy,
    #[serde(default)]
    health: Option<State>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
struct State {
    health_status: String,
}

impl Health {
    /// Converts the document to a report. A recorder that omits its health counts as healthy, as it does for Jicofo.
    #[must_use]
    pub fn report(&self) -> Report {
        let healthy = self.status.health.as_ref().is_none_or(|health| health.health_status == "HEALTHY");
        Report { busy: Some(self.status.busy_status), healthy: Some(healthy), ..Report::default() }
    }

    /// Converts a polled health document to a report that also shows whether a recording session exists. Jibri becomes
    /// busy before the session starts, and stays busy if the start fails because a webhook subscriber refused the
    /// connection. Without a session, the document has no `environmentContext`.
    #[must_use]
    pub fn answer(&self) -> Report {
        let session = (self.status.busy_status == Busy::Busy).then_some(self.environment_context.is_some());
        Report { session, ..self.report() }
    }
}

/// Fetches the health of the recorder at `ip`. The caller sets the report's timestamp.
pub(super) async fn fetch_health(http: &HttpPodClient, ip: &str, port: u16) -> Result<Report, String> {
    let health: Health = http.get(ip, port, "/jibri/api/v1.0/health", &[]).await?;
    Ok(health.answer())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Option<Report> {
        serde_json::from_str::<Health>(text).ok().map(|health| health.report())
    }

    #[test]
    fn jibri_health_documents_are_parsed() {
        let of = |busy, healthy| Some(Report { busy: Some(busy), healthy: Some(healthy), ..Report::default() });
        let full = r#"{"status":{"busyStatus":"BUSY","health":{"healthStatus":"HEALTHY","details":{"JibriManager":
            {"healthStatus":"HEALTHY","detail":""}}}},"environmentContext":{"name":"meet-0"}}"#;
        assert_eq!(read(full), of(Busy::Busy, true));
        let unhealthy = r#"{"status":{"busyStatus":"IDLE","health":{"healthStatus":"UNHEALTHY","details":{}}}}"#;
        assert_eq!(read(unhealthy), of(Busy::Idle, false));
        assert_eq!(read(r#"{"jibriId":"x","status":{"busyStatus":"EXPIRED"}}"#), of(Busy::Expired, true));
        let session = |text: &str| serde_json::from_str::<Health>(text).unwrap().answer().session;
        assert_eq!((session(full), session(unhealthy)), (Some(true), None));
        for refused in
            [r#"{"status":{"busyStatus":"BUSY"}}"#, r#"{"status":{"busyStatus":"BUSY"},"environmentContext":null}"#]
        {
            assert_eq!((session(refused), read(refused)), (Some(false), of(Busy::Busy, true)), "{refused}");
        }
        for junk in ["{}", r#"{"status":{}}"#, r#"{"status":{"busyStatus":"busy"}}"#, "[]", r#"{"status":"IDLE"}"#] {
            assert_eq!(read(junk), None, "{junk}");
        }
    }
}
