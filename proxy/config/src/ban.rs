//! Parses an entry of the list of banned rooms. Operators copy entries from a browser, a log or another list, so an
//! entry can also be a URL or a JID.

use router_core::bans::Pattern;

const QUOTES: [char; 7] = ['"', '\'', '`', '“', '”', '‘', '’'];

/// Parses an entry of `rooms.banned` or `rooms.banned_file`.
///
/// # Errors
/// Fails if the entry would not ban the rooms that it seems to name.
pub(crate) fn parse(entry: &str) -> Result<Pattern, String> {
    let text = entry.trim().trim_start_matches("- ").trim_end_matches([',', ';']).trim();
    let text = text.strip_prefix(QUOTES).and_then(|rest| rest.strip_suffix(QUOTES)).unwrap_or(text);
    let name = match text.split_once("://") {
        Some((_, url)) => from_url(url)?,
        None => from_jid(text).unwrap_or_else(|| text.to_owned()),
    };

    if name.contains([',', ';', '|', '"', '\\', '^', '$', '?', '[']) || name.contains(char::is_control) {
        return Err("must be one room, not a list or a regular expression; percent-encode punctuation in a name".into());
    }
    if name.ends_with('/') {
        return Err("must not end with '/'; write name for a room, or name/* for all rooms of a tenant".into());
    }

    // Keep only the last two path segments, `tenant/room`, because a request's tenant is also the segment before the
    // room.
    let start = name.rmatch_indices('/').nth(1).map_or(0, |(slash, _)| slash + 1);
    name[start..].parse::<Pattern>().map_err(|error| error.to_string())
}

/// Returns the path of a room's URL, which is given without its scheme.
fn from_url(url: &str) -> Result<String, String> {
    let without_query = url.split(['?', '#']).next().unwrap_or_default();
    let path = without_query.find('/').filter(|_| !url.contains("room=")).map(|slash| &without_query[slash..]);
    path.map(str::to_owned).ok_or_else(|| "must be the URL of a room's page, or the room's name".into())
}

/// Returns the room of a conference's JID. Prosody writes a tenant as `[tenant]room`.
fn from_jid(text: &str) -> Option<String> {
    let (room, _) = text.split_once("@conference.").or_else(|| text.split_once("@muc."))?;
    Some(room.trim_start_matches('[').replacen(']', "/", 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copied_entry_bans_its_room_or_is_refused() {
        for (entry, pattern) in [
            ("https://meet.example.org/spam", "/spam"),
            ("https://meet.example.org/acme/Spam?jwt=a#config.x=1", "acme/spam"),
            ("spam@conference.meet.example.org", "spam"),
            ("[acme]spam@muc.meet.jitsi/focus", "acme/spam"),
            ("\"spam\"", "spam"),
            ("- “spam*”,", "spam*"),
            ("spam,", "spam"),
            ("/acme/spam", "acme/spam"),
            ("o'brien@work", "o'brien@work"),
            ("a%2Cb", "a,b"),
        ] {
            assert_eq!(parse(entry), Ok(pattern.parse().unwrap()), "{entry}");
        }
        for entry in
            ["/spam/", "spam, ham", "^spam$", "a|b", "\"spam", "https://a.org", "wss://a.org/xmpp-websocket?room=b"]
        {
            assert!(parse(entry).is_err(), "{entry}");
        }
    }
}
