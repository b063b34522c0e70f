//! The admin API requests of each `ctl` command, and the output of their responses.

use std::{
    io::{self, BufRead, IsTerminal, Write},
    num::NonZeroU32,
    time::Duration,
};

use proxy_api::{
    consequences::Consequences,
    events::{Event, EventList},
    members::MemberList,
    reload::AppliedReload,
    rooms::{PinOutcome, PutBody, RoomList, RoomView},
    shards::{ShardView, WeightBody},
};
use proxy_status::admin::path_of;
use reqwest::Method;
use router_core::room::RoomKey;
use serde_json::json;

use super::{
    args::{Command, Ctl, Room, Rooms, Shard},
    client::{Client, CtlError, WithJson, percent_encode},
    drain, show, status, top,
};

/// Number of rooms per request.
pub(super) const PAGE_SIZE: usize = 1_000;
/// Polling interval of `events --follow` and `evacuate`.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Executes a command and prints its result.
pub(super) async fn execute(
    client: &Client,
    args: Ctl,
    out: &mut impl Write,
    err: &mut impl Write,
) -> Result<(), CtlError> {
    let Ctl { json, yes, command, .. } = args;
    let confirm = !yes && io::stdin().is_terminal();

    match command {
        Command::Status { wait, brief } => status::run(client, wait, json, brief, out).await,
        Command::Shards => print(&client.get("/v1/shards").await?, json, out, show::shards),
        Command::Members => print(&client.get("/v1/members").await?, json, out, show::members),
        Command::Media => print(&client.get("/v1/media").await?, json, out, show::media),
        Command::Relays => print(&client.get("/v1/relays").await?, json, out, show::relays),
        Command::Haproxy => print(&client.get("/v1/haproxy").await?, json, out, show::haproxy),
        Command::Rooms(filter) => rooms(client, filter, json, out).await,
        Command::Explain(Room { room }) => {
            let response = client.get(&format!("/v1/explain?room={}", percent_encode(&room, false))).await?;
            print(&response, json, out, show::explain)
        }
        Command::Move { room: Room { room }, shard } => {
            let room = &room_name(&room)?;
            confirm_change(client, confirm, "move", Some(room), Some((&shard, None))).await?;

            let response = client.send(Method::PUT, &room_path(room), Some(json!(PutBody { shard }))).await?;
            print(&response, json, out, show::pinned)?;

            if response.outcome == PinOutcome::Made && !json {
                writeln!(err, "note: no meeting was moved, because the room {room:?} was not in use")?;
            }
            Ok(())
        }
        Command::Unpin(Room { room }) => {
            let room = &room_name(&room)?;
            confirm_change(client, confirm, "unpin", Some(room), None).await?;
            print(&client.send(Method::DELETE, &room_path(room), None).await?, json, out, show::unpinned)
        }
        Command::Drain { shard, wait, limit } => {
            let mut response = set_state(client, confirm, &shard, "drain").await?;
            // A drain that could not be saved is reported at once.
            if let (Some(wait), None) = (wait, &response.save_error) {
                response = drain::wait_until_empty(client, &shard, wait.or(limit)).await?;
            }
            print_changed_shard(&response, json, out)
        }
        Command::Down(Shard { shard }) => {
            print_changed_shard(&set_state(client, confirm, &shard, "down").await?, json, out)
        }
        Command::Ready(Shard { shard }) => {
            print_changed_shard(&set_state(client, false, &shard, "ready").await?, json, out)
        }
        Command::Evacuate { shard, rate } => {
            confirm_change(client, confirm, "evacuate", None, Some((&shard, None))).await?;
            print_changed_shard(&evacuate(client, &shard, rate, err).await?, json, out)
        }
        Command::Weight { shard, weight } => {
            confirm_change(client, confirm, "weight", None, Some((&shard, weight))).await?;
            let path = format!("/v1/shards/{}/weight", percent_encode(&shard, false));
            let response = match weight {
                Some(weight) => client.send(Method::PUT, &path, Some(json!(WeightBody { weight }))).await?,
                None => client.send(Method::DELETE, &path, None).await?,
            };
            print_changed_shard(&response, json, out)
        }
        Command::Events { follow } => events(client, follow, json, out).await,
        Command::Top { interval, count, .. } => top::run(client, interval, count, json, out).await,
    }
}

