//! TLS connections to shards, and the sessions that they resume.

use std::{
    collections::HashMap,
    io,
    net::SocketAddr,
    pin::Pin,
    sync::{Arc, Weak},
    task::{Context, Poll},
};

use parking_lot::Mutex;
use proxy_base::stream::OverTcp;
use proxy_config::shard_tls::ClientTls;
use rustls::{ClientConfig, client::Resumption, pki_types::ServerName};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};
use tokio_rustls::{TlsConnector, client::TlsStream};

use super::{queue::Queue, sessions::Sessions};

/// Maximum number of addresses with a session cache. Addresses change as pods are replaced, so the caches are cleared
/// at this limit.
const MAX_SESSION_CACHES: usize = 8192;

/// One version of a connector's TLS settings. Each reload creates a new version, because the contents of the CA file
/// may have changed. Connections and sessions are never shared between versions.
#[derive(Debug)]
pub(super) struct TlsSettings {
    pub(super) client: ClientTls,
    by_address: Mutex<HashMap<SocketAddr, Arc<Server>>>,
}

/// The state of clients' connections to one address.
#[derive(Debug)]
pub(super) struct Server {
    /// A copy of the configuration with its own session cache. rustls finds sessions by server name, but shards usually
    /// share one name and cannot resume each other's sessions.
    config: Arc<ClientConfig>,
    pub(super) queue: Queue,
}

/// The use of a connection, which selects its session cache.
#[derive(Clone, Copy, Debug)]
pub(super) enum Purpose {
    /// A client's request or tunnel.
    Forward,
    /// A health check or a test of reachability. It may close the connection before new session tickets arrive, so it
    /// must not use up the tickets that clients need.
    Check,
}

impl TlsSettings {
    pub(super) fn new(client: ClientTls) -> Self {
        Self { client, by_address: Mutex::default() }
    }

    /// Performs the handshake on a socket that is connected to `address`.
    pub(super) async fn handshake(
        self: &Arc<Self>,
        tcp: TcpStream,
        address: SocketAddr,
        purpose: Purpose,
    ) -> io::Result<TlsToShard> {
        let config = match purpose {
            Purpose::Forward => Arc::clone(&self.server(address).config),
            Purpose::Check => Arc::clone(&self.client.config),
        };
        let name = self.client.name.clone().unwrap_or_else(|| ServerName::from(address.ip()));

        let stream = TlsConnector::from(config).connect(name, tcp).await?;
        Ok(TlsToShard { stream, settings: Arc::downgrade(self) })
    }

    pub(super) fn server(&self, address: SocketAddr) -> Arc<Server> {
        let mut by_address = self.by_address.lock();
        if by_address.len() >= MAX_SESSION_CACHES {
            by_address.clear();
        }

        Arc::clone(by_address.entry(address).or_insert_with(|| {
            let mut config = ClientConfig::clone(&self.client.config);
            config.resumption = Resumption::store(Arc::new(Sessions::default()));
            Arc::new(Server { config: Arc::new(config), queue: Queue::new() })
        }))
    }
}

/// TLS over a shard's socket. A read fails with [`io::ErrorKind::UnexpectedEof`] if the shard closes without
/// `close_notify`, because a response without a length may then be truncated (RFC 9112 §9.8).
#[derive(Debug)]
pub struct TlsToShard {
    stream: TlsStream<TcpStream>,
    /// The settings with which the shard was verified.
    settings: Weak<TlsSettings>,
}

impl TlsToShard {
    pub(super) fn was_opened_with(&self, settings: &Arc<TlsSettings>) -> bool {
        std::ptr::eq(self.settings.as_ptr(), Arc::as_ptr(settings))
    }

    /// Returns whether a reload has replaced the settings of this connection.
    pub fn is_outdated(&self) -> bool {
        self.settings.strong_count() == 0
    }

    /// Returns whether rustls holds data or a `close_notify` that it has read from the socket but not yet delivered.
    pub fn has_buffered_input(&self) -> bool {
        !self.stream.get_ref().1.wants_read()
    }
}

impl OverTcp for TlsToShard {
    fn tcp(&self) -> &TcpStream {
        self.stream.get_ref().0
    }
}

impl AsyncRead for TlsToShard {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        // The message of rustls for a missing `close_notify` is a link to its manual.
        Pin::new(&mut self.stream).poll_read(cx, buf).map_err(|error| match error.kind() {
            kind @ io::ErrorKind::UnexpectedEof => io::Error::new(kind, "the server has closed the connection"),
            _ => error,
        })
    }
}

impl AsyncWrite for TlsToShard {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
