//! Compares responses field by field with hand-written documents in jitsi-autoscaler's format.

use controller_api::{GroupKind, PROTECTED_UNTIL, RECONFIGURE_REQUESTED, REPORT};
use controller_kubernetes::rest::instance::SIDECAR;
use controller_plan::scaling::{Change, ScaleCause};
use controller_rest::{
    audit::{Entry, Item},
    openapi,
};
use kube::api::{Patch, PatchParams};
use serde_json::json;

use super::kit::{RestFixture, assert_contains, assert_json_matches, parse_json};

#[tokio::test(start_paused = true)]
async fn groups_match_autoscaler_format() {
    let kit = RestFixture::open().await;
    assert_json_matches(
        &parse_json(include_str!("../../data/rest/group.json")),
        &kit.get("/groups/meet-0-jvb").await.ok(),
        "",
    );
    assert_contains(
        &kit.group("meet-0-jibri").await,
        &json!({"type": "jibri", "scalingOptions": {"scaleUpThreshold": 1}}),
    );

    kit.apply_shard_named("another-1").await;
    let all = kit.get("/groups").await.ok();
    let names: Vec<_> = all["instanceGroups"].as_array().unwrap().iter().map(|one| &one["name"]).collect();
    let expected =
        ["another-1-jibri", "another-1-jigasi", "another-1-jvb", "meet-0-jibri", "meet-0-jigasi", "meet-0-jvb"];
    assert_eq!(names, expected);

    // The desired count comes from the status that the controller last wrote.
    kit.set_group_status(json!([{"kind": "jvb", "desired": 5, "count": 4, "ready": 4}])).await;
    assert_eq!(kit.group("meet-0-jvb").await["scalingOptions"]["desiredCount"], 5);
    let qualified = format!("{}.meet-0-jvb", kit.cluster.namespace());
    assert_eq!(kit.group(&qualified).await["scalingOptions"]["desiredCount"], 5);
}

#[tokio::test(start_paused = true)]
async fn missing_resources_get_descriptive_errors() {
    let kit = RestFixture::open().await;
    for (path, message) in [
        ("/groups/meet-1-jvb", "Not Found: there is no JitsiShard 'meet-1'"),
        ("/groups/meet-0-sip-jibri", "Not Found: the JitsiShard 'meet-0' has no sip-jibri"),
        ("/groups/meet-0-JVB", "Not Found: 'meet-0-JVB' is not a group name"),
        ("/groups/elsewhere.meet-0-jvb", "Not Found: there is no JitsiShard 'meet-0'"),
        ("/groups/nothing/report", "Not Found: "),
        ("/groups/meet-1-jvb/group-audit", "Not Found: "),
        ("/groups/meet-1-jvb/instance-audit", "Not Found: "),
        ("/groups/meet-1-jvb/scheduled-scaling", "Not Found: "),
    ] {
        let response = kit.get(path).await;
        assert_eq!(response.status, 404, "{path}: {response:?}");
        assert!(response.text.starts_with(message), "{path}: {}", response.text);
    }
    for path in ["/groups/meet-0-jvb/reservations", "/groups/meet-0-jvb/reservations/1"] {
        let response = kit.get(path).await;
        assert_eq!(response.status, 501);
        assert!(response.json()["error"].as_str().unwrap().contains("selenium-grid"));
    }
    assert_eq!(kit.get("/nothing").await.status, 404);
    assert_eq!(kit.call("PATCH", "/groups/meet-0-jvb", &json!({})).await.status, 405);
}

#[tokio::test(start_paused = true)]
async fn group_report_has_every_field() {
    let kit = RestFixture::open().await;
    kit.set_group_status(json!([{"kind": "jvb", "desired": 3}])).await;
    for n in 0..5 {
        kit.create_pod(&format!("meet-0-jvb-{n}"), "jvb", &format!("10.0.0.1{n}")).await;
    }
    // A recorder must not appear in the bridges' report.
    kit.create_pod("meet-0-jibri-0", "jibri", "10.0.0.20").await;
    let now = kit.rest.now();
    let report = |mut stats: serde_json::Value| {
        stats["at"] = json!(now.to_string());
        stats.to_string()
    };
    // The clock keeps running while `annotate` waits for the watch cache, at over a minute per real second.
    let later = now + jiff::SignedDuration::from_hours(24);
    kit.annotate(
        "meet-0-jvb-0",
        json!({
            REPORT: report(json!({"stress": 0.5, "endpoints": 12, "version": "2.3.1-g1"})),
            SIDECAR: json!({"name": "jvb-zero", "publicIp": "203.0.113.10", "reconfigured": "2026-11-20T18:00:00.000Z",
                "version": "2.3.1", "reconfigureError": true}).to_string(),
            RECONFIGURE_REQUESTED: "2026-11-21T18:00:00.000Z",
            PROTECTED_UNTIL: later.to_string(),
        }),
    )
    .await;
    kit.annotate("meet-0-jvb-1", json!({REPORT: report(json!({"endpoints": 0}))})).await;
    kit.annotate(
        "meet-0-jvb-2",
        json!({
            REPORT: report(json!({"endpoints": 2, "gracefulShutdown": true})),
            SIDECAR: json!({"shutdownError": true}).to_string(),
            PROTECTED_UNTIL: now.to_string(),
        }),
    )
    .await;
    for (name, status) in [
        ("meet-0-jvb-3", json!({"phase": "Pending", "conditions": [{"type": "Ready", "status": "False"}]})),
        (
            "meet-0-jvb-4",
            json!({"phase": "Succeeded", "containerStatuses": [{
                "name": "jvb", "image": "x", "imageID": "", "ready": false, "restartCount": 0,
                "state": {"terminated": {"exitCode": 0, "finishedAt": "2026-11-21T17:00:00Z"}},
            }]}),
        ),
    ] {
        let patch = Patch::Merge(json!({"status": status}));
        kit.pods().patch_status(name, &PatchParams::default(), &patch).await.unwrap();
    }
    let response = kit.get("/groups/meet-0-jvb/report").await.ok();
    assert_json_matches(&parse_json(include_str!("../../data/rest/report.json")), &response, "");

    for (busy, counter) in [("IDLE", "availableCount"), ("BUSY", "busyCount"), ("EXPIRED", "expiredCount")] {
        kit.annotate("meet-0-jibri-0", json!({REPORT: report(json!({"busy": busy}))})).await;
        let expected = json!({counter: 1, "count": 1, "instances": [{"scaleStatus": busy}]});
        assert_contains(&kit.get("/groups/meet-0-jibri/report").await.ok()["groupReport"], &expected);
    }
}

