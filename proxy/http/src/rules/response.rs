//! Validates a server's response head, determines the framing of its body, and builds the head for the client.

#[cfg(test)]
mod tests;

use std::{io, mem::MaybeUninit};

use http::StatusCode;
use thiserror::Error;

use crate::{
    fields::{self, Configured, ConnectionOptions, FieldList, FieldSink, decimal, is},
    http1::{
        body::RemainingBody,
        chunks::{ChunkScanner, MalformedChunk},
        response::write_status_line,
    },
    info::{RequestInfo, Version},
};

/// Maximum size of a response head: four times what nginx accepts from its own upstreams.
pub(crate) const MAX_HEAD: usize = 64 * 1024;
const MAX_HEADERS: usize = 256;

/// The response header that Jitsi clients use to detect a shard change.
pub(crate) const SHARD_HEADER: &str = "X-Jitsi-Shard";

/// Reason why a response cannot be forwarded.
#[derive(Debug, Error)]
pub(crate) enum ResponseError {
    #[error("invalid response head: {0}")]
    Syntax(#[from] httparse::Error),
    #[error("the response head exceeds {MAX_HEAD} bytes")]
    TooLarge,
    #[error("the response has invalid or ambiguous framing headers")]
    Framing,
    #[error("invalid response body: {0}")]
    Chunk(#[from] MalformedChunk),
    /// The proxy relays no other protocol than WebSocket.
    #[error("the server switched to a protocol that the client has not requested")]
    Switch,
    #[error("the server closed the connection")]
    Closed,
    #[error("{0}")]
    Io(#[from] io::Error),
}

/// A validated response head.
#[derive(Debug)]
pub(crate) struct ResponseHead {
    pub(crate) status: u16,
    /// The reason phrase, if it is not the standard one.
    reason: Option<Box<str>>,
    /// The end-to-end fields.
    pub(crate) fields: FieldList,
    pub(crate) body: RemainingBody,
    /// Whether the server's connection can carry another request after this response.
    pub(crate) is_reusable: bool,
    /// Whether the server switches to WebSocket (101), or requires it (426).
    pub(crate) names_websocket: bool,
}

impl ResponseHead {
    /// Parses the head at the start of `bytes`, and returns it with its length. Returns `None` if it is incomplete.
    /// `method` is that of the request.
    ///
    /// Spaces after a field name and folded lines are accepted, because a proxy can repair them (RFC 9112 §5).
    pub(crate) fn parse(bytes: &[u8], method: &[u8]) -> Result<Option<(Self, usize)>, ResponseError> {
        let mut parser = httparse::ParserConfig::default();
        parser.allow_spaces_after_header_name_in_responses(true).allow_obsolete_multiline_headers_in_responses(true);

        let mut fields = [const { MaybeUninit::uninit() }; MAX_HEADERS];
        let mut parsed = httparse::Response::new(&mut []);
        match parser.parse_response_with_uninit_headers(&mut parsed, bytes, &mut fields)? {
            httparse::Status::Complete(length @ ..=MAX_HEAD) => Ok(Some((Self::new(&parsed, length, method)?, length))),
            httparse::Status::Partial if bytes.len() < MAX_HEAD => Ok(None),
            _ => Err(ResponseError::TooLarge),
        }
    }

    fn new(parsed: &httparse::Response<'_, '_>, size: usize, method: &[u8]) -> Result<Self, ResponseError> {
        // httparse accepts codes such as `001`.
        let code = parsed.code.and_then(|code| StatusCode::from_u16(code).ok()).ok_or(httparse::Error::Status)?;
        let status = code.as_u16();

        let mut connection = ConnectionOptions::default();
        let (mut length, mut is_chunked, mut names_websocket) = (None, false, false);
        for &httparse::Header { name, value } in parsed.headers.iter() {
            match name.as_bytes() {
                name if is(name, "connection") => connection.add(value),
                name if is(name, "upgrade") => names_websocket |= is(value, "websocket"),
                name if is(name, "content-length") => {
                    let own = decimal(value).filter(|own| length.is_none_or(|before| before == *own));
                    length = Some(own.ok_or(ResponseError::Framing)?);
                }
                name if !is(name, "transfer-encoding") => {}
                _ if is_chunked || !is(value, "chunked") => return Err(ResponseError::Framing),
                _ => is_chunked = true,
            }
        }

        // `Content-Length` is forwarded once. `Transfer-Encoding` overrides it, and some statuses forbid it (RFC 9112
        // §6.3, RFC 9110 §8.6).
        let mut needs_length = !is_chunked && !matches!(status, ..200 | 204);
        let mut fields = FieldList::with_capacity(size, parsed.headers.len());
        for &httparse::Header { name, value } in parsed.headers.iter() {
            let name = name.as_bytes();
            if connection.is_hop_by_hop(name) || (is(name, "content-length") && !std::mem::take(&mut needs_length)) {
                continue;
            }

            if value.contains(&b'\n') {
                let lines: Vec<_> = value.split(|&byte| byte == b'\n').map(<[u8]>::trim_ascii).collect();
                fields.add(name, lines.join(&b' ').trim_ascii());
            } else {
                fields.add(name, value);
            }
        }

        let body = match length {
            _ if method == b"HEAD" || matches!(status, ..200 | 204 | 304) => RemainingBody::Length(0),
            _ if is_chunked => RemainingBody::Chunked(ChunkScanner::for_response()),
            Some(length) => RemainingBody::Length(length),
            None => RemainingBody::UntilClose,
        };
        let is_http_10 = parsed.version == Some(0);
        let is_suspect = is_chunked && (length.is_some() || is_http_10);

        Ok(Self {
            status,
            reason: parsed.reason.filter(|reason| Some(*reason) != code.canonical_reason()).map(Box::from),
            fields,
            body,
            is_reusable: connection.persists(is_http_10) && body != RemainingBody::UntilClose && !is_suspect,
            names_websocket: names_websocket && matches!(status, 101 | 426),
        })
    }

    pub(crate) fn values(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        fields::values(self.fields.iter(), name)
    }

    pub(crate) fn value(&self, name: &str) -> Option<&[u8]> {
        self.values(name).next()
    }
}

/// The framing of a response body on the client's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delimiter {
    /// The head gives the length, or HTTP/2 marks the end.
    Implied,
    Chunks,
    /// HTTP/1.0 has no chunked encoding (RFC 9112 §6.1).
    Close,
}

/// A response head for a client.
pub(crate) struct ClientResponse<'a> {
    pub(crate) head: &'a ResponseHead,
    pub(crate) request: &'a RequestInfo<'a>,
    /// The name of the shard, or `None` for a route's server.
    pub(crate) shard: Option<&'a str>,
    /// Whether the proxy would accept another request on an HTTP/1 connection.
    pub(crate) may_keep_connection: bool,
    pub(crate) configured: &'a Configured,
}

impl ClientResponse<'_> {
    pub(crate) fn delimiter(&self) -> Delimiter {
        match (self.head.body, self.request.version) {
            (RemainingBody::Length(_), _) | (_, Version::Http2 { .. }) => Delimiter::Implied,
            (_, Version::Http11) => Delimiter::Chunks,
            (_, Version::Http10) => Delimiter::Close,
        }
    }

