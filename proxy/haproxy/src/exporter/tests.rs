//! Checks that the values match Roompin's own metrics. `tests/proxy/operators` compares them with a real HAProxy.

use std::{path::Path, time::Duration};

use prometheus::{HistogramOpts, HistogramVec, IntCounterVec, IntGaugeVec, Opts, Registry};
use proxy_routing::metrics::{CheckStatus, RecentStatus};
use testkit::repository::assert_matches_golden_file;

use super::*;

const NOW: Timestamp = Timestamp(160_500);

/// A proxy with the shards `a` and `b`.
struct Site {
    registry: Registry,
    health: Health,
    settings: Settings,
    exporter: Exporter,
}

impl Site {
    fn new() -> Self {
        let shards = ["a", "b"].map(|name| (name.to_owned(), RecentStatus::default())).into();
        let settings = Settings {
            names: HaproxyNames::default(),
            max_connections: 500,
            shard_connections: None,
            queue: 10,
            check: Some(ProbeKind::Http),
        };
        let health = Health { shards, ..Health::default() };
        let site = Self { registry: Registry::new(), health, settings, exporter: Exporter::default() };
        site.gauges("roompin_shard_weight", &["shard"], &[(&["a"], 10_000), (&["b"], 0)]);
        site
    }

    fn counters(&self, name: &str, labels: &[&str], values: &[(&[&str], u64)]) -> IntCounterVec {
        let family = IntCounterVec::new(Opts::new(name, "x"), labels).unwrap();
        for (labels, value) in values {
            family.with_label_values(labels).inc_by(*value);
        }
        self.registry.register(Box::new(family.clone())).unwrap();
        family
    }

    fn gauges(&self, name: &str, labels: &[&str], values: &[(&[&str], i64)]) -> IntGaugeVec {
        let family = IntGaugeVec::new(Opts::new(name, "x"), labels).unwrap();
        for (labels, value) in values {
            family.with_label_values(labels).set(*value);
        }
        self.registry.register(Box::new(family.clone())).unwrap();
        family
    }

    fn scrape(&mut self) -> String {
        self.exporter.encode(&self.registry.gather(), &self.health, &self.settings, NOW)
    }

    /// Scrapes the proxy, and returns the value of the first series that starts with `prefix`.
    fn value(&mut self, prefix: &str) -> f64 {
        let text = self.scrape();
        let line = text.lines().find(|line| line.starts_with(prefix)).unwrap_or_else(|| panic!("{prefix}\n{text}"));
        line.rsplit_once(' ').unwrap().1.parse().unwrap()
    }
}

fn exposition() -> String {
    let mut site = Site::new();
    site.counters(
        "roompin_requests_total",
        &["shard", "outcome"],
        &[
            (&["a", "2xx"], 7),
            (&["b", "2xx"], 1),
            (&["a", "connect_failed"], 2),
            (&["b", "shard_timeout"], 20),
            (&["b", "shard_failed"], 40),
            (&["b", "client_gone"], 80),
        ],
    );
    site.counters("roompin_tunnels_total", &["shard", "outcome"], &[(&["a", "opened"], 3), (&["a", "refused"], 1)]);
    site.counters(
        "roompin_front_refusals_total",
        &["reason"],
        &[
            (&["bad_request"], 5),
            (&["table_full"], 6),
            (&["unreachable"], 2),
            (&["too_many_connections"], 9),
            (&["body_too_large"], 100),
            (&["source_connections"], 1000),
        ],
    );
    site.counters("roompin_route_requests_total", &["route", "outcome"], &[(&["0", "3xx"], 10_000)]);
    site.counters("roompin_pins_moved_away_total", &["from"], &[(&["a"], 4)]);
    site.counters("roompin_pins_moved_total", &["to", "cause"], &[(&["b", "operator"], 1), (&["b", "split"], 3)]);
    site.counters(
        "roompin_shard_bytes_total",
        &["shard", "direction"],
        &[(&["a", "to_shard"], 300), (&["a", "to_client"], 5000), (&["b", "to_client"], 70)],
    );
    site.gauges("roompin_shard_state", &["shard", "state"], &[(&["a", "draining"], 1), (&["b", "down"], 1)]);
    site.gauges("roompin_shard_queue", &["shard"], &[(&["a"], 3), (&["b"], 1)]);
    site.gauges("roompin_members", &["state"], &[(&["ready"], 2), (&["joining"], 1)]);
    site.gauges("process_start_time_seconds", &[], &[(&[], 100)]);

    site.settings.shard_connections = Some(200);
    site.health.site.observe(true, Timestamp(100_000));
    site.health.shards.get_mut("a").unwrap().outages.observe(false, Timestamp(100_000));
    // `b` was down at the start, and twice since.
    let b = site.health.shards.get_mut("b").unwrap();
    for (is_down, second) in [(true, 100), (false, 101), (true, 110), (true, 112), (false, 114), (true, 150)] {
        b.outages.observe(is_down, Timestamp(second * 1000));
    }
    b.checks[ProbeKind::Tcp as usize] = Some((CheckStatus::Connected, Duration::from_millis(1)));
    b.checks[ProbeKind::Http as usize] = Some((CheckStatus::WrongStatus, Duration::from_millis(25)));
    b.retries = 6;
    site.scrape()
}

