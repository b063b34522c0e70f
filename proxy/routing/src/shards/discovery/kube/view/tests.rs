use serde_json::{Value, json};

use super::*;
use crate::shards::discovery::kube::tests::source;

fn service(name: &str, labels: &Value) -> Arc<Service> {
    let service = json!({
        "metadata": {"name": name, "namespace": "jitsi", "labels": labels},
        "spec": {"ports": [{"name": "http", "port": 80, "targetPort": "web"}, {"name": "metrics", "port": 9888}]},
    });
    Arc::new(serde_json::from_value(service).unwrap())
}

fn slice(service: &str, endpoints: &Value) -> Arc<EndpointSlice> {
    let slice = json!({
        "metadata": {"namespace": "jitsi", "labels": {"kubernetes.io/service-name": service}},
        "addressType": "IPv4",
        "endpoints": endpoints,
        "ports": [{"name": "metrics", "port": 9888}, {"name": "http", "port": 8000, "protocol": "TCP"}],
    });
    Arc::new(serde_json::from_value(slice).unwrap())
}

fn pods(addresses: &[&str]) -> Value {
    addresses.iter().map(|ip| json!({"addresses": [ip], "conditions": {"ready": true}})).collect()
}

fn labelled(shard: &str, state: &str) -> Value {
    json!({"apps.jit.si/shard": shard, "apps.jit.si/shard-state": state})
}

fn view_of(services: &[Arc<Service>], slices: &[Arc<EndpointSlice>]) -> View {
    shards(services, slices, &[], &source(), &BTreeMap::new())
}

/// Formats each shard as `name state addresses`.
fn describe(view: &View) -> Vec<String> {
    let line = |shard: &ShardSpec| {
        let addresses: Vec<String> = shard.addresses.iter().map(ToString::to_string).collect();
        format!("{} {} {}", shard.name, shard.state.as_str(), addresses.join(","))
    };
    view.shards.values().map(line).collect()
}

fn kinds(view: &View) -> Vec<&'static str> {
    view.problems.iter().map(DiscoveryError::kind).collect()
}

#[test]
fn name_and_state_come_from_labels_and_addresses_from_slices() {
    let services = [
        service("x-0-web", &labelled("x-0", "ready")),
        service("x-1-web", &labelled("x-1", "draining")),
        service("x-2-web", &labelled("x-2", "starting")),
        service("plain", &json!({"app": "web"})),
    ];
    let slices = [
        slice("x-1-web", &pods(&["10.0.1.1"])),
        slice("x-0-web", &pods(&["10.0.0.2"])),
        slice("x-0-web", &pods(&["10.0.0.1"])),
        slice("x-2-web", &pods(&["10.0.2.1"])),
        slice("plain", &pods(&["10.0.3.1"])),
        slice("of-another-service", &pods(&["10.0.9.9"])),
    ];
    let view = view_of(&services, &slices);
    let wanted = ["plain ready 10.0.3.1:8000", "x-0 ready 10.0.0.1:8000,10.0.0.2:8000", "x-1 draining 10.0.1.1:8000"];
    assert_eq!(describe(&view), wanted);
    assert_eq!(view.problems, []);
}

#[test]
fn endpoints_are_selected_as_in_kube_proxy() {
    let endpoints = json!([
        {"addresses": ["10.0.0.1"], "conditions": {"ready": true}},
        {"addresses": ["10.0.0.2"], "conditions": {"ready": false}},
        {"addresses": ["10.0.0.3"], "conditions": {"ready": false, "serving": true, "terminating": true}},
        {"addresses": ["10.0.0.4", "10.0.0.44"]},
        {"addresses": ["not-an-address"]},
    ]);
    let services = [service("web", &json!({}))];
    assert_eq!(describe(&view_of(&services, &[slice("web", &endpoints)])), ["web ready 10.0.0.1:8000,10.0.0.4:8000"]);

    let terminating =
        json!([{"addresses": ["10.0.0.3"], "conditions": {"ready": false, "serving": true, "terminating": true}}]);
    assert_eq!(describe(&view_of(&services, &[slice("web", &terminating)])), ["web ready 10.0.0.3:8000"]);
}

