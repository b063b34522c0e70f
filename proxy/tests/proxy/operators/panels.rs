//! Runs every dashboard and alert query against a Prometheus that scrapes two replicas under load.

use std::{fs, process::Command};

use testkit::{Prometheus, alerts, dashboards, repository::file};

use crate::support::{Port, cluster::TestCluster, dns::DnsServer, fixed, proxy::rooms, require};

#[tokio::test]
#[ignore = "needs Prometheus: make test-all"]
async fn panels_and_alerts_query_existing_series() {
    let dns = DnsServer::start().await;
    let mut cluster = TestCluster::new(2).await;
    dns.host("c.test", 1, &["127.0.0.1"]);
    // Add a third shard that is discovered through DNS.
    let shards = format!(
        "{}  dns: [{{host: c.test, shard: c, port: {}, servers: [\"{}\"], min_refresh: 100ms}}]\n",
        fixed(&cluster.shards),
        cluster.shards[0].addr.port(),
        dns.address()
    );
    let ports = [Port::reserve(), Port::reserve()];
    let bridges = "{static: [{name: first, address: '127.0.0.1:9'}]}";
    cluster
        .start_replicas(2, |number, config| {
            config.shards = format!("{shards}media: {{listen: '{}', bridges: {bridges}}}\n", ports[number].address());
            config.more = "snapshot: {path: pins, interval: 1s}\n";
        })
        .await;
    let targets: Vec<_> = cluster.replicas.iter().map(|replica| replica.proxy.admin()).collect();
    let prometheus = Prometheus::start(&[("proxy", &targets)]).await;

    // Generate load so that no histogram is empty.
    let mut tunnels = Vec::new();
    for (number, replica) in cluster.replicas.iter().enumerate() {
        replica.proxy.visit_all(&rooms(&format!("r{number}-"), 40)).await;
        tunnels.push(replica.proxy.tunnel("standup").await);
    }
    for tunnel in &mut tunnels {
        tunnel.shard_name().await;
    }
    prometheus
        .until("the load has been scraped", "sum(roompin_tunnels_open) == 2 and sum(roompin_table_entries) > 120")
        .await;
    prometheus.until("a snapshot is reported", "min(roompin_snapshot_last_success_timestamp_seconds) > 0").await;

    let tls = ("roompin_tls_certificate_expiry_timestamp_seconds", "no certificate is served here");
    let empty = [("Certificate expires in", tls.1), ("Shard module connected", "no shard module is configured")];
    dashboards::check(&prometheus, "deploy/grafana/roompin-proxy.json", &empty).await;

    // Make one alert actually fire.
    cluster.shards.remove(1).stop().await;
    prometheus.until("the shard is down", r#"ALERTS{alertname="RoompinShardDown", shard="s1"}"#).await;
    prometheus.until("the finding names the shard", r#"roompin_findings{kind="shard_down", shard="s1"} == 1"#).await;

    let lifetime = ("roompin_tls_certificate_lifetime_seconds", tls.1);
    let faults = ("roompin_findings", "nothing else fails here; health::alarms raises these alerts");
    alerts::check(&prometheus, "roompin-proxy", &[tls, lifetime, faults]).await;
}

#[test]
fn selectors_and_labels_are_extracted_from_queries() {
    let expr =
        r#"max by (job, x) (roompin_members{state="ready"}) < on (job) sum(rate(roompin_y[5m])) or roompin_z == 1"#;
    let found: Vec<_> = alerts::selectors(expr).into_iter().collect();
    assert_eq!(found, [r#"roompin_members{state="ready"}"#, "roompin_y", "roompin_z"]);
    let labels: Vec<_> = alerts::labels(expr, "of {{ $labels.shard }}.").into_iter().collect();
    assert_eq!(labels, ["job", "shard", "x"]);
}

#[test]
#[ignore = "needs promtool: make test-all"]
fn alerts_fire_when_they_should() {
    let tests = fs::read_dir(file("deploy/prometheus/tests")).unwrap().map(|entry| entry.unwrap().path());
    let output = Command::new(require("promtool", "prometheus")).args(["test", "rules"]).args(tests).output().unwrap();
    let report = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && report.matches("SUCCESS").count() == 3, "{report}");
    // Every alert must fire in at least one rule test.
    let rules: serde_json::Value =
        serde_saphyr::from_str(&fs::read_to_string(file("deploy/prometheus/alerts.yaml")).unwrap()).unwrap();
    let tests: Vec<_> = ["proxy", "controller", "machines"]
        .map(|name| fs::read_to_string(file(format!("deploy/prometheus/tests/{name}.yaml"))).unwrap())
        .into();
    for rule in rules["groups"].as_array().unwrap().iter().flat_map(|group| group["rules"].as_array().unwrap()) {
        let name = rule["alert"].as_str().unwrap();
        let sample = format!("alertname=\"{name}\"");
        let alert = format!("alertname: {name}\n");
        assert!(
            tests.iter().any(|test| test.contains(&sample) || test.contains(&alert)),
            "no rule test makes {name} fire"
        );
    }
}

#[test]
#[ignore = "needs Python: make test-all"]
fn generated_files_are_up_to_date() {
    for (program, arguments) in [("deploy/grafana/dashboards.py", "--check"), ("deploy/prometheus/rule.py", "--check")]
    {
        let output = Command::new("python3").arg(file(program)).arg(arguments).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}
