//! Client for bridges: load statistics, and the drain and shutdown commands.
//!
//! Drain mode is a reversible signal to Jicofo. Shutdown is irreversible: the bridge accepts no new conferences and
//! exits when its last conference ends.

use controller_plan::report::Report;
use futures_util::future::BoxFuture;
use reqwest::{Method, StatusCode};
use serde::Deserialize;

use super::http::{HttpPodClient, require_success};

/// Client for a bridge's HTTP API. Tests use a fake implementation.
pub trait BridgeClient {
    /// Fetches the statistics of the bridge at `ip`. The caller sets the report's timestamp.
    fn bridge<'a>(&'a self, ip: &'a str) -> BoxFuture<'a, Result<Report, String>>;

    /// Enables or disables drain mode, in which Jicofo avoids the bridge for new participants.
    fn drain<'a>(&'a self, ip: &'a str, drain: bool) -> BoxFuture<'a, Result<(), String>>;

    /// Requests a graceful shutdown: the bridge exits when its last conference ends.
    fn shutdown<'a>(&'a self, ip: &'a str) -> BoxFuture<'a, Result<(), String>>;
}

/// Body of a graceful shutdown request, for both JVB and Jigasi.
pub(super) const GRACEFUL_SHUTDOWN_BODY: &str = r#"{"graceful-shutdown":"true"}"#;

impl BridgeClient for HttpPodClient {
    fn bridge<'a>(&'a self, ip: &'a str) -> BoxFuture<'a, Result<Report, String>> {
        Box::pin(async move {
            let at = (ip, self.ports.bridge);
            let (status, body) = self.send(Method::GET, at, "/colibri/stats", &[], None).await?;
            if status != StatusCode::NOT_FOUND {
                require_success(status)?;
                let stats: Stats = serde_json::from_slice(&body).map_err(|_| INVALID_RESPONSE.to_owned())?;
                return stats.report();
            }

            // The statistics endpoint is disabled. Fall back to the metrics, which are always available.
            let (status, body) = self.send(Method::GET, at, "/metrics", &[], None).await?;
            require_success(status)?;
            parse_metrics(&String::from_utf8_lossy(&body))
        })
    }

    fn drain<'a>(&'a self, ip: &'a str, drain: bool) -> BoxFuture<'a, Result<(), String>> {
        let path = if drain { "/colibri/drain/enable" } else { "/colibri/drain/disable" };
        Box::pin(self.post(ip, self.ports.bridge, path, None))
    }

    fn shutdown<'a>(&'a self, ip: &'a str) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(self.post(ip, self.ports.bridge, "/colibri/shutdown", Some(GRACEFUL_SHUTDOWN_BODY)))
    }
}

const INVALID_RESPONSE: &str = "invalid response";

/// The relevant fields of `GET /colibri/stats`. A missing field means that the value is unknown.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Stats {
    stress_level: Option<f64>,
    conferences: Option<u64>,
    local_endpoints: Option<u64>,
    participants: Option<u64>,
    endpoints: Option<u64>,
    octo_endpoints: Option<u64>,
    drain: Option<bool>,
    graceful_shutdown: Option<bool>,
    shutting_down: Option<bool>,
    healthy: Option<bool>,
    version: Option<String>,
}

impl Stats {
    fn report(self) -> Result<Report, String> {
        // If the number of relayed endpoints is missing, count all endpoints as local. Overestimating is safer.
        let all = self.participants.or(self.endpoints);
        let local = self.local_endpoints.or_else(|| Some(all?.saturating_sub(self.octo_endpoints.unwrap_or(0))));

        sanitize(Report {
            at: None,
            stress: self.stress_level,
            endpoints: local,
            conferences: self.conferences,
            drain: self.drain,
            graceful_shutdown: self.graceful_shutdown,
            shutting_down: self.shutting_down,
            busy: None,
            session: None,
            allocated_cpu: None,
            healthy: self.healthy,
            version: self.version,
        })
    }
}

