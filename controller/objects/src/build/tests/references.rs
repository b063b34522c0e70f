//! Tests of the pods that a changed Secret or ConfigMap replaces.

use super::*;
use crate::build::templates::jitsi_references;

#[test]
fn only_objects_that_the_spec_names_and_that_need_a_restart_are_tracked() {
    let jitsi = from_spec(&json!({
        "domain": "m.org", "accounts": {"secretName": "users"}, "whiteboard": {"enabled": true}, "etherpad": {"enabled": true},
        "subtitles": {"enabled": true, "secretName": "speech"},
        "turn": {"host": "turn.m.org", "server": {"tlsSecretName": "certificate"}},
        "jibri": {"enabled": true, "bucket": {"host": "s3.org", "name": "b", "secret": {"name": "s3"}}},
        "web": {"customConfigCM": {"name": "look"}}, "proxy": {"envFrom": [{"secretRef": {"name": "env"}}]},
        "prosody": {"podTemplate": {"spec": {"volumes": [{"name": "p", "projected": {"sources": [{"configMap": {"name": "plugins"}}]}}]}}},
    }));
    let found = jitsi_references(&validate::jitsi(&jitsi, &Defaults::default(), None).unwrap());
    assert_eq!(
        found.iter().map(ToString::to_string).collect::<Vec<_>>(),
        [
            "ConfigMap/look/custom-config.js",
            "ConfigMap/plugins",
            "Secret/env",
            "Secret/s3/ACCESS_KEY",
            "Secret/s3/SECRET_KEY",
            "Secret/speech"
        ]
    );
}
