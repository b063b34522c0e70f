//! Well-known addresses and paths, which settings have as defaults and which other code uses too.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

/// The proxy listens on all IPv6 and IPv4 interfaces, on the conventional unprivileged HTTP port.
pub const LISTEN: SocketAddr = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 8080);
/// The admin port listens only on loopback, because the admin API can move rooms.
pub const ADMIN_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9090);
/// Replicas listen for each other on all interfaces, on the conventional port for gossip protocols.
pub const CLUSTER_LISTEN: SocketAddr = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 7946);
/// Port 1024 is the port of the `peers` section in both known HAProxy configurations for Jitsi.
pub const HAPROXY_LISTEN: SocketAddr = SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), 1024);
/// The JVB's default media port, which firewalls already allow.
pub const MEDIA_PORT: u16 = 10_000;

/// Forwarding headers are trusted from loopback and the private ranges, because the direct client is usually an
/// ingress.
pub const TRUSTED_PROXIES: [IpNet; 6] = [
    IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::new(127, 0, 0, 0), 8)),
    IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::new(10, 0, 0, 0), 8)),
    IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::new(172, 16, 0, 0), 12)),
    IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::new(192, 168, 0, 0), 16)),
    IpNet::V6(Ipv6Net::new_assert(Ipv6Addr::LOCALHOST, 128)),
    IpNet::V6(Ipv6Net::new_assert(Ipv6Addr::new(0xfc00, 0, 0, 0, 0, 0, 0, 0), 7)),
];
/// The network of RFC 6598, which a proxy in a Kubernetes cluster trusts too. Many clusters give their pods, and so
/// their ingress, addresses from it. Elsewhere, it holds the customers of an ISP.
pub(crate) const SHARED_ADDRESS_SPACE: IpNet = IpNet::V4(Ipv4Net::new_assert(Ipv4Addr::new(100, 64, 0, 0), 10));

/// Path of the HTTP check. The web server forwards it to Prosody, so the check covers both components that a
/// conference needs.
pub const BOSH_PATH: &str = "/http-bind";
