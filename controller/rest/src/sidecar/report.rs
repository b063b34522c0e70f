//! Parses sidecar reports and decides which ones need to be stored. No I/O.

use controller_plan::{
    machines::Membership,
    report::{Busy, Report},
};
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::{SidecarState, sanitize, sanitize_text};
use crate::refusal::Problem;

/// Interval at which an unchanged report is stored again, so that readers can see that the instance is alive.
pub const REFRESH_INTERVAL: SignedDuration = SignedDuration::from_secs(45);
/// Smallest change in stress that causes a report to be stored.
const MIN_STRESS_CHANGE: f64 = 0.05;
/// Maximum length of an instance ID, in characters. It is higher than the limit for other strings, because the script
/// that launches a machine may return an ID of this length.
const MAX_ID_LEN: usize = 255;
/// Upper bound for reported participant and conference counts.
const MAX_COUNT: u64 = 1_000_000;

/// Identity that a sidecar reports (jitsi-autoscaler's `InstanceDetails`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Details {
    /// Value of `instanceId`.
    pub instance_id: Option<String>,
    /// Value of `podName`, if the metadata includes it.
    pub pod_name: Option<String>,
    /// Value of `name`.
    pub name: Option<String>,
    /// Value of `version`.
    pub version: Option<String>,
    /// Value of `publicIp`.
    pub public_ip: Option<String>,
    /// Value of `privateIp`.
    pub private_ip: Option<String>,
    /// Value of `hostname`.
    pub hostname: Option<String>,
    /// Value of `group`.
    pub group: Option<String>,
}

impl Details {
    /// Parses an `InstanceDetails` object.
    ///
    /// # Errors
    /// Fails if `instanceId` is missing.
    pub fn of(body: &Value) -> Result<Self, Problem> {
        Self::at(body, "instanceId")
    }

    fn at(body: &Value, path: &str) -> Result<Self, Problem> {
        let field = |name: &str| sanitize_text(body.get(name).and_then(Value::as_str));
        let id = sanitize(body.get("instanceId").and_then(Value::as_str), MAX_ID_LEN).ok_or_else(|| missing(path))?;

        Ok(Self {
            instance_id: Some(id),
            pod_name: field("podName"),
            name: field("name"),
            version: field("version"),
            public_ip: field("publicIp"),
            private_ip: field("privateIp"),
            hostname: field("hostname"),
            group: field("group"),
        })
    }
}

/// A sidecar's report (jitsi-autoscaler's `StatsReport`).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StatsReport {
    /// Identity of the reporting instance.
    pub details: Details,
    /// Statistics of the instance, or `None` if the sidecar could not read them.
    pub stats: Option<Report>,
    pub membership: Option<Membership>,
    shutdown_status: bool,
    shutdown_error: bool,
    reconfigure_error: bool,
    reconfigure_complete: Option<String>,
    stats_error: bool,
}

impl StatsReport {
    /// Parses a `StatsReport` object.
    ///
    /// # Errors
    /// Fails if `instance.instanceId` is missing.
    pub fn of(body: &Value) -> Result<Self, Problem> {
        let instance = body.get("instance").unwrap_or(&Value::Null);
        let switch = |name: &str| body.get(name).and_then(Value::as_bool).unwrap_or(false);
        let stats_error = switch("statsError") || body["stats"].as_object().is_some_and(serde_json::Map::is_empty);

        Ok(Self {
            details: Details::at(instance, "instance.instanceId")?,
            stats: body.get("stats").filter(|_| !stats_error).and_then(stats),
            membership: if stats_error { None } else { membership(&body["stats"]) },
            shutdown_status: switch("shutdownStatus"),
            shutdown_error: switch("shutdownError"),
            reconfigure_error: switch("reconfigureError"),
            reconfigure_complete: sanitize_text(body.get("reconfigureComplete").and_then(Value::as_str)),
            stats_error,
        })
    }

