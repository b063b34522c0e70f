//! HAProxy-compatible metric names: a real HAProxy with the same shards exports every `haproxy_*` series that Roompin
//! exports.

use std::collections::BTreeMap;

use crate::support::{Port, TestProxy, fixed, haproxy, stub};

/// Returns the type of each metric family, and all `haproxy_*` series without their values.
fn parse(text: &str) -> (BTreeMap<String, String>, Vec<String>) {
    let (mut types, mut series) = (BTreeMap::new(), Vec::new());
    for line in text.lines() {
        if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')) {
            types.insert(name.to_owned(), kind.to_owned());
        } else if let Some((one, _)) = line.rsplit_once(' ').filter(|_| line.starts_with("haproxy_")) {
            series.push(one.to_owned());
        }
    }
    (types, series)
}

#[tokio::test]
#[ignore = "needs HAProxy: make test-all"]
async fn every_compatible_series_also_exists_in_haproxy() {
    let (a, b) = (stub("s0").await, stub("s1").await);
    let names = "metrics: {haproxy_names: {frontend: http_in, backend: jitsi-meet}}\n";
    let proxy = TestProxy::start(&format!("{}{names}", fixed([&a, &b]))).await;
    for room in ["x", "y", "z"] {
        proxy.visit(room).await;
    }

    let port = Port::reserve();
    let config = format!(
        "global\n  log stdout format raw local0 info\n\
         defaults\n  mode http\n  timeout connect 1s\n  timeout client 50s\n  timeout server 50s\n\
         frontend http_in\n  bind {}\n  http-request use-service prometheus-exporter if {{ path /metrics }}\n  default_backend jitsi-meet\n\
         backend jitsi-meet\n  stick-table type string len 256 size 10k expire 10m\n  stick on url_param(room)\n\
         \x20 server s0 {} check\n  server s1 {} check\n",
        port.address(),
        a.addr,
        b.addr
    );
    let _haproxy = haproxy("haproxy", port.address(), |_| config).await;
    let url = format!("http://{}/metrics", port.address());
    let theirs = reqwest::get(&url).await.unwrap().text().await.unwrap();
    let metrics = proxy.metrics().await;
    let ours = &metrics.0;

    let ((our_types, our_series), (their_types, their_series)) = (parse(ours), parse(&theirs));
    let our_types: BTreeMap<_, _> = our_types.into_iter().filter(|(name, _)| name.starts_with("haproxy_")).collect();
    assert!(our_types.len() > 30 && our_series.len() > 60, "{our_types:?}\n{our_series:?}");
    for (name, kind) in &our_types {
        assert_eq!(their_types.get(name), Some(kind), "{name}");
    }
    for one in our_series.iter().filter(|one| !one.starts_with("haproxy_process_build_info{version=")) {
        assert!(their_series.contains(one), "HAProxy has no {one}");
    }
    // HAProxy and Roompin report server states with the same values.
    for line in [
        "haproxy_server_status{proxy=\"jitsi-meet\",server=\"s0\",state=\"UP\"} 1",
        "haproxy_server_status{proxy=\"jitsi-meet\",server=\"s1\",state=\"DOWN\"} 0",
        "haproxy_backend_active_servers{proxy=\"jitsi-meet\"} 2",
    ] {
        for (who, text) in [("Roompin", ours), ("HAProxy", &theirs)] {
            assert!(text.lines().any(|one| one == line), "{who}: {line}\n{text}");
        }
    }

    // promtool objects to the style of these names, as it does to HAProxy's own, but must be able to parse them.
    let problems = metrics.promtool_problems();
    assert!(!problems.contains("error while linting"), "{problems}");

    // Removing the setting from the configuration removes all `haproxy_*` series.
    assert!(proxy.reload(&fixed([&a, &b])).await);
    assert!(!proxy.metrics().await.0.lines().any(|line| line.starts_with("haproxy_")));
}
