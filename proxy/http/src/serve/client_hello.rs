//! Finds the server name in a `ClientHello` without consuming it, so that either this proxy or another server can
//! perform the handshake.

use std::io;

use proxy_base::stream::with_scratch;
use rustix::net::{RecvFlags, recv};
use rustls::server::Acceptor;
use tokio::{io::Interest, net::TcpStream};

use crate::tls::challenge::ALPN_ACME;

/// Maximum number of bytes to inspect. A `ClientHello` with post-quantum keys is about 2 KiB.
const MAX_HELLO_BYTES: usize = 16 * 1024;

/// The parts of a `ClientHello` that decide whether the proxy or a passthrough server performs the handshake, and
/// whether it is an ACME validation.
pub(super) struct Hello {
    /// The requested server name (SNI), in lower case.
    pub(super) server_name: String,
    /// Whether the client asks for the response to a TLS-ALPN-01 challenge.
    pub(super) is_validation: bool,
}

/// Waits for a complete `ClientHello` and parses it. Returns `None` if it has no server name, is invalid or too
/// large, or if the client disconnects. The caller must apply a timeout.
pub(super) async fn peek_hello(tcp: &TcpStream) -> Option<Hello> {
    let mut acceptor = Acceptor::default();
    let mut parsed = 0;

    loop {
        let is_closed = tcp.ready(Interest::READABLE).await.ok()?.is_read_closed();
        let peek = || {
            with_scratch(|buffer| {
                let (length, _) = recv(tcp, &mut buffer[..MAX_HELLO_BYTES], RecvFlags::PEEK)?;
                let mut unparsed = buffer.get(parsed..length).unwrap_or_default();
                parsed = length;

                while !unparsed.is_empty() {
                    acceptor.read_tls(&mut unparsed)?;
                    if let Some(accepted) = acceptor.accept().map_err(|_| io::ErrorKind::InvalidData)? {
                        let hello = accepted.client_hello();
                        let is_validation = hello.alpn().is_some_and(|protocols| protocols.eq([ALPN_ACME]));
                        return Ok(hello.server_name().map(|name| Hello { server_name: name.into(), is_validation }));
                    }
                }

                // Peeked data stays in the socket. `WouldBlock` clears the readiness, so that the next iteration waits
                // for further data.
                if is_closed || length == MAX_HELLO_BYTES { Ok(None) } else { Err(io::ErrorKind::WouldBlock.into()) }
            })
        };

        match tcp.try_io(Interest::READABLE, peek) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            result => return result.ok().flatten(),
        }
    }
}
