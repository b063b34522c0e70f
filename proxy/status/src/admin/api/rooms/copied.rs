//! Recognises a room's name in text that an operator has copied from an address bar or from a log.

/// Returns `room` or `tenant/room` for a link without its scheme, or for a JID. `domain` is that of the site.
pub(super) fn room_path(text: &str, domain: Option<&str>) -> Option<String> {
    let text = text.to_ascii_lowercase().replace("%40", "@").replace("%5b", "[").replace("%5d", "]");

    if let Some((host, path)) = text.split_once('/')
        && domain.is_some_and(|domain| domain.eq_ignore_ascii_case(&host.replace("%3a", ":")))
    {
        return Some(path.split(['?', '#']).next()?.trim_end_matches('/').into());
    }

    // Browsers put a tenant into the JID's domain, and Prosody writes `[tenant]room`.
    let (room, host) = text.split('/').next()?.split_once('@')?;
    let host = host.strip_prefix("conference.").or_else(|| host.strip_prefix("muc."))?;
    match host.split_once('.') {
        Some((tenant, rest)) if Some(rest) == domain => Some(format!("{tenant}/{room}")),
        _ => Some(room.trim_start_matches('[').replacen(']', "/", 1)),
    }
}
