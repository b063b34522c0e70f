//! Formats admin API responses as tables and text.

use std::fmt::Write as _;

pub(super) use proxy_status::findings::count;
use router_core::preference::Preference;
use serde::Deserialize as _;
use serde_json::{Value, json};

/// Formats a JSON value as a table cell.
pub(super) fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".into(),
        Value::String(text) => sanitize(text),
        Value::Array(items) => items.iter().map(cell).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

/// Replaces control characters. Names are untrusted, and must not inject escape sequences into the terminal.
fn sanitize(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { '\u{fffd}' } else { c }).collect()
}

/// Formats a weight, which the API reports in hundredths.
fn weight(hundredths: &Value) -> String {
    hundredths.as_f64().map_or_else(|| "-".into(), |hundredths| (hundredths / 100.0).to_string())
}

fn tunnels(number: &Value) -> String {
    count(number.as_u64().unwrap_or(0), "tunnel")
}

fn seconds(value: &Value) -> String {
    let Some(seconds) = value.as_u64() else { return "-".into() };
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

pub(super) fn list<'a>(response: &'a Value, name: &str) -> impl Iterator<Item = &'a Value> {
    response[name].as_array().into_iter().flatten()
}

pub(super) fn shards(response: &Value) -> String {
    let row = |shard: &Value| {
        // A standalone replica has no cluster-wide count, and its own count is the total.
        let tunnels =
            if shard["tunnels_in_cluster"].is_null() { &shard["tunnels"] } else { &shard["tunnels_in_cluster"] };

        let evacuation = if shard["evacuating"] == true {
            "; it is being evacuated"
        } else if shard["evacuating_elsewhere"] == true {
            "; it was being evacuated within the last 2 s"
        } else {
            ""
        };

        vec![
            cell(&shard["name"]),
            cell(&shard["state"]),
            cell(&shard["rooms"]),
            cell(tunnels),
            weight(&shard["weight"]),
            cell(&shard["addresses"]),
            cell(&shard["why"]) + evacuation,
        ]
    };

    let mut header = vec!["SHARD", "STATE", "ROOMS", "TUNNELS", "WEIGHT", "ADDRESSES", "REASON"];
    let mut rows: Vec<_> = list(response, "shards").map(row).collect();

    if list(response, "shards").any(|shard| shard["module"].is_string()) {
        let column = header.len() - 1;
        header.insert(column, "MODULE");
        for (row, shard) in rows.iter_mut().zip(list(response, "shards")) {
            row.insert(column, cell(&shard["module"]));
        }
    }

    table(&header, &rows, true)
}

pub(super) fn shard(response: &Value) -> String {
    shards(&json!({ "shards": [response] }))
}

pub(super) fn rooms(rooms: &[Value], header: bool) -> String {
    let row = |room: &Value| {
        let expires = if room["expires_in_s"].is_null() { "in-use".into() } else { seconds(&room["expires_in_s"]) };
        vec![
            cell(&room["key"]),
            cell(&room["shard"]),
            cell(&room["tunnels"]),
            seconds(&room["age_s"]),
            seconds(&room["idle_s"]),
            expires,
            cell(&room["name"]),
        ]
    };
    let rows: Vec<_> = rooms.iter().map(row).collect();
    table(&["KEY", "SHARD", "TUNNELS", "AGE", "IDLE", "EXPIRES", "NAME"], &rows, header)
}

pub(super) fn media(response: &Value) -> String {
    let fields = ["name", "address", "open", "asking", "resting", "bytes_to_bridge", "bytes_to_clients"];
    let rows: Vec<_> =
        list(response, "bridges").map(|bridge| fields.map(|field| cell(&bridge[field])).into()).collect();
    let bridges = table(&["BRIDGE", "ADDRESS", "OPEN", "UNCONFIRMED", "ENDED", "BYTES-IN", "BYTES-OUT"], &rows, true);

    let dropped = response["dropped"].as_object().into_iter().flatten().filter(|(_, count)| **count != 0);
    let dropped: Vec<_> = dropped.map(|(reason, count)| vec![sanitize(reason), cell(count)]).collect();
    if dropped.is_empty() { bridges } else { format!("{bridges}\n{}", table(&["DROPPED", "PACKETS"], &dropped, true)) }
}

pub(super) fn relays(response: &Value) -> String {
    let fields = ["name", "address", "open", "opened", "failed", "bytes_to_server", "bytes_to_clients", "error"];
    let rows: Vec<_> = list(response, "relays").map(|relay| fields.map(|field| cell(&relay[field])).into()).collect();
    if rows.is_empty() {
        return "no relayed connections: the configuration has neither tls.turn nor tls.passthrough\n".into();
    }
    table(&["SERVER", "ADDRESS", "OPEN", "TOTAL", "FAILED", "BYTES-IN", "BYTES-OUT", "ERROR"], &rows, true)
}

