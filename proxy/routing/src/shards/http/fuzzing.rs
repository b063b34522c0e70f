//! Fuzz target for the responses to the proxy's own requests.

use super::head::HeadParser;

/// Asserts that an HTTP response yields the same result regardless of how it is split into chunks.
pub fn http(data: &[u8]) {
    let whole = HeadParser::default().feed(data);
    let step = 1 + usize::from(data.first().copied().unwrap_or_default()) % 9;
    let mut head = HeadParser::default();
    let pieces = data.chunks(step).find_map(|piece| head.feed(piece).transpose());
    if let (Ok(Some(whole)), Some(Ok(pieces))) = (whole, pieces) {
        assert_eq!(whole, pieces, "in pieces of {step}");
    }
}
