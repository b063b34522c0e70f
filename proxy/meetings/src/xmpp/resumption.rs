//! A client's attempt to resume its session (XEP-0198) after its room has moved, or its shard has restarted.
//!
//! When a shard drops a tunnel, it is not yet known whether the shard will recover. The proxy passes the disconnect on
//! at once, so that the client's reconnection delay runs during the outage. If the session is lost, the shard refuses
//! to resume it, and the page would reload. If it is safe to rejoin, the proxy replaces that refusal with a request to
//! do so.

use std::{io, time::Duration};

use common::metrics::GaugeGuard;
use proxy_http::{
    grace::{POLL_INTERVAL, RESTART_TIMEOUT},
    info::RequestInfo,
    meetings::XmppHooks,
    tunnel::{
        frames::{FrameScanner, text_frame, text_of},
        send,
    },
};
use proxy_routing::{replicas::sessions::SessionKey, routing::Routing};
use router_core::{room::RoomKey, shard::ShardId, time::Timestamp};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite},
    time::{Instant, sleep_until, timeout},
};

use super::{
    XmppSession,
    evidence::{MoveAction, Rules},
    log_reload,
    observer::Observer,
};
use crate::{meetings::Meetings, shard_module::Uptime};

/// Time after a move or a restart in which a client that fails to resume is asked to rejoin. A laptop that wakes up
/// later must not enter the meeting by itself.
const RECENT_MOVE_TTL: Duration = Duration::from_secs(60);
/// Traffic after which a login is no longer observed. A login takes about 2 KiB.
const MAX_LOGIN_BYTES: usize = 8 * 1024;
/// Maximum size of a rules ID together with a room's JID, whose parts have up to 1,023 bytes each (RFC 7622 §3).
const MAX_DECLARED_BYTES: usize = 2200;

/// Confirms a resumption (XEP-0198). A resuming client handles no stanza until it has received this element. The `h`
/// attribute (the number of handled stanzas) is omitted, because the proxy does not know that number and Jitsi's client
/// rejects a wrong one.
const RESUMED: &str = "<resumed xmlns='urn:xmpp:sm:3'/>";
const ACK_REQUEST: &str = "<r xmlns='urn:xmpp:sm:3'/>";

/// Returns the observer for a new tunnel, with what is known about the session that the request resumes.
pub(super) fn observer(meetings: &Meetings, request: &RequestInfo<'_>) -> Observer {
    let Some(key) = request.parameter(b"previd=").map(SessionKey::new) else { return Observer::default() };

    let mut observer =
        meetings.routing.sessions.get(key).map_or_else(Observer::default, |state| Observer::resuming(key, &state));
    observer.declared = declared_rules(request).map(Box::new);
    observer
}

/// Returns the rules that Roompin's script adds to the URL if its page can rejoin. They need no proof, because they
/// only decide what this client is asked to do. The shard module admits it by its seat.
fn declared_rules(request: &RequestInfo<'_>) -> Option<Rules> {
    let id = request.decoded_parameter(b"roompin-rules=")?;
    let room = request.decoded_parameter(b"roompin-room=")?;

    let is_plausible = id.len() + room.len() <= MAX_DECLARED_BYTES;
    is_plausible.then(|| Rules { id: id.into(), room: room.into() })
}

/// Returns whether the request resumes a session that was in a room a moment ago.
pub(crate) fn is_known_resumption(meetings: &Meetings, request: &RequestInfo<'_>) -> bool {
    let Some(key) = request.parameter(b"previd=").map(SessionKey::new) else { return false };
    let is_known = declared_rules(request).is_some() || meetings.routing.sessions.age(key).is_some();

    is_known && meetings.check.rejoin().is_enabled()
}

/// A moderator may have removed the absent client, or ended the meeting. Only a shard with the module shows that.
pub(super) fn require_rules(observer: &mut Observer, meetings: &Meetings, shard: ShardId) {
    if meetings.modules.uptime(shard) != Uptime::Unknown {
        observer.evidence.require_announced_rules();
    }
}

/// Returns whether a move or a restart has just ended the sessions of a room.
pub(super) fn follows_failure(meetings: &Meetings, (room, shard): (RoomKey, ShardId)) -> bool {
    let has_restarted = match meetings.modules.uptime(shard) {
        Uptime::Unknown => false,
        Uptime::InOutage => true,
        Uptime::Running(elapsed) => elapsed < RECENT_MOVE_TTL,
    };
    has_restarted || has_just_moved(&meetings.routing, room, shard, meetings.routing.clock.now())
}

