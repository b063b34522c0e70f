//! Compares the declarations of the components with the pods that they build.

use super::{checksums::all_components, *};

fn resources() -> Vec<Jitsi> {
    let turn = jitsi_resource(include_str!("../../../../tests/data/turn.yaml"));
    let services = jitsi_resource(include_str!("../../../../tests/data/services.yaml"));
    vec![maximal(), all_components(&json!({"exposure": "router"}), true), turn, visitors(), services]
}

fn pod_templates(objects: &[Object]) -> impl Iterator<Item = Value> {
    objects.iter().filter(|object| object.pod_template().is_some()).map(template)
}

#[test]
fn every_pod_has_a_network_policy_that_opens_its_tcp_ports() {
    for resource in resources() {
        let objects = all_objects(&resource);
        let policies: Vec<_> =
            objects.iter().filter(|object| object.kind() == "NetworkPolicy").map(Object::document).collect();
        for pod in pod_templates(&objects) {
            let container = &pod["spec"]["containers"][0];
            let selects =
                |policy: &&Value| contains(&pod["metadata"]["labels"], &policy["spec"]["podSelector"]["matchLabels"]);
            let policy = policies.iter().find(selects).unwrap_or_else(|| panic!("{} has no policy", container["name"]));
            let tcp_ports = |ports: Vec<&Value>, key: &str| -> BTreeSet<_> {
                ports.iter().filter(|port| port["protocol"] == "TCP").map(|port| port[key].as_i64()).collect()
            };
            let opened = list(&policy["spec"]["ingress"]).iter().flat_map(|rule| list(&rule["ports"])).collect();
            assert_eq!(
                tcp_ports(opened, "port"),
                tcp_ports(list(&container["ports"]).iter().collect(), "containerPort"),
                "{}",
                container["name"]
            );
        }
    }
}

#[test]
fn every_secret_and_config_map_of_a_pod_is_built_or_watched() {
    for mut resource in resources() {
        // References in the user's own pod settings are not checked.
        let jvb = &mut resource.spec.template.jvb.get_or_insert_default().pod;
        (jvb.env, jvb.env_from) = (Vec::new(), Vec::new());
        let objects = all_objects(&resource);
        let built = objects.iter().map(|object| (object.kind(), object.name().to_owned()));
        let watched = validate::dependencies(&resource.spec.template)
            .into_iter()
            .map(|dependency| (format!("{:?}", dependency.kind), dependency.name));
        let known: BTreeSet<_> = built.chain(watched).collect();
        for pod in pod_templates(&objects) {
            let container = &pod["spec"]["containers"][0];
            let sources = [&container["env"], &container["envFrom"], &pod["spec"]["volumes"]];
            for source in sources.into_iter().flat_map(list) {
                for (kind, pointer) in [
                    ("Secret", "/valueFrom/secretKeyRef/name"),
                    ("Secret", "/secretRef/name"),
                    ("Secret", "/secret/secretName"),
                    ("ConfigMap", "/valueFrom/configMapKeyRef/name"),
                    ("ConfigMap", "/configMapRef/name"),
                    ("ConfigMap", "/configMap/name"),
                ] {
                    let Some(name) = source.pointer(pointer).and_then(Value::as_str) else { continue };
                    let is_known = known.contains(&(kind.to_owned(), name.to_owned()));
                    assert!(is_known, "{} does not declare {kind} {name} as a dependency", container["name"]);
                }
            }
        }
    }
}

#[test]
fn reconciler_lists_every_kind_that_a_shard_has() {
    let listed = crate::kinds::shard_kinds(ALL_KINDS);
    for resource in resources() {
        for object in build_shard(&shard_model(&resource), Some(ShardState::Ready)).all() {
            assert!(listed.contains(&object.gvk()), "{} {}", object.kind(), object.name());
        }
    }
}
