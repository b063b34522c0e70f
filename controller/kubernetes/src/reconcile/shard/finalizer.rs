//! Manages the finalizer that keeps a published shard from being deleted until its conferences have ended.
//!
//! Deleting the namespace removes a shard immediately and disconnects its participants. Kubernetes deletes the pods
//! first, including this controller's if it runs there. It then deletes everything else in any order, including the
//! Role that permits removing finalizers. Finalizers are therefore removed as soon as the namespace is seen to be
//! terminating, and at the latest when this process shuts down.

use controller_api::{DRAIN_FINALIZER, JitsiShard, MANAGER};
use futures_util::future::join_all;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api, Client, ResourceExt,
    api::{ApiResource, ListParams, ObjectMeta, PostParams},
    core::PartialObjectMeta,
};
use serde_json::json;

use crate::{
    apply::{self, Target, Write, read},
    reconcile::Context,
};

/// Returns whether the drain finalizer is present.
pub(super) fn has_finalizer(finalizers: &[String]) -> bool {
    finalizers.iter().any(|finalizer| finalizer == DRAIN_FINALIZER)
}

/// Adds the drain finalizer, which keeps the shard until its last conference has ended.
pub(super) fn add(shard: &JitsiShard) -> Write {
    let finalizers: Vec<_> = shard.finalizers().iter().cloned().chain([DRAIN_FINALIZER.to_owned()]).collect();
    set(&shard.metadata, &finalizers).unless_changed(&shard.metadata)
}

pub(super) fn remove(shard: &impl ResourceExt) -> Write {
    let left: Vec<_> = shard.finalizers().iter().filter(|one| *one != DRAIN_FINALIZER).cloned().collect();
    set(shard.meta(), &left).ignoring(apply::Error::is_not_found)
}

fn set(shard: &ObjectMeta, finalizers: &[String]) -> Write {
    let target = Target::new(ApiResource::erase::<JitsiShard>(&()), shard);
    let patch = json!({"metadata": {"finalizers": finalizers}});
    Write::merge("write the finalizers of", target, patch)
}

/// Returns whether the namespace is terminating. The check creates a ConfigMap as a dry run, which the API server
/// rejects in a terminating namespace. It therefore needs no permission to read namespaces.
pub(super) async fn is_namespace_terminating(client: &Client, namespace: &str) -> Result<bool, apply::Error> {
    let api: Api<ConfigMap> = Api::namespaced(client.clone(), namespace);
    let mut dry_run_object = ConfigMap::default();
    dry_run_object.metadata.generate_name = Some("roompin-".to_owned());
    let params = PostParams { dry_run: true, field_manager: Some(MANAGER.to_owned()) };

    match read("create a ConfigMap (dry run)", api.create(&params, &dry_run_object)).await {
        Ok(_) => Ok(false),
        Err(error) if error.answer().is_some() => Ok(error.is_namespace_ending()),
        Err(error) => Err(error),
    }
}

/// Removes the finalizers of all shards if the namespace is terminating. This runs when the controller shuts down,
/// because no new controller pod can start in a terminating namespace to remove them later.
///
/// # Errors
/// Fails if the shards cannot be listed or a finalizer cannot be removed.
pub async fn release_shards_if_terminating(context: &Context, namespace: &str) -> Result<(), apply::Error> {
    if context.leadership.check().is_err() || !is_namespace_terminating(&context.client, namespace).await? {
        return Ok(());
    }

    let api: Api<PartialObjectMeta<JitsiShard>> = Api::namespaced(context.client.clone(), namespace);
    let all = read("list the JitsiShards", api.list(&ListParams::default())).await?.items;
    // No precondition: remove the finalizers even if the shards have changed.
    let writes: Vec<_> = all.iter().filter(|shard| has_finalizer(shard.finalizers())).map(remove).collect();
    let results = join_all(writes.iter().map(|write| write.send(&context.client, &context.leadership))).await;
    results.into_iter().try_for_each(|result| result.map(drop))
}
