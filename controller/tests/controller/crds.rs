//! Tests of the CRDs: the files in deploy/crds match the code, and with these CRDs the API server accepts valid
//! resources and rejects invalid ones.

use std::{env, fs, path::PathBuf};

use controller_api::Jitsi;
use controller_kubernetes::crds;
use serde_json::{Value, json};
use testkit::{Cluster, Reply, repository::assert_matches_golden_file};

fn crd_directory() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../deploy/crds")
}

#[test]
fn committed_crds_match_code() {
    for crd in crds::definitions() {
        let file = format!("{}.yaml", crd.spec.names.plural);
        // Helm 3 does not separate the files in the output of `helm show crds`.
        let generated = format!("---\n{}", crds::document(&crd).unwrap());
        let bytes = serde_json::to_string(&crd).unwrap().len();
        assert!(bytes < 230_000, "{file}: {bytes} bytes; kubectl apply's annotation is limited to 262144");
        let path = crd_directory().join(&file);
        if env::var_os("ROOMPIN_WRITE_EXPECTED").is_some() {
            fs::write(&path, &generated).unwrap();
        }
        let committed = fs::read_to_string(&path).unwrap_or_default();
        assert!(
            generated == committed,
            "{} does not match the code; run\n    ROOMPIN_WRITE_EXPECTED=1 cargo test --workspace --test controller crds\nand commit the difference",
            path.display()
        );
    }

    // The chart's templates cannot read the CRDs, which are in a subchart that Helm may omit.
    let jitsi = serde_json::to_value(&crds::definitions()[0]).unwrap();
    let mut spec = shape(&jitsi["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]);
    spec.sort_all_objects();
    assert_matches_golden_file(&format!("{spec}\n"), &crd_directory().join("../helm/roompin/files/jitsi-spec.json"));
}

/// Reduces a schema to the names and types of its fields.
fn shape(schema: &Value) -> Value {
    let Some(keywords) = schema.as_object() else { return schema.clone() };
    let kept = keywords.iter().filter_map(|(key, value)| {
        let value = match key.as_str() {
            "properties" => value.as_object()?.iter().map(|(name, field)| (name.clone(), shape(field))).collect(),
            "additionalProperties" | "items" | "type" => shape(value),
            "x-kubernetes-int-or-string" | "x-kubernetes-preserve-unknown-fields" => value.clone(),
            _ => return None,
        };
        Some((key.clone(), value))
    });
    kept.collect()
}

#[test]
fn crd_yaml_stream_contains_both_definitions() {
    let stream = crds::yaml().unwrap();
    let documents: Vec<Value> = stream.split("---\n").map(|text| serde_saphyr::from_str(text).unwrap()).collect();
    let kinds: Vec<&Value> = documents.iter().map(|one| &one["spec"]["names"]["kind"]).collect();
    assert_eq!(kinds, [&json!("Jitsi"), &json!("JitsiShard")]);
    for (document, crd) in documents.iter().zip(crds::definitions()) {
        assert_eq!(document, &serde_json::to_value(&crd).unwrap(), "the YAML matches the code");
    }
}

#[test]
fn scale_subresource_is_fully_defined() {
    let crd = serde_json::to_value(&crds::definitions()[0]).unwrap();
    let version = &crd["spec"]["versions"][0];
    assert_eq!(
        version["subresources"]["scale"],
        json!({ "specReplicasPath": ".spec.shards", "statusReplicasPath": ".status.shards", "labelSelectorPath": ".status.selector" })
    );
    let spec = &version["schema"]["openAPIV3Schema"]["properties"]["spec"];
    assert_eq!(spec["properties"]["shards"]["default"], json!(1), "scaling requires the field to be set");
    assert_eq!(spec["required"], json!(["domain"]));
    assert_eq!(crd["spec"]["names"]["shortNames"], json!(["jit"]));
    let columns: Vec<&str> =
        version["additionalPrinterColumns"].as_array().unwrap().iter().map(|c| c["name"].as_str().unwrap()).collect();
    assert_eq!(
        columns,
        ["Domain", "Shards", "Ready", "Draining", "Proxies", "Phase", "Conferences", "Version", "Waiting for", "Age"]
    );
}

/// Creates a resource as a dry run, and returns what the API server would store.
async fn dry_run(cluster: &Cluster, kind: &str, name: &str, spec: &Value) -> Reply {
    let object = json!({"apiVersion": "apps.jit.si/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec});
    let path = format!("apps.jit.si/v1alpha1/{}s?dryRun=All&fieldValidation=Strict", kind.to_lowercase());
    cluster.api().post(&path, &object).await
}

#[tokio::test]
async fn published_samples_are_accepted_unchanged() {
    let cluster = Cluster::start(0).await;
    for text in ["sample", "earlier", "maximal", "turn", "overlay", "visitors", "services"] {
        let text = fs::read_to_string(format!("{}/tests/data/{text}.yaml", env!("CARGO_MANIFEST_DIR"))).unwrap();
        let document: Value = serde_saphyr::from_str(&text).unwrap();
        let parsed: Jitsi = serde_saphyr::from_str(&text).unwrap();
        let ours = serde_json::to_value(&parsed).unwrap()["spec"].clone();
        let stored = dry_run(&cluster, "Jitsi", "meet", &document["spec"]).await.ok()["spec"].clone();
        for (source, mut spec) in [("our types", ours), ("the API server", stored)] {
            if document["spec"].get("shards").is_none() {
                assert_eq!(spec.as_object_mut().unwrap().remove("shards"), Some(json!(1)));
            }
            assert_eq!(spec, document["spec"], "{source}: nothing is lost or added");
        }
    }
    let alone = json!({"domain": "m.org", "retire": true, "drainDeadline": "30m"});
    dry_run(&cluster, "JitsiShard", "alone", &alone).await.ok();
    for (field, with_guests) in [
        ("jwt", json!({"appId": "a", "asapKeyServer": "https://keys.org", "allowEmpty": true})),
        ("variables", json!({"ENABLE_AUTH": "1", "ENABLE_GUESTS": "true"})),
    ] {
        let spec = json!({"domain": "m.org", "visitors": {}, field: with_guests});
        dry_run(&cluster, "JitsiShard", "alone", &spec).await.ok();
    }
    let url = "wss://[2001:db8::1]:8443/a-b_c~/{{REGION}}?id={{MEETING_ID}}&key=$a'%20(*+,;!@)";
    let subtitles = json!({"domain": "m.org", "subtitles": {"enabled": true, "url": url}});
    dry_run(&cluster, "JitsiShard", "alone", &subtitles).await.ok();
}

#[tokio::test]
async fn validation_rules_reject_with_advice() {
    let cluster = Cluster::start(0).await;
    let cases: Vec<(Value, String)> = serde_saphyr::from_str(include_str!("../data/refused.yaml")).unwrap();
    for (extra, advice) in cases {
        let mut spec = json!({"domain": "m.org"});
        spec.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
        let refused = dry_run(&cluster, "Jitsi", "meet", &spec).await;
        let message = refused.body["message"].as_str().unwrap_or_default();
        assert!(refused.code == 422 && message.contains(&advice), "{spec}: {refused:?}");
    }
    let subtitles = json!({"domain": "m.org", "subtitles": {"enabled": true, "secretName": "speech"}});
    let refused = dry_run(&cluster, "JitsiShard", "alone", &subtitles).await;
    assert!(refused.body["message"].as_str().unwrap_or_default().contains("write 'subtitles.url'"), "{refused:?}");
    for name in ["0meet", "meet.org", "a-name-that-is-by-far-too-long-to-be-useful"] {
        let refused = dry_run(&cluster, "Jitsi", name, &json!({"domain": "m.org"})).await;
        let message = refused.body["message"].as_str().unwrap_or_default();
        assert!(refused.code == 422 && message.contains("beginning with a letter"), "{name}: {refused:?}");
    }
}

#[tokio::test]
async fn oversized_strings_lists_and_maps_are_rejected() {
    let cluster = Cluster::start(0).await;
    let variables = |count| Value::from_iter((0..count).map(|number| (format!("A{number}"), "1")));
    let long = "x".repeat(1_200_000);

    for kind in ["Jitsi", "JitsiShard"] {
        for (field, value, error) in [
            ("variables", variables(20_000), "spec.variables: Too many"),
            ("variables", json!({"A": long}), "spec.variables.A: Too long"),
            ("trustedProxies", json!(vec!["10.0.0.1"; 20_000]), "spec.trustedProxies: Too many"),
            ("jvb", json!({"env": [{"name": "A", "value": long}]}), "spec.jvb.env[0].value: Too long"),
        ] {
            let refused = dry_run(&cluster, kind, "meet", &json!({"domain": "m.org", field: value})).await;
            let message = refused.body["message"].as_str().unwrap_or_default();
            assert!(refused.code == 422 && message.contains(error), "{kind}, {error}: {} {message}", refused.code);
        }

        let mut largest = variables(4999);
        largest["WEB_CONFIG_PREFIX"] = json!(long[..128 * 1024]);
        dry_run(&cluster, kind, "meet", &json!({"domain": "m.org", "variables": largest})).await.ok();
    }
}
