//! `/metrics` after the proxy has handled every kind of event.

use hyper::StatusCode;

use crate::support::{
    Metrics, TestProxy, Tunnel,
    dns::{DnsBehaviour, DnsServer},
    fixed,
    proxy::rooms,
    stub,
    wire::{get, upgrade},
};

const PROBES: &str = "probes: {http: off, tcp: {interval: 150ms, timeout: 150ms, rise: 1, fall: 1}}\n";

/// Validates the metrics with Prometheus's own checker.
async fn assert_well_formed(metrics: Metrics) {
    let problems = tokio::task::spawn_blocking(move || metrics.promtool_problems()).await.unwrap();
    assert_eq!(problems, "");
}

#[tokio::test]
#[ignore = "needs promtool: make test-all"]
async fn metrics_reflect_every_kind_of_event() {
    let (a, b) = (stub("a").await, stub("b").await);
    let dns = DnsServer::start().await;
    dns.set_behaviour("c.test", DnsBehaviour::ServFail);
    let source = format!("{{host: c.test, shard: c, port: 80, servers: [\"{}\"], min_refresh: 100ms}}", dns.address());
    let with = |stubs: &str, rooms: &str| {
        format!("{stubs}  dns: [{source}]\n{PROBES}rooms: {rooms}\nsnapshot: {{path: pins, interval: 1s}}\n")
    };
    let both = fixed([&a, &b]);
    let proxy = TestProxy::start(&with(&both, "{}")).await;

    // Create pins, then request the same rooms again.
    let rooms = rooms("room", 20);
    let placements = proxy.visit_all(&rooms).await;
    assert_eq!(proxy.visit_all(&rooms).await, placements);
    let rooms_on_a: Vec<_> = placements.keys().filter(|room| placements[*room] == "a").collect();
    let rooms_on_b: Vec<_> = placements.keys().filter(|room| placements[*room] == "b").collect();
    assert!(rooms_on_a.len() > 1 && rooms_on_b.len() > 1, "{placements:?}");

    // Responses of every status class.
    for status in [301, 404, 503] {
        a.set_failure(Some(StatusCode::from_u16(status).unwrap()));
        assert_eq!(proxy.get(&format!("/http-bind?room={}", rooms_on_a[0])).await.status, status);
    }
    // Tunnels: refused, opened, closed by the client.
    assert!(Tunnel::try_open(proxy.front(), &format!("/xmpp-websocket?room={}", rooms_on_a[0])).await.is_err());
    a.set_failure(None);
    let mut left = proxy.tunnel(rooms_on_a[0]).await;
    assert_eq!(left.echo("seven b").await, "seven b");
    left.leave().await;
    let mut broken = proxy.tunnel(rooms_on_a[0]).await;
    assert_eq!(broken.shard_name().await, "a");
    drop(broken);
    let mut kept = proxy.tunnel(rooms_on_a[1]).await;
    assert_eq!(kept.shard_name().await, "a");

    // Rejected requests.
    assert_eq!(proxy.send_raw(b"\x16\x03\x01 hello?\r\n\r\n").await.status, 400);
    let long = "x".repeat(2049);
    for request in [get(&format!("/{long}")), get(&format!("/http-bind?room={long}")), upgrade(&long, "")] {
        assert_eq!(proxy.send_raw(request).await.status, 414);
    }

    // An operator moves a room.
    assert_eq!(proxy.put(rooms_on_a[0], "b").await.status, 200);

    // One failed and one successful reload, then a full pin table.
    assert!(!proxy.reload("nonsense: 1\n").await);
    assert_eq!(proxy.metrics().await.get("roompin_config_last_reload_successful"), Some(0.0));
    assert!(proxy.reload(&with(&both, "{max_pins: 1}")).await);
    assert_eq!(proxy.get("/http-bind?room=one-too-many").await.status, 503);

    let metrics = proxy
        .until_metrics("DNS lookups fail, a snapshot is written, and the tunnel is counted", |m| {
            m.sum("roompin_discovery_errors_total", "dns:c.test") >= 1.0
                && m.get(r#"roompin_snapshot_writes_total{result="ok"}"#) >= Some(1.0)
                && m.get(r#"roompin_tunnels_closed_total{reason="client",shard="a"}"#) == Some(1.0)
                && m.get(r#"roompin_tunnels_closed_total{reason="shard",shard="a"}"#) == Some(1.0)
        })
        .await;
    let (on_a, on_b) = (rooms_on_a.len() as f64, rooms_on_b.len() as f64);
    for (series, expected) in [
        (r#"roompin_requests_total{outcome="2xx",shard="a"}"#, 2.0 * on_a),
        (r#"roompin_requests_total{outcome="2xx",shard="b"}"#, 2.0 * on_b),
        (r#"roompin_requests_total{outcome="3xx",shard="a"}"#, 1.0),
        (r#"roompin_requests_total{outcome="4xx",shard="a"}"#, 1.0),
        (r#"roompin_requests_total{outcome="5xx",shard="a"}"#, 1.0),
        (r#"roompin_requests_total{outcome="5xx",shard="b"}"#, 0.0),
        (r#"roompin_tunnels_total{outcome="opened",shard="a"}"#, 3.0),
        (r#"roompin_tunnels_total{outcome="refused",shard="a"}"#, 1.0),
        (r#"roompin_tunnels_open{shard="a"}"#, 1.0),
        (r#"roompin_tunnels_open{shard="b"}"#, 0.0),
        (r#"roompin_pins_made_total{shard="a"}"#, on_a),
        (r#"roompin_pins_made_total{shard="b"}"#, on_b),
        ("roompin_pins_found_total", 20.0 + 3.0 + 4.0),
        (r#"roompin_pins_moved_total{cause="operator",to="b"}"#, 1.0),
        (r#"roompin_pins_moved_total{cause="operator",to="a"}"#, 0.0),
        (r#"roompin_pins_moved_away_total{from="a"}"#, 1.0),
        (r#"roompin_pins{shard="a"}"#, on_a - 1.0),
        (r#"roompin_pins{shard="b"}"#, on_b + 1.0),
        ("roompin_table_entries", 20.0),
        ("roompin_table_limit", 1.0),
        ("roompin_table_refusals_total", 1.0),
        (r#"roompin_front_refusals_total{reason="bad_request"}"#, 1.0),
        (r#"roompin_front_refusals_total{reason="name_too_long"}"#, 3.0),
        (r#"roompin_front_refusals_total{reason="table_full"}"#, 1.0),
        (r#"roompin_shard_state{shard="a",state="ready"}"#, 1.0),
        (r#"roompin_shard_state{shard="a",state="down"}"#, 0.0),
        (r#"roompin_shard_weight{shard="a"}"#, 10_000.0),
        (r#"roompin_shard_present{shard="a"}"#, 1.0),
        (r#"roompin_discovery_answers_total{source="static"}"#, 1.0),
        (r#"roompin_config_reloads_total{result="ok"}"#, 1.0),
        (r#"roompin_config_reloads_total{result="error"}"#, 1.0),
        ("roompin_config_last_reload_successful", 1.0),
        ("roompin_ready", 1.0),
    ] {
        assert_eq!(metrics.get(series), Some(expected), "{series}\n{}", metrics.0);
    }
    for (series, minimum) in [
        (r#"roompin_tunnel_bytes_total{direction="to_shard",shard="a"}"#, 7.0),
        (r#"roompin_tunnel_bytes_total{direction="to_client",shard="a"}"#, 7.0),
        (r#"roompin_probe_results_total{probe="tcp",result="ok",shard="a"}"#, 1.0),
        (r#"roompin_probe_duration_seconds_count{probe="tcp"}"#, 2.0),
        (r#"roompin_connect_seconds_count{shard="a"}"#, 1.0),
        ("roompin_decision_seconds_count", 45.0),
        ("roompin_snapshot_size_bytes", 20.0 * 41.0),
        ("roompin_snapshot_last_success_timestamp_seconds", 1.7e9),
        ("roompin_connections_total", 3.0),
        ("roompin_connections_open", 1.0),
    ] {
        assert!(metrics.get(series) >= Some(minimum), "{series}: {:?}\n{}", metrics.get(series), metrics.0);
    }

    // A shard fails its health checks, and its room moves on the next request.
    b.stop().await;
    proxy.until_state("b", "down").await;
    assert_eq!(proxy.visit(rooms_on_b[0]).await, "a");
    let metrics = proxy.metrics().await;
    assert_eq!(metrics.get(r#"roompin_pins_moved_total{cause="shard_down",to="a"}"#), Some(1.0));
    assert_eq!(metrics.get(r#"roompin_shard_state{shard="b",state="down"}"#), Some(1.0));
    assert!(metrics.get(r#"roompin_probe_results_total{probe="tcp",result="failed",shard="b"}"#) >= Some(1.0));

    // Without requests, all pins expire except the one with an open tunnel.
    assert!(proxy.reload(&with(&both, "{ttl: 1s}")).await);
    let metrics = proxy
        .until_metrics("pins expire", |m| {
            m.get("roompin_table_entries") == Some(1.0) && m.get("roompin_pins_expired_total") == Some(19.0)
        })
        .await;
    assert_well_formed(metrics).await;

    // The series of a removed shard are deleted. If it still has a tunnel, they are deleted when the tunnel closes.
    assert!(proxy.reload(&with(&fixed([&a]), "{}")).await);
    let about = |m: &Metrics, name: &str| {
        // The report of an incident outlasts its shard.
        let mut series = m.0.lines().filter(|line| !line.starts_with(r#"roompin_findings{kind="incident""#));
        series.any(|line| ["shard", "to", "from"].iter().any(|label| line.contains(&format!("{label}=\"{name}\""))))
    };
    proxy.until_metrics("the series of b are gone", |m| !about(m, "b")).await;
    let d = stub("d").await;
    assert!(proxy.reload(&with(&fixed([&d]), "{}")).await);
    proxy.until_shard("a", "is gone", serde_json::Value::is_null).await;
    let metrics =
        proxy.until_metrics("a is absent", |m| m.get(r#"roompin_shard_present{shard="a"}"#) == Some(0.0)).await;
    assert_eq!(metrics.get(r#"roompin_tunnels_open{shard="a"}"#), Some(1.0), "{}", metrics.0);
    kept.leave().await;
    assert_well_formed(proxy.until_metrics("the series of a are gone", |m| !about(m, "a")).await).await;
}
