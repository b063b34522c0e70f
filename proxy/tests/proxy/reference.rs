//! Checks the proxy's sections of the generated pages in `docs/reference`. `make reference` rewrites them.

use testkit::reference::{cli, metrics};

use crate::support::{Port, proxy::TestProxy, until};

const METRIC_GROUPS: &[metrics::Group] = &[
    ("Connections and requests", "", &["roompin_"]),
    (
        "Rooms",
        "",
        &["roompin_pins", "roompin_table_", "roompin_decision_", "roompin_preferences_", "roompin_snapshot_"],
    ),
    ("Shards", "", &["roompin_shard_", "roompin_probe_", "roompin_discovery_", "roompin_module_"]),
    ("TLS and HTTP/2", "", &["roompin_tls_", "roompin_acme_", "roompin_http2_"]),
    (
        "TURN and passthrough",
        "The label `server` is `turn` for `tls.turn`, and the server name for an entry of `tls.passthrough`.",
        &["roompin_relay_"],
    ),
    (
        "Cluster",
        "These metrics have values if the configuration has a `cluster` section.",
        &["roompin_claim", "roompin_conflicts", "roompin_heal_", "roompin_members", "roompin_mesh_", "roompin_repair_"],
    ),
    (
        "Media router",
        "Except for `roompin_media_loss_moves_total`, these metrics exist only if the configuration has a `media` \
         section.",
        &["roompin_media_"],
    ),
    ("HAProxy peers", "These metrics have values if the configuration has a `haproxy` section.", &["roompin_haproxy_"]),
    (
        "Proxy process",
        "",
        &[
            "process_",
            "roompin_build_",
            "roompin_config_",
            "roompin_log_",
            "roompin_page_",
            "roompin_ready",
            "roompin_runtime_",
            "roompin_task_",
            "roompin_upgrade_",
        ],
    ),
    (
        "HAProxy metric names",
        "With `metrics.haproxy_names`, the proxy also exports these metrics under the names of HAProxy's exporter.",
        &["haproxy_"],
    ),
];

#[tokio::test]
async fn metrics_page_is_current() {
    let ports = [Port::reserve(), Port::reserve()];
    let ([media, bridge], filter) = (ports.each_ref().map(Port::address), metrics::LOG_FILTER);
    let (proxy, _shard) = TestProxy::with_stub(&format!(
        "log: {{format: json, level: \"{filter}\"}}\n\
         metrics: {{haproxy_names: {{}}}}\nprobes: {{http: off}}\nupstream: {{shard_connections: 10}}\n\
         media: {{listen: \"{media}\", bridges: {{static: [{{name: first, address: \"{bridge}\"}}]}}}}\n"
    ))
    .await;
    // The log is written asynchronously, and the media router registers its metrics last.
    proxy.until_logged(&["routing media"]).await;
    until("the bridge has series", async || proxy.metrics().await.0.contains("roompin_media_bytes_total{")).await;
    // Two of HAProxy's families exist only after the first health check.
    let scrape =
        proxy.until_metrics("the shard is checked", |all| all.0.contains("haproxy_server_check_status{")).await.0;
    let enumerated = ["direction", "outcome", "probe", "reason", "result"];
    metrics::check("roompin-proxy", &proxy.process.log(), &scrape, METRIC_GROUPS, &enumerated);
}

#[test]
fn cli_page_is_current() {
    let other_variables = [
        ("ROOMPIN_ADMIN", "Address of the admin port for `ctl` and `reload`, unless `--address` or `--config` is set."),
        ("ROOMPIN_CONFIG", "Configuration file to use if the command line names none."),
        ("ROOMPIN_TOKEN", "Admin token for `ctl` and `reload`, unless `--token-file` is set."),
    ];
    cli::check("roompin-proxy", env!("CARGO_BIN_EXE_roompin-proxy"), &other_variables);
}

#[test]
fn released_options_are_accepted() {
    cli::check_released_options("roompin-proxy", env!("CARGO_BIN_EXE_roompin-proxy"));
}
