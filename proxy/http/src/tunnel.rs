//! Tunnels: WebSocket connections that the proxy relays without pingora. `docs/architecture.md` explains why.

mod attempt;
pub mod frames;
#[cfg(any(fuzzing, test, feature = "testing"))]
pub mod fuzzing;
pub mod handshake;
pub(crate) mod opaque;
mod outcome;
mod relay;
mod session;

use std::{
    fmt, io,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use proxy_base::{
    metrics::{RequestOutcome, TunnelOutcome},
    socket_options,
    stream::OverTcp,
};
use proxy_routing::{
    routing::{PinOutcome, Routed},
    shards::connect::ShardStream,
};
use router_core::shard::ShardId;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{sleep, timeout},
};

use self::{
    attempt::attempt,
    handshake::{UpgradeError, UpgradeResponse},
    outcome::AttemptOutcome,
    relay::Relay,
    session::Session,
};
use super::limits::{Reservation, TRANSFER_BYTES};
use crate::{
    ProxyState,
    access_log::{self, EndedRequest, Served},
    grace::{RESTART_TIMEOUT, wait_for_restart},
    http1::{
        client::ClientStream, forwarded::Origin, linger::close_gracefully, refusal::Refusal, response::set_headers,
        response_body::ResponseBody, transport::Transport,
    },
    info::{GeneratedId, RequestInfo},
    limits::ShardPermit,
};

/// Timeout for writing the response head to the client. `front.write_timeout` applies if it is shorter.
const HEAD_WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Duration for which a room's WebSocket upgrade is retried while health checks have not yet marked its shard as down.
/// Retrying in the proxy is faster, because a refused client waits 3 to 9 s before it tries again.
const UPGRADE_RETRY_TIMEOUT: Duration = Duration::from_secs(4);
/// Delay between two attempts to open a tunnel.
const RETRY_DELAY: Duration = Duration::from_millis(400);

/// A WebSocket upgrade request that has been routed.
#[derive(Debug)]
pub(crate) struct Upgrade<'a> {
    /// The validated request head.
    pub(crate) head: &'a [u8],
    pub(crate) origin: Origin,
    pub(crate) routed: Routed,
    /// Connection permit for the shard, if shards have a connection limit.
    pub(crate) permit: Option<ShardPermit>,
    pub(crate) reservation: Reservation,
    pub(crate) request: &'a RequestInfo<'a>,
    pub(crate) generated_id: GeneratedId,
    /// Source and destination for the PROXY header, if one is sent.
    pub(crate) proxy_addresses: Option<(SocketAddr, SocketAddr)>,
    /// Time at which the request head was fully received.
    pub(crate) started: Instant,
    /// Number of connection attempts across all shards.
    pub(crate) attempts: u32,
}

impl Upgrade<'_> {
    /// Writes the access log line for the upgrade request.
    fn log(&self, shared: &ProxyState, client: SocketAddr, served: Served, error: Option<&dyn fmt::Display>) {
        let ended = EndedRequest {
            client,
            request: self.request,
            generated_id: &self.generated_id,
            routed: Some(&self.routed),
            route: self.routed.route(),
            is_health_check: false,
            attempts: self.attempts,
            connect: None,
            response: None,
            total: self.started.elapsed(),
            served,
            error,
        };
        if served.status == 101 { access_log::websocket(shared, &ended) } else { access_log::request(shared, &ended) }
    }
}

/// Counts the outcome of an upgrade or connection attempt. Shards and routes have different labels for it.
fn count(shared: &ProxyState, routed: &Routed, for_shard: TunnelOutcome, for_route: RequestOutcome) {
    match routed.route() {
        Some(route) => shared.metrics.routes.request(route, for_route),
        None => shared.counters(routed).tunnels.inc(for_shard),
    }
}

