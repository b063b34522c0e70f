//! Reassembles the WebSocket messages of one direction from the bytes that a relay copies.

use std::borrow::Cow;

use proxy_http::tunnel::frames::{FrameScanner, payload_of};

/// Bytes that are kept of each message. The stanzas that the proxy reads take less than 4 KiB.
pub(super) const MAX_MESSAGE_BYTES: usize = 32 * 1024;

/// The payload of a data message.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Message<'a> {
    Text(Cow<'a, [u8]>),
    /// The start of a text message that exceeds [`MAX_MESSAGE_BYTES`].
    Truncated(Vec<u8>),
    /// A binary or compressed message.
    Opaque,
}

/// Reassembles the messages of one direction. It holds memory only while a message is incomplete.
#[derive(Debug, Default)]
pub(super) struct MessageReader {
    scanner: FrameScanner,
    partial: Vec<u8>,
}

impl MessageReader {
    pub(super) fn at_boundary(&self) -> bool {
        self.scanner.at_boundary()
    }

    /// Returns the number of bytes that an incomplete message occupies.
    pub(super) fn held(&self) -> usize {
        self.partial.capacity()
    }

    /// Consumes `bytes` up to the end of the next data message, and returns that message if it is complete.
    pub(super) fn next<'a>(&mut self, bytes: &mut &'a [u8]) -> Option<Message<'a>> {
        while !bytes.is_empty() {
            let end = self.scanner.scan_message(bytes);
            let part = bytes.split_off(..end.unwrap_or(bytes.len()))?;

            // Almost every message of a shard is one unmasked frame that arrives in one read, so it needs no copy.
            let is_whole = self.partial.is_empty() && end.is_some() && part.len() < MAX_MESSAGE_BYTES;
            if is_whole && let Some(text) = payload_of(part) {
                return Some(Message::Text(text.into()));
            }

            let kept = &part[..part.len().min(MAX_MESSAGE_BYTES - self.partial.len())];
            self.partial.extend_from_slice(kept);

            if end.is_some()
                && let Some(message) = decode(&std::mem::take(&mut self.partial))
            {
                return Some(message);
            }
        }

        None
    }
}

/// Joins and unmasks the payloads of a message's frames (RFC 6455 §5.2). Returns `None` for a control frame.
fn decode(mut frames: &[u8]) -> Option<Message<'static>> {
    match frames.first()? & 0x7f {
        0x1 => {}
        0x8..=0xa => return None,
        _ => return Some(Message::Opaque),
    }

    let is_truncated = frames.len() == MAX_MESSAGE_BYTES;
    let mut text = Vec::with_capacity(frames.len());
    while append_payload(&mut frames, &mut text).is_some() {}

    Some(if is_truncated { Message::Truncated(text) } else { Message::Text(text.into()) })
}

/// Consumes one frame, and appends its payload unless it is a control frame.
fn append_payload(frames: &mut &[u8], text: &mut Vec<u8>) -> Option<()> {
    let header = frames.split_off(..2)?;
    let is_control = header[0] & 0x08 != 0;
    let is_masked = header[1] & 0x80 != 0;

    let length = match header[1] & 0x7f {
        126 => u16::from_be_bytes(*frames.split_off(..2)?.first_chunk()?).into(),
        127 => u64::from_be_bytes(*frames.split_off(..8)?.first_chunk()?),
        short => short.into(),
    };
    let mask = if is_masked { frames.split_off(..4)? } else { &[] };
    let payload = frames.split_off(..usize::try_from(length).ok()?.min(frames.len()))?;

    if !is_control {
        let start = text.len();
        text.extend_from_slice(payload);
        text[start..].iter_mut().zip(mask.iter().cycle()).for_each(|(byte, key)| *byte ^= key);
    }

    Some(())
}

#[cfg(test)]
mod tests {
    use proxy_http::tunnel::frames::text_frame;

    use super::*;

    #[test]
    fn messages_are_the_same_however_the_input_is_split() {
        // The first three inputs are built from the examples in RFC 6455 §5.7.
        let masked = b"\x81\x85\x37\xfa\x21\x3d\x7f\x9f\x4d\x51\x58".as_slice();
        let ping = b"\x89\x05Hello";
        let fragments_around_ping = b"\x01\x03Hel\x89\x01x\x80\x02lo";
        let long = text_frame(&"a".repeat(70_000));
        let compressed = b"\xc1\x01x";
        let input = [masked, ping, fragments_around_ping, &long, compressed, &text_frame(&"b".repeat(200))].concat();

        let expected = [
            Message::Text(b"Hello".into()),
            Message::Text(b"Hello".into()),
            Message::Truncated(vec![b'a'; MAX_MESSAGE_BYTES - 10]),
            Message::Opaque,
            Message::Text(vec![b'b'; 200].into()),
        ];
        for size in [1, 2, 3, 7, 1000, input.len()] {
            let mut reader = MessageReader::default();
            let mut messages = Vec::new();
            for mut chunk in input.chunks(size) {
                messages.extend(std::iter::from_fn(|| reader.next(&mut chunk)));
            }

            assert_eq!(messages, expected, "chunks of {size} bytes");
            assert_eq!(reader.held(), 0);
        }
    }
}
