//! TLS servers that stand in for shards, other sites and certificate authorities.

use std::{net::SocketAddr, path::Path, sync::Arc};

use rustls::{
    ServerConfig, SupportedProtocolVersion,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    sign::{CertifiedKey, SingleCertAndKey},
};
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

use crate::support::wire::Wire;

/// The server's end of a connection.
pub(crate) type Accepted = Wire<TlsStream<TcpStream>>;

/// Returns the settings of a server with these files. The key need not match the certificate.
pub(crate) fn server_config(chain: &Path, key: &Path, versions: &[&'static SupportedProtocolVersion]) -> ServerConfig {
    let provider = Arc::new(testkit::tls::provider());
    let key = provider.key_provider.load_private_key(PrivateKeyDer::from_pem_file(key).unwrap()).unwrap();
    let certified = CertifiedKey::new(vec![CertificateDer::from_pem_file(chain).unwrap()], key);

    let config = ServerConfig::builder_with_provider(provider).with_protocol_versions(versions).unwrap();
    config.with_no_client_auth().with_cert_resolver(Arc::new(SingleCertAndKey::from(certified)))
}

/// A server on a free port. Dropping it closes the port.
pub(crate) struct TlsServer {
    pub(crate) address: SocketAddr,
    _task: JoinSet<()>,
}

impl TlsServer {
    /// Starts the server. `serve` is called with each connection whose handshake succeeds.
    pub(crate) async fn start<F>(config: ServerConfig, serve: impl Fn(Accepted) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (acceptor, serve) = (TlsAcceptor::from(Arc::new(config)), Arc::new(serve));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, mut task) = (listener.local_addr().unwrap(), JoinSet::new());

        task.spawn(async move {
            while let Ok((tcp, _)) = listener.accept().await {
                tcp.set_nodelay(true).unwrap();
                let (handshake, serve) = (acceptor.accept(tcp), Arc::clone(&serve));
                tokio::spawn(async move {
                    let Ok(tls) = handshake.await else { return };
                    serve(Wire::new(tls)).await;
                });
            }
        });
        Self { address, _task: task }
    }
}
