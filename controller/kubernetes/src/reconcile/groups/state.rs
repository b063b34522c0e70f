//! The observed state on which all groups of a shard depend.

use std::collections::BTreeMap;

use controller_api::{GroupKind, GroupStatus, JitsiShard};
use controller_objects::{build, model::ShardModel};
use controller_plan::scaling::GroupModel;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::ResourceExt;

use crate::{observe::PodView, reconcile::nodes::NodeState};

pub(super) struct GroupsState {
    pub(super) shard: Box<JitsiShard>,
    pub(super) model: Box<ShardModel>,
    /// The shard's pods, including those of its workloads.
    pub(super) pods: Vec<Pod>,
    /// The pods of an earlier shard with the same name.
    pub(super) left_over: Vec<Pod>,
    /// The nodes of `pods`. They are read once, because polls take time. Otherwise, a failed node could count as
    /// working for Prosody but not for a recorder, and a lost shard would get new pods.
    pub(super) nodes: BTreeMap<String, NodeState>,
    pub(super) may_read_nodes: bool,
    /// The shared environment as it is in the cluster.
    pub(super) env: BTreeMap<String, String>,
    /// Whether the shared environment ConfigMap, which pods read at startup, matches the model. It does not match while
    /// its update is deferred to protect conferences. New pods then load the old environment, so they must not be
    /// annotated with the desired revision.
    pub(super) env_current: bool,
    /// The passwords that the shard's Prosody uses, if they come from `existingSecret`.
    pub(super) passwords: Option<Secret>,
    /// Why the API server refused each group's latest write.
    pub(super) refusals: BTreeMap<GroupKind, String>,
    /// When this leader last wrote each group's status.
    pub(super) written: BTreeMap<GroupKind, Timestamp>,
    pub(super) now: Timestamp,
}

impl GroupsState {
    pub(super) fn uid(&self) -> &str {
        self.shard.metadata.uid.as_deref().unwrap_or_default()
    }

    /// Returns the status of a group from before this reconcile.
    pub(super) fn previous_status(&self, kind: GroupKind) -> Option<&GroupStatus> {
        self.shard.status.as_ref()?.groups.iter().find(|group| group.kind == kind)
    }

    /// Returns why the API server refused the group's latest write.
    pub(super) fn refusal(&self, kind: GroupKind) -> Option<String> {
        self.refusals.get(&kind).cloned()
    }

    /// Returns whether the group has not started, and the shard still runs with an environment from before the group
    /// was enabled. Prosody and Jicofo could not use its pods, which would only be replaced later.
    pub(super) fn awaits_env(&self, kind: GroupKind) -> bool {
        let has_started = self.previous_status(kind).is_some() || self.pods_of(kind).next().is_some();
        if has_started || self.env_current {
            return false;
        }

        build::enabling_variable(kind).is_some_and(|name| !self.env.contains_key(name))
    }

    /// Returns the group's pods that the shard controls directly. Pods of a Deployment or DaemonSet are excluded.
    pub(super) fn pods_of(&self, kind: GroupKind) -> impl Iterator<Item = &Pod> {
        let uid = self.uid();

        self.pods.iter().filter(move |pod| {
            PodView(pod).component() == Some(kind.as_str())
                && pod.owner_references().iter().any(|owner| owner.controller == Some(true) && owner.uid == uid)
        })
    }

    /// Renames each planned pod whose name is in use by a pod outside the group. Such a pod can belong to a deleted
    /// shard of the same name, because a terminating pod can outlive its shard by hours.
    pub(super) fn avoid_taken_names<'b>(&self, kind: GroupKind, planned: impl Iterator<Item = &'b mut String>) {
        let planned: Vec<_> = planned.collect();
        let existing: Vec<_> = self.pods.iter().chain(&self.left_over).map(ResourceExt::name_any).collect();
        let used: Vec<String> = planned.iter().map(|name| (*name).clone()).chain(existing.clone()).collect();

        let prefix = build::name(&self.model.name, kind.into());
        let free = (0..=used.len()).map(|ordinal| format!("{prefix}-{ordinal}")).filter(|name| !used.contains(name));

        let is_taken =
            |name: &&mut String| existing.contains(name) && self.pods_of(kind).all(|pod| pod.name_any() != **name);
        planned.into_iter().filter(is_taken).zip(free).for_each(|(name, free)| *name = free);
    }

    /// Returns the end of the scale-down protection for a pod that is created now, if an operator requested protection.
    pub(super) fn protect_until(&self, group_model: &GroupModel) -> Option<Timestamp> {
        group_model.protect_launches_until.filter(|until| *until > self.now)?;
        self.now.checked_add(group_model.protected).ok()
    }
}
