//! The XMPP session in a tunnel, and its attempt to resume after the room has moved.
//!
//! When a shard drops a tunnel, it is not yet known whether the shard will recover. The proxy passes the disconnect on
//! at once, so that the client's reconnection delay runs during the outage. If the room then moves, the new shard
//! refuses to resume the session (XEP-0198), and the page would reload. If it is safe to rejoin, the proxy replaces
//! that refusal with a request to do so.

use std::{io, time::Duration};

use router_core::{
    room::RoomKey,
    shard::{ShardId, ShardState},
    time::Timestamp,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite},
    time::{Instant, sleep_until, timeout},
};

use super::{
    evidence::Verdict,
    frames::{FrameScanner, text_frame, text_of},
    handshake::send,
    join::JoinWatch,
    observer::Observer,
    ping::Ping,
    rejoin::{Participant, frame, parameter},
    relay::LostSession,
};
use crate::{
    replicas::sessions::SessionKey,
    request::{ProxyState, info::RequestInfo, join_steps::party, limits::Reservation},
    routing::{Routed, Routing},
    tunnel_registry::HealthChange,
};

/// Time after a move in which a client that fails to resume is asked to rejoin. A laptop that wakes up later must not
/// enter the meeting by itself.
const RECENT_MOVE_TTL: Duration = Duration::from_secs(60);
/// Traffic after which a login is no longer observed. A login takes about 2 KiB.
const MAX_LOGIN_BYTES: usize = 8 * 1024;

/// Confirms a resumption (XEP-0198). A resuming client handles no stanza until it has received this element. The `h`
/// attribute (the number of handled stanzas) is omitted, because the proxy does not know that number and Jitsi's client
/// rejects a wrong one.
const RESUMED: &str = "<resumed xmlns='urn:xmpp:sm:3'/>";
const ACK_REQUEST: &str = "<r xmlns='urn:xmpp:sm:3'/>";

/// State of a tunnel that carries XMPP for a room.
#[derive(Debug)]
pub(super) struct XmppSession {
    participant: Participant,
    pub(super) join: JoinWatch,
    /// Tracks the frame boundaries in the bytes that the client sends.
    client_frames: FrameScanner,
    /// Reads the session's messages to decide whether rejoining is safe. `None` if the client will not be asked to
    /// rejoin or to leave.
    observer: Option<Box<Observer>>,
    /// Whether the shard has refused to resume the session.
    pub(super) was_refused: bool,
    pub(super) ping: Ping,
}

impl XmppSession {
    /// Returns `None` if the request has no room. `from_client` holds the bytes that followed the request.
    pub(super) fn new(
        shared: &ProxyState,
        routed: &Routed,
        request: &RequestInfo<'_>,
        from_client: &[u8],
    ) -> Option<Box<Self>> {
        let participant = Participant::new(&routed.room.as_ref()?.1, request);
        let resuming = || {
            let key = SessionKey::new(parameter(request, b"previd=")?);
            Some(Observer::resuming(key, &shared.sessions.get(key)?))
        };
        let is_observed = participant.needs_observer(&shared.meeting_check.rejoin());
        let observer = is_observed.then(|| Box::new(resuming().unwrap_or_default()));

        let mut session = Self {
            participant,
            join: JoinWatch::new(shared.counters(routed), party(routed.key()), parameter(request, b"token=").is_some()),
            client_frames: FrameScanner::default(),
            observer,
            was_refused: false,
            ping: Ping::default(),
        };
        session.scan_client(from_client);
        Some(Box::new(session))
    }

    pub(super) fn scan_client(&mut self, bytes: &[u8]) {
        if self.client_frames.at_boundary() {
            self.join.scan_client(bytes);
        }

        self.client_frames.scan(bytes);
        if let Some(observer) = &mut self.observer {
            observer.scan_client(bytes);
        }
    }

    pub(super) fn scan_shard(&mut self, bytes: &[u8]) {
        self.ping.cancel();
        self.join.scan_shard(bytes);
        if let Some(observer) = &mut self.observer {
            observer.scan_shard(bytes);
        }
    }

    /// Returns the frame with which to test a shard whose health has changed, if any.
    pub(super) fn probe(&mut self, change: HealthChange) -> &'static [u8] {
        self.ping.cancel();

