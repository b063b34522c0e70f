//! An HTTP/1.1 server with limits on connections, request heads and the time that a client may take.
//!
//! It uses hyper directly because `axum::serve` has no connection limit and no timeout for reading the request head.

#[cfg(test)]
mod tests;

use std::{
    future::{pending, ready},
    net::SocketAddr,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use axum::{
    Router,
    body::Body,
    extract::{ConnectInfo, Request},
    response::Response,
};
use futures_util::future::Either;
use hyper::{
    body::Incoming,
    server::conn::http1,
    service::{Service, service_fn},
};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::net;

/// Time that a draining server waits for the first request on a new connection before closing it. The client may
/// already have sent that request.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay after a failed accept. When file descriptors are exhausted, retrying immediately would only waste CPU.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Minimum interval between two log messages about failed accepts.
const ACCEPT_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The limits of one listening port.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum number of concurrent connections. Further connections wait in the kernel's accept queue.
    pub max_connections: usize,
    /// Maximum size of a request head; a larger one gets status 431. hyper panics if this is below 8 KiB.
    pub max_head_bytes: usize,
    /// Maximum number of headers in a request; a request with more gets status 431.
    pub max_headers: usize,
    /// Timeout for reading a request head. It is also the idle timeout of a keep-alive connection.
    pub head_timeout: Duration,
    /// Whether a connection may carry more than one request.
    pub keep_alive: bool,
    /// Maximum lifetime of a connection, even an active one, so that a slow reader cannot hold a slot forever.
    pub max_connection_age: Option<Duration>,
    /// Time that requests in flight get to finish once the server is draining.
    pub drain_timeout: Option<Duration>,
}

type Precheck = dyn Fn(SocketAddr, &mut Request) -> Option<Response> + Send + Sync;

/// Serves a router within [`Limits`]. Each request carries the client's address in a `ConnectInfo<SocketAddr>`
/// extension.
pub struct Server {
    name: &'static str,
    limits: Limits,
    router: TowerToHyperService<Router>,
    precheck: Box<Precheck>,
}

impl Server {
    /// Creates a server. `name` identifies it in log messages.
    #[must_use]
    pub fn new(name: &'static str, limits: Limits, router: Router) -> Self {
        Self { name, limits, router: TowerToHyperService::new(router), precheck: Box::new(|_, _| None) }
    }

    /// Sets a function that is called with the client's address and each request. If it returns a response, the request
    /// does not reach the router.
    #[must_use]
    pub fn with_precheck(
        self,
        precheck: impl Fn(SocketAddr, &mut Request) -> Option<Response> + Send + Sync + 'static,
    ) -> Self {
        Self { precheck: Box::new(precheck), ..self }
    }

    /// Serves connections until `drain` completes. The server then closes the listener and the idle connections, and
    /// returns when the requests in flight have finished or [`Limits::drain_timeout`] has passed.
    ///
    /// Dropping the future closes all connections immediately.
    pub async fn serve(self, listener: TcpListener, drain: impl Future<Output = ()>) {
        let server = Arc::new(self);
        let (draining_tx, draining) = watch::channel(false);
        let mut connections = JoinSet::new();
        let mut drain = pin!(drain);
        let mut next_accept_log = Instant::now();

        loop {
            let has_free_slot = connections.len() < server.limits.max_connections;
            let accepted = tokio::select! {
                biased;
                () = &mut drain => break,
                Some(_) = connections.join_next() => continue,
                accepted = net::accept(&listener), if has_free_slot => accepted,
            };

            match accepted {
                Ok((stream, peer)) => {
                    connections.spawn(Arc::clone(&server).serve_connection(stream, peer, draining.clone()));
                }
                Err(error) => {
                    if Instant::now() >= next_accept_log {
                        next_accept_log = Instant::now() + ACCEPT_LOG_INTERVAL;
                        tracing::warn!(server = server.name, %error, "cannot accept a connection");
                    }
                    sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }

        drop(listener);
        draining_tx.send_replace(true);
        tokio::select! {
            () = async { while connections.join_next().await.is_some() {} } => {}
            () = expiry(server.limits.drain_timeout) => {
                tracing::warn!(server = server.name, "shutdown timeout reached, aborting requests");
            }
        }
    }

    /// Serves one connection until it closes.
    async fn serve_connection(
        self: Arc<Self>,
        stream: TcpStream,
        peer: SocketAddr,
        mut draining: watch::Receiver<bool>,
    ) {
        // The error is ignored, because a connection without `TCP_NODELAY` only has a higher latency.
        let _ = stream.set_nodelay(true);

        let request_seen = AtomicBool::new(false);
        let service = service_fn(|request: Request<Incoming>| {
            request_seen.store(true, Relaxed);
            let mut request = request.map(Body::new);
            if let Some(response) = (self.precheck)(peer, &mut request) {
                return Either::Left(ready(Ok(response)));
            }
            request.extensions_mut().insert(ConnectInfo(peer));
            Either::Right(self.router.call(request))
        });

        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(self.limits.head_timeout)
            .max_buf_size(self.limits.max_head_bytes)
            .max_headers(self.limits.max_headers)
            .keep_alive(self.limits.keep_alive)
            .serve_connection(TokioIo::new(stream), service);
        let mut connection = pin!(connection);

        let close_due = async {
            // An error means that the server has stopped.
            let _ = draining.wait_for(|&draining| draining).await;
            if !request_seen.load(Relaxed) {
                sleep(FIRST_REQUEST_TIMEOUT).await;
            }
        };

        let serving = async {
            tokio::select! {
                biased;
                result = connection.as_mut() => return result,
                () = close_due => {}
            }

            // Drop a connection that has not sent a complete request yet. In a graceful shutdown, hyper would wait for
            // the rest of the first request head until the head timeout.
            if !request_seen.load(Relaxed) {
                return Ok(());
            }

            // Closes the connection immediately if no request is in flight.
            connection.as_mut().graceful_shutdown();
            connection.await
        };

        tokio::select! {
            result = serving => {
                if let Err(error) = result {
                    tracing::debug!(server = self.name, %peer, %error, "connection failed");
                }
            }
            () = expiry(self.limits.max_connection_age) => {
                tracing::debug!(server = self.name, %peer, "connection reached its age limit");
            }
        }
    }
}

/// Completes after `timeout`, or never if there is none.
async fn expiry(timeout: Option<Duration>) {
    match timeout {
        Some(timeout) => sleep(timeout).await,
        None => pending().await,
    }
}
