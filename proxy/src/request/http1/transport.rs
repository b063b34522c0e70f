//! The transport of a client connection: plain TCP or TLS.

use std::os::fd::{AsRawFd, RawFd};

use tokio::net::TcpStream;

use crate::{request::tls::TlsStream, shards::connect::OverTcp, socket_options, stream::Stream};

/// A plain socket, or a TLS connection that the proxy terminates.
pub(crate) type Transport = Stream<TlsStream>;

impl Transport {
    /// Returns whether the proxy terminates TLS on this connection.
    pub(crate) fn is_tls(&self) -> bool {
        matches!(self, Self::Tls(_))
    }

    /// Returns the underlying TCP socket.
    pub(crate) fn socket(&self) -> &TcpStream {
        match self {
            Self::Plain(tcp) => tcp,
            Self::Tls(tls) => tls.tcp(),
        }
    }

    /// Makes the connection end with a TCP reset when it is dropped. This is the only way to signal that a body
    /// delimited by the end of the connection is incomplete (RFC 9112 §8). Omitting `close_notify` is not enough: many
    /// clients tolerate that.
    pub(crate) fn reset_on_drop(&self) {
        socket_options::reset_on_close(self.socket(), true);
    }
}

impl From<TcpStream> for Transport {
    fn from(tcp: TcpStream) -> Self {
        Self::Plain(tcp)
    }
}

impl AsRawFd for Transport {
    fn as_raw_fd(&self) -> RawFd {
        match self {
            Self::Plain(tcp) => tcp.as_raw_fd(),
            Self::Tls(tls) => tls.as_raw_fd(),
        }
    }
}

impl OverTcp for Transport {
    fn tcp(&self) -> &TcpStream {
        self.socket()
    }
}

impl OverTcp for Box<TlsStream> {
    fn tcp(&self) -> &TcpStream {
        TlsStream::tcp(self)
    }
}
