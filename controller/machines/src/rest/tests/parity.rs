//! Compares the group reports of machines and pods with reports that were recorded from jitsi-autoscaler.
//!
//! Each case has the history of one instance (`given`), the values that differ from the `base` report, and the fields
//! that were `absent`. The fields of the group and of its instance are merged into one object.

use controller_api::{PROTECTED_UNTIL, RECONFIGURE_REQUESTED, REPORT, SHUTDOWN_REQUESTED};
use controller_kubernetes::rest::instance::{Instance, SIDECAR};
use controller_plan::machines::{List, Listed, Power};
use controller_rest::{
    report::group_report,
    sidecar::{SidecarState, report::StatsReport},
};

use super::*;

const LATER: &str = "2027-01-15T09:00:00Z";

#[tokio::test]
async fn group_reports_have_the_values_of_jitsi_autoscaler() {
    let recorded: Value =
        serde_json::from_str(include_str!("../../../../tests/data/rest/autoscaler-reports.json")).unwrap();
    let recorders = ["jibri", "sip-jibri", "availability"].map(|kind| ("recorders", kind));
    let others = ["JVB", "jigasi", "stress", "whisper"].map(|kind| ("others", kind));
    let mut differences = Vec::new();
    for (family, kind) in others.into_iter().chain(recorders) {
        for (state, case) in recorded[family].as_object().unwrap() {
            let mut expected = merge(&recorded["base"], &case["report"]);
            if family == "others" {
                // jitsi-autoscaler implements these counts only for recorders.
                expected["availableCount"] = u8::from(expected["scaleStatus"] == "SIDECAR_RUNNING").into();
                expected["busyCount"] = u8::from(expected["scaleStatus"] == "IN USE").into();
            }
            let given = &case["given"];
            let machine = Some(machine_report(kind, given).await);
            for (platform, report) in [("machine", machine), ("pod", pod_report(kind, given))] {
                let Some(report) = report else { continue };
                let (actual, mut expected) = (merge(&report, &report["instances"][0]), expected.clone());
                if platform == "pod" && given["confirmed"] == true {
                    // The shutdown of a pod is complete only when the pod has terminated.
                    expected = merge(&expected, &json!({"cloudStatus": "TERMINATED", "cloudCount": 0}));
                }
                // Roompin gives absent fields the values of the base report.
                let fields = merge(&actual, &expected);
                for field in fields.as_object().unwrap().keys() {
                    let (actual, expected) = (actual.get(field), expected.get(field));
                    if actual != expected && !["instances", "desiredCount", "reconfigureWarning"].contains(&&**field) {
                        differences
                            .push(format!("{kind} {platform}, {state}: {field} is {actual:?}, not {expected:?}"));
                    }
                }
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

fn merge(base: &Value, changes: &Value) -> Value {
    [base, changes].into_iter().filter_map(Value::as_object).flat_map(Clone::clone).collect()
}

fn identity() -> Value {
    json!({"instanceId": "a", "group": "a"})
}

fn sidecar_reports(given: &Value) -> Vec<Value> {
    let reports = given["reports"].as_array().into_iter().flatten();
    reports.map(|report| merge(report, &json!({"instance": merge(&identity(), &report["instance"])}))).collect()
}

fn cloud_status(given: &Value) -> Option<&str> {
    given.get("cloud").map_or(Some("RUNNING"), Value::as_str)
}

async fn machine_report(kind: &str, given: &Value) -> Value {
    let api = Fixture::new();
    api.ok("PUT /groups/a", &definition("a", kind)).await;
    let record = json!({
        "name": "a",
        "reported": given["untracked"] == true,
        "protectedUntil": given.get("protected").map(|_| LATER),
        "reconfigure": given.get("reconfigure").map(|_| NOW),
        "shutdown": given.get("retired").map(|_| json!({"reason": "scaleDown", "requested": NOW})),
    });
    api.set_machine("a", "a", &record).await;
    let power = cloud_status(given).map(|status| match status {
        "PROVISIONING" => Power::Starting,
        "STOPPED" => Power::Stopped,
        _ => Power::Running,
    });
    let listed = power.map(|power| ("a".to_owned(), Listed { name: "a".to_owned(), ours: true, power }));
    let list = List { requested: api.groups.now(), machines: listed.into_iter().collect() };
    api.groups.get("a").unwrap().lock().observed.record_list(Some(list));
    for report in sidecar_reports(given) {
        api.ok("POST /sidecar/status", &report).await;
    }
    for (step, request) in [("poll", "POST /sidecar/poll"), ("confirmed", "POST /sidecar/shutdown")] {
        if given[step] == true {
            api.ok(request, &identity()).await;
        }
    }
    api.get("/groups/a/report").await["groupReport"].take()
}

/// Returns `None` for the states that a pod cannot have: unlisted and powered off.
fn pod_report(kind: &str, given: &Value) -> Option<Value> {
    let phase = match cloud_status(given)? {
        "STOPPED" => return None,
        "PROVISIONING" => "Pending",
        _ if given["confirmed"] == true => "Succeeded",
        _ => "Running",
    };
    let (now, mut annotations) = (NOW.parse().unwrap(), json!({}));
    for (step, key, time) in [
        ("protected", PROTECTED_UNTIL, LATER),
        ("reconfigure", RECONFIGURE_REQUESTED, NOW),
        ("retired", SHUTDOWN_REQUESTED, NOW),
    ] {
        if given[step] == true {
            annotations[key] = time.into();
        }
    }
    let mut ready = given["untracked"] == true;
    for report in sidecar_reports(given) {
        let report = StatsReport::of(&report).unwrap();
        ready = report.stats.is_some();
        annotations[SIDECAR] = json!(report.sidecar_state(&SidecarState::default())).to_string().into();
        if let Some(stats) = report.report(None, now) {
            annotations[REPORT] = json!(stats).to_string().into();
        }
    }
    let pod = json!({"metadata": {"name": "a", "annotations": annotations}, "status": {
        "phase": phase,
        "podIP": given["reports"][0]["instance"]["privateIp"],
        "conditions": [{"type": "Ready", "status": if ready { "True" } else { "False" }}],
        "containerStatuses": given.get("confirmed").map(|_| json!([{"state": {"terminated": {"finishedAt": NOW}}}])),
    }});
    let defaults = GroupDefaults::default();
    let group = Definition::parse(&definition("a", kind), &defaults).unwrap().scaling_group(None, &defaults);
    Some(json!(group_report(&group, &[Instance(&serde_json::from_value(pod).unwrap()).state(now)])))
}
