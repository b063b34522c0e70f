//! Tests of the sidecar routes: normal use by the official autoscaler sidecar, and attempts to impersonate a sidecar.

use std::time::Duration;

use controller_api::{DRAIN_SINCE, RECONFIGURE_REQUESTED, REPORT, SHUTDOWN_REQUESTED, SHUTDOWN_SINCE};
use controller_kubernetes::rest::{Settings, instance::SIDECAR};
use controller_plan::report::{Busy, Report};
use controller_rest::auth::Guard;
use kube::api::DeleteParams;
use serde_json::{Value, json};

use super::kit::{NODE_PEER, RestFixture, assert_contains};

/// The bridge used in most tests.
const BRIDGE: &str = "meet-0-jvb-0";

/// A model of the official sidecar's loop: the reports it sends and how it acts on responses.
struct Sidecar<'a> {
    kit: &'a RestFixture,
    stats: Value,
    shutdown_status: bool,
    shutdown_error: bool,
    reconfigure_complete: Option<String>,
    /// The scripts that the sidecar has run.
    scripts_run: Vec<&'static str>,
}

impl Sidecar<'_> {
    /// Waits one minute and runs one iteration of the loop.
    async fn run_iteration(&mut self) {
        tokio::time::sleep(Duration::from_secs(60)).await;
        let instance = json!({"instanceId": BRIDGE, "instanceType": "JVB", "group": "meet-0-jvb", "cloud": "kubernetes",
            "region": "eu", "name": BRIDGE, "version": "1.0"});
        let mut report = json!({"instance": instance, "stats": self.stats, "timestamp": 1_800_000_000_000_u64,
            "shutdownStatus": self.shutdown_status, "shutdownError": self.shutdown_error,
            "reconfigureError": false, "statsError": false});
        if let Some(date) = &self.reconfigure_complete {
            report["reconfigureComplete"] = json!(date);
        }
        let response = self.kit.call_from("10.0.0.10:51000", "POST", "/sidecar/status", &report).await.ok();
        self.execute(&response);
        // Let the cache see the writes before the next iteration.
        if let Some(pod) = self.kit.pods().get_opt(BRIDGE).await.unwrap() {
            self.kit.wait_cached(&pod).await;
        }
    }

    fn execute(&mut self, command: &Value) {
        if command["shutdown"] == true && !self.shutdown_status {
            self.shutdown_status = true;
            self.scripts_run.extend(["graceful shutdown", "terminate"]);
        }
        if let Some(date) = command["reconfigure"].as_str().filter(|date| !date.is_empty())
            && self.reconfigure_complete.as_deref() != Some(date)
        {
            self.scripts_run.push("reconfigure");
            self.reconfigure_complete = Some(date.to_owned());
        }
    }
}

/// Returns the report of the bridge group, which has one bridge.
async fn group_report(kit: &RestFixture) -> Value {
    kit.get("/groups/meet-0-jvb/report").await.ok()["groupReport"].clone()
}

async fn report(kit: &RestFixture, name: &str) -> Option<Report> {
    kit.annotation(name, REPORT).await.and_then(|text| serde_json::from_str(&text).ok())
}

