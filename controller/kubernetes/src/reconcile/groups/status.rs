//! Decides when a shard's `status.groups` is written. It has its own field manager, because the shard reconciler writes
//! the rest of the status.

use std::time::Duration;

use controller_api::{GroupKind, GroupStatus};
use controller_plan::elapsed;
use jiff::Timestamp;
use serde_json::json;

use super::state::GroupsState;
use crate::apply::{Target, Write};

/// Field manager of `status.groups`.
pub(super) const MANAGER: &str = "roompin-controller-fleet";
/// Minimum interval between writes that change only the mean stress or its explanation. Stress changes with every poll,
/// and each write triggers all watchers of the shard.
const STRESS_WRITE_INTERVAL: Duration = Duration::from_secs(60);

pub(super) struct GroupsStatusUpdate {
    pub(super) write: Write,
    pub(super) kinds: Vec<GroupKind>,
    /// Whether only the polled stress has changed.
    pub(super) is_only_load: bool,
}

/// Returns the update of the group statuses, if one is due.
pub(super) fn update(observed: &GroupsState, mut groups: Vec<GroupStatus>) -> Option<GroupsStatusUpdate> {
    groups.sort_by_key(|group| group.kind);
    let before = observed.shard.status.as_ref().map_or(&[][..], |status| &status.groups);
    if !is_due(before, &groups, |kind| observed.written.get(&kind).copied(), observed.now) {
        return None;
    }

    // With the UID, the write fails instead of changing a newer shard that has the same name.
    let mut write =
        Write::status(Target::of(&*observed.shard), Some(observed.uid()), &json!({"groups": groups}), MANAGER);
    let is_only_load = without_stress(before) == without_stress(&groups);
    if is_only_load {
        // The other fields may come from the cache, and must not undo a later decision.
        write = write.unless_changed(&observed.shard.metadata);
    }
    Some(GroupsStatusUpdate { write, kinds: groups.iter().map(|group| group.kind).collect(), is_only_load })
}

fn without_stress(groups: &[GroupStatus]) -> Vec<GroupStatus> {
    groups.iter().map(|group| GroupStatus { stress: None, why: None, ..group.clone() }).collect()
}

/// Returns whether the group statuses must be written now. A change of only `stress` or `why` is written at most once
/// per `STRESS_WRITE_INTERVAL`, and any other change immediately.
fn is_due(
    before: &[GroupStatus],
    groups: &[GroupStatus],
    written: impl Fn(GroupKind) -> Option<Timestamp>,
    now: Timestamp,
) -> bool {
    if before == groups {
        return false;
    }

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