/// Prints a warning for each replica that is unreachable, and therefore has not received the change just made.
pub(super) async fn warn_if_incomplete(client: &Client, err: &mut impl Write) -> Result<(), CtlError> {
    let members: MemberList = client.get("/v1/members").await.unwrap_or_default();

    for replica in members.unreachable.iter().map(show::cell) {
        writeln!(
            err,
            "warning: the change is incomplete, because replica {replica} is unreachable; it follows when it reconnects"
        )?;
    }
    Ok(())
}

/// Makes the proxy reload its configuration, and prints the result.
pub(super) async fn reload(client: &Client, out: &mut impl Write, err: &mut impl Write) -> Result<(), CtlError> {
    let response: AppliedReload = client.send(Method::POST, "/v1/reload", None).await.map_err(|error| match error {
        CtlError::Refused { status: status @ (404 | 405), .. } => CtlError::Refused {
            status,
            message: "the running proxy is too old for this command; send SIGHUP to it instead".into(),
        },
        CtlError::Refused { status: status @ 422, message } => CtlError::Refused {
            status,
            message: format!("{}\nreload failed; the proxy keeps its current configuration", message.trim_end()),
        },
        CtlError::Refused { status: status @ 403, message } => CtlError::Refused {
            status,
            message: format!("{message}\nif you have changed the token, use the previous one, or send SIGHUP instead"),
        },
        other => other,
    })?;
    if !response.applied {
        return Err(client.invalid_response());
    }

    for warning in response.warnings.iter().map(show::cell) {
        writeln!(err, "warning: {warning}")?;
    }
    Ok(writeln!(out, "configuration reloaded")?)
}

/// Returns the room that an argument names, which may be a meeting's URL.
fn room_name(argument: &str) -> Result<String, CtlError> {
    match path_of(argument).trim_matches('/') {
        "" => Err(CtlError::Usage("the room name is empty".into())),
        // The slash keeps a name from being taken for a key.
        room if room != argument && room.parse::<RoomKey>().is_ok() => Ok(format!("/{room}")),
        room => Ok(room.into()),
    }
}

/// Returns a room's path in the API. Existing escapes are kept, because the API accepts a room name in any encoding.
fn room_path(room: &str) -> String {
    let parts: Vec<_> = room.split('%').map(|part| percent_encode(part, true)).collect();
    format!("/v1/rooms/{}", parts.join("%"))
}

fn print<T>(
    response: &WithJson<T>,
    json: bool,
    out: &mut impl Write,
    show: impl FnOnce(&T) -> String,
) -> Result<(), CtlError> {
    if json {
        writeln!(out, "{}", response.json)?;
    } else {
        write!(out, "{}", show(response))?;
    }
    Ok(())
}

/// Prints a shard after a change, and fails if a restart would lose that change.
fn print_changed_shard(response: &WithJson<ShardView>, json: bool, out: &mut impl Write) -> Result<(), CtlError> {
    print(response, json, out, show::shard)?;

    let Some(error) = response.save_error.as_ref().map(show::cell) else { return Ok(()) };
    let message = format!(
        "the change is in effect, but could not be saved, so a restart may lose it: {error}\n\
         check the free space and the permissions of snapshot.path; the proxy keeps trying"
    );
    Err(CtlError::Refused { status: 507, message })
}

async fn set_state(client: &Client, confirm: bool, shard: &str, action: &str) -> Result<WithJson<ShardView>, CtlError> {
    confirm_change(client, confirm, action, None, Some((shard, None))).await?;
    client.send(Method::POST, &format!("/v1/shards/{}/{action}", percent_encode(shard, false)), None).await
}