    pub(crate) fn keeps_connection(&self) -> bool {
        self.may_keep_connection && self.request.keeps_connection() && self.delimiter() != Delimiter::Close
    }

    /// Appends the head in HTTP/1.1.
    pub(crate) fn write_http1(&self, bytes: &mut Vec<u8>) {
        write_status_line(self.head.status, self.head.reason.as_deref(), bytes);
        self.write_fields(bytes);

        if self.delimiter() == Delimiter::Chunks {
            bytes.add(b"Transfer-Encoding", b"chunked");
        }
        if self.head.names_websocket {
            bytes.add(b"Upgrade", b"websocket");
            bytes.add(b"Connection", b"Upgrade");
        }
        match (self.head.status, self.keeps_connection(), self.request.version) {
            (101, ..) => {}
            (_, false, _) => bytes.add(b"Connection", b"close"),
            (_, true, Version::Http10) => bytes.add(b"Connection", b"keep-alive"),
            _ => {}
        }
        bytes.extend_from_slice(b"\r\n");
    }

    /// Writes the end-to-end fields.
    pub(crate) fn write_fields(&self, sink: &mut impl FieldSink) {
        sink.add_edited(self.configured, |sink| {
            let mut names_shard = false;
            for (name, value) in self.head.fields.iter() {
                names_shard |= is(name, SHARD_HEADER);
                sink.add(name, value);
            }

            if let Some(shard) = self.shard.filter(|_| !names_shard && self.may_name_shard()) {
                sink.add(SHARD_HEADER.as_bytes(), shard.as_bytes());
                // Browsers hide response headers from cross-origin scripts unless they are exposed (Fetch §3.3.1).
                sink.add(b"Access-Control-Expose-Headers", SHARD_HEADER.as_bytes());
            }
        });
    }

    /// Returns whether the proxy may add the shard header. It may know the shard by another name than the shard gives
    /// itself, and a client that sees the name change leaves its call. That would happen with an error, from which nginx
    /// omits the shard's own header, and with the client's keep-alive request, whose response it compares with
    /// `config.js`.
    fn may_name_shard(&self) -> bool {
        let is_keep_alive = !self.request.is_websocket && self.request.url.path.ends_with(b"/xmpp-websocket");
        self.head.status < 400 && !is_keep_alive
    }
}
