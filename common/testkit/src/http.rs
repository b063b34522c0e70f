//! A minimal HTTP/1.1 client codec for load generators and participants: builds requests and parses responses.

use crate::stub::{JITSI_HEADER, SHARD_HEADER};

/// Maximum size of a buffered response. A larger body is discarded if its length is known, and is an error otherwise.
const MAX_RESPONSE_BYTES: usize = 1 << 20;
const TRAILING_BYTES: &str = "unexpected bytes after the response";
/// Maximum number of headers in a response.
const MAX_HEADERS: usize = 64;

/// The `Sec-WebSocket-Key` of every handshake, from the example in RFC 6455 §1.3. A fixed key saves one hash per
/// tunnel. It cannot detect cached handshake responses, but those would be a separate bug.
const KEY: &str = "dGhlIHNhbXBsZSBub25jZQ==";
const ACCEPT: &[u8] = b"s3pPLMBiTxaQ9kYGzzhZRbK+xOo=";

/// Builds the WebSocket handshake request for a room.
pub fn handshake(host: &str, room: &str) -> Vec<u8> {
    format!(
        "GET /xmpp-websocket?room={room} HTTP/1.1\r\nHost: {host}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {KEY}\r\nSec-WebSocket-Protocol: xmpp\r\n\r\n"
    )
    .into_bytes()
}

/// Builds a `GET` request.
pub fn get(host: &str, path: &str) -> Vec<u8> {
    format!("GET {path} HTTP/1.1\r\nHost: {host}\r\n\r\n").into_bytes()
}

/// Like [`get`], but the server closes the connection after the response.
pub fn get_and_close(host: &str, path: &str) -> Vec<u8> {
    format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n").into_bytes()
}

/// Builds a `POST` request with an XML body.
pub fn post(host: &str, path: &str, body: &str) -> Vec<u8> {
    let length = body.len();
    format!(
        "POST {path} HTTP/1.1\r\nHost: {host}\r\nContent-Type: text/xml; charset=utf-8\r\n\
         Content-Length: {length}\r\n\r\n{body}"
    )
    .into_bytes()
}

/// Index of a shard, assigned in order of first appearance.
pub type ShardId = u16;

/// Interns shard names.
#[derive(Clone, Debug, Default)]
pub struct Shards(Vec<Box<[u8]>>);

impl Shards {
    /// Returns the ID for a name, or `None` if the IDs are exhausted.
    pub fn id(&mut self, name: &[u8]) -> Option<ShardId> {
        let index = self.0.iter().position(|known| **known == *name).unwrap_or_else(|| {
            self.0.push(name.into());
            self.0.len() - 1
        });
        ShardId::try_from(index).ok()
    }

    /// Returns the name for an ID.
    pub fn name(&self, id: ShardId) -> String {
        self.0.get(usize::from(id)).map_or_else(String::new, |name| String::from_utf8_lossy(name).into_owned())
    }
}

/// Summary of a complete response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The shard that responded, according to its `X-Stub-Shard` header.
    pub shard: Option<ShardId>,
    /// Whether `X-Jitsi-Shard`, which real clients rely on, names a different shard than `X-Stub-Shard`.
    pub header_mismatch: bool,
    /// Whether `Sec-WebSocket-Accept` matches the key of the handshake.
    accept_key_matches: bool,
    /// Whether the connection may carry another request.
    pub keep_alive: bool,
}

impl Response {
    /// Returns the shard if the status is 2xx.
    pub fn shard_if_ok(&self) -> Option<ShardId> {
        if (200..300).contains(&self.status) { self.shard } else { None }
    }