/// Opens a tunnel and spawns its task, or sends an error response and closes the connection.
pub(crate) async fn open(shared: &Arc<ProxyState>, mut client: ClientStream, mut upgrade: Upgrade<'_>) {
    let time_limit = shared.settings.load().tunnels.handshake_timeout;
    let is_resuming = shared.meetings.is_known_resumption(upgrade.request);
    let mut deadline =
        if is_resuming { upgrade.started + RESTART_TIMEOUT } else { Instant::now() + UPGRADE_RETRY_TIMEOUT };
    let mut searched = Vec::new();
    let arrival = upgrade.routed.key().and_then(|room| shared.tunnels.arrivals.begin(room));

    let mut outcome = loop {
        let attempt_started = Instant::now();
        let outcome = attempt(shared, &mut client, &mut upgrade, time_limit).await;
        if upgrade.routed.pin == PinOutcome::SearchesBridge
            && outcome.is_failure()
            && search_next_shard(shared, &mut upgrade, &mut searched)
        {
            continue;
        }

        // Time spent waiting for a busy shard, or for one that the room is leaving, does not count towards the deadline.
        let is_abandoned = matches!(outcome, AttemptOutcome::Failed(_, Some(UpgradeError::Abandoned)));
        let counted = if is_abandoned { Duration::ZERO } else { shared.settings.load().upstream.connect_timeout };
        deadline += attempt_started.elapsed().saturating_sub(counted);

        let may_retry =
            upgrade.routed.room.is_some() && outcome.is_retryable() && Instant::now() + RETRY_DELAY <= deadline;
        if !may_retry {
            break outcome;
        }

        tokio::select! {
            () = wait_before_retry(shared, &upgrade, is_resuming) => {}
            () = client.disconnected() => break AttemptOutcome::ClientGone,
        }

        let routing_started = Instant::now();
        if let Err(refusal) = shared.route_again(&mut upgrade.routed, &mut upgrade.permit).await {
            break AttemptOutcome::Failed(refusal, None);
        }
        // Time spent waiting for the shard to recover in its grace period does not count towards the deadline.
        deadline += routing_started.elapsed();
    };

    if let Some(arrival) = arrival
        && outcome.is_shard_fault()
    {
        arrival.fail();
    }
    outcome.record_join(shared, &upgrade.routed, upgrade.request);

    if let AttemptOutcome::Responded(_, response) = &mut outcome {
        set_headers(&mut response.head, upgrade.routed.response_headers(&shared.settings.load().front));
    }

    match outcome {
        AttemptOutcome::Responded(shard, response) if response.status == 101 => {
            upgrade.log(shared, client.peer(), Served { status: response.status, bytes: 0 }, None);
            if let Some(route) = upgrade.routed.route() {
                shared.metrics.routes.request(route, RequestOutcome::Informational);
            }

            let is_tls = client.is_tls();
            client.permit.reservation.become_tunnel(upgrade.reservation, is_tls);
            start(shared, client, shard, response, upgrade.request, (upgrade.routed, upgrade.permit)).await;
        }
        AttemptOutcome::Responded(shard, response) => {
            count(shared, &upgrade.routed, TunnelOutcome::Refused, RequestOutcome::from_status(response.status));

            // A server that ignores the upgrade may respond with a large file, so the response needs buffers like any
            // download.
            socket_options::fix_receive_buffer(shard.tcp());
            if response.status < 300 && upgrade.reservation.hold_buffers(TRANSFER_BYTES).is_err() {
                return refuse(shared, &upgrade.routed, client, Refusal::Overloaded).await;
            }

            forward_rejection(shared, &upgrade, client, shard, response, time_limit).await;
        }
        AttemptOutcome::Failed(refusal, cause) => {
            let refusal = refusal.for_destination(upgrade.routed.service.is_some());
            let error: &dyn fmt::Display = match &cause {
                Some(error) => error,
                None => &refusal,
            };

            upgrade.log(shared, client.peer(), Served { status: refusal.status(), bytes: 0 }, Some(error));
            refuse(shared, &upgrade.routed, client, refusal).await;
        }
        AttemptOutcome::ClientGone => {
            count(shared, &upgrade.routed, TunnelOutcome::ClientGone, RequestOutcome::ClientGone);
        }
    }
}

async fn wait_before_retry(shared: &ProxyState, upgrade: &Upgrade<'_>, is_resuming: bool) {
    sleep(RETRY_DELAY).await;

    if is_resuming && let Some(room) = upgrade.routed.key() {
        wait_for_restart(&shared.routing, room, upgrade.started).await;
    }
}

/// Selects the next shard to try for a WebSocket to a bridge whose shard is unknown. Shards without a free permit are
/// skipped. Returns `false` if no shard is left.
fn search_next_shard(shared: &ProxyState, upgrade: &mut Upgrade<'_>, searched: &mut Vec<ShardId>) -> bool {
    searched.push(upgrade.routed.shard);
    while let Some(next) = shared.routing.next_bridge_shard(&upgrade.routed, searched) {
        if let Ok(permit) = shared.try_acquire_permit(&next) {
            upgrade.routed = next;
            upgrade.permit = permit;
            return true;
        }

        searched.push(next.shard);
    }

    false
}

async fn refuse(shared: &ProxyState, routed: &Routed, client: ClientStream, refusal: Refusal) {
    shared.metrics.refusals.inc(refusal.label());
    let front = &shared.settings.load_full().front;
    let response =
        refusal.response(front.error_page.as_ref(), false).to_http1(b"GET", true, routed.response_headers(front));
    client.respond_and_close(&response).await;
}

