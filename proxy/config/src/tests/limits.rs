//! Tests of the configuration file's limits: the maximum is accepted, and exceeding it gives an error that names the
//! limit.

use std::fmt::Write;

use super::{SHARD, errors, parse};

#[test]
fn every_static_shard_may_use_aliases() {
    let mut text = "shards:\n  static:\n    - {name: s0, address: &a '10.0.0.1:80', weight: &w 7}\n".to_owned();
    for n in 1..4096 {
        writeln!(text, "    - {{name: s{n}, address: *a, weight: *w}}").unwrap();
    }
    let shards = parse(&text).unwrap().config.shards.fixed;
    assert_eq!((shards.len(), shards[4095].weight), (4096, 7));
}

#[test]
fn errors_name_the_yaml_limit() {
    let mut bomb = String::from("a: &a [x,x,x,x,x,x,x,x,x,x]\n");
    for (name, of) in ('b'..='k').zip('a'..) {
        writeln!(bomb, "{name}: &{name} [{}]", vec![format!("*{of}"); 10].join(",")).unwrap();
    }
    let nested = |depth| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
    let list = |nodes: usize| format!("[{}]", "x,".repeat(nodes - 1));
    let (deep, wide, parsed) = ("more than 16 levels", "more than 250000 keys and values", "must be a section");
    for (text, expected) in [
        (bomb, wide),
        (list(250_000), parsed),
        (list(250_001), wide),
        (format!("[&a {}, {}]", "x".repeat(500_000), "*a,".repeat(200)), "larger than 64MiB"),
        (nested(16), parsed),
        (nested(17), deep),
        (format!("[&a {}, [*a]]", nested(15)), deep),
        ("[".repeat(100_000), deep),
        ("{a: ".repeat(10_000), deep),
        ("- ".repeat(10_000), deep),
        ("&a [*a]".into(), "not readable as YAML"),
    ] {
        let got = errors(&text);
        assert!(got.contains(expected) && got.len() < 300, "{text:.40}: {got}");
    }
}

#[test]
fn errors_name_the_maximum_length_of_a_value() {
    for (text, max) in [
        (format!("{SHARD}probes: {{http: {{path: @}}}}"), 1024),
        (format!("{SHARD}haproxy: {{name: @, table: t, peers: [{{name: p}}]}}"), 255),
        ("shards: {kubernetes: [{selector: @}]}".to_owned(), 1024),
        ("shards: {kubernetes: [{shard_label: @}]}".to_owned(), 317),
    ] {
        let with = |length: usize| text.replace('@', &format!("/{}", "x".repeat(length - 1)));
        parse(&with(max)).unwrap();
        assert!(errors(&with(max + 1)).ends_with(&format!("at most {max} are accepted")), "{text}");
    }
}

#[test]
fn at_most_1000_routes_are_accepted() {
    let routes = |count: usize| format!("routes:\n{}", "  - {path: /a, respond: 404}\n".repeat(count));
    assert_eq!(super::with_shard(&routes(1000)).config.routes.len(), 1000);
    let message = errors(&format!("{}{}", SHARD, routes(1001)));
    assert_eq!(message, "roompin.yaml:3:3: routes: has 1001 items, at most 1000 are accepted");
}