    /// Returns the shard if it accepted the WebSocket handshake.
    pub fn shard_if_tunnel(&self) -> Option<ShardId> {
        if self.status == 101 && self.accept_key_matches { self.shard } else { None }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Body {
    Length(usize),
    Chunked,
    UntilEnd,
}

/// Incremental parser for the responses on one connection.
#[derive(Debug, Default)]
pub struct Reader {
    /// Buffered bytes of an incomplete response.
    buffer: Vec<u8>,
    /// A response larger than [`MAX_RESPONSE_BYTES`] whose body is being discarded, and the number of bytes remaining.
    discarding: Option<(Response, usize)>,
    /// Body of the most recent response.
    pub body: Vec<u8>,
}

impl Reader {
    /// Returns whether the parser is between responses, with no partial response pending.
    pub fn is_idle(&self) -> bool {
        self.buffer.is_empty() && self.discarding.is_none()
    }

    /// Consumes received bytes and returns the response once it is complete. An empty slice signals the end of the
    /// stream.
    ///
    /// # Errors
    /// Fails if the response is malformed, is too large, or is followed by extra bytes.
    pub fn feed(&mut self, bytes: &[u8], shards: &mut Shards) -> Result<Option<Response>, &'static str> {
        let ended = bytes.is_empty();
        if let Some((response, left)) = self.discarding {
            let left = left.checked_sub(bytes.len()).ok_or(TRAILING_BYTES)?;
            self.discarding = (left > 0).then_some((response, left));
            return Ok((left == 0).then_some(response));
        }
        let mut buffer = std::mem::take(&mut self.buffer);
        // Most responses arrive in one read and are parsed without buffering.
        let response = if buffer.is_empty() {
            self.read(bytes, ended, shards)?
        } else {
            buffer.extend_from_slice(bytes);
            self.read(&buffer, ended, shards)?
        };
        if response.is_none() && self.discarding.is_none() {
            self.buffer = if buffer.is_empty() { bytes.to_vec() } else { buffer };
        }
        Ok(response)
    }

    fn read(&mut self, mut bytes: &[u8], ended: bool, shards: &mut Shards) -> Result<Option<Response>, &'static str> {
        if bytes.len() > MAX_RESPONSE_BYTES {
            return Err("the response is too large");
        }
        let (response, body) = loop {
            let Some((response, body, length)) = head(bytes, shards)? else { return Ok(None) };
            bytes = &bytes[length..];
            // Skip informational (1xx) responses.
            if response.status >= 200 || response.status == 101 {
                break (response, body);
            }
        };
        self.body.clear();
        let taken = match body {
            Body::Length(length) if length > bytes.len() => {
                self.discarding = (length > MAX_RESPONSE_BYTES).then_some((response, length - bytes.len()));
                return Ok(None);
            }
            Body::Length(length) => {
                self.body.extend_from_slice(&bytes[..length]);
                length
            }
            Body::Chunked => match chunks(bytes, &mut self.body)? {
                Some(length) => length,
                None => return Ok(None),
            },
            Body::UntilEnd if !ended => return Ok(None),
            Body::UntilEnd => {
                self.body.extend_from_slice(bytes);
                bytes.len()
            }
        };
        if taken == bytes.len() { Ok(Some(response)) } else { Err(TRAILING_BYTES) }
    }
}

/// Parses a response head, and returns the response, its body framing and the head's length. Returns `None` if the head
/// is incomplete.
fn head(bytes: &[u8], shards: &mut Shards) -> Result<Option<(Response, Body, usize)>, &'static str> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut response = httparse::Response::new(&mut headers);
    let length = match response.parse(bytes) {
        Ok(httparse::Status::Complete(length)) => length,
        Ok(httparse::Status::Partial) => return Ok(None),
        Err(_) => return Err("invalid HTTP response"),
    };
    let header = |name: &str| {
        let found = response.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
        found.map(|header| header.value)
    };
    let header_is = |name, word: &str| header(name).is_some_and(|value| value.eq_ignore_ascii_case(word.as_bytes()));
    let status = response.code.unwrap_or_default();
    let body = match header("content-length") {
        _ if status < 200 || status == 204 || status == 304 => Body::Length(0),
        _ if header_is("transfer-encoding", "chunked") => Body::Chunked,
        Some(length) => {
            let length = std::str::from_utf8(length).ok().and_then(|text| text.parse().ok());
            Body::Length(length.ok_or("invalid Content-Length")?)
        }
        None => Body::UntilEnd,
    };
    let shard = header(SHARD_HEADER);
    let response = Response {
        status,
        shard: shard.and_then(|name| shards.id(name)),
        header_mismatch: header(JITSI_HEADER).is_some_and(|name| Some(name) != shard),
        accept_key_matches: header("sec-websocket-accept") == Some(ACCEPT),
        keep_alive: response.version == Some(1) && body != Body::UntilEnd && !header_is("connection", "close"),
    };
    Ok(Some((response, body, length)))
}

