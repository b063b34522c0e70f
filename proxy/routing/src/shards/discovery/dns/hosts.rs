//! One-off resolution of host names, for callers that schedule their own lookups.

use std::net::{IpAddr, SocketAddr};

use super::{
    super::DiscoveryError,
    families::{merge_families, resolve_both_families},
    lookup::Servers,
};

/// Resolves host names with the given DNS servers, or with those in `/etc/resolv.conf`.
#[derive(Debug)]
pub struct Hosts {
    servers: Vec<SocketAddr>,
}

impl Hosts {
    /// Creates a resolver without sending any query.
    pub fn new(servers: Vec<SocketAddr>) -> Self {
        Self { servers }
    }

    /// Returns up to 64 IPv4 and IPv6 addresses within 15 s, or none if the name does not exist. A family whose lookup
    /// fails keeps its addresses from `before`.
    ///
    /// # Errors
    /// Fails if a lookup fails and no address is known.
    pub async fn addresses(&self, host: &str, before: &[IpAddr]) -> Result<Vec<IpAddr>, DiscoveryError> {
        // Recreate the resolvers on each call, because `/etc/resolv.conf` may have changed and calls are rare.
        let servers = Servers::new(host, &self.servers)?;
        let (v4, v6) = resolve_both_families(&servers, host).await;

        let merged = merge_families(v4, v6, before);
        match merged.failure {
            Some(error) if merged.addresses.is_empty() => Err(error),
            _ => Ok(merged.addresses),
        }
    }
}
