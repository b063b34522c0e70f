//! One attempt to connect to one address.

use std::{io, net::SocketAddr, time::Duration};

use proxy_base::local_error;
use proxy_routing::{
    routing::{PinOutcome, Routed, Routing},
    shards::connect::{ConnectError, ShardStream, Timeouts},
};
use tokio::time::sleep;

use super::Attempts;
use crate::{ProxyState, http1::refusal::Refusal};

/// Interval at which a request that waits for a connection checks whether it still needs that shard.
const RECHECK_INTERVAL: Duration = Duration::from_millis(400);

pub(super) enum ConnectFailure {
    Retryable(ConnectError),
    /// Another attempt would not help.
    Final(Refusal),
}

/// Connects. `client` holds the addresses for a PROXY header. Without another address or server to try, the attempt
/// waits for a TLS handshake as it would for a response.
pub(super) async fn to(
    shared: &ProxyState,
    routed: &Routed,
    attempts: &Attempts,
    address: SocketAddr,
    client: Option<(SocketAddr, SocketAddr)>,
) -> Result<ShardStream, ConnectFailure> {
    let has_alternative =
        routed.service.is_some() || routed.pin == PinOutcome::SearchesBridge || !attempts.is_complete();
    let timeouts = {
        let limits = &shared.settings.load().upstream;
        let handshake = if has_alternative { limits.connect_timeout } else { limits.response_timeout };
        Timeouts { connect: limits.connect_timeout, handshake }
    };

    let result = tokio::select! {
        biased;
        result = shared.connector_for(routed).connect_in_turn(address, client, timeouts) => result,
        () = until_abandoned(&shared.routing, routed) => Err(io::Error::other("the shard is no longer in use").into()),
    };

    result.map_err(|error| match error {
        ConnectError::Failed(error) if local_error::is_local(&error) => ConnectFailure::Final(Refusal::Overloaded),
        ConnectError::Stalled if !has_alternative => ConnectFailure::Final(Refusal::ShardTimeout),
        error => ConnectFailure::Retryable(error),
    })
}

async fn until_abandoned(routing: &Routing, routed: &Routed) {
    loop {
        sleep(RECHECK_INTERVAL).await;
        if routing.is_abandoned(routed) {
            return;
        }
    }
}
