//! Decides when a status is written, and rate-limits changes that affect only participant counts.

use std::time::Duration;

use controller_api::{AutoscalingStatus, JitsiStatus, Phase, ShardStatus, ShardSummary};
use controller_plan::drain;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use kube::Resource;
use serde::Serialize;
use serde_json::{Value, json};

use super::step::Executor;
use crate::{
    apply::{self, STATUS_MANAGER, Target, Write},
    kube_client::reader::Freshness,
    status::{Rejection, conditions, kinds},
};

/// Interval at which participant counts are refreshed while no decision depends on them.
pub(super) const COUNTS_INTERVAL: Duration = Duration::from_secs(60);

/// A status that contains participant counts. The counts change constantly and each write triggers all watchers, so
/// writing every change would cause an endless reconcile loop.
pub(super) trait WithCounts: Serialize + PartialEq + Sized {
    /// Returns the status without the fields that depend on participant counts.
    fn without_counts(&self) -> Self;

    /// Returns whether the change from `old` only describes progress, and so records no decision.
    fn is_progress_since(&self, old: &Self) -> bool;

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

    fn is_progress_since(&self, old: &Self) -> bool {
        let is_starting =
            |status: &Self| status.state.is_none() && matches!(status.phase, Some(Phase::Pending | Phase::Starting));
        let decisions = |status: &Self| {
            // The other conditions make a Jitsi replace the shard, or other shards give way to it.
            let of_readiness = [kinds::SIGNALLING, kinds::BRIDGES, kinds::RECORDERS, kinds::VISITORS];
            let mut conditions = condition_states(&status.conditions);
            conditions.retain(|(kind, _)| !of_readiness.contains(&kind.as_str()));

            (status.observed_generation, status.signalling_revision.clone(), status.rolled_out.clone(), conditions)
        };

        is_starting(self) && is_starting(old) && decisions(self) == decisions(old)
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

    fn is_progress_since(&self, old: &Self) -> bool {
        let decisions = |status: &Self| {
            let Self { observed_generation, phase, desired_shards, autoscaling, rolled_out, .. } =
                status.without_counts();
            (observed_generation, phase, desired_shards, autoscaling, rolled_out, condition_states(&status.conditions))
        };

        matches!(self.phase, Some(Phase::Starting | Phase::Progressing)) && decisions(self) == decisions(old)
    }
}

fn condition_states(conditions: &[Condition]) -> Vec<(String, String)> {
    conditions.iter().map(|condition| (condition.type_.clone(), condition.status.clone())).collect()
}

/// A write of the status, which fails if the resource has changed since it was read.
pub(super) struct StatusUpdate {
    pub(super) write: Write,
    pub(super) required_freshness: Freshness,
}

impl StatusUpdate {
    /// Returns the update, if one is due. `counts_age` is the time since this leader last wrote the status.
    pub(super) fn new<K, S>(resource: &K, old: Option<&S>, new: &S, counts_age: Option<Duration>) -> Option<Self>
    where
        K: Resource<DynamicType = ()>,
        S: WithCounts,
    {
        let only_counts = old.is_some_and(|old| old.without_counts() == new.without_counts());
        if old == Some(new) || (only_counts && counts_age.is_some_and(|age| age < new.counts_interval())) {
            return None;
        }

        let required_freshness = if only_counts {
            // The counts were polled, and do not come from the cache.
            Freshness::Cached
        } else if old.is_some_and(|old| new.is_progress_since(old)) {
            Freshness::CaughtUp
        } else {
            Freshness::Fresh
        };
        Some(Self { write: write(Target::of(resource), resource.meta(), new), required_freshness })
    }

    pub(super) async fn send(&self, executor: &mut Executor<'_>) -> Result<(), apply::Error> {
        executor.send(self.write.clone()).await?;
        executor.context.state.set_counts_written(executor.uid(), executor.context.now());
        Ok(())
    }
}

pub(super) fn write(target: Target, meta: &ObjectMeta, status: &impl Serialize) -> Write {
    Write::status(target, None, status, STATUS_MANAGER).unless_changed(meta)
}

/// Reports the rejection in the status of a resource that has no valid spec, neither a current nor an earlier one.
/// Returns `None` if the status already does.
pub(super) fn rejection(
    target: Target,
    meta: &ObjectMeta,
    resource: &Value,
    rejection: &Rejection,
    now: Timestamp,
) -> Option<Write> {
    let mut old = resource["status"].as_object().cloned().unwrap_or_default();
    // The group reconciler owns `groups`.
    old.remove("groups");

    let mut new = json!(old);
    let before: Vec<Condition> = serde_json::from_value(new["conditions"].take()).unwrap_or_default();
    // Keep only the conditions that report the rejection, because nothing would keep the others up to date.
    new["conditions"] = json!(conditions(&before, rejection.facts(), meta.generation, now));
    new["observedGeneration"] = json!(meta.generation);
    new["phase"] = json!(Phase::Invalid);
    new["waitingFor"] = json!(rejection.waiting_for());
    if let (Some(shards), None) = (resource["spec"].get("shards"), old.get("autoscaling")) {
        new["desiredShards"] = shards.clone();
    }

    (new.as_object() != Some(&old)).then(|| write(target, meta, &new))
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;

    #[test]
    fn only_the_progress_of_an_unpublished_shard_is_written_from_the_cache() {
        let shard = controller_api::JitsiShard::new("a", serde_json::from_value(json!({"domain": "a.org"})).unwrap());
        let required = |old: &ShardStatus, new: ShardStatus| {
            StatusUpdate::new(&shard, Some(old), &new, Some(Duration::ZERO)).map(|update| update.required_freshness)
        };
        let with = |kind, holds| {
            conditions(&[], vec![crate::status::Fact::new(kind, holds, "Reason", "")], None, Timestamp::UNIX_EPOCH)
        };

        let old =
            ShardStatus { phase: Some(Phase::Starting), conditions: with(kinds::BRIDGES, false), ..Default::default() };
        let progress = ShardStatus { conditions: with(kinds::BRIDGES, true), ..old.clone() };
        assert_eq!(required(&old, old.clone()), None);
        assert_eq!(required(&old, progress.clone()), Some(Freshness::CaughtUp));

        for decision in [
            ShardStatus { phase: Some(Phase::Ready), ..old.clone() },
            ShardStatus { rolled_out: Some("1".to_owned()), ..old.clone() },
            ShardStatus { conditions: with(kinds::LACKS_CAPACITY, true), ..old.clone() },
        ] {
            assert_eq!(required(&old, decision), Some(Freshness::Fresh));
        }

        let published = |status| ShardStatus { state: Some(controller_api::ShardState::Ready), ..status };
        assert_eq!(required(&published(old), published(progress)), Some(Freshness::Fresh));
    }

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
        let draining = |status| ShardStatus { drain_started_at: Some(Time(Timestamp::UNIX_EPOCH)), ..status };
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
