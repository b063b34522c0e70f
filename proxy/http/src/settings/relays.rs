//! The servers of `tls.turn` and `tls.passthrough`, prepared for connecting.

use std::{collections::HashMap, time::Duration};

use proxy_config::{Backend, Config, Peer, ProxyVersion, TURN_SERVER, shard_tls::TrustStore};
use proxy_routing::routing::service::{RouteTlsError, Service};

/// The servers to which connections are relayed.
#[derive(Debug)]
pub struct RelayServers {
    pub(crate) turn: Option<RelayServer>,
    /// Passthrough servers by server name or wildcard.
    passthrough: HashMap<String, RelayServer>,
    /// Idle timeout of a relayed connection (`tls.relay_idle`).
    pub idle: Duration,
}

/// A server to which connections are relayed.
#[derive(Debug)]
pub(crate) struct RelayServer {
    /// Name in metrics and logs.
    pub(crate) name: String,
    /// The configuration field that defines the server.
    pub(crate) field: &'static str,
    pub(crate) address: Peer,
    pub(crate) service: Service,
}

impl RelayServer {
    fn new(
        name: &str,
        field: &'static str,
        address: &Peer,
        send_proxy: Option<ProxyVersion>,
    ) -> Result<Self, RouteTlsError> {
        // The route index is not used, because no request is routed to this service.
        let backend = Backend { servers: vec![address.clone()], tls: None, send_proxy };
        let service = Service::new(0, &backend, &TrustStore::default())?;
        Ok(Self { name: name.to_owned(), field, address: address.clone(), service })
    }
}

impl RelayServers {
    pub(super) fn new(config: &Config) -> Result<Self, RouteTlsError> {
        let mut servers = Self { turn: None, passthrough: HashMap::new(), idle: proxy_config::Relays::default().idle };
        let Some(relays) = config.tls.as_ref().map(|tls| &tls.relays) else { return Ok(servers) };

        servers.idle = relays.idle;
        if let Some(address) = &relays.turn {
            // Send a PROXY header. Without it, coturn would report the proxy's address to the client as the client's
            // own, and Firefox discards an allocation that reports a loopback address.
            servers.turn = Some(RelayServer::new(TURN_SERVER, "tls.turn", address, Some(ProxyVersion::V2))?);
        }

        for entry in &relays.passthrough {
            let server = RelayServer::new(&entry.server_name, "tls.passthrough", &entry.address, entry.send_proxy)?;
            servers.passthrough.insert(entry.server_name.clone(), server);
        }

        Ok(servers)
    }

    pub(crate) fn has_passthrough(&self) -> bool {
        !self.passthrough.is_empty()
    }

    /// Returns whether a request's `Host` names a passthrough server.
    pub(crate) fn passes_host(&self, host: &[u8]) -> bool {
        let name = || str::from_utf8(host).ok()?.split(':').next();
        self.has_passthrough() && name().is_some_and(|name| self.passthrough(name).is_some())
    }

    /// Returns the passthrough server for an exact name, or else for a wildcard, which matches exactly one label.
    pub(crate) fn passthrough(&self, server_name: &str) -> Option<&RelayServer> {
        let name = server_name.trim_end_matches('.').to_ascii_lowercase();
        self.passthrough.get(&name).or_else(|| self.passthrough.get(&format!("*.{}", name.split_once('.')?.1)))
    }
}
