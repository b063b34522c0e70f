//! Rewrites the heads of a WebSocket handshake.

use std::{io, time::Duration};

use http::{HeaderName, HeaderValue};
use proxy_routing::routing::Routed;
use thiserror::Error;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    time::timeout,
};

use crate::http1::{
    chunks::ChunkScanner,
    response::{response_parser, set_headers, write_unfolded},
    response_body::ResponseBody,
    upstream_head::{MAX_HEADERS, SHARD_HEADER, may_add_shard_header, write_header},
};

/// Maximum size of a response head from a shard: the size of two of nginx's default `large_client_header_buffers`.
const MAX_RESPONSE_HEAD: usize = 16 * 1024;

/// Reason why a shard's upgrade response cannot be used.
#[derive(Debug, Error)]
pub(super) enum UpgradeError {
    #[error("the server closed the connection without a response")]
    Closed,
    #[error("the server did not respond in time")]
    Timeout,
    #[error("the room left its shard before that responded")]
    Abandoned,
    #[error("the server's response head exceeds {MAX_RESPONSE_HEAD} bytes")]
    TooLarge,
    /// The client requested WebSocket, and the proxy relays no other protocol.
    #[error("the server switched to a protocol other than WebSocket")]
    Protocol,
    #[error("the server's response is not valid HTTP: {0}")]
    Syntax(#[from] httparse::Error),
    #[error("failed to read the server's response: {0}")]
    Io(#[from] io::Error),
}

/// A shard's response to an upgrade request.
#[derive(Debug)]
pub(super) struct UpgradeResponse {
    pub(super) status: u16,
    /// Whether the shard selected the `xmpp` subprotocol.
    pub(super) xmpp: bool,
    /// The head to send to the client.
    pub(super) head: Vec<u8>,
    /// Bytes received after the head: WebSocket frames or the start of a body.
    pub(super) rest: Vec<u8>,
    /// Framing of the body, if the shard rejected the upgrade.
    pub(super) body: ResponseBody,
}

/// Applies a route's target and the configured headers to a serialised upgrade request.
pub(super) fn apply_settings(request: &mut Vec<u8>, routed: &Routed, headers: &[(HeaderName, HeaderValue)]) {
    if let Some(target) = &routed.target
        && let Some(line_end) = memchr::memchr(b'\r', request)
    {
        request.splice(..line_end, [b"GET ", &target[..], b" HTTP/1.1"].concat());
    }

    if !headers.is_empty() {
        set_headers(request, headers);
        // Replace `Connection`, so that the client cannot list these headers there and have the next hop remove them.
        set_headers(request, &[(http::header::CONNECTION, HeaderValue::from_static("upgrade"))]);
    }
}

/// Reads the shard's response, skipping interim responses (100, 102, 103). `shard_name` is empty for a service.
pub(super) async fn read_response(
    shard: &mut (impl AsyncRead + Unpin),
    shard_name: &HeaderValue,
) -> Result<UpgradeResponse, UpgradeError> {
    let mut bytes = Vec::with_capacity(1024);
    loop {
        if let Some((response, used)) = parse_response(&bytes, shard_name)? {
            if response.status == 101 || response.status >= 200 {
                let rest = bytes.split_off(used);
                return Ok(UpgradeResponse { rest, ..response });
            }
            bytes.drain(..used);
            continue;
        }

        if bytes.len() >= MAX_RESPONSE_HEAD {
            return Err(UpgradeError::TooLarge);
        }
        if shard.read_buf(&mut bytes).await? == 0 {
            return Err(UpgradeError::Closed);
        }
    }
}

pub(super) fn parse_response(
    bytes: &[u8],
    shard_name: &HeaderValue,
) -> Result<Option<(UpgradeResponse, usize)>, UpgradeError> {
    let mut fields = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut response = httparse::Response::new(&mut fields);
    let httparse::Status::Complete(used) = response_parser().parse_response(&mut response, bytes)? else {
        return Ok(None);
    };

    let status = response.code.unwrap_or_default();
    // httparse accepts codes such as `001`, which would be written back with fewer than three digits.
    if status < 100 {
        return Err(httparse::Error::Status.into());
    }
    let upgraded = status == 101;

    let mut head = format!("HTTP/1.1 {status} {}\r\n", response.reason.unwrap_or_default()).into_bytes();
    let mut has_shard_header = false;
    let mut websocket = false;
    let mut xmpp = false;
    let mut body = ResponseBody::UntilClose;
    for field in response.headers.iter() {
        let is = |name: &str| field.name.eq_ignore_ascii_case(name);
        has_shard_header |= is(SHARD_HEADER);
        websocket |= is("upgrade") && field.value.eq_ignore_ascii_case(b"websocket");
        xmpp |= is("sec-websocket-protocol") && field.value == b"xmpp";

        if is("content-length") {
            let length = std::str::from_utf8(field.value).ok().and_then(|digits| digits.parse().ok());
            body = length.map_or(ResponseBody::UntilClose, ResponseBody::Length);
        }
        if is("transfer-encoding") && field.value.eq_ignore_ascii_case(b"chunked") {
            body = ResponseBody::Chunked(ChunkScanner::for_response());
        }

        // The proxy closes the connection after a rejected upgrade, so it drops the shard's keep-alive headers.
        if upgraded || !(is("connection") || is("keep-alive")) {
            write_unfolded(&mut head, field);
        }
    }

    if upgraded && !websocket {
        return Err(UpgradeError::Protocol);
    }

    if !upgraded {
        write_header(&mut head, "Connection", b"close");
    }
    let adds_shard_header = !has_shard_header && !shard_name.is_empty() && may_add_shard_header(status);
    if adds_shard_header {
        write_header(&mut head, SHARD_HEADER, shard_name.as_bytes());
    }
    head.extend_from_slice(b"\r\n");

    if matches!(status, 204 | 304) {
        body = ResponseBody::Length(0);
    }
    Ok(Some((UpgradeResponse { status, xmpp, head, rest: Vec::new(), body }, used)))
}

/// Writes and flushes `bytes`. Without a time limit, a peer that never reads could block this indefinitely.
pub async fn send(to: &mut (impl AsyncWrite + Unpin), bytes: &[u8], time_limit: Duration) -> io::Result<()> {
    timeout(time_limit, async {
        to.write_all(bytes).await?;
        to.flush().await
    })
    .await?
}
