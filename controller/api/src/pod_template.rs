//! The overlay for pod templates.
//!
//! Every component repeats this schema, so it declares only the fields that its rules need. A complete schema would
//! exceed the size limit of a CRD. `controller::validate` checks all other fields.

use std::borrow::Cow;

use kube::core::Rule;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

/// Names of the containers that the controller creates, excluding init containers.
pub const BUILT_IN_CONTAINERS: [&str; 14] = [
    "coturn",
    "etherpad",
    "jibri",
    "jicofo",
    "jigasi",
    "jvb",
    "media",
    "prosody",
    "proxy",
    "sip-jibri",
    "subtitles",
    "visitors",
    "web",
    "whiteboard",
];
/// Names of the init containers that the controller creates.
pub const BUILT_IN_INIT_CONTAINERS: [&str; 1] = ["prosody-is-ready"];

/// A partial pod template, which is merged into the template that the controller builds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PodOverlay(pub Map<String, Value>);

impl JsonSchema for PodOverlay {
    fn schema_name() -> Cow<'static, str> {
        "PodOverlay".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let forbidden = |message: &str| {
            let rule = json!({ "rule": "false", "message": message });
            json!({ "type": "string", "x-kubernetes-validations": [rule] })
        };

        let keys = json!({
            "type": "object",
            "additionalProperties": { "type": "string", "nullable": true },
            "maxProperties": 256,
            "x-kubernetes-validations": [{
                "rule": "self.all(k, !k.matches('^([$]|apps[.]jit[.]si/|\
                         app[.]kubernetes[.]io/(name|instance|component|managed-by|part-of)$)'))",
                "message": "write keys outside apps.jit.si and app.kubernetes.io, and no $patch",
            }],
        });
        let objects = json!({
            "type": "array",
            "nullable": true,
            "items": { "type": "object", "x-kubernetes-preserve-unknown-fields": true },
        });
        let container = json!({
            "type": "object",
            "required": ["name"],
            "properties": {
                "name": { "type": "string", "maxLength": 63 },
                "$patch": forbidden("a container cannot be deleted or replaced: write $patch in one of its fields"),
            },
            "x-kubernetes-preserve-unknown-fields": true,
        });

        json_schema!({
            "type": "object",
            // Server-side apply would merge an overlay with its previous version, and lose its null values.
            "x-kubernetes-map-type": "atomic",
            "properties": {
                "metadata": { "type": "object", "properties": { "labels": keys, "annotations": keys } },
                "spec": {
                    "type": "object",
                    "properties": {
                        "containers": { "type": "array", "maxItems": 64, "items": container },
                        "initContainers": objects,
                        "volumes": objects,
                        "restartPolicy": forbidden("the controller sets the pod's restartPolicy: remove it"),
                    },
                    "x-kubernetes-preserve-unknown-fields": true,
                },
            },
        })
    }

    fn inline_schema() -> bool {
        true
    }
}

/// Returns a CEL expression that is true if the overlay at `path` has only containers with these names.
fn has_only(path: &str, names: &[&str]) -> String {
    let names = names.join("', '");
    format!("!has({path}.spec) || !has({path}.spec.containers) || {path}.spec.containers.all(c, c.name in ['{names}'])")
}

/// Returns the CEL rule for the overlay of all pods, which cannot add containers.
pub(super) fn only_built_in_containers() -> Rule {
    let message = format!(
        "in 'containers', write the name of an existing container ({}); to add a sidecar to all pods, write it in \
         'initContainers' with 'restartPolicy: Always'",
        BUILT_IN_CONTAINERS.join(", ")
    );
    Rule::new(has_only("self", &BUILT_IN_CONTAINERS)).message(message.as_str())
}

/// Returns the CEL rule for a component whose pods must end when their main container exits.
pub(super) fn only_main_container(names: &[&str]) -> Rule {
    let message = format!(
        "podTemplate can have only the container '{}', because another one would keep the pod running: write a \
         sidecar in 'initContainers' with 'restartPolicy: Always'",
        names.join("' or '")
    );
    Rule::new(format!("!has(self.podTemplate) || {}", has_only("self.podTemplate", names))).message(message.as_str())
}
