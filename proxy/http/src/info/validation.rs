//! Validates a request head of any version of HTTP, before other code uses it.
//!
//! Validation is strict wherever two HTTP parsers could disagree about the end of a message (request smuggling, RFC
//! 9112 §11.2). Such requests are rejected, never repaired.

use std::borrow::Cow;

use thiserror::Error;

use super::{Framing, RequestInfo, Version};
use crate::{
    fields::{Field, decimal, is, tokens},
    forwarded::{self, OWN_NAME, is_proxy_header},
};

/// Maximum number of headers in a request. nginx and HAProxy (`tune.http.maxhdr` 101) have similar limits.
pub(crate) const MAX_HEADERS: usize = 100;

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
    #[error("the body has a malformed chunk")]
    Chunk,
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

/// The fields of a request that only validation needs.
#[derive(Default)]
struct Seen<'a> {
    hosts: usize,
    content_length: Option<&'a [u8]>,
    transfer_encoding: Option<&'a [u8]>,
    offers_websocket: bool,
    has_websocket_key: bool,
}

impl<'a> RequestInfo<'a> {
    /// Validates a request head.
    ///
    /// # Errors
    /// Fails if the head is malformed or ambiguous.
    pub(crate) fn new(
        method: &'a str,
        target: &'a str,
        version: Version,
        fields: Vec<Field<'a>>,
    ) -> Result<Self, HeadError> {
        if method == "CONNECT" {
            return Err(HeadError::Connect);
        }
        if fields.len() > MAX_HEADERS {
            return Err(HeadError::TooManyHeaders);
        }

        let mut request = Self { method: method.as_bytes(), version, ..Self::default() };
        let mut seen = Seen::default();
        for &field in &fields {
            request.read_field(field, &mut seen)?;
        }
        request.fields = fields;

        // The next proxy removes the headers that `Connection` lists. A client must not have the forwarding headers or
        // `Host` removed in that way, because its request would then seem to come from this proxy.
        if request.connection.names.iter().any(|name| is_proxy_header(name) || is(name, "host")) {
            return Err(HeadError::ProtectedHeader);
        }
        if seen.hosts > 1 || (version != Version::Http10 && seen.hosts == 0) {
            return Err(HeadError::Host);
        }

        request.framing = seen.framing(version)?;
        request.is_websocket = version == Version::Http11 && request.connection.upgrade && seen.offers_websocket;
        if request.is_websocket && (method != "GET" || request.framing != Framing::Length(0)) {
            return Err(HeadError::UpgradeWithBody);
        }
        request.has_lost_upgrade = seen.has_websocket_key && !request.is_websocket;

        let (target, has_fragment) = target.split_once('#').map_or((target, false), |(before, _)| (before, true));
        let (authority, local) = split_authority(target)?;
        let (path, query) = local.split_once('?').map_or((local, None), |(path, query)| (path, Some(query)));
        (request.url.path, request.url.query) = (path.as_bytes(), query.map(str::as_bytes));
        (request.target, request.authority) = (target.as_bytes(), authority.map(str::as_bytes));

        // A server prefers the target's authority to `Host`, which is what the proxy reads.
        if authority.is_some_and(|own| own.contains('@') || !(request.host.is_empty() || is(request.host, own))) {
            return Err(HeadError::AmbiguousTarget);
        }
        request.is_ambiguous =
            has_fragment || (authority.is_some() && (request.host.is_empty() || !has_plain_scheme(target)));
        Ok(request)
    }

    #[inline]
    fn read_field(&mut self, (name, value): Field<'a>, seen: &mut Seen<'a>) -> Result<(), HeadError> {
        let keep_first = |slot: &mut &'a [u8]| *slot = if slot.is_empty() { value } else { *slot };
        let set_once = |slot: &mut Option<&'a [u8]>| slot.replace(value).map_or(Ok(()), |_| Err(HeadError::Framing));

        // Compare the length first, because most headers match none of these names.
        match name.len() {
            4 if is(name, "host") => (seen.hosts, self.host) = (seen.hosts + 1, value),
            // HTTP/1.0 has no interim responses (RFC 9110 §10.1.1).
            6 if is(name, "expect") => self.expects_continue = self.version != Version::Http10,
            7 if is(name, "upgrade") => seen.offers_websocket |= tokens(value).any(|token| is(token, "websocket")),
            7 if is(name, "referer") => self.url.referer = Some(value),
            8 if is(name, forwarded::LOOP) => self.is_loop |= tokens(value).any(|token| is(token, &OWN_NAME)),
            10 if is(name, "connection") => self.connection.add(value),
            10 if is(name, "user-agent") => keep_first(&mut self.user_agent),
            11 if is(name, "traceparent") => keep_first(&mut self.traceparent),
            12 if is(name, forwarded::REQUEST_ID) => keep_first(&mut self.request_id),
            13 if is(name, "authorization") => self.authenticates_connection |= is_connection_scheme(value),
            14 if is(name, "content-length") => set_once(&mut seen.content_length)?,
            15 if is(name, forwarded::FOR) && self.forwarded_for.is_empty() => self.forwarded_for = value.into(),
            15 if is(name, forwarded::FOR) => Cow::to_mut(&mut self.forwarded_for).extend(b", ".iter().chain(value)),
            16 if is(name, forwarded::HOST) => keep_first(&mut self.forwarded_host),
            17 if is(name, forwarded::PROTO) => keep_first(&mut self.forwarded_proto),
            17 if is(name, "transfer-encoding") => set_once(&mut seen.transfer_encoding)?,
            17 if is(name, "sec-websocket-key") => seen.has_websocket_key = true,
            _ => {}
        }
        Ok(())
    }
}

impl Seen<'_> {
    /// Determines the body framing according to RFC 9112 §6, without any of the leniency that it permits.
    fn framing(&self, version: Version) -> Result<Framing, HeadError> {
        match (self.content_length, self.transfer_encoding, version) {
            (None, None, Version::Http2 { has_body: true }) => Ok(Framing::Chunked),
            (None, None, _) => Ok(Framing::Length(0)),
            (Some(length), None, _) => decimal(length).map(Framing::Length).ok_or(HeadError::Framing),
            (None, Some(coding), Version::Http11) if is(coding, "chunked") => Ok(Framing::Chunked),
            _ => Err(HeadError::Framing),
        }
    }
}

/// Returns whether an `Authorization` value uses NTLM, Negotiate (RFC 4559) or one of their variants.
fn is_connection_scheme(value: &[u8]) -> bool {
    value.get(..4).is_some_and(|start| ["ntlm", "nego", "kerb"].iter().any(|name| is(start, name)))
}

fn has_plain_scheme(url: &str) -> bool {
    url.split_once("://").is_some_and(|(scheme, _)| scheme.bytes().all(|byte| byte.is_ascii_alphabetic()))
}

/// Splits an origin-form, absolute-form or `*` target (RFC 9112 §3.2) into its authority, and its path with the query.
fn split_authority(target: &str) -> Result<(Option<&str>, &str), HeadError> {
    if target.starts_with('/') || target == "*" {
        return Ok((None, target));
    }

    let (_, rest) = target.split_once("://").ok_or(HeadError::Target)?;
    let (authority, local) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    Ok((Some(authority), local))
}
