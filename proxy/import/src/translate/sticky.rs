//! Translates stickiness: the stick table, its rules, balancing, and the headers that they use.

use std::collections::{BTreeSet, HashMap};

use proxy_config::Rooms;

use super::{
    condition::Acls,
    input::Input,
    keys::{Keys, assignment, key},
    names::is_protocol_name,
    roles::Roles,
    steps,
};
use crate::{
    draft::{Draft, quoted, quoted_list},
    report::Report,
    sections::{Block, Line},
    tokens::Tokens,
    units::{format_duration, parse_duration, size},
    verdict::{LineVerdict, carried, not_carried},
};

const WEEK: u64 = 7 * 86_400_000;
/// HAProxy's default for the `len` of a table with string keys.
const DEFAULT_KEY_LENGTH: u64 = 32;
/// The shortest `len` that holds ordinary room names. Jitsi Meet generates names of four words, which often exceed 32
/// characters.
const MIN_KEY_LENGTH: u64 = 64;
const PLACEMENT: &str = "new rooms are placed on ready shards by a hash of their name, up to 1.1 times the mean load";
const NOT_BY_ROOM: &str = "HAProxy does not select the server by the room, and Roompin does, so clients may change \
    servers: switch when no conference is running";

/// Translates the lines that keep a room on one server. Returns the name of the peers that share the table of rooms.
pub(super) fn read<'a>(
    input: &Input<'a>,
    roles: &Roles,
    keys: &Keys,
    own_name: &str,
    draft: &mut Draft,
    report: &mut Report,
) -> Option<&'a str> {
    set_parameters(keys, draft);
    let peers = tables(input, roles, keys, draft, report);

    let present = present_with_room(input, roles, keys);
    for &at in &roles.shards {
        let rules: Vec<_> =
            input.lines(at).iter().filter(|line| line.word(0) == "stick" && keys.uses_room(line)).collect();
        let sticks = !rules.is_empty();
        let is_single = matches!(input.servers(at).collect::<Vec<_>>()[..], [line] if line.word(0) == "server");

        if let Some(line) = input.effective(at, "balance") {
            report.translate(line, |tokens| match key(line).filter(|_| keys.uses_room(line)) {
                _ if sticks || is_single => tokens.not_needed(PLACEMENT),
                Some(key) => not_carried(steps::leave_hash_balancing(input, at, &key, own_name)),
                None => not_carried(NOT_BY_ROOM),
            });
        } else if let Some(line) = input.servers(at).next()
            && !sticks
            && !is_single
        {
            report.decide(line, format!("without balance or stick, {NOT_BY_ROOM}"));
        }

        if !is_single {
            report_differences(&rules, &Acls::of(input, at), keys, &present, report);
        }
        for line in input.lines(at).iter().filter(|line| line.word(0) == "stick") {
            report.translate(line, |tokens| match is_single {
                true => tokens.not_needed("there is only one server to select"),
                false => rule(tokens, keys),
            });
        }
    }

    for at in input.proxies() {
        for line in input.lines(at) {
            report.offer(line, |tokens| match line.word(0) {
                "balance" | "stick" => Some(tokens.not_needed("a route uses its first reachable server")),
                "hash-type" | "hash-balance-factor" | "hash-key" => Some(tokens.not_needed(PLACEMENT)),
                _ if keys.computes_key(line) => Some(tokens.not_needed(
                    "this line computes the key of a room; Roompin takes the room and the tenant from the request",
                )),
                _ => None,
            });
        }
    }

    // The tenant is left out of Roompin's key only if HAProxy's key lacks it and there is no tenant map. With a tenant
    // map, the same room name can be on a different release for each tenant.
    draft.tenant = keys.includes_tenant();
    if keys.is_used() && !draft.tenant && draft.tenants.is_empty() {
        draft.set("rooms", "tenant_in_key", false);
    }

    peers
}

/// Returns the headers and variables that are set for every request with a room.
fn present_with_room(input: &Input<'_>, roles: &Roles, keys: &Keys) -> BTreeSet<String> {
    let mut present = BTreeSet::new();
    for &at in input.frontends.iter().chain(&roles.shards) {
        let acls = Acls::of(input, at);
        for line in input.lines(at) {
            let Some((name, value)) = assignment(line) else { continue };
            // A header is set even if its value is empty, but a variable is not.
            let has_value = || line.word(1).ends_with("-header") || keys.parameters(&value).contains(&keys.room);
            if acls.is_implied(&line.words, |test| keys.holds_for_rooms(test, &present)) && has_value() {
                present.insert(name);
            }
        }
    }
    present
}

/// Reports the `stick` rules of one backend that do not keep every room on one server. Roompin always does, so these
/// rules behave differently after the import.
fn report_differences(rules: &[&Line], acls: &Acls<'_>, keys: &Keys, present: &BTreeSet<String>, report: &mut Report) {
    let has = |kind: &str| rules.iter().any(|line| ["on", kind].contains(&line.word(1)));
    let is_complete = has("match") && has("store-request");
    for line in rules {
        if !is_complete {
            report.decide(line, format!("without both stick match and stick store-request, {NOT_BY_ROOM}"));
        }
        if !acls.is_implied(&line.words, |test| keys.holds_for_rooms(test, present)) {
            report.decide(line, format!("for requests that this condition excludes, {NOT_BY_ROOM}"));
        }
        if keys.depends_on_host(line.word(2)) {
            let reason = "this key contains the host, which Roompin ignores, so Roompin cannot learn these rooms from \
                HAProxy: switch when no conference is running";
            report.decide(line, reason);
        }
    }
}

