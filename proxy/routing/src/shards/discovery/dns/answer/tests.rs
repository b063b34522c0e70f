use super::*;

const DEFAULTS: Defaults = Defaults {
    weight: 100,
    agent_port: Some(6060),
    labels: Labels { release: None, region: None, awaits_replacement: false },
};

fn srv(priority: u16, weight: u16, port: u16, target: &str) -> Srv {
    Srv { priority, target: target.into(), port, weight }
}

fn address_map(entries: &[(&str, &[&str])]) -> BTreeMap<String, Vec<IpAddr>> {
    entries.iter().map(|(target, ips)| ((*target).into(), ips.iter().map(|ip| ip.parse().unwrap()).collect())).collect()
}

fn shards(records: Vec<Srv>, addresses: &BTreeMap<String, Vec<IpAddr>>) -> (Vec<ShardSpec>, Vec<DiscoveryError>) {
    let mut problems = Vec::new();
    let records = bounded(records, &mut problems);
    let shards = srv_shards("_http._tcp.test", &records, addresses, &DEFAULTS, &mut problems);
    (shards, problems)
}

fn names(shards: &[ShardSpec]) -> Vec<&str> {
    shards.iter().map(|shard| shard.name.as_str()).collect()
}

#[test]
fn each_target_is_a_shard_with_its_relative_name() {
    let addresses = address_map(&[("web-0.test", &["10.0.0.2", "10.0.0.1"]), ("web-1.test", &["fd00::1", "10.0.0.3"])]);
    let (shards, problems) = shards(vec![srv(0, 33, 80, "web-1.test"), srv(0, 33, 80, "web-0.test")], &addresses);
    assert_eq!(names(&shards), ["web-0", "web-1"]);
    assert_eq!(shards[0].addresses, ["10.0.0.1:80".parse().unwrap(), "10.0.0.2:80".parse().unwrap()]);
    assert_eq!(shards[1].addresses, ["10.0.0.3:80".parse().unwrap(), "[fd00::1]:80".parse().unwrap()]);
    assert!(shards.iter().all(|shard| shard.weight == 33 && shard.agent_port == Some(6060)));
    assert_eq!(problems, []);
}

#[test]
fn record_order_does_not_affect_shards() {
    let records: Vec<_> = (0..5).map(|i| srv(0, 1, 80, &format!("s{i}.test"))).collect();
    let addresses: BTreeMap<_, _> = (0..5)
        .map(|i| (format!("s{i}.test"), vec![IpAddr::from([10, 0, 0, i]), IpAddr::from([10, 0, 1, i])]))
        .collect();
    let mut rotated = records.clone();
    rotated.rotate_left(2);
    let turned = addresses.iter().map(|(k, v)| (k.clone(), v.iter().rev().copied().collect())).collect();
    assert_eq!(shards(records, &addresses), shards(rotated, &turned));
}

#[test]
fn shard_name_is_relative_to_the_service_domain() {
    let kubernetes = "_http._tcp.web.ns.svc.cluster.local";
    let name = |service, target| relative_name(domain(service), target);
    assert_eq!(name(kubernetes, "web-0.web.ns.svc.cluster.local"), "web-0");
    assert_eq!(name(kubernetes, "10-0-0-1.web.ns.svc.cluster.local"), "10-0-0-1");
    assert_eq!(name(kubernetes, "web.ns.svc.cluster.local"), "web.ns.svc.cluster.local", "the domain itself");
    assert_eq!(name("_http._tcp.test", "web.a.test"), "web.a");
    assert_eq!(name("_http._tcp.a.test", "web.b.test"), "web.b.test");
    assert_eq!(name("_http._tcp.a.test", "web-a.test"), "web-a.test", "a different domain with the same suffix");
    assert_eq!(name("_http._tcp", "web.test"), "web.test");
}

/// A renamed shard would lose its rooms, and replicas that got different responses would disagree on the names.
#[test]
fn shard_name_does_not_depend_on_other_targets() {
    let addresses = address_map(&[("web.a.test", &["10.0.0.1"]), ("web.b.test", &["10.0.0.2"])]);
    let (a, b) = (srv(0, 1, 80, "web.a.test"), srv(0, 1, 80, "web.b.test"));
    assert_eq!(names(&shards(vec![a.clone()], &addresses).0), ["web.a"]);
    assert_eq!(names(&shards(vec![a, b], &addresses).0), ["web.a", "web.b"]);
}

#[test]
fn records_determine_weight_and_state() {
    let addresses = address_map(&[("a.test", &["10.0.0.1"]), ("b.test", &["10.0.0.2"]), ("c.test", &["10.0.0.3"])]);
    for (records, expected) in [
        // Weight 0 selects the default, and large weights are capped.
        (
            vec![srv(0, 0, 80, "a.test"), srv(0, 65_535, 80, "b.test"), srv(0, 7, 80, "c.test")],
            "a ready 100 [10.0.0.1:80]; b ready 256 [10.0.0.2:80]; c ready 7 [10.0.0.3:80]",
        ),
        // Targets with higher priority numbers are draining, and only a target's lowest number counts.
        (
            vec![srv(20, 1, 80, "a.test"), srv(10, 1, 80, "b.test"), srv(20, 9, 80, "b.test")],
            "a draining 1 [10.0.0.1:80]; b ready 1 [10.0.0.2:80]",
        ),
        // Each port of a target is a server of its own.
        (
            vec![srv(0, 1, 81, "a.test"), srv(0, 5, 80, "a.test")],
            "a_80 ready 5 [10.0.0.1:80]; a_81 ready 1 [10.0.0.1:81]",
        ),
        // The root target means that the service is not available.
        (vec![srv(0, 0, 0, "")], ""),
    ] {
        let shards = shards(records, &addresses).0.into_iter();
        let shown = shards.map(|ShardSpec { name, state, weight, addresses, .. }| {
            format!("{name} {} {weight} {addresses:?}", state.as_str())
        });
        assert_eq!(shown.collect::<Vec<_>>().join("; "), expected);
    }
}

#[test]
fn unusable_targets_are_skipped_and_reported() {
    let addresses = address_map(&[("b d.test", &["10.0.0.1"]), ("ok.test", &["10.0.0.2"])]);
    let records = vec![srv(0, 1, 80, "b d.test"), srv(0, 1, 80, "lost.test"), srv(0, 1, 80, "ok.test")];
    let (shards, problems) = shards(records, &addresses);
    assert_eq!(names(&shards), ["ok"]);
    assert_eq!(problems.iter().map(DiscoveryError::kind).collect::<Vec<_>>(), ["name", "address"]);
}

#[test]
fn excess_records_are_truncated_deterministically() {
    let records: Vec<_> = (0..5_000).map(|i| srv(0, 1, 80, &format!("s{i:04}.test"))).collect();
    let mut shuffled = records.clone();
    shuffled.reverse();
    let (mut first, mut second) = (Vec::new(), Vec::new());
    let kept = bounded(records, &mut first);
    assert_eq!(kept.len(), MAX_RECORDS);
    assert_eq!(kept, bounded(shuffled, &mut second));
    assert_eq!(first, [DiscoveryError::TooMany { found: 5_000, taken: MAX_RECORDS }]);
}