/// Decodes a chunked body and returns its encoded length, or `None` if it is incomplete.
fn chunks(bytes: &[u8], body: &mut Vec<u8>) -> Result<Option<usize>, &'static str> {
    let mut at = 0;
    loop {
        let Ok(status) = httparse::parse_chunk_size(&bytes[at..]) else { return Err("invalid chunk size") };
        let httparse::Status::Complete((line, size)) = status else { return Ok(None) };
        let size =
            usize::try_from(size).ok().filter(|size| *size <= MAX_RESPONSE_BYTES).ok_or("the response is too large")?;
        at += line;
        let Some(chunk) = bytes.get(at..at + size + 2) else { return Ok(None) };
        at += size + 2;
        // Trailers are not supported, because the stubs send none.
        let Some(chunk) = chunk.strip_suffix(b"\r\n") else { return Err("missing CRLF after chunk") };
        if size == 0 {
            return Ok(Some(at));
        }
        body.extend_from_slice(chunk);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OK: Response =
        Response { status: 200, shard: Some(0), header_mismatch: false, accept_key_matches: false, keep_alive: true };

    #[test]
    fn oversized_body_is_discarded() {
        let (mut reader, mut shards) = (Reader::default(), Shards::default());
        let head = format!("HTTP/1.1 200 OK\r\nx-stub-shard: a\r\ncontent-length: {}\r\n\r\n", 3 * MAX_RESPONSE_BYTES);
        for _ in 0..2 {
            let pieces =
                [&head.as_bytes()[..20], &head.as_bytes()[20..], &[0; MAX_RESPONSE_BYTES], &[0; MAX_RESPONSE_BYTES]];
            assert!(pieces.iter().all(|piece| reader.feed(piece, &mut shards) == Ok(None)));
            assert_eq!(reader.feed(&[0; MAX_RESPONSE_BYTES], &mut shards), Ok(Some(OK)));
            assert!(reader.is_idle() && reader.body.is_empty());
        }
        assert_eq!(reader.feed(head.as_bytes(), &mut shards), Ok(None));
        assert_eq!(reader.feed(&[0; 3 * MAX_RESPONSE_BYTES + 1], &mut shards), Err(TRAILING_BYTES));
    }

    /// Parses `text` followed by the end of the stream, and checks that the result is the same however the text is
    /// divided into two reads.
    fn read_all(text: &str) -> Result<(Option<Response>, String), &'static str> {
        let read = |cut: usize| {
            let (mut reader, mut shards) = (Reader::default(), Shards::default());
            let mut response = None;
            for piece in [&text[..cut], &text[cut..], ""] {
                if response.is_none() {
                    response = reader.feed(piece.as_bytes(), &mut shards)?;
                }
            }
            Ok((response, String::from_utf8(reader.body).unwrap()))
        };
        let whole = read(text.len());
        for cut in 1..text.len() {
            assert_eq!(read(cut), whole, "cut at {cut}");
        }
        whole
    }

    #[test]
    fn response_end_is_detected_for_each_framing() {
        let close = Response { keep_alive: false, ..OK };
        for (text, response, body) in [
            ("200 OK\r\nx-stub-shard: a\r\ncontent-length: 5\r\n\r\nhello", OK, "hello"),
            (
                "200 OK\r\nX-Stub-Shard: a\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhell\r\n1\r\no\r\n0\r\n\r\n",
                OK,
                "hello",
            ),
            ("204 No Content\r\nx-stub-shard: a\r\n\r\n", Response { status: 204, ..OK }, ""),
            ("200 OK\r\nx-stub-shard: a\r\n\r\nhello", close, "hello"),
            (
                "503 No\r\nconnection: close\r\nx-stub-shard: a\r\ncontent-length: 0\r\n\r\n",
                Response { status: 503, ..close },
                "",
            ),
            ("100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nx-stub-shard: a\r\ncontent-length: 2\r\n\r\nhi", OK, "hi"),
            (
                "200 OK\r\nx-stub-shard: a\r\nx-jitsi-shard: b\r\ncontent-length: 0\r\n\r\n",
                Response { header_mismatch: true, ..OK },
                "",
            ),
        ] {
            assert_eq!(read_all(&format!("HTTP/1.1 {text}")), Ok((Some(response), body.to_owned())), "{text}");
        }
    }

    #[test]
    fn tunnel_requires_matching_accept_header() {
        for (accept, shard) in [(ACCEPT, Some(0)), (KEY.as_bytes(), None)] {
            let accept = String::from_utf8_lossy(accept);
            let text = format!("HTTP/1.1 101 S\r\nsec-websocket-accept: {accept}\r\nx-stub-shard: a\r\n\r\n");
            let response = read_all(&text).unwrap().0.unwrap();
            assert_eq!((response.shard_if_tunnel(), response.shard_if_ok()), (shard, None));
        }
    }

    #[test]
    fn malformed_and_oversized_responses_are_rejected() {
        for wrong in [
            "hello\r\n\r\n",
            "HTTP/1.1 200 OK\r\ncontent-length: x\r\n\r\n",
            "HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\nab",
            "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\nx\r\n",
            &format!("HTTP/1.1 200 OK\r\nx: {}", "x".repeat(MAX_RESPONSE_BYTES)),
        ] {
            assert!(Reader::default().feed(wrong.as_bytes(), &mut Shards::default()).is_err(), "{}", wrong.len());
        }
    }
}
