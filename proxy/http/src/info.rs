//! A validated request head, in the same form for HTTP/1 and HTTP/2.

mod validation;

use std::{borrow::Cow, net::IpAddr};

use ipnet::IpNet;
use percent_encoding::percent_decode;
use router_core::room::Request;

pub(crate) use self::validation::{HeadError, MAX_HEADERS};
use crate::{
    fields::{self, ConnectionOptions, Field},
    limits,
};

/// Maximum length of a received `X-Request-Id` that the proxy uses as the request's ID.
const MAX_REQUEST_ID: usize = 128;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Version {
    Http10,
    #[default]
    Http11,
    /// `has_body` is false if the stream ended with the head.
    Http2 {
        has_body: bool,
    },
}

/// Framing of a request body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    Length(u64),
    /// The length is unknown, so HTTP/1.1 needs chunked encoding.
    Chunked,
}

impl Default for Framing {
    fn default() -> Self {
        Self::Length(0)
    }
}

/// A view of a request head. An absent header is empty.
#[derive(Debug, Default)]
pub struct RequestInfo<'a> {
    pub method: &'a [u8],
    /// The request target as it was sent, without a fragment.
    pub(crate) target: &'a [u8],
    /// The authority of a target that is a URL.
    pub(crate) authority: Option<&'a [u8]>,
    pub(crate) version: Version,
    /// Path, query and referer.
    pub url: Request<'a>,
    /// `Host` or `:authority`, with any port.
    pub host: &'a [u8],
    /// Whether servers could disagree about the request's host or path: the target has a fragment, or is a URL
    /// that is malformed or has no `Host`.
    pub(crate) is_ambiguous: bool,
    /// Whether the request has already passed through this process, which indicates a forwarding loop.
    pub(crate) is_loop: bool,
    pub(crate) framing: Framing,
    pub(crate) connection: ConnectionOptions<'a>,
    /// Whether this is a WebSocket upgrade, which is served as a tunnel.
    pub(crate) is_websocket: bool,
    /// Whether this was a WebSocket upgrade, until an earlier proxy forwarded it as an ordinary request.
    pub(crate) has_lost_upgrade: bool,
    /// Whether the client waits for `100 Continue` before it sends the body (RFC 9110 §10.1.1).
    pub(crate) expects_continue: bool,
    /// Whether the request has credentials that the server applies to all later requests on the connection.
    pub(crate) authenticates_connection: bool,
    pub user_agent: &'a [u8],
    pub(crate) request_id: &'a [u8],
    pub(crate) traceparent: &'a [u8],
    /// The values of all `X-Forwarded-For` headers as one list.
    pub forwarded_for: Cow<'a, [u8]>,
    pub forwarded_proto: &'a [u8],
    pub forwarded_host: &'a [u8],
    pub(crate) fields: Vec<Field<'a>>,
}

impl<'a> RequestInfo<'a> {
    pub(crate) fn values(&self, name: &str) -> impl Iterator<Item = &'a [u8]> {
        fields::values(self.fields.iter().copied(), name)
    }

    pub(crate) fn value(&self, name: &str) -> Option<&'a [u8]> {
        self.values(name).next()
    }

    /// Returns the declared length of the body, or 0.
    pub(crate) fn content_length(&self) -> u64 {
        if let Framing::Length(length) = self.framing { length } else { 0 }
    }

    /// Returns whether an HTTP/1 client may send another request on its connection.
    pub(crate) fn keeps_connection(&self) -> bool {
        !self.is_websocket && self.connection.persists(self.version == Version::Http10)
    }

    /// Returns whether a browser would display the response.
    pub(crate) fn wants_page(&self) -> bool {
        self.method == b"GET" && !self.is_websocket && self.values("accept").any(|list| list.starts_with(b"text/html"))
    }

    pub fn is_from_browser(&self) -> bool {
        self.user_agent.starts_with(b"Mozilla/")
    }

    /// Returns the raw value of the first query parameter that starts with `prefix`.
    pub fn parameter(&self, prefix: &[u8]) -> Option<&'a [u8]> {
        self.url.query?.split(|&byte| byte == b'&').find_map(|pair| pair.strip_prefix(prefix))
    }

    /// Like [`Self::parameter`], with percent-encoding removed. Returns `None` if the result is not UTF-8.
    pub fn decoded_parameter(&self, prefix: &[u8]) -> Option<Cow<'a, str>> {
        percent_decode(self.parameter(prefix)?).decode_utf8().ok()
    }

    /// Returns the client's address; see [`limits::client_address`].
    pub(crate) fn client_address(&self, peer: IpAddr, trusted: &[IpNet]) -> Option<IpAddr> {
        limits::client_address(peer, &self.forwarded_for, trusted)
    }

    /// Returns the request's ID: its `X-Request-Id`, the trace ID of its `traceparent`, or else `generated`. Invalid
    /// values are skipped.
    pub(crate) fn id<'s>(&'s self, generated: &'s GeneratedId) -> &'s [u8] {
        let is_valid =
            (1..=MAX_REQUEST_ID).contains(&self.request_id.len()) && self.request_id.iter().all(u8::is_ascii_graphic);
        if is_valid {
            return self.request_id;
        }

        trace_id(self.traceparent).unwrap_or(&generated.0)
    }
}

