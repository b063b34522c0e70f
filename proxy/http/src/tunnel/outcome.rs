//! Classifies the result of an attempt to open a tunnel.

use proxy_base::{joining::Failure, metrics::JoinOutcome};
use proxy_routing::{routing::Routed, shards::connect::ShardStream};

use super::handshake::{UpgradeError, UpgradeResponse};
use crate::{ProxyState, http1::refusal::Refusal, info::RequestInfo, join_steps};

/// Result of one attempt to open a tunnel.
pub(super) enum AttemptOutcome {
    /// The shard sent a response, with any status.
    Responded(ShardStream, UpgradeResponse),
    /// The shard sent no valid response. The optional error gives details for the log.
    Failed(Refusal, Option<UpgradeError>),
    /// The client disconnected.
    ClientGone,
}

impl AttemptOutcome {
    /// Returns whether the shard has rejected the upgrade or has failed.
    pub(super) fn is_failure(&self) -> bool {
        match self {
            Self::Responded(_, response) => response.status != 101,
            Self::Failed(..) => true,
            Self::ClientGone => false,
        }
    }

    /// Returns whether the failure may be temporary, as during a restart of the shard's web server or Prosody.
    pub(super) fn is_retryable(&self) -> bool {
        match self {
            Self::Responded(_, response) => matches!(response.status, 502..=504),
            Self::Failed(_, Some(UpgradeError::Protocol)) => false,
            Self::Failed(refusal, _) => matches!(refusal, Refusal::Unreachable | Refusal::ShardBroken),
            Self::ClientGone => false,
        }
    }

    pub(super) fn is_shard_fault(&self) -> bool {
        self.is_retryable() || matches!(self, Self::Failed(Refusal::ShardTimeout, _))
    }

    /// Records the result of the last attempt as a step of joining.
    pub(super) fn record_join(&self, shared: &ProxyState, routed: &Routed, request: &RequestInfo<'_>) {
        let is_join = routed.room.is_some() && request.url.path.ends_with(b"/xmpp-websocket");
        if is_join && self.is_failure() {
            shared.counters(routed).joins.inc(JoinOutcome::NoWebSocket);
        }

        let result = match self {
            Self::Responded(_, UpgradeResponse { status: 101, .. }) => Ok(()),
            Self::Responded(_, response) => Err(Failure::Status(response.status)),
            Self::Failed(..) if self.is_shard_fault() => Err(Failure::NoResponse),
            Self::Failed(..) | Self::ClientGone => return,
        };
        join_steps::record_websocket(shared, routed, request, result);
    }
}
