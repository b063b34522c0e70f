//! Property test: every valid spec builds objects that the API server would accept.

use proptest::prelude::*;

use super::*;

fn name() -> impl Strategy<Value = String> {
    "[a-z]([-a-z0-9]{0,38}[a-z0-9])?"
}

/// Generates the pod settings of a component.
fn pod() -> impl Strategy<Value = Value> {
    (any::<bool>(), any::<bool>(), any::<bool>(), prop::collection::btree_map("[A-Z][A-Z_]{0,12}", "[ -~]{0,20}", 0..3))
        .prop_map(|(image, affinity, volume, env)| {
            let mut all = json!({ "disableDefaultAffinity": affinity });
            if image {
                all["image"] = json!("registry.example.org/own:1");
            }
            if volume {
                all["volumes"] = json!([{ "name": "own", "emptyDir": {} }]);
                all["volumeMounts"] = json!([{ "name": "own", "mountPath": "/tmp" }]);
            }
            all["env"] = env.into_iter().map(|(name, value)| json!({ "name": name, "value": value })).collect();
            all
        })
}

fn spec() -> impl Strategy<Value = Value> {
    let variables = prop::collection::btree_map(
        prop_oneof![
            "[A-Z][A-Z0-9_]{0,20}",
            Just("JVB_ADVERTISE_IPS".to_owned()),
            Just("JVB_PORT".to_owned()),
            Just("XMPP_DOMAIN".to_owned()),
            Just("JICOFO_ENABLE_REST".to_owned()),
            Just("JIBRI_INSTANCE_ID".to_owned()),
            Just("JVB_AUTH_PASSWORD".to_owned()),
        ],
        "[ -~]{0,20}",
        0..5,
    );
    let kinds = prop_oneof![Just("static"), Just("daemonset"), Just("autoscaled")];
    let exposure = prop_oneof![Just("hostPort"), Just("podIP")];
    let parts = (prop::array::uniform6(pod()), kinds, exposure, 0..9_i32, any::<[bool; 8]>());
    (variables, parts, prop::option::of("[a-z]{1,63}")).prop_map(|(variables, parts, region)| {
        let ([mut jvb, mut jibri, web, prosody, jicofo, proxy], kind, exposure, replicas, on) = parts;
        jvb["strategy"] = json!({ "type": kind, "replicas": replicas });
        jvb["exposure"] = json!(exposure);
        jvb["gracefulShutdown"] = json!(on[0]);
        jibri["enabled"] = json!(on[1]);
        let mut all = json!({
            "domain": "meet.example.org", "variables": variables, "jvb": jvb, "jibri": jibri, "web": web, "prosody": prosody,
            "jicofo": jicofo, "proxy": proxy, "metrics": on[2], "networkPolicy": { "enabled": on[3] },
            "ingress": { "enabled": on[4], "tls": on[5] },
        });
        if on[6] {
            all["turn"] = json!({ "host": "turn.example.org", "secret": { "name": "t", "key": "k" } });
        }
        if on[7] {
            all["jwt"] = json!({ "appId": "a", "secret": { "name": "j", "key": "k" } });
        }
        if let Some(region) = region {
            all["region"] = json!(region);
        }
        all
    })
}

fn assert_unique<'a>(what: &str, keys: impl Iterator<Item = &'a Value>) {
    let mut seen = BTreeSet::new();
    for key in keys {
        assert!(seen.insert(key.to_string()), "{what}: {key} is a duplicate, which server-side apply rejects");
    }
}

