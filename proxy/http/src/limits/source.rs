//! Determines the source address that a connection or request is counted against.

use std::{
    fmt,
    net::{IpAddr, Ipv6Addr},
};

use ipnet::IpNet;

/// The key for per-source limits: an IPv4 address, or the /64 prefix of an IPv6 address. A household or phone has a
/// whole /64, so a limit per IPv6 address would be ineffective.
///
/// Stored as byte arrays instead of integers to avoid alignment padding, because every tunnel holds one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Source {
    /// An IPv4 address.
    V4([u8; 4]),
    /// The first 64 bits of an IPv6 address.
    V6([u8; 8]),
}

impl Source {
    pub(crate) fn new(address: IpAddr) -> Self {
        match address.to_canonical() {
            IpAddr::V4(address) => Self::V4(address.octets()),
            IpAddr::V6(address) => {
                let [a, b, c, d, e, f, g, h, ..] = address.octets();
                Self::V6([a, b, c, d, e, f, g, h])
            }
        }
    }

    /// Returns the source of a request, which is that of its [`client_address`].
    ///
    /// Returns `None` if the client is itself trusted. If the client's address is unknown, the source is the peer, so
    /// that a malformed `X-Forwarded-For` does not lift the limits.
    pub(crate) fn of_request(peer: IpAddr, client: Option<IpAddr>, trusted: &[IpNet]) -> Option<Self> {
        match client {
            Some(client) if is_trusted(client, trusted) => None,
            client => Some(Self::new(client.unwrap_or(peer))),
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::V4(octets) => IpAddr::from(octets).fmt(f),
            Self::V6(prefix) => write!(f, "{}/64", Ipv6Addr::from_bits(u128::from(u64::from_be_bytes(prefix)) << 64)),
        }
    }
}

/// Returns the address of a request's client. It is `peer`, or, if `peer` is a trusted proxy, the last untrusted
/// address in the `X-Forwarded-For` list. If all addresses are trusted, it is the first one.
///
/// Returns `None` if a trusted proxy has added an invalid entry.
pub(crate) fn client_address(peer: IpAddr, forwarded_for: &[u8], trusted: &[IpNet]) -> Option<IpAddr> {
    hops(peer, forwarded_for, trusted).last().flatten()
}

/// Returns the peer, and then each address that a trusted host has named as its own peer. The last is the client's. It
/// is `None` if that entry of `X-Forwarded-For` is no address.
pub(crate) fn hops(peer: IpAddr, forwarded_for: &[u8], trusted: &[IpNet]) -> impl Iterator<Item = Option<IpAddr>> {
    let mut entries = forwarded_for.rsplit(|&byte| byte == b',');

    std::iter::successors(Some(Some(peer.to_canonical())), move |hop| {
        hop.filter(|hop| !forwarded_for.is_empty() && is_trusted(*hop, trusted))?;
        Some(address(entries.next()?.trim_ascii()).map(|address| address.to_canonical()))
    })
}

fn is_trusted(address: IpAddr, trusted: &[IpNet]) -> bool {
    trusted.iter().any(|network| network.contains(&address))
}

/// Parses an IP address. Some proxies append the client's port.
fn address(entry: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(entry).ok()?;
    let with_port = || text.parse::<std::net::SocketAddr>().ok().map(|address| address.ip());
    let in_brackets = || text.strip_prefix('[')?.strip_suffix(']')?.parse().ok();
    text.parse().ok().or_else(with_port).or_else(in_brackets)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(text: &str) -> Source {
        Source::new(text.parse().unwrap())
    }

    #[test]
    fn ipv6_counts_by_64_bits_and_ipv4_by_address() {
        assert_eq!(source("2001:db8:1:2::1"), source("2001:db8:1:2:ffff::9"));
        assert_ne!(source("2001:db8:1:2::1"), source("2001:db8:1:3::1"));
        assert_ne!(source("192.0.2.1"), source("192.0.2.2"));
        assert_eq!(source("192.0.2.1"), source("::ffff:192.0.2.1"));
        assert_ne!(source("::1"), source("0.0.0.1"));
    }

    fn of(peer: &str, chain: &[&str]) -> Option<Source> {
        let trusted = ["10.0.0.0/8".parse().unwrap(), "fd00::/8".parse().unwrap()];
        let peer = peer.parse().unwrap();
        Source::of_request(peer, client_address(peer, chain.join(",").as_bytes(), &trusted), &trusted)
    }

    #[test]
    fn forwarded_for_from_untrusted_peer_is_ignored() {
        assert_eq!(of("203.0.113.9", &["198.51.100.1"]), Some(source("203.0.113.9")));
    }

    #[test]
    fn behind_trusted_proxies_the_last_untrusted_address_counts() {
        for chain in [
            &[" 198.51.100.1"][..],
            &["1.1.1.1, 198.51.100.1"],
            &["1.1.1.1", "198.51.100.1 , 10.9.9.9"],
            &["nonsense, 198.51.100.1,10.0.0.1, fd00::1"],
            &["198.51.100.1:4711"],
        ] {
            assert_eq!(of("10.1.2.3", chain), Some(source("198.51.100.1")), "{chain:?}");
            assert_eq!(of("::ffff:10.1.2.3", chain), Some(source("198.51.100.1")), "{chain:?}");
        }
        assert_eq!(of("10.1.2.3", &["[2001:db8::1]:80"]), Some(source("2001:db8::")));
        assert_eq!(of("10.1.2.3", &["[2001:db8::1]"]), Some(source("2001:db8::")));
    }

    #[test]
    fn only_a_fully_trusted_chain_has_no_source() {
        for invalid in ["198.51.100.1, unknown", "198.51.100.1, "] {
            assert_eq!(of("10.1.2.3", &[invalid]), Some(source("10.1.2.3")), "{invalid}");
        }
        for chain in [&[][..], &["10.0.0.1, 10.0.0.2"]] {
            assert_eq!(of("10.1.2.3", chain), None, "{chain:?}");
        }
    }
}
