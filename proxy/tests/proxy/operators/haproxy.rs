//! HAProxy-compatible metrics: a real HAProxy with the same shards exports every `haproxy_*` series that Roompin
//! exports, and with the same meaning.

use std::{collections::BTreeMap, time::Duration};

use testkit::{
    Prometheus,
    stub::{RESPONSE_SIZE_PARAM, StubShard},
};

use crate::support::{Port, Process, TestProxy, fixed, haproxy, poll_until, proxy::client, stub, wire::Wire};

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

/// Starts Roompin and HAProxy with the same settings, in front of the same shards.
async fn start_both(shards: [&StubShard; 2]) -> (TestProxy, Process, Port) {
    let proxy = TestProxy::start(&format!(
        "{}metrics: {{haproxy_names: {{frontend: http_in, backend: jitsi-meet}}}}\n\
         front: {{max_connections: 400}}\nupstream: {{shard_connections: 100, queue: 50}}\n\
         probes: {{http: off, tcp: {{interval: 1s, timeout: 1s}}}}\n",
        fixed(shards)
    ))
    .await;

    let port = Port::reserve();
    let config = format!(
        "global\n  log stdout format raw local0 info\n  maxconn 400\n\
         defaults\n  mode http\n  timeout connect 5s\n  timeout client 50s\n  timeout server 50s\n\
         frontend http_in\n  bind {}\n  http-request use-service prometheus-exporter if {{ path /metrics }}\n  default_backend jitsi-meet\n\
         backend jitsi-meet\n  stick-table type string len 256 size 10k expire 10m\n  stick on url_param(room)\n\
         \x20 default-server check inter 1s weight 100 maxconn 100 maxqueue 50\n  server s0 {}\n  server s1 {}\n",
        port.address(),
        shards[0].addr,
        shards[1].addr
    );
    let haproxy = haproxy("haproxy", port.address(), |_| config).await;
    (proxy, haproxy, port)
}

#[tokio::test]
#[ignore = "needs HAProxy: make test-all"]
async fn every_compatible_series_also_exists_in_haproxy() {
    let (a, b) = (stub("s0").await, stub("s1").await);
    let (proxy, _haproxy, port) = start_both([&a, &b]).await;
    for room in ["x", "y", "z"] {
        proxy.visit(room).await;
    }

    let url = format!("http://{}/metrics", port.address());
    let scrape = async || client().get(&url).send().await.unwrap().text().await.unwrap();
    let is_checked = |text: &String| text.matches("haproxy_server_check_duration_seconds{").count() == 2;
    let theirs = poll_until("HAProxy has checked the shards", scrape, is_checked).await;
    let metrics = proxy.until_metrics("the shards are checked", |metrics| is_checked(&metrics.0)).await;

    let ((our_types, our_series), (their_types, their_series)) = (parse(&metrics.0), parse(&theirs));
    let our_types: BTreeMap<_, _> = our_types.into_iter().filter(|(name, _)| name.starts_with("haproxy_")).collect();
    assert!(our_types.len() > 80 && our_series.len() > 150, "{our_types:?}\n{our_series:?}");
    for (name, kind) in &our_types {
        assert_eq!(their_types.get(name), Some(kind), "{name}");
    }
    for one in our_series.iter().filter(|one| !one.starts_with("haproxy_process_build_info{version=")) {
        assert!(their_series.contains(one), "HAProxy has no {one}");
    }

    // promtool objects to the style of these names, as it does to HAProxy's own, but must be able to parse them.
    let problems = metrics.promtool_problems();
    assert!(!problems.contains("error while linting"), "{problems}");

    // Removing the setting from the configuration removes all `haproxy_*` series.
    assert!(proxy.reload(&fixed([&a, &b])).await);
    assert!(!proxy.metrics().await.0.lines().any(|line| line.starts_with("haproxy_")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs HAProxy and Prometheus: make test-all"]
async fn queries_for_haproxy_give_the_same_results() {
    let (a, b) = (stub("s0").await, stub("s1").await);
    let (proxy, _haproxy, port) = start_both([&a, &b]).await;
    let prometheus = Prometheus::start(&[("haproxy", &[port.address()]), ("roompin", &[proxy.admin()])]).await;
    let hold_for_both = async |queries: &[&str]| {
        for query in queries {
            prometheus.until("the query holds for both jobs", &format!("count(count by (job) ({query})) == 2")).await;
        }
    };

    for shard in [&a, &b] {
        shard.set_delay(Duration::from_millis(100));
    }
    for front in [proxy.front(), port.address()] {
        for room in 0..6 {
            let url = format!("http://{front}/_unlock?room={room}&{RESPONSE_SIZE_PARAM}=100000");
            let response = client().post(url).body(vec![0; 10_000]).send().await.unwrap();
            assert_eq!(response.bytes().await.unwrap().len(), 100_000);
        }
        assert_eq!(Wire::connect(front).await.request("not HTTP\r\n\r\n").await.status, 400);
    }
    hold_for_both(&[
        "haproxy_process_nbproc == 1",
        "abs(sum by (job) (haproxy_server_bytes_out_total) / 600000 - 1) < 0.05",
        "abs(haproxy_backend_bytes_in_total / 60000 - 1) < 0.05",
        r#"haproxy_backend_http_responses_total{code="2xx"} == 6"#,
        "haproxy_backend_loadbalanced_total == 6",
        // HAProxy's average starts at 0, and rises over hundreds of requests.
        r#"haproxy_backend_response_time_average_seconds{job="haproxy"} > 0
           or haproxy_backend_response_time_average_seconds >= 0.1"#,
        "haproxy_frontend_request_errors_total >= 1",
        "haproxy_frontend_limit_sessions == 400",
        "haproxy_server_limit_sessions == 100 and haproxy_server_queue_limit == 50",
        r#"haproxy_server_check_status{server="s1", state="L4OK"} == 1"#,
        r#"haproxy_backend_agg_server_status{state="UP"} == 2"#,
        "haproxy_backend_weight == 200",
    ])
    .await;

    b.stop().await;
    hold_for_both(&[
        r#"haproxy_server_status{server="s1", state="DOWN"} == 1
           and ignoring (state) haproxy_server_status{state="MAINT"} == 0"#,
        r#"haproxy_server_check_status{server="s1", state="L4CON"} == 1"#,
        r#"haproxy_server_check_up_down_total{server="s1"} == 1"#,
        r#"haproxy_server_downtime_seconds_total{server="s1"} >= 2"#,
        r#"haproxy_server_downtime_seconds_total{server="s1"} - haproxy_server_check_last_change_seconds < 2"#,
        "haproxy_backend_active_servers == 1 and haproxy_backend_check_up_down_total == 0",
    ])
    .await;

    a.stop().await;
    hold_for_both(&[
        "haproxy_backend_active_servers + haproxy_backend_backup_servers == 0",
        "haproxy_backend_check_up_down_total == 1",
    ])
    .await;
}

#[tokio::test]
async fn attempts_after_a_failed_connection_are_retries() {
    let closed = Port::reserve();
    let proxy = TestProxy::for_shards(&[("s0", closed.address())], "metrics: {haproxy_names: {}}\n").await;
    assert_eq!(proxy.get("/index.html").await.status, 503);

    let metrics = proxy.metrics().await;
    let [attempts, errors, retries] = ["connection_attempts", "connection_errors", "retry_warnings"]
        .map(|name| metrics.count(&format!("haproxy_server_{name}_total")));
    assert!(retries > 0 && [attempts, errors] == [retries + 1; 2], "{attempts} {errors} {retries}");
}
