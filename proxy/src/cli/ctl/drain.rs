//! `ctl drain --wait`: waits until a draining shard can be stopped without ending a call.
//!
//! Once the last participant has left, it unpins the shard's rooms. They would otherwise bring new meetings there.

mod occupancy;

use std::{
    io::{self, IsTerminal, Write},
    time::{Duration, Instant},
};

use proxy_api::{
    rooms::{Explanation, RoomList, RoomView},
    shards::{ShardState, ShardView},
};
use reqwest::Method;
use router_core::preference::Preference;
use serde::de::IgnoredAny;

use self::occupancy::{Occupancy, Watch};
use super::{
    client::{Client, CtlError, WithJson, percent_encode},
    commands::PAGE_SIZE,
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
    let mut watch = Watch::default();
    let mut shown = String::new();

    loop {
        // Sleep first, because the counts of other replicas are up to one second old.
        tokio::time::sleep(POLL_INTERVAL).await;
        let members = client.get("/v1/members").await?;
        let shard = client.shard(name).await?.ok_or_else(|| refusal("has been removed"))?;
        if !matches!(shard.operator, Some(ShardState::Draining | ShardState::Down)) {
            return Err(refusal("has been returned to service"));
        }

        let obstacle = match watch.update(&shard, &members, started.elapsed()) {
            Occupancy::Empty => return Ok(shard),
            Occupancy::InUse(reason) => reason,
            Occupancy::Abandoned { min_idle } => {
                unpin_idle_rooms(client, name, min_idle).await?;
                "its empty rooms are being unpinned".into()
            }
        };
        if limit.is_some_and(|limit| started.elapsed() >= limit) {
            return Err(refusal(&format!("is still draining: {obstacle}")));
        }

        if obstacle != shown && io::stderr().is_terminal() {
            writeln!(io::stderr(), "waiting: {obstacle}")?;
            shown = obstacle;
        }
    }
}

/// Unpins one page of the shard's rooms. A room with a recent request stays, because a participant may be joining it.
pub(super) async fn unpin_idle_rooms(client: &Client, shard: &str, min_idle: Duration) -> Result<(), CtlError> {
    let is_idle = |pin: &RoomView| pin.shard == shard && pin.tunnels == 0 && pin.idle_s >= min_idle.as_secs();
    let path = format!("/v1/rooms?shard={}&sort=idle&limit={PAGE_SIZE}", percent_encode(shard, false));
    let list: RoomList = client.get(&path).await?;

    for key in list.rooms.iter().filter(|pin| is_idle(pin)).map(|pin| percent_encode(&pin.key, false)) {
        // Unpinning closes a room's tunnels. Since the list was made, a meeting may have started in the room, through
        // any replica and on any shard.
        let room: Explanation<Preference> = client.get(&format!("/v1/explain?room={key}")).await?;
        let is_empty = room.participants == Some(0) && room.silent_replicas == Some(0);
        if !is_empty || !room.pin.as_ref().is_some_and(is_idle) {
            continue;
        }

        match client.send::<IgnoredAny>(Method::DELETE, &format!("/v1/rooms/{key}"), None).await {
            // The pin may have expired meanwhile.
            Ok(_) | Err(CtlError::Refused { status: 404, .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
