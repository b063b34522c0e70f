//! XMPP connections through the cluster's ingress, over TLS.

use std::{path::Path, sync::Arc};

use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use testkit::xmpp;
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};

pub(crate) type Stream = xmpp::Stream<TlsStream<TcpStream>>;

#[derive(Clone)]
pub(crate) struct Ingress {
    pub(crate) domain: String,
    address: String,
    tls: TlsConnector,
}

impl Ingress {
    pub(crate) fn new(address: String, domain: &str, certificate: &Path) -> Self {
        // The certificate is pinned because it is marked as a CA, which webpki does not accept from a server.
        let certificate = CertificateDer::from_pem_file(certificate).unwrap();
        let config = testkit::tls::client_config(rustls::DEFAULT_VERSIONS, Some(certificate));
        Self { domain: domain.to_owned(), address, tls: Arc::new(config).into() }
    }

    /// Opens an authenticated stream with the URL that Jitsi Meet uses for `room`.
    pub(crate) async fn login(&self, room: &str, user: &str) -> anyhow::Result<Stream> {
        let connection = TcpStream::connect((self.address.as_str(), 443)).await?;
        let connection = self.tls.connect(self.domain.clone().try_into()?, connection).await?;
        let url = format!("wss://{}/xmpp-websocket?room={room}", self.domain);
        Stream::login(connection, &url, user, &self.domain, "any").await
    }
}
