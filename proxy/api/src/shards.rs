//! `/v1/shards`

use serde::{Deserialize, Serialize};

responses! {
    pub struct ShardList<S = ShardView> {
        pub shards: Option<Vec<S>>,
    }

    /// A shard. The comments of its fields are the rows of a table in the reference.
    pub struct ShardView {
        /// The shard's name.
        pub name: String,
        /// `ready`, `draining` or `down`, with the reason.
        pub state: ShardState,
        pub why: String,
        /// The state according to each source. `agent` has `weight`, `admin` and `down`.
        pub discovery: ShardState,
        pub operator: Option<ShardState>,
        pub health: ShardState,
        pub agent: Option<AgentView>,
        /// The effective weight times 100, and any override.
        pub weight: Option<u32>,
        pub operator_weight: Option<u16>,
        /// The shard as discovery reports it. `present` is false if discovery has stopped listing it.
        pub addresses: Option<Vec<String>>,
        pub agent_port: Option<u16>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub release: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub region: Option<String>,
        pub source: String,
        pub present: Option<bool>,
        /// The [state of the shard module](shard-module.md#states).
        #[serde(skip_serializing_if = "Option::is_none")]
        pub module: Option<String>,
        /// Its `result` is `pending`, `passed`, or `failed` with a `fault`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub meeting_check: Option<MeetingCheck>,
        /// Only if the shard gets no new rooms because the named shard has a
        /// [stricter login](meeting-check.md#the-login).
        #[serde(skip_serializing_if = "Option::is_none")]
        pub stricter_shard: Option<String>,
        /// Only during or after a [change](#changing-a-shard).
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pub evacuating: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub evacuation_rate: Option<u32>,
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pub evacuating_elsewhere: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub evacuation_error: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub save_error: Option<String>,
        /// The rooms across all replicas.
        pub rooms: Option<u64>,
        /// The [participants](../concepts.md#participants-and-meetings) across all replicas, or `null` if unknown.
        pub participants: Option<u64>,
        /// The meetings that the shard module reports, and those in which a participant is connected, even without a
        /// proxy. Both are `null` unless the module is connected.
        pub meetings: Option<u64>,
        pub occupied_meetings: Option<u64>,
        /// The WebSockets of this replica, and across all replicas.
        pub tunnels: Option<u64>,
        pub tunnels_in_cluster: Option<u64>,
        /// This replica's waiting requests and WebSocket traffic.
        pub queued: i64,
        pub bytes_to_shard: u64,
        pub bytes_to_client: u64,
        /// The time at which the state last changed.
        pub since_ms: u64,
        /// The latest health check: `probe`, `ok`, `took_ms` and `at_ms`.
        pub last_check: Option<LastCheck>,
    }

    /// The latest report of a shard's agent.
    pub struct AgentView {
        /// A percentage of the configured weight, such as `50%`, or an absolute weight, such as `20`.
        pub weight: Option<String>,
        /// `ready`, `drain` or `maint`.
        pub admin: Option<String>,
        /// The reason, if the agent reports the shard as down.
        pub down: Option<String>,
    }

    /// The result of a health check.
    pub struct LastCheck {
        pub probe: String,
        pub ok: bool,
        pub took_ms: f64,
        pub at_ms: u64,
    }
}

open_enum! {
    pub enum ShardState {
        Ready = "ready",
        Draining = "draining",
        Down = "down",
    }
}

/// The result of a replica's meeting check for a shard.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(tag = "result", rename_all = "lowercase")]
pub enum MeetingCheck {
    Passed,
    Failed {
        fault: String,
    },
    /// The check has not finished yet, has timed out, or has a result that this release does not know.
    #[serde(other)]
    Pending,
}

/// The request body of `PUT /v1/shards/NAME/weight`.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct WeightBody<W = u16> {
    pub weight: W,
}
