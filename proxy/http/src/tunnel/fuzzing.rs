//! Fuzz targets for WebSocket frames, upgrade requests and upgrade responses.

use http::HeaderValue;

use super::{frames::FrameScanner, handshake::parse_response};
use crate::http1::{
    forwarded::Origin,
    fuzzing::read_head,
    head::HeadError,
    upstream_head::{self, MAX_HEADERS, SHARD_HEADER},
};

/// Checks that the scanner finds the message boundaries that the grammar defines, however the input is split.
pub fn frames(data: &[u8]) {
    let step = 1 + usize::from(data.first().copied().unwrap_or_default()) % 9;

    let mut scanner = FrameScanner::default();
    let mut at = 0;
    let mut end = 0;
    let (mut is_complete, mut is_closed) = (true, false);
    for piece in data.chunks(step) {
        let reach = at + piece.len();
        // The first message boundary in this piece, according to the grammar.
        let mut first = (is_complete && (at..=reach).contains(&end)).then_some(end);
        while end < reach {
            let Some(next) = end_of_frame(data, end) else { return };
            is_closed |= data[end] & 0x0f == 8;
            let is_control = data[end] & 0x08 != 0;
            is_complete = is_closed || if is_control { is_complete } else { data[end] & 0x80 != 0 };
            end = next;
            first = first.or((is_complete && end <= reach).then_some(end));
        }
        let mut closing = scanner;
        let (expected, found) = (first.map(|end| end - at), closing.scan_to_boundary(piece));
        assert_eq!(found, expected, "from {at}");
        scanner.scan(piece);
        at += piece.len();
        assert_eq!(scanner.at_boundary(), is_complete && end == at, "at {at}");
    }
}

/// Returns the end of the frame that begins at `start` (RFC 6455 §5.2), or `None` if its header is incomplete.
fn end_of_frame(data: &[u8], start: usize) -> Option<usize> {
    let second = *data.get(start + 1)?;
    let (length, header) = match second & 0x7f {
        126 => (u64::from(u16::from_be_bytes(*data.get(start + 2..)?.first_chunk()?)), 4),
        127 => (u64::from_be_bytes(*data.get(start + 2..)?.first_chunk()?), 10),
        short => (u64::from(short), 2),
    };
    let mask = if second & 0x80 == 0 { 0 } else { 4 };
    Some(usize::try_from(length).unwrap_or(usize::MAX).saturating_add(start + header + mask))
}

/// Checks that adding the forwarding headers to an upgrade request preserves its target and body framing.
pub fn upgrade(data: &[u8]) {
    let Ok(Some((start, head))) = read_head(data, data.len().max(1)) else { return };
    let bytes = &data[start..start + head.len];
    let trusted = ["127.0.0.0/8".parse().expect("valid CIDR")];
    for origin in
        [Origin::new(([203, 0, 113, 9], 1).into(), &trusted), Origin::new(([127, 0, 0, 1], 1).into(), &trusted)]
    {
        let Some(sent) = upstream_head::head(bytes, &origin, b"1", &[]) else {
            panic!("a validated head must be forwardable")
        };
        let reparsed = match read_head(&sent, sent.len()) {
            Ok(Some((_, reparsed))) => reparsed,
            // The added headers may exceed this proxy's header limit, but the shard has its own limit.
            Err(HeadError::TooManyHeaders) => continue,
            other => panic!("{other:?}: the forwarded head must be complete and valid"),
        };
        assert_eq!(reparsed.len, sent.len(), "the output must be exactly one request head");
        assert_eq!(reparsed.path(&sent), head.path(bytes));
        assert_eq!((reparsed.routing_input(&sent), reparsed.framing), (head.routing_input(bytes), head.framing));
        assert_eq!(reparsed.websocket, head.websocket);
    }
}

/// Checks that an upgrade response reaches the client as exactly one head, which names the shard unless it is an error.
pub fn answer(data: &[u8]) {
    let name = HeaderValue::from_static("shard-1");
    let Ok(Some((answer, used))) = parse_response(data, &name) else { return };
    assert!(used <= data.len());
    let mut fields = [httparse::EMPTY_HEADER; MAX_HEADERS + 2];
    let mut reparsed = httparse::Response::new(&mut fields);
    let parsed = reparsed.parse(&answer.head).expect("the forwarded head is valid HTTP");
    assert_eq!(parsed, httparse::Status::Complete(answer.head.len()), "the output must be exactly one response head");
    assert_eq!(reparsed.code, Some(answer.status));
    let named = reparsed.headers.iter().any(|field| field.name.eq_ignore_ascii_case(SHARD_HEADER));
    assert!(named || answer.status >= 400);
}
