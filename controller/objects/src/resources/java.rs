//! Passes options to the Java programs of a shard.

use k8s_openapi::api::core::v1::PodTemplateSpec;

use super::env;
use crate::model::{Component, ShardModel};

/// Turns off the Base64 decoder in which a client can corrupt memory (CVE-2026-114938). Every image gets it, because a
/// tag does not show which build of Java the image contains.
pub(crate) const OPTION: &str = "-XX:-UseBASE64Intrinsics";

/// The variables from which Java reads options. The first is the least likely to be set by an `envFrom` source, which
/// the container's `env` would override.
const VARIABLES: [&str; 3] = ["_JAVA_OPTIONS", "JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS"];

/// Adds options to the first variable that has no `valueFrom`, in front of the operator's own options.
pub(crate) fn add_options(model: &ShardModel, component: Component, options: &str, template: &mut PodTemplateSpec) {
    use Component::{Jibri, Jicofo, Jigasi, Jvb, SipJibri};

    if !matches!(component, Jicofo | Jvb | Jibri | SipJibri | Jigasi) {
        return;
    }
    let mut containers = template.spec.iter_mut().flat_map(|spec| &mut spec.containers);
    let Some(container) = containers.find(|container| container.name == component.as_str()) else { return };

    for name in VARIABLES {
        if env::prepend(container.env.get_or_insert_default(), name, options, ' ', model.variables.get(name)) {
            break;
        }
    }
}
