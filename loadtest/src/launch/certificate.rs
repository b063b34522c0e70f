//! Generates TLS certificates for proxies under test.

use std::io::Write as _;

use anyhow::{Context, ensure};
use rcgen::{CertificateParams, KeyPair};
use tempfile::NamedTempFile;
use tokio::process::Command;

/// Creates a PEM file with a self-signed loopback certificate and its key. It uses ECDSA P-256, like most current
/// sites.
pub(crate) fn certificate() -> anyhow::Result<NamedTempFile> {
    self_signed(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?)
}

/// Like [`certificate`], but with a 2048-bit RSA key. OpenSSL generates the key, because ring cannot.
pub(crate) async fn rsa_certificate() -> anyhow::Result<NamedTempFile> {
    let args = ["genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"];
    let output = Command::new("openssl").args(args).output().await.context("cannot run openssl")?;
    ensure!(output.status.success(), "openssl: {}", String::from_utf8_lossy(&output.stderr).trim());
    self_signed(&KeyPair::from_pem(str::from_utf8(&output.stdout)?)?)
}

fn self_signed(key: &KeyPair) -> anyhow::Result<NamedTempFile> {
    let certificate = CertificateParams::new(["localhost".to_owned(), "127.0.0.1".to_owned()])?.self_signed(key)?;
    let mut file = NamedTempFile::new()?;
    write!(file, "{}{}", certificate.pem(), key.serialize_pem())?;
    Ok(file)
}
