//! Follows the frame boundaries in a client's data, because `h2` does not report an incomplete request head.

use tokio::time::Instant;

const PREFACE_BYTES: usize = 24;
const HEADERS: u8 = 0x1;
const CONTINUATION: u8 = 0x9;
const END_HEADERS: u8 = 0x4;

/// Tracks whether the client is in the middle of sending a request head, and since when.
pub(super) struct HeadTracker {
    /// The header of the current frame (RFC 9113 §4.1), of which `filled` bytes have arrived.
    header: [u8; 9],
    filled: usize,
    /// Number of bytes that remain of the current frame's payload.
    remaining: usize,
    pub(super) incomplete_since: Option<Instant>,
}

impl HeadTracker {
    pub(super) fn new() -> Self {
        Self { header: [0; 9], filled: 9, remaining: PREFACE_BYTES, incomplete_since: None }
    }

    /// Advances over received data. `now` is called only if a head remains incomplete.
    pub(super) fn scan(&mut self, mut data: &[u8], now: impl FnOnce() -> Instant) {
        let mut is_in_head = self.incomplete_since.is_some();
        while !data.is_empty() {
            if self.filled < self.header.len() {
                let count = data.len().min(self.header.len() - self.filled);
                self.header[self.filled..][..count].copy_from_slice(&data[..count]);
                self.filled += count;
                data = &data[count..];
                if self.filled < self.header.len() {
                    break;
                }

                self.remaining = self.header[..3].iter().fold(0, |length, byte| length << 8 | usize::from(*byte));
                is_in_head |= self.header[3] == HEADERS;
            }

            let count = data.len().min(self.remaining);
            self.remaining -= count;
            data = &data[count..];

            if self.remaining == 0 {
                self.filled = 0;
                let ends_head = matches!(self.header[3], HEADERS | CONTINUATION) && self.header[4] & END_HEADERS != 0;
                if ends_head {
                    is_in_head = false;
                    self.incomplete_since = None;
                }
            }
        }

        if is_in_head {
            self.incomplete_since.get_or_insert_with(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn head_is_incomplete_from_its_first_frame_to_its_last_byte() {
        let frame =
            |kind, flags, length: u8| [vec![0, 0, length, kind, flags, 0, 0, 0, 1], vec![1; length.into()]].concat();
        let before = [vec![1; PREFACE_BYTES], frame(4, 0, 0), frame(0, END_HEADERS, 20)].concat();
        let head = [frame(HEADERS, 0, 5), frame(CONTINUATION, 0, 0), frame(CONTINUATION, END_HEADERS, 3)].concat();
        let incomplete = before.len() + 9..before.len() + head.len();
        let data = [before, head, frame(0, 0, 12)].concat();
        for size in 1..=data.len() {
            let (mut tracker, mut scanned) = (HeadTracker::new(), 0);
            for part in data.chunks(size) {
                tracker.scan(part, Instant::now);
                scanned += part.len();
                assert_eq!(tracker.incomplete_since.is_some(), incomplete.contains(&scanned), "{size} {scanned}");
            }
        }
    }
}
