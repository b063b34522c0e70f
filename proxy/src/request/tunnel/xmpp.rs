//! The XMPP session in a tunnel.

mod prediction;
mod resumption;

use router_core::{
    room::RoomKey,
    shard::{ShardId, ShardState},
};

pub(crate) use self::resumption::is_known_resumption;
use super::{
    evidence::Verdict,
    frames::FrameScanner,
    join::JoinWatch,
    observer::Observer,
    ping::Ping,
    rejoin::{Participant, frame},
    relay::LostSession,
};
use crate::{
    prediction::Reason,
    request::{ProxyState, info::RequestInfo, join_steps::party, limits::Reservation},
    routing::Routed,
    tunnel_registry::HealthChange,
};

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
    /// The Unix time from which the client cannot rejoin with its token.
    token_expiry: Option<i64>,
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
        let is_observed = participant.needs_observer(&shared.meeting_check.rejoin());
        let observer = is_observed.then(|| Box::new(resumption::observer(shared, request)));

        let token = request.parameter(b"token=");
        let mut session = Self {
            participant,
            join: JoinWatch::new(shared.counters(routed), party(routed.key()), token.is_some()),
            client_frames: FrameScanner::default(),
            observer,
            was_refused: false,
            ping: Ping::default(),
            token_expiry: token.and_then(prediction::token_expiry),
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
            Verdict::Leave(..) => tracing::debug!(%room, "asking the recorder or mobile app of a moved room to leave"),
            // A client that is closing this tunnel is not logged here. Whether it has to reload is decided when it
            // tries to resume.
            Verdict::Reload(reason) if !self.is_closing() => log_reload(room, reason),
            Verdict::Reload(_) => {}
        }

        let lost = LostSession {
            rejoin_frames: frame(verdict),
            is_leaving: matches!(verdict, Verdict::Leave(..)),
            client_at_boundary: self.client_frames.at_boundary(),
        };
        self.observer = None;
        lost
    }

    fn verdict(&self, shared: &ProxyState, room: RoomKey) -> Verdict<'_> {
        self.verdict_from(self.observer.as_deref(), shared, |rules| shared.modules.keeps_rules(room, rules))
    }

    /// Decides for both a move and a prediction.
    fn verdict_from<'a>(
        &self,
        observer: Option<&'a Observer>,
        shared: &ProxyState,
        is_kept: impl Fn(&str) -> bool,
    ) -> Verdict<'a> {
        let policy = shared.meeting_check.rejoin();
        if let Some(observer) = observer {
            return self.participant.verdict(observer, &policy, is_kept);
        }

        Verdict::Reload(match (policy.is_enabled(), policy.may_ask_later()) {
            (false, _) => Reason::RejoinOff,
            (true, false) => Reason::Application,
            (true, true) => Reason::Unobserved,
        })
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
}

fn log_reload(room: RoomKey, reason: Reason) {
    tracing::debug!(%room, %reason, "client of a moved room has to reload");
}
