//! Options of the load generators for tunnels and requests.

use std::{net::SocketAddr, path::PathBuf, time::Duration};

use clap::{Args, Command};

use super::TIMEOUT;
use crate::{
    result::Mode,
    runtime::{count, duration},
};

/// Returns a plan with the given targets and the command line's defaults for all other options.
pub(crate) fn defaults<P: Args>(targets: &[SocketAddr]) -> P {
    let command = P::augment_args(Command::new("plan").no_binary_name(true));
    let args = targets.iter().flat_map(|target| ["--target".to_owned(), target.to_string()]);
    let plan = command.try_get_matches_from(args).and_then(|matches| P::from_arg_matches(&matches));
    plan.expect("invariant: the target is a plan's only required option")
}

/// Rate and duration of the load.
#[derive(Args, Clone, Debug)]
pub(crate) struct Pace {
    /// Fixed rate per second, over all connections [default: closed loop]
    #[arg(long, value_name = "PER_SECOND", conflicts_with = "in_flight")]
    pub(crate) rate: Option<f64>,
    /// Number of messages or requests in flight in a closed loop [default: one per connection]
    #[arg(long, value_name = "N")]
    pub(crate) in_flight: Option<usize>,
    /// Time under load before measuring
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "1s")]
    pub(crate) warm_up: Duration,
    /// Duration of the measurement
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "5s")]
    pub(crate) duration: Duration,
    /// Stop after this many messages or requests have been measured
    #[arg(long, value_name = "N", default_value_t = u64::MAX, hide_default_value = true)]
    pub(crate) max: u64,
    /// Timeout for one connection attempt, handshake or request.
    #[arg(skip = TIMEOUT)]
    pub(crate) timeout: Duration,
}

impl Pace {
    /// Creates a pace with a fixed rate or, if `rate` is `None`, a closed loop with one operation in flight per
    /// connection.
    pub(crate) fn new(rate: Option<f64>, warm_up: Duration, duration: Duration) -> Self {
        Self { rate, in_flight: None, warm_up, duration, max: u64::MAX, timeout: TIMEOUT }
    }

    /// Returns the total number of operations, if it is limited.
    pub(crate) fn total(&self) -> Option<u64> {
        (self.max < u64::MAX).then_some(self.max)
    }

    pub(crate) fn mode(&self, connections: usize) -> Mode {
        match self.rate {
            Some(per_second) => Mode::Rate { per_second },
            None => Mode::ClosedLoop { in_flight: self.in_flight.unwrap_or(connections) },
        }
    }
}

/// Options for measuring tunnel round trips or the memory use of idle tunnels.
#[derive(Clone, Debug)]
pub(crate) struct TunnelPlan {
    /// Address of a proxy or stub shard.
    pub(crate) target: SocketAddr,
    pub(crate) tunnels: usize,
    /// Number of rooms over which the tunnels are distributed.
    pub(crate) rooms: usize,
    /// Payload size of a message.
    pub(crate) message_bytes: usize,
    /// Whether each message requests a burst of presence instead of an echo.
    pub(crate) requests_presence: bool,
    /// Rate and duration. A tunnel carries one message at a time.
    pub(crate) pace: Pace,
    /// The only trusted certificate, if the tunnels use TLS.
    pub(crate) certificate: Option<PathBuf>,
    /// Seed for room names and message contents.
    pub(crate) seed: u64,
}

impl TunnelPlan {
    pub(crate) fn new(target: SocketAddr) -> Self {
        Self {
            target,
            tunnels: 64,
            rooms: 64,
            message_bytes: 64,
            requests_presence: false,
            pace: Pace::new(None, Duration::from_secs(1), Duration::from_secs(5)),
            certificate: None,
            seed: 1,
        }
    }
}

/// Options for measuring sticky requests over keep-alive connections.
#[derive(Args, Clone, Debug)]
pub(crate) struct RequestPlan {
    /// Address of a proxy or stub shard
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) target: SocketAddr,
    /// Number of connections; with HTTP/1.1, each carries one request at a time
    #[arg(long, default_value_t = 64)]
    pub(crate) connections: usize,
    /// Number of rooms to pick from at random; each is pinned by one request before the measurement
    #[arg(long, default_value_t = 1_000)]
    pub(crate) rooms: usize,
    /// Request each room exactly once, without pinning it first, and stop after the last room
    #[arg(long)]
    pub(crate) new_rooms: bool,
    /// Path of the requests; ?room= is appended
    #[arg(long, default_value = "/_unlock")]
    pub(crate) path: String,
    /// Send POST requests with a body of this size, like BOSH, instead of GET requests
    #[arg(long, value_name = "BYTES", default_value_t = 0)]
    pub(crate) body: u16,
    /// Size of the response body to request from the stub shard [default: 2 bytes]
    #[arg(long, value_name = "BYTES")]
    pub(crate) answer: Option<usize>,
    /// Use TLS, and trust only the certificate in this file
    #[arg(long, value_name = "FILE")]
    pub(crate) certificate: Option<PathBuf>,
    /// Open a new connection for each request, without resuming TLS sessions
    #[arg(long, conflicts_with_all = ["http2", "body"])]
    pub(crate) reconnect: bool,
    /// Use HTTP/2
    #[arg(long, requires = "certificate", conflicts_with_all = ["new_rooms", "body", "rate", "in_flight"])]
    pub(crate) http2: bool,
    /// Number of concurrent streams on each HTTP/2 connection
    #[arg(long, value_name = "N", default_value_t = 1, requires = "http2", value_parser = count(100))]
    pub(crate) streams: usize,
    /// Rate and duration.
    #[command(flatten)]
    pub(crate) pace: Pace,
    /// Random seed for room names and room selection
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
}
