//! The XMPP session in a tunnel.

mod evidence;
#[cfg(any(fuzzing, test, feature = "testing"))]
pub mod fuzzing;
mod join;
mod messages;
mod observer;
mod ping;
mod prediction;
mod rejoin;
mod resumption;

use std::{
    io,
    sync::Arc,
    task::Context,
    time::{Duration, Instant},
};

use futures_util::future::BoxFuture;
use proxy_http::{
    http1::Transport,
    info::RequestInfo,
    join_steps::party,
    limits::Reservation,
    meetings::{LostSession, XmppHooks},
    tunnel::frames::FrameScanner,
};
use proxy_routing::{
    prediction::{Prediction, Reason, Scenario},
    routing::Routed,
    shards::connect::ShardStream,
    tunnel_registry::HealthChange,
};
use router_core::{
    room::RoomKey,
    shard::{ShardId, ShardState},
};

pub(crate) use self::resumption::is_known_resumption;
use self::{
    evidence::MoveAction,
    join::JoinWatch,
    observer::Observer,
    ping::Ping,
    rejoin::{Participant, frame},
};
use crate::meetings::Meetings;

/// State of a tunnel that carries XMPP for a room.
pub(crate) struct XmppSession {
    meetings: Arc<Meetings>,
    participant: Participant,
    join: JoinWatch,
    /// Tracks the frame boundaries in the bytes that the client sends.
    client_frames: FrameScanner,
    /// Reads the session's messages to decide whether rejoining is safe. `None` if the client will not be asked to
    /// rejoin or to leave.
    observer: Option<Box<Observer>>,
    /// Whether the shard has refused to resume the session.
    was_refused: bool,
    ping: Ping,
    /// The Unix time from which the client cannot rejoin with its token.
    token_expiry: Option<i64>,
}

impl XmppSession {
    /// Returns `None` if the request has no room.
    pub(crate) fn new(
        meetings: Arc<Meetings>,
        routed: &Routed,
        request: &RequestInfo<'_>,
        started: Instant,
    ) -> Option<Self> {
        let participant = Participant::new(&routed.room.as_ref()?.1, request);
        let is_observed = participant.needs_observer(&meetings.check.rejoin());
        let observer = is_observed.then(|| Box::new(resumption::observer(&meetings, request)));

        let token = request.parameter(b"token=");
        let counters = meetings.routing.metrics.shard(routed.shard);
        Some(Self {
            meetings,
            participant,
            join: JoinWatch::new(counters, party(routed.key()), token.is_some(), started),
            client_frames: FrameScanner::default(),
            observer,
            was_refused: false,
            ping: Ping::default(),
            token_expiry: token.and_then(prediction::token_expiry),
        })
    }

    fn move_action(&self, room: RoomKey) -> MoveAction<'_> {
        self.decide_move_action(self.observer.as_deref(), |rules| self.meetings.modules.keeps_rules(room, rules))
    }

    /// Decides for both a move and a prediction.
    fn decide_move_action<'a>(&self, observer: Option<&'a Observer>, is_kept: impl Fn(&str) -> bool) -> MoveAction<'a> {
        let policy = self.meetings.check.rejoin();
        if let Some(observer) = observer {
            return self.participant.move_action(observer, &policy, is_kept);
        }

        MoveAction::Reload(match (policy.is_enabled(), policy.may_ask_later()) {
            (false, _) => Reason::RejoinOff,
            (true, false) => Reason::Application,
            (true, true) => Reason::Unobserved,
        })
    }
}

impl XmppHooks for XmppSession {
    fn scan_client(&mut self, bytes: &[u8]) {
        if self.client_frames.at_boundary() {
            self.join.scan_client(bytes);
        }

        self.client_frames.scan(bytes);
        if let Some(observer) = &mut self.observer {
            observer.scan_client(bytes);
        }
    }

    fn scan_shard(&mut self, bytes: &[u8]) {
        self.ping.cancel();
        self.join.scan_shard(bytes);
        if let Some(observer) = &mut self.observer {
            observer.scan_shard(bytes);
        }
    }

