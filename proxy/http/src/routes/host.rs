//! Parsing and matching of the `Host` header.

use std::{borrow::Cow, net::Ipv6Addr};

/// Returns the host without its port, or `None` if the value is empty or invalid.
pub(super) fn without_port(host: &[u8]) -> Option<&[u8]> {
    let end = match host.first()? {
        b'[' => ipv6(host)?.1,
        _ => {
            let is_name_char = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_');
            host.iter().position(|byte| !is_name_char(byte)).unwrap_or(host.len())
        }
    };

    let (name, port) = host.split_at(end);
    let is_port = port.is_empty() || port.strip_prefix(b":").is_some_and(|port| port.iter().all(u8::is_ascii_digit));
    (!name.is_empty() && is_port).then_some(name)
}

/// Returns the host without its port, trailing dots and IPv6 brackets, for comparison with `routes[].host`. The host is
/// not converted to lower case.
pub(super) fn for_matching(host: &[u8]) -> Option<Cow<'_, [u8]>> {
    let mut name = without_port(host)?;
    if let Some((address, _)) = ipv6(name) {
        return Some(address.to_string().into_bytes().into());
    }

    while let Some(shorter) = name.strip_suffix(b".") {
        name = shorter;
    }
    Some(name.into())
}

/// Returns whether a result of [`for_matching`] is the name `pattern`, or is below a pattern such as `*.example.org`.
pub(super) fn matches(pattern: &[u8], host: &[u8]) -> bool {
    match pattern.strip_prefix(b"*") {
        Some(suffix) => host.len() > suffix.len() && host[host.len() - suffix.len()..].eq_ignore_ascii_case(suffix),
        None => host.eq_ignore_ascii_case(pattern),
    }
}

/// Parses an IPv6 address in brackets at the start of `host`. Also returns its length.
fn ipv6(host: &[u8]) -> Option<(Ipv6Addr, usize)> {
    let inner = host.strip_prefix(b"[")?;
    let end = inner.iter().position(|&byte| byte == b']')?;
    Some((str::from_utf8(&inner[..end]).ok()?.parse().ok()?, end + 2))
}
