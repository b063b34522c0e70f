//! Measures how many running conferences are split when a shard is added or drained.
//!
//! One participant holds a WebSocket in each room. After the change, a second participant joins through another
//! replica. The conference is split if the two are connected to different shards.

use std::{net::SocketAddr, time::Duration};

use anyhow::bail;
use futures_util::{StreamExt, TryStreamExt, stream};
use testkit::participant::{Connection, Session, SessionError, Transport};
use tokio::time::{Instant, sleep};

use super::result::{ShardChange, ShardChangeRun};
use crate::launch::{Fleet, READY_TIMEOUT, Replica, Shard, ShardState};

/// Maximum number of conferences, each of which holds a socket.
const MAX_ROOMS: usize = 1_000;
/// Number of participants that join concurrently.
const CONCURRENT_JOINS: usize = 32;
/// Time that conferences run before the change, so that the replicas have exchanged their tables.
const TIME_BEFORE_CHANGE: Duration = Duration::from_millis(300);
/// Number of consecutive new rooms that must avoid a shard before it counts as drained.
const ROOMS_TO_CONFIRM_DRAIN: usize = 40;

/// Adds the shard `spare` to the fleet, then drains the first shard, and counts the splits that each change causes.
pub(super) async fn measure(
    fleet: &mut Fleet,
    replicas: &[Replica],
    spare: Shard,
    rooms: usize,
) -> anyhow::Result<Vec<ShardChangeRun>> {
    let (rooms, mut runs) = (rooms.min(MAX_ROOMS), Vec::new());
    let target = |index: usize| replicas[index % replicas.len()].host.serve;
    for change in ShardChange::ALL {
        let join = async |room: usize, replica: usize| {
            let connection = Connection::open(target(replica)).await?;
            Session::join(connection, Transport::Websocket, &format!("running-{}-{room}", runs.len())).await
        };
        let first = stream::iter(0..rooms).map(|room| join(room, room)).buffered(CONCURRENT_JOINS);
        let first: Vec<Session> = first.try_collect().await?;
        sleep(TIME_BEFORE_CHANGE).await;

        let old = fleet.shards.clone();
        let shard = match change {
            ShardChange::Add => {
                fleet.shards.push(spare);
                spare
            }
            ShardChange::Drain => {
                fleet.shards[0].state = ShardState::Draining;
                fleet.shards[0]
            }
        };
        for (number, replica) in (1..).zip(replicas) {
            fleet.update_shards(number, replica, &old).await?;
        }
        for replica in replicas {
            wait_for_change(replica.host.serve, change, &shard.name()).await?;
        }

        let is_split = async |room: usize, mut first: Session| {
            let second = join(room, room + 1).await?;
            Ok::<_, SessionError>(first.confirm().await? != second.shard)
        };
        let outcomes = stream::iter(first).enumerate().map(|(room, first)| is_split(room, first));
        let outcomes: Vec<bool> = outcomes.buffered(CONCURRENT_JOINS).try_collect().await?;
        let splits = outcomes.into_iter().filter(|&split| split).count() as u64;
        runs.push(ShardChangeRun { change, rooms: rooms as u64, splits });
    }
    Ok(runs)
}

/// Opens new rooms until their placement shows that the replica has applied the change. Without this check, a proxy
/// that ignored the change would split nothing.
async fn wait_for_change(replica: SocketAddr, change: ShardChange, shard: &str) -> anyhow::Result<()> {
    let (mut connection, deadline) = (Connection::open(replica).await?, Instant::now() + READY_TIMEOUT);
    let (mut room, mut elsewhere) = (0, 0);
    while Instant::now() < deadline {
        room += 1;
        let path = format!("/http-bind?room=new-{shard}-{}-{room}", replica.port());
        elsewhere = if connection.get("new room", &path).await? == shard { 0 } else { elsewhere + 1 };
        match (change, elsewhere) {
            (ShardChange::Add, 0) | (ShardChange::Drain, ROOMS_TO_CONFIRM_DRAIN) => return Ok(()),
            _ => {}
        }
    }
    bail!("{replica} did not apply the change of {shard} within {} s", READY_TIMEOUT.as_secs())
}
