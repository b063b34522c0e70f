//! Packet classification (RFC 7983), and the part of STUN (RFC 8489) that routing needs.
//!
//! Message integrity cannot be verified, because only the client and the bridge have the password.

const COOKIE: [u8; 4] = [0x21, 0x12, 0xa4, 0x42];
const BINDING_REQUEST: u16 = 0x0001;
const BINDING_SUCCESS: u16 = 0x0101;
const BINDING_ERROR: u16 = 0x0111;
const USERNAME: u16 = 0x0006;
/// Maximum length of a ufrag (RFC 8839, section 5.4).
pub(crate) const MAX_UFRAG: usize = 256;

/// The STUN transaction ID, which matches a response to its request. The ID is random, so a peer that knows it must
/// have received the request.
pub(crate) type TransactionId = [u8; 12];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Packet<'a> {
    /// An ICE connectivity check, with the ufrags of the receiver and the sender.
    Request { id: TransactionId, to: &'a str, from: &'a str },
    /// The response to a connectivity check.
    Response { id: TransactionId, success: bool },
    /// Any other STUN message, or a DTLS handshake packet.
    Handshake,
    /// Any other packet.
    Media,
}

impl<'a> Packet<'a> {
    pub(crate) fn read(bytes: &'a [u8]) -> Self {
        match bytes.first() {
            Some(0..=3) => stun(bytes).unwrap_or(Self::Media),
            Some(20..=22) => Self::Handshake,
            _ => Self::Media,
        }
    }
}

fn stun(bytes: &[u8]) -> Option<Packet<'_>> {
    let (kind, length, rest) = type_and_length(bytes)?;
    let (&id, mut attributes) = rest.strip_prefix(&COOKIE)?.split_first_chunk()?;
    if attributes.len() != length {
        return None;
    }

    match kind {
        BINDING_REQUEST => loop {
            let (kind, length, rest) = type_and_length(attributes)?;
            if kind == USERNAME {
                let (to, from) = str::from_utf8(rest.get(..length)?).ok()?.split_once(':')?;
                return (to.len() <= MAX_UFRAG).then_some(Packet::Request { id, to, from });
            }
            attributes = rest.get(length.next_multiple_of(4)..)?;
        },
        BINDING_SUCCESS | BINDING_ERROR => Some(Packet::Response { id, success: kind == BINDING_SUCCESS }),
        _ => Some(Packet::Handshake),
    }
}

/// Splits off the type and length fields that start both a STUN message and an attribute.
fn type_and_length(bytes: &[u8]) -> Option<(u16, usize, &[u8])> {
    let (&[a, b, c, d], rest) = bytes.split_first_chunk()?;
    Some((u16::from_be_bytes([a, b]), u16::from_be_bytes([c, d]).into(), rest))
}
