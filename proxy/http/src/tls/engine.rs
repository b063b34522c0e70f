//! A sans-I/O TLS server connection that converts between ciphertext and plaintext.
//!
//! The standard rustls connection keeps a 4 KiB read buffer for its lifetime, which would be most of the cost of an
//! idle tunnel. The unbuffered API leaves buffering to the caller. Input is decrypted in the worker thread's buffer,
//! and a connection stores only incomplete records and bytes that a slow peer has not accepted yet.

use std::{io, mem, sync::Arc};

use rustls::{
    Error, HandshakeKind, ServerConfig,
    server::{ServerConnectionData, UnbufferedServerConnection},
    unbuffered::{ConnectionState, EncodeError, EncryptError, UnbufferedStatus, WriteTraffic},
};
use tokio::io::ReadBuf;

/// Maximum number of bytes buffered for an incomplete record or handshake message. A record is slightly over 16 KiB at
/// most (RFC 8446 §5.2), and a `ClientHello` with post-quantum keys is about 2 KiB.
pub(super) const MAX_INCOMING: usize = 32 * 1024;

/// Buffer size for a `close_notify` alert and a preceding key update.
const CLOSE_BUFFER_SIZE: usize = 512;

/// The TLS state of one connection.
pub(super) struct Engine {
    tls: UnbufferedServerConnection,
    /// Ciphertext that rustls has not consumed yet. It must be passed in again, followed by new data.
    incoming: Vec<u8>,
    /// Decrypted data that has not been read yet.
    plain: Queue,
    /// Ciphertext that has not been sent yet.
    outgoing: Queue,
    /// Whether the client has sent `close_notify`.
    peer_closed: bool,
    close_queued: bool,
    /// Set after a fatal error, after which rustls must not be called again.
    broken: bool,
}

/// A FIFO byte buffer that frees its memory when it becomes empty.
#[derive(Debug, Default)]
struct Queue {
    bytes: Vec<u8>,
    taken: usize,
}

impl Queue {
    fn rest(&self) -> &[u8] {
        &self.bytes[self.taken..]
    }

    fn take(&mut self, count: usize) {
        self.taken += count;
        if self.taken >= self.bytes.len() {
            *self = Self::default();
        }
    }

    fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }
}

impl Engine {
    pub(super) fn new(config: Arc<ServerConfig>) -> Result<Self, Error> {
        Ok(Self {
            tls: UnbufferedServerConnection::new(config)?,
            incoming: Vec::new(),
            plain: Queue::default(),
            outgoing: Queue::default(),
            peer_closed: false,
            close_queued: false,
            broken: false,
        })
    }

    pub(super) fn is_handshaking(&self) -> bool {
        self.tls.is_handshaking()
    }

    /// Returns whether the client resumed a session with a ticket.
    pub(super) fn is_resumed(&self) -> bool {
        self.tls.handshake_kind() == Some(HandshakeKind::Resumed)
    }

    pub(super) fn alpn(&self) -> Option<&[u8]> {
        self.tls.alpn_protocol()
    }

    /// Returns whether the client has sent `close_notify`.
    pub(super) fn peer_closed(&self) -> bool {
        self.peer_closed
    }

    /// Returns whether a fatal TLS error has occurred.
    pub(super) fn is_broken(&self) -> bool {
        self.broken
    }

    /// Returns unconsumed ciphertext from earlier reads, which must be prepended to the next input.
    pub(super) fn incoming(&self) -> &[u8] {
        &self.incoming
    }

    /// Moves buffered plaintext to `out`. Returns `false` if there was none.
    pub(super) fn take_plain(&mut self, out: &mut ReadBuf<'_>) -> bool {
        let rest = self.plain.rest();
        if rest.is_empty() {
            return false;
        }

        let count = rest.len().min(out.remaining());
        out.put_slice(&rest[..count]);
        self.plain.take(count);
        true
    }

    /// Processes `input`, which consists of [`Engine::incoming`] followed by newly read bytes. Writes plaintext to
    /// `out` and buffers any excess.
    ///
    /// # Errors
    /// Fails if the client violates the protocol. The alert for the client is then queued in [`Engine::outgoing`].
    pub(super) fn receive(&mut self, input: &mut [u8], out: &mut ReadBuf<'_>) -> Result<(), Error> {
        if self.broken {
            return Err(Error::General("the connection has already failed".into()));
        }

        self.incoming = Vec::new();
        let used = self.drive(input, out, |_| Ok(()))?;
        self.incoming = input[used..].to_vec();
        Ok(())
    }

    /// Encrypts `bytes` into `ciphertext` and returns the length of the output.
    pub(super) fn encrypt(&mut self, bytes: &[u8], ciphertext: &mut [u8]) -> io::Result<usize> {
        self.with_traffic(|mut traffic| traffic.encrypt(bytes, ciphertext))
    }

