//! Errors of health checks.

use std::{io, time::Duration};

use proxy_base::local_error;
use router_core::{agent_check::AgentCheckError, registry::Sign};

use crate::{metrics::CheckFailure, shards::http::HttpError};

/// Reason why a health check failed. The admin API shows the message as the reason why a shard is down.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    /// The connection attempt timed out.
    #[error("no connection within {0:?}")]
    Unreachable(Duration),
    /// The connection was established, but the response timed out.
    #[error("no response within {0:?}")]
    Timeout(Duration),
    /// The connection attempt failed.
    #[error("cannot connect: {0}")]
    Connect(io::Error),
    /// Reading or writing failed after connecting.
    #[error("connection error: {0}")]
    Io(io::Error),
    /// The peer closed the connection before the response was complete.
    #[error("connection closed before the response was complete")]
    Closed,
    /// A web server closed the connection instead of responding to a guessed host, as with nginx's `return 444`.
    #[error("the web server closes the connection for this host")]
    UnknownHost,
    /// The response exceeds the size limit.
    #[error("the response exceeds {0} bytes")]
    TooLong(usize),
    /// The response is not valid HTTP.
    #[error("invalid HTTP response: {0}")]
    NotHttp(httparse::Error),
    /// The response has an unexpected status.
    #[error("status {0}")]
    Status(u16),
    /// The agent's line does not follow the agent-check grammar.
    #[error("agent: {0}")]
    Agent(AgentCheckError),
}

impl ProbeError {
    pub(super) fn from_http(error: HttpError) -> Self {
        match error {
            HttpError::Io(error) => Self::Io(error),
            HttpError::Closed => Self::Closed,
            HttpError::TooLong(limit) => Self::TooLong(limit),
            HttpError::NotHttp(error) => Self::NotHttp(error),
        }
    }

    /// Returns whether this process has caused the failure, so that the check has no result.
    pub(super) fn is_local(&self) -> bool {
        matches!(self, Self::Connect(error) if local_error::is_local(error))
    }

    /// Classifies what the failure indicates about the shard.
    pub(super) fn sign(&self) -> Sign {
        match self {
            Self::Timeout(_) | Self::Status(429 | 504) => Sign::Slow,
            Self::Unreachable(_) => Sign::Silent,
            Self::Status(400..=499) | Self::UnknownHost => Sign::NoPage,
            _ => Sign::Down,
        }
    }

    pub(crate) fn category(&self) -> CheckFailure {
        match self {
            Self::Status(429 | 500 | 503) => CheckFailure::Overload,
            Self::Status(508) => CheckFailure::Loop,
            Self::Status(501..) | Self::Timeout(_) => CheckFailure::Prosody,
            Self::Status(401..) => CheckFailure::Request,
            _ => CheckFailure::Connection,
        }
    }

    /// Returns whether a web server at its limit of connections or requests fails in this way. A load balancer whose
    /// shard has died does too.
    pub(super) fn is_rejection(&self) -> bool {
        use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};

        match self {
            Self::Connect(error) => matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof),
            other => matches!(other, Self::Status(500 | 503) | Self::Closed | Self::Io(_)),
        }
    }
}
