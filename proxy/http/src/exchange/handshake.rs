//! The exchange of a WebSocket handshake, which has further attempts and a longer timeout.
//!
//! Jitsi's client waits for minutes, but after a failed handshake it pauses for 3 to 9 s or reloads. So the proxy waits
//! and retries in its place.

use std::time::{Duration, Instant};

use bytes::BytesMut;
use proxy_base::socket_options;
use proxy_routing::{
    joining,
    metrics::{JoinOutcome, TunnelOutcome},
    routing::{PinOutcome, Routed},
    shards::connect::ShardStream,
};
use router_core::shard::ShardId;
use tokio::time::sleep;

use super::{Admitted, Client, Exchange, ExchangeFailure, outcome, server::Server};
use crate::{
    ProxyState,
    grace::{RESTART_TIMEOUT, wait_for_restart},
    http1::{refusal::Refusal, response::LocalResponse},
    join_steps,
    limits::{Reservation, ShardPermit},
    rules::response::{ResponseError, ResponseHead},
    upstream::Attempts,
};

/// Duration for which a room's handshake is retried while health checks have not yet marked its shard as down.
const RETRY_TIMEOUT: Duration = Duration::from_secs(4);
const RETRY_DELAY: Duration = Duration::from_millis(400);
/// Timeout for a room's handshake with a slow shard. It is the default of nginx's `proxy_read_timeout`.
const SLOW_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(60);

type Attempt = Result<(Server, ResponseHead), ExchangeFailure>;

/// A connection on which the server has accepted a WebSocket.
pub(crate) struct Upgraded {
    pub(crate) stream: ShardStream,
    /// The response head, which the client has yet to receive.
    pub(crate) head: Vec<u8>,
    /// The frames that followed the head.
    pub(crate) frames: BytesMut,
    pub(crate) is_xmpp: bool,
    /// The time at which the client's request arrived.
    pub(crate) started: Instant,
    pub(crate) routed: Routed,
    pub(crate) permit: Option<ShardPermit>,
    pub(crate) reservation: Reservation,
}

