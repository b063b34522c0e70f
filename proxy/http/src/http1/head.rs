//! Finds, parses and validates a request head before any other code uses it.
//!
//! Validation is strict wherever two HTTP parsers could disagree about the end of a message (request smuggling, RFC
//! 9112 §11.2). Such requests are rejected, never repaired. Accepted requests are forwarded unchanged.

mod summary;

use std::{mem::MaybeUninit, ops::Range, str};

use router_core::room::Request;
use thiserror::Error;

use self::summary::HeaderSummary;
pub(crate) use self::summary::has_token;

/// Maximum number of headers in a request. nginx and HAProxy (`tune.http.maxhdr` 101) have similar limits.
pub(crate) const MAX_HEADERS: usize = 100;

/// Maximum size of a body that is fully buffered before the shard is contacted. BOSH bodies are about a tenth of this
/// size.
pub(crate) const MAX_SMALL_BODY: usize = 16 * 1024;

/// Reason why a request head is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum HeadError {
    #[error("a line does not end in CR LF, or has a stray CR or NUL")]
    LineEnding,
    #[error("the request line or a header field is malformed")]
    Syntax,
    #[error("more than {MAX_HEADERS} header fields")]
    TooManyHeaders,
    #[error("the HTTP version is not 1.0 or 1.1")]
    Version,
    #[error("Content-Length or Transfer-Encoding is invalid or repeated, or both are present")]
    Framing,
    #[error("HTTP/1.1 requires exactly one Host header")]
    Host,
    #[error("the request target is neither a path nor a URL")]
    Target,
    #[error("the Host header is invalid")]
    InvalidHost,
    #[error("the request target has a fragment, or does not match the Host header")]
    AmbiguousTarget,
    #[error("the path must not contain . or .. segments")]
    DotSegments,
    #[error("the path is ambiguous because of a semicolon")]
    PathParameters,
    #[error("the path is ambiguous after its prefix is replaced")]
    Prefix,
    #[error("the path must not contain control characters")]
    ControlCharacter,
    #[error("the Connection header must not list Host or a forwarding header")]
    ProtectedHeader,
    #[error("CONNECT is not supported")]
    Connect,
    #[error("a WebSocket upgrade must be a GET request without a body")]
    UpgradeWithBody,
    #[error("the WebSocket handshake has lost its upgrade; a proxy must forward Upgrade and Connection over HTTP/1.1")]
    LostUpgrade,
}

/// Framing of a request body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    /// The body has this many bytes.
    Length(u64),
    /// The body uses chunked encoding.
    Chunked,
}

/// A validated request head. The ranges index into the bytes that it was parsed from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    /// Length in bytes, blank line included.
    pub(crate) len: usize,
    pub(crate) path: Range<usize>,
    pub(crate) query: Option<Range<usize>>,
    pub(crate) referer: Option<Range<usize>>,
    pub(crate) headers: HeaderRanges,
    /// Whether servers could disagree about the request's host or path: the target has a fragment, or is a URL with
    /// another authority than `Host`.
    pub(crate) is_ambiguous: bool,
    pub(crate) framing: Framing,
    /// Whether this is a WebSocket upgrade, which is served as a tunnel.
    pub(crate) websocket: bool,
    /// Whether this was a WebSocket upgrade, until an earlier proxy forwarded it as an ordinary request.
    pub(crate) has_lost_upgrade: bool,
    /// Whether the client waits for `100 Continue` before it sends the body (RFC 9110 §10.1.1).
    pub(crate) expects_continue: bool,
    /// Whether the request has already passed through this process, which indicates a forwarding loop.
    pub(crate) is_loop: bool,
    /// Whether the request has credentials that the server applies to all later requests on the connection.
    pub(crate) authenticates_connection: bool,
    /// Set if the request qualifies for the fast path.
    pub(crate) simple: Option<Simple>,
}

/// Position of the first value of each header that routes or the access log use. An absent header has an empty range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HeaderRanges {
    pub(crate) host: Range<usize>,
    pub(crate) user_agent: Range<usize>,
    pub(crate) request_id: Range<usize>,
    pub(crate) traceparent: Range<usize>,
    pub(crate) forwarded_for: Range<usize>,
    pub(crate) has_several_forwarded_for: bool,
    pub(crate) forwarded_proto: Range<usize>,
    pub(crate) forwarded_host: Range<usize>,
}

