//! Formats admin API responses as tables and text.

use std::{
    fmt::{Display, Write as _},
    slice,
};

use common::text::printable;
use proxy_api::{
    events::{Category, Event, Severity},
    haproxy::{PeerView, PeeringView},
    media::{BridgeView, MediaView, RelayList, RelayStatus},
    members::{MemberList, MemberView},
    rooms::{CandidateView, DeleteResponse, Explanation, MoveView, PinOutcome, PutResponse, RoomView},
    shards::{ShardList, ShardView},
};
pub(super) use proxy_status::findings::count;
use router_core::preference::Preference;

/// Formats a value as printable text on one line.
pub(super) fn cell(value: impl Display) -> String {
    printable(&value.to_string())
}

pub(super) fn optional(value: Option<impl Display>) -> String {
    value.map_or_else(|| "-".into(), cell)
}

fn seconds(seconds: u64) -> String {
    match seconds {
        0..=119 => format!("{seconds}s"),
        120..=7_199 => format!("{}m", seconds / 60),
        7_200..=172_799 => format!("{}h", seconds / 3_600),
        _ => format!("{}d", seconds / 86_400),
    }
}

/// Formats a table whose columns fit their content, without trailing spaces.
pub(super) fn table(header: &[&str], rows: &[Vec<String>], with_header: bool) -> String {
    let count = |text: &str| text.chars().count();
    let mut widths: Vec<_> = header.iter().map(|title| count(title)).collect();
    for row in rows {
        for (width, text) in widths.iter_mut().zip(row) {
            *width = (*width).max(count(text));
        }
    }

    let mut out = String::new();
    let titles: Vec<_> = header.iter().map(|title| (*title).to_owned()).collect();
    for row in with_header.then_some(&titles).into_iter().chain(rows) {
        let mut line = String::new();
        for (width, text) in widths.iter().zip(row) {
            // Writing into a String cannot fail.
            let _ = write!(line, "{text:<width$}  ");
        }
        out.push_str(line.trim_end());
        out.push('\n');
    }

    out
}

pub(super) fn shards(list: &ShardList) -> String {
    shard_table(list.shards.as_deref().unwrap_or_default())
}

pub(super) fn shard(shard: &ShardView) -> String {
    shard_table(slice::from_ref(shard))
}

fn shard_table(shards: &[ShardView]) -> String {
    let row = |shard: &ShardView| {
        let evacuation = if shard.evacuating {
            "; it is being evacuated"
        } else if shard.evacuating_elsewhere {
            "; it was being evacuated within the last 2 s"
        } else {
            ""
        };

        vec![
            cell(&shard.name),
            cell(&shard.state),
            optional(shard.rooms),
            optional(shard.tunnels_in_cluster.or(shard.tunnels)),
            optional(shard.weight.map(|hundredths| f64::from(hundredths) / 100.0)),
            optional(shard.addresses.as_ref().map(|addresses| addresses.join(","))),
            cell(&shard.why) + evacuation,
        ]
    };

    let mut header = vec!["SHARD", "STATE", "ROOMS", "TUNNELS", "WEIGHT", "ADDRESSES", "REASON"];
    let mut rows: Vec<_> = shards.iter().map(row).collect();

    if shards.iter().any(|shard| shard.module.is_some()) {
        let column = header.len() - 1;
        header.insert(column, "MODULE");
        for (row, shard) in rows.iter_mut().zip(shards) {
            row.insert(column, optional(shard.module.as_ref()));
        }
    }

    table(&header, &rows, true)
}

pub(super) fn rooms<'a>(rooms: impl IntoIterator<Item = &'a RoomView>, header: bool) -> String {
    let row = |room: &RoomView| {
        vec![
            cell(&room.key),
            cell(&room.shard),
            cell(room.tunnels),
            seconds(room.age_s),
            seconds(room.idle_s),
            room.expires_in_s.map_or_else(|| "in-use".into(), seconds),
            optional(room.name.as_ref()),
        ]
    };
    let rows: Vec<_> = rooms.into_iter().map(row).collect();
    table(&["KEY", "SHARD", "TUNNELS", "AGE", "IDLE", "EXPIRES", "NAME"], &rows, header)
}

