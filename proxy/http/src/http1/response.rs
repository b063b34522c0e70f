//! Responses that the proxy generates itself, and the changes that it makes to every response.

use bytes::Bytes;
use http::{HeaderName, HeaderValue, StatusCode};

use super::upstream_head::write_header;

pub const PLAIN_TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");

/// A response that does not come from a shard or another service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalResponse {
    pub(crate) status: u16,
    /// All headers except `Content-Length` and `Connection`.
    pub headers: Vec<(&'static str, HeaderValue)>,
    pub(crate) body: Bytes,
}

impl LocalResponse {
    /// Creates a response that must not be cached.
    pub fn uncached(status: u16, content_type: HeaderValue, body: impl Into<Bytes>) -> Self {
        let headers = vec![("Content-Type", content_type), ("Cache-Control", HeaderValue::from_static("no-store"))];
        Self { status, headers, body: body.into() }
    }

    /// Returns the value of `Content-Length`, unless the status forbids the header (RFC 9110 §8.6).
    pub(crate) fn content_length(&self) -> Option<usize> {
        (!matches!(self.status, 204 | 304)).then_some(self.body.len())
    }

    /// Returns the body that is sent in response to a request with this method.
    pub(crate) fn body_for(&self, method: &[u8]) -> Bytes {
        if method == b"HEAD" { Bytes::new() } else { self.body.clone() }
    }

    /// Returns the configured headers that apply to this response. A configured `Cache-Control` is omitted for the
    /// proxy's own errors, so that they never become cacheable.
    pub(crate) fn applicable(&self, configured: &[(HeaderName, HeaderValue)]) -> Vec<(HeaderName, HeaderValue)> {
        let is_own_error = self.status >= 400 && self.headers.iter().any(|(name, _)| *name == "Cache-Control");
        configured.iter().filter(|(name, _)| !is_own_error || name != http::header::CACHE_CONTROL).cloned().collect()
    }

    /// Serialises the response to a request with this method. `configured` is applied with [`set_headers`].
    pub(crate) fn to_http1(&self, method: &[u8], closes: bool, configured: &[(HeaderName, HeaderValue)]) -> Vec<u8> {
        let phrase = StatusCode::from_u16(self.status).ok().and_then(|code| code.canonical_reason());
        let mut bytes = format!("HTTP/1.1 {} {}\r\n", self.status, phrase.unwrap_or_default()).into_bytes();

        for (name, value) in &self.headers {
            write_header(&mut bytes, name, value.as_bytes());
        }
        if let Some(length) = self.content_length() {
            write_header(&mut bytes, "Content-Length", length.to_string().as_bytes());
        }
        if closes {
            write_header(&mut bytes, "Connection", b"close");
        }
        bytes.extend_from_slice(b"\r\n");

        set_headers(&mut bytes, &self.applicable(configured));
        bytes.extend_from_slice(&self.body_for(method));
        bytes
    }
}

/// Returns the parser for a server's response head. Like pingora's parser, it accepts spaces after a header name and
/// folded header lines, both of which a proxy can repair (RFC 9112 §5).
pub(crate) fn response_parser() -> httparse::ParserConfig {
    let mut parser = httparse::ParserConfig::default();
    parser.allow_spaces_after_header_name_in_responses(true).allow_obsolete_multiline_headers_in_responses(true);
    parser
}

/// Appends a header that [`response_parser`] has parsed to `head`, and joins a folded value into one line.
pub(crate) fn write_unfolded(head: &mut Vec<u8>, field: &httparse::Header<'_>) {
    if memchr::memchr(b'\n', field.value).is_none() {
        return write_header(head, field.name, field.value);
    }

    let lines: Vec<_> = field.value.split(|&byte| byte == b'\n').map(<[u8]>::trim_ascii).collect();
    write_header(head, field.name, &lines.join(&b' '));
}

/// Returns whether two header names are equal apart from case, and from `_` in place of `-`.
pub(crate) fn is_same_name(one: &[u8], other: &[u8]) -> bool {
    let fold = |byte: &u8| if *byte == b'_' { b'-' } else { byte.to_ascii_lowercase() };
    one.iter().map(fold).eq(other.iter().map(fold))
}

/// Sets headers in a serialised head that ends with its blank line. An empty value removes the header.
pub(crate) fn set_headers(head: &mut Vec<u8>, configured: &[(HeaderName, HeaderValue)]) {
    if configured.is_empty() {
        return;
    }

    head.truncate(head.len().saturating_sub(2));
    let line_end = |head: &[u8], start: usize| memchr::memchr(b'\n', &head[start..]).map(|at| start + at + 1);
    let mut start = line_end(head, 0).unwrap_or(head.len());
    while let Some(end) = line_end(head, start) {
        let line = &head[start..end];
        let has_name = |name: &[u8]| line.get(name.len()) == Some(&b':') && is_same_name(&line[..name.len()], name);
        if configured.iter().any(|(name, _)| has_name(name.as_ref())) {
            head.drain(start..end);
        } else {
            start = end;
        }
    }

    for (name, value) in configured.iter().filter(|(_, value)| !value.is_empty()) {
        write_header(head, name.as_str(), value.as_bytes());
    }
    head.extend_from_slice(b"\r\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configured_headers_replace_or_remove_every_occurrence() {
        let configured =
            [("server", ""), ("x-a", "new")].map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        let mut head =
            b"HTTP/1.1 200 OK\r\nServer: a\r\nX-A: 1\r\nx-a: 2\r\nX-Ab: server: 3\r\nSERVER: b\r\n\r\n".to_vec();
        set_headers(&mut head, &configured);
        assert_eq!(String::from_utf8(head).unwrap(), "HTTP/1.1 200 OK\r\nX-Ab: server: 3\r\nx-a: new\r\n\r\n");
    }
}
