//! `ctl drain --wait`: waits until a draining shard can be stopped without ending a call.

use std::{
    io::{self, IsTerminal, Write},
    time::{Duration, Instant},
};

use serde_json::Value;

use super::{
    client::{Client, CtlError},
    show::{cell, count, list},
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the shard's state once it is empty. Fails if `limit` elapses first, or if the shard returns to service.
pub(super) async fn wait_until_empty(client: &Client, name: &str, limit: Option<Duration>) -> Result<Value, CtlError> {
    let refusal = |reason: &str| CtlError::Refused { status: 409, message: format!("{name} {reason}") };
    let started = Instant::now();
    let mut shown = String::new();

    loop {
        // Sleep first, because the counts of other replicas are up to one second old.
        tokio::time::sleep(POLL_INTERVAL).await;
        let members = client.get("/v1/members").await?;
        let shards = client.get("/v1/shards").await?;

        let shard = list(&shards, "shards").find(|shard| shard["name"] == name);
        let shard = shard.ok_or_else(|| refusal("has been removed"))?;
        if !matches!(shard["operator"].as_str(), Some("draining" | "down")) {
            return Err(refusal("has been returned to service"));
        }

        let Some(obstacle) = obstacle(shard, &members) else { return Ok(shard.clone()) };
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
fn obstacle(shard: &Value, members: &Value) -> Option<String> {
    let number = |field: &str| shard[field].as_u64().unwrap_or(0);
    let rooms = number("rooms");
    let tunnels = number("tunnels").max(number("tunnels_in_cluster"));

    if tunnels > 0 {
        return Some(format!("it has {} and {}", count(rooms, "room"), count(tunnels, "tunnel")));
    }
    if rooms > 0 {
        return Some(format!("it has {} whose pin has not expired yet", count(rooms, "room")));
    }

    let unsettled = list(members, "members").filter(|member| member["state"] != "ready").map(|it| &it["address"]);
    let replica = list(members, "unreachable").chain(unsettled).next()?;
    Some(format!("replica {} is unreachable or not ready, and may have calls on it", cell(replica)))
}
