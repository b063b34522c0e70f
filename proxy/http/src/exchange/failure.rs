//! The ways in which an exchange can fail.

use thiserror::Error;

use super::splice::SpliceError;
use crate::{http1::refusal::Refusal, rules::response::ResponseError};

/// Reason why a client does not receive a whole response.
#[derive(Debug, Error)]
pub(super) enum ExchangeFailure {
    #[error("the client disconnected")]
    ClientGone,
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Response(#[from] ResponseError),
    #[error("the room left its shard before that responded")]
    Abandoned,
}

impl ExchangeFailure {
    /// Returns the error response for the client, or `None` if the client has disconnected.
    pub(super) fn refusal(&self) -> Option<Refusal> {
        match self {
            Self::ClientGone => None,
            Self::Refused(refusal) => Some(*refusal),
            Self::Response(_) | Self::Abandoned => Some(Refusal::ShardBroken),
        }
    }
}

impl From<Option<Refusal>> for ExchangeFailure {
    fn from(refusal: Option<Refusal>) -> Self {
        refusal.map_or(Self::ClientGone, Self::Refused)
    }
}

impl From<SpliceError> for ExchangeFailure {
    fn from(error: SpliceError) -> Self {
        match error {
            SpliceError::ClientGone => Self::ClientGone,
            SpliceError::ClientTimeout => Refusal::WriteTimeout.into(),
            SpliceError::ShardClosed => ResponseError::Closed.into(),
            SpliceError::ShardTimeout => Refusal::ShardTimeout.into(),
            SpliceError::ShardFailed(error) => ResponseError::Io(error).into(),
        }
    }
}
