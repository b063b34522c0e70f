//! The server's side of an exchange: a connection to a shard or to a route's server, and the two transports that read
//! and write HTTP/1.1 on it.

mod fast_path;
mod pingora;
mod socket;

use std::{
    net::SocketAddr,
    pin::Pin,
    task::{Context, Poll},
};

use bytes::{Bytes, BytesMut};
use proxy_routing::shards::connect::ShardStream;
use tokio::{net::TcpStream, time::Sleep};

use self::{fast_path::FastPath, pingora::Pingora, socket::Socket};
use crate::{
    pool::Connection,
    rules::{
        request::ServerRequest,
        response::{ResponseError, ResponseHead},
    },
};

/// A connection while it carries one request. Writing never waits, and [`Socket::poll_send`] sends what was written, so
/// that a response can be read during a blocked upload.
pub(super) struct Server {
    transport: Transport,
    pub(super) address: SocketAddr,
    pub(super) timer: Pin<Box<Sleep>>,
    /// Whether the whole request has been written.
    pub(super) has_request: bool,
}

enum Transport {
    FastPath(FastPath),
    Pingora(Box<Pingora>),
}

impl Server {
    /// Writes the request head.
    pub(super) fn start(
        Connection { stream, address, timer }: Connection,
        request: &ServerRequest<'_>,
        uses_pingora: bool,
    ) -> Result<Self, ResponseError> {
        let socket = Socket::new(stream);
        let transport = match uses_pingora {
            true => Transport::Pingora(Box::new(Pingora::start(socket, request)?)),
            false => Transport::FastPath(FastPath::start(socket, request)),
        };
        Ok(Self { transport, address, timer, has_request: false })
    }

    /// Writes a part of the request body. The fast path needs a body of known length.
    pub(super) fn write_body(&mut self, part: &[u8], is_last: bool) -> Result<(), ResponseError> {
        self.has_request = is_last;
        match &mut self.transport {
            Transport::FastPath(fast) => fast.socket.unsent().extend_from_slice(part),
            Transport::Pingora(pingora) => pingora.write_body(part, is_last)?,
        }
        Ok(())
    }

    /// Reads the next response head, which may be an interim one.
    pub(super) fn poll_head(
        &mut self,
        cx: &mut Context<'_>,
        method: &[u8],
        read_limit: usize,
    ) -> Poll<Result<ResponseHead, ResponseError>> {
        match &mut self.transport {
            Transport::FastPath(fast) => fast.poll_head(cx, method, read_limit),
            Transport::Pingora(pingora) => pingora.poll_head(cx, method),
        }
    }

    /// Reads the next part of the response's content, and whether it is the last. Only the last can be empty.
    pub(super) fn poll_body(
        &mut self,
        cx: &mut Context<'_>,
        read_limit: usize,
    ) -> Poll<Result<(Bytes, bool), ResponseError>> {
        loop {
            let (part, is_last) = std::task::ready!(match &mut self.transport {
                Transport::FastPath(fast) => fast.poll_body(cx, read_limit),
                Transport::Pingora(pingora) => pingora.poll_body(cx),
            })?;

            if is_last || !part.is_empty() {
                return Poll::Ready(Ok((part, is_last)));
            }
        }
    }

    pub(super) fn with_socket<T>(&mut self, work: impl FnOnce(&mut Socket) -> T) -> T {
        match &mut self.transport {
            Transport::FastPath(fast) => work(&mut fast.socket),
            Transport::Pingora(pingora) => work(&mut pingora.socket.lock()),
        }
    }

    /// Returns the socket and the number of body bytes that remain in it, if they can be moved on unchanged.
    pub(super) fn plain_body(&mut self) -> Option<(&TcpStream, &mut u64)> {
        let Transport::FastPath(fast) = &mut self.transport else { return None };
        fast.plain_body()
    }

    /// Returns the connection if both messages are complete, and nothing followed the response.
    pub(super) fn into_idle(self) -> Option<Connection> {
        let socket = match self.transport {
            Transport::FastPath(fast) => fast.into_idle(),
            Transport::Pingora(pingora) => pingora.into_idle(),
        };
        let stream = socket.filter(|socket| self.has_request && socket.has_sent_all())?.stream;
        Some(Connection { stream, address: self.address, timer: self.timer })
    }

    /// Returns the connection after a switch of protocols, and the bytes that followed the response head.
    pub(super) fn into_upgraded(self) -> Option<(ShardStream, BytesMut)> {
        let Transport::FastPath(fast) = self.transport else { return None };
        Some((fast.socket.stream, fast.unread))
    }
}
