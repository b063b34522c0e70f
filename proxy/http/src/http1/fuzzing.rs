//! Fuzz targets for request heads and chunked bodies.

use super::{chunks::ChunkScanner, head};
use crate::info::{Framing, HeadError};
pub use crate::serve::proxy_protocol::fuzzing::header as proxy_header;

/// Returns the first request head in `data`, as if the data arrived `step` bytes at a time.
pub(crate) fn find_head(data: &[u8], step: usize) -> Result<Option<&[u8]>, HeadError> {
    let (mut start, mut seen, mut received) = (0, 0, 0);
    loop {
        received = data.len().min(received + step);
        let empty = head::leading_empty_lines(&data[start..received]);
        if empty > 0 {
            (start, seen) = (start + empty, 0);
        }
        let ahead = &data[start..received];
        if let Some(end) = head::find_end(ahead, seen)? {
            return Ok(Some(&ahead[..end]));
        }
        if received == data.len() {
            return Ok(None);
        }
        seen = ahead.len();
    }
}

/// Checks that a request head ends at the same offset however the input is split, and that an accepted head is
/// unambiguous.
pub fn head(data: &[u8]) {
    let Ok(Some(bytes)) = find_head(data, data.len().max(1)) else { return };
    let Ok(head) = head::parse(bytes) else { return };
    let step = 1 + usize::from(data[0]) % 9;
    assert_eq!(find_head(data, step), Ok(Some(bytes)), "in pieces of {step}");

    let path = head.url.path;
    assert!(path.is_empty() || path == b"*" || path.starts_with(b"/"), "invalid path");
    assert!(!path.contains(&b'?') && head.url.query.is_none_or(|query| !query.contains(&b'#')));
    // An independent check, derived from the grammar rather than from the parser.
    let text = bytes.strip_suffix(b"\r\n\r\n").expect("a head ends with an empty line");
    let lines = || text.split(|&byte| byte == b'\n').skip(1);
    let named = |name: &str| {
        let has_name = |line: &&[u8]| {
            line.split(|&byte| byte == b':').next().is_some_and(|n| n.eq_ignore_ascii_case(name.as_bytes()))
        };
        lines().filter(has_name).count()
    };
    let (length, coding) = (named("content-length"), named("transfer-encoding"));
    assert!(length + coding <= 1, "more than one framing header");
    match head.framing {
        Framing::Chunked => assert_eq!(coding, 1),
        Framing::Length(0) => assert_eq!(coding, 0),
        Framing::Length(_) => assert_eq!(length, 1),
    }
    assert!(named("host") <= 1);
}

/// Checks that a chunked body ends at the offset that the grammar defines, however the input is split.
pub fn chunks(data: &[u8]) {
    let whole = ChunkScanner::for_request().scan(data);
    let step = 1 + usize::from(data.first().copied().unwrap_or_default()) % 9;
    let (mut scanner, mut passed, mut pieces) = (ChunkScanner::for_request(), 0, Ok(None));
    for piece in data.chunks(step) {
        pieces = scanner.scan(piece).map(|end| end.map(|end| passed + end));
        passed += piece.len();
        if !matches!(pieces, Ok(None)) {
            break;
        }
    }
    assert_eq!(pieces, whole, "in pieces of {step}");
    if let Ok(Some(end)) = whole {
        assert_eq!(end_of_chunks(data), Some(end));
    }
}

/// Reference implementation that finds the end of a chunked body (RFC 9112 §7.1).
fn end_of_chunks(data: &[u8]) -> Option<usize> {
    let line = |from: usize| {
        let rest = data.get(from..)?;
        let length = rest.windows(2).position(|pair| pair == b"\r\n")?;
        Some((&rest[..length], from + length + 2))
    };
    let mut at = 0;
    loop {
        let (size, after) = line(at)?;
        let digits = str::from_utf8(size.split(|&byte| byte == b';').next()?).ok()?;
        let size = usize::from_str_radix(digits, 16).ok()?;
        at = after;
        if size == 0 {
            break;
        }
        let (end, after) = line(at.checked_add(size)?)?;
        if !end.is_empty() {
            return None;
        }
        at = after;
    }
    loop {
        let (trailer, after) = line(at)?;
        at = after;
        if trailer.is_empty() {
            return Some(at);
        }
    }
}
