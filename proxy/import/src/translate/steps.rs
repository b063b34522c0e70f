//! Generates the instructions for migrating from hash balancing to a stick table without splitting a conference.

use super::input::Input;
use crate::verdict::printable;

/// Name of the backend that holds the new stick table. A backend can have only one table, and may have one already.
const TABLE: &str = "roompin_rooms";

/// Describes how to make a running HAProxy record the server of each room in a stick table. `key` is the expression
/// that `backend` hashes, and `own_name` is this replica's name among HAProxy's peers.
pub(super) fn leave_hash_balancing(input: &Input<'_>, backend: usize, key: &str, own_name: &str) -> String {
    let local_peer = input.global("localpeer").map(|line| line.word(1));
    let existing = input.blocks.iter().find(|block| block.kind == "peers");
    let own_name = word(own_name);
    let peers = existing.map_or_else(|| "roompin".into(), |block| word(&block.name));

    let mut additions = Vec::new();
    let mut appended = Vec::new();
    if existing.is_some() {
        additions.push((format!("peers {peers}"), format!("peer {own_name} ADDRESS-OF-ROOMPIN:1025")));
    } else {
        if local_peer.is_none() {
            appended.extend(["global".to_owned(), "  localpeer haproxy".to_owned()]);
        }
        appended.push(format!("peers {peers}"));
        appended.push(format!("  peer {} 127.0.0.1:1024", word(local_peer.unwrap_or("haproxy"))));
        appended.push(format!("  peer {own_name} 127.0.0.1:1025"));
    }

    appended.extend([format!("backend {TABLE}"), "  mode http".to_owned()]);
    appended.push(format!("  stick-table type string len 256 size 200k expire 1d peers {peers}"));

    let block = &input.blocks[backend];
    additions.push((format!("{} {}", block.kind, word(&block.name)), format!("stick on {} table {TABLE}", word(key))));
    let additions: String = additions
        .iter()
        .map(|(section, line)| format!("   Add to the section '{section}':\n       {line}\n"))
        .collect();

    format!(
        "HAProxy places rooms by a hash and does not record them. Roompin's hash differs, so switching now would split \
         running conferences. Switch when there are none, or follow these steps:\n\
         1. Append to HAProxy's configuration (if Roompin or a second HAProxy runs on another machine, list each as a \
         peer with its address):\n       {}\n{additions}\
         2. Reload HAProxy and wait 5 minutes. Clients in a call send their room every minute or two, which fills the \
         table. If config.js disables websocketKeepAlive, wait until the running calls have ended.\n\
         3. Repeat the import with: --join {own_name}\n\
         4. Start Roompin, on free ports if it shares HAProxy's machine, and wait until `roompin-proxy ctl haproxy` \
         reports that it is safe to switch.\n\
         5. Switch the traffic. On a shared machine, stop HAProxy, restore the ports and restart Roompin, which keeps \
         its rooms in its snapshot. Keep the haproxy section while any HAProxy runs (docs/migrate-haproxy.md).",
        appended.join("\n       ")
    )
}

/// Formats text as one word of an HAProxy configuration or a shell command.
pub(super) fn word(text: &str) -> String {
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:,()/".contains(c));
    if is_plain { text.to_owned() } else { format!("'{}'", printable(text).replace('\'', "'\\''")) }
}
