//! Validates `spec.visitors`.

use std::path::Path;

use controller_api::VISITOR_VARIABLES;

use super::{login, nginx};
use crate::{
    checks::{input::SpecInput, pod::requests, problems::Problems},
    model::{ShardModel, VisitorsModel},
};

const PATH: &str = "spec.visitors";
const MAX_NODES: i32 = 32;
const MAX_PARTICIPANTS: i32 = 10_000;
/// Number of visitors that Jitsi's developers consider safe for one Prosody server.
const SAFE_PER_NODE: i32 = 2000;

/// Returns the desired state of the nodes. `model` already has the settings of Prosody, Jicofo and the web servers.
pub(super) fn settings(input: &SpecInput<'_>, model: &ShardModel, problems: &mut Problems) -> Option<VisitorsModel> {
    let spec = input.spec.visitors.as_ref()?;

    let mut number = |field: &str, value: Option<i32>, default: i32, max: i32| {
        let value = value.unwrap_or(default);
        let advice = format!("must be a number from 1 to {max}");
        problems.check((1..=max).contains(&value), &format!("{PATH}.{field}"), &advice);
        // Clamp the value, because validation goes on to build objects even from an invalid spec.
        value.clamp(1, max)
    };
    let nodes = number("nodes", spec.nodes, 1, MAX_NODES);
    let after = number("after", spec.after, 50, MAX_PARTICIPANTS);
    let per_node = number("perNode", spec.per_node, 1000, MAX_PARTICIPANTS);

    if per_node > SAFE_PER_NODE {
        let advice = format!("more than {SAFE_PER_NODE} visitors can overload a node; raise 'nodes' instead");
        problems.warn(format!("{PATH}.perNode"), advice);
    }

    for name in VISITOR_VARIABLES.into_iter().filter(|name| model.variables.contains_key(*name)) {
        problems.add(
            format!("spec.variables.{name}"),
            "conflicts with 'visitors'; remove it, and set 'nodes', 'after' and 'perNode' in 'visitors'",
        );
    }
    for variable in spec.pod.env.iter().filter(|one| ["PROSODY_MODE", "PROSODY_VISITOR_INDEX"].contains(&&*one.name)) {
        problems.add(format!("{PATH}.env"), format!("the controller sets {} for each node; remove it", variable.name));
    }

    if model.variables.contains_key("OCTO_BRIDGE_SELECTION_STRATEGY") {
        problems.warn(
            "spec.variables.OCTO_BRIDGE_SELECTION_STRATEGY",
            "has no effect with 'visitors', because Jicofo then selects bridges by region and role; remove it",
        );
    }
    check_web_mounts(model, problems);

    let mut pod = input.official_pod("prosody", PATH, Some(&*spec.pod), requests("100m", "256Mi"), problems);
    if spec.pod.image.as_ref().is_none_or(String::is_empty) {
        pod.image.clone_from(&model.prosody.image);
    }

    login::check(input.spec, model, &pod, problems);
    Some(VisitorsModel { pod, nodes, after, per_node })
}

/// Rejects a custom volume that is mounted at a parent directory of `visitors.conf`, because that file could not be
/// mounted into a read-only volume. A custom file at the same path is allowed, and replaces the generated one.
fn check_web_mounts(model: &ShardModel, problems: &mut Problems) {
    let directory = Path::new(nginx::PATH).parent();
    let mounts = model.web.pod.mounts.iter().map(|mount| &mount.mount_path);
    for mount in mounts.filter(|mount| directory.is_some_and(|directory| directory.starts_with(mount))) {
        problems.add(
            "spec.web.volumeMounts",
            format!(
                "'{mount}' would hide {}, which routes visitors; mount each of your files with 'subPath' instead",
                nginx::PATH
            ),
        );
    }
}
