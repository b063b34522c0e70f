//! Relayed connections for `tls.turn` and `tls.passthrough`: tunnels whose data the proxy does not interpret.

use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::{Duration, Instant},
};

use common::metrics::Label;
use proxy_base::{
    local_error,
    log::access::{self, TARGET},
};
use proxy_config::AccessLog;
use proxy_routing::{routing::NO_SHARD, shards::connect::ShardStream, tunnel_registry::CloseCause};
use tokio::time::timeout;

use super::relay::{ByteCounts, Relay, SessionStatus, TunnelEnd};
use crate::{
    ProxyState,
    http1::{Transport, client::ClientStream},
    limits::{ConnectionPermit, Cost, Destination},
    metrics::{FrontRefusal, RelayCounters, RelayDirection, RelayEnd},
    settings::{RelayServer, Settings},
};

/// Connects to `server` and spawns the task that relays the client's data to it, starting with the data that has
/// already been read. Closes the client's connection if the client is denied or the server is unreachable.
pub(crate) async fn open(shared: &Arc<ProxyState>, client: ClientStream, server: &RelayServer, settings: &Settings) {
    let peer = client.peer();
    if settings.routes.denies(peer.ip()) {
        shared.metrics.refusals.inc(FrontRefusal::Denied);
        return tracing::debug!(client = %peer, server = server.name, "connection closed: the client is in front.deny");
    }

    // This fails only if the client has disconnected.
    let Some(addresses) = client.addresses() else { return };
    let cost = Cost::upstream(Destination::Relay, false, false);
    let Ok(reservation) = shared.budgets.reserve(client.permit.reservation.source(), cost) else {
        return shared.metrics.refusals.inc(FrontRefusal::Overloaded);
    };

    // Register before connecting, so that a drain also waits for this connection.
    let registered = shared.tunnels.register_relay(NO_SHARD);
    let counters = shared.metrics.relays.server(&server.name);
    let upstream = match connect(server, addresses, settings.upstream.connect_timeout).await {
        Ok(upstream) => upstream,
        Err(error) if local_error::is_local(&error) => return shared.metrics.refusals.inc(FrontRefusal::Overloaded),
        Err(error) => {
            if let Some(times) = counters.record_failure(&error.to_string()) {
                let RelayServer { name, field, address, .. } = server;
                tracing::warn!(client = %peer, server = name, %address, times,
                    "connection closed: cannot connect to the server in {field}: {error}");
            }
            return;
        }
    };

    counters.record_open();
    shared.tunnels.set_buffer_max(settings.tunnels.buffer_max_bytes);
    let (transport, already_read, mut permit) = client.into_parts();
    permit.reservation.become_tunnel(reservation, transport.is_tls());

    let bookkeeping = Bookkeeping { counters, shared: Arc::clone(shared), opened: Instant::now(), peer, permit };
    let relay = Relay::new(transport, upstream, &already_read, &[], registered);
    // Relay in a new task, so that the much larger task that serves HTTP can be freed.
    tokio::spawn(Session { relay, bookkeeping: Box::new(bookkeeping), end: RelayEnd::Error });
}

/// Tries each address of the server once. Returns the last error if none can be reached.
async fn connect(
    server: &RelayServer,
    client: (SocketAddr, SocketAddr),
    time_limit: Duration,
) -> io::Result<ShardStream> {
    let service = &server.service;
    let mut tried = Vec::new();
    let mut last_error = None;

    while let Some(address) = service.next_address(&tried, time_limit).await {
        // Refuse to connect to the proxy itself. The configuration rejects a literal address of the proxy, but a host
        // name can resolve to one.
        let is_loop = (address.ip().to_canonical(), address.port()) == (client.1.ip().to_canonical(), client.1.port());
        let connect = async {
            if is_loop {
                return Err(io::Error::other(format!("{address} is this proxy itself")));
            }
            service.connector.connect_for(address, Some(client)).await
        };

        last_error = Some(match timeout(time_limit, connect).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) if local_error::is_local(&error) => return Err(error),
            Ok(Err(error)) => error,
            Err(_) => io::Error::other("timed out (upstream.connect_timeout)"),
        });

        service.record_failure(address);
        tried.push(address);
    }

    Err(last_error.unwrap_or_else(|| io::Error::other("the host name has no known address")))
}

/// The future that is spawned for each relayed connection. Bookkeeping data is boxed to keep the task small.
struct Session {
    relay: Relay<Transport, ShardStream>,
    bookkeeping: Box<Bookkeeping>,
    end: RelayEnd,
}

struct Bookkeeping {
    counters: Arc<RelayCounters>,
    shared: Arc<ProxyState>,
    opened: Instant,
    peer: SocketAddr,
    permit: ConnectionPermit,
}

impl SessionStatus for Bookkeeping {
    const IS_WEBSOCKET: bool = false;
}

impl Future for Session {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Self { relay, bookkeeping, end } = &mut *self;
        let before = relay.byte_counts();
        let polled = relay.poll(cx, &mut **bookkeeping);
        let polled = relay.account(cx, polled, 0, &mut bookkeeping.permit.reservation);
        let after = relay.byte_counts();

        // Skip the counter of a direction without traffic, because all workers share the counters and writes contend.
        let relayed =
            [(RelayDirection::ToServer, after.up - before.up), (RelayDirection::ToClient, after.down - before.down)];
        for (direction, bytes) in relayed {
            if bytes > 0 {
                bookkeeping.counters.bytes.inc_by(direction, bytes);
            }
        }

        polled.map(|ended| {
            *end = match ended {
                TunnelEnd::Client => RelayEnd::Client,
                TunnelEnd::Shard => RelayEnd::Server,
                TunnelEnd::ClosedByProxy(CloseCause::Idle) => RelayEnd::Idle,
                TunnelEnd::ClosedByProxy(CloseCause::Drain | CloseCause::Moved) => RelayEnd::Drain,
                TunnelEnd::Failed | TunnelEnd::Slow => RelayEnd::Error,
            };
        })
    }
}

impl Drop for Session {
    /// Records the connection's end, also if the runtime shuts down while it is open.
    fn drop(&mut self) {
        let Bookkeeping { counters, shared, opened, peer, .. } = &*self.bookkeeping;
        counters.open.dec();
        counters.closed.inc(self.end);

        if shared.settings.load().access == AccessLog::Off || !tracing::enabled!(target: TARGET, tracing::Level::INFO) {
            return;
        }

        let ByteCounts { up, down } = self.relay.byte_counts();
        access::write("relay", |line| {
            line.address("client", *peer);
            line.quoted("server", &counters.name);
            line.quoted("end", self.end.as_str());
            line.number("to_server_bytes", up);
            line.number("to_client_bytes", down);
            line.number("seconds", opened.elapsed().as_secs());
        });
    }
}
