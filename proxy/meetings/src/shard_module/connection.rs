//! An HTTP connection to a shard's module.

use std::{fmt, net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

use ::http::Method;
use proxy_config::{Config, Jitsi, defaults::BOSH_PATH};
use proxy_routing::shards::{
    connect::Connector,
    http::{self, FEED_HEADER, Request, ResponseHead},
};
use router_core::{registry::MAX_SILENCE, shard_set::Shard};
use serde::Serialize;
use tokio::time::{sleep, timeout};

use super::protocol::{Page, Poll};

const VERSION: &str = "1";
/// Timeout for a response. A busy shard stays connected, so that rooms that move there keep their protection.
const RESPONSE_TIMEOUT: Duration = MAX_SILENCE;
/// Delay before a request that a rate limit has rejected is repeated.
const RATE_LIMIT_DELAY: Duration = Duration::from_secs(1);
const MAX_RATE_LIMIT_RETRIES: u32 = 5;
/// Maximum size of a response body. The module puts about 512 KiB of records into one response. The limit is well above
/// that, because JSON escaping enlarges the records and the response also lists lookups.
const MAX_RESPONSE_BYTES: usize = 4 << 20;

/// The state of the connection to a shard's module.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    Connected,
    Unreachable,
    Missing,
    NoKey,
    WrongKey,
    Incompatible,
    NotForwarded,
}

impl Status {
    /// Returns whether the shard responds, but does not report its meetings.
    pub fn is_unusable(self) -> bool {
        !matches!(self, Self::Connected | Self::Unreachable)
    }

    /// Says what it means for meetings that the module is not connected. A module with a key keeps empty rooms closed
    /// for a while after the last poll.
    pub fn consequence(self) -> &'static str {
        match self {
            Self::Missing | Self::NoKey => "rooms that move lose their protection",
            _ => "new meetings may wait for two minutes, and after that, rooms that move lose their protection",
        }
    }
}

impl fmt::Display for Status {
    /// Completes the sentence "The module …".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Connected => "is connected",
            Self::Unreachable => "cannot be reached",
            Self::Missing => "is not installed",
            Self::NoKey => "cannot read its key file",
            Self::WrongKey => "has no key in common with this proxy",
            Self::Incompatible => "has an incompatible version",
            Self::NotForwarded => "does not get the proxy's requests",
        })
    }
}

/// A failed request, with details for the log.
pub(super) struct FeedFailure(pub(super) Status, pub(super) String);

impl<E: fmt::Display> From<E> for FeedFailure {
    fn from(error: E) -> Self {
        Self(Status::Unreachable, error.to_string())
    }
}

pub(super) struct Settings {
    pub(super) key_file: PathBuf,
    pub(super) wants_health: bool,
    path: String,
    host: Option<String>,
    site: Option<Jitsi>,
    connect_timeout: Duration,
}

impl Settings {
    /// Creates the settings. The path is that of the HTTP health check if it ends in `/http-bind`. The host is
    /// `jitsi.domain`, or else the health check's host.
    pub(super) fn new(key_file: PathBuf, config: &Config, jitsi: Option<&Jitsi>) -> Self {
        let probe = config.probes.http.as_ref();
        let path = probe.map(|probe| probe.path.as_str()).filter(|path| path.ends_with(BOSH_PATH));

        Self {
            key_file,
            path: path.map(String::from).or(jitsi.map(|jitsi| jitsi.path_of(BOSH_PATH))).unwrap_or(BOSH_PATH.into()),
            site: jitsi.cloned(),
            host: jitsi.map(|jitsi| jitsi.domain.clone()).or_else(|| probe?.host.clone()),
            wants_health: jitsi.is_some(),
            connect_timeout: config.upstream.connect_timeout,
        }
    }
}

pub(super) struct Connection {
    http: http::Connection,
    settings: Arc<Settings>,
    addresses: Vec<SocketAddr>,
    host: String,
}

impl Connection {
    /// Connects to the first of the shard's addresses that accepts.
    pub(super) async fn open(
        connector: &Connector,
        shard: &Shard,
        settings: Arc<Settings>,
    ) -> Result<Self, FeedFailure> {
        let stream =
            timeout(RESPONSE_TIMEOUT, connector.connect_any(&shard.addresses, settings.connect_timeout)).await??;

        let host = settings.host.clone().unwrap_or_else(|| shard.name.to_string());
        Ok(Self { http: http::Connection::new(stream), settings, addresses: shard.addresses.to_vec(), host })
    }

    pub(super) fn is_reusable(&mut self, shard: &Shard, settings: &Arc<Settings>) -> bool {
        let is_unchanged = Arc::ptr_eq(&self.settings, settings) && self.addresses[..] == shard.addresses[..];
        is_unchanged && self.http.is_reusable()
    }

    /// Checks with a `GET` request that the module is installed. Without the module, Prosody would log each poll as an
    /// invalid BOSH request.
    pub(super) async fn detect_module(&mut self) -> Result<(), FeedFailure> {
        timeout(RESPONSE_TIMEOUT, self.request(Method::GET, Vec::new())).await?.map(drop)
    }

    pub(super) async fn poll(&mut self, poll: &Poll, key: &[u8]) -> Result<Page, FeedFailure> {
        let (body, response_key) = poll.seal(key).ok_or("failed to encrypt the request")?;
        let mut response = timeout(RESPONSE_TIMEOUT, self.request(Method::POST, body)).await??;

        response_key.open(&mut response).ok_or_else(|| FeedFailure(Status::Incompatible, "invalid response".into()))
    }

    /// Sends a request, and repeats it if the web server rejects it with the status of a rate limit.
    async fn send(&mut self, request: &Request) -> Result<(ResponseHead, Vec<u8>), FeedFailure> {
        let mut retries = 0;

        loop {
            let head = self.http.send(request).await?;
            let body = self.http.body(MAX_RESPONSE_BYTES).await?;

            let is_limited = matches!(head.status, 429 | 503) && head.header(FEED_HEADER).is_none();
            if !is_limited || retries == MAX_RATE_LIMIT_RETRIES {
                return Ok((head, body));
            }

            retries += 1;
            sleep(RATE_LIMIT_DELAY).await;
            if !self.http.is_reusable() {
                return Ok((head, body));
            }
        }
    }

    async fn request(&mut self, method: Method, body: Vec<u8>) -> Result<Vec<u8>, FeedFailure> {
        let mut request = Request::new(method, &self.settings.path, self.settings.site.as_ref(), &self.host)
            .header("User-Agent", "roompin-feed")
            .header(FEED_HEADER, VERSION);
        request.body = body;
        let (head, body) = self.send(&request).await?;

        let is_compatible =
            head.header(FEED_HEADER).map(|list| list.split(',').any(|version| version.trim() == VERSION));
        let status = match (is_compatible, head.status) {
            (Some(true), 200) => return Ok(body),
            (Some(true), 403) => Status::WrongKey,
            (Some(true), 503) => Status::NoKey,
            (Some(_), _) => Status::Incompatible,
            (None, 429 | 500..) => Status::Unreachable,
            (None, 300..=399 | 401 | 403 | 404) => Status::NotForwarded,
            (None, _) => Status::Missing,
        };
        Err(FeedFailure(status, format!("{} with Host {} returned {}", self.settings.path, self.host, head.status)))
    }
}
