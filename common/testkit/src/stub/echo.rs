//! A streaming WebSocket echo: frames are unmasked and sent back as their bytes arrive.
//!
//! Messages are never reassembled, so an idle tunnel needs almost no memory and an echo costs one read and one write.
//! Only an initial `who` message, requests for [presence] and control frames (RFC 6455 §5) get special handling.

use super::{presence, protocol::WHO};
use crate::frame::{CLOSE, FIN, Header, PING, PONG, TEXT, frame, masked, put_header};

/// Maximum payload size of an echoed frame.
const MAX_FRAME: u64 = 1 << 20;
/// Maximum payload size of a control frame.
const MAX_CONTROL: u64 = 125;

/// The state of one tunnel.
#[derive(Debug)]
pub(super) struct Echo {
    /// Buffered bytes of an incomplete header, or of a first frame that may be `who`.
    buffer: Vec<u8>,
    /// Whether no data frame has been received yet, other than requests for presence.
    fresh: bool,
    frame: Option<CurrentFrame>,
}

/// State of the frame whose payload is being echoed.
#[derive(Clone, Copy, Debug)]
struct CurrentFrame {
    left: u64,
    mask: [u8; 4],
    silent: bool,
    last: bool,
}

/// The next step after the output has been written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// Keep reading.
    Read,
    /// Close the connection, after a Close frame or a protocol error.
    Close,
}

impl Echo {
    pub(super) fn new() -> Self {
        Self { buffer: Vec::new(), fresh: true, frame: None }
    }

    /// Consumes bytes from the client and appends the reply to `out`. `name` is the reply to `who`.
    pub(super) fn feed(&mut self, input: &[u8], name: &str, out: &mut Vec<u8>) -> Next {
        if self.buffer.is_empty() {
            return self.process(input, name, out);
        }
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.extend_from_slice(input);
        self.process(&buffer, name, out)
    }

    fn process(&mut self, mut input: &[u8], name: &str, out: &mut Vec<u8>) -> Next {
        loop {
            if let Some(current) = &mut self.frame {
                input = current.echo(input, out);
                if current.left > 0 {
                    return Next::Read;
                }
                if current.last {
                    return Next::Close;
                }
                self.frame = None;
            }
            if input.is_empty() {
                return Next::Read;
            }
            let Some(header) = Header::parse(input) else {
                self.buffer.extend_from_slice(input);
                return Next::Read;
            };
            let mask = match validate(&header) {
                Ok(mask) => mask,
                Err(code) => {
                    out.extend(frame(FIN | CLOSE, &code.to_be_bytes(), None));
                    return Next::Close;
                }
            };
            let (opcode, payload) = (header.opcode(), header.payload);
            let could_be_who = header.first == FIN | TEXT && payload == WHO.len() as u64;
            if opcode < CLOSE && std::mem::take(&mut self.fresh) && could_be_who {
                let Some(message) = input.get(header.length..header.length + WHO.len()) else {
                    self.fresh = true;
                    self.buffer.extend_from_slice(input);
                    return Next::Read;
                };
                if masked(message, mask).eq(WHO.bytes()) {
                    out.extend(frame(FIN | TEXT, name.as_bytes(), None));
                    input = &input[header.length + WHO.len()..];
                    continue;
                }
                // One read gets at most one burst, which bounds the output.
                if out.is_empty() && masked(message, mask).eq(presence::REQUEST.bytes()) {
                    out.extend_from_slice(&presence::BURST);
                    input = &input[header.length + WHO.len()..];
                    self.fresh = true;
                    continue;
                }
            }
            input = &input[header.length..];
            if opcode != PONG {
                put_header(if opcode == PING { FIN | PONG } else { header.first }, payload, None, out);
            }
            self.frame = Some(CurrentFrame { left: payload, mask, silent: opcode == PONG, last: opcode == CLOSE });
        }
    }
}

impl CurrentFrame {
    /// Echoes the payload bytes at the start of `input`, and returns the remaining input.
    fn echo<'i>(&mut self, input: &'i [u8], out: &mut Vec<u8>) -> &'i [u8] {
        let here = usize::try_from(self.left).map_or(input.len(), |left| left.min(input.len()));
        let (payload, rest) = input.split_at(here);
        if !self.silent {
            out.extend(masked(payload, self.mask));
        }
        self.left -= here as u64;
        self.mask.rotate_left(here % 4);
        rest
    }
}

/// Validates a client's frame header. Returns its mask, or the status code with which to close the connection.
fn validate(header: &Header) -> Result<[u8; 4], u16> {
    let opcode = header.opcode();
    let valid = match opcode {
        0..=2 => header.first & 0x70 == 0,
        CLOSE..=PONG => header.first == FIN | opcode && header.payload <= MAX_CONTROL,
        _ => false,
    };
    if header.payload > MAX_FRAME && valid { Err(1009) } else { header.mask.filter(|_| valid).ok_or(1002) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MASK: Option<[u8; 4]> = Some([9, 200, 0, 77]);

    #[test]
    fn echo_is_independent_of_read_sizes() {
        let long = vec![7; 70_000];
        let (mut sent, mut expected) = (Vec::new(), Vec::new());
        for (first, payload, back) in [
            (0x81, &b"who"[..], Some((0x81, &b"shard-1"[..]))),
            // Only the first `who` message is answered with the stub's name. Later ones are echoed.
            (0x81, b"who", Some((0x81, b"who"))),
            (0x89, b"ping", Some((0x8a, b"ping"))),
            (0x8a, b"unasked", None),
            (0x01, b"in two ", Some((0x01, b"in two "))),
            (0x80, b"frames", Some((0x80, b"frames"))),
            (0x82, &long, Some((0x82, &long))),
            (0x82, b"", Some((0x82, b""))),
            (0x88, &[3, 232], Some((0x88, &[3, 232]))),
            (0x81, b"whatever follows", None),
        ] {
            sent.extend(frame(first, payload, MASK));
            expected.extend(back.map(|(first, payload)| frame(first, payload, None)).unwrap_or_default());
        }
        for piece in [1, 2, 3, 5, 7, 1_000, 65_536, sent.len()] {
            let (mut echo, mut out) = (Echo::new(), Vec::new());
            let closed = sent.chunks(piece).find(|bytes| echo.feed(bytes, "shard-1", &mut out) == Next::Close);
            assert!(closed.is_some() && out == expected, "in pieces of {piece}");
        }
    }

    #[test]
    fn protocol_errors_close_with_matching_code() {
        let huge = [0x82, 0xff, 0, 0, 0, 0, 0, 0x20, 0, 0, 1, 2, 3, 4];
        for (sent, code) in [
            (frame(0xc1, b"x", MASK), 1002_u16),
            (frame(0x83, b"x", MASK), 1002),
            (frame(0x09, b"x", MASK), 1002),
            (frame(0x89, &[0; 126], MASK), 1002),
            (frame(0x81, b"unmasked", None), 1002),
            (huge.to_vec(), 1009),
        ] {
            let (mut echo, mut out) = (Echo::new(), Vec::new());
            assert_eq!(echo.feed(&sent, "a", &mut out), Next::Close, "{sent:02x?}");
            assert_eq!(out, frame(0x88, &code.to_be_bytes(), None), "{sent:02x?}");
        }
    }
}