pub(super) fn media(media: &MediaView) -> String {
    let row = |bridge: &BridgeView| {
        vec![
            cell(&bridge.name),
            cell(&bridge.address),
            cell(bridge.open),
            cell(bridge.asking),
            cell(bridge.resting),
            cell(bridge.bytes_to_bridge),
            cell(bridge.bytes_to_clients),
        ]
    };
    let rows: Vec<_> = media.bridges.iter().map(row).collect();
    let bridges = table(&["BRIDGE", "ADDRESS", "OPEN", "UNCONFIRMED", "ENDED", "BYTES-IN", "BYTES-OUT"], &rows, true);

    let dropped = media.dropped.iter().filter(|(_, count)| **count != 0);
    let dropped: Vec<_> = dropped.map(|(reason, count)| vec![cell(reason), cell(count)]).collect();
    if dropped.is_empty() { bridges } else { format!("{bridges}\n{}", table(&["DROPPED", "PACKETS"], &dropped, true)) }
}

pub(super) fn relays(list: &RelayList) -> String {
    let row = |relay: &RelayStatus| {
        vec![
            cell(&relay.name),
            cell(&relay.address),
            cell(relay.open),
            cell(relay.opened),
            cell(relay.failed),
            cell(relay.bytes_to_server),
            cell(relay.bytes_to_clients),
            optional(relay.error.as_ref()),
        ]
    };
    let rows: Vec<_> = list.relays.iter().map(row).collect();
    if rows.is_empty() {
        return "no relayed connections: the configuration has neither tls.turn nor tls.passthrough\n".into();
    }
    table(&["SERVER", "ADDRESS", "OPEN", "TOTAL", "FAILED", "BYTES-IN", "BYTES-OUT", "ERROR"], &rows, true)
}

pub(super) fn members(list: &MemberList) -> String {
    let row = |member: &MemberView| {
        let link = match (member.own, &member.link) {
            (true, _) => "this replica".into(),
            (false, None) => "none".into(),
            (false, Some(link)) => {
                format!("lag {} ms, {} bytes queued", link.lag_ms, link.waiting_bytes.urgent + link.waiting_bytes.bulk)
            }
        };
        vec![cell(&member.id), cell(&member.address), cell(&member.state), link]
    };

    let missing = list.unreachable.iter().filter(|address| list.members.iter().all(|it| it.address != **address));
    let missing = missing.map(|address| vec!["-".into(), cell(address), "unreachable".into(), "none".into()]);

    let rows: Vec<_> = list.members.iter().map(row).chain(missing).collect();
    if rows.is_empty() {
        return "no other replicas: there is no cluster section in the configuration\n".into();
    }
    table(&["REPLICA", "ADDRESS", "STATE", "LINK"], &rows, true)
}

pub(super) fn haproxy(peering: &PeeringView) -> String {
    let status = match (peering.learned, peering.obstacles.as_deref()) {
        (false, _) => "NOT synchronized yet",
        (true, Some([])) => "synchronized: it is safe to switch",
        (true, _) => "synchronized, but do NOT switch yet",
    };
    let mut out =
        format!("peer {}, table {}: {} rooms, {status}\n", cell(&peering.name), cell(&peering.table), peering.rooms);

    let row = |peer: &PeerView| {
        vec![
            cell(&peer.name),
            cell(&peer.state),
            optional(peer.address.as_ref()),
            cell(peer.heard),
            cell(peer.told),
            optional(peer.problem.as_ref()),
        ]
    };
    let rows: Vec<_> = peering.peers.iter().map(row).collect();
    out.push_str(&table(&["HAPROXY", "STATE", "ADDRESS", "RECEIVED", "SENT", "PROBLEM"], &rows, true));

    for obstacle in peering.obstacles.iter().flatten() {
        let _ = writeln!(out, "- {}", cell(obstacle));
    }
    out
}

