//! Results of a comparison, written by `versus --json` and read by `report`.

use serde::{Deserialize, Serialize};

use crate::{
    machine::Machine,
    result::{ConferenceRun, IdleRun, RequestRun, TunnelRun},
};

/// Results of `versus haproxy`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename = "versus")]
pub(crate) struct VersusRun {
    /// Time at which the run finished, as an HTTP date.
    pub(crate) at: String,
    /// The command line of the run.
    pub(crate) command: String,
    /// The machine that the benchmark ran on.
    pub(crate) machine: Machine,
    /// The processor's features that speed up cryptography. Absent in older results.
    #[serde(default)]
    pub(crate) cpu_features: Vec<String>,
    /// The benchmark's parameters.
    pub(crate) settings: Settings,
    /// The fixed rates of the half-load runs, if latency was measured.
    pub(crate) half: Option<HalfLoad>,
    /// The compared proxies, with Roompin first.
    pub(crate) subjects: Vec<SubjectRun>,
    /// The whole sites, if they were measured.
    #[serde(default)]
    pub(crate) sites: Vec<SiteRun>,
}

/// Results of one site, which consists of a shard's nginx and usually a proxy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct SiteRun {
    pub(crate) name: String,
    /// Number of first visits in each round.
    pub(crate) visits: usize,
    pub(crate) rounds: Vec<SiteCost>,
}

/// The CPU time of a site's servers for each kind of operation.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct SiteCost {
    pub(crate) visit_us: f64,
    /// nginx's part of `visit_us`.
    pub(crate) nginx_visit_us: f64,
    pub(crate) request_us: f64,
    pub(crate) round_trip_us: f64,
}

/// Parameters of a comparison.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Settings {
    /// Number of rounds per proxy.
    pub(crate) rounds: usize,
    /// Duration of each half-load measurement, excluding warm-up.
    pub(crate) seconds: f64,
    /// Time for which each proxy runs in a peak measurement. Older result files lack this field; their peak
    /// measurements lasted for `seconds`.
    #[serde(default)]
    pub(crate) peak_seconds: Option<f64>,
    /// Number of tunnels. At peak load, each has one message in flight.
    pub(crate) tunnels: usize,
    /// Number of tunnels that are opened to measure the opening rate. Absent in older results.
    #[serde(default)]
    pub(crate) tunnels_opened: usize,
    /// Payload size of a tunnel message.
    pub(crate) message_bytes: usize,
    /// Number of keep-alive connections for sticky requests. At peak load, each has one request in flight.
    pub(crate) connections: usize,
    /// Number of distinct rooms used in the benchmark of HTTP requests that are routed by room ("sticky requests").
    pub(crate) rooms: usize,
    /// Stub shards behind each proxy.
    pub(crate) shards: usize,
    /// Response delay of the shards while splits are measured.
    pub(crate) split_delay_ms: u64,
    /// Number of new rooms in Roompin's split measurement, which runs once for each number of replicas.
    pub(crate) split_rooms: usize,
    /// Number of new rooms in the other proxies' split measurements, which run once for each number of replicas.
    pub(crate) split_rooms_others: usize,
    /// The dedicated core of the proxy under test, or `None` if processes were not pinned.
    pub(crate) proxy_core: Option<usize>,
    /// Fraction of the proxy's core that was withheld at peak load. Absent in older results.
    #[serde(default)]
    pub(crate) held: f64,
    /// Random seed, for reproducing the run.
    pub(crate) seed: u64,
}

/// Rates for the half-load runs: half of the slowest proxy's median peak rate.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct HalfLoad {
    /// Round trips per second.
    pub(crate) tunnels: f64,
    /// Requests per second.
    pub(crate) requests: f64,
}

/// Results of one proxy.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct SubjectRun {
    /// Identifier of the proxy and its configuration, such as `roompin` or `haproxy-tuned`.
    pub(crate) id: String,
    /// Display name in tables.
    pub(crate) name: String,
    /// Version output of the binary.
    pub(crate) version: String,
    /// The key exchange of its TLS handshakes. Absent in older results.
    #[serde(default)]
    pub(crate) key_exchange: Option<String>,
    /// Results of each round. This and the following lists are empty if the proxy took no part in the measurement.
    pub(crate) rounds: Vec<Round>,
    /// Memory measurements for several tunnel counts, each in a fresh process.
    pub(crate) memory: Vec<IdleRun>,
    /// Memory measurements of participants in meetings. Absent in older results.
    #[serde(default)]
    pub(crate) participant_memory: Vec<IdleRun>,
    /// Memory measurements of idle HTTP/2 connections. Absent in older results.
    #[serde(default)]
    pub(crate) http2_memory: Vec<IdleRun>,
    /// The same after a page load.
    #[serde(default)]
    pub(crate) http2_page_memory: Vec<IdleRun>,
    /// Memory measurements of idle TURN connections. Absent in older results.
    #[serde(default)]
    pub(crate) turn_memory: Vec<IdleRun>,
    /// Split measurements, one for each combination of the time between joins and the number of replicas.
    pub(crate) splits: Vec<SplitRun>,
    /// Splits of running conferences, one for each change of the shards. Absent in older results.
    #[serde(default)]
    pub(crate) shard_changes: Vec<ShardChangeRun>,
}

/// A change of the shards while conferences are running.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ShardChange {
    Add,
    Drain,
}

