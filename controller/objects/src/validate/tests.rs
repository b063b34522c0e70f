//! Tests of defaults, errors and warnings.

mod login;

use std::collections::{BTreeMap, BTreeSet};

use controller_api::{Jitsi, JitsiShard};
use k8s_openapi::ByteString;
use serde_json::{Value, json};

use super::*;
use crate::{
    build::tests::{from_spec, jitsi_model, sample},
    model::{JitsiModel, Strategy},
};

fn model(spec: &Value) -> JitsiModel {
    jitsi_model(&from_spec(spec))
}

/// The cases are in `tests/advice.yaml`.
#[test]
fn invalid_and_ineffective_settings_are_reported() {
    let text = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/src/validate/tests/advice.yaml")).unwrap();
    let cases: Vec<Value> = serde_saphyr::from_str(&text).unwrap();
    let mut failures = String::new();
    for case in cases {
        let spec = &case["spec"];
        let actual = match jitsi(&from_spec(spec), &Defaults::default(), None) {
            Ok(model) => json!({"warned": model.warnings.iter().map(|one| &one.path).collect::<Vec<_>>()}),
            Err(Invalid(found)) => json!({"refused": found.iter().map(ToString::to_string).collect::<Vec<_>>()}),
        };
        if actual["warned"] != case["warned"] || actual["refused"] != case["refused"] {
            failures += &format!("\n{spec}\n{actual:#}");
        }
    }
    assert!(failures.is_empty(), "{failures}");
}

/// In a debug build, kube's watcher needs about 200 times the size of a resource on a thread's stack of 2 MiB.
#[test]
fn resource_is_small_enough_for_the_stack_of_a_watcher() {
    assert!(size_of::<Jitsi>() < 10_000, "{} bytes; put the specs of new components in a `Box`", size_of::<Jitsi>());
}

#[test]
fn spec_that_cannot_be_stored_is_refused() {
    for (field, values, advice) in [
        ("variables", 8, "spec.variables: is the largest part of a spec of 801 KiB, but at most 768 KiB can be stored"),
        ("commonAnnotations", 3, "spec.commonAnnotations: must not exceed 250 KiB in total"),
    ] {
        let errors = |values: usize| {
            let entries: BTreeMap<_, _> = (0..values).map(|n| (format!("A{n}"), "x".repeat(100 * 1024))).collect();
            let spec = json!({"domain": "m.org", field: entries});
            let alone = JitsiShard::new("alone", serde_json::from_value(spec.clone()).unwrap());
            let defaults = Defaults::default();
            [jitsi(&from_spec(&spec), &defaults, None).err(), shard(&alone, &defaults, None).err()]
        };

        assert_eq!(errors(values - 1), [None, None]);
        for error in errors(values).map(|invalid| invalid.unwrap().to_string()) {
            assert!(error.starts_with(advice), "{error}");
        }
    }
}

#[test]
fn defaults_are_resolved() {
    let model = model(&json!({ "domain": "meet.example.org" }));
    assert_eq!((model.shards, model.graceful_upgrade, model.paused), (1, true, false));
    assert_eq!(model.drain_deadline.as_secs(), 4 * 3600);
    let edge = model.edge.unwrap();
    assert_eq!((edge.proxy.replicas, edge.proxy.service_type.as_str()), (2, "ClusterIP"));
    assert!(edge.ingress.is_none() && edge.gateway.is_none());
    let shard = model.sample;
    assert_eq!(shard.jicofo.image, "ghcr.io/jitsi/jicofo:stable-11509-1");
    assert_eq!(shard.bridges.strategy, Strategy::Static { replicas: 1 });
    assert_eq!(shard.bridges.port, 10_000);
    assert_eq!(shard.secret, "meet-0-secrets");
    assert!(shard.recorders.is_none() && shard.network.is_some());
    assert_eq!(shard.timezone, "UTC");
}

#[test]
fn sample_resolves_without_warnings() {
    let model = jitsi_model(&sample());
    assert_eq!(model.region(0), Some("europe"));
    assert_eq!(model.sample.bridges.strategy, Strategy::Autoscaled { min: 1, max: 10 });
    assert_eq!(model.sample.recorders.as_ref().and_then(|r| r.group.spares), Some(1));
    assert_eq!(model.warnings, []);
}

