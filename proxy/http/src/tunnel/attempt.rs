//! One attempt to open a tunnel: the connection to the shard, and the WebSocket handshake.

use std::time::{Duration, Instant};

use http::HeaderValue;
use proxy_base::{
    metrics::{RequestOutcome, TunnelOutcome},
    socket_options,
    stream::OverTcp,
};
use proxy_routing::{routing::Routed, shards::connect::ShardStream};
use tokio::{io::AsyncWriteExt, time::sleep};

use super::{
    RETRY_DELAY, Upgrade, count,
    handshake::{self, UpgradeError, UpgradeResponse},
    outcome::AttemptOutcome,
};
use crate::{
    ProxyState,
    http1::{client::ClientStream, refusal::Refusal, upstream_head},
    upstream::{self, Attempts},
};

/// Timeout for a room's handshake with a slow shard. It is the default of nginx's `proxy_read_timeout`.
const SLOW_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(60);

/// Connects to the shard and sends the upgrade request.
pub(super) async fn attempt(
    shared: &ProxyState,
    client: &mut ClientStream,
    upgrade: &mut Upgrade<'_>,
    time_limit: Duration,
) -> AttemptOutcome {
    let Upgrade { routed, permit, attempts: total_attempts, proxy_addresses, .. } = upgrade;
    let failed = |routed: &Routed| count(shared, routed, TunnelOutcome::Failed, RequestOutcome::ConnectFailed);
    // [`open`] retries requests that have a room, so they need only one attempt per shard here.
    let mut attempts = if routed.room.is_some() { Attempts::single_round() } else { Attempts::default() };
    let dialled = tokio::select! {
        biased;
        dialled = upstream::dial(shared, routed, permit, &mut attempts, *proxy_addresses, failed) => dialled,
        () = client.disconnected() => return AttemptOutcome::ClientGone,
    };
    *total_attempts += attempts.count();

    let mut shard = match dialled {
        Ok(dialled) => dialled.stream,
        Err(refusal) => return AttemptOutcome::Failed(refusal, None),
    };

    let result = tokio::select! {
        result = send_upgrade(shared, &mut shard, upgrade) => Some(result),
        error = give_up(shared, &upgrade.routed, time_limit) => Some(Err(error)),
        () = client.disconnected() => None,
    };
    if !matches!(result, Some(Ok(UpgradeResponse { status: 101, .. }))) {
        socket_options::reset_on_close(shard.tcp(), true);
    }

    let Some(result) = result else { return AttemptOutcome::ClientGone };
    let (refusal, cause, outcome) = match result {
        Ok(response) => return AttemptOutcome::Responded(shard, response),
        Err(UpgradeError::Timeout) => (Refusal::ShardTimeout, None, RequestOutcome::ShardTimeout),
        Err(error) => (Refusal::ShardBroken, Some(error), RequestOutcome::ShardFailed),
    };

    count(shared, &upgrade.routed, TunnelOutcome::Failed, outcome);
    AttemptOutcome::Failed(refusal, cause)
}

/// Returns when a handshake should no longer wait for its response.
///
/// Jitsi's client waits for minutes, but reloads after one failed handshake, or after two if it is resuming. So a
/// room's handshake waits for a busy shard for as long as the room does, and is retried when the room leaves.
async fn give_up(shared: &ProxyState, routed: &Routed, time_limit: Duration) -> UpgradeError {
    let started = Instant::now();
    let Some(room) = routed.key() else {
        sleep(time_limit).await;
        return UpgradeError::Timeout;
    };

    let opened = || shared.counters(routed).tunnels.get(TunnelOutcome::Opened).get();
    let opened_before = opened();

    let mut deadline = started + time_limit;
    while Instant::now() < deadline {
        sleep(RETRY_DELAY.min(time_limit)).await;

        // After a hand-over, this process's pins are out of date.
        if shared.routing.decider.is_local() && shared.routing.has_left(room, routed.shard) {
            return UpgradeError::Abandoned;
        }

        // A shard that works through a crowd may still pass its checks.
        let is_slow = shared.routing.router.shards().get(routed.shard).is_some_and(|shard| shard.slowness().is_some());
        if is_slow || opened() != opened_before {
            deadline = started + time_limit.max(SLOW_HANDSHAKE_TIMEOUT);
        }
    }
    UpgradeError::Timeout
}

async fn send_upgrade(
    shared: &ProxyState,
    shard: &mut ShardStream,
    upgrade: &Upgrade<'_>,
) -> Result<UpgradeResponse, UpgradeError> {
    let Upgrade { head, origin, routed, request, generated_id, .. } = upgrade;
    let mut request = upstream_head::head(head, origin, request.id(generated_id), &[])
        .ok_or(UpgradeError::Syntax(httparse::Error::Token))?;
    handshake::apply_settings(&mut request, routed, shared.settings.load().request_headers(routed));

    shard.write_all(&request).await?;
    shard.flush().await?;

    let name = routed.shard().and_then(|shard| HeaderValue::from_str(shard.name.as_str()).ok());
    handshake::read_response(shard, &name.unwrap_or(HeaderValue::from_static(""))).await
}