#[tokio::test(start_paused = true)]
async fn audits_have_every_field() {
    let kit = RestFixture::open().await;
    let empty = json!({"audit": {
        "lastLauncherRun": "unknown", "lastAutoScalerRun": "unknown", "lastReconfigureRequest": "unknown",
        "lastScaleMetrics": [], "autoScalerActionItems": [], "launcherActionItems": []}});
    assert_eq!(kit.get("/groups/meet-0-jvb/group-audit").await.ok(), empty);
    kit.create_pod("meet-0-jvb-2", "jvb", "10.0.0.12").await;
    let now = kit.rest.now();
    let shard = kit.shards().get("meet-0").await.unwrap();
    let change = Change { by: ScaleCause::Up, from: 2, to: 3, periods: vec![Some(0.9), Some(0.85)] };
    for entry in [
        Entry::from_count_change(&change, 2, "stress 0.9"),
        Entry::Launched { instances: vec!["meet-0-jvb-2".to_owned()], count: 2, desired: 3 },
    ] {
        controller_kubernetes::audit::append(&kit.client(), None, &shard, GroupKind::Jvb, &[Item { at: now, entry }])
            .await
            .unwrap();
    }
    let report = json!({"at": now.to_string(), "stress": 0.5, "endpoints": 3});
    kit.annotate("meet-0-jvb-2", json!({REPORT: report.to_string()})).await;
    let reconfigured = kit.post("/groups/meet-0-jvb/actions/reconfigure-instances", &json!({})).await.ok();
    let instance =
        json!({"instanceId": "meet-0-jvb-2", "instanceType": "JVB", "group": "meet-0-jvb", "privateIp": "10.0.0.12"});
    assert_eq!(reconfigured["instances"][0], instance);
    let group = kit.get("/groups/meet-0-jvb/group-audit").await.ok();
    assert_json_matches(&parse_json(include_str!("../../data/rest/group-audit.json")), &group, "");
    let instances = kit.get("/groups/meet-0-jvb/instance-audit").await.ok();
    assert_json_matches(&parse_json(include_str!("../../data/rest/instance-audit.json")), &instances, "");
    assert_eq!(kit.get("/groups/meet-0-jibri/instance-audit").await.ok(), json!({"audit": []}));

    // The audit ConfigMap is garbage-collected with its shard. Its owner reference has no `controller` flag, so the
    // controller does not treat it as a managed object.
    let map = kit.cluster.api().get("v1/configmaps/meet-0-audit").await.ok();
    let owner = json!({"kind": "JitsiShard", "name": "meet-0", "controller": null});
    assert_contains(&map["metadata"]["ownerReferences"][0], &owner);
}

#[tokio::test(start_paused = true)]
async fn openapi_document_matches_served_routes() {
    let kit = RestFixture::open().await;
    for route in openapi::ROUTES {
        let path = route.path.replace("{name}", "meet-0-jvb").replace("{id}", "1");
        let response = kit.call(&route.method.to_uppercase(), &path, &json!({"instanceId": "x"})).await;
        assert!(response.status != 405 && !response.text.is_empty(), "{} {path}: {response:?}", route.method);
        assert!(
            response.status != 404 || response.text.starts_with("Not Found:"),
            "{} {path}: {response:?}",
            route.method
        );
        // Methods that the OpenAPI document does not list are rejected.
        for method in ["get", "put", "post", "delete"] {
            let described = openapi::ROUTES.iter().any(|other| other.path == route.path && other.method == method);
            let response = kit.call(&method.to_uppercase(), &path, &json!({"instanceId": "x"})).await;
            assert_eq!(response.status == 405, !described, "{method} {path}: {response:?}");
        }
    }
    let document = kit.get("/openapi.json").await.ok();
    assert_eq!(document["openapi"], "3.1.0");
    assert!(document["paths"]["/groups/{name}/desired"]["put"]["responses"]["409"].is_object());
}

#[tokio::test(start_paused = true)]
async fn deep_health_check_depends_on_api_server() {
    let kit = RestFixture::open().await;
    assert_eq!(kit.get("/health").await.text, "healthy!");
    assert_eq!(kit.get("/health?deep=true").await.text, "deeply healthy");
    tokio::time::sleep(std::time::Duration::from_secs(6)).await;
    kit.cluster.faults().add(testkit::Fault::status(500).by("rest"));
    assert_eq!(kit.get("/health").await.status, 200);
    assert_eq!(kit.get("/health?deep=true").await.status, 500);
    kit.rest.leave();
    assert_eq!(kit.get("/health").await.status, 503);
}
