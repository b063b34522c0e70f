//! Results of load runs, as JSON and as text.
//!
//! The suffix of a field's name gives its unit.

use serde::{Deserialize, Serialize};
use testkit::participant::Transport;

/// The result of a command.
pub(crate) trait CommandResult: Serialize {
    /// Returns a human-readable summary.
    fn summary(&self) -> String;

    /// Returns whether the run passed.
    fn passed(&self) -> bool;
}

/// A latency distribution.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) struct Latency {
    /// Number of samples.
    pub count: u64,
    /// Mean, in µs.
    pub mean_us: f64,
    /// Median.
    pub p50_us: u64,
    /// 90th percentile.
    pub p90_us: u64,
    /// 99th percentile.
    pub p99_us: u64,
    /// 99.9th percentile.
    pub p999_us: u64,
    /// Maximum.
    pub max_us: u64,
    /// Up to 100 points `(percentile 0..=100, µs)` in ascending order, for plots.
    pub curve: Vec<(f64, u64)>,
}

/// The way in which load is paced.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Mode {
    /// The next message is sent when an earlier one has completed, so a slow target also reduces the load.
    ClosedLoop {
        /// Number of messages in flight, over all connections.
        in_flight: usize,
    },
    /// Messages are sent at a fixed rate. Latency is measured from the scheduled send time, so that a stall of the
    /// target shows in the results (this avoids coordinated omission).
    Rate {
        /// Messages per second, over all connections.
        per_second: f64,
    },
}

/// Results of measuring round trips through tunnels.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) struct TunnelRun {
    /// Address to which the load was sent.
    pub target: String,
    /// Number of open tunnels.
    pub tunnels: usize,
    /// Payload size of a message.
    pub message_bytes: usize,
    /// Pacing of the load.
    pub mode: Mode,
    /// Duration of the measurement, excluding connection setup and warm-up.
    pub seconds: f64,
    /// Number of round trips completed during the measurement.
    pub round_trips: u64,
    /// Round trips per second.
    pub per_second: f64,
    /// Round-trip times.
    pub latency: Latency,
    /// Tunnels opened per second during setup.
    pub connects_per_second: f64,
    /// Number of tunnels that failed to open, broke, or returned a wrong echo.
    pub errors: u64,
    /// CPU use of the generator's thread during the measurement, as a fraction of one core.
    pub generator_cpu: f64,
}

/// Results of measuring sticky requests over keep-alive connections.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) struct RequestRun {
    /// Address to which the load was sent.
    pub target: String,
    /// Number of connections.
    pub connections: usize,
    /// Number of distinct rooms.
    pub rooms: usize,
    /// Pacing of the load.
    pub mode: Mode,
    /// Duration of the measurement, excluding connection setup and warm-up.
    pub seconds: f64,
    /// Number of requests completed during the measurement.
    pub requests: u64,
    /// Requests per second.
    pub per_second: f64,
    /// Time from the request to the end of its response.
    pub latency: Latency,
    /// Number of broken connections, plus responses that were not a 2xx from a stub shard.
    pub errors: u64,
    /// Number of responses that came from a different shard than the room's first response.
    pub wrong_shard: u64,
    /// CPU use of the generator's thread during the measurement, as a fraction of one core.
    pub generator_cpu: f64,
}

/// Results of the `conferences` command.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) struct ConferenceRun {
    /// Addresses of the replicas.
    pub targets: Vec<String>,
    /// Number of conferences that took place.
    pub rooms: usize,
    /// Number of participants per conference.
    pub participants_per_room: usize,
    /// Time within which the participants of a room join; 0 means simultaneously.
    pub window_ms: u64,
    /// Transport that the participants used.
    pub transport: Transport,
    /// Number of rooms whose participants were on different shards.
    pub splits: u64,
    /// `splits` as a fraction of `rooms`.
    pub split_share: f64,
    /// Time from a participant's scheduled join until the shard's response.
    pub joins: Latency,
    /// Number of unexpected disconnects.
    pub disconnects: u64,
    /// Number of rooms that moved to another shard as a whole.
    pub moved_rooms: u64,
    /// Number of failed requests and handshakes.
    pub errors: u64,
    /// Random seed, for reproducing the run.
    pub seed: u64,
}

/// Results of measuring the memory use of idle tunnels.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) struct IdleRun {
    /// Address that the tunnels go through.
    pub target: String,
    /// Number of tunnels opened between the two memory measurements.
    pub tunnels: usize,
    /// Whether the tunnels use TLS. Absent in older results.
    #[serde(default)]
    pub tls: bool,
    /// Resident memory of the proxy before the tunnels were opened.
    pub rss_before_kib: u64,
    /// Resident memory with all tunnels open and idle.
    pub rss_after_kib: u64,
    /// Memory growth per tunnel, in bytes.
    pub bytes_per_tunnel: f64,
    /// Kernel memory (slab and TCP buffers) of the proxy's two sockets per tunnel, in bytes. It is half of the
    /// system-wide growth, so it is valid only if the shard runs on the same, otherwise quiet machine. Absent in older
    /// results.
    #[serde(default)]
    pub kernel_bytes_per_tunnel: Option<f64>,
    /// Time taken to open the tunnels.
    pub accept_seconds: f64,
}

impl IdleRun {
    /// Returns the process and kernel memory per tunnel, in bytes.
    pub(crate) fn total_bytes_per_tunnel(&self) -> Option<f64> {
        Some(self.bytes_per_tunnel + self.kernel_bytes_per_tunnel?)
    }

    pub(crate) fn summary(&self) -> String {
        let Self { target, tunnels, rss_before_kib, rss_after_kib, bytes_per_tunnel, accept_seconds, .. } = self;
        format!(
            "{tunnels} idle tunnels through {target}: {bytes_per_tunnel:.0} bytes each ({rss_before_kib} KiB before, \
             {rss_after_kib} KiB after), opened in {accept_seconds:.2} s"
        )
    }
}

impl Latency {
    fn summary(&self) -> String {
        let ms = |us: u64| format!("{}.{:03} ms", us / 1_000, us % 1_000);
        let [p50, p90, p99, p999, max] = [self.p50_us, self.p90_us, self.p99_us, self.p999_us, self.max_us].map(ms);
        format!("p50 {p50}, p90 {p90}, p99 {p99}, p99.9 {p999}, max {max}")
    }
}

impl CommandResult for RequestRun {
    fn summary(&self) -> String {
        let Self { target, connections, rooms, per_second, requests, seconds, wrong_shard, errors, .. } = self;
        format!(
            "{rooms} rooms over {connections} connections to {target}\n\
             {per_second:.0} requests per second ({requests} in {seconds:.2} s)\n{}\n\
             {wrong_shard} responses from a wrong shard, {errors} errors; the generator used {:.0}% of its core",
            self.latency.summary(),
            self.generator_cpu * 100.0
        )
    }

    fn passed(&self) -> bool {
        self.errors == 0 && self.wrong_shard == 0 && self.requests > 0
    }
}

impl CommandResult for ConferenceRun {
    fn summary(&self) -> String {
        let Self { rooms, participants_per_room, splits, moved_rooms, disconnects, errors, seed, .. } = self;
        format!(
            "{rooms} rooms of {participants_per_room} through {}: {splits} split ({:.2}%)\njoin latency: {}\n\
             {moved_rooms} moved, {disconnects} disconnects, {errors} errors (seed {seed})",
            self.targets.join(", "),
            self.split_share * 100.0,
            self.joins.summary()
        )
    }

    fn passed(&self) -> bool {
        self.splits == 0 && self.errors == 0 && self.rooms > 0
    }
}