pub(super) fn explain(explanation: &Explanation<Preference>) -> String {
    let Explanation {
        key,
        name,
        pin,
        participants,
        silent_replicas,
        moves,
        goes_to,
        why,
        prefers,
        owner,
        candidates,
        banned: _,
    } = explanation;
    let mut out = String::new();
    let mut line = |name: &str, text: &str| {
        // Writing into a String cannot fail.
        let _ = writeln!(out, "{name:<9} {}", cell(text));
    };

    line("room", name);
    line("key", key);

    let pinned = pin.as_ref().map(|pin| {
        let (age, idle, tunnels) = (seconds(pin.age_s), seconds(pin.idle_s), count(pin.tunnels.into(), "tunnel"));
        format!("to {} for {age}, last used {idle} ago, {tunnels} on this replica", pin.shard)
    });
    line("pinned", pinned.as_deref().unwrap_or("no"));

    if let Some(participants) = participants {
        line("people", &people(*participants, silent_replicas.unwrap_or(0)));
    }
    if moves.as_ref().is_some_and(Vec::is_empty) {
        line("moved", "no move is recorded");
    }
    for MoveView { at_ms, from, to, why, .. } in moves.iter().flatten() {
        line("moved", &format!("{} from {from} to {to} ({why})", date_and_time(*at_ms)));
    }

    line("shard", &optional(goes_to.as_ref()));
    line("reason", why);
    if let Some(preference) = prefers {
        line("prefers", &preference.to_string());
    }

    let owner = match owner {
        None => "this replica (standalone)".into(),
        Some(owner) if owner.own => format!("{} at {} (this replica)", owner.id, owner.address),
        Some(owner) => format!("{} at {}", owner.id, owner.address),
    };
    line("owner", &owner);

    let describe = |CandidateView { shard, load, bound, fits, .. }: &CandidateView| {
        format!("{shard} (load {}, limit {bound}{})", optional(*load), if *fits { "" } else { ", above its share" })
    };
    if !candidates.is_empty() {
        line("ranking", &candidates.iter().map(describe).collect::<Vec<_>>().join(", "));
    }

    out
}

fn people(participants: u64, silent_replicas: usize) -> String {
    let participants = count(participants, "participant");
    match silent_replicas {
        0 => participants,
        silent => format!("at least {participants}; no count from {}", count(silent as u64, "replica")),
    }
}

fn date_and_time(millis: u64) -> String {
    let time = i64::try_from(millis).ok().and_then(|millis| jiff::Timestamp::from_millisecond(millis).ok());
    optional(time.map(|time| time.strftime("%F %TZ")))
}

pub(super) fn pinned(PutResponse { outcome, from, tunnels_closing, room, .. }: &PutResponse) -> String {
    let name = cell(room.name.as_ref().unwrap_or(&room.key));
    let shard = cell(&room.shard);
    let closing = closing(*tunnels_closing);

    match outcome {
        PinOutcome::Moved => format!("{name} moved from {} to {shard}; {closing}\n", optional(from.as_ref())),
        PinOutcome::Made => format!("{name} is pinned to {shard}; {closing}\n"),
        _ => format!("{name} is already on {shard}\n"),
    }
}

pub(super) fn unpinned(DeleteResponse { key, shard, tunnels_closing, .. }: &DeleteResponse) -> String {
    format!("{} was on {} and is now unpinned; {}\n", cell(key), cell(shard), closing(*tunnels_closing))
}

fn closing(tunnels: usize) -> String {
    format!("closing {} on this replica", count(tunnels as u64, "tunnel"))
}

/// Formats an event as one line.
pub(super) fn event(event: &Event) -> String {
    let category = match &event.about {
        Category::Order => "admin",
        Category::Heal => "split",
        other => other.as_str(),
    };
    let severity = match &event.weight {
        Severity::Good => "ok",
        Severity::Bad => "error",
        other => other.as_str(),
    };
    cell(format!("{}  {category:<6} {severity:<5}  {}", time_of_day(event.at_ms), event.text))
}

/// Formats Unix time in milliseconds as the time of day in UTC.
pub(super) fn time_of_day(millis: u64) -> String {
    let second = millis / 1_000 % 86_400;
    format!("{:02}:{:02}:{:02}Z", second / 3_600, second / 60 % 60, second % 60)
}
