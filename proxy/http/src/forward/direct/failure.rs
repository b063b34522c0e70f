//! The ways in which a request on the fast path can fail.

use std::io;

use thiserror::Error;
use tokio::time::error::Elapsed;

use crate::{
    forward::{response::ResponseError, splice::SpliceError},
    http1::{chunks::MalformedChunk, refusal::Refusal},
    http2::SendError,
    limits::OverBudget,
};

/// Reason why a request failed.
#[derive(Debug, Error)]
pub(super) enum Failure {
    #[error("the client disconnected")]
    ClientGone,
    /// No connection to a shard could be established, the client was too slow, or buffers are scarce.
    #[error("{0}")]
    Refused(Refusal),
    #[error("the shard did not respond in time")]
    Timeout(#[from] Elapsed),
    #[error(transparent)]
    Response(#[from] ResponseError),
}

impl Failure {
    /// Returns the error response for the client, or `None` if the client has disconnected.
    pub(super) fn refusal(&self) -> Option<Refusal> {
        match self {
            Self::ClientGone => None,
            Self::Refused(refusal) => Some(*refusal),
            Self::Timeout(_) => Some(Refusal::ShardTimeout),
            Self::Response(_) => Some(Refusal::ShardBroken),
        }
    }
}

impl From<SendError> for Failure {
    fn from(error: SendError) -> Self {
        match error {
            SendError::Closed => Self::ClientGone,
            SendError::TimedOut => Self::Refused(Refusal::WriteTimeout),
        }
    }
}

impl From<SpliceError> for Failure {
    fn from(error: SpliceError) -> Self {
        match error {
            SpliceError::ClientGone => Self::ClientGone,
            SpliceError::ClientTimeout => SendError::TimedOut.into(),
            SpliceError::ShardClosed => ResponseError::Closed.into(),
            SpliceError::ShardTimeout(elapsed) => elapsed.into(),
            SpliceError::ShardFailed(error) => error.into(),
        }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Response(error.into())
    }
}

impl From<MalformedChunk> for Failure {
    fn from(error: MalformedChunk) -> Self {
        Self::Response(error.into())
    }
}

impl From<OverBudget> for Failure {
    fn from(error: OverBudget) -> Self {
        Self::Refused(error.into())
    }
}
