//! Spec and status of shard autoscaling.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{ScalingSpec, schema};

/// Settings for scaling the number of shards based on load.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new(
    "(has(self.minShards) ? self.minShards : 1) + (has(self.spareShards) ? self.spareShards : 0) <= self.maxShards"
).message("'maxShards' counts spares too: write at least 'minShards' plus 'spareShards'"))]
pub struct AutoscalingSpec {
    /// Minimum number of shards that accept conferences. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number of shards", 1..=100))]
    pub min_shards: Option<i32>,

    /// Maximum number of shards, including spares. It must be at least `minShards` plus `spareShards`. Replacements can
    /// exceed it temporarily.
    #[x_kube(validation = schema::within("a number of shards", 1..=100))]
    pub max_shards: i32,

    /// Number of empty spare shards to keep ready, so that they can absorb a load spike or replace a failed shard.
    /// Defaults to 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number of shards", 0..=99))]
    pub spare_shards: Option<i32>,

    /// Target number of participants per shard. A shard with this many participants has a stress level (relative load)
    /// of 1. Defaults to 1000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number of participants", 1..=1_000_000))]
    pub people_per_shard: Option<i32>,

    /// Target number of conferences per shard. A shard that hosts this many conferences has a stress level (relative
    /// load) of 1. The controller computes one stress level from participants and another from conferences, and uses
    /// the higher of the two. Defaults to 500.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = schema::within("a number of conferences", 1..=1_000_000))]
    pub conferences_per_shard: Option<i32>,

    /// Scaling rules for shards, in the same format as `jvb.scaling`. For shards, `scaleUpThreshold` defaults to 1, and
    /// `scaleDownThreshold` defaults to 0.9 times `scaleUpThreshold`. `protectedTime`, `enableLaunch` and
    /// `enableReconfiguration` are not allowed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scaling: Option<ScalingSpec>,
}

/// Reason for the desired number of shards, and the autoscaler's persisted state.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct AutoscalingStatus {
    /// Load of all shards divided by the number that accept conferences, where 1 is the target load. Absent if no shard
    /// reports its load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stress: Option<String>,

    /// Factor that determines the desired number of shards: `load`, `minimum`, `maximum` or `schedule`.
    #[serde(default)]
    pub reason: String,

    /// Human-readable explanation of the desired number of shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,

    /// Time of the last change to the desired number of shards, and the reason for that change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_change: Option<String>,

    /// Time (RFC 3339) at which the current `scaling.gracePeriod` ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace_until: Option<String>,

    /// Time of the last scale-up (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grown_at: Option<String>,

    /// Name of the scheduled period that is currently active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub period: Option<String>,

    /// JSON copy of the active scheduled period's `scalingOptions`. The controller uses this copy to detect edits to
    /// the period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub period_options: Option<String>,

    /// Desired shard count that was in effect before a scheduled period set `desiredCount`. The controller restores
    /// this value when the period ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base: Option<i32>,

    /// Initial shard count and start time of the gradual scale-down that is in progress (see
    /// `scheduledScaling.smooth`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub edge: Option<String>,
}
