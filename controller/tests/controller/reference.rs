//! Checks the generated pages in `docs/reference`, except the proxy's sections. `make reference` rewrites them.

mod chart;
mod resources;
mod values_schema;

use std::{fs, process::Command, time::Duration};

use serde_json::json;
use testkit::{
    Port, Process, eventually,
    reference::{cli, metrics},
};

use crate::machines::kit::Site;

const BINARY: &str = env!("CARGO_BIN_EXE_roompin-controller");

const METRIC_GROUPS: &[metrics::Group] = &[
    ("Reconciliation", "", &["roompin_controller_"]),
    (
        "Shards and their load",
        "Only the leader reports shards, so these metrics can be summed across replicas.",
        &[
            "roompin_controller_drains",
            "roompin_controller_jitsi_",
            "roompin_controller_next_drain_",
            "roompin_controller_oldest_drain_",
            "roompin_controller_shard",
        ],
    ),
    (
        "Groups",
        "A group consists of the bridges, recorders or Jigasi pods of one shard. Its `kind` is `jvb`, `jibri`, \
         `sip-jibri` or\n`jigasi`. Only the leader exports these metrics.",
        &["roompin_controller_group_"],
    ),
    ("REST API", "", &["roompin_controller_rest_", "roompin_controller_sidecar_", "roompin_controller_webhooks_"]),
    (
        "Machines",
        "[`roompin-controller machines`](machines.md) exports these metrics, those of the REST API (without \
        webhooks), `roompin_controller_warnings_total`, and the gauges of groups with the group's name as `shard`.",
        &["roompin_machines_"],
    ),
    (
        "jitsi-autoscaler metric names",
        "With `--autoscaler-metrics`, the controller also exports these metrics under jitsi-autoscaler's names.",
        &["autoscaler_", "autoscaling_", "http_server_", "scheduled_scaling_"],
    ),
];

#[tokio::test]
async fn metrics_page_is_current() {
    let directory = tempfile::tempdir().unwrap();
    let kubeconfig = directory.path().join("kubeconfig");
    let ports = [(); 3].map(|()| Port::reserve());
    let [http, rest, api] = ports.each_ref().map(|port| port.address().to_string());
    // The controller serves its metrics without an API server, so nothing listens on that port.
    let config = json!({
        "current-context": "x",
        "clusters": [{"name": "x", "cluster": {"server": format!("http://{api}")}}],
        "contexts": [{"name": "x", "context": {"cluster": "x"}}],
    });
    fs::write(&kubeconfig, config.to_string()).unwrap();
    let mut command = Command::new(BINARY);
    command
        .args(["run", "--autoscaler-metrics", "--log-format", "json", "--log-level", metrics::LOG_FILTER])
        .args(["--listen", &http, "--rest-listen", &rest])
        .env_clear()
        .env("KUBECONFIG", kubeconfig);
    let controller = Process::start("roompin-controller", directory, command);
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let scrape = async || client.get(format!("http://{http}/metrics")).send().await?.text().await;
    let scrape = eventually("a scrape", Duration::from_secs(60), scrape).await;

    // Only the log of the other command is used, because the values of its `phase` label depend on its groups.
    let site = Site::new(&[]);
    let mut command = site.command();
    command.args(["--log-format", "json", "--log-level", metrics::LOG_FILTER]);
    let _machines = site.start(command);
    site.wait_for_metric("existing 0").await;
    metrics::check("roompin-controller", &(site.log() + &controller.log()), &scrape, METRIC_GROUPS, &["phase"]);
}

#[test]
fn cli_page_is_current() {
    let other_variables = [
        ("KUBECONFIG", "Path of the kubeconfig. Without a kubeconfig, the controller uses its pod's service account."),
        ("CLOUD_PROVIDER", "Provider of `machines` if `--cloud-providers` is not set, as in jitsi-autoscaler."),
        ("DIGITALOCEAN_API_TOKEN", "Sets `--digitalocean-token`."),
        ("LOG_LEVEL", "Log level of `machines` if `--log-level` is not set, as in jitsi-autoscaler."),
        ("METRICS_PORT", "Port for the metrics of `machines` if `--listen` is not set, as in jitsi-autoscaler."),
        ("STATE_DIRECTORY", "State directory of `machines` if `--state` is not set. systemd sets it."),
        ("NAMESPACE", "Namespace to manage if `--namespace` is not set, as in jibri-pod-controller."),
        ("POD_NAMESPACE", "Namespace of the controller's Service in the default of `--webhook-url`."),
        ("PORT", "Port of the REST API if `--rest-listen` is not set, as in jitsi-autoscaler."),
    ];
    cli::check("roompin-controller", BINARY, &other_variables);
}

#[test]
fn released_options_are_accepted() {
    cli::check_released_options("roompin-controller", env!("CARGO_BIN_EXE_roompin-controller"));
}