#[tokio::test(start_paused = true)]
async fn sidecar_reports_reconfigures_and_shuts_down() {
    let kit = RestFixture::with(Guard::Open, Settings::default(), true).await;
    kit.apply_shard().await;
    kit.create_pod(BRIDGE, "jvb", "10.0.0.10").await;
    let mut sidecar = Sidecar {
        kit: &kit,
        stats: json!({}),
        shutdown_status: false,
        shutdown_error: false,
        reconfigure_complete: None,
        scripts_run: Vec::new(),
    };

    // The sidecar starts before its bridge responds.
    sidecar.run_iteration().await;
    assert_eq!(report(&kit, BRIDGE).await, None, "empty stats are not stored as a report");
    assert_contains(&group_report(&kit).await, &json!({"instances": [{"scaleStatus": "ONLINE"}]}));

    // The bridge is in use.
    sidecar.stats =
        json!({"stress_level": 0.4, "participants": 8, "octo_endpoints": 3, "conferences": 2, "drain": false});
    sidecar.run_iteration().await;
    let first = report(&kit, BRIDGE).await.unwrap();
    assert_eq!((first.stress, first.endpoints), (Some(0.4), Some(5)));
    assert_contains(&group_report(&kit).await, &json!({"instances": [{"scaleStatus": "IN USE", "version": "1.0"}]}));

    // Identical stats still refresh the report's time, which shows that the instance is alive.
    for _ in 0..5 {
        sidecar.run_iteration().await;
    }
    let later = report(&kit, BRIDGE).await.unwrap();
    assert!(later.at.unwrap().duration_since(first.at.unwrap()).as_secs() >= 295, "{later:?}");
    assert_eq!(sidecar.scripts_run, [""; 0]);

    // After a reconfigure request, the sidecar reconfigures once and confirms it, and the request is cleared.
    kit.post("/groups/meet-0-jvb/actions/reconfigure-instances", &json!({})).await.ok();
    let requested_at = kit.annotation(BRIDGE, RECONFIGURE_REQUESTED).await.unwrap();
    let scheduled = json!({"reconfigureScheduledCount": 1, "instances": [{"reconfigureScheduled": requested_at}]});
    assert_contains(&group_report(&kit).await, &scheduled);
    sidecar.run_iteration().await;
    assert_eq!(sidecar.scripts_run, ["reconfigure"]);
    sidecar.run_iteration().await;
    assert_eq!(kit.annotation(BRIDGE, RECONFIGURE_REQUESTED).await, None);
    sidecar.run_iteration().await;
    assert_eq!(sidecar.scripts_run, ["reconfigure"]);
    let audit = kit.get("/groups/meet-0-jvb/instance-audit").await.ok()["audit"][0].clone();
    assert_ne!((&audit["requestToReconfigure"], &audit["reconfigureComplete"]), (&json!("unknown"), &json!("unknown")));
    assert_contains(&group_report(&kit).await, &json!({"instances": [{"lastReconfigured": requested_at}]}));

    // A drain is reversible, so the sidecar receives no command for it. The test then starts a shutdown.
    kit.annotate(BRIDGE, json!({DRAIN_SINCE: kit.rest.now().to_string()})).await;
    sidecar.run_iteration().await;
    assert_eq!(sidecar.scripts_run, ["reconfigure"]);
    kit.annotate(BRIDGE, json!({SHUTDOWN_SINCE: kit.rest.now().to_string()})).await;
    sidecar.run_iteration().await;
    assert_eq!(sidecar.scripts_run, ["reconfigure"], "the bridge still has participants");
    sidecar.stats = json!({"stress_level": 0.0, "participants": 0, "conferences": 0, "drain": true});
    sidecar.run_iteration().await;
    assert_eq!(sidecar.scripts_run, ["reconfigure", "graceful shutdown", "terminate"]);
    sidecar.run_iteration().await;
    assert_contains(
        &group_report(&kit).await,
        &json!({"shuttingDownCount": 1, "instances": [{"scaleStatus": "SHUTDOWN"}]}),
    );
    sidecar.shutdown_error = true;
    sidecar.run_iteration().await;
    assert_eq!(group_report(&kit).await["shutdownErrorCount"], 1);
    assert_eq!(sidecar.scripts_run.len(), 3, "no script runs twice");

    // After the pod is deleted, the sidecar is treated as an unknown instance and receives no commands.
    kit.pods().delete(BRIDGE, &DeleteParams::default().grace_period(0)).await.unwrap();
    testkit::eventually_in_real_time("the deletion is cached", Duration::from_secs(60), async || {
        kit.rest.pods.state().is_empty()
    })
    .await;
    sidecar.run_iteration().await;
    kit.assert_metric(r#"roompin_controller_sidecar_calls_total{result="unknown",route="status"} 1"#);
    assert!(kit.metrics.text().contains("autoscaler_stats_handled "));
}

#[tokio::test(start_paused = true)]
async fn reconfiguration_without_sidecar_or_script_is_reported() {
    let kit = RestFixture::open().await;
    kit.create_pod(BRIDGE, "jvb", "10.0.0.10").await;
    let warning = async || {
        let response = kit.post("/groups/meet-0-jvb/actions/reconfigure-instances", &json!({})).await.ok();
        assert_eq!(response["warnings"][0]["instanceId"], BRIDGE);
        response["warnings"][0]["message"].as_str().unwrap().to_owned()
    };
    assert!(warning().await.starts_with("no sidecar reports"));

    // A sidecar without a script confirms the request and sets the error flag.
    let requested_at = kit.annotation(BRIDGE, RECONFIGURE_REQUESTED).await.unwrap();
    let failed =
        json!({"instance": {"instanceId": BRIDGE}, "reconfigureComplete": requested_at, "reconfigureError": true});
    assert_eq!(kit.post("/sidecar/status", &failed).await.ok()["reconfigure"], "");
    kit.assert_metric(r#"roompin_controller_reconfigurations_total{result="failed"} 1"#);
    let audit = kit.get("/groups/meet-0-jvb/instance-audit").await.ok();
    assert_eq!(audit["audit"][0]["reconfigureComplete"], "unknown");
    let message = warning().await;
    assert!(message.contains("RECONFIGURE_SCRIPT is missing"), "{message}");
    assert_eq!(group_report(&kit).await["instances"][0]["reconfigureWarning"], message);
}

#[tokio::test(start_paused = true)]
async fn poll_stats_and_shutdown_routes_work() {
    let kit = RestFixture::open().await;
    kit.create_pod("meet-0-jibri-0", "jibri", "10.0.0.20").await;
    let details = json!({"instanceId": "meet-0-jibri-0", "instanceType": "jibri"});
    let no_command = json!({"shutdown": false, "reconfigure": ""});
    assert_eq!(kit.post("/sidecar/poll", &details).await.ok(), no_command);
    let hook = json!({"instance": details, "stats": {"jibriId": "a", "status": {
        "busyStatus": "BUSY", "health": {"healthStatus": "HEALTHY"}}}});
    assert_eq!(kit.post("/sidecar/stats", &hook).await.ok(), json!({"save": "OK"}));
    let received = report(&kit, "meet-0-jibri-0").await.unwrap();
    assert_eq!((received.busy, received.healthy), (Some(Busy::Busy), Some(true)));
    assert_eq!(kit.post("/sidecar/shutdown", &details).await.ok(), json!({"save": "OK"}));
    let requested_at = kit.annotation("meet-0-jibri-0", SHUTDOWN_REQUESTED).await.unwrap();
    assert_eq!(kit.post("/sidecar/poll", &details).await.ok(), no_command, "still recording");
    let expired_report = json!({"instance": details, "stats": {"status": {"busyStatus": "EXPIRED"}}});
    let shutdown_command = json!({"shutdown": true, "reconfigure": ""});
    assert_eq!(kit.post("/sidecar/status", &expired_report).await.ok(), shutdown_command);
    assert_eq!(report(&kit, "meet-0-jibri-0").await.unwrap().busy, Some(Busy::Expired));
    assert_eq!(kit.post("/sidecar/poll", &details).await.ok(), shutdown_command);
    tokio::time::sleep(Duration::from_secs(1)).await;
    kit.post("/sidecar/shutdown", &details).await.ok();
    assert_eq!(
        kit.annotation("meet-0-jibri-0", SHUTDOWN_REQUESTED).await.unwrap(),
        requested_at,
        "the first request time is kept"
    );

    // As in jitsi-autoscaler, an unknown instance gets no commands.
    let unknown = json!({"instanceId": "i-0123", "instanceType": "JVB"});
    assert_eq!(kit.post("/sidecar/poll", &unknown).await.ok(), no_command);
    assert_eq!(kit.post("/sidecar/status", &json!({"instance": unknown})).await.ok(), no_command);
    assert_eq!(kit.post("/sidecar/stats", &json!({"instance": unknown})).await.ok(), json!({"save": "OK"}));
    assert_eq!(kit.post("/sidecar/shutdown", &unknown).await.ok(), json!({"save": "OK"}));
    kit.assert_metric(r#"roompin_controller_sidecar_calls_total{result="unknown",route="shutdown"} 1"#);

    for path in ["poll", "status", "stats", "shutdown"] {
        let errors = kit.post(&format!("/sidecar/{path}"), &json!({"instance": 5})).await.errors();
        assert!(errors[0].contains("instanceId must be a non-empty string"), "{errors:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn sidecar_cannot_report_for_another_pod() {
    let kit = RestFixture::with(Guard::Open, Settings::default(), false).await;
    kit.apply_shard().await;
    kit.create_pod(BRIDGE, "jvb", "10.0.0.10").await;
    kit.create_pod("meet-0-jvb-1", "jvb", "10.0.0.11").await;
    let forged = json!({"instance": {"instanceId": BRIDGE}, "stats": {"stress_level": 0.0, "participants": 0}});
    for peer in ["10.0.0.11:40000", NODE_PEER] {
        for (path, body) in
            [("status", &forged), ("stats", &forged), ("shutdown", &forged["instance"]), ("poll", &forged["instance"])]
        {
            let response = kit.call_from(peer, "POST", &format!("/sidecar/{path}"), body).await;
            assert_eq!(response.status, 403, "{peer} {path}: {response:?}");
        }
    }
    assert_eq!(kit.annotation(BRIDGE, REPORT).await, None);
    assert_eq!(kit.annotation(BRIDGE, SHUTDOWN_REQUESTED).await, None);
    kit.assert_metric(r#"roompin_controller_sidecar_calls_total{result="refused",route="status"} 2"#);

    // A report with an unknown ID is attributed to the pod that has the source address.
    let own = json!({"instance": {"instanceId": "3f1c-uuid"}, "stats": {"stress_level": 0.7}});
    kit.call_from("10.0.0.11:40000", "POST", "/sidecar/status", &own).await.ok();
    assert_eq!(report(&kit, "meet-0-jvb-1").await.unwrap().stress, Some(0.7));
    assert!(kit.annotation("meet-0-jvb-1", SIDECAR).await.unwrap().contains("3f1c-uuid"));
    // The same address in its IPv4-mapped IPv6 form.
    kit.call_from("[::ffff:10.0.0.11]:40000", "POST", "/sidecar/status", &own).await.ok();
}

#[tokio::test(start_paused = true)]
async fn write_failure_is_reported_by_stats_but_not_by_status() {
    let kit = RestFixture::open().await;
    kit.create_pod(BRIDGE, "jvb", "10.0.0.10").await;
    kit.annotate(BRIDGE, json!({SHUTDOWN_REQUESTED: "2026-11-21T18:00:00.000Z"})).await;
    kit.cluster.faults().add(testkit::Fault::status(500).by("rest").verbs(&["patch"]));
    let received = json!({"instance": {"instanceId": BRIDGE}, "stats": {"participants": 0}});
    assert_eq!(kit.post("/sidecar/status", &received).await.ok()["shutdown"], true);
    let response = kit.post("/sidecar/stats", &received).await;
    assert_eq!((response.status.as_u16(), response.json()), (500, json!({"save": "ERROR"})));
    kit.assert_metric(r#"roompin_controller_sidecar_calls_total{result="failed",route="stats"} 1"#);
}
