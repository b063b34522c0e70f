//! Tests that need a real API server. They check that the API server accepts every object that the controller writes,
//! and still serves objects that were stored before a CRD upgrade.

use std::{collections::BTreeMap, time::Duration};

use controller_api::{GroupKind, Jitsi, JitsiShard, ShardState};
use controller_objects::{
    build::{self, InstanceSettings, JitsiInput, JitsiSecrets, Kinds, Object, RecorderSettings, Secrets, ShardInput},
    contains::contains,
    validate::{self, Defaults},
};
use kube::Client;
use rand::{SeedableRng, rngs::StdRng};
use serde_json::{Value, json};
use testkit::{
    ControlPlane, eventually,
    repository::{read, released},
};

use crate::deploy::{ApplyMode, apply, prepare, roompin_crds, rules::pod_security_violations};

const SAMPLES: [&str; 3] =
    [include_str!("../data/sample.yaml"), include_str!("../data/earlier.yaml"), include_str!("../data/maximal.yaml")];

fn samples() -> impl Iterator<Item = Value> {
    SAMPLES.into_iter().map(|text| serde_saphyr::from_str(text).unwrap())
}

/// Returns all objects that the controller writes for a Jitsi and its first shard.
fn built_objects(jitsi: &Jitsi) -> Vec<Value> {
    let kinds = Kinds { pod_monitor: false, http_route: false };
    let jitsi_model = validate::jitsi(jitsi, &Defaults::default(), None).unwrap();
    let secrets = JitsiSecrets::generate(&mut StdRng::seed_from_u64(1));
    let jitsi_objects = build::jitsi(JitsiInput { model: &jitsi_model, secrets: &secrets, kinds });
    let mut shard = JitsiShard::new(&jitsi_model.shard_name(0), jitsi_model.shard_spec(jitsi_model.region(0)));
    shard.metadata.namespace = jitsi.metadata.namespace.clone();
    shard.metadata.uid = Some("7".into());
    shard.metadata.labels = Some(BTreeMap::from([("apps.jit.si/jitsi".into(), jitsi_model.name.clone())]));
    let model = validate::shard(&shard, &Defaults::default(), None).unwrap();
    let secrets = Secrets::generate(&mut StdRng::seed_from_u64(1));
    let state = Some(ShardState::Ready);
    let shard_objects = build::shard(ShardInput { model: &model, secrets: &secrets, state, in_use: true, kinds });
    let mut all: Vec<Value> =
        jitsi_objects.all().into_iter().chain(shard_objects.all()).map(Object::document).collect();
    shard.metadata.uid = None;
    all.push(serde_json::to_value(&shard).unwrap());
    let settings = InstanceSettings { name: "bridge".into(), port: Some(10_000), ..InstanceSettings::default() };
    let mut pods = vec![build::bridge(&model, &settings, true)];
    pods.extend(model.gateways.iter().map(|jigasi| build::jigasi_pod(&model, jigasi, &settings, true)));
    let settings = RecorderSettings { name: "recorder", webhook: None, protected_until: None, unsettled: false };
    pods.extend(build::recorder(&model, GroupKind::Jibri, &settings));
    all.extend(pods.into_iter().map(|pod| {
        let mut pod = serde_json::to_value(pod).unwrap();
        (pod["apiVersion"], pod["kind"]) = (json!("v1"), json!("Pod"));
        pod
    }));
    all
}