    fn resumes_after_failure(&self, pin: (RoomKey, ShardId), request: &RequestInfo<'_>) -> bool {
        let is_resuming = request.parameter(b"previd=").is_some() && self.observer.is_some();
        is_resuming && resumption::follows_failure(&self.meetings, pin)
    }

    fn relay_login<'a>(
        &'a mut self,
        client: &'a mut Transport,
        shard: &'a mut ShardStream,
        to_client: &'a mut Vec<u8>,
        time_limit: Duration,
        pin: (RoomKey, ShardId),
    ) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(self.observe_resumption(client, shard, to_client, time_limit, pin))
    }

    fn was_refused(&self) -> bool {
        self.was_refused
    }

    fn is_closing(&self) -> bool {
        self.client_frames.closing()
    }

    fn probe(&mut self, change: HealthChange) -> &'static [u8] {
        self.ping.cancel();

        let can_send = self.client_frames.at_boundary() && !self.is_closing();
        if change == HealthChange::Down && can_send { self.ping.start() } else { &[] }
    }

    fn is_shard_frozen(&mut self, cx: &mut Context<'_>) -> bool {
        self.ping.has_timed_out(cx)
    }

    fn shard_disconnected(&mut self) {
        if let Some(observer) = &mut self.observer {
            observer.shard_failed = true;
        }
    }

    fn held(&self) -> u32 {
        self.observer.as_deref().map_or(0, Observer::held)
    }

    fn account(&mut self, reservation: &mut Reservation) {
        let held = self.held();
        if held > 0 && reservation.hold_buffers(held).is_err() {
            self.observer = None;
        }
    }

    fn suspend(&mut self, shard: ShardId, has_left: bool) {
        self.join.has_left |= has_left;
        let Some(mut observer) = self.observer.take() else { return };

        // A frozen shard never disconnects: its clients do, when their pings time out. A shard that is silent
        // or down therefore counts as failed even if it did not close the tunnel.
        let routing = &self.meetings.routing;
        let shards = routing.router.shards();
        observer.shard_failed |= shards
            .get(shard)
            .is_some_and(|shard| shard.is_silent() || shard.health == ShardState::Down || !shard.can_carry_calls());

        if let Some((key, state)) = observer.suspend() {
            routing.sessions.publish(key, &state, routing.cluster.as_ref());
        }
    }

    fn end(&mut self, (room, shard): (RoomKey, ShardId)) -> LostSession {
        let Meetings { routing, modules, .. } = &*self.meetings;

        // Keep the old shard from reporting this session's end as a departure. If the resumption was refused, `shard`
        // is already the room's new shard, whose reports must still count.
        if let Some(name) = routing.router.shards().name(shard)
            && !self.was_refused
        {
            modules.freeze(room, name);
        }

        let action = self.move_action(room);
        match action {
            MoveAction::Rejoin(_) => {
                tracing::debug!(%room, "asking the client of a moved room to rejoin");
                routing.metrics.rejoin_requests.inc();
            }
            MoveAction::Leave(..) => {
                tracing::debug!(%room, "asking the recorder or mobile app of a moved room to leave");
            }
            // A client that is closing this tunnel is not logged here. Whether it has to reload is decided when it
            // tries to resume.
            MoveAction::Reload(reason) if !self.is_closing() => log_reload(room, reason),
            MoveAction::Reload(_) => {}
        }

        let lost = LostSession {
            rejoin_frames: frame(action),
            is_leaving: matches!(action, MoveAction::Leave(..)),
            client_at_boundary: self.client_frames.at_boundary(),
        };
        self.observer = None;
        lost
    }

    fn predict(&self, pin: (RoomKey, ShardId), age: Duration, scenario: &Scenario, prediction: &mut Prediction) {
        self.add_to(prediction, pin, age, scenario);
    }
}

fn log_reload(room: RoomKey, reason: Reason) {
    tracing::debug!(%room, %reason, "client of a moved room has to reload");
}
