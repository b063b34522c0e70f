//! The end of the report: what the operator must still do before the result is complete.

use proxy_config::new_site::{Key, Written};

use crate::draft::{CLOSED_MARK, MODULE_KEY_FILE};

/// The command that writes a new key to the file that follows it.
const CREATE_KEY: &str = "openssl rand -hex 32 | sudo install -g roompin -m 640 /dev/stdin";

/// Names the keys that were written with the result.
pub(crate) fn copy_keys(written: &Written) -> String {
    let keys = written.new_keys.iter().chain(&written.existing_keys);
    let note = |key: &std::path::PathBuf| {
        format!("note: the result needs {}. Give every replica a copy of it.\n", key.display())
    };
    keys.map(note).collect()
}

/// The note for a result without a room key.
pub(crate) const BUILT_IN_ROOM_KEY: &str =
    "note: this machine has pins or a mesh key without a room key, so the result keeps the built-in room key.";

/// Explains how to create the keys of a result that was printed.
pub(crate) fn create_keys(keys: &[Key]) -> String {
    let note = |key: &Key| {
        format!(
            "note: the result needs a key. Create it once for all replicas: {CREATE_KEY} /etc/roompin/{}\n",
            key.file_name()
        )
    };
    keys.iter().map(note).collect()
}

/// Explains how to open a result that does not start.
pub(crate) fn closed() -> String {
    format!(
        "the result does NOT start, because it would admit anybody whom HAProxy keeps out with the rules above. \
         Enforce each of these rules elsewhere, or decide to drop it. Then delete the line that ends with \
         '{CLOSED_MARK}' (docs/reference/import.md#access-rules)."
    )
}

/// States what happens to a meeting whose shard is lost, and lists the steps after which it survives.
///
/// The steps come after the switch, because each shard must be drained first, and HAProxy ignores Roompin's drains.
pub(crate) fn surviving_meetings(domain: Option<&str>) -> String {
    let state = match domain {
        Some(domain) => format!("note: the meeting check and the silent rejoin are on, for {domain}."),
        None => "warning: the meeting check and the silent rejoin are OFF, because the input does not show Jitsi's \
            domain. If a shard is lost, its participants must reload and join again. Import again with --domain HOST."
            .to_owned(),
    };

    let lines: [&str; 6] = [
        &state,
        "note: a meeting keeps its password, lobby and moderators on another shard only with the shard module. After \
         the switch (docs/migrate-haproxy.md#7-let-meetings-survive-their-shard):",
        &format!("  1. Create its key: {CREATE_KEY} {MODULE_KEY_FILE}"),
        "  2. Uncomment shard_module in the result, and reload Roompin.",
        "  3. Drain each shard, copy the key to it, install the package roompin-shard, and run there:",
        "     sudo roompin-shard setup --name NAME --proxy ADDRESS --key-file FILE --restart",
    ];
    lines.join("\n")
}