#[tokio::test]
async fn api_server_accepts_all_built_objects_unchanged() {
    let client = prepare(&[]).await;
    // Objects that the samples expect to exist in the cluster.
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "jibri"}});
    let media = json!({"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": "media"}, "value": 1});
    for object in [account, media] {
        apply(&client, &object, "jitsi", ApplyMode::Persist).await.unwrap();
    }
    let mut errors = Vec::new();
    let recent = [
        include_str!("../data/turn.yaml"),
        include_str!("../data/overlay.yaml"),
        include_str!("../data/visitors.yaml"),
        include_str!("../data/services.yaml"),
    ];
    for mut sample in samples().chain(recent.map(|text| serde_saphyr::from_str(text).unwrap())) {
        sample["metadata"]["namespace"] = json!("jitsi");
        sample["metadata"]["uid"] = json!("1");
        let objects = built_objects(&serde_json::from_value(sample).unwrap());
        assert!(objects.len() > 15, "{}", objects.len());
        for mut object in objects {
            match apply(&client, &object, "jitsi", ApplyMode::DryRun).await {
                // The controller would apply such an object again in every reconcile.
                Ok(stored) if !contains(&stored, &object) => errors.push(format!("{object}\nis stored as\n{stored}")),
                // In an overlay, a null value differs from an absent field.
                Ok(stored) if object["kind"] == "JitsiShard" => {
                    assert!(is_subset(&object["spec"], &stored["spec"]), "{object}\nis stored as\n{stored}");
                }
                result => errors.extend(result.err()),
            }
            // Init containers come from the user's spec, so they are not checked.
            object["spec"]["initContainers"].take();
            errors.extend(pod_security_violations(&client, &object).await);
        }
    }
    // Participants reach a bridge through its host port.
    errors.retain(|error| error != r#"hostPort (container "jvb" uses hostPort 10000)"#);
    // Etherpad writes into its installation directory, which the `restricted` standard allows.
    errors.retain(|error| error != r#""etherpad" has a writable root file system"#);
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

/// Returns whether `actual` contains every field of `expected`.
fn is_subset(expected: &Value, actual: &Value) -> bool {
    match (expected, actual) {
        (Value::Object(expected), Value::Object(actual)) => {
            expected.iter().all(|(key, value)| actual.get(key).is_some_and(|actual| is_subset(value, actual)))
        }
        (Value::Array(expected), Value::Array(actual)) => {
            expected.len() == actual.len()
                && expected.iter().zip(actual).all(|(expected, actual)| is_subset(expected, actual))
        }
        _ => expected == actual,
    }
}

async fn get_stored(client: &Client, object: &Value) -> Value {
    let plural = format!("{}s", object["kind"].as_str().unwrap().to_lowercase());
    let name = object["metadata"]["name"].as_str().unwrap();
    let path = format!("/apis/apps.jit.si/v1alpha1/namespaces/jitsi/{plural}/{name}");
    client.request(http::Request::get(path).body(Vec::new()).unwrap()).await.unwrap()
}

#[tokio::test]
async fn objects_stored_under_first_crds_stay_intact_and_editable_after_upgrade() {
    let cluster = ControlPlane::start(&[]);
    let client = cluster.client().await;
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "jitsi"}});
    apply(&client, &namespace, "jitsi", ApplyMode::Persist).await.unwrap();
    let first: Vec<Value> = serde_json::from_str(&read(&released("definitions.json")[0])).unwrap();
    for definition in &first {
        apply(&client, definition, "jitsi", ApplyMode::Persist).await.unwrap();
    }
    let variables: BTreeMap<_, _> = (0..6000).map(|number| (format!("A{number}"), "1")).collect();
    let beyond_limit = json!({"apiVersion": "apps.jit.si/v1alpha1", "kind": "Jitsi", "metadata": {"name": "large"},
        "spec": {"domain": "meet.example.org", "variables": variables}});
    let mut stored = Vec::new();
    for mut sample in samples().chain([beyond_limit]) {
        sample["metadata"]["namespace"] = json!("jitsi");
        let jitsi: Jitsi = serde_json::from_value(sample.clone()).unwrap();
        let jitsi_model = validate::jitsi(&jitsi, &Defaults::default(), None).unwrap();
        let mut shard =
            serde_json::to_value(JitsiShard::new(&jitsi_model.shard_name(0), jitsi_model.shard_spec(None))).unwrap();
        shard["metadata"]["namespace"] = json!("jitsi");
        for object in [sample, shard] {
            // A new CRD is not served immediately.
            let limit = Duration::from_secs(20);
            let object = &object;
            eventually("the object is stored", limit, || apply(&client, object, "jitsi", ApplyMode::Persist)).await;
            stored.push(get_stored(&client, object).await);
        }
    }
    for definition in &roompin_crds() {
        apply(&client, definition, "jitsi", ApplyMode::Persist).await.unwrap();
    }
    // The current CRDs are in effect once the API server accepts a field that the released CRDs lack.
    let limit = Duration::from_secs(20);
    eventually("the current CRDs are in effect", limit, || async {
        let new = json!({"apiVersion": "apps.jit.si/v1alpha1", "kind": "Jitsi", "metadata": {"name": "new"},
            "spec": {"domain": "meet.example.org", "jigasi": {"enabled": false}}});
        apply(&client, &new, "jitsi", ApplyMode::DryRun).await.map(drop)
    })
    .await;
    for before in stored {
        let now = get_stored(&client, &before).await;
        assert!(is_subset(&before["spec"], &now["spec"]), "{before:#}\nbecame\n{now:#}");
        let mut changed = json!({"apiVersion": now["apiVersion"], "kind": now["kind"], "spec": before["spec"]});
        changed["metadata"] = json!({"name": now["metadata"]["name"], "annotations": {"example.org/touched": "yes"}});
        changed["spec"]["paused"] = json!(true);
        apply(&client, &changed, "jitsi", ApplyMode::Persist).await.unwrap();
    }
}