        let can_send = self.client_frames.at_boundary() && !self.is_closing();
        if change == HealthChange::Down && can_send { self.ping.start() } else { &[] }
    }

    pub(super) fn shard_disconnected(&mut self) {
        if let Some(observer) = &mut self.observer {
            observer.shard_failed = true;
        }
    }

    /// Returns the number of bytes that the observer's incomplete messages occupy.
    pub(super) fn held(&self) -> u32 {
        self.observer.as_deref().map_or(0, Observer::held)
    }

    /// Reserves memory while the observer buffers an incomplete message. If the memory budget is exhausted, the
    /// observer is dropped and the tunnel continues without it.
    pub(super) fn account(&mut self, reservation: &mut Reservation) {
        let held = self.held();
        if held > 0 && reservation.hold_buffers(held).is_err() {
            self.observer = None;
        }
    }

    /// Ends a session whose room has moved, and decides what its client is asked to do.
    pub(super) fn end(&mut self, shared: &ProxyState, room: RoomKey, shard: ShardId) -> LostSession {
        // Keep the old shard from reporting this session's end as a departure. If the resumption was refused, `shard`
        // is already the room's new shard, whose reports must still count.
        if let Some(name) = shared.routing.router.shards().name(shard)
            && !self.was_refused
        {
            shared.modules.freeze(room, name);
        }

        let verdict = self.verdict(shared, room);
        match verdict {
            Verdict::Rejoin(_) => {
                tracing::debug!(%room, "asking the client of a moved room to rejoin");
                shared.metrics.rejoin_requests.inc();
            }
            Verdict::Leave(_) => tracing::debug!(%room, "asking the recorder or mobile app of a moved room to leave"),
            // A client that is closing this tunnel is not logged here. Whether it has to reload is decided when it
            // tries to resume.
            Verdict::Reload(reason) if !self.is_closing() => log_reload(room, reason),
            Verdict::Reload(_) => {}
        }

        let lost = LostSession {
            rejoin_frames: frame(verdict),
            is_leaving: matches!(verdict, Verdict::Leave(_)),
            client_at_boundary: self.client_frames.at_boundary(),
        };
        self.observer = None;
        lost
    }

    fn verdict(&self, shared: &ProxyState, room: RoomKey) -> Verdict<'_> {
        let Some(observer) = &self.observer else { return Verdict::Reload("the session was not observed") };
        let is_kept = |rules: &str| shared.modules.keeps_rules(room, rules);

        self.participant.verdict(observer, &shared.meeting_check.rejoin(), is_kept)
    }

    /// Returns whether the client has sent a Close frame.
    pub(super) fn is_closing(&self) -> bool {
        self.client_frames.closing()
    }

    /// Passes what is known about the session on to the tunnel through which the client will resume it.
    pub(super) fn suspend(&mut self, shared: &ProxyState, shard: ShardId) {
        let Some(mut observer) = self.observer.take() else { return };

        // A frozen shard never disconnects: its clients do, when their pings time out. A shard that is silent
        // or down therefore counts as failed even if it did not close the tunnel.
        let shards = shared.routing.router.shards();
        observer.shard_failed |= shards
            .get(shard)
            .is_some_and(|shard| shard.is_silent() || shard.health == ShardState::Down || !shard.can_carry_calls());

        if let Some((key, state)) = observer.suspend() {
            shared.sessions.publish(key, &state, shared.routing.cluster.as_ref());
        }
    }

    /// Returns whether the client may be resuming a session of the room's previous shard.
    pub(super) fn resumes_after_move(
        &self,
        shared: &ProxyState,
        (room, shard): (RoomKey, ShardId),
        request: &RequestInfo<'_>,
    ) -> bool {
        let is_resuming = parameter(request, b"previd=").is_some() && self.observer.is_some();
        is_resuming && has_just_moved(&shared.routing, room, shard, shared.routing.clock.now())
    }

    /// Relays the login until the shard accepts or refuses the resumption, for up to `RECENT_MOVE_TTL`. Before and
    /// after the call, `to_client` holds the bytes that are still to be sent, and starts at a message boundary.
    pub(super) async fn observe_resumption(
        &mut self,
        client: &mut (impl AsyncRead + AsyncWrite + Unpin),
        shard: &mut (impl AsyncRead + AsyncWrite + Unpin),
        to_client: &mut Vec<u8>,
        time_limit: Duration,
        shared: &ProxyState,
        room: RoomKey,
    ) -> io::Result<()> {
        let deadline = Instant::now() + RECENT_MOVE_TTL;
        let mut from_client = [0; 512];
        let mut total = 0;
        self.scan_shard(to_client);

        while total < MAX_LOGIN_BYTES {
            while let Some(length) = FrameScanner::default().scan_message(to_client) {
                let text = text_of(&to_client[..length]).filter(|text| text.contains("urn:xmpp:sm:3"));
                if text.is_some_and(|text| text.starts_with("<failed ")) {
                    return self.replace_refusal(client, to_client, time_limit, shared, room).await;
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
        shared: &ProxyState,
        room: RoomKey,
    ) -> io::Result<()> {
        if let Verdict::Reload(reason) = self.verdict(shared, room) {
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

        // Without an acknowledgement, the verdict is to reload.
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

fn log_reload(room: RoomKey, reason: &str) {
    tracing::debug!(%room, reason, "client of a moved room has to reload");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{self, name};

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
