//! Writes statuses when they change, and rate-limits changes that affect only participant counts.

use std::time::Duration;

use controller_api::{AutoscalingStatus, JitsiStatus, Phase, ShardStatus, ShardSummary};
use controller_plan::drain;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use kube::{
    Api, Resource,
    api::{ApiResource, DynamicObject, Patch, PatchParams},
    core::NamespaceResourceScope,
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{Context, Error};
use crate::{
    apply::{self, STATUS_MANAGER},
    kube_client::pass,
    status::{Rejection, conditions},
};

/// Interval at which participant counts are refreshed while no decision depends on them.
pub(super) const COUNTS_INTERVAL: Duration = Duration::from_secs(60);

/// A status that contains participant counts. The counts change constantly and each write triggers all watchers, so
/// writing every change would cause an endless reconcile loop.
pub(super) trait WithCounts: Serialize + PartialEq + Sized {
    /// Returns the status without the fields that depend on participant counts.
    fn without_counts(&self) -> Self;

    /// Returns the minimum interval between writes that change only the counts.
    fn counts_interval(&self) -> Duration {
        COUNTS_INTERVAL
    }
}

impl WithCounts for ShardStatus {
    fn without_counts(&self) -> Self {
        let mut rest = Self {
            conferences: occupancy(self.conferences),
            people: None,
            visitors: None,
            rooms: None,
            tunnels: None,
            ..self.clone()
        };
        if is_draining(self) {
            // The messages of a draining shard contain participant counts.
            rest.waiting_for = None;
            rest.conditions.iter_mut().for_each(|condition| condition.message.clear());
        }
        rest
    }

    fn counts_interval(&self) -> Duration {
        if is_draining(self) { drain::POLL_INTERVAL } else { COUNTS_INTERVAL }
    }
}

/// Reduces a count to unknown, none or some. Such a change is written at once, so that a shard with calls never looks
/// empty for a minute.
fn occupancy(conferences: Option<i64>) -> Option<i64> {
    conferences.map(|number| number.min(1))
}

/// Returns whether the shard is draining. This covers both a drain with a deadline and a drain that turns the shard
/// into a spare.
fn is_draining(status: &ShardStatus) -> bool {
    status.drain_started_at.is_some() || status.phase == Some(Phase::Draining)
}

impl WithCounts for JitsiStatus {
    fn without_counts(&self) -> Self {
        let shards = self.shard_statuses.iter().map(|shard| ShardSummary { conferences: None, ..shard.clone() });
        let autoscaling = self.autoscaling.clone().map(|all| AutoscalingStatus { stress: None, why: None, ..all });
        Self { conferences: occupancy(self.conferences), autoscaling, shard_statuses: shards.collect(), ..self.clone() }
    }
}

/// Writes the status if an update is due. The write fails if the object has changed since it was read. Returns the
/// object's current resourceVersion.
pub(super) async fn write<K, S>(
    context: &Context,
    object: &K,
    old: Option<&S>,
    status: &S,
) -> Result<Option<String>, Error>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
    S: WithCounts,
{
    let meta = object.meta();
    let now = context.now();
    let uid = meta.uid.as_deref().unwrap_or_default();

    let old_enough = || context.fleet.counts_written(uid, now).is_none_or(|age| age >= status.counts_interval());
    let only_counts = old.is_some_and(|old| old.without_counts() == status.without_counts());
    if old == Some(status) || (only_counts && !old_enough()) {
        return Ok(meta.resource_version.clone());
    }

    if !only_counts {
        pass::restart_if_cached().await;
    }
    let version = put::<K>(context, meta, status).await?;
    context.fleet.set_counts_written(uid, now);
    Ok(version)
}

/// Writes the rejection to the status of a resource that has no valid spec, neither a current nor an earlier one.
/// Returns whether the status changed.
pub(super) async fn write_rejection<K>(
    context: &Context,
    meta: &ObjectMeta,
    resource: &Value,
    rejection: &Rejection,
) -> Result<bool, apply::Error>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>,
{
    let mut old = resource["status"].as_object().cloned().unwrap_or_default();
    // The group reconciler owns `groups`.
    old.remove("groups");

    let mut new = json!(old);
    let before: Vec<Condition> = serde_json::from_value(new["conditions"].take()).unwrap_or_default();
    // Keep only the conditions that report the rejection, because nothing would keep the others up to date.
    new["conditions"] = json!(conditions(&before, rejection.facts(), meta.generation, context.now()));
    new["observedGeneration"] = json!(meta.generation);
    new["phase"] = json!(Phase::Invalid);
    new["waitingFor"] = json!(rejection.waiting_for());
    if let (Some(shards), None) = (resource["spec"].get("shards"), old.get("autoscaling")) {
        new["desiredShards"] = shards.clone();
    }

    if new.as_object() == Some(&old) {
        return Ok(false);
    }
    pass::restart_if_cached().await;
    put::<K>(context, meta, &new).await.map(|_| true)
}

/// Writes the status, with the resourceVersion in `meta` as a precondition. The response is parsed as a dynamic object,
/// because its spec may be malformed. A reconcile that reads from the watch cache may call this only if nothing but the
/// participant counts has changed.
pub(super) async fn put<K>(
    context: &Context,
    meta: &ObjectMeta,
    status: &impl Serialize,
) -> Result<Option<String>, apply::Error>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>,
{
    let name = meta.name.as_deref().unwrap_or_default();
    let namespace = meta.namespace.as_deref().unwrap_or_default();
    let api: Api<DynamicObject> =
        Api::namespaced_with(context.client.clone(), namespace, &ApiResource::erase::<K>(&()));

    let document = json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": {"name": name, "resourceVersion": meta.resource_version},
        "status": status,
    });

    let what = format!("write the status of {} {name}", K::kind(&()));
    let params = PatchParams::apply(STATUS_MANAGER).force();
    let patch = Patch::Apply(&document);
    match apply::write_report(&context.leadership, &what, api.patch_status(name, &params, &patch)).await {
        Ok(response) => Ok(response.metadata.resource_version),
        // The resource was deleted, so its status no longer matters.
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;

    #[test]
    fn only_count_changes_are_rate_limited() {
        let status = |conferences, waiting: &str| ShardStatus {
            conferences: Some(conferences),
            waiting_for: Some(waiting.to_owned()),
            phase: Some(Phase::Ready),
            ..Default::default()
        };
        assert_eq!(status(1, "web").without_counts(), status(2, "web").without_counts());
        assert_ne!(status(1, "web").without_counts(), status(1, "prosody").without_counts());
        let draining = |status| ShardStatus { drain_started_at: Some(Time(jiff::Timestamp::UNIX_EPOCH)), ..status };
        let (two, one) = (draining(status(2, "2 conferences to end")), draining(status(1, "1 conference to end")));
        assert_eq!(two.without_counts(), one.without_counts());
        assert!(one.counts_interval() < COUNTS_INTERVAL);

        let jitsi = |conferences, phase| JitsiStatus {
            conferences: Some(conferences),
            shard_statuses: vec![ShardSummary { conferences: Some(conferences), phase, ..Default::default() }],
            ..Default::default()
        };
        assert_eq!(jitsi(1, None).without_counts(), jitsi(2, None).without_counts());
        assert_ne!(jitsi(1, None).without_counts(), jitsi(1, Some(Phase::Ready)).without_counts());
    }
}
