//! Checks the generated pages in `docs/reference`, except the proxy's sections. `make reference` rewrites them.

mod chart;
#[path = "../../../proxy/tests/proxy/reference/cli.rs"]
mod cli;
#[path = "../../../proxy/tests/proxy/reference/metrics.rs"]
mod metrics;
#[path = "../../../proxy/tests/proxy/reference/page.rs"]
mod page;
mod resources;

use std::{fs, time::Duration};

use serde_json::json;
use testkit::eventually;
use tokio::process::Command;

use crate::{machines::kit::Site, program::ports::Port};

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
        "[`roompin-controller machines`](machines.md) exports these metrics and those of the REST API.",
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
    let [kubeconfig, log] = ["kubeconfig", "log"].map(|name| directory.path().join(name));
    let ports = [(); 3].map(|()| Port::reserve());
    let [http, rest, api] = ports.each_ref().map(|port| port.address().to_string());
    // The controller serves its metrics without an API server, so nothing listens on that port.
    let config = json!({
        "current-context": "x",
        "clusters": [{"name": "x", "cluster": {"server": format!("http://{api}")}}],
        "contexts": [{"name": "x", "context": {"cluster": "x"}}],
    });
    fs::write(&kubeconfig, config.to_string()).unwrap();
    let _controller = Command::new(BINARY)
        .args(["run", "--autoscaler-metrics", "--log-format", "json", "--log-level", metrics::LOG_FILTER])
        .args(["--listen", &http, "--rest-listen", &rest])
        .env_clear()
        .env("KUBECONFIG", kubeconfig)
        .stderr(fs::File::create(&log).unwrap())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let scrape = async || client.get(format!("http://{http}/metrics")).send().await?.text().await;
    let read_log = || fs::read_to_string(&log).unwrap();
    let poll = async || scrape().await.map_err(|error| format!("{error}\n{}", read_log()));
    let scrape = eventually("a scrape", Duration::from_secs(60), poll).await;

    // Only the log of the other command is used, because the values of its `phase` label depend on its groups.
    let site = Site::new(&[]);
    let _machines = site.start(site.command().args(["--log-format", "json", "--log-level", metrics::LOG_FILTER]));
    site.wait_for_metric("existing 0").await;
    metrics::check("roompin-controller", &(site.log() + &read_log()), &scrape, METRIC_GROUPS, &["phase"]);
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
