//! Handles the reports of pages that no longer receive anything from their bridge.
//!
//! A report names the room's rules and the participant's seat. The shard module sends both only to that participant, so
//! a stranger's report does not count. The replicas share the reports, because each page may reach another one.

use std::time::Duration;

use http::HeaderValue;
use router_core::{
    preference::Releases,
    room::{RoomKey, RoomName},
    router::MediaReports,
};

use super::{
    ProxyState,
    http1::response::{LocalResponse, PLAIN_TEXT},
    info::RequestInfo,
};
use crate::replicas::sessions::SessionKey;

/// Time for which a report counts. A page repeats it at least every 4 s.
const REPORT_TTL: Duration = Duration::from_secs(6);
/// Minimum interval at which a participant's report is sent to the other replicas.
const SHARE_INTERVAL: Duration = Duration::from_secs(1);
/// Time after a move in which pages learn of it. They stop reporting after 15 s.
const MOVE_TTL: Duration = Duration::from_secs(15);

pub(super) fn is_report(request: &RequestInfo<'_>) -> bool {
    request.parameter(b"roompin=") == Some(b"media-lost")
}

/// Counts a report, and moves the room if that is due. The response says whether the room has just moved, in which case
/// the page gives up a connection that may lead to a lost replica.
pub(super) async fn respond(
    shared: &ProxyState,
    request: &RequestInfo<'_>,
    name: &RoomName,
    releases: &Releases,
) -> LocalResponse {
    let routing = &shared.routing;
    let room = routing.room_key(name);
    let Some(reports) = count(shared, request, room) else { return response(false) };
    tracing::debug!(%room, ?reports, "participant has lost its media");

    if reports.is_majority()
        && let Some(view) = routing.router.lookup(room, routing.clock.now())
    {
        shared.report_failure(view.shard);
    }
    routing.move_after_media_loss(name, releases, reports).await;

    let now = routing.clock.now();
    let moved = routing.router.lookup(room, now).and_then(|view| view.pin.moved_at());
    response(moved.is_some_and(|moved| now.since(moved) < MOVE_TTL))
}

/// Stores a report, and returns all of the room's. Returns `None` if the report is not from a participant.
fn count(shared: &ProxyState, request: &RequestInfo<'_>, room: RoomKey) -> Option<MediaReports> {
    let rules = request.decoded_parameter(b"roompin-rules=")?;
    let seat = request.decoded_parameter(b"roompin-seat=")?;
    let seats = shared.modules.seats(room, &rules).filter(|seats| seats.contains(&*seat))?;

    let is_newer_than =
        |seat: &str, limit| shared.sessions.age(SessionKey::of_report(seat)).is_some_and(|age| age < limit);
    if !is_newer_than(&seat, SHARE_INTERVAL) {
        shared.sessions.publish(SessionKey::of_report(&seat), &[], shared.routing.cluster.as_ref());
    }

    Some(seats.iter().map(|seat| is_newer_than(seat, REPORT_TTL)).collect())
}

fn response(has_moved: bool) -> LocalResponse {
    let mut response = LocalResponse::uncached(200, PLAIN_TEXT, if has_moved { "moved\n" } else { "received\n" });

    // The WebSocket's host can differ from the page's.
    response.headers.push(("Access-Control-Allow-Origin", HeaderValue::from_static("*")));
    response
}
