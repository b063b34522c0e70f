//! Generates TLS certificates for proxies under test.

use std::io::Write as _;

use rcgen::{CertificateParams, KeyPair, RsaKeySize};
use tempfile::NamedTempFile;

/// Creates a PEM file with a self-signed loopback certificate and its key. It uses ECDSA P-256, like most current
/// sites.
pub(crate) fn certificate() -> anyhow::Result<NamedTempFile> {
    self_signed(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?)
}

/// Like [`certificate`], but with a 2048-bit RSA key.
pub(crate) fn rsa_certificate() -> anyhow::Result<NamedTempFile> {
    self_signed(&KeyPair::generate_rsa_for(&rcgen::PKCS_RSA_SHA256, RsaKeySize::_2048)?)
}

fn self_signed(key: &KeyPair) -> anyhow::Result<NamedTempFile> {
    let certificate = CertificateParams::new(["localhost".to_owned(), "127.0.0.1".to_owned()])?.self_signed(key)?;
    let mut file = NamedTempFile::new()?;
    write!(file, "{}{}", certificate.pem(), key.serialize_pem())?;
    Ok(file)
}