impl ShardChange {
    /// The changes, in the order in which they are applied.
    pub(crate) const ALL: [Self; 2] = [Self::Add, Self::Drain];
}

/// Split measurement over running conferences, each of which a second participant joins after a [`ShardChange`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ShardChangeRun {
    pub(crate) change: ShardChange,
    /// Number of running conferences.
    pub(crate) rooms: u64,
    /// Number of conferences whose two participants were on different shards.
    pub(crate) splits: u64,
}

/// Results of one round for one proxy. A workload that was not measured has no result.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Round {
    /// Complete joins at peak load, each counted as one request. Absent in older results.
    #[serde(default)]
    pub(crate) joins_peak: Option<Measured<RequestRun>>,
    /// Tunnel round trips at peak load.
    pub(crate) tunnels_peak: Option<Measured<TunnelRun>>,
    /// Bursts of presence at peak load, each counted as one round trip. Absent in older results.
    #[serde(default)]
    pub(crate) presence_peak: Option<Measured<TunnelRun>>,
    /// Opening of many tunnels at peak load. The CPU use refers to the opening. Absent in older results.
    #[serde(default)]
    pub(crate) tunnels_opened: Option<Measured<TunnelRun>>,
    /// GET requests at peak load.
    pub(crate) requests_peak: Option<Measured<RequestRun>>,
    /// POST requests at peak load. Absent in older results.
    #[serde(default)]
    pub(crate) posts_peak: Option<Measured<RequestRun>>,
    /// Round trips at [`HalfLoad::tunnels`].
    pub(crate) tunnels_half: Option<Measured<TunnelRun>>,
    /// Requests at [`HalfLoad::requests`].
    pub(crate) requests_half: Option<Measured<RequestRun>>,
    /// Other kinds of requests at peak load, in the same order in every round. Absent in older results.
    #[serde(default)]
    pub(crate) kinds_peak: Vec<KindRun>,
    /// Round trips of media packets through TURN at peak load. Absent in older results.
    #[serde(default)]
    pub(crate) turn_peak: Option<Measured<TunnelRun>>,
    /// Number of access log lines dropped because the reader was too slow. Absent in older results.
    #[serde(default)]
    pub(crate) log_dropped: Option<u64>,
}

/// The characteristics of a request workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RequestKind {
    /// Size of the request body. 0 means a GET request.
    pub(crate) body_bytes: u16,
    /// Size of the response body. `None` means the stub's 2-byte default.
    pub(crate) answer_bytes: Option<usize>,
    /// Whether clients use TLS, which the proxy terminates.
    pub(crate) tls: bool,
    /// Whether the proxy writes an access log.
    pub(crate) access_log: bool,
    /// Whether clients use HTTP/2 instead of HTTP/1.1. Absent in older results.
    #[serde(default)]
    pub(crate) http2: bool,
    /// Number of concurrent streams per HTTP/2 connection, if there are several.
    #[serde(default)]
    pub(crate) streams: Option<usize>,
    /// The server's key type, if each request opens a connection with a full TLS handshake.
    #[serde(default)]
    pub(crate) handshake: Option<KeyType>,
    /// Whether Roompin's fast path is off.
    #[serde(default)]
    pub(crate) pingora: bool,
}

/// The type of a certificate's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum KeyType {
    Ecdsa,
    Rsa,
}

/// Results for one kind of request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct KindRun {
    #[serde(flatten)]
    pub(crate) kind: RequestKind,
    #[serde(flatten)]
    pub(crate) measured: Measured<RequestRun>,
}

/// A load run with the CPU use of the proxy's core.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Measured<R> {
    /// The load generator's results. At peak load, its rates and latencies include the proxy's pauses.
    pub(crate) run: R,
    /// CPU use during the measurement, or `None` if it is unknown.
    pub(crate) core: Option<CoreUse>,
}

impl<R> Measured<R> {
    /// Returns the operations per second of CPU time, or the measured rate if CPU use is unknown.
    pub(crate) fn per_core(&self, per_second: impl Fn(&R) -> f64) -> f64 {
        match self.core {
            Some(core) if core.busy_us_per_operation > 0.0 => 1e6 / core.busy_us_per_operation,
            _ => per_second(&self.run),
        }
    }
}

/// CPU use while a proxy was running.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct CoreUse {
    /// Fraction of the time that the proxy's core was busy, regardless of which process was running.
    pub(crate) busy: f64,
    /// The proxy's CPU time per operation, in µs.
    pub(crate) busy_us_per_operation: f64,
    /// Fraction of the time stolen by the hypervisor. More than a small value invalidates the run.
    pub(crate) stolen: f64,
    /// Like [`Self::busy`], but for the busiest of the cores that run the shards and the load generator. Absent
    /// in older results.
    #[serde(default)]
    pub(crate) others_busy: Option<f64>,
}

/// Split measurement over many rooms, in each of which a second participant joins a fixed time after the first.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct SplitRun {
    /// Time between the two joins.
    pub(crate) gap_ms: u64,
    /// Number of replicas. If there are several, the two participants of a room connect to different replicas.
    pub(crate) replicas: usize,
    /// Number of rooms that were planned.
    pub(crate) asked: usize,
    /// Number of decisions that Roompin's replicas made after a peer timeout.
    #[serde(default)]
    pub(crate) late: Option<u64>,
    /// Results of the conferences.
    pub(crate) run: ConferenceRun,
}
