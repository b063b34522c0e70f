//! Client for Jigasi, the SIP gateway. Jigasi has no drain mode, only an irreversible graceful shutdown.

use controller_plan::report::Report;
use futures_util::future::BoxFuture;
use serde::Deserialize;

use super::{
    bridge::{GRACEFUL_SHUTDOWN_BODY, sanitize},
    http::HttpPodClient,
};

/// Client for Jigasi's HTTP API. Tests use a fake implementation.
pub trait JigasiClient {
    /// Fetches the statistics of the Jigasi at `ip`. The caller sets the report's timestamp.
    fn gateway<'a>(&'a self, ip: &'a str) -> BoxFuture<'a, Result<Report, String>>;

    /// Requests a graceful shutdown: Jigasi exits when its last call ends.
    fn stop_gateway<'a>(&'a self, ip: &'a str) -> BoxFuture<'a, Result<(), String>>;
}

/// The relevant fields of `GET /about/stats`. A missing field means that the value is unknown.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Stats {
    stress_level: Option<f64>,
    conferences: Option<u64>,
    participants: Option<u64>,
    graceful_shutdown: Option<bool>,
}

impl JigasiClient for HttpPodClient {
    fn gateway<'a>(&'a self, ip: &'a str) -> BoxFuture<'a, Result<Report, String>> {
        Box::pin(async move {
            let stats: Stats = self.get(ip, self.ports.gateway, "/about/stats", &[]).await?;
            sanitize(Report {
                stress: stats.stress_level,
                // Jigasi counts each call as a conference, and its shutdown waits for calls, not for participants.
                endpoints: stats.conferences.or(stats.participants),
                conferences: stats.conferences,
                graceful_shutdown: stats.graceful_shutdown,
                ..Report::default()
            })
        })
    }

    fn stop_gateway<'a>(&'a self, ip: &'a str) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(self.post(ip, self.ports.gateway, "/about/shutdown", Some(GRACEFUL_SHUTDOWN_BODY)))
    }
}
