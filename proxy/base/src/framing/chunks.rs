//! A strict scanner that finds the end of a chunked body (RFC 9112 §7.1) and the position of its data.

use std::ops::Range;

use thiserror::Error;

/// Maximum size in bytes of a chunk size line with its extensions, and of the trailer section. Clients use neither
/// extensions nor trailers in practice; nginx allows 4 KiB in total.
const MAX_OVERHEAD: u16 = 4096;

/// Maximum number of hexadecimal digits in a chunk size. No real body reaches 2^60 bytes.
const MAX_DIGITS: u8 = 15;

/// Error for a malformed or ambiguous chunked body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a chunk is malformed")]
pub struct MalformedChunk;

/// Tracks the position within a chunked body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChunkScanner {
    state: State,
    /// Number of data bytes remaining in the current chunk.
    remaining: u64,
    /// Number of bytes since the start of the size line or the trailer section.
    overhead: u16,
    /// Whether whitespace may follow a chunk size.
    allows_padding: bool,
}

/// Scanner state, named after the next expected byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// A digit of the chunk size, or the end of the size. Holds the number of digits read so far.
    Size(u8),
    /// A byte of a chunk extension.
    Extension,
    /// The LF after a size line.
    SizeLf,
    /// Chunk data, or the CR that follows it.
    Data,
    /// The LF after the data.
    DataLf,
    /// The first byte of a trailer line, or the CR of the final empty line.
    Trailer,
    /// Inside a trailer line.
    TrailerRest,
    /// The LF after a trailer.
    TrailerLf,
    /// The LF that ends the body.
    LastLf,
}

impl ChunkScanner {
    /// Creates a scanner positioned at the start of a request's body.
    pub fn for_request() -> Self {
        Self { state: State::Size(0), remaining: 0, overhead: 0, allows_padding: false }
    }

    /// Like [`Self::for_request`], but accepts the spaces with which some servers pad a chunk size.
    pub fn for_response() -> Self {
        Self { allows_padding: true, ..Self::for_request() }
    }

    /// Scans `bytes`. If the body ends within them, returns how many belong to the body; otherwise returns `None`.
    ///
    /// # Errors
    /// Fails if the input violates the grammar. The scanner must not be used after an error.
    pub fn scan(&mut self, bytes: &[u8]) -> Result<Option<usize>, MalformedChunk> {
        self.scan_data(bytes, |_| {})
    }

    /// Like [`Self::scan`], and passes each range of `bytes` that holds chunk data to `on_data`.
    pub(crate) fn scan_data(
        &mut self,
        bytes: &[u8],
        mut on_data: impl FnMut(Range<usize>),
    ) -> Result<Option<usize>, MalformedChunk> {
        let mut at = 0;
        while at < bytes.len() {
            if self.state == State::Data && self.remaining > 0 {
                let skipped = usize::try_from(self.remaining).unwrap_or(usize::MAX).min(bytes.len() - at);
                self.remaining -= skipped as u64;
                on_data(at..at + skipped);
                at += skipped;
                continue;
            }

            let last = self.state == State::LastLf;
            self.step(bytes[at])?;
            at += 1;
            if last {
                return Ok(Some(at));
            }
        }

        Ok(None)
    }

    fn step(&mut self, byte: u8) -> Result<(), MalformedChunk> {
        self.overhead = self.overhead.checked_add(1).filter(|&all| all <= MAX_OVERHEAD).ok_or(MalformedChunk)?;

        self.state = match (self.state, byte) {
            (State::Size(digits), b'0'..=b'9' | b'a'..=b'f' | b'A'..=b'F') if digits < MAX_DIGITS => {
                let digit = char::from(byte).to_digit(16).unwrap_or_default();
                self.remaining = self.remaining << 4 | u64::from(digit);
                State::Size(digits + 1)
            }
            (State::Size(1..), b' ' | b'\t') if self.allows_padding => State::Size(MAX_DIGITS),
            (State::Size(1..), b';') => State::Extension,
            (State::Size(1..) | State::Extension, b'\r') => State::SizeLf,
            (State::Extension, byte) if is_text(byte) => State::Extension,
            (State::SizeLf, b'\n') => {
                self.overhead = 0;
                if self.remaining == 0 { State::Trailer } else { State::Data }
            }
            (State::Data, b'\r') => State::DataLf,
            (State::DataLf, b'\n') => {
                self.overhead = 0;
                State::Size(0)
            }
            (State::Trailer, b'\r') => State::LastLf,
            (State::TrailerRest, b'\r') => State::TrailerLf,
            // A trailer must not start with whitespace, which would be line folding (obs-fold).
            (State::Trailer, byte) if byte.is_ascii_graphic() => State::TrailerRest,
            (State::TrailerRest, byte) if is_text(byte) => State::TrailerRest,
            (State::TrailerLf, b'\n') => State::Trailer,
            (State::LastLf, b'\n') => State::LastLf,
            _ => return Err(MalformedChunk),
        };

        Ok(())
    }
}

fn is_text(byte: u8) -> bool {
    byte == b'\t' || (byte >= b' ' && byte != 0x7f)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn end_of(bytes: &[u8]) -> Result<Option<usize>, MalformedChunk> {
        ChunkScanner::for_request().scan(bytes)
    }

    #[test]
    fn scanner_stops_at_end_of_body() {
        for body in [
            "0\r\n\r\n",
            "000\r\n\r\n",
            "5\r\nhello\r\n0\r\n\r\n",
            "A;x=\"y\"\r\n0123456789\r\n0;last\r\nX-A: b\r\nX-C: d\r\n\r\n",
            "2\r\n\r\n\r\n0\r\n\r\n",
        ] {
            let all = format!("{body}GET / HTTP/1.1\r\n");
            assert_eq!(end_of(all.as_bytes()), Ok(Some(body.len())), "{body:?}");
        }
    }

    #[test]
    fn malformed_chunks_are_rejected() {
        for body in [
            "\r\n",
            ";x\r\n",
            " 5\r\n",
            "+5\r\n",
            "-5\r\n",
            "0x5\r\n",
            "5 \r\n",
            "5_0\r\n",
            "g\r\n",
            "5\n",
            "5\r5",
            "5;x\n",
            "5;x\0\r\n",
            "1\r\nab",
            "1\r\na\n",
            "1\r\na\r\r",
            "0\r\n\n",
            "0\r\n folded\r\n",
            "0\r\nX: a\nY",
            "0\r\nX: a\rY",
            "1234567890123456\r\n",
        ] {
            assert_eq!(end_of(body.as_bytes()), Err(MalformedChunk), "{body:?}");
        }
    }

    #[test]
    fn overhead_is_bounded() {
        assert_eq!(end_of(format!("5;{}", "x".repeat(5000)).as_bytes()), Err(MalformedChunk));
        assert_eq!(end_of(format!("0\r\n{}", "X: y\r\n".repeat(1000)).as_bytes()), Err(MalformedChunk));
    }
}