/// A random request ID of 32 hexadecimal digits, for a request that has none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GeneratedId([u8; 32]);

impl GeneratedId {
    pub(crate) fn random() -> Self {
        let bytes = rand::random::<u128>().to_le_bytes();
        let digit = |nibble: u8| b"0123456789abcdef"[usize::from(nibble & 0xf)];

        let mut digits = [0; 32];
        for (pair, byte) in digits.as_chunks_mut().0.iter_mut().zip(bytes) {
            *pair = [digit(byte >> 4), digit(byte)];
        }
        Self(digits)
    }
}

/// Returns the trace ID in a `traceparent` header (W3C Trace Context §3.2).
fn trace_id(traceparent: &[u8]) -> Option<&[u8]> {
    let id = traceparent.get(2..36)?.strip_prefix(b"-")?.strip_suffix(b"-")?;
    let is_hex = id.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    (is_hex && id.iter().any(|byte| *byte != b'0')).then_some(id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http1::head;

    fn with_headers<T>(headers: &str, read: impl FnOnce(&RequestInfo<'_>) -> T) -> T {
        let bytes = format!("GET / HTTP/1.1\r\nHost: x\r\n{headers}\r\n").into_bytes();
        read(&head::parse(&bytes).unwrap())
    }

    #[test]
    fn request_id_is_the_first_valid_candidate() {
        let trace = "4bf92f3577b34da6a3ce929d0e0e4736";
        let traceparent = |id: &str| format!("traceparent: 00-{id}-00f067aa0ba902b7-01\r\n");
        let generated = GeneratedId::random();
        let own = str::from_utf8(&generated.0).unwrap();
        for (headers, expected) in [
            (format!("{}X-Request-ID: abc-1\r\n", traceparent(trace)), "abc-1"),
            (format!("{}X-Request-ID: a b\r\n", traceparent(trace)), trace),
            (format!("X-Request-ID: {}\r\n", "a".repeat(129)), own),
            (traceparent(&"0".repeat(32)), own),
            (traceparent(&trace[1..]), own),
            ("X-Request-ID:\r\n".into(), own),
        ] {
            assert_eq!(with_headers(&headers, |info| info.id(&generated).to_vec()), expected.as_bytes(), "{headers}");
        }
        assert!(own.bytes().all(|byte| byte.is_ascii_hexdigit()) && GeneratedId::random().0 != generated.0);
    }

    #[test]
    fn repeated_forwarded_for_headers_form_one_list() {
        let headers = "x-FORWARDED-for: 3.3.3.3\r\nX-Forwarded-Fort: 9.9.9.9\r\nX-Forwarded-For: 1.1.1.1, 2.2.2.2 \r\n";
        assert_eq!(with_headers(headers, |info| info.forwarded_for.to_vec()), b"3.3.3.3, 1.1.1.1, 2.2.2.2");
    }
}
