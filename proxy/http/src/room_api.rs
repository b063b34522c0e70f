//! Finds the room of a request to one of the HTTP APIs of Jitsi's Prosody modules or of Jicofo.
//!
//! Unlike clients, the callers of these APIs may name a room by its JID, in the query or in a JSON body.

use percent_encoding::percent_decode;
use router_core::room::{MAX_RAW_NAME, Request, RoomName, Target};
use serde_json::Value;

/// The XMPP domain of docker-jitsi-meet, unless `XMPP_DOMAIN` is set.
pub(super) const DOCKER_DOMAIN: &str = "meet.jitsi";

/// The place in which an API expects the room.
#[derive(Clone, Copy)]
enum Place {
    /// The room parameter, as in clients' requests.
    RoomParameter,
    /// A query parameter that holds the room's JID.
    Query(&'static str),
    /// A field of the JSON body that holds the room's JID.
    Body(&'static str),
}

pub(super) struct Api {
    path: &'static str,
    place: Place,
    /// Whether the request can start a conference, and therefore pins the room. Other requests do not pin it, because
    /// polling would then keep an empty room on a draining shard.
    enters: bool,
}

const APIS: [Api; 8] = [
    Api { path: "/conference-request/v1", place: Place::Body("room"), enters: true },
    Api { path: "/invite-jigasi", place: Place::Body("conference"), enters: true },
    Api { path: "/send-system-chat-message", place: Place::Body("room"), enters: false },
    Api { path: "/end-meeting", place: Place::Query("conference"), enters: false },
    Api { path: "/kick-participant", place: Place::RoomParameter, enters: false },
    Api { path: "/room", place: Place::RoomParameter, enters: false },
    Api { path: "/room-info", place: Place::RoomParameter, enters: false },
    Api { path: "/room-size", place: Place::RoomParameter, enters: false },
];

impl Api {
    /// Returns the API that `path` ends with. Any directory may precede the API's own path, because the operator
    /// chooses nginx's `location`.
    pub(super) fn at(path: &[u8]) -> Option<&'static Self> {
        APIS.iter().find(|api| path.ends_with(api.path.as_bytes()))
    }

    /// Returns whether the body must be read to find the room, because the URL does not name it. `target` is the
    /// classification of the URL.
    pub(super) fn needs_body(&self, method: &[u8], target: &Target) -> bool {
        method == b"POST" && matches!(self.place, Place::Body(_)) && !matches!(target, Target::Room(_))
    }

    /// Returns the request's target, or `None` if it names no room. `target` is the classification of the URL, whose
    /// room parameter takes precedence. `domains` are the names that the XMPP domain may have.
    pub(super) fn target(&self, url: &Request<'_>, target: &Target, body: &[u8], domains: &[&str]) -> Option<Target> {
        let query = url.query.unwrap_or_default();
        let name = match (target, self.place) {
            (Target::Room(name), _) => with_tenant_of_query(name, query),
            (_, Place::RoomParameter) => return None,
            (_, Place::Query(name)) => room_of_jid(&decoded(parameter(query, name)?)?, domains)?,
            (_, Place::Body(field)) => room_of_jid(first_object(body)?.get(field)?.as_str()?, domains)?,
        };

        Some(if self.enters { Target::Room(name) } else { Target::Page(name) })
    }
}

/// Returns `name` with the tenant that the query gives as `prefix=TENANT` or `room=[TENANT]ROOM`. A name that already
/// has a tenant is returned unchanged.
fn with_tenant_of_query(name: &RoomName, query: &[u8]) -> RoomName {
    if !name.tenant().is_empty() {
        return name.clone();
    }

    // Only a literal `[` starts a tenant. A percent-encoded bracket is part of the room's own name.
    let has_bracket = parameter(query, "room").is_some_and(|room| room.starts_with(b"["));
    if let Some((tenant, room)) = split_tenant(name.room())
        && has_bracket
    {
        return RoomName::new(tenant, room);
    }

    match parameter(query, "prefix").and_then(decoded) {
        Some(tenant) => RoomName::new(&tenant, name.room()),
        None => name.clone(),
    }
}

/// Returns the room of `ROOM@conference.DOMAIN`, `ROOM@conference.TENANT.DOMAIN` or `[TENANT]ROOM@conference.DOMAIN`.
fn room_of_jid(jid: &str, domains: &[&str]) -> Option<RoomName> {
    if jid.len() > MAX_RAW_NAME {
        return None;
    }

    let (local, muc_domain) = jid.split_once('@')?;
    let (tenant, room) = split_tenant(local).unwrap_or_else(|| (tenant_of_domain(muc_domain, domains), local));

    Some(RoomName::new(tenant, room)).filter(|name| !name.room().is_empty())
}

/// Splits `[TENANT]ROOM`, which is Prosody's internal name for a tenant's room.
fn split_tenant(local: &str) -> Option<(&str, &str)> {
    local.strip_prefix('[')?.split_once(']').filter(|(_, room)| !room.is_empty())
}

/// Returns `TENANT` if `muc_domain` has the form `conference.TENANT.DOMAIN` for one of `domains`, and otherwise an
/// empty string.
fn tenant_of_domain<'a>(muc_domain: &'a str, domains: &[&str]) -> &'a str {
    let is_known = |name: &str| domains.iter().any(|domain| domain.eq_ignore_ascii_case(name));
    let without_prefix = muc_domain.split_once('.').map_or("", |(_, rest)| rest);

    match without_prefix.split_once('.') {
        Some((tenant, domain)) if is_known(domain) && !is_known(without_prefix) => tenant,
        _ => "",
    }
}

