use super::*;

crate::metrics! {
    struct Totals {
        /// A help text
        /// with two lines.
        seconds: Histogram = "seconds" buckets [0.5],
        /// Listed.
        listed: IntCounterVec = "listed_total" ["kind" = ["a", "b"]],
        /// Unlisted.
        unlisted: IntCounterVec = "unlisted_total" ["kind"],
    }
}

crate::metrics! {
    struct Server in Servers {
        /// Checks.
        checks: [Counters<Success>; 2] = "checks_total" ["server", "probe" = ["tcp", "http"], "result"],
    }
}

fn series(registry: &Registry) -> Vec<String> {
    encode(&registry.gather()).lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
}

#[test]
fn declaration_determines_help_buckets_and_initial_series() {
    let registry = Registry::new();
    let totals = Totals::register(&registry);
    totals.seconds.observe(1.0);
    totals.listed.with_label_values(&["b"]).inc();

    assert!(encode(&registry.gather()).contains("# HELP seconds A help text with two lines.\n"));
    let expected = [
        r#"listed_total{kind="a"} 0"#,
        r#"listed_total{kind="b"} 1"#,
        r#"seconds_bucket{le="0.5"} 0"#,
        r#"seconds_bucket{le="+Inf"} 1"#,
        "seconds_sum 1",
        "seconds_count 1",
    ];
    assert_eq!(series(&registry), expected);

    totals.unlisted.with_label_values(&["c"]).inc();
    assert_eq!(series(&registry)[expected.len()..], [r#"unlisted_total{kind="c"} 1"#]);
}

#[test]
fn series_of_a_key_are_created_and_removed_together() {
    let registry = Registry::new();
    let servers = Servers::register(&registry);
    let [removed, kept] = ["removed", "kept"].map(|name| servers.get(&[name]));
    servers.remove(&["removed"]);
    removed.checks[0].inc(Success::Ok);
    kept.checks[1].inc(Success::Ok);

    let expected = [
        r#"checks_total{probe="http",result="error",server="kept"} 0"#,
        r#"checks_total{probe="http",result="ok",server="kept"} 1"#,
        r#"checks_total{probe="tcp",result="error",server="kept"} 0"#,
        r#"checks_total{probe="tcp",result="ok",server="kept"} 0"#,
    ];
    assert_eq!(series(&registry), expected);
}
