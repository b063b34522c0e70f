//! The access log is machine-readable and never reveals a room name.

use serde_json::Value;

use crate::support::{TestProxy, fixed, stub, until, wire::upgrade};

/// Sends every kind of request, with `Sekrit` in room names and `t0ken` in queries.
async fn send_traffic(proxy: &TestProxy) {
    for path in [
        "/http-bind?room=Sekrit1&token=t0ken",
        "/acme/http-bind?room=Sekrit%C3%A9&token=t0ken",
        "/Sekrit1?jwt=t0ken",
        "/acme/Sekrit2",
        "/Sekrit1?room=Sekrit1",
        "/config.js?room=Sekrit1",
        "/etherpad/p/Sekrit1/export/pdf",
        "/libs/app.js",
        "/about/health",
        "/_health",
    ] {
        assert_eq!(proxy.get(path).await.status, 200, "{path}");
    }
    let mut tunnel = proxy.tunnel("Sekrit1").await;
    tunnel.shard_name().await;
    tunnel.leave().await;
    proxy.until_logged(&["roompin_access", "tunnel", "end"]).await;
}

fn assert_no_secrets(log: &str) {
    let lower = log.to_lowercase();
    assert!(!lower.contains("sekrit") && !lower.contains("t0ken"), "{log}");
}

/// The fields of each line are tested in `operators/logs.rs`. The text format has the same fields.
#[tokio::test]
async fn access_setting_selects_the_logged_requests() {
    let a = stub("a").await;
    let with = |log: &str| format!("{}log: {{{log}}}\n", fixed([&a]));
    let proxy = TestProxy::start(&with("format: json, access: all")).await;
    send_traffic(&proxy).await;
    until("a log line for each request", async || proxy.process.log().matches(r#""message":"request""#).count() == 10)
        .await;
    let log = proxy.process.log();
    assert_no_secrets(&log);
    let lines = log.lines().map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}")));
    let lines: Vec<Value> = lines.collect();
    let key = proxy.json("/v1/rooms/Sekrit1").await["key"].take();
    let mut seen = Vec::new();
    for line in lines.iter().filter(|line| line["message"] == "request") {
        assert_eq!((&line["status"], &line["shard"]), (&200.into(), &"a".into()), "{line}");
        assert!(line["total_ms"].is_number() && line["bytes"].is_number(), "{line}");
        let room = match line["room"].as_str() {
            Some("-") => "none",
            room if room == key.as_str() => "Sekrit1",
            _ => "another",
        };
        seen.push(format!("{} {} {room}", line["path"].as_str().unwrap(), line["pin"].as_str().unwrap()));
    }
    // Lines from different connections may be logged in any order.
    seen.sort();
    let expected = [
        "/* found Sekrit1",
        "/* page Sekrit1",
        "/_health none none",
        "/about/health none none",
        "/acme/* page another",
        "/acme/http-bind made another",
        "/config.js found Sekrit1",
        "/etherpad/p/* none none",
        "/http-bind made Sekrit1",
        "/libs/app.js none none",
    ];
    assert_eq!(seen, expected);
    let tunnel = lines.iter().find(|line| line["message"] == "tunnel").unwrap();
    assert_eq!((&tunnel["room"], &tunnel["end"]), (&key, &"shard".into()), "a WebSocket's server closes first");

    // Reload twice: first with the access log off, then in text format without health checks.
    let count = || proxy.process.log().matches("roompin_access").count();
    assert!(proxy.reload(&with("access: off")).await);
    let so_far = count();
    proxy.visit("Sekrit1").await;
    // The proxy decides whether to log a request after it has sent the response.
    proxy.until_no_connections().await;
    assert!(proxy.reload(&with("access: requests")).await);
    assert_eq!(proxy.get("/_health").await.status, 200);
    proxy.visit("Sekrit1").await;
    until("a log line in text format", async || proxy.process.log().contains(" roompin_access: request ")).await;
    assert_eq!(count(), so_far + 1);
}

/// Each failed request logs exactly one line, and a successful start logs no warning.
#[tokio::test]
async fn failed_request_logs_one_line() {
    let a = stub("a").await;
    let shards = fixed([&a]);
    let more = "probes: {http: off, tcp: {interval: 10s, fall: 9}}\nupstream: {connect_attempts: 1}\n";
    let proxy = TestProxy::start(&format!("{shards}{more}")).await;
    proxy.visit("Sekrit1").await;
    proxy.until_logged(&["roompin_access", "status=200"]).await;
    // The last line of the start-up can follow the first request.
    proxy.until_logged(&["status page:"]).await;
    let log = proxy.process.log();
    assert!(!log.contains(" WARN ") && !log.contains(" ERROR "), "{log}");
    a.stop().await;
    let lines = || proxy.process.log().lines().skip(log.lines().count()).map(str::to_owned).collect::<Vec<_>>();
    for n in 1..=3 {
        assert_eq!(proxy.get("/http-bind?room=Sekrit1").await.status, 503);
        until("the request to be logged", async || lines().len() == n).await;
    }
    assert_eq!(proxy.send_raw(upgrade("Sekrit1", "")).await.status, 503);
    until("the request to be logged", async || lines().len() == 4).await;
    for line in lines() {
        let parts = [" INFO roompin_access: request ", "status=503", "error=the shard cannot be reached"];
        assert!(parts.iter().all(|part| line.contains(part)), "{line}");
    }
    // Without an access log, failures are logged as rate-limited warnings.
    assert!(proxy.reload(&format!("{shards}{more}log: {{access: off}}\n")).await);
    let before = lines().len();
    for _ in 0..5 {
        assert_eq!(proxy.get("/http-bind?room=Sekrit1").await.status, 503);
    }
    until("a warning", async || lines().len() > before).await;
    assert!(lines()[before].contains("request failed: the shard cannot be reached"), "{:?}", lines());
    assert_eq!(lines().len(), before + 1);
    assert_no_secrets(&proxy.process.log());
}
