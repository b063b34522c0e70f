//! Parses a shard's response head, rewrites it for the client, and determines the framing of the body.

use std::mem::MaybeUninit;

use bytes::{Buf, BytesMut};
use http::{HeaderValue, header::CONTENT_LENGTH};
use thiserror::Error;

use crate::http1::{
    chunks::{ChunkScanner, MalformedChunk},
    head::has_token,
    response::{response_parser, set_headers, write_unfolded},
    response_body::ResponseBody,
    upstream_head::{SHARD_HEADER, may_add_shard_header, write_header},
};

/// Maximum size of a response head: four times what nginx accepts from its own upstreams.
pub(super) const MAX_HEAD: usize = 64 * 1024;

/// Maximum number of headers in a response.
const MAX_HEADERS: usize = 256;

/// Reason why a response cannot be forwarded.
#[derive(Debug, Error)]
pub(super) enum ResponseError {
    /// The response head is malformed.
    #[error("invalid response head: {0}")]
    Syntax(#[from] httparse::Error),
    #[error("the response head exceeds {MAX_HEAD} bytes")]
    TooLarge,
    #[error("the response has invalid or ambiguous framing headers")]
    Framing,
    #[error("invalid response body: {0}")]
    Chunk(#[from] MalformedChunk),
    #[error("unexpected status {0} for a request without an upgrade")]
    Switch(u16),
    /// The connection closed before the response was complete.
    #[error("the server closed the connection")]
    Closed,
    #[error("{0}")]
    Io(#[from] std::io::Error),
}

/// Properties of the request that affect how its response is handled.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResponseOptions<'a> {
    /// The request method is `HEAD`, so the response has no body regardless of its headers.
    pub(super) head_only: bool,
    /// The client connection closes after this response.
    pub(super) close_connection: bool,
    /// Name of the shard, or `None` to add no shard header.
    pub(super) shard: Option<&'a str>,
}

/// The head of a final (non-1xx) response.
#[derive(Debug)]
pub(super) struct ResponseHead {
    pub(super) status: u16,
    /// The serialised head to send to the client.
    pub(super) head: Vec<u8>,
    pub(super) body: ResponseBody,
    /// Whether the upstream connection can be reused after this response.
    pub(super) reusable: bool,
    /// Whether `head` has `Connection: close`.
    pub(super) closes: bool,
}

/// Removes the final response head from the start of `bytes`, skipping interim responses (100, 102, 103). Returns
/// `None` if more data is needed.
///
/// # Errors
/// Fails if the data cannot be the start of a valid response.
pub(super) fn find(bytes: &mut BytesMut, options: ResponseOptions<'_>) -> Result<Option<ResponseHead>, ResponseError> {
    loop {
        match parse(bytes, options)? {
            Some((_, used)) if used > MAX_HEAD => return Err(ResponseError::TooLarge),
            Some((response, used)) => {
                bytes.advance(used);
                match response.status {
                    101 => return Err(ResponseError::Switch(101)),
                    ..200 => {}
                    _ => return Ok(Some(response)),
                }
            }
            None if bytes.len() >= MAX_HEAD => return Err(ResponseError::TooLarge),
            None => return Ok(None),
        }
    }
}

fn parse(bytes: &[u8], options: ResponseOptions<'_>) -> Result<Option<(ResponseHead, usize)>, ResponseError> {
    let mut fields = [const { MaybeUninit::uninit() }; MAX_HEADERS];
    let mut response = httparse::Response::new(&mut []);
    let httparse::Status::Complete(used) =
        response_parser().parse_response_with_uninit_headers(&mut response, bytes, &mut fields)?
    else {
        return Ok(None);
    };
    // httparse accepts codes such as `001`, which would be written back with fewer than three digits.
    let status = response.code.filter(|&status| status >= 100).ok_or(httparse::Error::Status)?;

    // The capacity leaves room for the added headers and for the part of the body that has already arrived.
    let mut head = Vec::with_capacity(bytes.len() + 384);
    let reason = response.reason.unwrap_or_default();
    let digits = [status / 100, status / 10, status].map(|number| b"0123456789"[usize::from(number % 10)]);
    for part in [b"HTTP/1.1 ", &digits[..], b" ", reason.as_bytes(), b"\r\n"] {
        head.extend_from_slice(part);
    }

    let mut framing = Framing::default();
    let mut keep_alive = response.version == Some(1);
    let mut has_shard_header = false;
    for field in response.headers.iter() {
        let is = |name: &str| field.name.eq_ignore_ascii_case(name);
        // Compare the length first, because most headers match none of these names.
        let forward = match field.name.len() {
            10 if is("connection") => {
                keep_alive = (keep_alive || has_token(field.value, "keep-alive")) && !has_token(field.value, "close");
                false
            }
            7 if is("upgrade") => false,
            10 if is("keep-alive") => false,
            16 if is("proxy-connection") => false,
            13 if is(SHARD_HEADER) => {
                has_shard_header = true;
                true
            }
            14 if is("content-length") => framing.length(field.value)?,
            17 if is("transfer-encoding") => framing.coding(field.value)?,
            _ => true,
        };
        if forward {
            write_unfolded(&mut head, field);
        }
    }

    let is_bodiless = options.head_only || matches!(status, ..200 | 204 | 304);
    let body = if is_bodiless { ResponseBody::Length(0) } else { framing.body() };
    let closes = options.close_connection || body == ResponseBody::UntilClose;
    if closes {
        write_header(&mut head, "Connection", b"close");
    }

    if let Some(shard) = options.shard
        && !has_shard_header
        && may_add_shard_header(status)
    {
        write_header(&mut head, SHARD_HEADER, shard.as_bytes());
        // Browsers hide response headers from cross-origin scripts unless they are exposed (Fetch §3.3.1).
        write_header(&mut head, "Access-Control-Expose-Headers", SHARD_HEADER.as_bytes());
    }
    head.extend_from_slice(b"\r\n");

    if framing.chunked && framing.length.is_some() {
        // `Transfer-Encoding` overrides `Content-Length`, which must then not be forwarded (RFC 9112 §6.3).
        set_headers(&mut head, &[(CONTENT_LENGTH, HeaderValue::from_static(""))]);
        keep_alive = false;
    }

    let reusable = keep_alive && body != ResponseBody::UntilClose;
    Ok(Some((ResponseHead { status, head, body, reusable, closes }, used)))
}

/// The framing headers of a response (RFC 9112 §6.3). Each is forwarded at most once.
#[derive(Debug, Default)]
struct Framing {
    length: Option<u64>,
    chunked: bool,
}

impl Framing {
    fn length(&mut self, value: &[u8]) -> Result<bool, ResponseError> {
        let digits = str::from_utf8(value).ok().filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
        let length = digits.and_then(|digits| digits.parse().ok()).ok_or(ResponseError::Framing)?;

        match self.length.replace(length) {
            None => Ok(true),
            // Drop a duplicate header with the same value.
            Some(before) if before == length => Ok(false),
            Some(_) => Err(ResponseError::Framing),
        }
    }

    fn coding(&mut self, value: &[u8]) -> Result<bool, ResponseError> {
        if self.chunked || !value.eq_ignore_ascii_case(b"chunked") {
            return Err(ResponseError::Framing);
        }

        self.chunked = true;
        Ok(true)
    }

    fn body(&self) -> ResponseBody {
        match (self.length, self.chunked) {
            (_, true) => ResponseBody::Chunked(ChunkScanner::for_response()),
            (Some(length), false) => ResponseBody::Length(length),
            (None, false) => ResponseBody::UntilClose,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPTIONS: ResponseOptions<'_> =
        ResponseOptions { head_only: false, close_connection: false, shard: Some("s1") };

    fn try_parse(text: &str, options: ResponseOptions<'_>) -> Result<Option<(ResponseHead, String)>, ResponseError> {
        let mut bytes = BytesMut::from(text);
        Ok(find(&mut bytes, options)?.map(|response| (response, String::from_utf8(bytes.into()).unwrap())))
    }

    fn response(text: &str) -> (ResponseHead, String) {
        try_parse(text, OPTIONS).unwrap().unwrap()
    }

    #[test]
    fn hop_by_hop_headers_are_removed_and_shard_header_is_added() {
        let (response, rest) = response(
            "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 Fine\r\nServer: nginx\r\nConnection: keep-alive\r\n\
             Keep-Alive: timeout=60\r\nUpgrade: h2c\r\nContent-Length: 2\r\n\r\nhi",
        );
        assert_eq!(
            String::from_utf8(response.head).unwrap(),
            "HTTP/1.1 200 Fine\r\nServer: nginx\r\nContent-Length: 2\r\nX-Jitsi-Shard: s1\r\n\
             Access-Control-Expose-Headers: X-Jitsi-Shard\r\n\r\n"
        );
        assert_eq!(
            (response.status, response.body, response.reusable, rest.as_str()),
            (200, ResponseBody::Length(2), true, "hi")
        );
        let (named, _) = self::response("HTTP/1.1 200 OK\r\nx-jitsi-shard: own\r\nContent-Length: 0\r\n\r\n");
        assert!(!String::from_utf8(named.head).unwrap().contains("s1"));
        let (failed, _) = self::response("HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\n\r\n");
        assert!(
            !String::from_utf8(failed.head).unwrap().contains("Shard"),
            "error responses must not get the shard header"
        );
    }

    #[test]
    fn headers_determine_body_framing_and_connection_reuse() {
        for (fields, body, reusable) in [
            ("Content-Length: 7\r\nContent-Length: 7\r\n", ResponseBody::Length(7), true),
            ("Content-Length: 7\r\nConnection: close\r\n", ResponseBody::Length(7), false),
            ("Transfer-Encoding: Chunked\r\n", ResponseBody::Chunked(ChunkScanner::for_response()), true),
            ("", ResponseBody::UntilClose, false),
        ] {
            let (response, _) = response(&format!("HTTP/1.1 200 OK\r\n{fields}\r\n"));
            assert_eq!((response.body, response.reusable), (body, reusable), "{fields}");
            assert_eq!(
                response.head.windows(17).any(|part| part == b"Connection: close"),
                body == ResponseBody::UntilClose
            );
        }
        assert!(!response("HTTP/1.0 200 OK\r\nContent-Length: 7\r\n\r\n").0.reusable);
        assert!(response("HTTP/1.0 200 OK\r\nContent-Length: 7\r\nConnection: keep-alive\r\n\r\n").0.reusable);
        for status in ["204 None", "304 Same"] {
            assert!(response(&format!("HTTP/1.1 {status}\r\n\r\n")).0.body.is_complete());
        }
        let head =
            try_parse("HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\n", ResponseOptions { head_only: true, ..OPTIONS });
        assert!(head.unwrap().unwrap().0.body.is_complete());
        let close_connection = try_parse(
            "HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\n",
            ResponseOptions { close_connection: true, ..OPTIONS },
        );
        assert!(
            String::from_utf8(close_connection.unwrap().unwrap().0.head).unwrap().contains("\r\nConnection: close\r\n")
        );
    }

    #[test]
    fn ambiguous_or_malformed_response_is_rejected() {
        for fields in [
            "Content-Length: 7\r\nContent-Length: 8\r\n",
            "Content-Length: +7\r\n",
            "Transfer-Encoding: gzip, chunked\r\n",
            "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n",
        ] {
            let result = try_parse(&format!("HTTP/1.1 200 OK\r\n{fields}\r\n"), OPTIONS);
            assert!(matches!(result, Err(ResponseError::Framing)), "{fields}");
        }
        assert!(matches!(try_parse("HTTP/1.1 101 Switch\r\n\r\n", OPTIONS), Err(ResponseError::Switch(101))));
        assert!(try_parse("SSH-2.0-OpenSSH\r\n", OPTIONS).is_err());
        assert!(try_parse("HTTP/1.1 001 Nothing\r\n\r\n", OPTIONS).is_err());
        assert!(try_parse("HTTP/1.1 200 OK\r\nX-More: a", OPTIONS).unwrap().is_none());
        let endless = format!("HTTP/1.1 200 OK\r\nX-More: {}", "a".repeat(MAX_HEAD));
        assert!(matches!(try_parse(&endless, OPTIONS), Err(ResponseError::TooLarge)));
    }
}
