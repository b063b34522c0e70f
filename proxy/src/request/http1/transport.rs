//! The transport of a client connection: plain TCP or TLS.

use tokio::net::TcpStream;

use crate::{
    request::tls::TlsStream,
    stream::{OverTcp, Stream},
};

/// A plain socket, or a TLS connection that the proxy terminates.
pub(crate) type Transport = Stream<TlsStream>;

impl OverTcp for TlsStream {
    fn tcp(&self) -> &TcpStream {
        TlsStream::tcp(self)
    }
}
