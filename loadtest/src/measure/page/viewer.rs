//! A simulated viewer of the status page. It sends the same HTTP requests as the page's scripts.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Context, ensure};
use serde_json::Value;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until, timeout};

/// Interval between requests for the room list, as in `page/rooms.js`.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// The room list that the page requests by default.
const ROOMS_PATH: &str = "/v1/rooms?limit=25&sort=newest";
/// Timeout for a response, or for the next update of the live stream.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Viewer {
    http: reqwest::Client,
    admin: SocketAddr,
}

/// Statistics of the live stream during one measurement.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct StreamStats {
    /// Time until the first, complete update arrived.
    pub(super) first: Duration,
    pub(super) first_bytes: usize,
    /// Number of subsequent updates.
    pub(super) updates: usize,
    pub(super) bytes: usize,
}

impl Viewer {
    pub(super) fn new(admin: SocketAddr) -> anyhow::Result<Self> {
        // No total timeout, because the live stream never ends.
        let http = reqwest::Client::builder()
            .no_proxy()
            .connect_timeout(RESPONSE_TIMEOUT)
            .read_timeout(RESPONSE_TIMEOUT)
            .build()?;
        Ok(Self { http, admin })
    }

    /// Follows the live stream and polls the first page of rooms for the duration `time`.
    pub(super) async fn view(&self, time: Duration) -> anyhow::Result<StreamStats> {
        let began = Instant::now();
        let mut stream = self.get("/v1/stream").await?;
        let (mut stats, mut events) = (StreamStats::default(), Events::default());
        let mut rooms = interval(REFRESH_INTERVAL);
        rooms.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                () = sleep_until(began + time) => return Ok(stats),
                part = stream.chunk() => for bytes in events.take(&part?.context("status page event stream ended")?) {
                    if stats.first_bytes == 0 {
                        (stats.first, stats.first_bytes) = (began.elapsed(), bytes);
                    } else {
                        (stats.updates, stats.bytes) = (stats.updates + 1, stats.bytes + bytes);
                    }
                },
                _ = rooms.tick() => drop(self.text(ROOMS_PATH).await?),
            }
        }
    }

    /// Searches for a room by name and returns the elapsed time. Fails unless exactly one room matches.
    pub(super) async fn search(&self, name: &str) -> anyhow::Result<Duration> {
        let began = Instant::now();
        let response = self.text(&format!("{ROOMS_PATH}&search={name}")).await?;
        let took = began.elapsed();
        let found: Value = serde_json::from_str(&response)?;
        ensure!(found["total"] == 1, "expected one room named {name}, found {}", found["total"]);
        Ok(took)
    }

    async fn get(&self, path: &str) -> anyhow::Result<reqwest::Response> {
        let response = self.http.get(format!("http://{}{path}", self.admin)).send().await;
        response.and_then(reqwest::Response::error_for_status).context("status page request failed")
    }

    async fn text(&self, path: &str) -> anyhow::Result<String> {
        timeout(RESPONSE_TIMEOUT, async { Ok(self.get(path).await?.text().await?) }).await?
    }
}

/// Splits a stream into server-sent events and measures their sizes.
#[derive(Debug, Default)]
struct Events {
    /// Number of bytes received of the current event.
    bytes: usize,
    /// Whether the last byte was a newline.
    line_ended: bool,
}

impl Events {
    /// Consumes a chunk and returns the sizes of the events that it completes. An empty line ends an event.
    fn take(&mut self, part: &[u8]) -> Vec<usize> {
        let mut ended = Vec::new();
        for byte in part {
            self.bytes += 1;
            if *byte == b'\n' && self.line_ended {
                ended.push(std::mem::take(&mut self.bytes));
            }
            self.line_ended = *byte == b'\n' && self.bytes > 0;
        }
        ended
    }
}
