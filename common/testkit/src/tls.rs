//! Certificates and TLS clients.

use std::sync::Arc;

use rcgen::SignatureAlgorithm;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme, SupportedProtocolVersion,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, ServerName, UnixTime},
};

/// Returns a self-signed certificate and its key in PEM format.
pub fn pem(name: &str, not_after_year: i32) -> [String; 2] {
    pem_for_host(&format!("{name}.example"), not_after_year)
}

/// Like [`pem`], for a full host name or an IP address.
pub fn pem_for_host(host: &str, not_after_year: i32) -> [String; 2] {
    self_signed(&[host], &rcgen::PKCS_ECDSA_P256_SHA256, not_after_year)
}

/// Returns a file with a self-signed certificate for loopback, and its key. An RSA key has 2,048 bits.
#[cfg(feature = "servers")]
pub fn loopback_pem_file(algorithm: &'static SignatureAlgorithm) -> std::io::Result<tempfile::NamedTempFile> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, self_signed(&["localhost", "127.0.0.1"], algorithm, 2100).concat())?;
    Ok(file)
}

fn self_signed(hosts: &[&str], algorithm: &'static SignatureAlgorithm, not_after_year: i32) -> [String; 2] {
    let key = rcgen::KeyPair::generate_for(algorithm).unwrap();
    let mut params = rcgen::CertificateParams::new(hosts.iter().map(ToString::to_string).collect::<Vec<_>>()).unwrap();
    params.not_after = rcgen::date_time_ymd(not_after_year, 1, 1);
    [params.self_signed(&key).unwrap().pem(), key.serialize_pem()]
}

/// Returns the settings of a client that accepts only the `expected` certificate, or any certificate if that is `None`.
/// The client always verifies handshake signatures.
pub fn client_config(
    versions: &[&'static SupportedProtocolVersion],
    expected: Option<CertificateDer<'static>>,
) -> ClientConfig {
    let provider = provider();
    let verifier = Arc::new(Verifier { expected, algorithms: provider.signature_verification_algorithms });
    let builder = ClientConfig::builder_with_provider(provider.into()).with_protocol_versions(versions).unwrap();
    builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth()
}

#[derive(Debug)]
struct Verifier {
    expected: Option<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.expected.as_ref().is_none_or(|expected| expected == certificate) {
            Ok(ServerCertVerified::assertion())
        } else {
            Err(CertificateError::UnknownIssuer.into())
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Returns the cryptography for the TLS clients and servers of tests.
pub fn provider() -> rustls::crypto::CryptoProvider {
    aws_lc_rs::default_provider()
}
