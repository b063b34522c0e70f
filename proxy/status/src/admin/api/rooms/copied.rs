//! Recognises a room's name in text that an operator has copied from an address bar or from a log.

/// Returns the path of a URL, or `text` unchanged if it is not a URL.
pub fn path_of(text: &str) -> &str {
    let Some((_, rest)) = text.split_once("://") else { return text };
    let path = rest.split_once('/').map_or("", |(_, path)| path);
    path.split(['?', '#']).next().unwrap_or_default().trim_end_matches('/')
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_is_extracted_from_meeting_url() {
        assert_eq!(path_of("ten/room"), "ten/room");
        assert_eq!(path_of("https://meet.example/ten/room?jwt=x#config"), "ten/room");
        assert_eq!(path_of("https://meet.example"), "");
    }
}
