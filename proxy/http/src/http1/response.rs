//! Responses that the proxy generates itself.

use bytes::Bytes;
use http::{HeaderName, HeaderValue, StatusCode, header::CACHE_CONTROL};

use crate::fields::{Configured, FieldSink};

pub const PLAIN_TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");

/// A response that does not come from a shard or another service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalResponse {
    pub(crate) status: u16,
    /// All headers except `Content-Length` and `Connection`.
    pub headers: Vec<(&'static str, HeaderValue)>,
    pub(crate) body: Bytes,
}

impl LocalResponse {
    /// Creates a response that must not be cached.
    pub fn uncached(status: u16, content_type: HeaderValue, body: impl Into<Bytes>) -> Self {
        let headers = vec![("Content-Type", content_type), ("Cache-Control", HeaderValue::from_static("no-store"))];
        Self { status, headers, body: body.into() }
    }

    /// Returns the body that is sent in response to a request with this method.
    pub(crate) fn body_for(&self, method: &[u8]) -> Bytes {
        if method == b"HEAD" { Bytes::new() } else { self.body.clone() }
    }

    /// Writes all fields except `Connection`. A configured `Cache-Control` is omitted for the proxy's own errors, so
    /// that they never become cacheable.
    pub(crate) fn write_fields(&self, configured: &Configured, sink: &mut impl FieldSink) {
        let is_own_error = self.status >= 400 && self.headers.iter().any(|(name, _)| *name == "Cache-Control");
        let applies = |(name, _): &&(HeaderName, _)| !is_own_error || name != CACHE_CONTROL;

        sink.add_edited(&configured.iter().filter(applies).cloned().collect::<Vec<_>>(), |sink| {
            self.headers.iter().for_each(|(name, value)| sink.add(name.as_bytes(), value.as_bytes()));
            // These statuses forbid the header (RFC 9110 §8.6).
            if !matches!(self.status, 204 | 304) {
                sink.add(b"Content-Length", self.body.len().to_string().as_bytes());
            }
        });
    }

    /// Serialises the response to a request with this method.
    pub(crate) fn to_http1(&self, method: &[u8], closes: bool, configured: &Configured) -> Vec<u8> {
        let mut bytes = Vec::new();
        write_status_line(self.status, None, &mut bytes);
        self.write_fields(configured, &mut bytes);
        if closes {
            bytes.add(b"Connection", b"close");
        }

        bytes.extend_from_slice(b"\r\n");
        bytes.extend_from_slice(&self.body_for(method));
        bytes
    }
}

/// Appends a status line, with the standard reason phrase unless `reason` gives another.
pub(crate) fn write_status_line(status: u16, reason: Option<&str>, bytes: &mut Vec<u8>) {
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY);
    for part in ["HTTP/1.1 ", status.as_str(), " ", reason.or(status.canonical_reason()).unwrap_or_default(), "\r\n"] {
        bytes.extend_from_slice(part.as_bytes());
    }
}