#[test]
fn values_match_golden_file_and_types_match_names() {
    let exposition = exposition().replace(env!("CARGO_PKG_VERSION"), "VERSION");
    for line in exposition.lines().filter_map(|line| line.strip_prefix("# TYPE ")) {
        let (name, kind) = line.split_once(' ').unwrap();
        assert_eq!(kind == "counter", name.ends_with("_total"), "{line}");
        assert_eq!(exposition.matches(&format!("# TYPE {name} ")).count(), 1, "{line}");
    }
    let series: String = exposition.split_inclusive('\n').filter(|line| !line.starts_with('#')).collect();
    assert_matches_golden_file(&series, &Path::new(env!("CARGO_MANIFEST_DIR")).join("src/exporter/tests.txt"));
}

#[test]
fn totals_do_not_fall_when_a_shard_is_removed_or_returns() {
    let mut site = Site::new();
    let requests =
        site.counters("roompin_requests_total", &["shard", "outcome"], &[(&["a", "5xx"], 7), (&["b", "5xx"], 30)]);
    let totals = |site: &mut Site| {
        [
            r#"haproxy_backend_http_responses_total{proxy="shards",code="5xx"}"#,
            r#"haproxy_frontend_http_responses_total{proxy="frontend",code="5xx"}"#,
            "haproxy_process_requests_total",
        ]
        .map(|series| site.value(series))
    };
    assert_eq!(totals(&mut site), [37.0; 3]);

    // The shard is removed, and returns before the next scrape.
    requests.remove_label_values(&["b", "5xx"]).unwrap();
    requests.with_label_values(&["b", "5xx"]).inc_by(2);
    assert_eq!(totals(&mut site), [39.0; 3]);

    requests.remove_label_values(&["b", "5xx"]).unwrap();
    site.health.shards.remove("b");
    requests.with_label_values(&["a", "5xx"]).inc();
    assert_eq!(totals(&mut site), [40.0; 3]);
}

#[test]
fn average_follows_the_latest_responses() {
    const AVERAGE: &str = r#"haproxy_server_response_time_average_seconds{proxy="shards",server="a"}"#;
    let mut site = Site::new();
    let times = HistogramVec::new(HistogramOpts::new("roompin_response_seconds", "x"), &["shard", "kind"]).unwrap();
    site.registry.register(Box::new(times.clone())).unwrap();
    let respond =
        |kind, count, seconds| (0..count).for_each(|_| times.with_label_values(&["a", kind]).observe(seconds));
    assert_eq!(site.value(AVERAGE), 0.0);

    respond("page", 3, 0.25);
    respond("websocket", 1, 1.25);
    assert_eq!([site.value(AVERAGE), site.value(AVERAGE)], [0.5; 2]);

    respond("page", 100_000, 0.25);
    assert_eq!(site.value(AVERAGE), 0.25);
    // The mean since the start would hardly change.
    respond("page", 2_000, 2.0);
    assert!((1.9..2.0).contains(&site.value(AVERAGE)));
    assert_eq!(site.value("haproxy_backend_response_time_average_seconds"), site.value(AVERAGE));
}

#[test]
fn peak_remains_and_an_unset_limit_has_no_series() {
    let mut site = Site::new();
    let open = site.gauges("roompin_tunnels_open", &["shard"], &[(&["a"], 5), (&["b"], 2)]);
    site.scrape();
    open.with_label_values(&["a"]).set(1);

    assert_eq!(site.value("haproxy_server_current_sessions"), 1.0);
    assert_eq!([site.value("haproxy_server_max_sessions"), site.value("haproxy_backend_max_sessions")], [5.0, 7.0]);
    // A rule that divides by a limit of 0 would always fire.
    assert!(!site.scrape().contains("haproxy_server_limit_sessions"));
}
