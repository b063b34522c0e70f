//! The HTTP client for the proxy's own requests to shards: health checks, the meeting check and the module's feed.
//!
//! It needs no task for each connection, and can collect a response after the caller's timeout has passed.

#[cfg(any(fuzzing, test, feature = "testing"))]
pub mod fuzzing;
mod head;
#[cfg(test)]
mod tests;

use std::{io, mem, sync::LazyLock};

use bytes::BytesMut;
use futures_util::FutureExt;
use http::Method;
use proxy_base::framing::body::RemainingBody;
use proxy_config::Jitsi;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use self::head::HeadParser;
pub use self::head::ResponseHead;
use super::connect::ShardStream;

pub const USER_AGENT: &str = "roompin-probe";
/// Marks a request as one that reached the proxy over HTTPS, which many shards do not redirect.
pub(crate) const FORWARDED_PROTO: &str = "X-Forwarded-Proto";
const READ_BYTES: usize = 2_048;
/// Maximum size of a body that is discarded so that the connection can be reused.
const MAX_DISCARDED_BYTES: usize = 128 * 1_024;

/// The header of the shard module's feed, which only the proxy itself may send. In a request, it names the protocol's
/// version. In a response, it lists the supported versions.
pub const FEED_HEADER: &str = "roompin-feed";

/// The name of this process in the `CDN-Loop` header, by which it recognises a shard's address that leads back to it.
pub static OWN_NAME: LazyLock<String> = LazyLock::new(|| format!("roompin-{:016x}", rand::random::<u64>()));

#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    #[error("connection error: {0}")]
    Io(#[from] io::Error),
    #[error("connection closed before the response was complete")]
    Closed,
    #[error("the response exceeds {0} bytes")]
    TooLong(usize),
    #[error("invalid HTTP response: {0}")]
    NotHttp(httparse::Error),
}

/// A request. Its path and headers are sent as they are, so they must come from the validated configuration.
pub struct Request {
    method: Method,
    path: String,
    headers: Vec<(&'static str, String)>,
    pub body: Vec<u8>,
}

impl Request {
    /// Creates a request with the domain and the credentials of the site. Without a site, `host` is the domain.
    pub fn new(method: Method, path: &str, site: Option<&Jitsi>, host: &str) -> Self {
        let host = site.map_or(host, |site| &site.domain);
        let credentials = site.and_then(|site| site.authorization.as_ref()?.to_str().ok());

        Self { method, path: path.into(), headers: Vec::new(), body: Vec::new() }
            .header("Host", host)
            .header("User-Agent", USER_AGENT)
            .header("Accept", "*/*")
            .header(FORWARDED_PROTO, "https")
            .header("Authorization", credentials.unwrap_or_default())
            .header("CDN-Loop", &OWN_NAME)
    }

    /// Adds or replaces a header. One with an empty value is not sent.
    pub fn header(mut self, name: &'static str, value: &str) -> Self {
        match self.headers.iter_mut().find(|(other, _)| *other == name) {
            Some(header) => header.1 = value.into(),
            None => self.headers.push((name, value.into())),
        }
        self
    }

    fn encode(&self) -> Vec<u8> {
        let mut head = format!("{} {} HTTP/1.1\r\n", self.method, self.path);
        for (name, value) in self.headers.iter().filter(|(_, value)| !value.is_empty()) {
            head.extend([name, ": ", value, "\r\n"]);
        }
        if !self.body.is_empty() {
            head += &format!("Content-Length: {}\r\n", self.body.len());
        }

        [head.as_bytes(), b"\r\n", &self.body].concat()
    }
}

/// A connection that carries one request at a time. The caller must apply timeouts.
pub struct Connection {
    stream: ShardStream,
    head: HeadParser,
    /// The unread part of the last response.
    body: RemainingBody,
    keeps_alive: bool,
}

impl Connection {
    pub fn new(stream: ShardStream) -> Self {
        Self { stream, head: HeadParser::default(), body: RemainingBody::UntilClose, keeps_alive: false }
    }

    /// Sends a request and reads the response head. The connection must be new or [reusable](Self::is_reusable).
    pub async fn send(&mut self, request: &Request) -> Result<ResponseHead, HttpError> {
        self.keeps_alive = false;
        self.stream.write_all(&request.encode()).await?;
        self.stream.flush().await?;

        let response = self.response().await?;
        if request.method == Method::HEAD {
            self.body = RemainingBody::Length(0);
        }
        Ok(response)
    }

    /// Reads the response head. This method is cancel safe.
    pub(crate) async fn response(&mut self) -> Result<ResponseHead, HttpError> {
        let mut chunk = [0; READ_BYTES];
        loop {
            let read = self.stream.read(&mut chunk).await?;
            if read == 0 {
                return Err(HttpError::Closed);
            }

            if let Some(response) = self.head.feed(&chunk[..read])? {
                self.body = response.body();
                self.keeps_alive = response.keeps_alive();
                return Ok(response);
            }
        }
    }

    /// Reads the body of the last response.
    pub async fn body(&mut self, max_bytes: usize) -> Result<Vec<u8>, HttpError> {
        let mut part = BytesMut::from(&mem::take(&mut self.head).bytes[..]);
        let mut content = Vec::new();

        loop {
            let received = part.len();
            self.keeps_alive &= self.body.decode(&mut part).map_err(io::Error::other)? == received;
            content.extend_from_slice(&part);
            if content.len() > max_bytes {
                return Err(HttpError::TooLong(max_bytes));
            }
            if self.body.is_complete() {
                return Ok(content);
            }

            part.clear();
            part.reserve(8 * READ_BYTES);
            if self.stream.read_buf(&mut part).await? == 0 {
                return if self.body == RemainingBody::UntilClose { Ok(content) } else { Err(HttpError::Closed) };
            }
        }
    }

    /// Discards the rest of the last response without waiting. Returns whether exactly that has arrived, and the
    /// connection is still open.
    pub fn is_reusable(&mut self) -> bool {
        let is_complete = matches!(self.body(MAX_DISCARDED_BYTES).now_or_never(), Some(Ok(_)));
        is_complete && self.keeps_alive && self.stream.read(&mut [0]).now_or_never().is_none()
    }
}
