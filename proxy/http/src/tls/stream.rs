//! A TLS stream over TCP that holds no buffers while it is idle.

use std::{
    cell::RefCell,
    fmt,
    future::poll_fn,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use rustls::ServerConfig;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

use super::engine::{Engine, MAX_INCOMING};

/// Maximum plaintext size per write. This also roughly bounds the data buffered for a slow client.
const MAX_WRITE: usize = 64 * 1024;

/// Maximum ciphertext size per read: the largest read of a tunnel or an HTTP/1 head, plus TLS overhead.
const MAX_READ: usize = 66 * 1024;

/// Size of [`MAX_WRITE`] bytes after encryption. Each 16 KiB record adds far less than 256 bytes, and there may be a
/// key update.
const MAX_CIPHERTEXT: usize = MAX_WRITE + 8 * 256;

/// Maximum size of a record on the wire, including its header (RFC 8446 §5.2, plus the larger overhead of TLS 1.2).
const MAX_RECORD: usize = 5 + 16 * 1024 + 2048;

/// Content type of a handshake record, the first byte of every TLS connection (RFC 8446 §5.1).
const HANDSHAKE: u8 = 22;

thread_local! {
    /// Read buffer shared by all connections of a worker thread. Data is decrypted in place.
    static READ_BUFFER: RefCell<Box<[u8]>> = RefCell::new(vec![0; MAX_INCOMING + MAX_READ].into());
    /// Buffer for encrypted data before it is sent.
    static WRITE_BUFFER: RefCell<Box<[u8]>> = RefCell::new(vec![0; MAX_CIPHERTEXT].into());
}

/// Reason why a TLS handshake failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HandshakeError {
    /// The client disconnected.
    #[error("the client disconnected")]
    Closed,
    /// The client sent plain HTTP.
    #[error("plain HTTP on a TLS port")]
    PlainHttp,
    /// The client sent neither TLS nor HTTP.
    #[error("not TLS")]
    NotTls,
    /// There is no common version, cipher suite or application protocol, or the client violated the protocol.
    #[error("{0}")]
    Failed(io::Error),
}

impl HandshakeError {
    /// Returns whether the client has sent an alert about the proxy's certificate.
    pub(crate) fn is_certificate_rejection(&self) -> bool {
        use rustls::AlertDescription::{BadCertificate, CertificateExpired, CertificateUnknown, UnknownCA};

        let Self::Failed(error) = self else { return false };
        matches!(
            error.get_ref().and_then(|error| error.downcast_ref()),
            Some(rustls::Error::AlertReceived(BadCertificate | CertificateExpired | CertificateUnknown | UnknownCA))
        )
    }
}

/// A client connection over TLS.
pub struct TlsStream {
    tcp: TcpStream,
    engine: Engine,
    /// Whether the socket has reached EOF. A missing `close_notify` is tolerated, because HTTP and WebSocket have their
    /// own framing.
    eof: bool,
}

impl TlsStream {
    /// Creates a stream. [`Self::handshake`] must be called before it is used.
    pub(crate) fn new(tcp: TcpStream, config: Arc<ServerConfig>) -> Result<Self, rustls::Error> {
        Ok(Self { tcp, engine: Engine::new(config)?, eof: false })
    }

    /// Performs the handshake. The caller must apply a timeout.
    ///
    /// # Errors
    /// See [`HandshakeError`]. A TLS alert has been sent to the client where applicable.
    pub(crate) async fn handshake(&mut self) -> Result<(), HandshakeError> {
        let mut first = [0];
        match self.tcp.peek(&mut first).await {
            Ok(0) | Err(_) => return Err(HandshakeError::Closed),
            Ok(_) if first[0] == HANDSHAKE => {}
            Ok(_) if first[0].is_ascii_alphabetic() => return Err(HandshakeError::PlainHttp),
            Ok(_) => return Err(HandshakeError::NotTls),
        }

        let result = poll_fn(|cx| self.poll_handshake(cx)).await;
        if matches!(result, Err(HandshakeError::Failed(_))) {
            // Sends the alert. The client may have disconnected already.
            let _ = poll_fn(|cx| self.poll_send(cx)).await;
        }
        result
    }

