//! The option that turns off Java's faulty Base64 decoder.

use super::{checksums::all_components, *};

const OPTION: &str = "-XX:-UseBASE64Intrinsics";

#[test]
fn every_java_program_gets_the_option_whatever_its_tag() {
    for (strategy, tag) in [("static", None), ("daemonset", Some("stable-11146-2")), ("autoscaled", Some("custom"))] {
        let mut jitsi = all_components(&json!({"strategy": {"type": strategy}}), true);
        jitsi.spec.template.image.get_or_insert_default().tag = tag.map(str::to_owned);

        let objects = all_objects(&jitsi);
        let pods = objects.iter().filter(|object| object.pod_template().is_some());
        let with_option =
            pods.filter(|pod| variables(pod).get("_JAVA_OPTIONS").is_some_and(|all| all.to_string().contains(OPTION)));
        let names: BTreeSet<_> = with_option.map(|pod| container(pod)["name"].as_str().unwrap().to_owned()).collect();
        assert_eq!(Vec::from_iter(names), ["jibri", "jicofo", "jigasi", "jvb", "sip-jibri"], "{strategy}");
    }
}

#[test]
fn operators_java_options_are_kept() {
    let jicofo = |spec: Value| variables(&build_shard(&shard_model(&from_spec(&spec)), None).jicofo);

    let env = json!([{"name": "_JAVA_OPTIONS", "value": "-Da=b"}]);
    for spec in [
        json!({"variables": {"_JAVA_OPTIONS": "-Da=b"}}),
        json!({"jicofo": {"env": env}}),
        json!({"jicofo": {"podTemplate": {"spec": {"containers": [{"name": "jicofo", "env": env}]}}}}),
    ] {
        let found = jicofo(spec);
        assert_eq!(found["_JAVA_OPTIONS"], format!("{OPTION} -Da=b"));
        assert!(!found.contains_key("JAVA_TOOL_OPTIONS") && !found.contains_key("JDK_JAVA_OPTIONS"));
    }

    let source = json!({"secretKeyRef": {"name": "a", "key": "b"}});
    let found = jicofo(json!({"jicofo": {"env": [{"name": "_JAVA_OPTIONS", "valueFrom": source}]}}));
    assert_eq!((&found["_JAVA_OPTIONS"], &found["JAVA_TOOL_OPTIONS"]), (&source, &json!(OPTION)));
}
