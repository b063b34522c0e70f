//! Follows WebSocket frames (RFC 6455 §5.2) just far enough to know where one ends.
//!
//! A frame of ours may only go out between two frames of the shard's. The follower looks at headers, skips
//! payloads, and keeps a few bytes of state; it neither checks nor changes what passes.

/// The opcode of a Close frame.
const CLOSE: u8 = 0x8;

/// Where in the stream of frames we are.
///
/// Every tunnel has one, so it is eleven bytes without padding, and no header is kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FrameFollower {
    /// A `u64` without its alignment. In a header: the length as far as it was read. Else: payload bytes (and mask) still
    /// to pass.
    left: [u8; 8],
    part: Part,
    masked: bool,
    closing: bool,
}

/// What the next byte is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Part {
    /// Payload, or a frame's first byte when none is left.
    #[default]
    Payload,
    /// The second byte of a header: mask bit and short length.
    Length,
    /// One of so many more bytes of a long length.
    Longer(u8),
}

impl FrameFollower {
    /// Whether the bytes so far end exactly where a frame ends.
    pub(crate) fn at_boundary(&self) -> bool {
        self.part == Part::Payload && self.left() == 0
    }

    /// Whether a Close frame has begun.
    pub(crate) fn closing(&self) -> bool {
        self.closing
    }

    /// Takes note of `bytes` passing by.
    pub(crate) fn pass(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            bytes = &bytes[self.step(bytes)..];
        }
    }

    /// Takes note of `bytes` up to the first place where a frame ends, and tells that place's offset.
    pub(crate) fn pass_to_boundary(&mut self, bytes: &[u8]) -> Option<usize> {
        let mut at = 0;
        while !self.at_boundary() {
            if at == bytes.len() {
                return None;
            }
            at += self.step(&bytes[at..]);
        }
        Some(at)
    }

    fn left(&self) -> u64 {
        u64::from_ne_bytes(self.left)
    }

    fn set_left(&mut self, left: u64) {
        self.left = left.to_ne_bytes();
    }

    /// Consumes at least one byte, and never across the end of a frame.
    fn step(&mut self, bytes: &[u8]) -> usize {
        let byte = bytes[0];
        match self.part {
            Part::Payload if self.left() == 0 => {
                self.closing |= byte & 0x0f == CLOSE;
                self.part = Part::Length;
            }
            Part::Payload => {
                let skipped = usize::try_from(self.left()).unwrap_or(usize::MAX).min(bytes.len());
                self.set_left(self.left() - skipped as u64);
                return skipped;
            }
            Part::Length => {
                self.masked = byte & 0x80 != 0;
                match byte & 0x7f {
                    126 => self.part = Part::Longer(2),
                    127 => self.part = Part::Longer(8),
                    short => self.begin_payload(short.into()),
                }
            }
            Part::Longer(more) => {
                let length = self.left() << 8 | u64::from(byte);
                if more > 1 {
                    self.set_left(length);
                    self.part = Part::Longer(more - 1);
                } else {
                    self.begin_payload(length);
                }
            }
        }
        1
    }

    fn begin_payload(&mut self, length: u64) {
        let mask = if self.masked { 4 } else { 0 };
        // A length with its highest bit set is forbidden; saturating keeps us from wrapping on one.
        self.set_left(length.saturating_add(mask));
        self.part = Part::Payload;
    }
}

/// A Close frame as a server sends it: unmasked, with a status code and no reason.
pub(crate) fn close_frame(code: u16) -> [u8; 4] {
    let [high, low] = code.to_be_bytes();
    [0x88, 2, high, low]
}

/// The end of an XMPP stream that cannot be resumed (RFC 7395 §3.5), with the error that Prosody gives when it is stopped: two
/// text frames, of 139 and 52 bytes.
pub(crate) const STREAM_ERROR: &[u8] =
    b"\x81\x7e\x00\x8b<stream:error xmlns:stream='http://etherx.jabber.org/streams'>\
    <system-shutdown xmlns='urn:ietf:params:xml:ns:xmpp-streams'/></stream:error>\
    \x81\x34<close xmlns='urn:ietf:params:xml:ns:xmpp-framing'/>";