#[test]
fn unusable_passwords_cause_a_warning_that_names_only_the_key() {
    let spec = json!({
        "domain": "m.org", "existingSecret": "mine", "jwt": { "appId": "a", "secret": { "name": "mine", "key": "jwt" } },
    });
    let jitsi = from_spec(&spec);
    let warnings = |passwords: [&str; 3]| {
        let keys = ["JICOFO_AUTH_PASSWORD", "JVB_AUTH_PASSWORD", "jwt"];
        let data = keys.into_iter().zip(passwords).map(|(k, v)| (k.to_owned(), ByteString(v.into()))).collect();
        let mut existing = Existing::default();
        for dependency in dependencies(&jitsi.spec.template) {
            existing.secrets.insert(dependency.name.clone(), keys.map(str::to_owned).into());
            existing.unsafe_keys.entry(dependency.name.clone()).or_default().extend(dependency.unsafe_keys(&data));
        }
        let found = super::jitsi(&jitsi, &Defaults::default(), Some(&existing)).unwrap().warnings;
        found.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    assert_eq!(warnings(["aB3-_.+/=", "x", "a b$'"]), [""; 0], "a JWT key may contain more characters than a password");
    for password in ["a b", "a\"b", "a'b", "a$b", "a\\b", "ab\n"] {
        let found = warnings([password, "x", "x"]);
        assert_eq!(found.len(), 1, "{password}");
        assert!(
            found[0]
                .starts_with("spec.existingSecret: the Jitsi images cannot read JICOFO_AUTH_PASSWORD of Secret 'mine'")
        );
        assert!(!found[0].contains(password), "the warning must not reveal the password");
    }
    assert!(warnings(["a b", "c d", "e\"f"])[0].contains("JICOFO_AUTH_PASSWORD and JVB_AUTH_PASSWORD"));
    assert!(warnings(["x", "x", "e\"f"])[0].starts_with("spec.jwt.secret: the Jitsi images cannot read jwt"));
}

#[test]
fn shard_inherits_the_settings_of_its_jitsi() {
    let parent = model(&json!({ "domain": "m.org", "drainDeadline": "1h", "jvb": { "gracefulShutdown": true } }));
    let mut one = JitsiShard::new("meet-4", parent.shard_spec(Some("us")));
    one.metadata.labels = Some(BTreeMap::from([("apps.jit.si/jitsi".to_owned(), "meet".to_owned())]));
    let model = shard(&one, &Defaults::default(), None).unwrap();
    assert_eq!((model.name.as_str(), model.region.as_str(), model.jitsi.as_deref()), ("meet-4", "us", Some("meet")));
    assert_eq!(model.drain_deadline.as_secs(), 3600);
    assert_eq!(model.bridges.deadline.as_secs(), 14_400);
}

#[test]
fn dependencies_must_exist_with_their_keys() {
    let spec = json!({
        "domain": "m.org", "existingSecret": "mine", "jibri": { "enabled": true },
        "turn": { "host": "turn.m.org", "secret": { "name": "turn", "key": "k" } },
        "web": { "customConfigCM": { "name": "look" } },
    });
    let set = |keys: &[&str]| keys.iter().map(ToString::to_string).collect::<BTreeSet<_>>();
    let mut existing = Existing::default();
    existing
        .secrets
        .insert("mine".to_owned(), set(&["JICOFO_AUTH_PASSWORD", "JVB_AUTH_PASSWORD", "JIBRI_XMPP_PASSWORD"]));
    existing.config_maps.insert("look".to_owned(), set(&["custom-config.js"]));
    let Invalid(found) = jitsi(&from_spec(&spec), &Defaults::default(), Some(&existing)).unwrap_err();
    let found: Vec<String> = found.iter().map(ToString::to_string).collect();
    assert_eq!(
        found,
        [
            "spec.existingSecret: Secret 'mine' has no key 'JIBRI_RECORDER_PASSWORD'; add it",
            "spec.turn.secret: there is no Secret 'turn' in this namespace; create it or correct the name",
        ]
    );
}

#[test]
fn turn_server_requires_its_secret_in_existing_secret() {
    let turn = json!({ "host": "turn.m.org", "server": { "tlsSecretName": "mine" } });
    let resource = from_spec(&json!({ "domain": "m.org", "existingSecret": "mine", "turn": turn }));
    let keys = ["JICOFO_AUTH_PASSWORD", "JVB_AUTH_PASSWORD", "tls.crt", "tls.key"].map(str::to_owned).into();
    let existing = Existing { secrets: [("mine".to_owned(), keys)].into(), ..Existing::default() };
    assert_eq!(
        jitsi(&resource, &Defaults::default(), Some(&existing)).unwrap_err().to_string(),
        "spec.existingSecret: Secret 'mine' has no key 'TURN_CREDENTIALS'; add it"
    );
}
