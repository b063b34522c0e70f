//! Converts HAProxy's names of servers and peers.

/// Whether the `haproxy` section accepts `name` for a peer or table.
pub(super) fn is_protocol_name(name: &str) -> bool {
    (1..=255).contains(&name.len()) && name.chars().all(|c| c.is_ascii_graphic())
}

/// Converts an HAProxy name into the closest valid shard name.
pub(super) fn to_shard_name(name: &str) -> String {
    let text = name.replace(|c: char| !c.is_ascii_alphanumeric(), "-").to_ascii_lowercase();
    match text.trim_matches('-') {
        "" => "shard".to_owned(),
        text => text.to_owned(),
    }
}
