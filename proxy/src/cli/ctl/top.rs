//! `ctl top`: a periodically refreshed view of shards and replicas.

use std::{
    io::{IsTerminal, Write},
    time::Duration,
};

use proxy_api::{
    members::MemberList,
    shards::{ShardList, ShardView},
};
use serde_json::{Value, json};

use super::{
    client::{Client, CtlError},
    show,
};

/// Moves the cursor to the top left and clears the screen (ECMA-48 CUP, ED).
const CLEAR: &str = "\x1b[H\x1b[2J";

/// Prints the view once per `interval`, until it has been printed `count` times or the user presses Ctrl-C.
pub(super) async fn run(
    client: &Client,
    interval: Duration,
    count: Option<u64>,
    json: bool,
    out: &mut impl Write,
) -> Result<(), CtlError> {
    let clear = !json && std::io::stdout().is_terminal();
    let mut previous_rooms: Option<u64> = None;

    for iteration in 0.. {
        if count.is_some_and(|count| iteration >= count) {
            break;
        }
        if iteration > 0 {
            tokio::time::sleep(interval).await;
        }

        if json {
            let shards: ShardList<Value> = client.get("/v1/shards").await?;
            let members: MemberList<Value> = client.get("/v1/members").await?;
            writeln!(out, "{}", json!({ "shards": shards.shards, "members": members.members }))?;
        } else {
            let shards = client.get("/v1/shards").await?;
            let members = client.get("/v1/members").await?;
            let rooms = sum(&shards, |shard| shard.rooms);
            let view = view(&shards, &members, previous_rooms);
            previous_rooms = Some(rooms);
            write!(out, "{}{view}", if clear { CLEAR } else { "" })?;
        }
        out.flush()?;
    }

    Ok(())
}

fn sum(list: &ShardList, field: fn(&ShardView) -> Option<u64>) -> u64 {
    list.shards.iter().flatten().filter_map(field).sum()
}

fn view(shards: &ShardList, members: &MemberList, previous_rooms: Option<u64>) -> String {
    let rooms = sum(shards, |shard| shard.rooms);
    let trend = match previous_rooms {
        Some(previous_rooms) if previous_rooms != rooms => {
            format!(" ({:+})", i128::from(rooms) - i128::from(previous_rooms))
        }
        _ => String::new(),
    };

    let rooms = show::count(rooms, "room");
    let tunnels = show::count(sum(shards, |shard| shard.tunnels), "tunnel");
    format!("{rooms}{trend}, {tunnels} through this replica\n\n{}\n{}", show::shards(shards), show::members(members))
}