/// Forwards the 101 response and moves both sockets into a new task, so that the much larger connection task can be
/// freed.
async fn start(
    shared: &Arc<ProxyState>,
    client: ClientStream,
    mut shard: ShardStream,
    mut response: UpgradeResponse,
    request: &RequestInfo<'_>,
    (routed, permit): (Routed, Option<ShardPermit>),
) {
    let time_limit = {
        let settings = shared.settings.load();
        shared.tunnels.set_buffer_max(settings.tunnels.buffer_max_bytes);
        socket_options::limit_delivery_time(shard.tcp(), Some(settings.response_timeout(&routed)));
        settings.front.write_timeout.min(HEAD_WRITE_TIMEOUT)
    };

    let peer = client.peer();
    let (mut client, client_bytes, connection_permit) = client.into_parts();
    let mut xmpp = if response.xmpp { Arc::clone(&shared.meetings).follow_tunnel(&routed, request) } else { None };
    if let Some(xmpp) = &mut xmpp {
        xmpp.scan_client(&client_bytes);
    }

    let mut result = handshake::send(&mut client, &response.head, time_limit).await;
    if let Some(xmpp) = &mut xmpp
        && result.is_ok()
        && client_bytes.is_empty()
        && let Some(room) = routed.key()
        && xmpp.resumes_after_failure((room, routed.shard), request)
    {
        result = xmpp.relay_login(&mut client, &mut shard, &mut response.rest, time_limit, (room, routed.shard)).await;
    } else if let Some(xmpp) = &mut xmpp {
        xmpp.scan_shard(&response.rest);
    }

    if result.is_err() {
        socket_options::reset_on_close(shard.tcp(), true);
        shared.counters(&routed).tunnels.inc(TunnelOutcome::ClientGone);
        return;
    }

    // Spawn a separate task type for each transport combination, to keep plain TCP tunnels as small as possible.
    match (client, shard) {
        (Transport::Plain(tcp), ShardStream::Plain(shard)) => {
            let relay = |registered| Relay::new(tcp, shard, &client_bytes, &response.rest, registered);
            tokio::spawn(Session::open(shared, relay, &routed, (peer, xmpp), (connection_permit, permit)));
        }
        (Transport::Tls(tls), ShardStream::Plain(shard)) => {
            let relay = |registered| Relay::new(tls, shard, &client_bytes, &response.rest, registered);
            tokio::spawn(Session::open(shared, relay, &routed, (peer, xmpp), (connection_permit, permit)));
        }
        (client, ShardStream::Tls(shard)) => {
            let relay = |registered| Relay::new(client, shard, &client_bytes, &response.rest, registered);
            tokio::spawn(Session::open(shared, relay, &routed, (peer, xmpp), (connection_permit, permit)));
        }
    }
}

/// Forwards a shard's response other than 101, logs it, and closes the connection.
async fn forward_rejection(
    shared: &ProxyState,
    upgrade: &Upgrade<'_>,
    client: ClientStream,
    mut shard: ShardStream,
    response: UpgradeResponse,
    time_limit: Duration,
) {
    let peer = client.peer();
    let mut served = Served { status: response.status, bytes: 0 };
    let (mut client, _, mut permit) = client.into_parts();
    let UpgradeResponse { head, rest: mut part, mut body, .. } = response;

    let pass = async {
        client.write_all(&head).await?;
        loop {
            let body_len = body.take(&part).map_err(io::Error::other)?;
            client.write_all(&part[..body_len]).await?;
            served.bytes += body_len as u64;
            part.clear();
            if body.is_complete() || shard.read_buf(&mut part).await? == 0 {
                return io::Result::Ok(());
            }
        }
    };

    let result = timeout(time_limit, pass).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
    let error: Option<&dyn fmt::Display> = match &result {
        Ok(()) if body.is_complete() || body == ResponseBody::UntilClose => None,
        Ok(()) => Some(&"the server closed the connection"),
        Err(error) => Some(error),
    };
    upgrade.log(shared, peer, served, error);

    match result {
        Ok(()) => close_gracefully(&mut client, peer, &mut permit.reservation).await,
        _ if body == ResponseBody::UntilClose => client.reset_on_drop(),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use proxy_routing::fixtures::sockets;

    use super::*;

    #[tokio::test]
    async fn writing_101_times_out_if_client_never_reads() {
        let (mut client, mut accepted) = sockets().await;
        // Fill the socket buffers, as unread responses to earlier requests would.
        let mut unread = 0;
        loop {
            accepted.writable().await.unwrap();
            match accepted.try_write(&[b'x'; 65_536]) {
                Ok(written) => unread += written,
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => panic!("{error}"),
            }
        }
        let (head, time_limit) = (b"HTTP/1.1 101 Switching Protocols\r\n\r\n", Duration::from_millis(300));
        let began = Instant::now();
        assert!(
            handshake::send(&mut accepted, head, time_limit).await.is_err(),
            "the write succeeded despite {unread} unread bytes"
        );
        assert!(began.elapsed() >= time_limit && began.elapsed() < Duration::from_secs(10));

        // A client that reads the backlog eventually receives the head.
        let reading = async {
            let mut received = vec![0; unread + head.len()];
            client.read_exact(&mut received).await.unwrap();
            assert!(received.ends_with(head));
        };
        let (head_written, ()) = tokio::join!(handshake::send(&mut accepted, head, Duration::from_secs(10)), reading);
        head_written.unwrap();
    }
}
