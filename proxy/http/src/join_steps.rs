//! Recognises the HTTP requests that are steps of joining a meeting, and records their results.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use proxy_routing::{
    joining::{JoinFailure, Subject},
    metrics::JoinOutcome,
    routing::{PinOutcome, Routed},
};

use crate::{ProxyState, info::RequestInfo};

/// Returns the hash by which the account tells rooms or addresses apart.
pub fn party(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

/// Records a shard's response, if the request is for a meeting's page or for a script without which it stays empty.
pub(super) fn record_file(shared: &ProxyState, routed: &Routed, request: &RequestInfo<'_>, status: u16) {
    let Some(subject) = file_subject(routed, request) else { return };

    // Scanners ask for names such as `/admin` by address, and so may reach another site on the shard.
    if subject == Subject::Page && !(is_from_person(request) && shared.meetings.is_domain(request.host)) {
        return;
    }

    // Redirects and refusals count as neither, because a site with a password sends them to everybody at first.
    let is_missing = status == 404 || status == 403 && subject != Subject::Page;
    if subject == Subject::Application && is_insecure_page(request.url.referer.unwrap_or_default()) {
        shared.counters(routed).joining.fail(subject, JoinFailure::PlainHttp, party(routed.key()));
    } else if matches!(status, 200 | 304) {
        shared.counters(routed).joining.succeed(subject);
    } else if is_missing || status >= 500 {
        shared.counters(routed).joining.fail(subject, JoinFailure::Status(status), party(routed.key()));
    }
}

/// Returns whether a request is from a browser. By convention, crawlers and monitors call themselves compatible.
fn is_from_person(request: &RequestInfo<'_>) -> bool {
    request.is_from_browser() && memchr::memmem::find(request.user_agent, b"compatible;").is_none()
}

/// Returns whether a page's URL is no secure context. Unlike the connection, it also shows TLS that ends at another proxy.
fn is_insecure_page(url: &[u8]) -> bool {
    let Some(rest) = url.strip_prefix(b"http://") else { return false };
    let host = rest.split(|byte| b":/".contains(byte)).next().unwrap_or_default();

    let is_loopback = host.ends_with(b"localhost") || host.starts_with(b"127.") || rest.starts_with(b"[::1]");
    !is_loopback
}

fn file_subject(routed: &Routed, request: &RequestInfo<'_>) -> Option<Subject> {
    let path = request.url.path;
    if request.method != b"GET" {
        return None;
    }

    if path.ends_with(b"/libs/app.bundle.min.js") {
        Some(Subject::Application)
    } else if path.ends_with(b"/libs/lib-jitsi-meet.min.js") {
        Some(Subject::Library)
    } else {
        // Jitsi responds to any such name with the page, whereas scanners also try paths that cannot be rooms.
        let is_page = routed.pin == PinOutcome::Previewed && path.iter().skip(1).all(u8::is_ascii_alphanumeric);
        is_page.then_some(Subject::Page)
    }
}

/// Returns whether a path is that of a WebSocket to Prosody or to a bridge.
pub(super) fn is_websocket_path(path: &[u8]) -> bool {
    path.ends_with(b"/xmpp-websocket") || path.starts_with(b"/colibri-ws/")
}

/// Records the result of a WebSocket's handshake, if it leads to Prosody or to a bridge.
pub(super) fn record_websocket(
    shared: &ProxyState,
    routed: &Routed,
    request: &RequestInfo<'_>,
    result: Result<(), JoinFailure>,
) {
    let path = request.url.path;
    let is_xmpp = path.ends_with(b"/xmpp-websocket");
    let counters = shared.counters(routed);

    let (subject, result) = if is_xmpp && routed.room.is_some() {
        (Subject::XmppSocket, result)
    } else if is_xmpp && result.is_ok() && is_from_person(request) {
        (Subject::XmppSocket, Err(JoinFailure::NoRoom))
    } else if routed.may_have_bridge(path) {
        (Subject::BridgeSocket, result)
    } else {
        return;
    };

    let Err(failure) = result else { return counters.joining.succeed(subject) };
    if subject == Subject::BridgeSocket && matches!(failure, JoinFailure::Status(_)) {
        counters.joins.inc(JoinOutcome::BridgeRefused);
    }

    // A bridge's path is `/colibri-ws/BRIDGE/CONFERENCE/ENDPOINT`.
    let party = match (subject, routed.key()) {
        (Subject::BridgeSocket, _) => party(path.split(|byte| *byte == b'/').nth(3)),
        (_, Some(room)) => party(room),
        (_, None) => party(&request.forwarded_for),
    };
    counters.joining.fail(subject, failure, party);
}
