//! The general transport: pingora's HTTP/1.1 client session, which writes requests with any kind of body, and decodes
//! the responses.

use std::{
    io,
    os::fd::AsRawFd,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll, ready},
};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::FutureExt;
use parking_lot::Mutex;
use pingora::{
    ErrorType,
    http::RequestHeader,
    protocols::{
        GetProxyDigest, GetSocketDigest, GetTimingDigest, Peek, Shutdown, SocketDigest, Ssl, TimingDigest, UniqueID,
        UniqueIDType, http::v1::client::HttpSession, raw_connect::ProxyDigest,
    },
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::Socket;
use crate::{
    fields::FieldSink,
    http1::chunks::MalformedChunk,
    rules::{
        request::ServerRequest,
        response::{MAX_HEAD, ResponseError, ResponseHead},
    },
};

pub(super) struct Pingora {
    session: HttpSession,
    /// The session owns its stream, but the exchange sends the queued data. Both run in one task.
    pub(super) socket: Arc<Mutex<Socket>>,
    /// Total size of the response heads that have been read.
    head_bytes: usize,
}

impl Pingora {
    pub(super) fn start(socket: Socket, request: &ServerRequest<'_>) -> Result<Self, ResponseError> {
        let fields = request.request.fields.len() + 8;
        let mut head = RequestHeader::build(request.outline.method, &escape(request.outline.target), Some(fields));
        request.write_fields(&mut head);

        let socket = Arc::new(Mutex::new(socket));
        let mut session = HttpSession::new(Box::new(Stream(Arc::clone(&socket))));
        write(session.write_request_header(Box::new(head?)))?;
        Ok(Self { session, socket, head_bytes: 0 })
    }

    pub(super) fn write_body(&mut self, part: &[u8], is_last: bool) -> Result<(), ResponseError> {
        // An empty chunk would end the body.
        if !part.is_empty() {
            write(self.session.write_body(part))?;
        }
        if is_last { write(self.session.finish_body()) } else { Ok(()) }
    }

    // The session keeps the state of a read, so each poll can use a new future.
    pub(super) fn poll_head(
        &mut self,
        cx: &mut Context<'_>,
        method: &[u8],
    ) -> Poll<Result<ResponseHead, ResponseError>> {
        let Poll::Ready(size) = pin!(self.session.read_response()).poll(cx)? else {
            let is_too_large = self.socket.lock().received - self.head_bytes >= MAX_HEAD;
            return if is_too_large { Poll::Ready(Err(ResponseError::TooLarge)) } else { Poll::Pending };
        };
        self.head_bytes += size;

        // The rules get the head as it was sent, because pingora repairs framing that they refuse.
        let head = ResponseHead::parse(&self.session.get_headers_raw_bytes(), method)?;
        Poll::Ready(head.map(|(head, _)| head).ok_or(ResponseError::Closed))
    }

    pub(super) fn poll_body(&mut self, cx: &mut Context<'_>) -> Poll<Result<(Bytes, bool), ResponseError>> {
        let part = ready!(pin!(self.session.read_body_bytes()).poll(cx))?;
        Poll::Ready(Ok((part.unwrap_or_default(), self.session.is_body_done())))
    }

    pub(super) fn into_idle(mut self) -> Option<Socket> {
        self.session.respect_keepalive();
        drop(self.session.reuse().now_or_never()??);
        Arc::into_inner(self.socket).map(Mutex::into_inner)
    }
}

/// Runs a write, which [`Stream`] completes at once.
fn write<T>(write: impl Future<Output = pingora::Result<T>>) -> Result<(), ResponseError> {
    write.now_or_never().ok_or(io::Error::from(io::ErrorKind::WouldBlock))??;
    Ok(())
}

impl From<pingora::BError> for ResponseError {
    /// Omits pingora's description, which can quote the request target or the response.
    fn from(error: pingora::BError) -> Self {
        match (error.etype(), error.cause.as_ref()) {
            (ErrorType::ConnectionClosed, _) => Self::Closed,
            (kind, _) if kind.as_str() == "InvalidChunk" => MalformedChunk.into(),
            (_, Some(cause)) => io::Error::other(cause.to_string()).into(),
            (ErrorType::InvalidHTTPHeader, None) => io::Error::other("a head has an invalid status or length").into(),
            (kind, None) => io::Error::other(kind.as_str()).into(),
        }
    }
}

impl FieldSink for pingora::Result<RequestHeader> {
    fn add(&mut self, name: &[u8], value: &[u8]) {
        if let Ok(head) = self
            && let Err(error) = head.append_header(Bytes::copy_from_slice(name), value)
        {
            *self = Err(error);
        }
    }
}

/// Percent-encodes the characters that pingora rejects in a request target. Browsers encode them too.
fn escape(target: &[u8]) -> Vec<u8> {
    let mut escaped = Vec::with_capacity(target.len());
    let mut is_query = false;
    for &byte in target {
        is_query |= byte == b'?';
        match (byte, is_query) {
            (b'<' | b'>', _) | (b'`', false) | (b'"', true) => {
                escaped.extend(percent_encoding::percent_encode_byte(byte).bytes());
            }
            _ => escaped.push(byte),
        }
    }

    escaped
}

/// The socket in the form that pingora needs.
#[derive(Debug)]
struct Stream(Arc<Mutex<Socket>>);

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut socket = self.0.lock();
        let before = buf.filled().len();
        ready!(Pin::new(&mut socket.stream).poll_read(cx, buf))?;
        socket.received += buf.filled().len() - before;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.0.lock().unsent().extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

#[async_trait]
impl Shutdown for Stream {
    // Dropping the socket closes it.
    async fn shutdown(&mut self) {}
}

impl UniqueID for Stream {
    fn id(&self) -> UniqueIDType {
        self.0.lock().tcp().as_raw_fd()
    }
}

impl Ssl for Stream {}

#[async_trait]
impl Peek for Stream {}

impl GetTimingDigest for Stream {
    fn get_timing_digest(&self) -> Vec<Option<TimingDigest>> {
        Vec::new()
    }
}

impl GetProxyDigest for Stream {
    fn get_proxy_digest(&self) -> Option<Arc<ProxyDigest>> {
        None
    }
}

impl GetSocketDigest for Stream {
    fn get_socket_digest(&self) -> Option<Arc<SocketDigest>> {
        None
    }
}