impl Exchange<'_> {
    /// Forwards a WebSocket handshake, and records its outcome. Returns `None` if the client has received a rejection.
    ///
    /// # Errors
    /// As for [`Self::run`].
    pub(crate) async fn upgrade(
        &mut self,
        client: &mut impl Client,
    ) -> Result<Option<Upgraded>, Option<LocalResponse>> {
        let arrival = self.routed.key().and_then(|room| self.admitted.shared.tunnels.arrivals.begin(room));
        let attempt = self.attempt_until_final(client).await;
        if let Some(arrival) = arrival.filter(|_| is_shard_fault(&attempt)) {
            arrival.fail();
        }
        self.record_join(&attempt);

        let result = match attempt {
            Ok((server, head)) if head.status == 101 => self.switch(server, &head).map(Some),
            Ok((server, head)) => Box::pin(self.relay(client, server, &head)).await.map(|()| None),
            Err(failure) => Err(failure),
        };
        match result {
            Ok(upgraded) => self.finish(Ok(())).map(|()| upgraded),
            Err(failure) => self.finish(Err(failure)).map(|()| None),
        }
    }

    fn switch(&mut self, server: Server, head: &ResponseHead) -> Result<Upgraded, ExchangeFailure> {
        let (stream, frames) = server.into_upgraded().ok_or(ResponseError::Switch)?;
        (self.served.status, self.response_time) = (head.status, Some(self.admitted.started.elapsed()));

        let mut bytes = Vec::with_capacity(512);
        self.admitted.response(&self.routed, head, false).write_http1(&mut bytes);
        Ok(Upgraded {
            stream,
            head: bytes,
            frames,
            is_xmpp: head.value("sec-websocket-protocol") == Some(b"xmpp"),
            started: self.admitted.started,
            routed: self.routed.clone(),
            permit: self.permit.take(),
            reservation: self.reservation.take(),
        })
    }

    async fn attempt_until_final(&mut self, client: &mut impl Client) -> Attempt {
        let Admitted { shared, settings, request, started, .. } = self.admitted;
        let is_resuming = shared.meetings.is_known_resumption(request);
        let mut deadline = if is_resuming { started + RESTART_TIMEOUT } else { Instant::now() + RETRY_TIMEOUT };
        let mut searched = Vec::new();

        loop {
            let began = Instant::now();
            let attempt = self.attempt(client).await;

            // Time spent waiting for a busy shard, or for one that the room is leaving, does not count.
            let is_abandoned = matches!(attempt, Err(ExchangeFailure::Abandoned));
            let counted = if is_abandoned { Duration::ZERO } else { settings.upstream.connect_timeout };
            deadline += began.elapsed().saturating_sub(counted);

            let searches = self.routed.pin == PinOutcome::SearchesBridge && is_failure(&attempt);
            let other = searches.then(|| self.next_bridge_shard(&mut searched)).flatten();
            let may_retry = self.routed.room.is_some() && is_temporary(&attempt);
            if other.is_none() && !(may_retry && Instant::now() + RETRY_DELAY <= deadline) {
                return attempt;
            }

            if let Some(failure) = attempt.err() {
                outcome::count(shared, request, &self.routed, failure.outcome());
            }
            if let Some(other) = other {
                (self.routed, self.permit) = other;
                continue;
            }

            let resumed_room = self.routed.key().filter(|_| is_resuming);
            let pause = async {
                sleep(RETRY_DELAY).await;
                if let Some(room) = resumed_room {
                    wait_for_restart(&shared.routing, room, started).await;
                }
            };
            tokio::select! {
                () = pause => {}
                () = client.gone() => return Err(ExchangeFailure::ClientGone),
            }

            // Time spent waiting for the shard to recover in its grace period does not count either.
            let began = Instant::now();
            shared.route_again(&mut self.routed, &mut self.permit).await?;
            deadline += began.elapsed();
        }
    }

    async fn attempt(&mut self, client: &mut impl Client) -> Attempt {
        // A room's handshake is retried as a whole, so it tries each shard only once here.
        let attempts = if self.routed.room.is_some() { Attempts::single_round() } else { Attempts::default() };
        let connection = self.connect(client, attempts).await?;
        let mut server = self.start(connection, None)?;

        let Admitted { shared, settings, .. } = self.admitted;
        let routed = self.routed.clone();
        let give_up = give_up(shared, &routed, settings.tunnels.handshake_timeout);
        let head = tokio::select! {
            biased;
            head = self.read_head(client, &mut server, None) => head,
            failure = give_up => Err(failure),
        };

        if !head.as_ref().is_ok_and(|head| head.status == 101) {
            server.with_socket(|socket| socket_options::reset_on_close(socket.tcp(), true));
        }
        match head {
            Ok(head) => Ok((server, head)),
            Err(failure) => Err(Box::pin(self.explain_close(&mut server, failure)).await),
        }
    }

    /// Selects the next shard to try for a bridge whose shard is unknown. Shards without a free permit are skipped.
    fn next_bridge_shard(&self, searched: &mut Vec<ShardId>) -> Option<(Routed, Option<ShardPermit>)> {
        let shared = self.admitted.shared;
        searched.push(self.routed.shard);

        loop {
            let next = shared.routing.next_bridge_shard(&self.routed, searched)?;
            match shared.try_acquire_permit(&next) {
                Ok(permit) => return Some((next, permit)),
                Err(_) => searched.push(next.shard),
            }
        }
    }

    /// Records the last attempt as a step of joining.
    fn record_join(&self, attempt: &Attempt) {
        let Admitted { shared, request, .. } = self.admitted;
        let is_join = self.routed.room.is_some() && request.url.path.ends_with(b"/xmpp-websocket");
        if is_join && is_failure(attempt) {
            shared.counters(&self.routed).joins.inc(JoinOutcome::NoWebSocket);
        }

        let result = match attempt {
            Ok((_, head)) if head.status == 101 => Ok(()),
            Ok((_, head)) => Err(joining::JoinFailure::Status(head.status)),
            Err(_) if is_shard_fault(attempt) => Err(joining::JoinFailure::NoResponse),
            Err(_) => return,
        };
        join_steps::record_websocket(shared, &self.routed, request, result);
    }
}

/// Returns whether the shard has rejected the upgrade or has failed.
fn is_failure(attempt: &Attempt) -> bool {
    attempt.as_ref().map_or_else(|failure| failure.refusal().is_some(), |(_, head)| head.status != 101)
}

/// Returns whether a failure may pass, as during a restart of the shard's web server or Prosody.
fn is_temporary(attempt: &Attempt) -> bool {
    match attempt {
        Ok((_, head)) => matches!(head.status, 502..=504),
        Err(ExchangeFailure::Response(ResponseError::Switch)) => false,
        Err(failure) => matches!(failure.refusal(), Some(Refusal::Unreachable | Refusal::ShardBroken)),
    }
}

fn is_shard_fault(attempt: &Attempt) -> bool {
    is_temporary(attempt) || matches!(attempt, Err(ExchangeFailure::Refused(Refusal::ShardTimeout)))
}

/// Resolves when a handshake should no longer wait for its response. A room's handshake waits for a busy shard for as
/// long as the room does.
async fn give_up(shared: &ProxyState, routed: &Routed, time_limit: Duration) -> ExchangeFailure {
    let started = Instant::now();
    if routed.room.is_none() {
        sleep(time_limit).await;
        return Refusal::ShardTimeout.into();
    }

    let opened = || shared.counters(routed).tunnels.get(TunnelOutcome::Opened).get();
    let opened_before = opened();

    let mut deadline = started + time_limit;
    while Instant::now() < deadline {
        sleep(RETRY_DELAY.min(time_limit)).await;

        if shared.routing.is_abandoned(routed) {
            return ExchangeFailure::Abandoned;
        }

        // A shard that works through a crowd may still pass its checks.
        let is_slow = shared.routing.router.shards().get(routed.shard).is_some_and(|shard| shard.slowness().is_some());
        if is_slow || opened() != opened_before {
            deadline = started + time_limit.max(SLOW_HANDSHAKE_TIMEOUT);
        }
    }
    Refusal::ShardTimeout.into()
}