    /// Queues a `close_notify` alert in [`Engine::outgoing`]. Does nothing on repeated calls, during the handshake, or
    /// after an error.
    pub(super) fn queue_close(&mut self) -> io::Result<()> {
        let was_queued = mem::replace(&mut self.close_queued, true);
        if was_queued || self.broken || self.is_handshaking() {
            return Ok(());
        }

        let mut ciphertext = [0; CLOSE_BUFFER_SIZE];
        let length = self.with_traffic(|mut traffic| traffic.queue_close_notify(&mut ciphertext))?;
        self.queue_outgoing(&ciphertext[..length]);
        Ok(())
    }

    /// Returns the ciphertext that is waiting to be sent.
    pub(super) fn outgoing(&self) -> &[u8] {
        self.outgoing.rest()
    }

    /// Marks `count` bytes of [`Engine::outgoing`] as sent.
    pub(super) fn mark_sent(&mut self, count: usize) {
        self.outgoing.take(count);
    }

    /// Buffers ciphertext that the socket did not accept.
    pub(super) fn queue_outgoing(&mut self, ciphertext: &[u8]) {
        self.outgoing.push(ciphertext);
    }

    /// Returns the allocated size of the buffers in bytes.
    #[cfg(test)]
    pub(super) fn allocated_bytes(&self) -> usize {
        self.incoming.capacity() + self.plain.bytes.capacity() + self.outgoing.bytes.capacity()
    }

    /// Advances the connection to a writable state and calls `write` to produce ciphertext.
    fn with_traffic(
        &mut self,
        mut write: impl FnMut(WriteTraffic<'_, ServerConnectionData>) -> Result<usize, EncryptError>,
    ) -> io::Result<usize> {
        if self.broken {
            return Err(io::ErrorKind::BrokenPipe.into());
        }

        // Pass the incomplete input again, because rustls keeps offsets into it.
        let mut incoming = mem::take(&mut self.incoming);
        let mut written = None;
        let used = self.drive(&mut incoming, &mut ReadBuf::new(&mut []), |traffic| {
            written = Some(write(traffic).map_err(|_| Error::EncryptError)?);
            Ok(())
        });
        incoming.drain(..used.map_err(io::Error::other)?);
        self.incoming = incoming;

        // `write` is skipped only if the connection is closed in both directions.
        written.ok_or(io::ErrorKind::BrokenPipe.into())
    }

    /// Runs rustls over `input` until it needs more data, and returns the number of bytes consumed. Calls `traffic`
    /// when application data may be sent.
    fn drive(
        &mut self,
        input: &mut [u8],
        out: &mut ReadBuf<'_>,
        mut traffic: impl FnMut(WriteTraffic<'_, ServerConnectionData>) -> Result<(), Error>,
    ) -> Result<usize, Error> {
        let Self { tls, plain, outgoing, peer_closed, broken, .. } = self;
        let mut start = 0;
        let mut failed = None;

        loop {
            let UnbufferedStatus { mut discard, state } = tls.process_tls_records(&mut input[start..]);
            let mut done = false;
            match state {
                Err(error) if failed.is_none() => {
                    *broken = true;
                    failed = Some(error);
                }
                Err(_) => done = true,
                Ok(ConnectionState::EncodeTlsData(mut message)) => {
                    if let Err(EncodeError::InsufficientSize(need)) = message.encode(&mut []) {
                        let at = outgoing.bytes.len();
                        outgoing.bytes.resize(at + need.required_size, 0);
                        let encoded = message.encode(&mut outgoing.bytes[at..]).map_err(|_| Error::EncryptError)?;
                        outgoing.bytes.truncate(at + encoded);
                    }
                }
                Ok(_) if failed.is_some() => done = true,
                Ok(ConnectionState::ReadTraffic(mut records)) => {
                    while let Some(record) = records.next_record() {
                        let record = match record {
                            Ok(record) => record,
                            Err(error) => {
                                *broken = true;
                                failed = Some(error);
                                break;
                            }
                        };

                        discard += record.discard;
                        let fits = if plain.rest().is_empty() { out.remaining().min(record.payload.len()) } else { 0 };
                        out.put_slice(&record.payload[..fits]);
                        plain.push(&record.payload[fits..]);
                    }
                }
                // The data is already queued in `outgoing`, which the caller sends in order.
                Ok(ConnectionState::TransmitTlsData(message)) => message.done(),
                Ok(ConnectionState::PeerClosed) => *peer_closed = true,
                Ok(ConnectionState::WriteTraffic(state)) => {
                    failed = traffic(state).err();
                    *broken |= failed.is_some();
                    done = true;
                }
                Ok(ConnectionState::BlockedHandshake | ConnectionState::Closed) => done = true,
                // Early data is disabled, and states from future rustls versions are not supported.
                Ok(_) => {
                    *broken = true;
                    return Err(Error::General("unexpected state".into()));
                }
            }

            start += discard;
            // After a failure, drain all output that rustls has queued, because the alert comes last (in TLS 1.3
            // possibly after a `ServerHello`). Stop once the queue is empty, because another call would process the
            // invalid input again.
            if done || (failed.is_some() && !tls.wants_write()) {
                return failed.map_or(Ok(start), Err);
            }
        }
    }
}
