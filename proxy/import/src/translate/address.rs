//! Parses the addresses of `bind` and `server` lines (HAProxy configuration manual, 11).

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    ops::RangeInclusive,
};

use proxy_config::Peer;

use crate::draft::ShardAddress;

/// Parses `*:80`, `:80`, `10.0.0.1:80-83`, `ipv4@…` or `[::]:80`. Returns `None` for other kinds of socket.
pub(super) fn port_range(text: &str) -> Option<(IpAddr, RangeInclusive<u16>)> {
    let is_ipv6 = text.starts_with("ipv6@");
    let (host, ports) = without_family(text).rsplit_once(':')?;
    let ip = match host.trim_start_matches('[').trim_end_matches(']') {
        "" | "*" if !is_ipv6 => Ipv4Addr::UNSPECIFIED.into(),
        "" | "*" | ":" => Ipv6Addr::UNSPECIFIED.into(),
        "localhost" => Ipv4Addr::LOCALHOST.into(),
        host => host.parse().ok()?,
    };

    let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
    let ports = first.parse().ok().filter(|first| *first > 0)?..=last.parse().ok()?;
    (!ports.is_empty()).then_some((ip, ports))
}

/// Parses an IP address with a port.
pub(super) fn socket(text: &str) -> Option<SocketAddr> {
    port_range(text).map(|(ip, ports)| SocketAddr::new(ip, *ports.start()))
}

/// Parses a server's IP address or DNS name, with a port.
pub(super) fn server(text: &str) -> Option<ShardAddress> {
    match without_family(text).parse() {
        Ok(Peer::Address(address)) => Some(ShardAddress::Fixed(address)),
        Ok(Peer::Name { host, port }) => Some(ShardAddress::Host { host, port }),
        // HAProxy also accepts an IPv6 address without brackets, and connects to the local host for a wildcard.
        Err(_) => socket(text).map(|address| match address.ip() {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => ShardAddress::Fixed((Ipv4Addr::LOCALHOST, address.port()).into()),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => ShardAddress::Fixed((Ipv6Addr::LOCALHOST, address.port()).into()),
            _ => ShardAddress::Fixed(address),
        }),
    }
}

fn without_family(text: &str) -> &str {
    ["ipv4@", "ipv6@", "tcp@", "tcp4@", "udp@"].iter().find_map(|prefix| text.strip_prefix(prefix)).unwrap_or(text)
}

/// Whether a socket bound to `bound` accepts connections to `address`. Roompin binds `[::]` for both address families.
pub(super) fn covers(bound: SocketAddr, address: SocketAddr) -> bool {
    let is_wildcard = bound.ip().is_unspecified() && (bound.is_ipv6() || address.is_ipv4());
    bound.port() == address.port() && (bound.ip() == address.ip() || is_wildcard)
}

pub(super) fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}