/// Discards the stress level if it is invalid, and truncates the version string. Fails if the report contains no
/// values.
pub(super) fn sanitize(mut report: Report) -> Result<Report, String> {
    report.stress = report.stress.filter(|stress| stress.is_finite() && *stress >= 0.0);
    report.version = report.version.map(|version| version.chars().take(64).collect());
    if report == Report::default() { Err("response contains no statistics".to_owned()) } else { Ok(report) }
}

/// Parses a report from Prometheus metrics in text format.
fn parse_metrics(page: &str) -> Result<Report, String> {
    let value = |name: &str| {
        page.lines().find_map(|line| {
            let rest = line.strip_prefix(name)?;
            let rest = match rest.strip_prefix('{') {
                Some(labelled) => labelled.split_once('}')?.1,
                None => rest,
            };

            // Require a space before the value, because the requested name may be a prefix of another metric's name.
            rest.starts_with(' ').then(|| rest.split_whitespace().next()?.parse::<f64>().ok()).flatten()
        })
    };

    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the value is range-checked")]
    let number = |name: &str| value(name).filter(|v| (0.0..1e9).contains(v)).map(|v| v.ceil() as u64);
    let flag = |name: &str| value(name).map(|v| v != 0.0);

    sanitize(Report {
        at: None,
        stress: value("jitsi_jvb_stress"),
        endpoints: number("jitsi_jvb_local_endpoints"),
        conferences: number("jitsi_jvb_conferences"),
        drain: flag("jitsi_jvb_drain_mode"),
        graceful_shutdown: flag("jitsi_jvb_graceful_shutdown"),
        shutting_down: flag("jitsi_jvb_shutting_down"),
        busy: None,
        session: None,
        allocated_cpu: None,
        healthy: flag("jitsi_jvb_healthy"),
        version: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stats(text: &str) -> Result<Report, String> {
        serde_json::from_str::<Stats>(text).map_err(|error| error.to_string())?.report()
    }

    #[test]
    fn missing_values_are_unknown_not_zero() {
        let report = stats(r#"{"stress_level": 0.25}"#).unwrap();
        assert_eq!(report, Report { stress: Some(0.25), ..Report::default() });
        assert!(stats("{}").is_err());
        assert!(stats(r#"{"participants": "many"}"#).is_err());
        assert!(stats(r#"{"participants": -1}"#).is_err());
        assert_eq!(stats(r#"{"stress_level": -1, "conferences": 0}"#).unwrap().stress, None);
    }

    #[test]
    fn relayed_endpoints_are_not_counted() {
        let endpoints = |text| stats(text).unwrap().endpoints;
        assert_eq!(endpoints(r#"{"participants": 7, "octo_endpoints": 5}"#), Some(2));
        assert_eq!(endpoints(r#"{"participants": 7, "local_endpoints": 3}"#), Some(3));
        assert_eq!(endpoints(r#"{"participants": 7}"#), Some(7));
        assert_eq!(endpoints(r#"{"octo_endpoints": 5, "conferences": 1}"#), None);
    }

    #[test]
    fn report_is_parsed_from_metrics() {
        let page = "# HELP jitsi_jvb_stress Stress.\n# TYPE jitsi_jvb_stress gauge\njitsi_jvb_stress 0.5\n\
            jitsi_jvb_stress_other 9\njitsi_jvb_local_endpoints{region=\"eu\"} 12.0 1700000000\n\
            jitsi_jvb_drain_mode 1.0\njitsi_jvb_graceful_shutdown 0\njitsi_jvb_conferences NaN\n";
        let report = parse_metrics(page).unwrap();
        assert_eq!(
            report,
            Report {
                stress: Some(0.5),
                endpoints: Some(12),
                drain: Some(true),
                graceful_shutdown: Some(false),
                ..Report::default()
            }
        );
        assert!(parse_metrics("go_threads 3\n").is_err());
        assert!(parse_metrics("jitsi_jvb_stressed 3\n").is_err());
    }
}
