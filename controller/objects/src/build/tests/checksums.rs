//! Compares every built object and pod with the checksums in `checksums.txt`.
//!
//! A changed pod template restarts pods in every cluster that updates the controller, so it must not happen by
//! accident.

use std::{collections::BTreeMap, fs};

use controller_api::ExposureType;
use testkit::repository::{assert_matches_golden_file, file};

use super::*;
use crate::webhook::Webhook;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/build/tests/checksums.txt");
const HEADER: &str = "\
# Written by the test in checksums.rs. Each case has one checksum of all its objects in the order of application, and lists
# the objects that no earlier case has.
";
const SAMPLE_HEADER: &str = "\
# The objects and pods that the controller builds for sample.yaml, without Secrets and scripts.
# Written by the test in controller/objects/src/build/tests/checksums.rs.
";

/// Returns a Jitsi with every component enabled and the given bridge settings.
pub(super) fn all_components(jvb: &Value, policies: bool) -> Jitsi {
    let bucket = json!({"host": "s3.org", "name": "recordings", "secret": {"name": "s3"}});
    let mut spec = json!({
        "domain": "m.org", "metrics": true, "networkPolicy": {"enabled": policies}, "monitorLabels": {"release": "a"},
        "jvb": jvb, "jibri": {"enabled": true}, "sipJibri": {"enabled": true, "bucket": bucket},
        "jigasi": {"enabled": true, "sipSecret": {"name": "sip"}},
        "turn": {"host": "turn.m.org", "secret": {"name": "turn", "key": "k"}}, "accounts": {"secretName": "users"},
        "variables": {
            "AUTOSCALER_URL": "http://controller:3000", "JIGASI_SIP_SERVER": "sip.org", "GC_PROJECT_ID": "a",
            "SHUTDOWN_REST_ENABLED": "1", "DISPLAY": ":1", "JIGASI_XMPP_PASSWORD": "x", "XMPP_DOMAIN": "xmpp.m.org",
        },
    });
    if jvb["shared"] == true {
        spec["existingSecret"] = json!("passwords");
    }
    from_spec(&spec)
}

fn cases() -> Vec<(String, Jitsi)> {
    let earlier = jitsi_resource(include_str!("../../../../tests/data/earlier.yaml"));
    let mut cases = Vec::new();
    for (name, jitsi) in [("sample", sample()), ("maximal", maximal()), ("earlier", earlier)] {
        cases.push((format!("{name}.yaml"), jitsi));
    }
    for exposure in ["hostPort", "podIP", "nodePort", "loadBalancer", "router"] {
        cases.push((format!("all components, {exposure}"), all_components(&json!({"exposure": exposure}), true)));
    }
    let daemon_set = json!({"strategy": {"type": "daemonset"}, "ports": {"perNode": 2}});
    cases.push(("all components, DaemonSet".to_owned(), all_components(&daemon_set, true)));
    cases.push(("all components, shared bridges".to_owned(), all_components(&json!({"shared": true}), true)));
    cases.push(("all components, no policies".to_owned(), all_components(&json!({"exposure": "router"}), false)));
    let examples = examples::load().into_iter().enumerate();
    cases.extend(examples.map(|(index, example)| (format!("examples.yaml, entry {}", index + 1), example.jitsi)));
    cases.push(("visitors.yaml".to_owned(), visitors()));
    cases.push(("services.yaml".to_owned(), jitsi_resource(include_str!("../../../../tests/data/services.yaml"))));
    cases
}

