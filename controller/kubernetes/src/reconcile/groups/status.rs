//! Writes a shard's `status.groups` under a separate field manager. The shard reconciler writes the rest of the status.

use std::time::Duration;

use controller_api::{GroupStatus, JitsiShard};
use controller_plan::elapsed;
use jiff::Timestamp;
use kube::{
    Api, Resource, ResourceExt,
    api::{Patch, PatchParams},
    core::DeserializeGuard,
};
use serde_json::json;

use super::context::GroupContext;
use crate::{apply, reconcile::Error};

/// Field manager of `status.groups`.
pub(super) const MANAGER: &str = "roompin-controller-fleet";
/// Minimum interval between writes that change only the mean stress or its explanation. Stress changes with every poll,
/// and each write triggers all watchers of the shard.
const STRESS_WRITE_INTERVAL: Duration = Duration::from_secs(60);

/// Writes the group statuses if they have changed.
pub(super) async fn write(ctx: &GroupContext<'_>, mut groups: Vec<GroupStatus>) -> Result<(), Error> {
    groups.sort_by_key(|group| group.kind);
    let empty = Vec::new();
    let before = ctx.shard.status.as_ref().map_or(&empty, |status| &status.groups);
    let uid = ctx.shard.metadata.uid.clone().unwrap_or_default();
    if !is_due(before, &groups, |kind| ctx.context.fleet.written(&uid, kind), ctx.now) {
        return Ok(());
    }

    let name = ctx.shard.name_any();
    let namespace = ctx.shard.namespace().unwrap_or_default();
    let api: Api<DeserializeGuard<JitsiShard>> = Api::namespaced(ctx.context.client.clone(), &namespace);
    let document = json!({
        "apiVersion": JitsiShard::api_version(&()),
        "kind": JitsiShard::kind(&()),
        // With the UID, the write fails instead of changing a newer shard that has the same name.
        "metadata": {"name": name, "uid": uid},
        "status": {"groups": groups},
    });

    let params = PatchParams::apply(MANAGER).force();
    let what = format!("write the groups of JitsiShard {name}");
    let patch = Patch::Apply(&document);
    match apply::write(&ctx.context.leadership, &what, api.patch_status(&name, &params, &patch)).await {
        Err(error) if error.is_not_found() => return Ok(()),
        result => result?,
    };

    for group in &groups {
        ctx.context.fleet.set_written(&uid, group.kind, ctx.now);
    }
    Ok(())
}

/// Returns whether the group statuses must be written now. A change of only `stress` or `why` is written at most once
/// per `STRESS_WRITE_INTERVAL`, and any other change immediately.
fn is_due(
    before: &[GroupStatus],
    groups: &[GroupStatus],
    written: impl Fn(controller_api::GroupKind) -> Option<Timestamp>,
    now: Timestamp,
) -> bool {
    if before == groups {
        return false;
    }

    let without_stress = |list: &[GroupStatus]| -> Vec<GroupStatus> {
        list.iter().map(|group| GroupStatus { stress: None, why: None, ..group.clone() }).collect()
    };
    if without_stress(before) != without_stress(groups) {
        return true;
    }

    groups
        .iter()
        .filter(|group| !before.contains(group))
        .any(|group| written(group.kind).is_none_or(|at| elapsed(at, now) >= STRESS_WRITE_INTERVAL))
}

#[cfg(test)]
mod tests {
    use controller_api::GroupKind;

    use super::*;

    #[test]
    fn stress_is_written_once_a_minute_and_counts_immediately() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let group = |desired, stress: &str| GroupStatus {
            kind: GroupKind::Jvb,
            desired,
            stress: Some(stress.to_owned()),
            ..Default::default()
        };
        let before = [group(2, "0.50")];
        let due =
            |now: &[GroupStatus], written: Option<i64>, second| is_due(&before, now, |_| written.map(at), at(second));
        assert!(!due(&before, None, 0));
        assert!(due(&[group(2, "0.51")], None, 0), "a new leader does not know the time of the last write");
        assert!(!due(&[group(2, "0.51")], Some(0), 59));
        assert!(due(&[group(2, "0.51")], Some(0), 60));
        assert!(due(&[group(3, "0.50")], Some(0), 1));
        assert!(due(&[], Some(0), 1), "a group was removed");
    }
}
