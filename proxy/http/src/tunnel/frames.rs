//! Tracks WebSocket message boundaries (RFC 6455 §5.2, §5.4), and builds the frames that the proxy sends.
//!
//! The proxy may insert its own frames only between two messages. The scanner reads frame headers, skips
//! payloads, and keeps a few bytes of state. It neither validates nor modifies the data.

/// The opcode of a Close frame.
const CLOSE: u8 = 0x8;
const TEXT: u8 = 0x1;
const FIN: u8 = 0x80;

/// Tracks the position within a stream of frames.
///
/// Every tunnel has a scanner, so it stores no header and takes only twelve bytes, without padding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FrameScanner {
    /// A `u64` stored as bytes to avoid alignment. Within a header, this is the length read so far. Otherwise it is the
    /// number of payload and mask bytes remaining.
    remaining: [u8; 8],
    part: Part,
    masked: bool,
    message: Message,
}

/// State of the message that the latest data frame belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Message {
    #[default]
    Complete,
    /// A continuation frame must follow.
    Fragmented,
    /// A Close frame has started.
    Closed,
}

/// Scanner state, named after the next expected byte.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Part {
    /// A payload byte, or the first byte of a frame if no payload remains.
    #[default]
    Payload,
    /// The second byte of a header: mask bit and short length.
    Length,
    /// A byte of an extended payload length. Holds the number of length bytes remaining.
    ExtendedLength(u8),
}

impl FrameScanner {
    /// Returns whether the scanned data ends exactly at a message boundary.
    pub fn at_boundary(&self) -> bool {
        self.part == Part::Payload && self.remaining() == 0 && self.message != Message::Fragmented
    }

    /// Returns whether a Close frame has started.
    pub fn closing(&self) -> bool {
        self.message == Message::Closed
    }

    /// Scans all of `bytes`.
    pub fn scan(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            bytes = &bytes[self.step(bytes)..];
        }
    }

    /// Scans `bytes` up to the first message boundary and returns its offset, or `None` if there is none.
    pub(crate) fn scan_to_boundary(&mut self, bytes: &[u8]) -> Option<usize> {
        let mut at = 0;
        while !self.at_boundary() {
            if at == bytes.len() {
                return None;
            }
            at += self.step(&bytes[at..]);
        }

        Some(at)
    }

    /// Scans `bytes` up to the end of the current or next message and returns its offset, or `None` if there is none.
    pub fn scan_message(&mut self, bytes: &[u8]) -> Option<usize> {
        let (first, rest) = bytes.split_at_checked(1)?;
        self.scan(first);
        self.scan_to_boundary(rest).map(|length| length + 1)
    }

    fn remaining(&self) -> u64 {
        u64::from_ne_bytes(self.remaining)
    }

    fn set_remaining(&mut self, remaining: u64) {
        self.remaining = remaining.to_ne_bytes();
    }

    /// Consumes at least one byte, but never crosses a frame boundary. Returns the number of bytes consumed.
    fn step(&mut self, bytes: &[u8]) -> usize {
        let byte = bytes[0];
        match self.part {
            Part::Payload if self.remaining() == 0 => {
                self.message = match (self.message, byte & 0x0f) {
                    (Message::Closed, _) | (_, CLOSE) => Message::Closed,
                    (_, 0..CLOSE) if byte & FIN == 0 => Message::Fragmented,
                    (_, 0..CLOSE) => Message::Complete,
                    (unchanged, _) => unchanged,
                };
                self.part = Part::Length;
            }
            Part::Payload => {
                let skipped = usize::try_from(self.remaining()).unwrap_or(usize::MAX).min(bytes.len());
                self.set_remaining(self.remaining() - skipped as u64);
                return skipped;
            }
            Part::Length => {
                self.masked = byte & 0x80 != 0;
                match byte & 0x7f {
                    126 => self.part = Part::ExtendedLength(2),
                    127 => self.part = Part::ExtendedLength(8),
                    short => self.begin_payload(short.into()),
                }
            }
            Part::ExtendedLength(more) => {
                let length = self.remaining() << 8 | u64::from(byte);
                if more > 1 {
                    self.set_remaining(length);
                    self.part = Part::ExtendedLength(more - 1);
                } else {
                    self.begin_payload(length);
                }
            }
        }

        1
    }

    fn begin_payload(&mut self, length: u64) {
        let mask = if self.masked { 4 } else { 0 };
        // Saturate so that an invalid length with the highest bit set cannot overflow.
        self.set_remaining(length.saturating_add(mask));
        self.part = Part::Payload;
    }
}

/// Builds a server's Close frame: unmasked, with a status code and no reason.
pub(crate) fn close_frame(code: u16) -> [u8; 4] {
    let [high, low] = code.to_be_bytes();
    [0x88, 2, high, low]
}

/// Builds a server's text frame.
pub fn text_frame(text: &str) -> Vec<u8> {
    let length = (text.len() as u64).to_be_bytes();
    let (marker, length): (&[u8], _) = match text.len() {
        0..126 => (&[], &length[7..]),
        126..65_536 => (&[126], &length[6..]),
        _ => (&[127], &length[..]),
    };
    [&[FIN | TEXT], marker, length, text.as_bytes()].concat()
}

/// Returns the payload of a server's text frame of less than 64 KiB.
pub fn payload_of(frame: &[u8]) -> Option<&[u8]> {
    match frame {
        [0x81, 0..126, text @ ..] | [0x81, 126, _, _, text @ ..] => Some(text),
        _ => None,
    }
}

/// Like [`payload_of`], but also validates the encoding.
pub fn text_of(frame: &[u8]) -> Option<&str> {
    str::from_utf8(payload_of(frame)?).ok()
}

/// A client's frame that ends its XMPP session. The content is fixed, so the mask need not be random.
pub(crate) const CLIENT_STREAM_END: &[u8] = b"\x81\xb4\0\0\0\0<close xmlns='urn:ietf:params:xml:ns:xmpp-framing'/>";

/// Two text frames, of 139 and 52 bytes, that end an XMPP stream so that it cannot be resumed (RFC 7395 §3.5). They
/// carry the error that Prosody sends when it shuts down.
pub(crate) const STREAM_ERROR: &[u8] =
    b"\x81\x7e\x00\x8b<stream:error xmlns:stream='http://etherx.jabber.org/streams'>\
    <system-shutdown xmlns='urn:ietf:params:xml:ns:xmpp-streams'/></stream:error>\
    \x81\x34<close xmlns='urn:ietf:params:xml:ns:xmpp-framing'/>";
