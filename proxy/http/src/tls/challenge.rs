//! The response to a TLS-ALPN-01 challenge (RFC 8737 §3).

use std::sync::Arc;

use proxy_config::certificate;
use proxy_routing::replicas::challenges::Challenge;
use rcgen::{CertificateParams, CustomExtension, KeyPair};
use rustls::{
    ServerConfig,
    pki_types::PrivateKeyDer,
    sign::{CertifiedKey, SingleCertAndKey},
};

/// The only ALPN protocol that a certificate authority offers when it validates a challenge.
pub(crate) const ALPN_ACME: &[u8] = b"acme-tls/1";

/// Returns the TLS configuration for the certificate authority's validation handshake. Its self-signed certificate
/// contains the challenge's digest.
pub(crate) fn server_config(challenge: &Challenge) -> anyhow::Result<Arc<ServerConfig>> {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let mut params = CertificateParams::new([challenge.domain.clone()])?;
    params.custom_extensions.push(CustomExtension::new_acme_identifier(&challenge.digest));

    let chain = vec![params.self_signed(&key)?.der().clone()];
    let provider = certificate::provider();
    let key = provider.key_provider.load_private_key(PrivateKeyDer::Pkcs8(key.serialize_der().into()))?;

    // Use a resolver, because `with_single_cert` would reject the certificate's critical `acmeIdentifier` extension.
    let mut config = ServerConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key))));
    config.alpn_protocols = vec![ALPN_ACME.into()];
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}
