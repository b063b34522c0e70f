//! Receiver for the PROXY protocol, versions 1 and 2 (haproxy.org's `proxy-protocol.txt`). A TCP load balancer uses it
//! to send the client's address at the start of a connection.
//!
//! No byte after the header is consumed, so either HTTP or TLS may follow.

mod header;

use std::{io, net::SocketAddr};

use thiserror::Error;
use tokio::{
    io::AsyncReadExt,
    net::TcpStream,
    time::{Instant, timeout_at},
};

use self::header::{HeaderError, header_bytes_in, parse};

/// Number of bytes to peek at a time. Enough for any header without TLV options.
const PEEK_SIZE: usize = 256;

/// Reason why no PROXY header was received.
#[derive(Debug, Error)]
pub(crate) enum ReceiveError {
    /// The connection closed before its first byte, as it does for a TCP health check.
    #[error("connection closed without sending data")]
    NoData,
    #[error("the PROXY header is incomplete")]
    Closed,
    #[error("timed out waiting for the PROXY header")]
    TimedOut,
    #[error(transparent)]
    Header(#[from] HeaderError),
    #[error("failed to read the PROXY header: {0}")]
    Io(#[from] io::Error),
}

/// Reads the PROXY header before `deadline`. Returns the client's address, or `None` if the load balancer opened the
/// connection itself (for health checks) or gave no address.
pub(crate) async fn receive(tcp: &mut TcpStream, deadline: Instant) -> Result<Option<SocketAddr>, ReceiveError> {
    timeout_at(deadline, read(tcp)).await.map_err(|_| ReceiveError::TimedOut)?
}

async fn read(tcp: &mut TcpStream) -> Result<Option<SocketAddr>, ReceiveError> {
    let mut header = Vec::new();
    let mut buffer = [0; PEEK_SIZE];

    loop {
        let peeked = tcp.peek(&mut buffer).await?;
        if peeked == 0 {
            return Err(if header.is_empty() { ReceiveError::NoData } else { ReceiveError::Closed });
        }

        let length = header_bytes_in(&header, &buffer[..peeked])?;
        let header_bytes = &mut buffer[..length];
        tcp.read_exact(header_bytes).await?;
        header.extend_from_slice(header_bytes);

        if let Some(client) = parse(&header)? {
            return Ok(client);
        }
    }
}

#[cfg(any(fuzzing, test, feature = "testing"))]
pub(crate) mod fuzzing;
