//! Compares built objects with the expectations in `examples.yaml`.

use super::*;

/// An entry of `examples.yaml`.
pub(super) struct Example {
    why: Value,
    pub(super) jitsi: Jitsi,
    expected: BTreeMap<String, Value>,
}

pub(super) fn load() -> Vec<Example> {
    let text = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/src/build/tests/examples.yaml")).unwrap();
    let entries: Vec<BTreeMap<String, Value>> = serde_saphyr::from_str(&text).unwrap();
    let example = |mut entry: BTreeMap<String, Value>| {
        let why = entry.remove("why").unwrap();
        let spec = entry.remove("spec").unwrap_or_default();
        let jitsi = match entry.remove("of") {
            Some(name) if name == "sample" => sample(),
            Some(_) => maximal(),
            None => from_spec(&spec),
        };
        Example { why, jitsi, expected: entry }
    };
    entries.into_iter().map(example).collect()
}

#[test]
fn examples_build_the_expected_objects() {
    let mut failures = String::new();
    for Example { why, jitsi, expected } in load() {
        let all = all_objects(&jitsi);
        all.iter().for_each(assert_valid);
        for (subject, expected) in expected {
            let actual = match subject.split_once(' ') {
                Some((kind, name)) => all
                    .iter()
                    .find(|object| object.kind() == kind && object.name() == name)
                    .map(Object::document)
                    .unwrap_or_default(),
                None if subject == "config" => {
                    let config = all.iter().find(|object| object.name().ends_with("-proxy-config")).unwrap().document();
                    serde_saphyr::from_str(config["data"]["roompin.yaml"].as_str().unwrap()).unwrap()
                }
                None => {
                    let component = |object: &&Object| {
                        object.meta().labels.as_ref().unwrap()["app.kubernetes.io/component"] == subject
                    };
                    let pods = all.iter().filter(|object| object.pod_template().is_some()).find(component).unwrap();
                    let template = template(pods);
                    json!({
                        "env": variables(pods), "container": container(pods), "pod": template["spec"],
                        "metadata": template["metadata"],
                    })
                }
            };
            if !contains(&actual, &expected) {
                failures += &format!("\n{why}: {subject} does not contain {expected:#}: {actual:#}");
            }
        }
    }
    assert!(failures.is_empty(), "{failures}");
}
