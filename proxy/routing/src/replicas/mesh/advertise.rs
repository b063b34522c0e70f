//! Determines the address that this replica advertises to its peers.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use proxy_config::{Advertise, Peer};
use tokio::net::UdpSocket;

use crate::shards::discovery::Hosts;

/// Timeout for resolving a peer's name. On timeout, the next method is tried.
const DNS_TIMEOUT: Duration = Duration::from_secs(3);
/// Documentation addresses (RFC 5737, RFC 3849), used to find the default route. No packets are sent to them.
const DEFAULT_ROUTE_TARGETS: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1))];

/// No advertise address is configured, and none could be detected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "cannot determine the address at which other replicas reach this one; set cluster.advertise or ROOMPIN_ADVERTISE"
)]
pub struct AdvertiseError;

/// Returns the first available of: the configured address, the listen address if it is not a wildcard, the local
/// address that routes to the first resolvable peer, and the local address of the default route.
pub(super) async fn find(
    configured: Option<Advertise>,
    listen: SocketAddr,
    peers: &[Peer],
    hosts: &Hosts,
) -> Result<SocketAddr, AdvertiseError> {
    if let Some(Advertise { ip, port }) = configured {
        return Ok(SocketAddr::new(ip, port.unwrap_or(listen.port())));
    }
    if !listen.ip().is_unspecified() {
        return Ok(listen);
    }

    let family_matches = |ip: &IpAddr| listen.is_ipv6() || ip.is_ipv4();
    for peer in peers {
        let addresses = match peer {
            Peer::Address(address) => vec![address.ip()],
            Peer::Name { host, .. } => {
                let found = tokio::time::timeout(DNS_TIMEOUT, hosts.addresses(host, &[])).await;
                found.ok().and_then(Result::ok).unwrap_or_default()
            }
        };
        for ip in addresses.iter().filter(|ip| family_matches(ip)) {
            if let Some(local) = source_address_for(*ip).await {
                return Ok(SocketAddr::new(local, listen.port()));
            }
        }
    }

    for ip in DEFAULT_ROUTE_TARGETS.iter().filter(|ip| family_matches(ip)) {
        // Other hosts cannot reach a loopback address.
        if let Some(local) = source_address_for(*ip).await.filter(|local| !local.is_loopback()) {
            return Ok(SocketAddr::new(local, listen.port()));
        }
    }

    Err(AdvertiseError)
}

/// Returns the local address that routes to `ip`. Connecting a UDP socket performs the route lookup without sending a
/// packet.
async fn source_address_for(ip: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = if ip.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await.ok()?;
    socket.connect((ip, 9)).await.ok()?;
    let local = socket.local_addr().ok()?.ip();
    (!local.is_unspecified()).then_some(local)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn found(configured: Option<&str>, listen: &str, peers: &[&str]) -> Result<SocketAddr, AdvertiseError> {
        let peers: Vec<Peer> = peers.iter().map(|peer| peer.parse().unwrap()).collect();
        let configured = configured.map(|configured| configured.parse().unwrap());
        find(configured, listen.parse().unwrap(), &peers, &Hosts::new(Vec::new())).await
    }

    #[tokio::test]
    async fn prefers_configured_then_listen_address_then_route_to_peer() {
        let address = |text: &str| Ok(text.parse().unwrap());
        assert_eq!(found(Some("10.9.8.7"), "0.0.0.0:7946", &[]).await, address("10.9.8.7:7946"));
        assert_eq!(found(Some("10.9.8.7:1"), "127.0.0.1:7946", &[]).await, address("10.9.8.7:1"));
        assert_eq!(found(None, "127.0.0.3:7946", &["127.0.0.1:1"]).await, address("127.0.0.3:7946"));
        assert_eq!(found(None, "0.0.0.0:7946", &["127.0.0.1:1"]).await, address("127.0.0.1:7946"));
    }

    #[tokio::test]
    async fn address_without_peers_is_never_loopback_or_wildcard() {
        if let Ok(address) = found(None, "0.0.0.0:7946", &[]).await {
            assert!(!address.ip().is_loopback() && !address.ip().is_unspecified(), "{address}");
        }
    }
}
