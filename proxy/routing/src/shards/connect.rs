//! Connections to shards, over plain TCP or over TLS if their web servers require it (`shards.tls`), and
//! optionally with a PROXY header (`shards.send_proxy`).

mod proxy_header;
mod queue;
mod sessions;
mod tls;
mod transport;

use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use arc_swap::ArcSwapOption;
use futures_util::{StreamExt, future::select_ok, stream::FuturesUnordered};
use proxy_base::{local_error, socket_options, stream::Stream};
use proxy_config::{Jitsi, ProxyVersion, defaults::BOSH_PATH, shard_tls::ClientTls};
use tokio::{io::AsyncWriteExt, net::TcpStream, time::timeout};
pub(super) use transport::{ClientHello, Transport};

pub use self::queue::{ConnectError, Timeouts};
pub(crate) use self::tls::TlsToShard;
use self::tls::{Purpose, TlsSettings};

/// Opens connections to shards. Clones share the settings, which a reload replaces.
#[derive(Clone, Debug, Default)]
pub struct Connector {
    tls: Arc<ArcSwapOption<TlsSettings>>,
    send_proxy: Arc<ArcSwapOption<ProxyVersion>>,
    settings_version: Arc<AtomicU64>,
    site: Arc<ArcSwapOption<Jitsi>>,
}

/// A connection to a shard.
pub type ShardStream = Stream<TlsToShard>;

impl Connector {
    /// Sets the TLS configuration for new connections; `None` selects plain TCP.
    pub fn set(&self, tls: Option<ClientTls>) {
        self.tls.store(tls.map(|tls| Arc::new(TlsSettings::new(tls))));
        self.settings_version.fetch_add(1, Relaxed);
    }

    /// Sets the version of the PROXY header that starts each new connection; `None` sends no header.
    pub fn set_send_proxy(&self, version: Option<ProxyVersion>) {
        self.send_proxy.store(version.map(Arc::new));
        self.settings_version.fetch_add(1, Relaxed);
    }

    /// Returns a number that changes whenever the settings are replaced.
    pub(super) fn settings_version(&self) -> u64 {
        self.settings_version.load(Relaxed)
    }

    pub fn without_tls(&self) -> Self {
        Self { tls: Arc::default(), ..self.clone() }
    }

    /// Sets the site whose path and credentials apply to the proxy's own requests.
    pub fn set_site(&self, jitsi: Option<Jitsi>) {
        self.site.store(jitsi.map(Arc::new));
    }

    /// Returns the path that a shard's web server forwards to Prosody.
    pub fn bosh_path(&self) -> String {
        self.site.load().as_ref().map_or_else(|| BOSH_PATH.into(), |site| site.path_of(BOSH_PATH))
    }

    /// Returns the site of the proxy's own requests. Its credentials must never be added to a client's request.
    pub fn site(&self) -> Option<Arc<Jitsi>> {
        self.site.load_full()
    }

    /// Returns whether new connections use TLS.
    pub fn uses_tls(&self) -> bool {
        self.tls.load().is_some()
    }

    /// Returns whether connections start with a PROXY header. Such a connection must not be reused for another client.
    pub fn sends_proxy(&self) -> bool {
        self.send_proxy.load().is_some()
    }

    /// Returns whether an open connection can take the place of a new one: it has the current TLS settings of this
    /// connector, and no PROXY header is needed.
    pub fn may_reuse(&self, stream: &ShardStream) -> bool {
        let same_settings = match (stream, &*self.tls.load()) {
            (ShardStream::Plain(_), None) => true,
            (ShardStream::Tls(stream), Some(settings)) => stream.was_opened_with(settings),
            _ => false,
        };
        same_settings && !self.sends_proxy()
    }

    /// Like [`Connector::connect_for`], for a connection that belongs to no client.
    pub async fn connect(&self, address: SocketAddr) -> io::Result<ShardStream> {
        self.prepare_check(local_error::connect(address).await?, address).await
    }

    /// The part of [`Self::connect`] that follows the TCP handshake.
    pub(super) async fn prepare_check(&self, tcp: TcpStream, address: SocketAddr) -> io::Result<ShardStream> {
        self.prepare(tcp, address, None, Purpose::Check).await
    }

    /// Connects at once. `client` holds the source and destination addresses for the PROXY header. The caller must
    /// apply a timeout.
    ///
    /// # Errors
    /// Returns TCP errors, or [`io::ErrorKind::InvalidData`] if the shard's certificate is rejected or the shard does
    /// not support TLS.
    pub async fn connect_for(
        &self,
        address: SocketAddr,
        client: Option<(SocketAddr, SocketAddr)>,
    ) -> io::Result<ShardStream> {
        self.prepare(local_error::connect(address).await?, address, client, Purpose::Forward).await
    }

    /// Like [`Self::connect_for`], but applies timeouts, and queues a TLS connection while the server is busy with others.
    pub async fn connect_in_turn(
        &self,
        address: SocketAddr,
        client: Option<(SocketAddr, SocketAddr)>,
        timeouts: Timeouts,
    ) -> Result<ShardStream, ConnectError> {
        let Some(server) = self.tls.load().as_ref().map(|tls| tls.server(address)) else {
            return Ok(timeout(timeouts.connect, self.connect_for(address, client))
                .await
                .map_err(io::Error::from)??);
        };

        let handshake = |tcp| self.prepare(tcp, address, client, Purpose::Forward);
        Box::pin(server.queue.open(timeouts, local_error::connect(address), handshake)).await
    }

    async fn prepare(
        &self,
        mut tcp: TcpStream,
        address: SocketAddr,
        client: Option<(SocketAddr, SocketAddr)>,
        purpose: Purpose,
    ) -> io::Result<ShardStream> {
        // Writes are small and latency-sensitive, so disable Nagle's algorithm.
        let _ = tcp.set_nodelay(true);
        socket_options::limit_unsent(&tcp);

        if let Some(version) = self.send_proxy.load_full() {
            tcp.write_all(&proxy_header::encode(*version, client)).await?;
        }
        let Some(tls) = self.tls.load_full() else { return Ok(ShardStream::Plain(tcp)) };
        Ok(ShardStream::Tls(Box::new(tls.handshake(tcp, address, purpose).await?)))
    }

    /// Connects to all addresses concurrently and returns the first that accepts. The caller must apply a timeout.
    /// The connections are discarded, so they omit the TLS handshake.
    pub async fn first_reachable(&self, addresses: &[SocketAddr]) -> Option<SocketAddr> {
        let plain = self.without_tls();
        let connect = async |address| plain.connect(address).await.ok().map(|_| address);
        let connects: FuturesUnordered<_> = addresses.iter().copied().map(connect).collect();
        connects.filter_map(std::future::ready).next().await
    }

    /// Connects to all addresses concurrently and returns the first connection. It fails within seconds if the shard's
    /// machine disappears, so the caller can afford to wait long for a busy shard, during the TLS handshake too.
    pub async fn connect_any(&self, addresses: &[SocketAddr], tcp_timeout: Duration) -> io::Result<ShardStream> {
        if addresses.is_empty() {
            return Err(io::Error::other("the shard has no address"));
        }

        let connect = async |address| {
            let tcp = timeout(tcp_timeout, local_error::connect(address)).await??;
            socket_options::detect_lost_peer(&tcp);
            self.prepare_check(tcp, address).await
        };
        Ok(select_ok(addresses.iter().map(|address| Box::pin(connect(*address)))).await?.0)
    }
}