    /// Returns whether the sidecar has completed the reconfiguration that was requested at `requested_at`.
    #[must_use]
    pub fn reconfigured_since(&self, requested_at: &str) -> bool {
        let time = |text: &str| text.parse::<Timestamp>().ok();
        match (self.reconfigure_complete.as_deref().and_then(time), time(requested_at)) {
            (Some(done), Some(requested_at)) => done >= requested_at,
            // If either value is not a timestamp, the reported value must equal the requested value exactly.
            _ => self.reconfigure_complete.as_deref() == Some(requested_at),
        }
    }

    /// Returns whether the last reconfiguration failed.
    pub fn reconfigure_failed(&self) -> bool {
        self.reconfigure_error
    }

    /// Returns the report to store, or `None` if there are no statistics or no significant change.
    #[must_use]
    pub fn report(&self, before: Option<&Report>, now: Timestamp) -> Option<Report> {
        let mut report = self.stats.clone()?.after(before);
        report.at = Some(now);
        report.version = report.version.or_else(|| self.details.version.clone());
        should_store(before, &report, now).then_some(report)
    }

    /// Returns the sidecar's state, with missing fields taken from `before`.
    #[must_use]
    pub fn sidecar_state(&self, before: &SidecarState) -> SidecarState {
        let details = &self.details;
        SidecarState {
            instance_id: details.instance_id.clone(),
            name: details.name.clone().or_else(|| before.name.clone()),
            version: details.version.clone().or_else(|| before.version.clone()),
            public_ip: details.public_ip.clone().or_else(|| before.public_ip.clone()),
            shutdown_status: self.shutdown_status,
            shutdown_error: self.shutdown_error,
            reconfigure_error: self.reconfigure_error,
            stats_error: self.stats_error,
            reconfigured: self.reconfigure_complete.clone().or_else(|| before.reconfigured.clone()),
        }
    }
}

/// Reads from a bridge's statistics how many shards it has joined and how many it is configured for. The bridge joins
/// one MUC per shard.
fn membership(stats: &Value) -> Option<Membership> {
    let number = |name: &str| stats[name].as_f64().map(truncate);
    Some(Membership { joined: number("mucs_joined")?, configured: number("mucs_configured")? })
}

/// Parses the statistics of a bridge, recorder or Jigasi, whose formats differ. Returns `None` if no field is
/// recognised.
fn stats(stats: &Value) -> Option<Report> {
    let map = stats.as_object().filter(|map| !map.is_empty())?;
    let number = |name: &str| {
        let number = map.get(name)?;
        let number = number.as_u64().or_else(|| number.as_f64().filter(|n| *n >= 0.0).map(truncate))?;
        Some(number.min(MAX_COUNT))
    };
    let switch = |name: &str| map.get(name).and_then(Value::as_bool);

    let stress = map.get("stress_level").and_then(Value::as_f64).filter(|stress| stress.is_finite() && *stress >= 0.0);
    // Like jitsi-autoscaler, fall back to `connections` if the instance reports no participant count. The value is
    // raised to the number of conferences, so that an instance with conferences never appears idle.
    let connections = number("connections").map(|count| count.max(number("conferences").unwrap_or(0)));
    let endpoints = number("local_endpoints").or_else(|| {
        // Exclude the endpoints that are relayed from other bridges.
        let all = number("participants").or_else(|| number("endpoints")).or(connections)?;
        Some(all.saturating_sub(number("octo_endpoints").unwrap_or(0)))
    });

    let status = map.get("status");
    let busy = status.and_then(|status| status.get("busyStatus")).and_then(Value::as_str);
    let health = status.and_then(|status| status.get("health")).and_then(|health| health.get("healthStatus"));

    let report = Report {
        at: None,
        stress: stress.map(|stress| stress.min(1000.0)),
        endpoints,
        conferences: number("conferences"),
        allocated_cpu: number("allocatedCPU").filter(|_| number("participants").is_none()),
        drain: switch("drain"),
        graceful_shutdown: switch("graceful_shutdown"),
        shutting_down: switch("shutting_down"),
        busy: match busy {
            Some("IDLE") => Some(Busy::Idle),
            Some("BUSY") => Some(Busy::Busy),
            Some("EXPIRED") => Some(Busy::Expired),
            _ => None,
        },
        session: None,
        healthy: match health.and_then(Value::as_str) {
            Some("HEALTHY") => Some(true),
            Some("UNHEALTHY") => Some(false),
            _ => switch("healthy"),
        },
        version: sanitize_text(map.get("version").and_then(Value::as_str)),
    };
    (report != Report::default()).then_some(report)
}

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the cast saturates, and the caller bounds the result"
)]
fn truncate(number: f64) -> u64 {
    number as u64
}

