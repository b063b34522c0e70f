//! Opens connections to shards and services.

mod attempts;
mod connect;

use std::{
    net::SocketAddr,
    time::{Duration, Instant},
};

use proxy_base::socket_options;
use proxy_routing::{
    routing::{PinOutcome, Routed, service::Service},
    shards::connect::ShardStream,
    tunnel_registry::HealthChange,
};
use tokio::{
    net::TcpStream,
    time::{sleep_until, timeout},
};

pub(crate) use self::attempts::Attempts;
use self::{attempts::Next, connect::ConnectFailure};
use crate::{ProxyState, http1::refusal::Refusal, limits::ShardPermit};

/// The `TCP_USER_TIMEOUT` of a tunnel while its shard fails its health checks. TCP keepalive is enabled for as long as
/// the shard is down, so that the timeout also applies to idle tunnels.
const SHARD_DOWN_USER_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between TCP keepalives to a shard that is down.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// A new connection to a shard.
#[derive(Debug)]
pub(crate) struct Dialled {
    pub(crate) stream: ShardStream,
    pub(crate) address: SocketAddr,
    /// Time taken to connect.
    pub(crate) took: Duration,
}

/// Connects to the request's shard. If the request may fail over to another shard, `routed` and `permit` are updated to
/// match. `client` holds the addresses for a PROXY header. `on_failure` counts each failed connection attempt.
///
/// # Errors
/// Fails if no attempt succeeds.
pub(crate) async fn dial(
    shared: &ProxyState,
    routed: &mut Routed,
    permit: &mut Option<ShardPermit>,
    attempts: &mut Attempts,
    client: Option<(SocketAddr, SocketAddr)>,
    on_failure: impl Fn(&Routed),
) -> Result<Dialled, Refusal> {
    let mut is_retry = false;
    loop {
        let address = next_address(shared, routed, permit, attempts).await?;
        if std::mem::replace(&mut is_retry, true) {
            shared.counters(routed).record_retry();
        }

        let began = Instant::now();
        let result = connect::to(shared, routed, attempts, address, client).await;
        // A long wait in a shard's queue must not use up the retries.
        attempts.exclude(began.elapsed().saturating_sub(shared.settings.load().upstream.connect_timeout));

        match result {
            Ok(stream) => {
                let took = began.elapsed();
                shared.counters(routed).connected_in(took);
                return Ok(Dialled { stream, address, took });
            }
            Err(ConnectFailure::Final(refusal)) => return Err(refusal),
            Err(ConnectFailure::Retryable(reason)) => {
                tracing::debug!(%address, attempt = attempts.count(), "connect failed: {reason}");

                on_failure(routed);
                shared.report_failure(routed.shard);
                if attempts.is_complete() {
                    shared.fail_over(routed, &attempts.shards(), permit)?;
                }
            }
        }
    }
}

/// Prepares a new connection for ordinary requests. TCP keepalive detects a lost server while a request waits for its
/// response. Closing with a reset, as HAProxy does, keeps cancelled requests from blocking a port for a minute each.
pub(crate) fn configure_for_requests(tcp: &TcpStream, delivery_timeout: Option<Duration>) {
    const KEEPALIVE: socket2::TcpKeepalive = socket2::TcpKeepalive::new()
        .with_time(Duration::from_secs(60))
        .with_interval(Duration::from_secs(10))
        .with_retries(3);

    // This fails only if the connection is already closed, which the first write reports.
    let _ = socket2::SockRef::from(tcp).set_tcp_keepalive(&KEEPALIVE);
    socket_options::reset_on_close(tcp, true);
    socket_options::limit_delivery_time(tcp, delivery_timeout);
}

/// Returns the next address to connect to, after waiting for any retry delay.
///
/// # Errors
/// Fails once the attempts or the time limit are exhausted.
async fn next_address(
    shared: &ProxyState,
    routed: &mut Routed,
    permit: &mut Option<ShardPermit>,
    attempts: &mut Attempts,
) -> Result<SocketAddr, Refusal> {
    if let Some(service) = &routed.service {
        // Boxed, so that it does not enlarge the future of every request to a shard.
        return Box::pin(next_service_address(shared, service, attempts)).await;
    }

    // The room may have moved during a long attempt, after which the retry is due without a wait.
    let is_retry = attempts.count() > 0 && routed.pin != PinOutcome::Previewed;
    if is_retry && routed.key().is_some_and(|room| shared.routing.has_left(room, routed.shard)) {
        attempts.take_untried();
        Box::pin(shared.route_again(routed, permit)).await?;
    }

    // After a failure, the shard's other addresses are tried concurrently, because in sequence each could take a whole
    // timeout. The test connections lack this client's PROXY header, so they are discarded and the caller connects
    // again to the first reachable address.
    let untried = attempts.take_untried();
    if !untried.is_empty() {
        let connect_timeout = shared.settings.load().upstream.connect_timeout;
        // Boxed, so that this rare step does not enlarge the future of every request.
        if let Ok(Some(address)) = Box::pin(timeout(connect_timeout, shared.connector.first_reachable(&untried))).await
        {
            return Ok(address);
        }

        shared.fail_over(routed, &attempts.shards(), permit)?;
    }

    loop {
        let next = {
            let shard = routed.shard().ok_or(Refusal::NoShard)?;
            attempts.next(shard.id, &shard.addresses, &shared.settings.load().upstream, Instant::now())
        };
        match next {
            Next::Connect(address) => return Ok(address),
            Next::GiveUp => return Err(Refusal::Unreachable),
            Next::Wait(until) => {
                sleep_until(until.into()).await;
                // The shard may have been marked down during the wait.
                shared.route_again(routed, permit).await?;
                attempts.exclude(until.elapsed());
            }
        }
    }
}

/// Returns the next server of a service. Each address is tried once.
async fn next_service_address(
    shared: &ProxyState,
    service: &Service,
    attempts: &mut Attempts,
) -> Result<SocketAddr, Refusal> {
    if let Some(failed) = attempts.servers().last() {
        service.record_failure(*failed);
    }

    let lookup_timeout = shared.settings.load().upstream.connect_timeout;
    let address = service.next_address(attempts.servers(), lookup_timeout).await.ok_or(Refusal::Unreachable)?;
    attempts.add_server(address);
    Ok(address)
}

/// Enables TCP keepalive on a tunnel while its shard is down, and disables it on recovery. Working tunnels stay open,
/// because an overloaded shard may still serve its participants. Dead tunnels time out quickly, so that their clients
/// reconnect to another shard. `limit` is the timeout for a healthy shard.
pub(crate) fn set_keepalive_for_shard_health(tunnel: &TcpStream, shard_health: HealthChange, limit: Duration) {
    let socket = socket2::SockRef::from(tunnel);
    let down = shard_health == HealthChange::Down;
    let result = match down {
        true => socket.set_tcp_keepalive(
            &socket2::TcpKeepalive::new().with_time(KEEPALIVE_INTERVAL).with_interval(KEEPALIVE_INTERVAL),
        ),
        false => socket.set_keepalive(false),
    };

    #[cfg(target_os = "linux")]
    let result = result.and(socket.set_tcp_user_timeout(Some(if down { SHARD_DOWN_USER_TIMEOUT } else { limit })));

    if let Err(error) = result {
        tracing::debug!("failed to configure TCP keepalive for a tunnel: {error}");
    }
}