pub(crate) fn assert_valid(object: &Object) {
    let document = object.document();
    let name = object.name();
    let subject = format!("{} {name}", object.kind());
    assert!(!name.is_empty() && name.len() <= 63, "{subject}: {} characters", name.len());
    if object.kind() == "StatefulSet" {
        assert!(name.len() <= 52, "{subject}: too long for the revision suffix in the pod label");
    }
    assert!(document["apiVersion"].is_string() && document["kind"].is_string(), "{subject}");
    let owner = &document["metadata"]["ownerReferences"][0];
    assert!(owner["uid"].is_string() && (owner["controller"] == true) != name.ends_with("-key-copies"), "{subject}");
    let labels = object.meta().labels.clone().unwrap();
    assert_eq!(labels["app.kubernetes.io/managed-by"], "roompin-controller");
    assert!(labels.values().all(|value| value.len() <= 63), "{subject}: {labels:?}");

    if object.pod_template().is_none() {
        return;
    }
    let template = template(object);
    let selector = &document["spec"]["selector"]["matchLabels"];
    assert!(!selector.is_null(), "{subject}");
    assert_contains(&template["metadata"]["labels"], selector);
    let container = &template["spec"]["containers"][0];
    let token = container["name"] == "proxy" || container["name"] == "media";
    assert_contains(&template, &json!({"spec": {"enableServiceLinks": false, "automountServiceAccountToken": token}}));
    assert!(template["spec"]["securityContext"]["runAsUser"].as_i64() > Some(0), "{subject}");
    assert_eq!(container["securityContext"]["capabilities"], json!({"drop": ["ALL"]}), "{subject}");
    let all = |value: &Value, key: &str| list(value).iter().map(|one| one[key].clone()).collect::<Vec<_>>();
    assert_unique(&subject, all(&container["env"], "name").iter());
    assert_unique(&subject, all(&container["volumeMounts"], "mountPath").iter());
    assert_unique(&subject, all(&template["spec"]["volumes"], "name").iter());
    let volumes = all(&template["spec"]["volumes"], "name");
    for volume in all(&container["volumeMounts"], "name") {
        assert!(volumes.contains(&volume), "{subject}: no volume {volume}");
    }
    let ports = all(&container["ports"], "name");
    for probe in ["readinessProbe", "livenessProbe", "startupProbe"] {
        for action in ["httpGet", "tcpSocket"] {
            let port = &container[probe][action]["port"];
            assert!(port.is_null() || ports.contains(port), "{subject}: {probe} uses an undeclared port: {port}");
        }
    }
}

/// Asserts that a Service selects exactly one workload and targets only ports that its pods have.
fn assert_has_endpoints(service: &Value, all: &[Object]) {
    let templates = all.iter().filter(|object| object.pod_template().is_some()).map(template);
    let pods: Vec<_> =
        templates.filter(|pod| contains(&pod["metadata"]["labels"], &service["spec"]["selector"])).collect();
    assert_eq!(pods.len(), 1, "{}", service["metadata"]["name"]);
    let ports = list(&pods[0]["spec"]["containers"][0]["ports"]);
    for port in list(&service["spec"]["ports"]) {
        assert!(ports.iter().any(|one| one["name"] == port["targetPort"]), "{port}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, ..ProptestConfig::default() })]

    #[test]
    fn valid_specs_build_consistent_objects(name in name(), spec in spec()) {
        let mut jitsi = from_spec(&spec);
        jitsi.metadata.name = Some(name);
        let all = all_objects(&jitsi);
        all.iter().for_each(assert_valid);
        assert_unique("objects", all.iter().map(|o| json!([o.kind(), o.name()])).collect::<Vec<_>>().iter());
        for object in all.iter().filter(|object| object.kind() == "Service") {
            assert_has_endpoints(&object.document(), &all);
        }
        prop_assert_eq!(&all, &all_objects(&jitsi), "equal input, equal objects");
    }
}

#[test]
fn longest_names_stay_within_kubernetes_limits() {
    let mut jitsi = maximal();
    let parent = jitsi_model(&jitsi);
    assert_eq!(parent.name.len(), 40);
    all_objects(&jitsi).iter().for_each(assert_valid);
    let last = named_shard(&parent.shard_name(999), parent.shard_spec(None), Some(&parent));
    build_shard(&last, None).all().into_iter().for_each(assert_valid);
    jitsi.metadata.name = Some("x".repeat(41));
    assert!(validate::jitsi(&jitsi, &Defaults::default(), None).is_err());
}