/// Evacuates a shard, and returns its state once no room is pinned to it.
async fn evacuate(
    client: &Client,
    shard: &str,
    rate: Option<NonZeroU32>,
    err: &mut impl Write,
) -> Result<WithJson<ShardView>, CtlError> {
    let name = percent_encode(shard, false);
    let query = rate.map(|rate| format!("?rate={rate}")).unwrap_or_default();
    let mut view: WithJson<ShardView> =
        client.send(Method::POST, &format!("/v1/shards/{name}/evacuate{query}"), None).await?;
    let save_error = view.save_error.clone();

    if let (Some(wanted), Some(actual)) = (rate, view.evacuation_rate)
        && wanted.get() != actual
    {
        writeln!(err, "note: the running evacuation keeps its rate of {actual}; 'ctl ready {shard}' stops it")?;
    }
    if view.evacuating_elsewhere {
        writeln!(err, "note: if another replica is still evacuating {shard}, the rates add up")?;
    }

    while view.evacuating {
        if io::stderr().is_terminal() {
            writeln!(err, "rooms left: {}", show::optional(view.rooms))?;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        view = client.shard(shard).await?.unwrap_or_default();
    }

    if let Some(error) = save_error {
        view.json["save_error"] = json!(error);
        view.value.save_error = Some(error);
    }

    let left: RoomList = client.get(&format!("/v1/rooms?limit=1&shard={name}")).await?;
    let why = view.evacuation_error.as_deref().or(left.rooms.first().map(|_| "rooms are left"));
    match why {
        Some(why) => {
            Err(CtlError::Refused { status: 409, message: format!("the evacuation of {shard} has stopped: {why}") })
        }
        None => Ok(view),
    }
}

/// Prints the consequences of a change and prompts for confirmation, if `confirm` is set.
async fn confirm_change(
    client: &Client,
    confirm: bool,
    action: &str,
    room: Option<&str>,
    shard: Option<(&str, Option<u16>)>,
) -> Result<(), CtlError> {
    if !confirm {
        return Ok(());
    }

    let mut path = format!("/v1/consequences?order={action}");
    let weight = shard.and_then(|(_, weight)| weight).map(|weight| weight.to_string());
    for (name, value) in [("room", room), ("shard", shard.map(|(name, _)| name)), ("weight", weight.as_deref())] {
        if let Some(value) = value {
            path.push_str(&format!("&{name}={}", percent_encode(value, false)));
        }
    }
    let Consequences { refusal, text, .. } = client.get(&path).await?;
    if let Some(reason) = refusal {
        return Err(CtlError::Refused { status: 409, message: show::cell(reason) });
    }

    let mut terminal = io::stderr();
    write!(terminal, "{} [y/N] ", if text.is_empty() { "Continue?" } else { &text })?;
    terminal.flush()?;

    let mut response = String::new();
    io::stdin().lock().read_line(&mut response)?;
    if matches!(response.trim().to_lowercase().as_str(), "y" | "yes") { Ok(()) } else { Err(CtlError::NotConfirmed) }
}

async fn rooms(client: &Client, filter: Rooms, json: bool, out: &mut impl Write) -> Result<(), CtlError> {
    let Rooms { shard, search, limit } = filter;
    let mut remaining = limit.unwrap_or(usize::MAX);
    let mut after: Option<String> = None;
    let mut header = true;

    while remaining > 0 {
        let mut path = format!("/v1/rooms?limit={}", remaining.min(PAGE_SIZE));
        for (name, value) in [("shard", &shard), ("search", &search), ("after", &after)] {
            if let Some(value) = value {
                path.push_str(&format!("&{name}={}", percent_encode(value, false)));
            }
        }
        let RoomList::<WithJson<RoomView>> { rooms, next, .. } = client.get(&path).await?;

        if json {
            // Print one room per line, so that a million rooms can be processed as a stream.
            for room in &rooms {
                writeln!(out, "{}", room.json)?;
            }
        } else {
            write!(out, "{}", show::rooms(rooms.iter().map(|room| &room.value), header))?;
        }

        header = false;
        remaining = remaining.saturating_sub(rooms.len());
        after = next;
        if after.is_none() || rooms.is_empty() {
            break;
        }
    }
    Ok(())
}

async fn events(client: &Client, follow: bool, json: bool, out: &mut impl Write) -> Result<(), CtlError> {
    let mut last = 0;
    loop {
        let response: EventList<WithJson<Event>> = client.get(&format!("/v1/events?after={last}")).await?;
        for event in &response.events {
            last = event.id.max(last);
            if json { writeln!(out, "{}", event.json)? } else { writeln!(out, "{}", show::event(event))? }
        }
        out.flush()?;

        if !follow {
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
