//! Encoder for the PROXY header that is sent to shards. Section numbers refer to `proxy-protocol.txt`.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use proxy_config::ProxyVersion;

/// Signature of version 2 (section 2.2).
const V2_SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";
/// Command, address family and payload length of a version 2 header.
const V2_LOCAL: [u8; 4] = [0x20, 0x00, 0, 0];
const V2_TCP4: [u8; 4] = [0x21, 0x11, 0, 12];
const V2_TCP6: [u8; 4] = [0x21, 0x21, 0, 36];

/// Encodes the header for a client's source and destination addresses, or for a connection of the proxy itself.
pub(super) fn encode(version: ProxyVersion, client: Option<(SocketAddr, SocketAddr)>) -> Vec<u8> {
    let Some((source, destination)) = client else {
        return match version {
            ProxyVersion::V1 => b"PROXY UNKNOWN\r\n".to_vec(),
            ProxyVersion::V2 => [V2_SIGNATURE, &V2_LOCAL].concat(),
        };
    };

    let from_port = source.port();
    let to_port = destination.port();
    let ports = [from_port.to_be_bytes(), to_port.to_be_bytes()].concat();

    // A dual-stack listener reports IPv4 clients as IPv4-mapped addresses, which the shard's rules would not match.
    match (version, source.ip().to_canonical(), destination.ip().to_canonical()) {
        (ProxyVersion::V1, IpAddr::V4(from), IpAddr::V4(to)) => {
            format!("PROXY TCP4 {from} {to} {from_port} {to_port}\r\n").into_bytes()
        }
        (ProxyVersion::V1, from, to) => {
            format!("PROXY TCP6 {} {} {from_port} {to_port}\r\n", to_ipv6(from), to_ipv6(to)).into_bytes()
        }
        (ProxyVersion::V2, IpAddr::V4(from), IpAddr::V4(to)) => {
            [V2_SIGNATURE, &V2_TCP4, &from.octets(), &to.octets(), &ports].concat()
        }
        (ProxyVersion::V2, from, to) => {
            [V2_SIGNATURE, &V2_TCP6, &to_ipv6(from).octets(), &to_ipv6(to).octets(), &ports].concat()
        }
    }
}

/// Maps an IPv4 address to IPv6, because both addresses of a header must have the same family.
fn to_ipv6(address: IpAddr) -> Ipv6Addr {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped(),
        IpAddr::V6(address) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(version: ProxyVersion, source: &str, destination: &str) -> Vec<u8> {
        encode(version, Some((source.parse().unwrap(), destination.parse().unwrap())))
    }

    #[test]
    fn version_1_uses_one_address_family() {
        for (source, destination, expected) in [
            ("192.0.2.1:4660", "192.0.2.2:443", "PROXY TCP4 192.0.2.1 192.0.2.2 4660 443\r\n"),
            ("[::ffff:192.0.2.1]:1", "[::ffff:192.0.2.2]:2", "PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n"),
            ("[fe80::1%2]:1", "[2001:db8::2]:2", "PROXY TCP6 fe80::1 2001:db8::2 1 2\r\n"),
            ("[2001:db8::1]:1", "192.0.2.2:2", "PROXY TCP6 2001:db8::1 ::ffff:192.0.2.2 1 2\r\n"),
        ] {
            assert_eq!(String::from_utf8(header(ProxyVersion::V1, source, destination)).unwrap(), expected);
        }
        assert_eq!(encode(ProxyVersion::V1, None), b"PROXY UNKNOWN\r\n");
    }

    #[test]
    fn version_2_declares_the_length_of_its_addresses() {
        assert_eq!(encode(ProxyVersion::V2, None), b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0");
        let ipv4 = header(ProxyVersion::V2, "[::ffff:192.0.2.1]:4660", "192.0.2.2:443");
        assert_eq!(ipv4[12..], [0x21, 0x11, 0, 12, 192, 0, 2, 1, 192, 0, 2, 2, 0x12, 0x34, 1, 187]);
        let ipv6 = header(ProxyVersion::V2, "[::1]:1", "192.0.2.2:2");
        let addresses = [&[0; 15][..], &[1], &[0; 10], &[0xff, 0xff, 192, 0, 2, 2]].concat();
        assert_eq!(ipv6[12..], [&[0x21, 0x21, 0, 36][..], &addresses, &[0, 1, 0, 2]].concat());
    }
}
