//! Audit log of groups and their instances. It is stored in the ConfigMap `<shard>-audit`, which is deleted with its
//! shard.
//!
//! The log is limited to [`LIMIT`] items per group, an age of two days, and [`BYTES`] in total. A reconcile writes it
//! at most once, and only if there are new entries.

use std::collections::BTreeMap;

use controller_api::{GroupKind, JitsiShard, SHARD_LABEL};
use controller_objects::{model::Owner, resources::labels::with_defaults};
use controller_rest::{
    audit::{Entry, Item, LIMIT},
    metrics::ScalingCounts,
};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::{api::core::v1::ConfigMap, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use kube::{Api, Client, ResourceExt, api::Patch};
use serde_json::json;

use crate::{
    apply::{self, read},
    lease::Leadership,
    metrics::Metrics,
};

/// Maximum size of all groups' items together, in bytes.
pub(crate) const BYTES: usize = 256 * 1024;
/// Maximum age of an item.
const MAX_AGE: SignedDuration = SignedDuration::from_hours(48);
/// Maximum number of attempts to write the log when concurrent writers cause conflicts.
const MAX_WRITE_ATTEMPTS: usize = 5;

/// Records a group's events in the metrics and the audit log. A failed write is only logged, because no decision
/// depends on the audit log.
pub async fn record(
    (client, leadership, metrics): (&Client, &Leadership, &Metrics),
    shard: &JitsiShard,
    kind: GroupKind,
    at: Timestamp,
    entries: &[Entry],
) {
    if entries.is_empty() {
        return;
    }

    let mut moved = ScalingCounts::default();
    for entry in entries {
        match entry {
            Entry::Launched { instances, .. } => moved.launched += instances.len() as u64,
            Entry::Retired { instances, .. } => moved.retired += instances.len() as u64,
            _ => {}
        }
    }
    metrics.moved(&shard.namespace().unwrap_or_default(), &shard.name_any(), kind, moved);

    let items: Vec<_> = entries.iter().cloned().map(|entry| Item { at, entry }).collect();
    if let Err(error) = append(client, Some(leadership), shard, kind, &items).await
        && !error.is_lost()
    {
        tracing::warn!(%error, shard = shard.name_any(), "failed to write the audit log");
    }
}

/// Appends items to a group's audit log. If `leadership` is given, writes only while this replica is the leader.
///
/// # Errors
/// Fails if the ConfigMap cannot be read or written.
pub async fn append(
    client: &Client,
    leadership: Option<&Leadership>,
    shard: &JitsiShard,
    kind: GroupKind,
    items: &[Item],
) -> Result<(), apply::Error> {
    let api: Api<ConfigMap> = Api::namespaced(client.clone(), &shard.namespace().unwrap_or_default());
    let name = name(shard);

    let mut last = None;
    for _ in 0..MAX_WRITE_ATTEMPTS {
        let live = read("get the audit log", api.get_opt(&name)).await?;
        let mut data = live.as_ref().and_then(|map| map.data.clone()).unwrap_or_default();

        let mut ring = parse(data.get(kind.as_str()));
        ring.extend_from_slice(items);
        let newest = items.iter().map(|item| item.at).max().unwrap_or_default();
        let text = serialize_within_limits(ring, newest, available_bytes(&data, kind));
        data.insert(kind.as_str().to_owned(), text.clone());

        let written = match &live {
            None => {
                let params = apply::creating(controller_api::MANAGER);
                let map = document(shard, &name, data);
                write(leadership, "create the audit log", api.create(&params, &map)).await.map(|_| ())
            }
            Some(live) if !apply::ownership::belongs_to(&live.metadata, &Owner::of(shard)) => {
                Err(apply::Error::Foreign(format!("create ConfigMap {name}")))
            }
            Some(live) => {
                let patch = json!({
                    "metadata": {"resourceVersion": live.resource_version()},
                    "data": {kind.as_str(): text},
                });
                let params = apply::patching(controller_api::MANAGER);
                write(leadership, "write the audit log", api.patch(&name, &params, &Patch::Merge(&patch)))
                    .await
                    .map(|_| ())
            }
        };

        match written {
            Err(error) if error.is_conflict() || error.is_already_exists() => last = Some(error),
            other => return other,
        }
    }

    last.map_or(Ok(()), Err)
}

async fn write<T>(
    leadership: Option<&Leadership>,
    what: &str,
    work: impl Future<Output = kube::Result<T>>,
) -> Result<T, apply::Error> {
    match leadership {
        Some(leadership) => apply::write(leadership, what, work).await,
        None => read(what, work).await,
    }
}

/// Returns a group's audit log, oldest item first.
///
/// # Errors
/// Fails if the ConfigMap cannot be read.
pub async fn items(client: &Client, shard: &JitsiShard, kind: GroupKind) -> Result<Vec<Item>, apply::Error> {
    let api: Api<ConfigMap> = Api::namespaced(client.clone(), &shard.namespace().unwrap_or_default());
    let live = read("get the audit log", api.get_opt(&name(shard))).await?;
    Ok(live.and_then(|map| map.data).map(|data| parse(data.get(kind.as_str()))).unwrap_or_default())
}

fn name(shard: &JitsiShard) -> String {
    format!("{}-audit", shard.name_any())
}

/// Parses a group's log. The ConfigMap may have been edited by hand, so invalid JSON counts as an empty log.
fn parse(text: Option<&String>) -> Vec<Item> {
    text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// Returns the number of bytes available for this group's log, after subtracting the logs of the other groups.
fn available_bytes(data: &BTreeMap<String, String>, kind: GroupKind) -> usize {
    let others: usize =
        data.iter().filter(|(key, _)| *key != kind.as_str()).map(|(key, text)| key.len() + text.len()).sum();
    // Every group is guaranteed a quarter of `BYTES`, even if the other groups have already used more than the rest.
    (BYTES.saturating_sub(others)).max(BYTES / 4)
}

/// Serialises the newest items that fit within the limits on age, count and size.
fn serialize_within_limits(mut ring: Vec<Item>, newest: Timestamp, max_bytes: usize) -> String {
    ring.retain(|item| newest.duration_since(item.at) <= MAX_AGE);
    ring.sort_by_key(|item| item.at);

    loop {
        let over = ring.len().saturating_sub(LIMIT);
        ring.drain(..over);
        let text = serde_json::to_string(&ring).unwrap_or_default();
        if text.len() <= max_bytes || ring.is_empty() {
            return text;
        }

        // Dropping an eighth of the items at a time keeps the number of iterations small, however large the items are.
        ring.drain(..ring.len().div_ceil(8));
    }
}

fn document(shard: &JitsiShard, name: &str, data: BTreeMap<String, String>) -> ConfigMap {
    let labels = [
        ("app.kubernetes.io/name", "roompin"),
        ("app.kubernetes.io/component", "audit"),
        (SHARD_LABEL, &shard.name_any()),
    ];
    let metadata = ObjectMeta {
        name: Some(name.to_owned()),
        labels: Some(labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into()),
        // The owner reference does not set `controller`, because the shard reconciler deletes every object that the
        // shard controls and that is not part of the desired state.
        owner_references: Some(vec![Owner::of(shard).weak_reference()]),
        ..Default::default()
    };

    let template = &shard.spec.template;
    ConfigMap {
        metadata: with_defaults(metadata, &template.common_labels, &template.common_annotations),
        data: Some(data),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests;