/// Returns the objects and pods of a shard, first with default inputs and then with every optional input set.
fn shard_documents(model: &ShardModel) -> Vec<Value> {
    let secrets = secrets();
    let plain = ShardInput { model, secrets: &secrets, state: None, in_use: false, kinds: Kinds::default() };
    let full = ShardInput { state: Some(ShardState::Ready), in_use: true, kinds: ALL_KINDS, ..plain };
    let mut documents = Vec::new();
    for objects in [shard(plain), shard(full)] {
        documents.extend(objects.all().into_iter().chain(objects.held_together()).map(Object::document));
    }
    let webhook = Webhook::new("http://controller", b"0123456789abcdef");
    for (index, settled) in [(0, true), (1, false)] {
        let pod_name = |component| format!("{}-{index}", name(&model.name, component));
        let protected_until = (!settled).then_some(jiff::Timestamp::UNIX_EPOCH);
        let mut settings =
            InstanceSettings { name: pod_name(Component::Jvb), protected_until, ..InstanceSettings::default() };
        if !settled {
            (settings.port, settings.shared_port, settings.attempt) = (Some(10_001), true, 2);
            settings.balancer.addresses = vec!["203.0.113.7".to_owned()];
            settings.serves = vec!["meet-1".to_owned()];
        }
        documents.extend([json!(bridge(model, &settings, settled)), json!(bridge_service(model, &settings.name))]);
        settings.name = pod_name(Component::Jigasi);
        documents.extend(model.gateways.iter().map(|jigasi| json!(jigasi_pod(model, jigasi, &settings, settled))));
        for kind in [GroupKind::Jibri, GroupKind::SipJibri] {
            let (name, webhook) = (&pod_name(kind.into()), (!settled).then_some(&webhook));
            let settings = RecorderSettings { name, webhook, protected_until, unsettled: !settled };
            documents.extend(recorder(model, kind, &settings).map(|pod| json!(pod)));
        }
    }
    documents
}

fn documents(resource: &Jitsi) -> Vec<Value> {
    // The default proxy image contains the crate's version.
    let defaults = Defaults { proxy_image: "roompin:1".to_owned(), ..Defaults::default() };
    let model = validate::jitsi(resource, &defaults, None).unwrap();
    let mut documents: Vec<_> = build_jitsi(&model).all().into_iter().map(Object::document).collect();
    documents.extend(shard_documents(&shard_model(resource)));
    if model.sample.bridges.exposure == ExposureType::LoadBalancer {
        documents.extend(shard_documents(&named_shard("standalone", model.shard_spec(None), None)));
    }
    documents
}

#[test]
fn built_objects_match_the_recorded_checksums() {
    let (mut actual, mut listed) = (HEADER.to_owned(), BTreeSet::new());
    for (case, resource) in cases() {
        let line = |document: &Value| {
            let (kind, name) = (document["kind"].as_str().unwrap(), document["metadata"]["name"].as_str().unwrap());
            format!("  {} {kind} {name}\n", checksum(document))
        };
        let lines: Vec<_> = documents(&resource).iter().map(line).collect();
        actual += &format!("{} {case}\n", checksum(&lines));
        actual.extend(lines.into_iter().filter(|line| listed.insert(line.clone())));
    }
    if std::env::var_os("ROOMPIN_WRITE_EXPECTED").is_some() {
        fs::write(FILE, &actual).unwrap();
    }
    let recorded = fs::read_to_string(FILE).unwrap();
    let (recorded, actual) = (recorded.lines().collect::<BTreeSet<_>>(), actual.lines().collect::<BTreeSet<_>>());
    let changed: Vec<_> = actual.symmetric_difference(&recorded).take(40).collect();
    assert!(
        changed.is_empty(),
        "Built objects differ from checksums.txt. A changed pod template restarts pods on an update.\n\
         If the change is intended, or if you added a case, record new checksums and review the diff:\n\
         ROOMPIN_WRITE_EXPECTED=1 cargo test --workspace --lib recorded_\n{changed:#?}"
    );
}

/// The checksums show that objects have changed, and this file shows how.
#[test]
fn sample_objects_match_the_recorded_yaml() {
    let key = |document: &Value| format!("{} {}", document["kind"], document["metadata"]["name"]);
    let objects: BTreeMap<_, _> = documents(&sample()).into_iter().map(|document| (key(&document), document)).collect();

    let mut text = SAMPLE_HEADER.to_owned();
    for mut document in objects.into_values().filter(|document| document["kind"] != "Secret") {
        let files = document.get_mut("data").and_then(Value::as_object_mut).into_iter().flatten();
        for (_, content) in files.filter(|(name, _)| name.ends_with(".lua") || name.ends_with(".js")) {
            *content = json!("(omitted)");
        }
        text += &format!("---\n{}", serde_saphyr::to_string(&document).unwrap());
    }

    assert_matches_golden_file(&text, &file("controller/tests/data/sample-objects.yaml"));
}
