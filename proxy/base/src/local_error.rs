//! Errors that this machine causes, such as a lack of file descriptors. They do not indicate a failure of the peer.

use std::{
    io,
    net::{SocketAddr, UdpSocket},
    sync::{
        LazyLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Instant,
};

use rustix::io::Errno;
use tokio::net::TcpStream;

use crate::log::throttle::LogThrottle;

static COUNT: AtomicU64 = AtomicU64::new(0);
static THROTTLE: LazyLock<LogThrottle> = LazyLock::new(LogThrottle::default);

/// The resource that this process lacks.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub enum LocalError {
    #[error("the proxy has no free file descriptor (LimitNOFILE, ulimit -n)")]
    Files,
    #[error("the proxy's machine has no free local port (net.ipv4.ip_local_port_range)")]
    Ports,
    #[error("the proxy's machine has no memory for another socket")]
    Memory,
    #[error("the proxy was paused or starved of CPU time")]
    Stalled,
}

impl LocalError {
    /// Counts and logs the error, and wraps it in an `io::Error` that [`is_local`] recognises.
    pub fn record(self, address: SocketAddr) -> io::Error {
        COUNT.fetch_add(1, Relaxed);
        if let Some(times) = THROTTLE.due(Instant::now()) {
            tracing::error!(%address, times, "a connection failed for a local reason: {self}");
        }
        io::Error::other(self)
    }
}

/// Returns the number of local errors since the process started.
pub fn count() -> u64 {
    COUNT.load(Relaxed)
}

/// Returns whether an error from [`connect`] has a local cause. Such an error has already been counted and logged.
pub fn is_local(error: &io::Error) -> bool {
    error.get_ref().is_some_and(<dyn std::error::Error + Send + Sync>::is::<LocalError>)
}

/// Opens a TCP connection, and marks errors that have a local cause.
pub async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    TcpStream::connect(address).await.map_err(|error| match Errno::from_io_error(&error) {
        Some(Errno::MFILE | Errno::NFILE) => LocalError::Files.record(address),
        Some(Errno::NOBUFS | Errno::NOMEM | Errno::NOSPC) => LocalError::Memory.record(address),
        Some(Errno::ADDRNOTAVAIL) if lacks_source_address(address) => error,
        Some(Errno::ADDRNOTAVAIL | Errno::ADDRINUSE) => LocalError::Ports.record(address),
        _ => error,
    })
}

/// Returns whether this machine has no IPv6 address from which to reach `address`, which makes the peer unreachable.
/// The kernel reports both this case and a lack of local ports as `EADDRNOTAVAIL`. Connecting a UDP socket tells them
/// apart, because it needs a source address but no TCP port, and it sends no packet.
fn lacks_source_address(address: SocketAddr) -> bool {
    address.is_ipv6() && UdpSocket::bind("[::]:0").is_ok_and(|socket| socket.connect(address).is_err())
}