/// Sets `rooms.parameter` and `rooms.other_parameters` if they differ from the defaults.
fn set_parameters(keys: &Keys, draft: &mut Draft) {
    if keys.room != Rooms::default().parameter {
        draft.set("rooms", "parameter", quoted(&keys.room));
    }
    if !keys.others.is_empty() {
        draft.set("rooms", "other_parameters", quoted_list(&keys.others));
    }
}

/// Translates `stick on`, `stick match` and `stick store-request`.
fn rule(tokens: &mut Tokens<'_>, keys: &Keys) -> LineVerdict {
    let Some(key) = key(tokens.line) else {
        return not_carried("stickiness is based on requests, not on responses");
    };
    if keys.parameters(&key).is_empty() {
        return not_carried(format!(
            "no stickiness by {key}: a request without a room goes to the shard of its page, or else to any ready shard"
        ));
    }

    // The table and the condition are examined by `tables` and `report_differences`.
    tokens.rest();
    if keys.uses_room(tokens.line) {
        return carried("rooms.parameter: every request with this parameter pins its room");
    }
    carried("rooms.other_parameters")
}

/// Translates the stick tables, and returns the name of the `peers` section that replicates the table of rooms.
///
/// The table of rooms is the first table in which the shards' rules store rooms. It cannot be identified by its key
/// type, because rate-limiting tables can have string keys too.
fn tables<'a>(
    input: &Input<'a>,
    roles: &Roles,
    keys: &Keys,
    draft: &mut Draft,
    report: &mut Report,
) -> Option<&'a str> {
    let lines = || input.blocks.iter().flat_map(|block| block.lines.iter().map(move |line| (line, block)));
    let declarations = || lines().filter(|(line, _)| matches!(line.word(0), "stick-table" | "table"));
    let by_name: HashMap<String, _> = declarations().map(|(line, block)| (name(line, block), (line, block))).collect();
    let used = roles.shards.iter().map(|at| &input.blocks[*at]).flat_map(|block| {
        let rules = block.lines.iter().filter(|line| line.word(0) == "stick" && keys.uses_room(line));
        rules.filter_map(|line| by_name.get(line.after("table").unwrap_or(&block.name)).copied())
    });

    let mut peers = None;
    for (index, (line, block)) in used.enumerate() {
        if index == 0 {
            peers = if block.kind == "peers" { Some(block.name.as_str()) } else { line.after("peers") };
        }
        report.translate(line, |tokens| match index {
            0 => table(tokens, block, peers.is_some(), draft),
            _ => not_carried(
                "Roompin learns rooms from only one table: the rooms in this one are placed again when they reach \
                 Roompin",
            ),
        });
    }

    for (line, _) in declarations() {
        report.translate(line, |tokens| tokens.not_needed("this table holds no rooms; see the rules that use it"));
    }
    peers
}

/// Returns the name by which rules refer to the table that this line declares.
fn name(line: &Line, block: &Block) -> String {
    if line.word(0) == "table" { format!("{}/{}", block.name, line.word(1)) } else { block.name.clone() }
}

fn table(tokens: &mut Tokens<'_>, block: &Block, has_peers: bool, draft: &mut Draft) -> LineVerdict {
    let name = name(tokens.line, block);
    if !is_protocol_name(&name) {
        return not_carried("the name of a table must be 1 to 255 visible ASCII characters: rename it in HAProxy");
    }
    if tokens.line.word(0) == "table" {
        tokens.take();
    }

    draft.table = Some(name);
    let mut fields = vec!["haproxy.table"];
    while let Some(word) = tokens.take() {
        match word {
            "type" if tokens.accept(&["string"]) => {}
            // Roompin hashes names instead of truncating them, and needs no counters.
            "len" | "peers" | "store" => _ = tokens.take(),
            "nopurge" => {}
            "expire" => match parse_duration(tokens.word()).filter(|expire| *expire > 0) {
                Some(expire) => {
                    draft.set("rooms", "ttl", format_duration(tokens.clamp(expire, 1_000, WEEK, "rooms.ttl")));
                    fields.push("rooms.ttl");
                }
                None => tokens.decide("expire: invalid or zero duration"),
            },
            // When full, HAProxy evicts the oldest room but Roompin rejects new ones, so a small size is not copied.
            "size" => match size(tokens.word()) {
                Some(size) if size > Rooms::default().max_pins as u64 || tokens.line.has("nopurge") => {
                    draft.set("rooms", "max_pins", tokens.clamp(size, 1, 100_000_000, "rooms.max_pins"));
                    fields.push("rooms.max_pins");
                }
                Some(_) => {}
                None => tokens.decide("size: invalid number"),
            },
            "srvkey" => {
                draft.servers_by_address = tokens.word() == "addr";
                fields.push("haproxy.server_key");
            }
            _ => tokens.skip(word),
        }
    }

    let key_length = tokens.line.after("len").and_then(size).unwrap_or(DEFAULT_KEY_LENGTH);
    if key_length < MIN_KEY_LENGTH {
        tokens.decide(format!(
            "HAProxy truncates room names at len {key_length}, and Roompin cannot learn such rooms: switch when \
             no conference is running, or add a second table (docs/migrate-haproxy.md#long-room-names)"
        ));
    }

    if !has_peers {
        tokens.decide(
            "without peers, Roompin cannot learn this table, and running conferences may be split: switch when there \
             are none, or add peers first (docs/migrate-haproxy.md)",
        );
    }
    carried(fields.join(", "))
}
