//! A TLS client that accepts any certificate, and lets tests inspect it.

use std::{net::SocketAddr, sync::Arc};

use rustls::{
    ClientConfig, SupportedProtocolVersion,
    client::Resumption,
    pki_types::{CertificateDer, ServerName},
    version::{TLS12, TLS13},
};
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::{TlsConnector, client::TlsStream};

use crate::support::{
    tunnel::TunnelTransport,
    wire::{STEP_TIMEOUT, Wire},
};

/// A listener's address, and the TLS settings to connect with, if any.
#[derive(Clone)]
pub(crate) struct Endpoint(pub(crate) SocketAddr, pub(crate) Option<Tls>);

impl Endpoint {
    pub(crate) async fn connect(&self) -> Box<dyn TunnelTransport> {
        match &self.1 {
            Some(tls) => Box::new(tls.connect(self.0).await),
            None => Box::new(Wire::connect(self.0).await.into_parts().0),
        }
    }
}

/// TLS settings of a test client.
#[derive(Clone)]
pub(crate) struct Tls {
    config: ClientConfig,
    host: &'static str,
}

impl Tls {
    /// Creates a client for `meet.example`, with TLS 1.2 and 1.3, and without ALPN or session resumption.
    pub(crate) fn new() -> Self {
        Self::of(&[&TLS13, &TLS12])
    }

    pub(crate) fn of(versions: &[&'static SupportedProtocolVersion]) -> Self {
        let mut config = testkit::tls::client_config(versions, None);
        config.resumption = Resumption::disabled();
        Self { config, host: "meet.example" }
    }

    pub(crate) fn host(self, host: &'static str) -> Self {
        Self { host, ..self }
    }

    pub(crate) fn alpn(mut self, protocols: &[&str]) -> Self {
        self.config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
        self
    }

    pub(crate) fn resuming(mut self) -> Self {
        self.config.resumption = Resumption::in_memory_sessions(8);
        self
    }

    pub(crate) async fn try_connect(&self, addr: SocketAddr) -> std::io::Result<TlsStream<TcpStream>> {
        let tcp = TcpStream::connect(addr).await?;
        tcp.set_nodelay(true)?;
        self.handshake(tcp).await
    }

    pub(crate) async fn handshake(&self, tcp: TcpStream) -> std::io::Result<TlsStream<TcpStream>> {
        let connector = TlsConnector::from(Arc::new(self.config.clone()));
        let name = ServerName::try_from(self.host).unwrap();
        timeout(STEP_TIMEOUT, connector.connect(name, tcp)).await.expect("the handshake timed out")
    }

    pub(crate) async fn connect(&self, addr: SocketAddr) -> TlsStream<TcpStream> {
        self.try_connect(addr).await.expect("the handshake failed")
    }

    /// Returns the certificate that the server presents.
    pub(crate) async fn server_certificate(&self, addr: SocketAddr) -> CertificateDer<'static> {
        let stream = self.connect(addr).await;
        stream.get_ref().1.peer_certificates().unwrap()[0].clone().into_owned()
    }

    pub(crate) async fn wire(&self, addr: SocketAddr) -> Wire<TlsStream<TcpStream>> {
        Wire::new(self.connect(addr).await)
    }
}