/// Returns whether a report differs significantly from the stored one, or the stored one is due for a refresh.
fn should_store(before: Option<&Report>, after: &Report, now: Timestamp) -> bool {
    let Some(before) = before else { return true };
    let age = before.at.map_or(SignedDuration::MAX, |at| now.duration_since(at));
    // A clock that was set back must not suppress updates.
    if age >= REFRESH_INTERVAL || age.is_negative() {
        return true;
    }

    let stress_changed = match (before.stress, after.stress) {
        (Some(before), Some(after)) => (before - after).abs() >= MIN_STRESS_CHANGE,
        (before, after) => before.is_some() != after.is_some(),
    };
    let empty = |report: &Report| report.endpoints.map(|number| number == 0);
    let lifecycle_changed = (before.drain, before.graceful_shutdown, before.shutting_down)
        != (after.drain, after.graceful_shutdown, after.shutting_down);
    let status_changed = (before.busy, before.healthy, &before.version) != (after.busy, after.healthy, &after.version);

    stress_changed || empty(before) != empty(after) || lifecycle_changed || status_changed
}

/// Returns the validation error for a missing required field.
pub(super) fn missing(path: &str) -> Problem {
    Problem::body(path, format!("{path} must be a non-empty string"), None)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + seconds).unwrap()
    }

    #[allow(clippy::needless_pass_by_value, reason = "test helper that takes json! temporaries")]
    fn stats_report(stats: Value) -> StatsReport {
        StatsReport::of(&json!({"instance": {"instanceId": "meet-0-jvb-1", "instanceType": "JVB"}, "stats": stats}))
            .unwrap()
    }

    #[test]
    fn bridge_recorder_and_jigasi_stats_are_parsed() {
        let bridge = stats_report(json!({
            "stress_level": 0.25, "participants": 30, "octo_endpoints": 10, "conferences": 4, "drain": false,
            "graceful_shutdown": false, "shutting_down": false, "version": "2.3.1", "healthy": true,
        }));
        let report = bridge.report(None, at(0)).unwrap();
        assert_eq!((report.stress, report.endpoints, report.conferences), (Some(0.25), Some(20), Some(4)));
        assert_eq!((report.drain, report.healthy, report.busy), (Some(false), Some(true), None));
        let recorder = stats_report(
            json!({"jibriId": "a", "status": {"busyStatus": "BUSY", "health": {"healthStatus": "UNHEALTHY"}}}),
        );
        let report = recorder.report(None, at(0)).unwrap();
        assert_eq!((report.busy, report.healthy, report.stress), (Some(Busy::Busy), Some(false), None));
        let jigasi =
            stats_report(json!({"stress_level": 1.5, "participants": 3, "conferences": 2, "graceful_shutdown": true}));
        let report = jigasi.report(None, at(0)).unwrap();
        assert_eq!((report.stress, report.endpoints, report.graceful_shutdown), (Some(1.5), Some(3), Some(true)));
    }

    #[test]
    fn allocated_cpu_and_connections_count_only_if_participants_are_not_reported() {
        let cpu = |stats: Value| stats_report(stats).stats.unwrap().allocated_cpu;
        assert_eq!(cpu(json!({"allocatedCPU": 900, "connections": 7})), Some(900));
        assert_eq!(cpu(json!({"allocatedCPU": 900, "participants": 2})), None);

        let endpoints = |stats: Value| stats_report(stats).stats.unwrap().endpoints;
        assert_eq!(endpoints(json!({"stress_level": 0.1, "connections": 7})), Some(7));
        assert_eq!(endpoints(json!({"participants": 2, "connections": 7})), Some(2));
        assert_eq!(endpoints(json!({"conferences": 1, "connections": 0})), Some(1));
    }

    #[test]
    fn empty_or_invalid_stats_give_no_report() {
        for stats in
            [json!({}), json!(null), json!("x"), json!([1]), json!({"unknown": 1}), json!({"stress_level": -1})]
        {
            assert_eq!(stats_report(stats.clone()).report(None, at(0)), None, "{stats}");
        }
        let failed = StatsReport::of(&json!({
            "instance": {"instanceId": "a"}, "stats": {"stress_level": 0.5}, "statsError": true,
        }));
        assert_eq!(failed.unwrap().report(None, at(0)), None);
        assert_eq!(StatsReport::of(&json!({"instance": {}})).unwrap_err().path, "instance.instanceId");
        assert_eq!(Details::of(&json!({"instanceId": " "})).unwrap_err().path, "instanceId");
    }

    #[test]
    fn report_is_stored_on_significant_change_or_refresh() {
        let before =
            stats_report(json!({"stress_level": 0.50, "participants": 5, "drain": false})).report(None, at(0)).unwrap();
        let is_stored = |stats: Value, seconds: i64| stats_report(stats).report(Some(&before), at(seconds)).is_some();
        assert!(!is_stored(json!({"stress_level": 0.52, "participants": 9, "drain": false}), 44));
        assert!(is_stored(json!({"stress_level": 0.52, "participants": 9, "drain": false}), 45), "refresh is due");
        assert!(
            is_stored(json!({"stress_level": 0.52, "participants": 9, "drain": false}), -5),
            "the clock was set back"
        );
        assert!(is_stored(json!({"stress_level": 0.56, "participants": 5, "drain": false}), 10), "load");
        assert!(is_stored(json!({"stress_level": 0.50, "participants": 0, "drain": false}), 10), "empty");
        assert!(is_stored(json!({"stress_level": 0.50, "participants": 5, "drain": true}), 10), "drain");
        assert!(is_stored(json!({"participants": 5, "drain": false}), 10), "stress is missing");
    }

    #[test]
    fn oversized_report_is_truncated_to_fit_its_annotation() {
        let long = "v".repeat(100_000);
        let stats_report = StatsReport::of(&json!({
            "instance": {"instanceId": long, "name": long, "version": long, "publicIp": long},
            "stats": {"stress_level": 1e300, "participants": u64::MAX, "conferences": 1e300, "version": long},
            "reconfigureComplete": long,
        }))
        .unwrap();
        let report = serde_json::to_string(&stats_report.report(None, at(0)).unwrap()).unwrap();
        assert!(report.len() <= controller_plan::report::REPORT_LIMIT, "{report}");
        let state = serde_json::to_string(&stats_report.sidecar_state(&SidecarState::default())).unwrap();
        assert!(state.len() <= 1024, "{state}");
    }

    #[test]
    fn reconfiguration_must_not_predate_its_request() {
        let done = |date: &str| {
            StatsReport::of(&json!({"instance": {"instanceId": "a"}, "reconfigureComplete": date})).unwrap()
        };
        let requested_at = "2026-11-21T18:00:00.000Z";
        assert!(done(requested_at).reconfigured_since(requested_at));
        assert!(done("2026-11-21T18:00:01.000Z").reconfigured_since(requested_at));
        assert!(!done("2026-11-21T17:59:59.000Z").reconfigured_since(requested_at));
        assert!(!done("").reconfigured_since(requested_at));
        assert!(done("soon").reconfigured_since("soon"));
    }
}
