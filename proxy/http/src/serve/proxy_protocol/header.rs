//! Parser for the PROXY header. Section numbers refer to `proxy-protocol.txt`.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    str::FromStr,
};

use thiserror::Error;

/// Signature of version 1 (section 2.1).
const V1: &[u8] = b"PROXY ";
/// Maximum length of a version 1 header, including CR LF (section 2.1).
const MAX_V1: usize = 107;
/// Signature of version 2 (section 2.2).
const V2: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";
/// Length of the fixed part of a version 2 header.
const FIXED_V2: usize = 16;
/// Maximum length of the addresses and options in a version 2 header. The protocol allows 64 KiB, but load balancers
/// add only a few hundred bytes, or a few thousand with a client certificate.
pub(super) const MAX_V2_PAYLOAD: usize = 8 * 1024;

/// Reason why a PROXY header is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum HeaderError {
    #[error("the connection does not begin with a PROXY header")]
    Missing,
    #[error("the PROXY header is longer than {MAX_V1} bytes")]
    TooLong,
    #[error("the PROXY header has more than {MAX_V2_PAYLOAD} bytes of addresses and options")]
    PayloadTooLong,
    #[error("the PROXY header is malformed")]
    Syntax,
    #[error("the PROXY header has an unknown version, command or address family")]
    Unknown,
}

/// Returns how many bytes at the start of `next` (at least one) belong to the incomplete header in `have`. `next` must
/// not be empty.
pub(super) fn header_bytes_in(have: &[u8], next: &[u8]) -> Result<usize, HeaderError> {
    let at = |index: usize| have.get(index).or_else(|| next.get(index - have.len()));
    let begins = |with: &[u8]| (0..with.len()).all(|index| at(index).is_none_or(|byte| *byte == with[index]));

    if begins(V1) {
        let max_len = MAX_V1 - have.len();
        match next.iter().take(max_len).position(|&byte| byte == b'\n') {
            Some(end) => Ok(end + 1),
            None if next.len() < max_len => Ok(next.len()),
            None => Err(HeaderError::TooLong),
        }
    } else if begins(V2) {
        let whole = length_v2(have)?.unwrap_or(FIXED_V2);
        Ok(next.len().min(whole - have.len()))
    } else {
        Err(HeaderError::Missing)
    }
}

/// Returns the total length of a version 2 header, or `None` if `have` does not include the length field yet.
fn length_v2(have: &[u8]) -> Result<Option<usize>, HeaderError> {
    let Some(&[high, low]) = have.get(14..FIXED_V2) else { return Ok(None) };
    let payload = usize::from(u16::from_be_bytes([high, low]));
    if payload > MAX_V2_PAYLOAD {
        return Err(HeaderError::PayloadTooLong);
    }
    Ok(Some(FIXED_V2 + payload))
}

/// Parses a header. Returns `None` if it is incomplete, and `Some(None)` if it has no client address.
///
/// `bytes` must contain only the bytes selected by [`header_bytes_in`].
pub(super) fn parse(bytes: &[u8]) -> Result<Option<Option<SocketAddr>>, HeaderError> {
    if bytes.starts_with(V1) {
        return if bytes.ends_with(b"\n") { parse_v1(bytes).map(Some) } else { Ok(None) };
    }

    match length_v2(bytes)? {
        Some(whole) if whole == bytes.len() => parse_v2(bytes).map(Some),
        _ => Ok(None),
    }
}

/// Parses a line such as `PROXY TCP4 192.0.2.1 192.0.2.2 4660 80`, or "PROXY UNKNOWN" followed by any text. Both end in
/// CR LF.
fn parse_v1(bytes: &[u8]) -> Result<Option<SocketAddr>, HeaderError> {
    let line = bytes.strip_prefix(V1).and_then(|line| line.strip_suffix(b"\r\n")).ok_or(HeaderError::Syntax)?;
    let line = str::from_utf8(line).map_err(|_| HeaderError::Syntax)?;
    if line == "UNKNOWN" || line.starts_with("UNKNOWN ") {
        return Ok(None);
    }

    let fields: Vec<&str> = line.splitn(6, ' ').collect();
    let &[family, source, destination, port, to_port] = fields.as_slice() else { return Err(HeaderError::Syntax) };
    let source = match family {
        "TCP4" => IpAddr::V4(addresses::<Ipv4Addr>(source, destination)?),
        "TCP6" => IpAddr::V6(addresses::<Ipv6Addr>(source, destination)?),
        _ => return Err(HeaderError::Unknown),
    };

    port_number(to_port)?;
    Ok(Some(SocketAddr::new(source, port_number(port)?)))
}

/// Returns the source address, after checking that both addresses belong to the address family `T`.
fn addresses<T: FromStr>(source: &str, destination: &str) -> Result<T, HeaderError> {
    let address = |text: &str| text.parse().map_err(|_| HeaderError::Syntax);
    address(destination).and(address(source))
}

/// Parses a port number that consists only of digits, without leading zeros.
fn port_number(text: &str) -> Result<u16, HeaderError> {
    let plain = text.bytes().all(|byte| byte.is_ascii_digit()) && (text == "0" || !text.starts_with('0'));
    if plain { text.parse().map_err(|_| HeaderError::Syntax) } else { Err(HeaderError::Syntax) }
}

/// Parses a version 2 header and returns the source address of a TCP connection. Options are ignored.
fn parse_v2(bytes: &[u8]) -> Result<Option<SocketAddr>, HeaderError> {
    let command = bytes[12];
    let family = bytes[13];
    let payload = &bytes[FIXED_V2..];

    match command {
        // LOCAL: the load balancer opened the connection itself, and the rest of the header must be ignored.
        0x20 => return Ok(None),
        0x21 => {}
        _ => return Err(HeaderError::Unknown),
    }

    match family {
        0x11 => {
            let &[a, b, c, d, _, _, _, _, high, low, _, _] = payload.first_chunk().ok_or(HeaderError::Syntax)?;
            Ok(Some(SocketAddr::from(([a, b, c, d], u16::from_be_bytes([high, low])))))
        }
        0x21 => {
            let fixed: &[u8; 36] = payload.first_chunk().ok_or(HeaderError::Syntax)?;
            let source: &[u8; 16] = fixed.first_chunk().ok_or(HeaderError::Syntax)?;
            Ok(Some(SocketAddr::from((*source, u16::from_be_bytes([fixed[32], fixed[33]])))))
        }
        // Unspecified, datagram and Unix socket families: the connection is accepted without a client address.
        0x00..=0x02 | 0x10 | 0x12 | 0x20 | 0x22 | 0x30..=0x32 => Ok(None),
        _ => Err(HeaderError::Unknown),
    }
}

#[cfg(test)]
mod tests;
