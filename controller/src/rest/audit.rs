//! The audit log of groups and instances, as written and returned by the REST API.

mod response;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

pub use self::response::group_audit;
pub(super) use self::response::instance_records;
use super::{Rest, instance::Instance};
use crate::apply::ownership::is_left_over;
pub use crate::audit::{Entry, Item, append, items};

/// Appends an audit entry for one instance. A failure is only logged, because nothing depends on the audit log.
pub(super) async fn record(rest: &Rest, pod: &Pod, entry: fn(Vec<String>) -> Entry) {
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

#[cfg(test)]
mod tests;

// Aliases that keep the names from earlier releases available.
#[doc(hidden)]
pub use super::compat::instance_audit;
#[doc(hidden)]
pub use crate::audit::{BYTES, LIMIT};
