//! Writes the audit entries of pods.

use controller_rest::audit::{Entry, Item};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::state::Rest;
use crate::{apply::ownership::is_left_over, audit::append, rest::instance::Instance};

/// Appends an audit entry for one instance. A failure is only logged, because nothing depends on the audit log.
pub(in crate::rest) async fn record(rest: &Rest, pod: &Pod, entry: fn(Vec<String>) -> Entry) {
    let instance = Instance(pod);
    let (Some(shard), Some(kind)) = (instance.shard(), instance.kind()) else { return };
    let Some(shard) = rest.shard(&pod.namespace().unwrap_or_default(), shard) else { return };
    if is_left_over(pod, &shard.metadata) {
        return;
    }

    let item = Item { at: rest.now(), entry: entry(vec![pod.name_any()]) };
    if let Err(error) = append(&rest.client, None, &shard, kind, &[item]).await {
        tracing::warn!(%error, "cannot write the audit log");
    }
}
