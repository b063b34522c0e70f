//! The transport of a client connection: plain TCP or TLS.

use proxy_base::stream::{OverTcp, Stream};
use tokio::net::TcpStream;

use crate::tls::TlsStream;

/// A plain socket, or a TLS connection that the proxy terminates.
pub type Transport = Stream<TlsStream>;

impl OverTcp for TlsStream {
    fn tcp(&self) -> &TcpStream {
        TlsStream::tcp(self)
    }
}
