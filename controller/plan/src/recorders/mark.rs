//! Labels and annotations on a recorder's pod, written by whichever replica receives a report.

use std::time::Duration;

use controller_api::{PROTECTED_LABEL, RECORDING_WAITS, REPORT, STATE_LABEL};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::{Busy, Report};
use crate::elapsed;

/// Minimum interval between writes of an unchanged report.
pub const REFRESH_INTERVAL: Duration = Duration::from_secs(45);

/// Returns whether `report` should replace the stored report, because the two differ or because the stored report will
/// soon be too old to use.
#[must_use]
pub fn is_due(before: Option<&Report>, report: &Report, now: Timestamp) -> bool {
    before.is_none_or(|before| {
        let needs_refresh = || before.at.is_none_or(|at| elapsed(at, now) >= REFRESH_INTERVAL);
        differs(before, report) || needs_refresh()
    })
}

/// Returns whether two reports differ in anything but their time.
#[must_use]
pub fn differs(before: &Report, report: &Report) -> bool {
    Report { at: None, ..before.clone() } != Report { at: None, ..report.clone() }
}

/// Returns an idempotent merge patch for the pod with this UID. It sets the state and protection labels, the eviction
/// annotations and the report.
///
/// `version` is the resource version on which the decision was based. Marking a recorder as idle requires that version,
/// because another replica may since have learned of a new recording. Marking it as busy is unconditional.
#[must_use]
pub fn patch(uid: &str, version: Option<&str>, busy: Option<Busy>, report: Option<&Report>) -> Value {
    let mut metadata = json!({"uid": uid});
    let is_recording = busy.or(report.and_then(|report| report.busy)) == Some(Busy::Busy);
    if let Some(version) = version
        && !is_recording
    {
        metadata["resourceVersion"] = json!(version);
    }

    if let Some(busy) = busy {
        metadata["labels"] = json!({
            STATE_LABEL: match busy { Busy::Idle => "idle", Busy::Busy => "busy", Busy::Expired => "expired" },
            PROTECTED_LABEL: if busy == Busy::Idle { "false" } else { "true" },
        });
        metadata["annotations"] = eviction(busy).into_iter().collect();
    }

    if let Some(report) = report {
        // A report has only a few short fields. If serialisation fails, the empty value is read as no report.
        metadata["annotations"][REPORT] = json!(serde_json::to_string(report).unwrap_or_default());
    }

    json!({"metadata": metadata})
}

/// Returns the annotations that allow or forbid eviction by cluster autoscalers.
pub fn eviction(busy: Busy) -> [(String, String); 2] {
    let values = if busy == Busy::Idle { ("true", "false") } else { ("false", "true") };
    [
        ("cluster-autoscaler.kubernetes.io/safe-to-evict".to_owned(), values.0.to_owned()),
        ("karpenter.sh/do-not-disrupt".to_owned(), values.1.to_owned()),
    ]
}

/// Extends a [`patch`] with the time at which a recording in the pod began waiting to be uploaded or collected.
pub fn set_waiting_since(patch: &mut Value, since: Timestamp) {
    patch["metadata"]["annotations"][RECORDING_WAITS] = json!(format!("{since:.0}"));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report_at(busy: Busy, at: i64) -> Report {
        Report { at: Timestamp::from_second(at).ok(), busy: Some(busy), healthy: Some(true), ..Report::default() }
    }

    #[test]
    fn changed_report_is_written_immediately_and_unchanged_one_periodically() {
        let now = |second| Timestamp::from_second(second).unwrap();
        assert!(is_due(None, &report_at(Busy::Idle, 0), now(0)));
        let before = report_at(Busy::Idle, 100);
        assert!(!is_due(Some(&before), &report_at(Busy::Idle, 144), now(144)));
        assert!(is_due(Some(&before), &report_at(Busy::Idle, 145), now(145)));
        assert!(is_due(Some(&before), &report_at(Busy::Busy, 101), now(101)));
        let unhealthy = Report { healthy: Some(false), ..report_at(Busy::Idle, 101) };
        assert!(is_due(Some(&before), &unhealthy, now(101)));
    }

    #[test]
    fn busy_recorder_is_labelled_and_protected() {
        let patch = patch("u", Some("7"), Some(Busy::Busy), Some(&report_at(Busy::Busy, 0)));
        let meta = &patch["metadata"];
        assert_eq!((&meta["uid"], &meta["resourceVersion"]), (&json!("u"), &Value::Null));
        assert_eq!(meta["labels"], json!({"apps.jit.si/state": "busy", "apps.jit.si/protected": "true"}));
        assert_eq!(meta["annotations"]["cluster-autoscaler.kubernetes.io/safe-to-evict"], "false");
        let parsed: Report = serde_json::from_str(meta["annotations"][REPORT].as_str().unwrap()).unwrap();
        assert_eq!(parsed, report_at(Busy::Busy, 0));
        let free = super::patch("u", None, Some(Busy::Idle), None);
        assert_eq!(free["metadata"]["annotations"]["karpenter.sh/do-not-disrupt"], "false");
        assert_eq!(super::patch("u", None, None, None), json!({"metadata": {"uid": "u"}}));
    }

    /// After reporting idle, the recorder may have started a recording that another replica has already marked.
    #[test]
    fn marking_idle_requires_the_observed_resource_version() {
        let version = |busy, report: Option<Report>| {
            patch("u", Some("7"), busy, report.as_ref())["metadata"]["resourceVersion"].clone()
        };
        assert_eq!(version(Some(Busy::Idle), None), "7");
        assert_eq!(version(Some(Busy::Idle), Some(report_at(Busy::Idle, 0))), "7");
        assert_eq!(version(None, Some(report_at(Busy::Idle, 0))), "7");
        assert_eq!(version(None, Some(report_at(Busy::Busy, 0))), Value::Null);
        assert_eq!(version(Some(Busy::Busy), None), Value::Null);
    }
}
