//! Performs the TLS handshake of a newly accepted connection, with a deadline.
//!
//! The handshake follows the PROXY header and precedes the first request. If ALPN selects HTTP/2, [`super::http2`]
//! serves the connection. Otherwise it is served as a [`ClientStream`], like plain TCP. A connection for a name in
//! `tls.passthrough` is relayed instead, and its server performs the handshake.
//! A connection that validates a TLS-ALPN-01 challenge ends after its handshake.

use std::{net::SocketAddr, sync::Arc, time::Instant as StdInstant};

use proxy_routing::joining::{JoinFailure, Subject};
use rustls::ServerConfig;
use tokio::{
    net::TcpStream,
    time::{Instant, timeout_at},
};

use super::{ConnectionHandler, LAST_REQUEST_TIMEOUT, client_hello::peek_hello};
use crate::{
    http1::{client::ClientStream, refusal::Refusal},
    join_steps::party,
    limits::ConnectionPermit,
    metrics::Handshake,
    tls::{HandshakeError, Tls, TlsStream, challenge},
    tunnel,
};

impl ConnectionHandler {
    /// Returns the connection after its handshake, or `None` if the handshake has failed or the connection is relayed.
    pub(super) async fn accept_tls(
        &mut self,
        tls: &Arc<Tls>,
        tcp: TcpStream,
        peer: SocketAddr,
        permit: ConnectionPermit,
        deadline: Instant,
    ) -> Option<(Box<TlsStream>, ConnectionPermit)> {
        if self.shared.settings.load().relays.has_passthrough() || !tls.challenges.is_empty() {
            let settings = self.shared.settings.load_full();
            let hello = tokio::select! {
                biased;
                hello = timeout_at(deadline, Box::pin(peek_hello(&tcp))) => hello.ok().flatten(),
                () = self.closing() => return None,
            };

            let is_own = |name: &str| settings.tls_alpn_domains.iter().any(|domain| domain.eq_ignore_ascii_case(name));
            let validation = hello.as_ref().filter(|hello| hello.is_validation && is_own(&hello.server_name));
            if let Some(pending) = validation.and_then(|hello| tls.challenges.find(&hello.server_name)) {
                match challenge::server_config(&pending) {
                    Ok(config) => drop(self.tls_handshake(config, tcp, peer, permit, deadline).await),
                    Err(error) => tracing::error!("ACME: cannot respond to a challenge: {error}"),
                }
                return None;
            }

            // If no `ClientHello` could be read, continue with the normal handshake. It encounters the same timeout or
            // invalid data, and records the failure.
            if let Some(server) = hello.and_then(|hello| settings.relays.passthrough(&hello.server_name)) {
                let client = ClientStream::new(tcp, peer, permit);
                Box::pin(tunnel::opaque::open(&self.shared, client, server, &settings)).await;
                return None;
            }
        }

        self.tls_handshake(tls.current(), tcp, peer, permit, deadline).await
    }

    /// Resolves shortly after the signal to close idle connections.
    pub(super) fn closing(&self) -> impl Future<Output = ()> + use<> {
        let mut close_idle = self.close_idle.clone();
        async move {
            // The sender was dropped, so the signal can never arrive.
            if close_idle.wait_for(|&close| close).await.is_err() {
                std::future::pending::<()>().await;
            }
            tokio::time::sleep(LAST_REQUEST_TIMEOUT).await;
        }
    }

    /// Performs the handshake, which must finish before `deadline`. Records the result in the
    /// metrics and returns `None` on failure.
    async fn tls_handshake(
        &mut self,
        config: Arc<ServerConfig>,
        tcp: TcpStream,
        peer: SocketAddr,
        permit: ConnectionPermit,
        deadline: Instant,
    ) -> Option<(Box<TlsStream>, ConnectionPermit)> {
        let mut stream = match TlsStream::new(tcp, config) {
            Ok(stream) => Box::new(stream),
            Err(error) => {
                if let Some(times) = self.shared.limits.throttles.tls.due(StdInstant::now()) {
                    tracing::error!(times, "failed to start a TLS connection: {error}");
                }
                return None;
            }
        };

        let done = tokio::select! {
            biased;
            done = timeout_at(deadline, stream.handshake()) => done,
            () = self.closing() => return None,
        };

        let result = match &done {
            Ok(Ok(())) if stream.is_resumed() => Handshake::Resumed,
            Ok(Ok(())) => Handshake::Full,
            Ok(Err(HandshakeError::Closed)) => Handshake::ClientGone,
            Ok(Err(HandshakeError::PlainHttp)) => Handshake::PlainHttp,
            Ok(Err(_)) => Handshake::Failed,
            Err(_) => Handshake::TimedOut,
        };
        self.shared.metrics.tls.handshakes.inc(result);

        // Other failures do not count as attempts to join, because scanners cause most of them.
        match &done {
            Ok(Ok(())) => self.shared.routing.metrics.tls_joining().succeed(Subject::Tls),
            Ok(Err(error)) if error.is_certificate_rejection() => {
                self.shared.routing.metrics.tls_joining().fail(
                    Subject::Tls,
                    JoinFailure::Certificate,
                    party(peer.ip()),
                );
            }
            _ => {}
        }

        match done {
            Ok(Ok(())) => return Some((stream, permit)),
            Ok(Err(HandshakeError::PlainHttp)) => {
                let client = ClientStream::new(stream.into_socket(), peer, permit);
                self.refuse(client, Refusal::PlainHttp, false).await;
            }
            Ok(Err(error)) => tracing::debug!(client = %peer, "TLS handshake failed: {error}"),
            Err(_) => tracing::debug!(client = %peer, "TLS handshake timed out"),
        }
        None
    }
}
