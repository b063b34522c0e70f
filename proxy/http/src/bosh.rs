//! Recognises the two kinds of BOSH (XEP-0124) requests that need special handling: Jigasi's requests for telephone
//! calls, and requests that name no room. A session without a room stays on the shard that created it.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use http::Method;
use router_core::room::{Request, Target};

/// Maximum length of a session ID. Prosody's IDs have 36 characters.
const MAX_ID_LEN: usize = 256;

/// The response that refuses a telephone call: it creates a session, but offers no login mechanism. Jigasi then gives
/// up, whereas it would retry after any HTTP error.
pub(crate) const CALL_REFUSAL: &str = "<body xmlns='http://jabber.org/protocol/httpbind' sid='refused' wait='60' \
    requests='2' hold='1' ver='1.6' xmlns:stream='http://etherx.jabber.org/streams'><stream:features/></body>";

/// Returns whether this is a BOSH request without a room, which must be routed by the session ID in its body.
pub(crate) fn is_roomless(method: &[u8], request: &Request<'_>, target: &Target) -> bool {
    let is_bosh = request.path.split(|&byte| byte == b'/').rfind(|part| !part.is_empty()) == Some(b"http-bind");
    is_bosh && method == Method::POST.as_str().as_bytes() && matches!(target, Target::Roomless | Target::File(_))
}

/// Returns whether the URL has the parameter that marks a telephone call.
pub(crate) fn is_call(request: &Request<'_>) -> bool {
    request.query.is_some_and(|query| query.split(|&byte| byte == b'&').any(|pair| pair == b"roompin=gateway"))
}

/// Returns the session ID (`sid`) from the `<body>` tag of a request or response. A request without an ID creates a
/// session.
pub(crate) fn session(body: &[u8]) -> Option<String> {
    find_session(body).map(|id| String::from_utf8_lossy(id).into_owned())
}

/// Returns a hash of the session ID, which tells the participants of a room apart.
pub(crate) fn session_hash(request: &[u8]) -> Option<u64> {
    find_session(request).map(|id| BuildHasherDefault::<DefaultHasher>::new().hash_one(id))
}

/// Returns whether a response that starts with these bytes terminates its session.
pub(crate) fn is_termination(response: &[u8]) -> bool {
    let tag = body_tag(response).unwrap_or_default();
    memchr::memchr_iter(b'=', tag).any(|at| {
        let value = &tag[at + 1..];
        tag[..at].ends_with(b"type") && (value.starts_with(b"'terminate'") || value.starts_with(b"\"terminate\""))
    })
}

fn body_tag(body: &[u8]) -> Option<&[u8]> {
    let start = memchr::memchr_iter(b'<', body).find(|&at| body[at..].starts_with(b"<body"))?;
    let rest = &body[start..];
    Some(&rest[..memchr::memchr(b'>', rest).unwrap_or(rest.len())])
}

fn find_session(body: &[u8]) -> Option<&[u8]> {
    let tag = body_tag(body)?;
    let name = tag.windows(5).position(|part| part[0].is_ascii_whitespace() && &part[1..] == b"sid=")?;

    let (&quote, value) = tag[name + 5..].split_first()?;
    let end = value.iter().position(|&byte| byte == quote)?;
    let is_id = matches!(quote, b'\'' | b'"') && (1..=MAX_ID_LEN).contains(&end);
    is_id.then(|| &value[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_id_is_read_from_body_tag() {
        for (body, id) in [
            ("<body rid='1' sid='ab-1' xmlns='x'/>", Some("ab-1")),
            ("2f\r\n<?xml version='1.0'?><body\n sid=\"ab-1\"><iq/></body>", Some("ab-1")),
            ("<body rid='1' authsid='7' to='x'><a sid='ab-1'/></body>", None),
            ("<body sid=''/>", None),
            ("<body sid='ab", None),
            ("<body sid=ab/>", None),
            ("sid='ab-1'", None),
            ("", None),
        ] {
            assert_eq!(session(body.as_bytes()).as_deref(), id, "{body}");
        }
        assert_eq!(session(format!("<body sid='{}'/>", "x".repeat(257)).as_bytes()), None);
    }

    #[test]
    fn only_the_body_tag_terminates_a_session() {
        assert!(is_termination(b"<body xmlns='x' type='terminate' condition='item-not-found'/>"));
        assert!(is_termination(b"<?xml version='1.0'?><body type=\"terminate\">"));
        assert!(!is_termination(b"<body sid='1'><iq type='terminate'/></body>") && !is_termination(b""));
    }

    #[test]
    fn only_bosh_posts_without_room_are_routed_by_session() {
        let roomless = |method: &str, target: &str| {
            let request = Request::of(target.as_bytes());
            is_roomless(method.as_bytes(), &request, &router_core::room::classify(&request, &["room"]).unwrap())
        };
        assert!(roomless("POST", "/http-bind") && roomless("POST", "/tenant/http-bind?token=x"));
        assert!(
            !roomless("GET", "/http-bind")
                && !roomless("POST", "/http-bind?room=x")
                && !roomless("POST", "/xmpp-websocket")
        );
    }
}
