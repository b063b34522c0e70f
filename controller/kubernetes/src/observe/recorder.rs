//! Reads the state of a recorder from its pod.

use controller_api::{
    BUCKET_ERROR, PROTECTED_UNTIL, RECORDING_OUTCOME, RECORDING_WAITS, SITE_ERROR, STATE_LABEL, TEMPLATE_REVISION,
};
use controller_plan::{
    bridges::PodPhase,
    elapsed,
    recorders::{REPORT_TIMEOUT, Recorder, SHORT_GRACE_SECS},
    report::{Busy, Report},
};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::PodView;

/// Builds a [`Recorder`] from its pod alone. `revision` is the desired template revision; `None` accepts any revision.
#[must_use]
pub fn recorder(pod: &Pod, revision: Option<&str>) -> Recorder {
    let view = PodView(pod);
    let report = view.report();
    Recorder {
        name: pod.name_any(),
        uid: pod.uid().unwrap_or_default(),
        created: view.created_at().unwrap_or_default(),
        pod: recorder_phase(view),
        unready_since: unready_since(view),
        unreachable: is_unreachable(view),
        deleting: view.is_deleting(),
        has_long_grace: pod
            .metadata
            .deletion_grace_period_seconds
            .is_some_and(|left| left > i64::from(SHORT_GRACE_SECS)),
        current: revision.is_none_or(|revision| view.annotation(TEMPLATE_REVISION) == Some(revision)),
        label: label(pod),
        // An unchanged report is not written again, so the stored timestamp shows when the recorder first reported that
        // it had no recording session.
        no_session_since: report.as_ref().filter(|report| report.session == Some(false)).and_then(|report| report.at),
        expired_since: report.as_ref().filter(|report| report.busy == Some(Busy::Expired)).and_then(|report| report.at),
        reports_outcome: view.annotation(RECORDING_OUTCOME).is_some(),
        outcome: view.annotation(RECORDING_OUTCOME).and_then(|text| serde_json::from_str(text).ok()),
        report,
        waits: view.parsed_annotation(RECORDING_WAITS),
        protected_until: view.parsed_annotation(PROTECTED_UNTIL),
        ..Recorder::default()
    }
}

/// Returns whether the pod is a recorder that may have a recording which is not stored yet: it is busy or expired, and
/// has not reported the recording's outcome.
pub(crate) fn holds_recording(pod: &Pod) -> bool {
    label(pod).is_some_and(|label| label != Busy::Idle)
        && PodView(pod).non_empty_annotation(RECORDING_OUTCOME).is_none()
}

/// Returns whether the pod has a finished recording that it could not store.
pub(crate) fn is_waiting(pod: &Pod) -> bool {
    holds_recording(pod) && PodView(pod).annotation(RECORDING_WAITS).is_some() && !PodView(pod).has_terminated()
}

/// Returns whether the pod has a recording on an unreachable node.
pub(crate) fn is_stranded(pod: &Pod) -> bool {
    holds_recording(pod) && is_unreachable(PodView(pod))
}

/// Returns whether the pod has a recording that waits for an upload, for its node or for its container.
pub(crate) fn is_at_risk(pod: &Pod, now: Timestamp) -> bool {
    let view = PodView(pod);
    let is_down = unready_since(view).is_some_and(|since| elapsed(since, now) > REPORT_TIMEOUT);

    is_waiting(pod) || is_stranded(pod) || (holds_recording(pod) && is_down && !view.has_terminated())
}

/// Returns whether the pod's node is unreachable, without the permission to read nodes. Kubernetes then marks the pod
/// as not ready, but not its containers. The kubelet does the same for an unmet readiness gate, but gives that reason.
fn is_unreachable(pod: PodView<'_>) -> bool {
    let Some(ready) = pod.condition("Ready") else { return false };
    let awaits_gate = ready.reason.as_deref() == Some("ReadinessGatesNotReady");

    ready.status == "False" && !awaits_gate && pod.has_condition("ContainersReady")
}

/// Returns advice for the operator if the pod is an idle recorder that cannot upload. Others no longer check that.
pub(crate) fn bucket_advice(pod: &Pod) -> Option<String> {
    if label(pod) != Some(Busy::Idle) || PodView(pod).is_deleting() {
        return None;
    }

    let code = PodView(pod).parsed_annotation::<u16>(BUCKET_ERROR)?;
    let source = if code < 200 { "curl error" } else { "HTTP status" };
    let subject = match code {
        401 | 403 => "the keys and their permissions",
        404 => "bucket.name",
        300..=400 => "bucket.region and bucket.host",
        _ => "bucket.host and the storage service",
    };
    Some(format!("Recorders cannot upload to their bucket ({source} {code}). Check {subject}."))
}

/// Returns advice for the operator if the recorder has reported that it cannot open the public URL.
pub(crate) fn site_advice(pod: &Pod) -> Option<String> {
    let section = if PodView(pod).component() == Some("jibri") { "spec.jibri" } else { "spec.sipJibri" };
    let add_alias = format!("map it to the address of your ingress in {section}.podTemplate.spec.hostAliases");

    Some(match PodView(pod).parsed_annotation::<u8>(SITE_ERROR)? {
        6 => format!("recorders cannot resolve the public name; {add_alias}"),
        60 => "recorders do not trust the public name's certificate; get one from a public authority, or set \
               IGNORE_CERTIFICATE_ERRORS to 'true' in spec.variables"
            .to_owned(),
        code => format!("recorders cannot connect to the public name (curl error {code}); {add_alias}"),
    })
}

