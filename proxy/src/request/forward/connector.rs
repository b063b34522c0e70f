//! Lends upstream connections to pingora, so that all forwarding paths share one connector and one pool.
//!
//! Pingora's own pool cannot reuse a connection from a custom connector. It checks the peer address of the file
//! descriptor, and a virtual socket has none.

use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    task::{Context, Poll},
    time::Duration,
};

use async_trait::async_trait;
use parking_lot::Mutex;
use pingora::{
    connectors::l4,
    prelude::*,
    protocols::l4::{
        socket::SocketAddr as PingoraAddr,
        stream::Stream,
        virt::{VirtualSockOpt, VirtualSocket, VirtualSocketStream},
    },
};
use tokio::{
    io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf},
    net::TcpStream,
    time::timeout,
};

use crate::{
    local_error,
    request::{ProxyState, upstream},
    routing::Routed,
    shards::connect::{Connector, OverTcp, ShardStream},
};

/// Size of the buffer that joins pingora's small writes, such as a chunk and its framing, into one segment.
const WRITE_BUFFER_SIZE: usize = 1460;

/// Holds a connection while pingora uses it. Empty before the connection is opened and after it is closed or returned.
type Slot = Arc<Mutex<Option<BufWriter<ShardStream>>>>;

/// The connection for one attempt to forward a request.
#[derive(Debug)]
pub(crate) struct Lease {
    connector: Connector,
    address: SocketAddr,
    /// Source and destination for the PROXY header.
    client: Option<(SocketAddr, SocketAddr)>,
    connect_timeout: Duration,
    /// Whether the connection came from the pool.
    pub(super) reused: bool,
    has_local_error: AtomicBool,
    slot: Slot,
}

impl Lease {
    /// Creates a lease. Without a pooled connection, one is opened when pingora requests it.
    pub(super) fn new(
        shared: &ProxyState,
        routed: &Routed,
        address: SocketAddr,
        client: Option<(SocketAddr, SocketAddr)>,
        pooled: Option<ShardStream>,
    ) -> Arc<Self> {
        let (connector, settings) = (shared.connector_for(routed).clone(), shared.settings.load());
        let pooled = pooled.map(buffered);
        let (reused, connect_timeout) = (pooled.is_some(), settings.upstream.connect_timeout);
        Arc::new(Self {
            connector,
            address,
            client,
            connect_timeout,
            reused,
            has_local_error: AtomicBool::new(false),
            slot: Arc::new(Mutex::new(pooled)),
        })
    }

    /// Creates the peer through which pingora obtains this lease's connection.
    pub(super) fn peer(self: &Arc<Self>) -> HttpPeer {
        let mut peer = HttpPeer::new(self.address, false, String::new());
        peer.options.custom_l4 = Some(Arc::<Self>::clone(self));
        // Pingora puts the socket into its own pool afterwards. No other request must find it there.
        peer.group_key = rand::random();
        peer.options.idle_timeout = Some(Duration::ZERO);
        peer
    }

    /// Returns whether connecting has failed for a local reason.
    pub(super) fn has_local_error(&self) -> bool {
        self.has_local_error.load(Relaxed)
    }

    /// Calls `configure` with the socket, if the connection is open.
    pub(super) fn configure(&self, configure: impl FnOnce(&TcpStream)) {
        if let Some(stream) = &*self.slot.lock() {
            configure(stream.get_ref().tcp());
        }
    }

    /// Takes the connection back if it is reusable. Must be called when pingora has finished the request. By
    /// then, pingora has dropped the socket unless both messages were complete and the server allows keep-alive.
    pub(super) fn release(&self) -> Option<(ShardStream, SocketAddr)> {
        let stream = self.slot.lock().take().filter(|stream| stream.buffer().is_empty())?;
        Some((stream.into_inner(), self.address))
    }
}

fn buffered(stream: ShardStream) -> BufWriter<ShardStream> {
    BufWriter::with_capacity(WRITE_BUFFER_SIZE, stream)
}

#[async_trait]
impl l4::Connect for Lease {
    async fn connect(&self, _address: &PingoraAddr) -> Result<Stream> {
        if !self.reused {
            let stream = timeout(self.connect_timeout, self.connector.connect_for(self.address, self.client)).await;
            let stream = stream.or_err(ConnectTimedout, "connecting to a shard")?;
            self.has_local_error.store(stream.as_ref().is_err_and(local_error::is_local), Relaxed);
            let stream = stream.or_err(ConnectError, "connecting to a shard")?;
            upstream::configure_for_requests(stream.tcp());
            *self.slot.lock() = Some(buffered(stream));
        }
        Ok(VirtualSocketStream::new(Box::new(LentSocket(Arc::clone(&self.slot)))).into())
    }
}

/// Pingora's handle to a leased connection. Dropping it closes the connection, unless the lease has been released.
#[derive(Debug)]
struct LentSocket(Slot);

impl LentSocket {
    fn poll<T>(
        &self,
        operation: impl FnOnce(Pin<&mut BufWriter<ShardStream>>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        match &mut *self.0.lock() {
            Some(stream) => operation(Pin::new(stream)),
            None => Poll::Ready(Err(io::ErrorKind::NotConnected.into())),
        }
    }
}

impl Drop for LentSocket {
    fn drop(&mut self) {
        *self.0.lock() = None;
    }
}

impl AsyncRead for LentSocket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.poll(|stream| stream.poll_read(cx, buf))
    }
}

impl AsyncWrite for LentSocket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll(|stream| stream.poll_write(cx, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(|stream| stream.poll_flush(cx))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(|stream| stream.poll_shutdown(cx))
    }
}

impl VirtualSocket for LentSocket {
    fn set_socket_option(&self, _option: VirtualSockOpt) -> io::Result<()> {
        // Pingora would set its options for each request. They were set when the connection was opened.
        Ok(())
    }
}
