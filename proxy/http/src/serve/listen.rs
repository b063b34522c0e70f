//! The accept loop of a listening socket.

use std::{
    io,
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use proxy_base::socket_options;
use tokio::{net::TcpListener, sync::watch};

use super::{AcceptedConnection, ConnectionHandler};
use crate::{
    limits::{Connections, Cost},
    workers::Worker,
};

/// Delay after `accept` fails for lack of file descriptors or memory. Retrying immediately would busy-loop.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Accepts connections and distributes them among the workers until `closed` becomes true. `configured` is the
/// listener's address as written in the configuration.
pub async fn accept(
    listener: Arc<TcpListener>,
    configured: SocketAddr,
    handler: ConnectionHandler,
    connections: Connections,
    workers: Arc<[Worker]>,
    mut closed: watch::Receiver<bool>,
) {
    socket_options::limit_unsent(&listener);

    loop {
        let accepted = tokio::select! {
            accepted = common::net::accept(&listener) => accepted,
            _ = closed.wait_for(|&closed| closed) => return,
        };

        let dispatched = accepted.and_then(|(tcp, peer)| {
            let proxied = handler.shared.settings.load().front.accept_proxy.contains(&configured);
            let reserved = handler.shared.budgets.reserve(None, Cost::CONNECTION);
            // Close the connection without a response, because responding would use the resources that the budgets
            // protect.
            let Ok(reservation) = reserved.map_err(|over| handler.shared.count_closed(over)) else { return Ok(()) };

            let (worker, permit) = connections.admit(reservation);
            let handler = handler.clone();
            let connection = AcceptedConnection { peer, listener: configured, proxied, permit };
            workers[worker].serve(tcp, move |tcp| handler.serve(tcp, connection))
        });

        match dispatched {
            Ok(()) => {}
            // The client disconnected before the connection was accepted.
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                if let Some(times) = handler.shared.limits.throttles.accept.due(Instant::now()) {
                    tracing::error!(times, "accept failed (is the open file limit too low?): {error}");
                }
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}