#[test]
fn port_matches_by_name_service_port_or_pod_port() {
    let services = [service("web", &json!({}))];
    let slices = [slice("web", &pods(&["10.0.0.1"]))];
    let at = |port| {
        let source = KubernetesSource { port: Some(port), ..source() };
        shards(&services, &slices, &[], &source, &BTreeMap::new())
    };
    assert_eq!(describe(&at(ServicePort::Name("metrics".into()))), ["web ready 10.0.0.1:9888"]);
    assert_eq!(describe(&at(ServicePort::Number(80))), ["web ready 10.0.0.1:8000"]);
    assert_eq!(describe(&at(ServicePort::Number(8000))), ["web ready 10.0.0.1:8000"]);
    assert_eq!(kinds(&at(ServicePort::Number(81))), ["address"]);
}

#[test]
fn pods_that_are_not_ready_keep_their_addresses() {
    let services = [service("x-0-web", &labelled("x-0", "ready"))];
    let first = view_of(&services, &[slice("x-0-web", &pods(&["10.0.0.1", "10.0.0.2"]))]);
    let drained = [service("x-0-web", &labelled("x-0", "draining"))];
    // The second pod has been deleted, and a new one is starting.
    let endpoints = json!([
        {"addresses": ["10.0.0.1"], "conditions": {"ready": false, "serving": false}},
        {"addresses": ["10.0.0.3"], "conditions": {"ready": false, "serving": false}},
    ]);
    let second = shards(&drained, &[slice("x-0-web", &endpoints)], &[], &source(), &first.shards);
    assert_eq!((describe(&second), kinds(&second)), (vec!["x-0 draining 10.0.0.1:8000".to_owned()], vec![]));
}

/// The cluster may reassign a deleted pod's address to a pod that is not part of the shard.
#[test]
fn service_without_pods_has_no_address() {
    let services = [service("x-0-web", &labelled("x-0", "ready"))];
    let first = view_of(&services, &[slice("x-0-web", &pods(&["10.0.0.1"]))]);
    for slices in [vec![], vec![slice("x-0-web", &pods(&[]))], vec![slice("x-1-web", &pods(&["10.0.0.1"]))]] {
        let empty = shards(&services, &slices, &[], &source(), &first.shards);
        assert_eq!((describe(&empty), kinds(&empty)), (vec![], vec!["address"]));
    }
    assert_eq!(describe(&shards(&[], &[], &[], &source(), &first.shards)), Vec::<String>::new());
}

#[test]
fn unknown_state_is_ignored_and_reported() {
    let slices = [slice("x-0-web", &pods(&["10.0.0.1"]))];
    let drained = view_of(&[service("x-0-web", &labelled("x-0", "drain"))], &slices);
    assert_eq!(describe(&drained), ["x-0 draining 10.0.0.1:8000"], "HAProxy's alias");

    let misspelt =
        shards(&[service("x-0-web", &labelled("x-0", "drianing"))], &slices, &[], &source(), &drained.shards);
    assert_eq!(describe(&misspelt), ["x-0 draining 10.0.0.1:8000"]);
    assert_eq!(kinds(&misspelt), ["state"]);
    assert!(misspelt.problems[0].to_string().contains("\"drianing\""), "{}", misspelt.problems[0]);
}

#[test]
fn services_of_one_shard_merge_with_the_stricter_state() {
    let services = [service("blue", &labelled("x-0", "ready")), service("green", &labelled("x-0", "draining"))];
    let slices = [slice("blue", &pods(&["10.0.0.1"])), slice("green", &pods(&["10.0.0.2"]))];
    assert_eq!(describe(&view_of(&services, &slices)), ["x-0 draining 10.0.0.1:8000,10.0.0.2:8000"]);
}

#[test]
fn shard_and_address_limits_are_enforced() {
    let services: Vec<_> = (0..MAX_SHARDS + 1).map(|n| service(&format!("web-{n:05}"), &json!({}))).collect();
    let many: Vec<String> = (0..=MAX_ADDRESSES).map(|n| format!("10.0.0.{n}")).collect();
    let many: Vec<&str> = many.iter().map(String::as_str).collect();
    let mut slices: Vec<_> = (1..MAX_SHARDS + 1).map(|n| slice(&format!("web-{n:05}"), &pods(&["10.0.0.1"]))).collect();
    slices.push(slice("web-00000", &pods(&many)));
    let view = view_of(&services, &slices);
    assert_eq!(view.shards.len(), MAX_SHARDS);
    assert_eq!(kinds(&view), ["bound", "bound"]);
    assert!(view.shards.values().all(|shard| shard.addresses.len() <= MAX_ADDRESSES));
}

