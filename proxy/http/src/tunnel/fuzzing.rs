//! Fuzz target for WebSocket frames.

use super::frames::FrameScanner;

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
