//! `ctl drain --wait`: waits until a draining shard can be stopped without ending a call.

use std::{
    io::{self, IsTerminal, Write},
    time::{Duration, Instant},
};

use proxy_api::{
    members::{MemberList, ReplicaState},
    shards::{ShardState, ShardView},
};

use super::{
    client::{Client, CtlError, WithJson},
    show::{cell, count},
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the shard's state once it is empty. Fails if `limit` elapses first, or if the shard returns to service.
pub(super) async fn wait_until_empty(
    client: &Client,
    name: &str,
    limit: Option<Duration>,
) -> Result<WithJson<ShardView>, CtlError> {
    let refusal = |reason: &str| CtlError::Refused { status: 409, message: format!("{name} {reason}") };
    let started = Instant::now();
    let mut shown = String::new();

    loop {
        // Sleep first, because the counts of other replicas are up to one second old.
        tokio::time::sleep(POLL_INTERVAL).await;
        let members = client.get("/v1/members").await?;
        let shard = client.shard(name).await?.ok_or_else(|| refusal("has been removed"))?;
        if !matches!(shard.operator, Some(ShardState::Draining | ShardState::Down)) {
            return Err(refusal("has been returned to service"));
        }

        let Some(obstacle) = obstacle(&shard, &members) else { return Ok(shard) };
        if limit.is_some_and(|limit| started.elapsed() >= limit) {
            return Err(refusal(&format!("is still draining: {obstacle}")));
        }

        if obstacle != shown && io::stderr().is_terminal() {
            writeln!(io::stderr(), "waiting: {obstacle}")?;
            shown = obstacle;
        }
    }
}

/// Returns the reason why the shard may still carry a call.
fn obstacle(shard: &ShardView, members: &MemberList) -> Option<String> {
    let (Some(rooms), Some(tunnels)) = (shard.rooms, shard.tunnels.max(shard.tunnels_in_cluster)) else {
        return Some("the proxy does not report its rooms and tunnels".into());
    };

    if tunnels > 0 {
        return Some(format!("it has {} and {}", count(rooms, "room"), count(tunnels, "tunnel")));
    }
    if rooms > 0 {
        return Some(format!("it has {} whose pin has not expired yet", count(rooms, "room")));
    }

    let unsettled = members.members.iter().filter(|member| member.state != ReplicaState::Ready).map(|it| &it.address);
    let replica = members.unreachable.iter().chain(unsettled).next()?;
    Some(format!("replica {} is unreachable or not ready, and may have calls on it", cell(replica)))
}
