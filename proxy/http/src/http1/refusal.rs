//! The reasons for which the proxy refuses a request, and their HTTP error responses.

use bytes::Bytes;
use http::HeaderValue;
use proxy_config::Front;
use router_core::room::NameTooLong;
use thiserror::Error;

use super::response::{LocalResponse, PLAIN_TEXT};
use crate::{info::HeadError, limits::OverBudget, metrics::FrontRefusal};

/// Reason why the proxy sends its own error response instead of a shard's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum Refusal {
    /// The request head is malformed or ambiguous.
    #[error("{0}")]
    Head(#[from] HeadError),
    /// The head did not arrive in time.
    #[error("timed out reading the request head")]
    HeadTimeout,
    /// The head exceeds the size limit.
    #[error("the request head is too large")]
    HeadTooLarge,
    /// The body arrived too slowly; see [`crate::limits::BodyPace`].
    #[error("timed out reading the request body")]
    BodyTimeout,
    /// The body exceeds the route's `max_body`.
    #[error("the request body is too large")]
    BodyTooLarge,
    /// The client's source address exceeds the rate limit `front.source_requests`.
    #[error("too many requests from your address; try again")]
    TooManyRequests,
    /// The client sent plain HTTP to a TLS port.
    #[error("this port requires HTTPS")]
    PlainHttp,
    /// The room name is longer than [`router_core::room::MAX_RAW_NAME`].
    #[error("{0}")]
    NameTooLong(#[from] NameTooLong),
    /// The request has already passed through this process, so the address of a shard or a route points back to the
    /// proxy.
    #[error("forwarding loop detected: the address of a shard or a route points to the proxy itself")]
    Loop,
    /// The room is listed in `rooms.banned`.
    #[error("this room is blocked")]
    Banned,
    /// No shard accepts new rooms.
    #[error("no shard is ready; try again")]
    NoShard,
    /// `rooms.max_pins` is reached.
    #[error("too many rooms; try again")]
    TableFull,
    /// The room's shard is unavailable but expected to return: it is in its grace period, or has not been discovered
    /// since startup.
    #[error("the room's shard is temporarily unavailable; try again")]
    Awaited,
    /// This replica has just started and could not reach a replica that has all pins.
    #[error("this proxy is still synchronising its rooms; try again")]
    Joining,
    /// The room's shard, or every shard tried, does not accept connections.
    #[error("the shard cannot be reached; try again")]
    Unreachable,
    /// The shard is at its limit `upstream.shard_connections`, and its queue is at the limit `upstream.queue`.
    #[error("the shard and its queue are full; try again")]
    QueueFull,
    /// The request was queued for longer than `upstream.queue_timeout`.
    #[error("the shard is full; try again")]
    QueueTimeout,
    /// The shard did not respond in time.
    #[error("the shard did not respond in time")]
    ShardTimeout,
    /// The shard's response is invalid or incomplete.
    #[error("the shard's response is invalid or incomplete")]
    ShardBroken,
    /// A rule in the shard's nginx has closed the connection, and the nginx in front of the proxy will do the same.
    #[error("the shard has refused the request by closing the connection")]
    ClosedByShard,
    /// The client is in `front.deny`, or is not in a route's `allow`.
    #[error("access is denied")]
    Denied,
    /// None of a route's servers accepts connections.
    #[error("the service cannot be reached; try again")]
    ServiceUnreachable,
    /// A route's server did not respond in time.
    #[error("the service did not respond in time")]
    ServiceTimeout,
    /// The response of a route's server is invalid or incomplete.
    #[error("the service's response is invalid or incomplete")]
    ServiceBroken,
    /// The request does not fit into a resource budget, or has failed because of an error on the proxy's own machine.
    #[error("the proxy is overloaded; try again")]
    Overloaded,
    /// The source has used up its share of the pin table.
    #[error("too many new rooms from your address; try again")]
    TooManyRooms,
    /// The host is in `tls.passthrough`, so the client must open another connection (RFC 9110 §15.5.20).
    #[error("this connection does not serve the requested host")]
    Misdirected,
    /// The client has stopped reading. The response has started, so this is only logged and counted.
    #[error("the client did not read the response in time (front.write_timeout)")]
    WriteTimeout,
}

/// Value of `Retry-After` in seconds. Health checks need a few seconds to detect a change.
const RETRY_AFTER: HeaderValue = HeaderValue::from_static("2");
/// The location in which nginx closes the client's connection.
const CLOSING_LOCATION: HeaderValue = HeaderValue::from_static("@roompin_close");
const HTML: HeaderValue = HeaderValue::from_static("text/html; charset=utf-8");

impl Refusal {
    /// Returns the HTTP status code.
    pub(crate) fn status(self) -> u16 {
        match self {
            Self::Head(HeadError::TooManyHeaders) | Self::HeadTooLarge => 431,
            Self::Head(HeadError::Version) => 505,
            Self::Head(HeadError::Connect) => 405,
            Self::Head(_) | Self::PlainHttp => 400,
            Self::BodyTooLarge => 413,
            Self::NameTooLong(_) => 414,
            Self::Banned | Self::Denied => 403,
            Self::Misdirected => 421,
            Self::ClosedByShard => 444,
            Self::Loop => 508,
            // Avoid 408 and 429: Jitsi's client ends its session on any 4xx status, but retries after 503.
            Self::HeadTimeout
            | Self::BodyTimeout
            | Self::TooManyRequests
            | Self::TooManyRooms
            | Self::Overloaded
            | Self::WriteTimeout
            | Self::NoShard
            | Self::TableFull
            | Self::Awaited
            | Self::Joining
            | Self::Unreachable
            | Self::ServiceUnreachable
            | Self::QueueFull
            | Self::QueueTimeout => 503,
            Self::ShardTimeout | Self::ServiceTimeout => 504,
            Self::ShardBroken | Self::ServiceBroken => 502,
        }
    }

    /// Converts a failure of a shard into the same failure of a route's service, if the request went to a service.
    pub(crate) fn for_destination(self, is_service: bool) -> Self {
        match self {
            Self::Unreachable if is_service => Self::ServiceUnreachable,
            Self::ShardTimeout if is_service => Self::ServiceTimeout,
            Self::ShardBroken if is_service => Self::ServiceBroken,
            other => other,
        }
    }

    /// Returns the label value for `roompin_front_refusals_total`.
    pub(crate) fn label(self) -> FrontRefusal {
        match self {
            Self::Head(HeadError::UpgradeWithBody) => FrontRefusal::UpgradeWithBody,
            Self::Head(_) => FrontRefusal::BadRequest,
            Self::HeadTimeout => FrontRefusal::HeadTimeout,
            Self::HeadTooLarge => FrontRefusal::HeadTooLarge,
            Self::BodyTooLarge => FrontRefusal::BodyTooLarge,
            Self::BodyTimeout => FrontRefusal::BodyTimeout,
            Self::TooManyRequests => FrontRefusal::SourceRequests,
            Self::QueueFull => FrontRefusal::QueueFull,
            Self::QueueTimeout => FrontRefusal::QueueTimeout,
            Self::PlainHttp => FrontRefusal::PlainHttp,
            Self::NameTooLong(_) => FrontRefusal::NameTooLong,
            Self::Banned => FrontRefusal::Banned,
            Self::Loop => FrontRefusal::Loop,
            Self::NoShard => FrontRefusal::NoShard,
            Self::TableFull => FrontRefusal::TableFull,
            Self::Awaited => FrontRefusal::Awaited,
            Self::Joining => FrontRefusal::Joining,
            Self::Unreachable => FrontRefusal::Unreachable,
            Self::ShardTimeout => FrontRefusal::ShardTimeout,
            Self::ShardBroken => FrontRefusal::ShardBroken,
            Self::Denied | Self::ClosedByShard => FrontRefusal::Denied,
            Self::WriteTimeout => FrontRefusal::WriteTimeout,
            Self::Overloaded => FrontRefusal::Overloaded,
            Self::TooManyRooms => FrontRefusal::SourceRooms,
            Self::Misdirected => FrontRefusal::Misdirected,
            Self::ServiceUnreachable | Self::ServiceTimeout | Self::ServiceBroken => FrontRefusal::RouteFailed,
        }
    }

    /// Returns whether the client has to wait for a shard.
    fn lacks_shard(self) -> bool {
        matches!(self, Self::NoShard | Self::Awaited | Self::Joining | Self::Unreachable | Self::ShardTimeout)
    }

    /// Returns the error response. `error_page` replaces the text of 502, 503 and 504 responses. Without it, a browser
    /// that `wants_page` gets one that retries.
    pub(crate) fn response(self, error_page: Option<&Bytes>, wants_page: bool) -> LocalResponse {
        let status = self.status();
        let mut response = if let (Some(page), 502..=504) = (error_page, status) {
            LocalResponse::uncached(status, HTML, page.clone())
        } else if wants_page && self.lacks_shard() {
            LocalResponse::uncached(status, HTML, include_str!("retry.html").replace("@CAUSE@", &self.to_string()))
        } else {
            LocalResponse::uncached(status, PLAIN_TEXT, format!("{self}\n"))
        };

        if status == 503 {
            response.headers.push(("Retry-After", RETRY_AFTER));
        }
        if self == Self::ClosedByShard {
            response.headers.push(("X-Accel-Redirect", CLOSING_LOCATION));
        }
        response
    }

    /// Returns the complete HTTP/1.1 error response, which includes `Connection: close`.
    pub(crate) fn to_http1(self, front: &Front, wants_page: bool) -> Vec<u8> {
        self.response(front.error_page.as_ref(), wants_page).to_http1(b"GET", true, &front.response_headers)
    }
}

impl From<router_core::router::Refusal> for Refusal {
    fn from(refusal: router_core::router::Refusal) -> Self {
        use router_core::router::Refusal as Core;
        match refusal {
            Core::NoShard => Self::NoShard,
            Core::TableFull => Self::TableFull,
            Core::Awaited => Self::Awaited,
            Core::Joining => Self::Joining,
        }
    }
}

impl From<OverBudget> for Refusal {
    fn from(_: OverBudget) -> Self {
        Self::Overloaded
    }
}
