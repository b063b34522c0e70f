//! WebSocket frames (RFC 6455 §5.2): a two-byte header, an optional extended length, a four-byte mask in client frames,
//! and the payload.

/// Bit in the first byte that marks the last frame of a message.
pub const FIN: u8 = 0x80;
/// Opcode of a text frame.
pub const TEXT: u8 = 0x1;
pub(crate) const CLOSE: u8 = 0x8;
pub(crate) const PING: u8 = 0x9;
pub(crate) const PONG: u8 = 0xa;
/// Bit in the second byte that indicates a masking key.
const MASKED: u8 = 0x80;

/// A frame header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    /// FIN, reserved bits and opcode.
    pub(crate) first: u8,
    /// Length of the payload.
    pub(crate) payload: u64,
    /// Masking key, present in client frames.
    pub(crate) mask: Option<[u8; 4]>,
    /// Length of the header in bytes.
    pub(crate) length: usize,
}

impl Header {
    /// Parses the header at the start of `bytes`. Returns `None` if it is incomplete.
    pub(crate) fn parse(bytes: &[u8]) -> Option<Self> {
        let [first, second, rest @ ..] = bytes else { return None };
        let extended = match second & !MASKED {
            126 => 2,
            127 => 8,
            _ => 0,
        };
        let (length, rest) = rest.split_at_checked(extended)?;
        let payload = match extended {
            0 => u64::from(second & !MASKED),
            _ => length.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)),
        };
        let mask = if second & MASKED == 0 { None } else { Some(*rest.first_chunk()?) };
        Some(Self { first: *first, payload, mask, length: 2 + extended + mask.map_or(0, |mask| mask.len()) })
    }

    pub(crate) fn opcode(&self) -> u8 {
        self.first & 0xf
    }
}

/// Appends a header.
pub(crate) fn put_header(first: u8, payload: u64, mask: Option<[u8; 4]>, out: &mut Vec<u8>) {
    let masked = if mask.is_some() { MASKED } else { 0 };
    out.push(first);
    match (u8::try_from(payload), u16::try_from(payload)) {
        (Ok(short @ ..126), _) => out.push(masked | short),
        (_, Ok(long)) => {
            out.push(masked | 126);
            out.extend_from_slice(&long.to_be_bytes());
        }
        _ => {
            out.push(masked | 127);
            out.extend_from_slice(&payload.to_be_bytes());
        }
    }
    out.extend(mask.into_iter().flatten());
}

/// Masks or unmasks a payload.
pub(crate) fn masked(payload: &[u8], mask: [u8; 4]) -> impl Iterator<Item = u8> {
    payload.iter().zip(mask.into_iter().cycle()).map(|(byte, mask)| byte ^ mask)
}

/// Encodes a complete frame. Clients must pass a mask, and servers must not.
pub fn frame(first: u8, payload: &[u8], mask: Option<[u8; 4]>) -> Vec<u8> {
    let mut frame = Vec::new();
    put_header(first, payload.len() as u64, mask, &mut frame);
    frame.extend(masked(payload, mask.unwrap_or_default()));
    frame
}

/// A pre-encoded message and its expected echo.
#[derive(Clone, Debug)]
pub struct EchoMessage {
    /// The masked frame to send.
    pub masked_frame: Vec<u8>,
    /// The expected echo: the same frame without a mask.
    pub expected: Vec<u8>,
}

impl EchoMessage {
    /// Creates a text message of `bytes` bytes. The seed determines its content and mask.
    pub fn new(bytes: usize, seed: u64) -> Self {
        let [first, ..] = seed.to_le_bytes();
        let payload: Vec<u8> = b"roompin loadtest ".iter().copied().cycle().skip(first.into()).take(bytes).collect();
        let [.., a, b, c, d] = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_le_bytes();
        Self {
            masked_frame: frame(FIN | TEXT, &payload, Some([a, b, c, d])),
            expected: frame(FIN | TEXT, &payload, None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_match_rfc_6455_examples() {
        // The examples of §5.7: "Hello" as an unmasked and as a masked text message.
        let mask = Some([0x37, 0xfa, 0x21, 0x3d]);
        let hello = frame(FIN | TEXT, b"Hello", mask);
        assert_eq!(hello, [0x81, 0x85, 0x37, 0xfa, 0x21, 0x3d, 0x7f, 0x9f, 0x4d, 0x51, 0x58]);
        assert_eq!(frame(FIN | TEXT, b"Hello", None), [0x81, 0x05, 0x48, 0x65, 0x6c, 0x6c, 0x6f]);
    }

    #[test]
    fn all_three_length_encodings_round_trip() {
        for (bytes, length) in [(1, 2), (125, 2), (126, 4), (65_535, 4), (65_536, 10)] {
            let EchoMessage { masked_frame: out, expected } = EchoMessage::new(bytes, 7);
            let header = Header::parse(&expected).unwrap();
            assert_eq!(header, Header { first: 0x81, payload: bytes as u64, mask: None, length });
            let mask = Header::parse(&out).unwrap().mask.unwrap();
            assert_ne!(mask, [0; 4], "the mask is not zero");
            assert!(masked(&out[length + 4..], mask).eq(expected[length..].iter().copied()));
            for cut in 0..length + 4 {
                assert_eq!(Header::parse(&out[..cut]), None, "{bytes} bytes cut at {cut}");
            }
        }
    }
}
