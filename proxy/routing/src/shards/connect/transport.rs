//! A connector's settings as plain data, so that the diagnosis of a shard can vary them.

use std::sync::Arc;

use proxy_config::{ProxyVersion, ShardTls, shard_tls::ClientTls};
use rustls::{ClientConfig, pki_types::ServerName};

use super::{Connector, TlsSettings};

/// The protocol layers between TCP and HTTP on a connection to a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::shards) struct Transport {
    pub(in crate::shards) send_proxy: Option<ProxyVersion>,
    /// `None` means plain HTTP.
    pub(in crate::shards) tls: Option<ClientHello>,
}

/// The parts of a TLS handshake by which a shared port selects a server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::shards) struct ClientHello {
    pub(in crate::shards) sni: Option<ServerName<'static>>,
    pub(in crate::shards) alpn: Vec<Vec<u8>>,
}

impl Connector {
    /// Returns the transport of new connections.
    pub(in crate::shards) fn transport(&self) -> Transport {
        let hello = |tls: Arc<TlsSettings>| ClientHello {
            // IP addresses are never sent as SNI (RFC 6066 §3).
            sni: tls.client.name.clone().filter(|name| matches!(name, ServerName::DnsName(_))),
            alpn: tls.client.config.alpn_protocols.clone(),
        };
        Transport { send_proxy: self.send_proxy.load().as_deref().copied(), tls: self.tls.load_full().map(hello) }
    }
}

impl Transport {
    /// Creates a connector that accepts any certificate. It must never carry a client's request.
    pub(in crate::shards) fn unverified_connector(&self) -> Option<Connector> {
        let connector = Connector::default();
        connector.set_send_proxy(self.send_proxy);

        if let Some(hello) = &self.tls {
            let settings = ShardTls { verify: false, ca: None, name: None, sni: None, alpn: Vec::new() };
            let mut config = ClientConfig::clone(&ClientTls::new(&settings).ok()?.config);
            config.alpn_protocols.clone_from(&hello.alpn);
            connector.set(Some(ClientTls { config: Arc::new(config), name: hello.sni.clone() }));
        }
        Some(connector)
    }
}
