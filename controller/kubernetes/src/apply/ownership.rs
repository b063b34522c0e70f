//! Decides which objects are the controller's own, and restores their owner references.
//!
//! A matching name does not make an object ours. An object is ours if one of its owner references names our resource,
//! or if it has our labels and no controlling owner, as after a restore from a backup.

use controller_api::{GROUP, GroupKind, JITSI_LABEL, MANAGER, SHARD_LABEL};
use controller_objects::{model::Owner, resources::object::Object};
use k8s_openapi::{
    api::core::v1::Pod,
    apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference},
};
use kube::ResourceExt;
use serde_json::json;

use super::{LiveObjects, Target, Write, live::target_of};

/// Annotation on an object that the controller generated, and that a spec now refers to by name. Such an object has no
/// owner and is never deleted.
const RELEASED: &str = "apps.jit.si/keep";
pub(crate) const COMPONENT: &str = "app.kubernetes.io/component";

fn label<'a>(meta: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    meta.labels.as_ref()?.get(key).map(String::as_str)
}

fn owners(meta: &ObjectMeta) -> impl Iterator<Item = &OwnerReference> {
    meta.owner_references.iter().flatten()
}

fn is_our_resource(owner: &OwnerReference) -> bool {
    owner.api_version.split('/').next() == Some(GROUP)
}

/// Returns whether the object's labels show that the controller created it.
pub fn is_generated(meta: &ObjectMeta) -> bool {
    let is_audit_log =
        (label(meta, "app.kubernetes.io/name"), label(meta, COMPONENT)) == (Some("roompin"), Some("audit"));
    label(meta, "app.kubernetes.io/managed-by") == Some(MANAGER) || is_audit_log
}

pub(super) fn is_released(meta: &ObjectMeta) -> bool {
    meta.annotations.as_ref().is_some_and(|all| all.contains_key(RELEASED))
}

/// Returns whether the controller created the object, and nothing owns it any more.
pub fn is_orphan(meta: &ObjectMeta) -> bool {
    is_generated(meta)
        && meta.deletion_timestamp.is_none()
        && !owners(meta).any(|owner| owner.controller == Some(true) || is_our_resource(owner))
}

/// Returns the UID of the object's shard, if that is not `shard` but an earlier one with its name.
pub(crate) fn earlier_shard<'a>(meta: &'a ObjectMeta, shard: &ObjectMeta) -> Option<&'a str> {
    let owner = owners(meta).find(|one| one.controller == Some(true) && one.kind == "JitsiShard")?;
    let is_earlier = Some(&owner.name) == shard.name.as_ref() && Some(&owner.uid) != shard.uid.as_ref();

    is_earlier.then_some(&owner.uid)
}

/// Returns whether a pod with the label of `shard` is left over from an earlier shard with the same name.
///
/// The pod of a workload does not name its shard's UID. It is left over if it predates the shard and is terminating.
pub(crate) fn is_left_over(pod: &Pod, shard: &ObjectMeta) -> bool {
    let meta = &pod.metadata;
    if owners(meta).any(is_our_resource) {
        return earlier_shard(meta, shard).is_some();
    }

    meta.deletion_timestamp.is_some() && meta.creation_timestamp < shard.creation_timestamp
}

/// Returns whether the object belongs to `owner`, or to an earlier resource with the same kind and name. A resource that
/// was restored from a backup has a new UID. A new shard first deletes the objects of an [`earlier_shard`].
pub(crate) fn belongs_to(meta: &ObjectMeta, owner: &Owner) -> bool {
    // The objects of a shard also have the label of the shard's Jitsi, so the shard label takes precedence.
    let key = if label(meta, SHARD_LABEL).is_some() { SHARD_LABEL } else { JITSI_LABEL };

    let names_owner = owners(meta).any(|one| is_our_resource(one) && one.kind == owner.kind && one.name == owner.name);
    names_owner || (is_orphan(meta) && key == owner.label() && label(meta, key) == Some(&owner.name))
}

/// Returns whether a resource is being deleted with foreground propagation. The garbage collector then deletes its
/// objects regardless of finalizers, so the controller must not create them again.
pub(crate) fn is_collected(meta: &ObjectMeta) -> bool {
    meta.deletion_timestamp.is_some() && meta.finalizers.iter().flatten().any(|one| one == "foregroundDeletion")
}

/// Returns whether `name` has the form that the controller gives to the pods of a group: `<shard>-<kind>-<ordinal>`.
pub(crate) fn is_pod_name(name: &str, shard: &str, kind: GroupKind) -> bool {
    name.strip_prefix(&format!("{shard}-{}-", kind.as_str())).is_some_and(|ordinal| ordinal.parse::<u32>().is_ok())
}

/// Adopts the orphans among an owner's `live` objects. An object must also have a name that the controller would give
/// it, because a user's copy of an object has the same labels.
pub(crate) fn adopt_all(owner: &Owner, live: &LiveObjects, desired: &[&Object]) -> Vec<Write> {
    let mut writes = Vec::new();
    for object in live.all().filter(|object| is_orphan(&object.metadata) && !is_released(&object.metadata)) {
        let Some(target) = target_of(object) else { continue };
        let (kind, name) = (target.resource.kind.as_str(), target.name.as_str());

        let component = label(&object.metadata, COMPONENT).unwrap_or_default();
        let has_generated_name = desired.iter().any(|one| one.kind() == kind && one.name() == name)
            || name == format!("{}-{component}", owner.name);
        if has_generated_name {
            let is_never_pruned =
                component == "audit" || component.ends_with("-state") || (kind == "Service" && component == "jvb");
            let reference = if is_never_pruned { owner.weak_reference() } else { owner.reference() };
            writes.push(adopt(target, &object.metadata, &reference));
        }
    }
    writes
}

/// Adopts the orphans among a shard's bridges, recorders and Jigasi pods.
pub(crate) fn adopt_pods(shard: &Owner, pods: &[Pod]) -> Vec<Write> {
    pods.iter()
        .filter(|pod| is_orphan(&pod.metadata))
        .filter(|pod| GroupKind::ALL.into_iter().any(|kind| is_pod_name(&pod.name_any(), &shard.name, kind)))
        .map(|pod| adopt(Target::of(pod), &pod.metadata, &shard.reference()))
        .collect()
}

/// Adds an owner to an object, unless the object has changed since it was read.
pub(crate) fn adopt(target: Target, meta: &ObjectMeta, owner: &OwnerReference) -> Write {
    let owners: Vec<_> = owners(meta).chain([owner]).collect();
    Write::merge("adopt", target, json!({"metadata": {"ownerReferences": owners}})).unless_changed(meta)
}

/// Removes the owner reference to a Jitsi or shard from a generated object, so that the object outlives that owner.
/// Returns `None` if the controller did not generate the object, or if no Jitsi or shard owns it.
pub(crate) fn release(target: Target, meta: &ObjectMeta) -> Option<Write> {
    let (ours, others): (Vec<_>, Vec<_>) = owners(meta).partition(|owner| is_our_resource(owner));
    if ours.is_empty() || !is_generated(meta) {
        return None;
    }

    let patch = json!({"metadata": {"ownerReferences": others, "annotations": {RELEASED: "true"}}});
    Some(Write::merge("release", target, patch).unless_changed(meta))
}
