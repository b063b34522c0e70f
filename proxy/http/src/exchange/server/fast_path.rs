//! The transport for WebSocket handshakes and for simple requests to shards, whose whole body is buffered and has a
//! length. It builds no header map, and copies no large body.

use std::{
    mem,
    task::{Context, Poll, ready},
};

use bytes::{Buf, Bytes, BytesMut};
use proxy_base::stream::poll_read_large;
use proxy_routing::shards::connect::ShardStream;
use tokio::net::TcpStream;

use super::Socket;
use crate::{
    http1::body::RemainingBody,
    rules::{
        request::ServerRequest,
        response::{ResponseError, ResponseHead},
    },
};

/// Enough for a browser's request with the proxy's headers.
const REQUEST_CAPACITY: usize = 1024;

pub(super) struct FastPath {
    pub(super) socket: Socket,
    pub(super) unread: BytesMut,
    /// The part of the response body that has not been returned yet.
    body: RemainingBody,
    has_excess: bool,
}

impl FastPath {
    pub(super) fn start(mut socket: Socket, request: &ServerRequest<'_>) -> Self {
        socket.unsent().reserve(REQUEST_CAPACITY);
        request.write_http1(socket.unsent());
        Self { socket, unread: BytesMut::new(), body: RemainingBody::UntilClose, has_excess: false }
    }

    /// Reads once into `unread`. Returns `false` at the end of the stream.
    fn poll_read(&mut self, cx: &mut Context<'_>, limit: usize) -> Poll<Result<bool, ResponseError>> {
        let size = ready!(poll_read_large(&mut self.socket.stream, cx, &mut self.unread, limit))?;
        self.socket.received += size;
        Poll::Ready(Ok(size > 0))
    }

    pub(super) fn poll_head(
        &mut self,
        cx: &mut Context<'_>,
        method: &[u8],
        read_limit: usize,
    ) -> Poll<Result<ResponseHead, ResponseError>> {
        loop {
            if !self.unread.is_empty()
                && let Some((head, length)) = ResponseHead::parse(&self.unread, method)?
            {
                self.unread.advance(length);
                self.body = head.body;
                return Poll::Ready(Ok(head));
            }

            if !ready!(self.poll_read(cx, read_limit))? {
                return Poll::Ready(Err(ResponseError::Closed));
            }
        }
    }

    pub(super) fn poll_body(
        &mut self,
        cx: &mut Context<'_>,
        read_limit: usize,
    ) -> Poll<Result<(Bytes, bool), ResponseError>> {
        if self.unread.is_empty() && !self.body.is_complete() && !ready!(self.poll_read(cx, read_limit))? {
            let is_whole = self.body == RemainingBody::UntilClose;
            return Poll::Ready(if is_whole { Ok((Bytes::new(), true)) } else { Err(ResponseError::Closed) });
        }

        let mut part = mem::take(&mut self.unread);
        let size = part.len();
        self.has_excess |= self.body.decode(&mut part)? < size;

        // A little data is copied out of a large buffer, which a stalled client would otherwise hold.
        let part = if part.len() < part.capacity() / 4 { Bytes::copy_from_slice(&part) } else { part.freeze() };
        Poll::Ready(Ok((part, self.body.is_complete())))
    }

    pub(super) fn plain_body(&mut self) -> Option<(&TcpStream, &mut u64)> {
        match (&self.socket.stream, &mut self.body) {
            (ShardStream::Plain(tcp), RemainingBody::Length(rest)) if self.unread.is_empty() => Some((tcp, rest)),
            _ => None,
        }
    }

    pub(super) fn into_idle(self) -> Option<Socket> {
        (self.body.is_complete() && self.unread.is_empty() && !self.has_excess).then_some(self.socket)
    }
}