    fn poll_handshake(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), HandshakeError>> {
        loop {
            if ready!(self.poll_send(cx)).is_err() {
                return Poll::Ready(Err(HandshakeError::Closed));
            }
            if !self.engine.is_handshaking() {
                return Poll::Ready(Ok(()));
            }
            if self.eof {
                return Poll::Ready(Err(HandshakeError::Closed));
            }

            match ready!(self.poll_receive(cx, &mut ReadBuf::new(&mut []))) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                    return Poll::Ready(Err(HandshakeError::Failed(error)));
                }
                Err(_) => return Poll::Ready(Err(HandshakeError::Closed)),
            }
        }
    }

    /// Returns whether ALPN selected HTTP/2.
    pub(crate) fn is_http2(&self) -> bool {
        self.engine.alpn() == Some(super::ALPN_H2)
    }

    /// Returns the protocol that ALPN has selected, if any.
    pub(crate) fn alpn(&self) -> Option<&[u8]> {
        self.engine.alpn()
    }

    /// Returns whether the client resumed a session with a ticket.
    pub(crate) fn is_resumed(&self) -> bool {
        self.engine.is_resumed()
    }

    /// The underlying socket.
    pub(crate) fn tcp(&self) -> &TcpStream {
        &self.tcp
    }

    /// Returns the underlying socket, for responding to a client that does not use TLS.
    pub(crate) fn into_socket(self) -> TcpStream {
        self.tcp
    }

    #[cfg(test)]
    pub(super) fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Sends the queued ciphertext.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.engine.outgoing().is_empty() {
            match ready!(Pin::new(&mut self.tcp).poll_write(cx, self.engine.outgoing()))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => self.engine.mark_sent(sent),
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Reads once from the socket. The plaintext of complete records goes to `out`, and the engine buffers any excess.
    fn poll_receive(&mut self, cx: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { tcp, engine, eof } = self;
        READ_BUFFER.with_borrow_mut(|buffer| {
            let buffered = engine.incoming().len();
            if buffered >= MAX_INCOMING {
                return Poll::Ready(Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    "TLS handshake message is too large",
                )));
            }
            buffer[..buffered].copy_from_slice(engine.incoming());

            // Read only slightly more than the caller requested, because the excess has to be buffered.
            let max_read = (out.remaining() + MAX_READ - MAX_WRITE).clamp(MAX_RECORD, MAX_READ);
            let mut read = ReadBuf::new(&mut buffer[buffered..buffered + max_read]);
            ready!(Pin::new(tcp).poll_read(cx, &mut read))?;
            let count = read.filled().len();
            if count == 0 {
                *eof = true;
                return Poll::Ready(Ok(()));
            }

            let received = engine.receive(&mut buffer[..buffered + count], out);
            Poll::Ready(received.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error)))
        })
    }
}

impl AsyncRead for TlsStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        // Send pending TLS messages (session tickets, key updates), which could otherwise stay queued. Continue to read
        // even if the socket is not writable.
        if let Poll::Ready(Err(error)) = this.poll_send(cx) {
            return Poll::Ready(Err(error));
        }

        let before = buf.filled().len();
        while buf.remaining() > 0 && buf.filled().len() == before && !this.engine.take_plain(buf) {
            if this.eof || this.engine.peer_closed() {
                break;
            }
            if this.engine.is_broken() {
                return Poll::Ready(Err(io::ErrorKind::InvalidData.into()));
            }

            if let Err(error) = ready!(this.poll_receive(cx, buf)) {
                // Try to send the alert without waiting.
                let _ = this.poll_send(cx);
                return Poll::Ready(Err(error));
            }
        }

        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for TlsStream {
    /// Reports bytes as written once they are encrypted. Ciphertext that the socket does not accept is buffered, and
    /// must be sent before further writes are accepted.
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        ready!(this.poll_send(cx))?;
        let bytes = &bytes[..bytes.len().min(MAX_WRITE)];
        if bytes.is_empty() {
            return Poll::Ready(Ok(0));
        }

        WRITE_BUFFER.with_borrow_mut(|ciphertext| {
            let length = this.engine.encrypt(bytes, ciphertext)?;
            let ciphertext = &ciphertext[..length];

            let mut sent = 0;
            // Write directly only if encryption queued no TLS message that must be sent first.
            if this.engine.outgoing().is_empty()
                && let Poll::Ready(written) = Pin::new(&mut this.tcp).poll_write(cx, ciphertext)
            {
                sent = written?;
            }
            this.engine.queue_outgoing(&ciphertext[sent..]);

            // This also registers the waker if the socket is full.
            if let Poll::Ready(Err(error)) = this.poll_send(cx) {
                return Poll::Ready(Err(error));
            }
            Poll::Ready(Ok(bytes.len()))
        })
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_send(cx)
    }

    /// Sends `close_notify`, then shuts down the write side of the socket.
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.engine.queue_close()?;
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.tcp).poll_shutdown(cx)
    }
}

impl fmt::Debug for TlsStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsStream").field("tcp", &self.tcp).finish_non_exhaustive()
    }
}