impl XmppSession {
    /// Relays the login until the shard accepts or refuses the resumption, for up to `RECENT_MOVE_TTL`.
    pub(super) async fn observe_resumption(
        &mut self,
        client: &mut (impl AsyncRead + AsyncWrite + Unpin),
        shard: &mut (impl AsyncRead + AsyncWrite + Unpin),
        to_client: &mut Vec<u8>,
        time_limit: Duration,
        (room, shard_id): (RoomKey, ShardId),
    ) -> io::Result<()> {
        let deadline = Instant::now() + RECENT_MOVE_TTL;
        let mut from_client = [0; 512];
        let mut total = 0;
        self.scan_shard(to_client);

        while total < MAX_LOGIN_BYTES {
            while let Some(length) = FrameScanner::default().scan_message(to_client) {
                let text = text_of(&to_client[..length]).filter(|text| text.contains("urn:xmpp:sm:3"));
                if text.is_some_and(|text| text.starts_with("<failed ")) {
                    if let Some(observer) = &mut self.observer {
                        require_rules(observer, &self.meetings, shard_id);
                    }
                    self.hold_refusal(client, room, shard_id).await?;
                    return self.replace_refusal(client, to_client, time_limit, room).await;
                } else if text.is_some_and(|text| text.starts_with("<resumed ")) {
                    return Ok(());
                }

                send(client, &to_client[..length], time_limit).await?;
                to_client.drain(..length);
            }

            let length = tokio::select! {
                length = shard.read_buf(to_client) => {
                    let length = length?;
                    self.scan_shard(&to_client[to_client.len() - length..]);
                    length
                }
                length = client.read(&mut from_client) => {
                    let bytes = &from_client[..length?];
                    self.scan_client(bytes);
                    send(shard, bytes, time_limit).await?;
                    bytes.len()
                }
                () = sleep_until(deadline) => break,
            };

            if length == 0 {
                break;
            }
            total += length;
        }

        Ok(())
    }

    /// Waits until a meeting can start on the shard, or the room has left it. The client's call continues meanwhile,
    /// whereas its page would reload if Jicofo or the bridges were not back.
    async fn hold_refusal(
        &mut self,
        client: &mut (impl AsyncRead + Unpin),
        room: RoomKey,
        shard: ShardId,
    ) -> io::Result<()> {
        let is_in_room = self.observer.as_ref().is_some_and(|observer| observer.evidence.is_in_room());
        let Meetings { routing, modules, .. } = &*self.meetings;
        let must_wait = || modules.uptime(shard) == Uptime::InOutage && !routing.has_left(room, shard);
        if !is_in_room || !must_wait() {
            return Ok(());
        }

        tracing::debug!(%room, "client waits for its shard's Jicofo and bridges");
        let _waiting = GaugeGuard::new(&routing.metrics.requests_waiting);
        let deadline = Instant::now() + RESTART_TIMEOUT;
        let mut bytes = [0; 512];

        while must_wait() && Instant::now() < deadline {
            // A client sends nothing before the response, except to close.
            if timeout(POLL_INTERVAL, client.read(&mut bytes)).await.is_ok() {
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
        }

        // This tunnel is about to be registered. If it counted as a call, the room would stay after all.
        if routing.has_left(room, shard) {
            modules.report_failed_call(room, shard);
        }
        Ok(())
    }

    /// Replaces the shard's refusal to resume with a confirmation, unless the client has to reload anyway. Then reads
    /// from the client until it responds to a request for an acknowledgement.
    ///
    /// The participant may have enabled encryption or started a screen share during the outage. The client reports such
    /// changes as soon as it has resumed, so the observer has seen them by the time the acknowledgement arrives.
    async fn replace_refusal(
        &mut self,
        client: &mut (impl AsyncRead + AsyncWrite + Unpin),
        to_client: &mut Vec<u8>,
        time_limit: Duration,
        room: RoomKey,
    ) -> io::Result<()> {
        if let MoveAction::Reload(reason) = self.move_action(room) {
            log_reload(room, reason);
            return Ok(());
        }

        let Some(observer) = &mut self.observer else { return Ok(()) };
        self.was_refused = true;
        observer.awaits_ack = true;
        to_client.clear();
        send(client, &[RESUMED, ACK_REQUEST].map(text_frame).concat(), time_limit).await?;

        let read_until_ack = async {
            let mut bytes = [0; 512];
            while observer.awaits_ack || observer.is_buffering() {
                let Ok(length @ 1..) = client.read(&mut bytes).await else { break };
                observer.scan_client(&bytes[..length]);
            }
        };

        // Without an acknowledgement, the action is to reload.
        let _ = timeout(time_limit, read_until_ack).await;
        Ok(())
    }
}

/// Returns whether a room has come to `shard` from another within `RECENT_MOVE_TTL`.
fn has_just_moved(routing: &Routing, room: RoomKey, shard: ShardId, now: Timestamp) -> bool {
    let Routing { router, decider, .. } = routing;

    // A process that has handed over while the request waited still has the room's previous pin.
    let is_pin_outdated = !decider.is_local() && router.get(room, now).is_some_and(|(_, at, _)| at != shard);
    let moved = router.lookup(room, now).and_then(|view| view.pin.moved_at());
    is_pin_outdated || moved.is_some_and(|moved| now.since(moved) < RECENT_MOVE_TTL)
}

#[cfg(test)]
mod tests {
    use proxy_routing::fixtures::{self, name};

    use super::*;

    #[tokio::test]
    async fn refusal_to_resume_is_replaced_only_for_a_minute_after_a_move() {
        let routing = fixtures::routing(&["a", "b"]);
        let (room, now) = (RoomKey(1), routing.clock.now());

        for (shard, expected) in [("a", [false, false]), ("b", [true, false])] {
            routing.router.pin(room, &name(shard), now).unwrap();
            let shard = routing.router.shards().by_name(shard).unwrap().id;
            assert!(routing.router.tunnel_opened(room, shard, now));

            let results = [59_000, 61_000].map(|delay| has_just_moved(&routing, room, shard, Timestamp(now.0 + delay)));
            assert_eq!(results, expected);
        }
    }
}