#[test]
fn invalid_shard_name_is_reported() {
    let services = [service("web", &json!({"apps.jit.si/shard": ""}))];
    let view = view_of(&services, &[slice("web", &pods(&["10.0.0.1"]))]);
    assert_eq!((describe(&view), kinds(&view)), (vec![], vec!["name"]));
}

#[test]
fn release_and_region_come_from_labels() {
    let labels = json!({"apps.jit.si/release": "r1", "apps.jit.si/region": ""});
    let mut services = [service("a", &labels), service("b", &json!({}))];
    Arc::make_mut(&mut services[1]).annotations_mut().insert(AWAITS_REPLACEMENT.into(), "true".into());
    let slices = [slice("a", &pods(&["10.0.0.1"])), slice("b", &pods(&["10.0.0.2"]))];
    let label = |text| Label::new(text).ok();
    let of = |release, awaits_replacement| Labels { release: label(release), region: label("eu"), awaits_replacement };
    let source = KubernetesSource { labels: of("r2", false), ..source() };
    let view = shards(&services, &slices, &[], &source, &BTreeMap::new());
    let labels: Vec<_> = view.shards.values().map(|shard| shard.labels.clone()).collect();
    assert_eq!(labels, [of("r1", false), of("r2", true)], "a Service's label overrides the source's default");
}

#[test]
fn creation_time_comes_from_a_valid_annotation() {
    let annotated = |shard, time: &str| {
        let mut service = Arc::unwrap_or_clone(service("web", &labelled(shard, "ready")));
        service.annotations_mut().insert(CREATED.to_owned(), time.to_owned());
        Arc::new(service)
    };
    let services = [annotated("a", "1800000000"), annotated("b", "yesterday"), service("c", &json!({}))];

    assert_eq!(
        annotations(&services, &BTreeMap::new(), &source(), &"test".into()).created,
        [(ShardName::new("a").unwrap(), Timestamp(1_800_000_000_000))]
    );
}

#[test]
fn draining_shard_is_a_last_resort_only_with_the_annotation() {
    let mut services = [("a", "ready"), ("b", "draining"), ("c", "draining")]
        .map(|(name, state)| service(name, &labelled(name, state)));
    Arc::make_mut(&mut services[2]).annotations_mut().insert(LAST_RESORT.into(), "true".into());

    assert_eq!(
        annotations(&services, &BTreeMap::new(), &source(), &"test".into()).barred,
        [ShardName::new("b").unwrap()].into()
    );
}

#[test]
fn pod_label_divides_a_service_into_shards_that_keep_their_names() {
    let pod = |name: &str, shard: &str| {
        Arc::new(serde_json::from_value(json!({"metadata": {"name": name, "labels": {"shard": shard}}})).unwrap())
    };
    let endpoint = |ip: &str, pod: &str, ready: bool| json!({"addresses": [ip], "conditions": {"ready": ready}, "targetRef": {"kind": "Pod", "name": pod}});
    let source = KubernetesSource { pod_label: Some("shard".into()), ..source() };
    let pods = [pod("old", "0"), pod("new", "0"), pod("other", "1")];
    let view = |endpoints: Value| {
        shards(&[service("web", &json!({}))], &[slice("web", &endpoints)], &pods, &source, &BTreeMap::new())
    };

    let before = view(json!([endpoint("10.0.0.1", "old", true), endpoint("10.0.0.2", "other", true)]));
    assert_eq!(describe(&before), ["0 ready 10.0.0.1:8000", "1 ready 10.0.0.2:8000"]);

    let rolled = view(json!([endpoint("10.0.0.1", "deleted", false), endpoint("10.0.0.3", "new", true)]));
    assert_eq!((describe(&rolled), kinds(&rolled)), (vec!["0 ready 10.0.0.3:8000".to_owned()], vec![]));

    let draining = [service("web", &json!({"apps.jit.si/shard-state": "draining"}))];
    let slices = [slice("web", &json!([endpoint("10.0.0.2", "other", true)]))];
    let found = shards(&draining, &slices, &pods, &source, &BTreeMap::new()).shards;
    assert_eq!(annotations(&draining, &found, &source, &"test".into()).barred, [ShardName::new("1").unwrap()].into());

    let unlabelled = view(json!([endpoint("10.0.0.4", "stray", true)]));
    assert_eq!(unlabelled.problems[0].to_string(), "pod stray has no label shard");
}
