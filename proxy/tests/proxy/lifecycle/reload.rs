//! Reloading on SIGHUP or through the API: reloadable settings apply immediately, and an invalid file changes nothing.

use testkit::stub::StubShard;

use crate::support::{Metrics, Port, TestProxy, fixed, proxy::rooms, stub};
use serde_json::{Value, json};

#[tokio::test]
async fn reload_adds_drains_and_removes_shards() {
    let (a, b, c) = (stub("a").await, stub("b").await, stub("c").await);
    let proxy = TestProxy::start(&fixed([&a, &b])).await;
    let first = rooms("first", 30);
    let placements = proxy.visit_all(&first).await;
    let on_b = placements.values().filter(|&placed_on| placed_on == "b").count();

    assert!(proxy.reload(&fixed([&a, &b, &c])).await);
    proxy.until_state("c", "ready").await;
    assert_eq!(proxy.visit_all(&first).await, placements, "a new shard moves no room");
    let second = proxy.visit_all(&rooms("second", 30)).await;
    assert!(second.values().any(|placed_on| placed_on == "c"), "{second:?}");

    let weightless = fixed([&a, &b, &c]).replace("name: c,", "name: c, weight: 0,");
    assert!(proxy.reload(&weightless).await);
    proxy.until_shard("c", "has no weight", |shard| shard["weight"] == 0 && shard["state"] == "draining").await;
    assert_eq!(proxy.visit_all(&rooms("second", 30)).await, second, "its rooms stay");
    assert!(proxy.visit_all(&rooms("third", 30)).await.values().all(|placed_on| placed_on != "c"));
    assert_eq!(proxy.metrics().await.sum("roompin_pins_moved_total", ""), 0.0);

    assert!(proxy.reload(&fixed([&a, &c])).await);
    proxy.until_shard("b", "is gone", Value::is_null).await;
    let after = proxy.visit_all(&first).await;
    for (room, placed_on) in &placements {
        assert_eq!(after[room] == *placed_on, placed_on != "b", "{room}: only the rooms of the removed shard move");
    }
    assert_eq!(proxy.metrics().await.sum("roompin_pins_moved_total", ""), on_b as f64);
    assert_eq!(proxy.metrics().await.get(r#"roompin_config_reloads_total{result="ok"}"#), Some(3.0));
}

#[tokio::test]
async fn reload_changes_limits_and_log_level() {
    let a = stub("a").await;
    let proxy = TestProxy::start(&fixed([&a])).await;
    proxy.visit("one").await;
    let long = format!("/libs/{}.js", "x".repeat(1500));
    assert_eq!(proxy.get(&long).await.status, 200);
    assert!(!proxy.process.log().contains("DEBUG"));

    let tight = "front: {head_max_bytes: 1KiB, max_connections: 3}\nrooms: {max_pins: 1, parameter: conf}\nlog: {level: \"info,proxy=debug\"}\n";
    assert!(proxy.reload(&format!("{}{tight}", fixed([&a]))).await);
    assert_eq!(proxy.get(&long).await.status, 431);
    let full = proxy.get("/http-bind?conf=two").await;
    assert_eq!(full.status, 503, "{full:?}");
    assert_eq!(proxy.get("/http-bind?conf=one").await.status, 200, "a room in use is never evicted");
    proxy.until_logged(&["DEBUG", "proxy_http", "refused"]).await;
    let metrics = proxy.metrics().await;
    assert_eq!(
        (metrics.get("roompin_table_limit"), metrics.get("roompin_table_refusals_total")),
        (Some(1.0), Some(1.0))
    );
    proxy.until_no_connections().await;
    let mut many = Vec::new();
    for _ in 0..5 {
        many.push(proxy.connect().await);
    }
    many[4].assert_closed().await;
    drop(many);

    assert!(proxy.reload(&fixed([&a])).await);
    assert_eq!(proxy.get(&long).await.status, 200);
    let log = proxy.process.log();
    proxy.visit("three").await;
    assert_eq!(proxy.process.log().matches("DEBUG").count(), log.matches("DEBUG").count());
}

#[tokio::test]
async fn invalid_file_changes_nothing_and_all_errors_are_logged() {
    let (a, b) = (stub("a").await, stub("b").await);
    let proxy = TestProxy::start(&fixed([&a])).await;
    let bad = format!("{}rooms: {{ttl: soon}}\nlog: {{level: debug, acess: all}}\n", fixed([&a, &b]));
    assert!(!proxy.reload(&bad).await);
    proxy.until_logged(&["roompin.yaml:8:14: rooms.ttl"]).await;
    proxy.until_logged(&["roompin.yaml:9:21: log.acess", "access"]).await;
    assert_eq!(proxy.metrics().await.get(r#"roompin_config_reloads_total{result="error"}"#), Some(1.0));
    assert!(proxy.shard("b").await.is_null(), "the valid parts of the file must not apply either");
    assert_eq!(proxy.visit("x").await, "a");

    // The file is missing.
    std::fs::remove_file(proxy.file("roompin.yaml")).unwrap();
    assert!(!proxy.send_sighup().await);

    // Changing a field that requires a restart rejects the whole reload.
    let fixed_fields = format!("{}threads: 3\nsnapshot: {{path: pins}}\n", fixed([&a, &b]));
    assert!(!proxy.reload(&fixed_fields).await);
    for field in ["threads: changing 0 to 3", "snapshot: changing off"] {
        proxy.until_logged(&[field, "needs a restart"]).await;
    }
    assert!(proxy.shard("b").await.is_null());
    assert_eq!(proxy.metrics().await.get(r#"roompin_config_reloads_total{result="error"}"#), Some(3.0));
    assert!(proxy.reload(&fixed([&a, &b])).await, "a valid file is accepted after the failed reloads");
    proxy.until_state("b", "ready").await;

    // The advice does not suggest an upgrade for a change that an upgrade cannot apply.
    assert!(!proxy.reload(&format!("{}upgrade: {{socket: upgrade.sock}}\n", fixed([&a, &b]))).await);
    proxy.until_logged(&["an in-place upgrade cannot apply them"]).await;
}

#[tokio::test]
async fn reload_through_the_api_responds_with_the_result() {
    let a = stub("a").await;
    let mut proxy = TestProxy::start(&format!("{}shutdown: {{drain_delay: 1m}}\n", fixed([&a]))).await;
    let reload = async |more: &str| {
        proxy.write(&format!("{}shutdown: {{drain_delay: 1m}}\n{more}", fixed([&a])));
        let response = proxy.admin_request("POST", "/v1/reload").await;
        (response.status, serde_json::from_str::<Value>(&response.body).unwrap())
    };
    let (status, body) = reload("rooms: {max_pins: 7}\n").await;
    assert_eq!((status, &body["applied"]), (200, &json!(true)));
    assert_eq!(proxy.metric("roompin_table_limit").await, 7.0);

    let (status, body) = reload("rooms: {ttl: soon, max_pins: many}\n").await;
    let lines: Vec<_> = body["error"].as_str().unwrap().lines().collect();
    assert_eq!((status, lines.len()), (422, 2), "{body}");
    assert!(lines[0].contains("rooms.ttl") && lines[1].contains("rooms.max_pins"), "{body}");

    let (status, body) = reload("rooms: {max_pins: 8}\nthreads: 3\nupstream: {pool_size: 7}\n").await;
    assert_eq!((status, &body["restart_required"]), (422, &json!(["threads"])), "{body}");
    assert_eq!(proxy.metric("roompin_table_limit").await, 7.0);

    proxy.process.signal("TERM");
    proxy.until_logged(&["starting graceful shutdown"]).await;
    assert_eq!(reload("").await.0, 503);
    proxy.process.kill();
}

#[tokio::test]
async fn reload_changes_health_checks_and_their_thresholds() {
    let (a, port) = (stub("a").await, Port::reserve());
    let b = StubShard::start("b", port.address()).await.unwrap();
    let with = |probes: &str| format!("{}probes: {{http: off, tcp: {probes}}}\n", fixed([&a, &b]));
    let [off, quick, slow_rise, fast] = [
        with("off"),
        with("{interval: 100ms, timeout: 100ms, rise: 1, fall: 1}"),
        with("{interval: 100ms, timeout: 100ms, rise: 100, fall: 1}"),
        with("{interval: 100ms, timeout: 100ms, rise: 2, fall: 1}"),
    ];
    let proxy = TestProxy::start(&quick).await;
    b.stop().await;
    let shard = proxy.until_state("b", "down").await;
    assert!(shard["why"].as_str().unwrap().starts_with("TCP probe: "), "{shard}");

    // Disabling health checks resets the shard to ready, because nothing else could mark it up again.
    assert!(proxy.reload(&off).await);
    assert_eq!(proxy.shard("b").await["state"], "ready");

    assert!(proxy.reload(&slow_rise).await);
    proxy.until_state("b", "down").await;
    let _b = StubShard::start("b", port.address()).await.unwrap();
    let ok = |m: &Metrics| m.get(r#"roompin_probe_results_total{probe="tcp",result="ok",shard="b"}"#);
    let before = ok(&proxy.metrics().await).unwrap_or_default();
    proxy.until_metrics("probes succeed", |m| ok(m) >= Some(before + 5.0)).await;
    assert_eq!(proxy.shard("b").await["state"], "down", "a hundred successes take longer");
    assert!(proxy.reload(&fast).await);
    proxy.until_state("b", "ready").await;
    assert!(
        ok(&proxy.metrics().await) < Some(before + 99.0),
        "the new rise count must apply before the hundredth success"
    );
}

/// A `down` state from discovery, such as a Service's label, has the same effect as an operator's override.
#[tokio::test]
async fn shard_marked_down_by_discovery_closes_its_tunnels() {
    let (a, b) = (stub("a").await, stub("b").await);
    let proxy = TestProxy::start(&fixed([&a, &b])).await;
    let mut tunnel = proxy.tunnel("meeting").await;
    let at = tunnel.shard_name().await;
    let down = fixed([&a, &b]).replace(&format!("{{name: {at},"), &format!("{{name: {at}, state: down,"));
    assert!(proxy.reload(&down).await);
    assert_eq!(tunnel.closed().await.0, Some(1012));
    assert_ne!(proxy.tunnel("meeting").await.shard_name().await, at);
}

#[tokio::test]
async fn renaming_a_shard_is_refused_while_it_has_rooms() {
    let a = stub("a").await;
    let b = stub("b").await;
    let called = |first, second| crate::support::shards::named(&[(first, a.addr), (second, b.addr)]);
    let proxy = TestProxy::start(&called("a", "b")).await;
    proxy.put("room", "a").await;

    assert!(!proxy.reload(&called("paris", "b")).await);
    proxy.until_logged(&["renaming a at", "to paris would move its rooms (1)"]).await;
    assert!(!proxy.reload(&called("b", "a")).await, "the names are swapped");
    assert!(proxy.reload(&called("a", "lyon")).await, "the renamed shard is empty");

    proxy.admin_request("POST", "/v1/shards/a/down").await;
    assert!(proxy.reload(&called("paris", "lyon")).await);
}

#[tokio::test]
async fn removing_the_shard_module_warns_that_new_meetings_wait() {
    let a = stub("a").await;
    let proxy = TestProxy::start(&fixed([&a])).await;
    let key = proxy.file("shard.key");
    std::fs::write(&key, "0123456789abcdef".repeat(4)).unwrap();
    assert!(proxy.reload(&format!("{}shard_module: {{key_file: {}}}\n", fixed([&a]), key.display())).await);

    proxy.write(&fixed([&a]));
    for is_removed_now in [true, false] {
        let response = proxy.admin_request("POST", "/v1/reload").await.body;
        assert_eq!(response.contains("new meetings wait"), is_removed_now, "{response}");
    }
}