/// Returns the busy status from the pod's state label.
#[must_use]
pub fn label(pod: &Pod) -> Option<Busy> {
    match PodView(pod).label(STATE_LABEL)? {
        "idle" => Some(Busy::Idle),
        "busy" => Some(Busy::Busy),
        "expired" => Some(Busy::Expired),
        _ => None,
    }
}

/// Returns the recorder's last report, from the pod's annotation.
#[must_use]
pub fn report(pod: &Pod) -> Option<Report> {
    PodView(pod).report()
}

/// Returns the phase of a recorder. Unlike a bridge, a recorder counts as starting as soon as it is scheduled, and its
/// readiness comes from [`unready_since`].
fn recorder_phase(pod: PodView<'_>) -> PodPhase {
    let scheduling_changed_at = pod.condition_changed_at("PodScheduled").unwrap_or_default();
    match (pod.phase(), unready_since(pod)) {
        ("Succeeded", _) => PodPhase::Succeeded,
        ("Failed", _) => PodPhase::Failed,
        (_, None) => PodPhase::Ready,
        ("Running", Some(since)) => PodPhase::Starting(since),
        _ if pod.has_condition("PodScheduled") => PodPhase::Starting(scheduling_changed_at),
        _ if pod.is_unschedulable() => PodPhase::Unschedulable(scheduling_changed_at),
        _ => PodPhase::Pending,
    }
}

/// Returns the time at which the pod's containers became unready. This uses the `ContainersReady` condition, which
/// holds the kubelet's last report. The `Ready` condition is unsuitable, because it also becomes false when the node is
/// unreachable, regardless of the recorder's state.
fn unready_since(pod: PodView<'_>) -> Option<Timestamp> {
    match pod.condition("ContainersReady") {
        Some(ready) if ready.status == "True" => None,
        Some(_) => Some(pod.condition_changed_at("ContainersReady").unwrap_or_default()),
        None => Some(pod.created_at().unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests {
    use controller_api::REPORT;
    use serde_json::json;

    use super::*;

    #[allow(clippy::needless_pass_by_value, reason = "test helper that takes a json! value")]
    fn pod(status: serde_json::Value) -> Pod {
        serde_json::from_value(json!({
            "metadata": {"name": "x-0-jibri-0", "uid": "u", "creationTimestamp": "2026-11-21T10:00:00Z",
                "labels": {"apps.jit.si/state": "busy"},
                "annotations": {"apps.jit.si/template-revision": "abc", "apps.jit.si/protected-until": "2026-11-21T11:00:00Z",
                    "apps.jit.si/report": "{\"at\":\"2026-11-21T10:30:00Z\",\"busy\":\"BUSY\",\"healthy\":true}"}},
            "status": status,
        }))
        .unwrap()
    }

    #[test]
    fn unmet_readiness_gate_does_not_strand_a_recording() {
        let unready = |reason: Option<&str>| {
            let ready = json!({"type": "Ready", "status": "False", "reason": reason});
            pod(json!({"conditions": [ready, {"type": "ContainersReady", "status": "True"}]}))
        };

        assert!(is_stranded(&unready(None)));
        assert!(!is_stranded(&unready(Some("ReadinessGatesNotReady"))));
    }

    #[test]
    fn recorder_is_read_from_pod() {
        let ready = |status: &str| {
            json!([{"type": "Ready", "status": "False", "lastTransitionTime": "2026-11-21T10:20:00Z"},
                {"type": "ContainersReady", "status": status, "lastTransitionTime": "2026-11-21T10:10:00Z"}])
        };
        let one = recorder(&pod(json!({"phase": "Running", "conditions": ready("True")})), Some("abc"));
        assert_eq!((one.pod, one.unready_since, one.current), (PodPhase::Ready, None, true));
        assert!(one.unreachable);
        assert_eq!((one.label, one.report.and_then(|report| report.busy)), (Some(Busy::Busy), Some(Busy::Busy)));
        assert_eq!(one.protected_until, Some("2026-11-21T11:00:00Z".parse().unwrap()));
        let one = recorder(&pod(json!({"phase": "Running", "conditions": ready("False")})), Some("other"));
        assert_eq!((one.pod, one.current), (PodPhase::Starting("2026-11-21T10:10:00Z".parse().unwrap()), false));
        assert_eq!(one.unready_since, Some("2026-11-21T10:10:00Z".parse().unwrap()));
        assert!(!one.unreachable);
        assert_eq!(one.no_session_since, None, "the report has no session field");
        let mut stuck = pod(json!({}));
        let report = r#"{"at":"2026-11-21T10:30:00Z","busy":"BUSY","session":false}"#;
        stuck.annotations_mut().insert(REPORT.to_owned(), report.to_owned());
        assert_eq!(recorder(&stuck, None).no_session_since, Some("2026-11-21T10:30:00Z".parse().unwrap()));
        let unschedulable = json!({"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False",
            "reason": "Unschedulable", "lastTransitionTime": "2026-11-21T10:01:00Z"}]});
        assert_eq!(
            recorder(&pod(unschedulable), None).pod,
            PodPhase::Unschedulable("2026-11-21T10:01:00Z".parse().unwrap())
        );
        assert_eq!(recorder(&pod(json!({"phase": "Failed"})), None).pod, PodPhase::Failed);
    }
}
