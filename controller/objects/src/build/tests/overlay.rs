//! Tests of `podTemplate` in whole builds. The errors and warnings are in `validate/tests/advice.yaml`.

use controller_api::{BUILT_IN_CONTAINERS, BUILT_IN_INIT_CONTAINERS};

use super::{checksums::all_components, *};

/// Returns resources that together have every kind of pod.
fn resources() -> [Jitsi; 3] {
    [
        all_components(&json!({"exposure": "router"}), true),
        all_components(&json!({"strategy": {"type": "daemonset"}}), true),
        jitsi_resource(include_str!("../../../../tests/data/turn.yaml")),
    ]
}

/// Returns the resource with an overlay in `field`, which is a JSON pointer to a component, or empty for all pods.
fn with_overlay(jitsi: &Jitsi, field: &str, overlay: &Value) -> Jitsi {
    let mut spec = json!(jitsi.spec);
    let target = field.split('/').skip(1).fold(&mut spec, |value, name| &mut value[name]);
    target["podTemplate"] = overlay.clone();
    Jitsi { spec: serde_json::from_value(spec).unwrap(), ..jitsi.clone() }
}

/// Returns the pod templates by the name of their component.
fn templates(jitsi: &Jitsi) -> BTreeMap<String, Value> {
    let objects = all_objects(jitsi);
    let templates = objects.iter().filter(|object| object.pod_template().is_some()).map(template);
    templates
        .map(|pod| (pod["metadata"]["labels"]["app.kubernetes.io/component"].as_str().unwrap().to_owned(), pod))
        .collect()
}

#[test]
fn empty_overlay_changes_no_object() {
    let empty = json!({
        "metadata": {"labels": {}, "annotations": {}},
        "spec": {"containers": [], "initContainers": [], "volumes": [], "nodeSelector": {}, "dnsConfig": null},
    });
    for jitsi in resources() {
        assert_eq!(all_objects(&with_overlay(&jitsi, "", &empty)), all_objects(&jitsi));
    }
}

#[test]
fn overlay_for_all_pods_reaches_every_container_and_adds_none() {
    let patches = |names: &[&str]| names.iter().map(|name| json!({"name": name, "tty": true})).collect::<Vec<_>>();
    let overlay = json!({"spec": {
        "hostNetwork": true,
        "containers": patches(&BUILT_IN_CONTAINERS),
        "initContainers": patches(&BUILT_IN_INIT_CONTAINERS),
    }});
    for jitsi in resources() {
        let merged = templates(&with_overlay(&jitsi, "", &overlay));
        for (component, mut expected) in templates(&jitsi) {
            let spec = &mut expected["spec"];
            (spec["hostNetwork"], spec["dnsPolicy"]) = (json!(true), json!("ClusterFirstWithHostNet"));
            for field in ["containers", "initContainers"] {
                for container in spec.get_mut(field).and_then(Value::as_array_mut).into_iter().flatten() {
                    container["tty"] = json!(true);
                }
            }
            // The affinity names the shard's revision, which the overlay changes.
            spec["affinity"] = merged[&component]["spec"]["affinity"].clone();
            spec.as_object_mut().unwrap().retain(|_, value| !value.is_null());

            assert_eq!(merged[&component]["spec"], expected["spec"], "{component}");
        }
    }
}

#[test]
fn overlay_of_a_component_comes_last_and_changes_only_its_pods_and_revision() {
    let [jitsi, ..] = resources();
    let jitsi = with_overlay(&jitsi, "", &json!({"spec": {"schedulerName": "all"}}));
    let before = (templates(&jitsi), signalling_revision(&shard_model(&jitsi)));
    for definition in crate::components::ALL {
        let descriptor = definition.descriptor();
        let name = descriptor.component.as_str();
        let Some(original) = before.0.get(name) else { continue };
        let field = descriptor.spec_path.trim_start_matches("spec").replace('.', "/");
        let changed = with_overlay(&jitsi, &field, &json!({"spec": {"schedulerName": "own"}}));
        let after = templates(&changed);
        for (other, pod) in &after {
            assert_eq!(pod["spec"]["schedulerName"], if other == name { "own" } else { "all" }, "{name}, {other}");
        }
        let revision = |pod: &Value| pod["metadata"]["annotations"][controller_api::TEMPLATE_REVISION].clone();
        assert!(revision(original).is_null() || revision(original) != revision(&after[name]), "{name}");
        let model = shard_model(&changed);
        let is_signalling = definition.signalling_template(&crate::components::wire(&model)).is_some();
        assert_eq!(signalling_revision(&model) != before.1, is_signalling, "{name}");
        assert!(is_signalling || !matches!(name, "prosody" | "jicofo"));
    }
}

#[test]
fn sample_overlays_are_merged() {
    let jitsi = jitsi_resource(include_str!("../../../../tests/data/overlay.yaml"));
    assert_eq!(jitsi_model(&jitsi).warnings, []);
    let pods = templates(&jitsi);
    let openshift = json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}});
    assert!(pods.values().all(|pod| pod["spec"]["securityContext"] == openshift), "{pods:#?}");
    let [web, exporter] = list(&pods["web"]["spec"]["containers"]) else { panic!("{:#}", pods["web"]) };
    assert_eq!((&web["name"], &exporter["name"]), (&json!("web"), &json!("exporter")));
    assert_eq!(web["resources"]["limits"]["cpu"], "1");
    assert_eq!(web["livenessProbe"], json!({"httpGet": {"path": "/", "port": "http"}}));
    assert!(list(&web["env"]).iter().all(|variable| variable["name"] != "ENABLE_HTTP_REDIRECT"));
    assert_eq!(pods["jigasi"]["spec"]["containers"][0].get("livenessProbe"), None);
    let probe = &pods["jvb"]["spec"]["containers"][0]["readinessProbe"];
    assert_contains(probe, &json!({"periodSeconds": 10, "httpGet": {"path": "/about/health"}}));
    // Routers that are no longer enabled keep their template while they drain.
    let model = jitsi_model(&jitsi);
    assert_eq!(routers(&model, ALL_KINDS), build_jitsi(&model).routers);
}

#[test]
fn explicit_dns_policy_is_kept_with_host_network() {
    let jitsi = with_overlay(&sample(), "", &json!({"spec": {"dnsPolicy": "Default"}}));
    let jitsi = with_overlay(&jitsi, "/jvb", &json!({"spec": {"hostNetwork": true}}));
    assert_eq!(templates(&jitsi)["jvb"]["spec"]["dnsPolicy"], "Default");
}
