//! A server's socket with a queue for unsent data.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use proxy_base::stream::OverTcp;
use proxy_routing::shards::connect::ShardStream;
use tokio::{io::AsyncWrite, net::TcpStream};

#[derive(Debug)]
pub(in crate::exchange) struct Socket {
    pub(super) stream: ShardStream,
    /// Unallocated while it is empty, so that a long poll holds no memory.
    unsent: Vec<u8>,
    /// Number of bytes at the start of `unsent` that the stream has accepted.
    accepted: usize,
    /// Whether nothing more is sent, because a write has failed or the server has rejected the request.
    pub(in crate::exchange) is_stopped: bool,
    pub(in crate::exchange) sent: usize,
    pub(in crate::exchange) received: usize,
}

impl Socket {
    pub(super) fn new(stream: ShardStream) -> Self {
        Self { stream, unsent: Vec::new(), accepted: 0, is_stopped: false, sent: 0, received: 0 }
    }

    pub(in crate::exchange) fn tcp(&self) -> &TcpStream {
        self.stream.tcp()
    }

    pub(super) fn unsent(&mut self) -> &mut Vec<u8> {
        &mut self.unsent
    }

    pub(in crate::exchange) fn has_sent_all(&self) -> bool {
        self.unsent.is_empty()
    }

    /// Sends the queued data. An error only stops the sending, because the server may have responded before it closed
    /// the connection. If it has not, reading fails too.
    pub(in crate::exchange) fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if !self.is_stopped && !self.unsent.is_empty() {
            self.is_stopped = ready!(self.poll_write_unsent(cx)).is_err();
        }
        Poll::Ready(())
    }

    fn poll_write_unsent(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.accepted < self.unsent.len() {
            let size = ready!(Pin::new(&mut self.stream).poll_write(cx, &self.unsent[self.accepted..]))?;
            if size == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.accepted += size;
            self.sent += size;
        }

        ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
        (self.unsent, self.accepted) = (Vec::new(), 0);
        Poll::Ready(Ok(()))
    }
}
