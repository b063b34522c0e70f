//! Syntax checks for names, labels and addresses.

use std::net::IpAddr;

/// Returns whether `name` is a DNS label that can start the name of a Service: `a-z`, followed by `a-z`, `0-9` and `-`.
pub(crate) fn dns_label(name: &str, max_len: usize) -> bool {
    name.len() <= max_len
        && name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.ends_with(|c: char| c.is_ascii_lowercase() || c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
}

/// Returns whether `name` is a host name in lower case.
pub(crate) fn host_name(name: &str) -> bool {
    !name.is_empty()
        && name.len() <= 253
        && name.split('.').all(|part| {
            !part.is_empty()
                && part.len() <= 63
                && !part.starts_with('-')
                && !part.ends_with('-')
                && part.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
        })
}

/// Returns whether `value` is a valid, non-empty label value.
pub(crate) fn label_value(value: &str) -> bool {
    value.len() <= 63
        && value.starts_with(|c: char| c.is_ascii_alphanumeric())
        && value.ends_with(|c: char| c.is_ascii_alphanumeric())
        && value.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'))
}

/// Returns whether this is a valid label. The key may have a domain prefix, and the value may be empty.
pub(crate) fn label(key: &str, value: &str) -> bool {
    let (domain, name) = key.split_once('/').map_or((None, key), |(domain, name)| (Some(domain), name));
    domain.is_none_or(host_name) && label_value(name) && (value.is_empty() || label_value(value))
}

/// Returns whether `name` is a valid name for an environment variable.
pub(crate) fn variable(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Returns whether `text` is an IP address or a network in CIDR notation.
pub(crate) fn network(text: &str) -> bool {
    let (address, bits) = text.split_once('/').map_or((text, None), |(address, bits)| (address, Some(bits)));
    let Ok(address) = address.parse::<IpAddr>() else { return false };
    let max_bits = if address.is_ipv4() { 32 } else { 128 };
    // `parse` accepts a sign, which nginx does not.
    bits.is_none_or(|bits| !bits.starts_with('+') && bits.parse::<u8>().is_ok_and(|bits| bits <= max_bits))
}

/// Returns whether `text` is an IP address with an optional port: `203.0.113.7` or `203.0.113.7#10000`.
pub(crate) fn advertised(text: &str) -> bool {
    let (address, port) = text.split_once('#').map_or((text, None), |(address, port)| (address, Some(port)));
    address.parse::<IpAddr>().is_ok() && port.is_none_or(|port| port.parse::<u16>().is_ok_and(|port| port > 0))
}
