//! Handles the reports of pages that no longer receive anything from their bridge.
//!
//! A report names the room's rules and the participant's seat. The shard module sends both only to that participant, so
//! a stranger's report does not count. The replicas share the reports, because each page may reach another one.

use std::{collections::BTreeSet, time::Duration};

use http::HeaderValue;
use proxy_http::{
    http1::response::{LocalResponse, PLAIN_TEXT},
    info::RequestInfo,
};
use proxy_routing::{replicas::sessions::SessionKey, routing::Routing};
use router_core::{
    preference::Releases,
    room::{RoomKey, RoomName},
    router::MediaReports,
};

use crate::meetings::Meetings;

/// Minimum interval at which a participant's report is sent to the other replicas.
const SHARE_INTERVAL: Duration = Duration::from_secs(1);

/// A report of a room's participant.
struct Report {
    seat: String,
    all_seats: BTreeSet<String>,
    /// The time since the page's last packet.
    silence: Duration,
}

impl Report {
    /// Returns `None` if the request is not from a participant.
    fn read(meetings: &Meetings, request: &RequestInfo<'_>, room: RoomKey) -> Option<Self> {
        let silence = Duration::from_millis(request.decoded_parameter(b"roompin-silence=")?.parse().ok()?);
        let seat = request.decoded_parameter(b"roompin-seat=")?.into_owned();
        let all_seats = meetings.modules.seats(room, &request.decoded_parameter(b"roompin-rules=")?)?;

        all_seats.contains(&seat).then_some(Self { seat, all_seats, silence })
    }

    /// Stores this report on all replicas, and counts those of the whole room.
    fn share(&self, meetings: &Meetings, since_move: Option<Duration>) -> MediaReports {
        let Routing { sessions, cluster, .. } = &*meetings.routing;
        let age = |seat: &String| sessions.age(SessionKey::of_report(seat));
        if age(&self.seat).is_none_or(|age| age >= SHARE_INTERVAL) {
            sessions.publish(SessionKey::of_report(&self.seat), &[], cluster.as_ref());
        }

        MediaReports::count(self.all_seats.iter().map(age), since_move)
    }
}

/// Counts a report, and moves the room if that is due. The response says whether the room has moved since the page's
/// last packet. If so, the page closes its WebSocket, because the replica at the other end may have failed too.
pub(crate) async fn respond(
    meetings: &Meetings,
    request: &RequestInfo<'_>,
    name: &RoomName,
    releases: &Releases,
) -> LocalResponse {
    let routing = &meetings.routing;
    let (room, now) = (routing.room_key(name), routing.clock.now());
    let Some((report, view)) = Report::read(meetings, request, room).zip(routing.router.lookup(room, now)) else {
        return response(false);
    };

    // A late report must not count against the new shard, which may be busy with the returning crowd.
    let since_move = view.pin.moved_at().map(|moved| now.since(moved));
    if since_move.is_some_and(|since_move| since_move < report.silence) {
        return response(true);
    }

    let reports = report.share(meetings, since_move);
    tracing::debug!(%room, ?reports, "participant has lost its media");
    if reports.is_majority() {
        meetings.failure_reports.report(view.shard);
    }

    response(routing.move_after_media_loss(name, releases, reports).await)
}

fn response(has_moved: bool) -> LocalResponse {
    let mut response = LocalResponse::uncached(200, PLAIN_TEXT, if has_moved { "moved\n" } else { "received\n" });

    // The WebSocket's host can differ from the page's.
    response.headers.push(("Access-Control-Allow-Origin", HeaderValue::from_static("*")));
    response
}
