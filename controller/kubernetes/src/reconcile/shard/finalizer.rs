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
    api::{ListParams, Patch, PostParams},
    core::PartialObjectMeta,
};
use serde_json::{Value, json};

use crate::{
    apply::{self, patching, read, write},
    reconcile::Context,
};

/// Returns whether the drain finalizer is present.
pub(super) fn has_finalizer(finalizers: &[String]) -> bool {
    finalizers.iter().any(|finalizer| finalizer == DRAIN_FINALIZER)
}

/// Adds the drain finalizer, which keeps the shard until its last conference has ended.
pub(super) async fn add_finalizer(context: &Context, shard: &JitsiShard) -> Result<(), apply::Error> {
    let finalizers: Vec<_> = shard.finalizers().iter().cloned().chain([DRAIN_FINALIZER.to_owned()]).collect();
    set(context, shard, shard.resource_version(), &finalizers).await
}

/// Removes the drain finalizer. `version`, if given, is a resourceVersion precondition.
pub(super) async fn remove_finalizer(
    context: &Context,
    shard: &impl ResourceExt,
    version: Option<String>,
) -> Result<(), apply::Error> {
    let left: Vec<_> = shard.finalizers().iter().filter(|one| *one != DRAIN_FINALIZER).cloned().collect();
    set(context, shard, version, &left).await
}

async fn set(
    context: &Context,
    shard: &impl ResourceExt,
    version: Option<String>,
    finalizers: &[String],
) -> Result<(), apply::Error> {
    let api: Api<PartialObjectMeta<JitsiShard>> =
        Api::namespaced(context.client.clone(), &shard.namespace().unwrap_or_default());
    let patch = Patch::Merge(document(version, finalizers));
    let params = patching(MANAGER);
    let name = shard.name_any();

    match write(&context.leadership, "write the finalizers", api.patch(&name, &params, &patch)).await {
        Ok(_) => Ok(()),
        Err(error) if error.is_not_found() => Ok(()),
        Err(error) => Err(error),
    }
}

fn document(version: Option<String>, finalizers: &[String]) -> Value {
    let mut patch = json!({"metadata": {"finalizers": finalizers}});
    // The API server rejects a null resourceVersion, so omit the field.
    if let Some(version) = version {
        patch["metadata"]["resourceVersion"] = json!(version);
    }
    patch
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
    let held = all.iter().filter(|shard| has_finalizer(shard.finalizers()));
    // No precondition: remove the finalizers even if the shards have changed.
    join_all(held.map(|shard| remove_finalizer(context, shard, None))).await.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resource_version_is_omitted_without_precondition() {
        assert_eq!(document(None, &[]), json!({"metadata": {"finalizers": []}}));
        let one = document(Some("7".to_owned()), &["x".to_owned()]);
        assert_eq!(one, json!({"metadata": {"finalizers": ["x"], "resourceVersion": "7"}}));
    }
}
