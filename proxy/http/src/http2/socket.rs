//! The socket of an HTTP/2 connection, which combines frames into few writes.
//!
//! `h2` flushes after every large DATA frame, which would cost one system call per frame. This socket ignores those
//! flushes. The connection's task calls [`Socket::poll_send`] instead, once no stream has more to send.

use std::{
    cell::Cell,
    io, mem,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Poll, ready},
};

use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::Instant,
};

use super::frames::HeadTracker;
use crate::http1::Transport;

/// Maximum number of bytes that are collected before they are sent.
const MAX_COLLECTED: usize = 64 * 1024;

thread_local! {
    /// An empty buffer. A connection takes it while it has unsent data, so that idle connections hold no buffer.
    static SPARE_BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// A connection's transport, shared by `h2` and the code that polls it. Both run in one task, so the lock is never
/// contended.
pub(crate) struct Socket(Mutex<State>);

struct State {
    transport: Transport,
    collected: Vec<u8>,
    /// Number of bytes at the start of `collected` that the transport has accepted.
    sent: usize,
    heads: HeadTracker,
    total_sent: Arc<AtomicUsize>,
}

impl Socket {
    pub(crate) fn new(transport: Transport) -> Self {
        Self(Mutex::new(State {
            transport,
            collected: Vec::new(),
            sent: 0,
            heads: HeadTracker::new(),
            total_sent: Arc::default(),
        }))
    }

    /// Returns the time at which the client started a request head that it has not completed.
    pub(crate) fn incomplete_head_since(&self) -> Option<Instant> {
        self.0.lock().heads.incomplete_since
    }

    /// Returns a counter of the bytes that the transport has accepted.
    pub(crate) fn total_sent(&self) -> Arc<AtomicUsize> {
        Arc::clone(&self.0.lock().total_sent)
    }

    pub(crate) fn with_transport<T>(&self, work: impl FnOnce(&mut Transport) -> T) -> T {
        work(&mut self.0.lock().transport)
    }

    /// Sends all collected data.
    pub(crate) fn poll_send(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.0.lock();
        ready!(state.poll_write_collected(cx))?;
        Pin::new(&mut state.transport).poll_flush(cx)
    }
}

impl Drop for State {
    /// Resets the connection if the client has stopped reading, so that the kernel frees its send buffer too.
    fn drop(&mut self) {
        if self.collected.len() == MAX_COLLECTED {
            self.transport.reset_on_drop();
        }
    }
}

impl State {
    fn poll_write_collected(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.sent < self.collected.len() {
            match ready!(Pin::new(&mut self.transport).poll_write(cx, &self.collected[self.sent..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => self.sent += sent,
            }
        }

        if self.collected.capacity() > 0 {
            self.total_sent.fetch_add(mem::take(&mut self.sent), Relaxed);
            self.collected.clear();
            SPARE_BUFFER.set(mem::take(&mut self.collected));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for &Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut state = self.0.lock();
        let start = buf.filled().len();
        ready!(Pin::new(&mut state.transport).poll_read(cx, buf))?;
        state.heads.scan(&buf.filled()[start..], Instant::now);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for &Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let mut state = self.0.lock();
        if state.collected.len() == MAX_COLLECTED {
            ready!(state.poll_write_collected(cx))?;
        }
        if state.collected.capacity() == 0 {
            state.collected = SPARE_BUFFER.take();
            state.collected.reserve_exact(MAX_COLLECTED);
        }

        let count = bytes.len().min(MAX_COLLECTED - state.collected.len());
        state.collected.extend_from_slice(&bytes[..count]);
        Poll::Ready(Ok(count))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        Pin::new(&mut self.0.lock().transport).poll_shutdown(cx)
    }
}
