//! A stream that is either plain TCP or TLS over TCP.
//!
//! It is an enum instead of a trait object, so a plain connection costs one branch per call and no extra memory.

use std::{
    cell::RefCell,
    io, mem,
    pin::{Pin, pin},
    task::{Context, Poll, ready},
};

use bytes::{BufMut, BytesMut};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf},
    net::TcpStream,
};

use crate::socket_options;

/// Size of the thread-local read buffer.
pub const SCRATCH_SIZE: usize = 64 * 1024;

/// Smallest amount of data for which avoiding a copy is worth an allocation or a vectored write.
pub const MIN_UNCOPIED: usize = 4 * 1024;

thread_local! {
    static BUFFER: RefCell<Box<[u8]>> = RefCell::new(vec![0; SCRATCH_SIZE].into());
    /// An empty read buffer that [`poll_read_large`] may move to its caller to avoid a copy.
    static SPARE: RefCell<BytesMut> = RefCell::new(BytesMut::new());
}

/// Calls `work` with the thread-local read buffer.
pub fn with_scratch<T>(work: impl FnOnce(&mut [u8]) -> T) -> T {
    BUFFER.with_borrow_mut(|buffer| work(buffer))
}

/// Appends at most `max` bytes from the stream to `into` and returns the count, which is 0 at EOF. Reads through the
/// thread-local buffer, so that a waiting connection holds no memory. That buffer is usually larger than the available
/// data, and a short read lets tokio know that the socket is drained without a second system call.
pub fn poll_read_into(
    stream: &mut (impl AsyncRead + Unpin),
    cx: &mut Context<'_>,
    into: &mut impl BufMut,
    max: usize,
) -> Poll<io::Result<usize>> {
    with_scratch(|buffer| {
        let mut read_buf = ReadBuf::new(&mut buffer[..max.min(SCRATCH_SIZE)]);
        ready!(Pin::new(stream).poll_read(cx, &mut read_buf))?;
        into.put_slice(read_buf.filled());
        Poll::Ready(Ok(read_buf.filled().len()))
    })
}

/// Like [`poll_read_into`], for data that is often large and is soon released. If `into` is empty and at least
/// [`MIN_UNCOPIED`] bytes arrive, `into` takes over the read buffer instead of receiving a copy.
pub fn poll_read_large(
    stream: &mut (impl AsyncRead + Unpin),
    cx: &mut Context<'_>,
    into: &mut BytesMut,
    max: usize,
) -> Poll<io::Result<usize>> {
    if max < SCRATCH_SIZE {
        return poll_read_into(stream, cx, into, max);
    }
    if into.capacity() - into.len() >= SCRATCH_SIZE {
        return pin!(stream.read_buf(into)).poll(cx);
    }

    SPARE.with_borrow_mut(|spare| {
        spare.reserve(SCRATCH_SIZE);
        let read = ready!(pin!(stream.read_buf(spare)).poll(cx))?;

        if into.is_empty() && read >= MIN_UNCOPIED {
            *into = mem::take(spare);
        } else {
            into.extend_from_slice(spare);
            spare.clear();
        }
        Poll::Ready(Ok(read))
    })
}

/// A plain TCP stream or a TLS stream of type `T`.
#[derive(Debug)]
pub enum Stream<T> {
    /// A plain TCP socket.
    Plain(TcpStream),
    /// A TLS stream that has completed its handshake.
    Tls(Box<T>),
}

/// A stream that exposes its underlying TCP socket.
pub trait OverTcp {
    fn tcp(&self) -> &TcpStream;
}

impl OverTcp for TcpStream {
    fn tcp(&self) -> &TcpStream {
        self
    }
}

impl<T: OverTcp> OverTcp for Box<T> {
    fn tcp(&self) -> &TcpStream {
        T::tcp(self)
    }
}

impl<T: OverTcp> OverTcp for Stream<T> {
    fn tcp(&self) -> &TcpStream {
        match self {
            Self::Plain(tcp) => tcp,
            Self::Tls(tls) => tls.tcp(),
        }
    }
}

impl<T: OverTcp> Stream<T> {
    pub fn is_tls(&self) -> bool {
        matches!(self, Self::Tls(_))
    }

    /// Makes the connection end with a TCP reset when it is dropped. This is the only way to signal that a body
    /// delimited by the end of the connection is incomplete (RFC 9112 §8). Omitting `close_notify` is not enough: many
    /// clients tolerate that.
    pub fn reset_on_drop(&self) {
        socket_options::reset_on_close(self.tcp(), true);
    }
}

impl<T> From<TcpStream> for Stream<T> {
    fn from(tcp: TcpStream) -> Self {
        Self::Plain(tcp)
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Stream<T> {
    #[inline]
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_read(cx, buf),
            Self::Tls(tls) => Pin::new(tls).poll_read(cx, buf),
        }
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Stream<T> {
    #[inline]
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_write(cx, bytes),
            Self::Tls(tls) => Pin::new(tls).poll_write(cx, bytes),
        }
    }

    #[inline]
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_flush(cx),
            Self::Tls(tls) => Pin::new(tls).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_shutdown(cx),
            Self::Tls(tls) => Pin::new(tls).poll_shutdown(cx),
        }
    }
}