pub(super) fn members(response: &Value) -> String {
    let row = |member: &Value| {
        let link = &member["link"];
        let waiting = &link["waiting_bytes"];
        let bytes = waiting["urgent"].as_u64().unwrap_or(0) + waiting["bulk"].as_u64().unwrap_or(0);
        let link = match (member["own"] == true, link.is_null()) {
            (true, _) => "this replica".into(),
            (false, true) => "none".into(),
            (false, false) => format!("lag {} ms, {bytes} bytes queued", cell(&link["lag_ms"])),
        };
        vec![cell(&member["id"]), cell(&member["address"]), cell(&member["state"]), link]
    };

    let is_missing = |address: &&Value| list(response, "members").all(|member| member["address"] != **address);
    let missing = list(response, "unreachable").filter(is_missing);
    let missing = missing.map(|address| vec!["-".into(), cell(address), "unreachable".into(), "none".into()]);

    let rows: Vec<_> = list(response, "members").map(row).chain(missing).collect();
    if rows.is_empty() {
        return "no other replicas: there is no cluster section in the configuration\n".into();
    }
    table(&["REPLICA", "ADDRESS", "STATE", "LINK"], &rows, true)
}

pub(super) fn haproxy(response: &Value) -> String {
    let status = match (response["learned"] == true, response["obstacles"].as_array()) {
        (false, _) => "NOT synchronized yet",
        (true, Some(obstacles)) if obstacles.is_empty() => "synchronized: it is safe to switch",
        (true, _) => "synchronized, but do NOT switch yet",
    };

    let mut out = format!(
        "peer {}, table {}: {} rooms, {status}\n",
        cell(&response["name"]),
        cell(&response["table"]),
        cell(&response["rooms"])
    );

    let row = |peer: &Value| {
        vec![
            cell(&peer["name"]),
            cell(&peer["state"]),
            cell(&peer["address"]),
            cell(&peer["heard"]),
            cell(&peer["told"]),
            cell(&peer["problem"]),
        ]
    };
    let rows: Vec<_> = list(response, "peers").map(row).collect();
    out.push_str(&table(&["HAPROXY", "STATE", "ADDRESS", "RECEIVED", "SENT", "PROBLEM"], &rows, true));

    for obstacle in list(response, "obstacles") {
        let _ = writeln!(out, "- {}", cell(obstacle));
    }
    out
}

pub(super) fn explain(response: &Value) -> String {
    let mut out = String::new();
    let mut line = |name: &str, text: String| {
        // Writing into a String cannot fail.
        let _ = writeln!(out, "{name:<9} {text}");
    };

    line("room", cell(&response["name"]));
    line("key", cell(&response["key"]));

    let pin = &response["pin"];
    let pinned = if pin.is_null() {
        "no".into()
    } else {
        let tunnels = tunnels(&pin["tunnels"]);
        let age = seconds(&pin["age_s"]);
        format!(
            "to {} for {age}, last used {} ago, {tunnels} on this replica",
            cell(&pin["shard"]),
            seconds(&pin["idle_s"])
        )
    };
    line("pinned", pinned);

    line("shard", cell(&response["goes_to"]));
    line("reason", cell(&response["why"]));
    if let Ok(preference) = Preference::deserialize(&response["prefers"]) {
        line("prefers", preference.to_string());
    }

    let owner = &response["owner"];
    let owner_text = match (owner.is_null(), owner["own"] == true) {
        (true, _) => "this replica (standalone)".into(),
        (false, true) => format!("{} at {} (this replica)", cell(&owner["id"]), cell(&owner["address"])),
        (false, false) => format!("{} at {}", cell(&owner["id"]), cell(&owner["address"])),
    };
    line("owner", owner_text);

    let candidates = list(response, "candidates").map(|candidate| {
        let excess = if candidate["fits"] == false { ", above its share" } else { "" };
        format!(
            "{} (load {}, limit {}{excess})",
            cell(&candidate["shard"]),
            cell(&candidate["load"]),
            cell(&candidate["bound"])
        )
    });
    let candidates: Vec<_> = candidates.collect();
    if !candidates.is_empty() {
        line("ranking", candidates.join(", "));
    }

    out
}

pub(super) fn pinned(response: &Value) -> String {
    let room = &response["room"];
    let name = if room["name"].is_null() { &room["key"] } else { &room["name"] };
    let closing = tunnels(&response["tunnels_closing"]);
    let name = cell(name);
    let shard = cell(&room["shard"]);

    match response["outcome"].as_str() {
        Some("moved") => {
            format!("{name} moved from {} to {shard}; closing {closing} on this replica\n", cell(&response["from"]))
        }
        Some("made") => format!("{name} is pinned to {shard}; closing {closing} on this replica\n"),
        _ => format!("{name} is already on {shard}\n"),
    }
}

pub(super) fn unpinned(response: &Value) -> String {
    let key = cell(&response["key"]);
    let shard = cell(&response["shard"]);
    format!(
        "{key} was on {shard} and is now unpinned; closing {} on this replica\n",
        tunnels(&response["tunnels_closing"])
    )
}

/// Formats an event as one line.
pub(super) fn event(event: &Value) -> String {
    let time = event["at_ms"].as_u64().map_or_else(|| "-".into(), time_of_day);
    let label = |value: &Value| match value.as_str() {
        Some("order") => "admin".into(),
        Some("heal") => "split".into(),
        Some("good") => "ok".into(),
        Some("bad") => "error".into(),
        _ => cell(value),
    };
    format!("{time}  {:<6} {:<5}  {}", label(&event["about"]), label(&event["weight"]), cell(&event["text"]))
}

/// Formats Unix time in milliseconds as the time of day in UTC.
pub(super) fn time_of_day(millis: u64) -> String {
    let second = millis / 1_000 % 86_400;
    format!("{:02}:{:02}:{:02}Z", second / 3_600, second / 60 % 60, second % 60)
}
