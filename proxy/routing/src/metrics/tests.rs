use common::metrics::{Label, encode};
use router_core::registry::ShardInput;

use super::*;
use crate::fixtures;

#[test]
fn removed_shard_has_no_series() {
    let (metrics, router) = (Metrics::default(), fixtures::router(fixtures::settings(), &["a", "b"], fixtures::NOW));
    let series_of_a = || {
        metrics.sample(&router);
        let text = encode(&metrics.registry().gather());
        text.lines().filter(|line| line.contains("=\"a\"")).map(str::to_owned).collect::<Vec<_>>()
    };
    assert!(series_of_a().len() > 10);
    let [a, b] = ["a", "b"].map(|name| router.shards().by_name(name).unwrap().id);
    for probe in [ProbeKind::Tcp, ProbeKind::Http, ProbeKind::Agent] {
        metrics.probed(a, probe, true, Duration::from_millis(2));
    }
    metrics.pin_moved(b, a, Cause::Operator);
    metrics.shard(a).requests.inc(RequestOutcome::Success);
    let list = |names: &[&str], seconds| {
        let now = fixtures::NOW + Duration::from_secs(seconds);
        router.handle(fixtures::listed(names.iter().copied().map(fixtures::shard).collect()), now);
        router.handle(ShardInput::Tick, now + Duration::from_millis(1));
    };
    list(&["b"], 100);
    assert_eq!(series_of_a(), [""; 0]);
    // Late increments must not recreate the series, or count towards another shard or a re-added one.
    metrics.shard(a).requests.inc(RequestOutcome::Success);
    assert_eq!(series_of_a(), [""; 0]);
    list(&["a", "b"], 200);
    let requests = r#"roompin_requests_total{outcome="2xx",shard="a"} 0"#;
    assert!(series_of_a().iter().any(|line| line == requests));
}

#[test]
fn status_codes_map_to_outcome_classes() {
    let class = |status| RequestOutcome::from_status(status).as_str();
    let classes = ["1xx", "2xx", "3xx", "4xx", "5xx", "shard_failed", "shard_failed"];
    assert_eq!([101, 204, 304, 499, 503, 600, 0].map(class), classes);
}
