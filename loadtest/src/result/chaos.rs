//! Results of a chaos run, written by `--json` and read by `report`.
//!
//! All `t_ms` values are milliseconds since the participants were started.

use serde::{Deserialize, Serialize};

/// One run of a script against one target.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub struct ChaosRun {
    /// The proxy under test: `roompin`, `haproxy` or `random`.
    pub target: String,
    /// The partition mechanism: `namespaces` or `signals`.
    pub isolation: String,
    /// Number of replicas.
    pub replicas: usize,
    /// Initial number of shards.
    pub shards: usize,
    /// Conferences that last for the whole run.
    pub rooms: usize,
    /// Number of participants per conference.
    pub participants_per_room: usize,
    /// Whether a room's participants connect through all replicas instead of a single one.
    pub spread: bool,
    /// Random seed, for reproducing the run.
    pub seed: u64,
    /// Length of the run.
    pub seconds: f64,
    /// The executed script, one step per line.
    pub script: String,
    /// The executed steps, in order.
    pub events: Vec<ChaosEvent>,
    /// Time series with one point every 500 ms.
    pub series: Vec<ChaosPoint>,
    /// The first [`ChaosRun::MAX_VIOLATIONS`] invariant violations, in order.
    pub violations: Vec<Violation>,
    /// Total number of violations, including those omitted from `violations`.
    pub violations_total: u64,
    /// Failures of the run itself, such as an unexpected proxy exit or a step that could not be executed.
    pub failures: Vec<String>,
    /// Number of decisions that replicas made after a peer timeout, if the proxy counts them. Such decisions can split
    /// a room. They are expected during a partition or after a crash, and otherwise indicate an overloaded machine.
    #[serde(default)]
    pub late: Option<u64>,
    /// Totals over the run.
    pub totals: ChaosTotals,
}

impl ChaosRun {
    /// Maximum number of violations that are stored with details.
    pub(crate) const MAX_VIOLATIONS: usize = 1_000;

    /// Returns whether the run passed. A run without any session proves nothing, so it fails.
    pub fn passed(&self) -> bool {
        self.violations_total == 0 && self.failures.is_empty() && self.totals.sessions > 0
    }
}

/// An executed step of the script.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub struct ChaosEvent {
    /// Start time.
    pub t_ms: u64,
    /// Completion time, for example when a restarted replica was ready or all replicas had loaded a new shard list.
    pub done_ms: u64,
    /// The action in script syntax, such as `kill replica-2`.
    pub what: String,
}

/// The state at one moment, with the event counts since the previous point.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub struct ChaosPoint {
    /// Time of the sample.
    pub t_ms: u64,
    /// Number of open sessions.
    pub participants: u64,
    /// Number of rooms that are currently split.
    pub splits_alive: u64,
    /// Sessions lost since the previous point.
    pub disconnects: u64,
    /// Rooms that moved to another shard since the previous point.
    pub moves: u64,
    /// Requests and handshakes that failed since the previous point.
    pub errors: u64,
}

/// An invariant violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub struct Violation {
    /// Number of the invariant in docs/concepts.md, from 1 to 5.
    pub invariant: u8,
    /// Time of the observation.
    pub t_ms: u64,
    /// The affected room, or empty if there is none.
    pub room: String,
    /// Description of the observation.
    pub text: String,
}

/// Totals over a chaos run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub struct ChaosTotals {
    /// Number of rooms that received a response from a shard.
    pub rooms: u64,
    /// Sessions opened: tunnels and BOSH.
    pub sessions: u64,
    /// Number of responses from shards to requests, handshakes, messages and polls.
    pub contacts: u64,
    /// Sessions lost.
    pub disconnects: u64,
    /// Number of times that a room moved to another shard.
    pub moves: u64,
    /// Number of times that a room became split, including during partitions.
    pub splits: u64,
    /// Requests and handshakes that failed.
    pub errors: u64,
    /// Number of failed requests and handshakes with status 503.
    pub refused: u64,
}
