//! Runs every query of the controller's dashboard and alerts against a real Prometheus that scrapes the controller.

use controller_api::Phase;
use testkit::{Prometheus, alerts, dashboards};

use super::{Replica, cluster, set_conferences};
use crate::machines::kit::{Site, group};

/// Panels that are expected to be empty, with the reason. Bridges and recorders have no stubs here, so their load is
/// unknown, and no key server is configured.
const EMPTY_PANELS: [(&str, &str); 9] = [
    ("Bridge stress on the busiest shard", "simulated bridges report no load"),
    ("Bridge bit rate", "no bridge is scraped"),
    ("Highest bridge packet loss", "no bridge is scraped"),
    ("Prosody sessions", "no Prosody is scraped"),
    ("Bridge stress", "simulated bridges report no load"),
    ("Reconciliation errors", "no API request fails"),
    ("Sidecar requests", "without keys every sidecar is rejected"),
    ("Rejected tokens", "without keys no token is validated"),
    ("Public key fetches", "there is no key server"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controller_panels_and_alerts_query_existing_metrics() {
    let kit = cluster().await;
    let replica = Replica::start("watched", &kit.cluster);
    let prometheus = Prometheus::start(&[("controller", &[replica.http])]).await;

    kit.apply_sample().await;
    kit.scale(2).await;
    kit.wait_ready(2).await;
    // Drain a shard that has a conference, so that the drain panels have data.
    set_conferences(&kit, "1").await;
    kit.scale(1).await;
    kit.wait_for_phase("jitsi-sample-1", Phase::Draining).await;
    kit.patch_sample(serde_json::json!({"spec": {"autoscaling": {"maxShards": 1}}})).await;
    // Send REST requests and a report from an unknown recorder. They are rejected, but counted.
    for path in ["/groups", "/webhook/jitsi/nobody/v1/status"] {
        replica.get_at(replica.rest, path).await.unwrap();
    }
    let url = format!("http://{}/webhook/jitsi/nobody/v1/status", replica.rest);
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    http.post(url).body("{}").send().await.unwrap();

    prometheus
        .until("the drain has been scraped", "roompin_controller_next_drain_deadline_timestamp_seconds > 0")
        .await;
    prometheus.until("the groups have been scraped", "sum(roompin_controller_group_desired) >= 2").await;
    prometheus
        .until("participants have been scraped", r#"roompin_controller_shard_people{shard="jitsi-sample-1"} == 3"#)
        .await;
    prometheus
        .until(
            "the desired shard count has been scraped",
            r#"roompin_controller_jitsi_desired_shards{reason="minimum"} == 1"#,
        )
        .await;
    prometheus.until("the report has been scraped", "count(roompin_controller_webhooks_total)").await;
    kit.patch_sample(
        serde_json::json!({"spec": {"web": {"podTemplate": {"spec": {"containers": [{"name": "web", "image": 1}]}}}}}),
    )
    .await;
    prometheus.until("the invalid spec has been scraped", "roompin_controller_stalled").await;
    alerts::check(
        &prometheus,
        "roompin-controller",
        &[
            (r#"roompin_controller_group_stress{kind="jvb"}"#, "simulated bridges report no load"),
            ("roompin_controller_jitsi_critical", "people can meet"),
        ],
    )
    .await;
    dashboards::check(&prometheus, "deploy/grafana/roompin-controller.json", &EMPTY_PANELS).await;
}

#[tokio::test]
async fn alerts_for_machines_query_existing_metrics() {
    let site = Site::new(&[group("bridges", false, 0)]);
    let _process = site.start(site.command());
    site.wait_for_metric(r#"group_desired{group="bridges"} 0"#).await;
    let prometheus = Prometheus::start(&[("machines", &[site.http.address()])]).await;
    alerts::check(&prometheus, "roompin-machines", &[]).await;
}