/// A request that qualifies for the fast path: HTTP/1.1, an origin-form target, and no hop-by-hop headers other than
/// `Connection` and `Keep-Alive`. The request either has a safe method (RFC 9110 §9.2.1) and no body, or is a `POST`
/// with a small body, like BOSH and `conference-request` requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Simple {
    /// Length of the body in bytes.
    pub(crate) body: usize,
    /// Whether the method is idempotent, so that the request can be retried.
    pub(crate) idempotent: bool,
    /// Whether the method is `HEAD`, so that the response has no body.
    pub(crate) head_only: bool,
    /// Whether the client sent `Connection: close`.
    pub(crate) close: bool,
}

impl Simple {
    fn of(method: &str, framing: Framing, close: bool) -> Option<Self> {
        let Framing::Length(length) = framing else { return None };
        let body = usize::try_from(length).ok().filter(|&length| length <= MAX_SMALL_BODY)?;

        let safe = matches!(method, "GET" | "HEAD" | "OPTIONS");
        let simple = if safe { body == 0 } else { method == "POST" };
        simple.then_some(Self { body, idempotent: safe, head_only: method == "HEAD", close })
    }

    /// Describes an HTTP/2 request whose stream holds the whole body.
    pub(crate) fn of_http2(method: &[u8]) -> Self {
        let idempotent = matches!(method, b"GET" | b"HEAD" | b"OPTIONS" | b"PUT" | b"DELETE");
        Self { body: 0, idempotent, head_only: method == b"HEAD", close: false }
    }
}

impl Head {
    /// Returns the request method.
    pub(crate) fn method<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        bytes.split(|&byte| byte == b' ').next().unwrap_or_default()
    }

    /// Returns the path, including the leading `/`.
    pub(crate) fn path<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        &bytes[self.path.clone()]
    }

    /// Returns the parts of the request that determine its room: path, query and referer.
    pub(crate) fn routing_input<'a>(&self, bytes: &'a [u8]) -> Request<'a> {
        let part = |range: &Option<Range<usize>>| range.clone().map(|range| &bytes[range]);
        Request { path: self.path(bytes), query: part(&self.query), referer: part(&self.referer) }
    }
}

/// Number of bytes to drop before a request line: the empty lines that old clients send after a body (RFC 9112 §2.2).
pub(crate) fn leading_empty_lines(bytes: &[u8]) -> usize {
    2 * bytes.as_chunks().0.iter().take_while(|pair| *pair == b"\r\n").count()
}

/// Returns the length of the head in `bytes`, or `None` if it is incomplete. An earlier call already scanned the first
/// `scanned` bytes.
///
/// # Errors
/// Fails as soon as a line ends in anything but CR LF, so that the caller does not wait for a terminator that will
/// never arrive.
pub(crate) fn find_end(bytes: &[u8], scanned: usize) -> Result<Option<usize>, HeadError> {
    // Rescan the last bytes, because a line ending may be split across two reads.
    let from = scanned.saturating_sub(3);
    for at in memchr::memchr3_iter(b'\r', b'\n', 0, &bytes[from..]).map(|at| from + at) {
        let is_valid = match bytes[at] {
            b'\n' => at > 0 && bytes[at - 1] == b'\r',
            b'\r' => bytes.get(at + 1).is_none_or(|&next| next == b'\n'),
            _ => false,
        };
        if !is_valid {
            return Err(HeadError::LineEnding);
        }

        if bytes[at] == b'\n' && bytes[..=at].ends_with(b"\r\n\r\n") {
            return Ok(Some(at + 1));
        }
    }

    Ok(None)
}

