//! One direction of a tunnel.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::limits::Progress;

/// Maximum number of consecutive reads in one direction before yielding to other tasks. Without it, a busy tunnel would
/// hold its thread for tokio's whole budget of 128 reads of 64 KiB.
const MAX_READS_PER_POLL: usize = 4;

/// Copies bytes from a source to a sink.
#[derive(Debug, Default)]
pub(super) struct Flow {
    /// Data that was read but not yet accepted by the sink. The source is not read while there is a backlog.
    backlog: Option<Box<Backlog>>,
    pub(super) bytes_written: u64,
}

#[derive(Debug, Default)]
struct Backlog {
    bytes: Vec<u8>,
    written: usize,
    progress: Option<Progress>,
}

/// Reason why a flow has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// The source has reached EOF and all data is forwarded. The sink has not been shut down yet.
    Ended,
    SourceFailed,
    SinkFailed,
}

impl Flow {
    /// Copies data until the source or the sink blocks. Calls `inspect` with the bytes of each read.
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        source: &mut (impl AsyncRead + Unpin),
        sink: &mut (impl AsyncWrite + Unpin),
        scratch: &mut [u8],
        mut inspect: impl FnMut(&[u8]),
    ) -> Poll<Stop> {
        for _ in 0..MAX_READS_PER_POLL {
            let Ok(()) = ready!(self.poll_flush(cx, sink)) else { return Poll::Ready(Stop::SinkFailed) };
            let Ok(bytes) = ready!(poll_read(cx, source, scratch)) else { return Poll::Ready(Stop::SourceFailed) };
            if bytes.is_empty() {
                return Poll::Ready(Stop::Ended);
            }

            inspect(bytes);
            match Pin::new(&mut *sink).poll_write(cx, bytes) {
                Poll::Ready(Ok(written)) => {
                    self.bytes_written += written as u64;
                    self.push_backlog(&bytes[written..]);
                }
                Poll::Ready(Err(_)) => return Poll::Ready(Stop::SinkFailed),
                Poll::Pending => {
                    self.push_backlog(bytes);
                    return Poll::Pending;
                }
            }
        }

        cx.waker().wake_by_ref();
        Poll::Pending
    }

    /// Writes the backlog, then flushes the sink, which has its own buffer if it uses TLS.
    pub(super) fn poll_flush(
        &mut self,
        cx: &mut Context<'_>,
        sink: &mut (impl AsyncWrite + Unpin),
    ) -> Poll<io::Result<()>> {
        while let Some(backlog) = self.backlog.as_mut().filter(|backlog| !backlog.bytes.is_empty()) {
            let written = ready!(Pin::new(&mut *sink).poll_write(cx, &backlog.bytes[backlog.written..]))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }

            self.bytes_written += written as u64;
            backlog.written += written;
            if backlog.written == backlog.bytes.len() {
                self.backlog = None;
            }
        }

        let flushed = Pin::new(sink).poll_flush(cx);
        // While the flush is pending, an empty backlog marks the flow as blocked. A separate flag would make every
        // idle tunnel larger.
        self.backlog = flushed.is_pending().then(|| self.backlog.take().unwrap_or_default());
        flushed
    }

    /// Returns whether data is waiting for the sink.
    pub(super) fn is_blocked(&self) -> bool {
        self.backlog.is_some()
    }

    /// Returns the state that tracks how fast the sink accepts data, or `None` if no data is waiting for the sink.
    pub(super) fn progress(&mut self) -> Option<&mut Progress> {
        Some(self.backlog.as_mut()?.progress.get_or_insert_with(Progress::start))
    }

    /// Returns the number of bytes that the backlog occupies.
    pub(super) fn held(&self) -> u64 {
        self.backlog.as_ref().map_or(0, |backlog| backlog.bytes.capacity() as u64)
    }

    /// Shuts down the sink once the source has reached EOF. Fails if the flow stopped with an error.
    pub(super) fn poll_end(
        &mut self,
        cx: &mut Context<'_>,
        stop: Poll<Stop>,
        sink: &mut (impl AsyncWrite + Unpin),
    ) -> Poll<io::Result<()>> {
        if ready!(stop) != Stop::Ended {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }

        ready!(self.poll_flush(cx, sink))?;
        Pin::new(sink).poll_shutdown(cx)
    }

    pub(super) fn push_backlog(&mut self, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }

        match &mut self.backlog {
            Some(backlog) => backlog.bytes.extend_from_slice(bytes),
            None => self.backlog = Some(Box::new(Backlog { bytes: bytes.to_vec(), ..Backlog::default() })),
        }
    }
}

/// Reads once into the shared buffer. The buffer is usually larger than the available data, and a short read lets tokio
/// know that the socket is drained without a second system call.
pub(super) fn poll_read<'a>(
    cx: &mut Context<'_>,
    source: &mut (impl AsyncRead + Unpin),
    scratch: &'a mut [u8],
) -> Poll<io::Result<&'a [u8]>> {
    let mut buf = ReadBuf::new(scratch);
    match ready!(Pin::new(source).poll_read(cx, &mut buf)) {
        // Treat a missing `close_notify` as a normal EOF, because WebSocket has its own closing handshake.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
        result => result?,
    }

    let read = buf.filled().len();
    Poll::Ready(Ok(&scratch[..read]))
}
