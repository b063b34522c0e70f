//! The stub's accept loop and HTTP connection handling.

use std::{convert::Infallible, io, sync::Arc, time::Duration};

use hyper::{Request, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{Semaphore, watch},
    task::JoinSet,
};

use super::{
    routes,
    state::State,
    stop::{close, wait_for_stop},
};

/// Maximum number of concurrent connections. Further ones wait in the listen backlog.
const MAX_CONNECTIONS: usize = 65_536;
/// Timeout for reading a request head, as in nginx. It must exceed the timeout of a benchmark's operations, because a
/// proxy that gets little CPU time can take that long between connecting and sending.
const HEAD_TIMEOUT: Duration = Duration::from_secs(60);
/// Delay after a failed accept, such as when file descriptors run out, so that the loop does not spin.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Serves until the stub stops, and then closes all open connections.
pub(super) async fn serve(listener: TcpListener, state: Arc<State>, mut stop: watch::Receiver<bool>) {
    let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            () = wait_for_stop(&mut stop) => break,
            Some(_) = connections.join_next() => {}
            accepted = accept(&listener, &slots) => {
                let Ok((stream, slot)) = accepted else {
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                    continue;
                };
                let state = Arc::clone(&state);
                connections.spawn(async move {
                    connection(stream, state).await;
                    drop(slot);
                });
            }
        }
    }
    close(listener);
    // Aborting a task closes its socket. Wait for the aborted tasks, so that all sockets are closed when `stop`
    // returns.
    connections.shutdown().await;
}

async fn accept(
    listener: &TcpListener,
    slots: &Arc<Semaphore>,
) -> io::Result<(TcpStream, tokio::sync::OwnedSemaphorePermit)> {
    let slot = Arc::clone(slots).acquire_owned().await.map_err(io::Error::other)?;
    let (stream, _) = listener.accept().await?;
    Ok((stream, slot))
}

/// Serves one connection, including its tunnel, so that the tunnel holds a connection slot and ends with the stub.
async fn connection(stream: TcpStream, state: Arc<State>) {
    // Nagle's algorithm would delay small messages. Failing to disable it is harmless.
    let _ = stream.set_nodelay(true);
    let (tunnel_out, mut tunnel_in) = tokio::sync::mpsc::channel(1);
    let service_state = Arc::clone(&state);
    let service = service_fn(move |request: Request<Incoming>| {
        let (state, tunnel_out) = (Arc::clone(&service_state), tunnel_out.clone());
        async move { Ok::<_, Infallible>(routes::respond(request, &state, &tunnel_out).await) }
    });
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEAD_TIMEOUT)
        .serve_connection(TokioIo::new(stream), service)
        .with_upgrades()
        .await;
    if let Err(error) = served {
        tracing::debug!(shard = state.name, %error, "connection ended");
    }
    // This does not block: the last sender was dropped with the service when the HTTP connection ended.
    if let Some(upgrade) = tunnel_in.recv().await {
        super::tunnel::run(upgrade, &state).await;
    }
}