/// Parses and validates a complete head. `bytes` must end with the head's blank line.
///
/// # Errors
/// Fails if the head is malformed or ambiguous.
pub(crate) fn parse(bytes: &[u8]) -> Result<Head, HeadError> {
    if bytes.starts_with(b"\r") {
        // httparse would skip a leading empty line, but other code assumes that the request line comes first.
        return Err(HeadError::Syntax);
    }

    let mut fields = [const { MaybeUninit::uninit() }; MAX_HEADERS];
    let mut request = httparse::Request::new(&mut []);
    match request.parse_with_uninit_headers(bytes, &mut fields) {
        Ok(httparse::Status::Complete(len)) if len == bytes.len() => {}
        Err(httparse::Error::TooManyHeaders) => return Err(HeadError::TooManyHeaders),
        Err(httparse::Error::Version) if has_http_version(bytes) => return Err(HeadError::Version),
        Ok(_) | Err(_) => return Err(HeadError::Syntax),
    }

    let (Some(method), Some(target), Some(version)) = (request.method, request.path, request.version) else {
        return Err(HeadError::Syntax);
    };
    if method == "CONNECT" {
        return Err(HeadError::Connect);
    }

    let http_11 = version == 1;
    let fields = HeaderSummary::collect(request.headers)?;
    if fields.hosts > 1 || (http_11 && fields.hosts == 0) {
        return Err(HeadError::Host);
    }

    let framing = fields.framing(http_11)?;
    let websocket = http_11 && fields.upgrade_token && fields.websocket;
    if websocket && (method != "GET" || framing != Framing::Length(0)) {
        return Err(HeadError::UpgradeWithBody);
    }

    let local = target.starts_with('/') && !target.contains('#');
    let plain = http_11 && local && !fields.hop_by_hop;
    let simple = plain.then(|| Simple::of(method, framing, fields.close)).flatten();

    let base = bytes.as_ptr().addr();
    let range_of = |part: &[u8]| {
        let start = part.as_ptr().addr() - base;
        start..start + part.len()
    };
    let value_range = |value: Option<&[u8]>| value.filter(|value| !value.is_empty()).map_or(0..0, range_of);

    let (path, query) = split_target(target)?;
    Ok(Head {
        len: bytes.len(),
        path: range_of(path.as_bytes()),
        query: query.map(|query| range_of(query.as_bytes())),
        referer: fields.referer.map(range_of),
        headers: HeaderRanges {
            host: value_range(fields.host),
            user_agent: value_range(fields.user_agent),
            request_id: value_range(fields.request_id),
            traceparent: value_range(fields.traceparent),
            forwarded_for: value_range(fields.forwarded_for),
            has_several_forwarded_for: fields.has_several_forwarded_for,
            forwarded_proto: value_range(fields.forwarded_proto),
            forwarded_host: value_range(fields.forwarded_host),
        },
        is_ambiguous: !local && target != "*" && !is_url_of(target, fields.host.unwrap_or_default()),
        framing,
        websocket,
        has_lost_upgrade: fields.has_websocket_key && !websocket,
        // HTTP/1.0 has no interim responses (RFC 9110 §10.1.1).
        expects_continue: http_11 && fields.expects_continue,
        is_loop: fields.is_loop,
        authenticates_connection: fields.authenticates_connection,
        simple,
    })
}

/// Returns whether a target is a URL without a fragment whose authority is `host`.
fn is_url_of(target: &str, host: &[u8]) -> bool {
    target.split_once("://").is_some_and(|(scheme, rest)| {
        let authority = rest.split(['/', '?']).next().unwrap_or_default();
        scheme.bytes().all(|byte| byte.is_ascii_alphabetic())
            && authority.as_bytes().eq_ignore_ascii_case(host)
            && !rest.contains('#')
    })
}

/// Returns whether the third token of the request line starts with `HTTP/`.
fn has_http_version(head: &[u8]) -> bool {
    head.splitn(3, |&byte| byte == b' ').nth(2).is_some_and(|rest| rest.starts_with(b"HTTP/"))
}

/// Returns the path and query of an origin-form, absolute-form or `*` target (RFC 9112 §3.2).
fn split_target(target: &str) -> Result<(&str, Option<&str>), HeadError> {
    let target = target.split_once('#').map_or(target, |(before, _)| before);
    let local = if target.starts_with('/') || target == "*" {
        target
    } else {
        let (_, after_scheme) = target.split_once("://").ok_or(HeadError::Target)?;
        let start = after_scheme.find(['/', '?']).unwrap_or(after_scheme.len());
        &after_scheme[start..]
    };

    Ok(match local.split_once('?') {
        Some((path, query)) => (path, Some(query)),
        None => (local, None),
    })
}

#[cfg(test)]
mod tests;
