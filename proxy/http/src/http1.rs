//! HTTP/1.1 (RFC 9112): request heads, body framing, and the responses that the proxy generates itself.

pub(crate) mod client;
#[cfg(any(fuzzing, test, feature = "testing"))]
pub mod fuzzing;
pub(crate) mod head;
pub(crate) mod linger;
pub(crate) mod refusal;
pub mod response;

pub(crate) use proxy_base::framing::{body, chunks};
use proxy_base::stream::{OverTcp, Stream};
use tokio::net::TcpStream;

use crate::tls::TlsStream;

/// The transport of a client connection: a plain socket, or a TLS connection that the proxy terminates.
pub type Transport = Stream<TlsStream>;

impl OverTcp for TlsStream {
    fn tcp(&self) -> &TcpStream {
        TlsStream::tcp(self)
    }
}
