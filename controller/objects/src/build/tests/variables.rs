//! Checks that each component receives the variables that the scripts and templates of its official image read.

use super::*;

#[test]
fn variables_reach_every_component_that_reads_them() {
    let readers: BTreeMap<String, String> =
        serde_json::from_str(include_str!("../../../../import/src/variables.json")).unwrap();
    let all: BTreeMap<&str, &str> = readers
        .values()
        .flat_map(|names| names.split(' '))
        .map(|name| (name, if name.ends_with("AUTH_TYPE") { "ldap" } else { "1" }))
        .collect();
    let model = shard_model(&from_spec(&json!({
        "domain": "m.org", "variables": all, "jibri": { "enabled": true }, "jigasi": { "enabled": true },
    })));
    let shard = build_shard(&model, None);
    let shared = shard.env.document()["data"].clone();
    let jigasi = as_workload(&jigasi_pod(&model, model.gateways.as_ref().unwrap(), &InstanceSettings::default(), true));
    let mut missing = Vec::new();
    for (component, pod) in [
        ("web", &shard.web),
        ("prosody", &shard.prosody),
        ("jicofo", &shard.jicofo),
        ("jvb", &bridges(&model)),
        ("jibri", &recorder_of(&model)),
        ("jigasi", &jigasi),
    ] {
        let own = variables(pod);
        // The JVB image's script sets this variable, as Jibri's does, but nothing in that image reads it.
        let unread = |name: &str| component == "jvb" && name == "JIBRI_WEBHOOK_SUBSCRIBERS";
        let lacks = |name: &&str| !own.contains_key(*name) && shared[*name].is_null() && !unread(name);
        missing.extend(readers[component].split(' ').filter(lacks).map(|name| format!("{component}: {name}")));
    }
    assert_eq!(missing, [""; 0]);
}
