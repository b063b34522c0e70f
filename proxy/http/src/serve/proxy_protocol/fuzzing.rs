//! Fuzz target for the PROXY header parser.

use std::net::SocketAddr;

use super::header::{HeaderError, MAX_V2_PAYLOAD, header_bytes_in, parse};

/// Maximum length of a version 2 header. Version 1 headers are shorter.
const MAX_HEADER_LEN: usize = 16 + MAX_V2_PAYLOAD;

/// Parses the header at the start of `data`, `step` bytes at a time. Returns the client's address and the header's
/// length.
fn take(data: &[u8], step: usize) -> Result<Option<(Option<SocketAddr>, usize)>, HeaderError> {
    let mut used = 0;
    while used < data.len() {
        let next = &data[used..data.len().min(used + step)];
        let count = header_bytes_in(&data[..used], next)?;
        assert!((1..=next.len()).contains(&count), "{count} of {}", next.len());
        used += count;
        assert!(used <= MAX_HEADER_LEN);
        if let Some(client) = parse(&data[..used])? {
            return Ok(Some((client, used)));
        }
    }
    Ok(None)
}

/// Checks that a header ends at the same offset however the input is split, and that the parsed address matches the
/// grammar.
pub fn header(data: &[u8]) {
    let whole = take(data, data.len().max(1));
    let step = 1 + usize::from(data.first().copied().unwrap_or_default()) % 9;
    let pieces = take(data, step);
    if let Ok(Some((client, length))) = whole {
        assert_eq!(pieces, whole, "in pieces of {step}");
        // Data after the header does not affect the result.
        assert_eq!(take(&data[..length], length), whole);
        if let (Some(client), Some(line)) = (client, data[..length].strip_prefix(b"PROXY ")) {
            // An independent check, derived from the grammar.
            let text = str::from_utf8(line).expect("an accepted line is text");
            let words: Vec<&str> = text.trim_end_matches("\r\n").split(' ').collect();
            assert_eq!(words.len(), 5);
            assert_eq!(words[0], if client.is_ipv4() { "TCP4" } else { "TCP6" });
            assert_eq!(words[1].parse(), Ok(client.ip()));
            assert_eq!(words[3], client.port().to_string());
        }
    } else {
        // Split input may fail with a different error, such as `TooLong`, but it must not be accepted.
        assert!(!matches!(pieces, Ok(Some(_))), "accepted in pieces of {step}");
    }
}