/// Returns the last raw value of a query parameter, as Prosody's modules do.
fn parameter<'a>(query: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let mut pairs = query.rsplit(|&byte| byte == b'&');
    pairs.find_map(|pair| pair.strip_prefix(name.as_bytes())?.strip_prefix(b"="))
}

fn decoded(raw: &[u8]) -> Option<String> {
    let text = percent_decode(raw).decode_utf8().ok().filter(|text| text.len() <= MAX_RAW_NAME)?;
    Some(text.into_owned())
}

/// Parses the JSON object in a buffered body, which may have chunk framing around it and another request after it.
fn first_object(body: &[u8]) -> Option<Value> {
    let start = memchr::memchr(b'{', body)?;
    serde_json::Deserializer::from_slice(&body[start..]).into_iter().next()?.ok()
}

#[cfg(test)]
mod tests {
    use router_core::room::classify;

    use super::*;

    fn target(url: &str, body: &str) -> String {
        let url = Request::of(url.as_bytes());
        let classified = classify(&url, &["room"]).unwrap();
        let domains = ["meet.example.org", "example.org", DOCKER_DOMAIN];

        match Api::at(url.path).and_then(|api| api.target(&url, &classified, body.as_bytes(), &domains)) {
            Some(Target::Room(name)) => format!("enters {name}"),
            Some(Target::Page(name)) => format!("addresses {name}"),
            _ => "unchanged".to_owned(),
        }
    }

    #[test]
    fn room_is_read_from_the_query() {
        for (url, expected) in [
            ("/end-meeting?conference=Standup@conference.meet.example.org", "addresses standup"),
            ("/_api/end-meeting?x=1&conference=standup%40conference.Acme.meet.example.org", "addresses acme/standup"),
            ("/end-meeting?conference=standup@muc.acme.meet.jitsi", "addresses acme/standup"),
            ("/end-meeting?conference=%5Bacme%5Dstandup@conference.unknown.test", "addresses acme/standup"),
            ("/end-meeting?conference=%255bteam%255dcaf%25c3%25a9@muc.meet.jitsi", "addresses [team]café"),
            ("/end-meeting?conference=standup@conference.meet.unknown.test", "addresses standup"),
            ("/acme/end-meeting?conference=5f0c@breakout.meet.jitsi&room=standup", "addresses acme/standup"),
            ("/kick-participant?room=standup&prefix=acme", "addresses acme/standup"),
            ("/acme/_api/room-info?room=standup", "addresses acme/standup"),
            ("/_api/room-info?room=%255bteam%255dstandup&prefix=", "addresses [team]standup"),
            ("/room-size?room=[acme]standup&domain=meet.jitsi", "addresses acme/standup"),
            ("/room?room=standup&subdomain=acme", "addresses acme/standup"),
            ("/end-meeting?conference=@muc.meet.jitsi", "unchanged"),
            ("/end-meeting?conference=standup", "unchanged"),
            ("/room", "unchanged"),
            ("/my-room?room=standup", "unchanged"),
            ("/http-bind?room=standup&prefix=acme", "unchanged"),
        ] {
            assert_eq!(target(url, ""), expected, "{url}");
        }
    }

    #[test]
    fn room_is_read_from_the_body() {
        let overlong = format!(r#"{{"room": "{}@muc.meet.jitsi"}}"#, "x".repeat(MAX_RAW_NAME));

        for (url, body, expected) in [
            ("/invite-jigasi", r#"{"conference": "standup@muc.acme.meet.jitsi"}"#, "enters acme/standup"),
            ("/conference-request/v1", "1b\r\n{\"room\":\"a@muc.meet.jitsi\"}\r\n0\r\n\r\n", "enters a"),
            ("/acme/conference-request/v1?room=standup", "", "enters acme/standup"),
            ("/send-system-chat-message", r#"{"message": "a@b", "room": "c@muc.meet.jitsi"}"#, "addresses c"),
            ("/send-system-chat-message", r#"{"room": 7}"#, "unchanged"),
            ("/send-system-chat-message", r#"{"room": "standup@muc"#, "unchanged"),
            ("/send-system-chat-message", &overlong, "unchanged"),
        ] {
            assert_eq!(target(url, body), expected, "{url} {body:.80}");
        }
    }
}
