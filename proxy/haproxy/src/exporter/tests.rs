//! Checks that the values match Roompin's own metrics. `tests/proxy/operators` compares names and labels with a real
//! HAProxy.

use std::path::Path;

use prometheus::{Opts, Registry};
use testkit::repository::assert_matches_golden_file;

use super::*;

fn exposition() -> String {
    let registry = Registry::new();
    let counters = |name: &str, labels: &[&str], values: &[(&[&str], u64)]| {
        let family = prometheus::IntCounterVec::new(Opts::new(name, "x"), labels).unwrap();
        for (labels, value) in values {
            family.with_label_values(labels).inc_by(*value);
        }
        registry.register(Box::new(family)).unwrap();
    };
    counters(
        "roompin_requests_total",
        &["shard", "outcome"],
        &[(&["a", "2xx"], 7), (&["b", "2xx"], 1), (&["a", "connect_failed"], 2)],
    );
    counters("roompin_tunnels_total", &["shard", "outcome"], &[(&["a", "opened"], 3), (&["a", "refused"], 1)]);
    counters(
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
    counters("roompin_pins_moved_away_total", &["from"], &[(&["a"], 4)]);
    let gauges = |name: &str, labels: &[&str], values: &[(&[&str], i64)]| {
        let family = prometheus::IntGaugeVec::new(Opts::new(name, "x"), labels).unwrap();
        for (labels, value) in values {
            family.with_label_values(labels).set(*value);
        }
        registry.register(Box::new(family)).unwrap();
    };
    gauges("roompin_shard_weight", &["shard"], &[(&["a"], 10_000), (&["b"], 0)]);
    gauges("roompin_shard_state", &["shard", "state"], &[(&["a", "draining"], 1), (&["b", "down"], 1)]);
    gauges("roompin_shard_queue", &["shard"], &[(&["a"], 3), (&["b"], 1)]);
    gauges("roompin_members", &["state"], &[(&["ready"], 2), (&["joining"], 1)]);
    gauges("process_start_time_seconds", &[], &[(&[], 100)]);
    encode(&registry.gather(), &HaproxyNames::default(), 160.5)
}

#[test]
fn values_match_golden_file_and_types_match_names() {
    let exposition = exposition().replace(env!("CARGO_PKG_VERSION"), "VERSION");
    assert_matches_golden_file(&exposition, &Path::new(env!("CARGO_MANIFEST_DIR")).join("src/exporter/tests.txt"));
    for line in exposition.lines().filter_map(|line| line.strip_prefix("# TYPE ")) {
        let (name, kind) = line.split_once(' ').unwrap();
        assert_eq!(kind == "counter", name.ends_with("_total"), "{line}");
        assert_eq!(exposition.matches(&format!("# TYPE {name} ")).count(), 1, "{line}");
    }
}
