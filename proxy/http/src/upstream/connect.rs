//! One attempt to connect to one address, for all forwarding paths.

use std::{fmt, io, net::SocketAddr, sync::Arc, time::Duration};

use proxy_base::local_error;
use proxy_routing::{
    routing::{PinOutcome, Routed, Routing},
    shards::connect::{ConnectError, Connector, ShardStream, Timeouts},
};
use router_core::{room::RoomKey, shard::ShardId};
use tokio::time::sleep;

use super::Attempts;
use crate::{ProxyState, http1::refusal::Refusal};

/// Interval at which a request that waits for a connection checks whether it still needs that shard.
const RECHECK_INTERVAL: Duration = Duration::from_millis(400);

pub(crate) enum Failure {
    Retryable(ConnectError),
    /// Another attempt would not help.
    Final(Refusal),
}

pub(crate) struct Connect {
    connector: Connector,
    routing: Arc<Routing>,
    shard: ShardId,
    /// The room, if the request has pinned it.
    room: Option<RoomKey>,
    timeouts: Timeouts,
    /// Whether there may be another address or server to try.
    has_alternative: bool,
}

impl fmt::Debug for Connect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connect").field("shard", &self.shard).finish_non_exhaustive()
    }
}

impl Connect {
    /// Without an alternative, the attempt waits for a TLS handshake as it would for a response.
    pub(crate) fn new(shared: &ProxyState, routed: &Routed, attempts: &Attempts) -> Self {
        let limits = &shared.settings.load().upstream;
        let has_alternative =
            routed.service.is_some() || routed.pin == PinOutcome::SearchesBridge || !attempts.is_complete();
        let handshake = if has_alternative { limits.connect_timeout } else { limits.response_timeout };

        Self {
            connector: shared.connector_for(routed).clone(),
            routing: Arc::clone(&shared.routing),
            shard: routed.shard,
            room: if routed.pin == PinOutcome::Previewed { None } else { routed.key() },
            timeouts: Timeouts { connect: limits.connect_timeout, handshake },
            has_alternative,
        }
    }

    /// Connects. `client` holds the addresses for a PROXY header.
    pub(crate) async fn to(
        &self,
        address: SocketAddr,
        client: Option<(SocketAddr, SocketAddr)>,
    ) -> Result<ShardStream, Failure> {
        let result = tokio::select! {
            biased;
            result = self.connector.connect_in_turn(address, client, self.timeouts) => result,
            () = self.until_abandoned() => Err(io::Error::other("the shard is no longer in use").into()),
        };

        result.map_err(|error| match error {
            ConnectError::Failed(error) if local_error::is_local(&error) => Failure::Final(Refusal::Overloaded),
            ConnectError::Stalled if !self.has_alternative => Failure::Final(Refusal::ShardTimeout),
            error => Failure::Retryable(error),
        })
    }

    /// Completes when the request's room has left its shard, or the shard is down for good.
    async fn until_abandoned(&self) {
        let routing = &self.routing;

        loop {
            sleep(RECHECK_INTERVAL).await;

            let is_abandoned = match self.room {
                // After a hand-over, this process's pins are out of date.
                Some(room) => routing.decider.is_local() && routing.has_left(room, self.shard),
                None => routing
                    .router
                    .shards()
                    .get(self.shard)
                    .is_some_and(|shard| !shard.can_carry_calls() && !shard.keeps_rooms(routing.clock.now())),
            };
            if is_abandoned {
                return;
            }
        }
    }
}
