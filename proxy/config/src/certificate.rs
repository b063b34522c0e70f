//! Loading of a certificate chain and its private key from PEM files.

use std::{
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
    sync::{Arc, LazyLock},
};

use rustls::{
    Error, InconsistentKeys,
    crypto::{CryptoProvider, aws_lc_rs},
    pki_types::{
        CertificateDer, PrivateKeyDer,
        pem::{self, PemObject},
    },
    sign::CertifiedKey,
};

use crate::{report::clip, x509};

/// Maximum file size. Chains take a few KiB, and keys less.
const MAX_BYTES: u64 = 256 * 1024;

/// Maximum number of certificates in a directory. It is limited because every file is checked for changes every few
/// seconds.
const MAX_DIRECTORY_FILES: usize = 4096;
/// Suffixes of the files in a certificate directory that HAProxy does not load as certificates.
const RESERVED_SUFFIXES: [&str; 4] = [".key", ".issuer", ".ocsp", ".sctl"];

/// The names of the root certificates that this machine trusts.
static ROOT_NAMES: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    rustls_native_certs::load_native_certs().certs.iter().filter_map(|it| x509::subject(it)).collect()
});

/// Error in a certificate or key file.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum CertificateError {
    #[error("cannot be read: {0}")]
    Unreadable(#[from] io::Error),
    #[error("is larger than the limit of 256KiB")]
    TooLarge,
    #[error("has no certificate; expected a PEM file with BEGIN CERTIFICATE, with the server certificate first")]
    NoCertificate,
    #[error(
        "has no private key; expected a PEM file with BEGIN PRIVATE KEY, BEGIN RSA PRIVATE KEY or BEGIN EC PRIVATE KEY"
    )]
    NoKey,
    #[error("is not valid PEM: {}", describe_pem_error(.0))]
    Pem(pem::Error),
    #[error("has a certificate that cannot be used: {}", describe_tls_error(.0))]
    Certificate(Error),
    #[error("has a private key that cannot be used: {}", describe_tls_error(.0))]
    Key(Error),
    #[error("does not match the certificate in chain")]
    Mismatch,
    #[error("has more than the limit of {MAX_DIRECTORY_FILES} certificate files")]
    TooManyFiles,
}

/// Returns a readable message for a PEM error. The PEM library's own messages print lines as arrays of bytes.
fn describe_pem_error(error: &pem::Error) -> String {
    match error {
        // If a whole PEM section is on one line, `end_marker` contains the private key, so the message must not quote
        // it.
        pem::Error::MissingSectionEnd { end_marker } if end_marker.windows(5).any(|part| part == b"-----") => {
            "there is no line break after a BEGIN line".into()
        }
        pem::Error::MissingSectionEnd { end_marker } => {
            let label = clip(&String::from_utf8_lossy(end_marker));
            format!("the line -----END {label}----- is missing; the file may be truncated")
        }
        pem::Error::IllegalSectionStart { .. } => "a BEGIN line does not end with five dashes".into(),
        pem::Error::Base64Decode(_) => "the text between BEGIN and END is not valid base64".into(),
        other => other.to_string(),
    }
}

/// Describes a rustls error without the prefix "unexpected error".
fn describe_tls_error(error: &Error) -> String {
    if let Error::General(message) = error { message.clone() } else { error.to_string() }
}

/// A certificate that can be served.
#[derive(Debug)]
pub struct Certificate {
    /// The chain and signing key for rustls.
    pub key: Arc<CertifiedKey>,
    /// DNS names in lower case, wildcards as `*.meet.example`.
    pub names: Vec<String>,
    /// Start of the validity period in Unix seconds.
    pub not_before: i64,
    /// Expiry time in Unix seconds.
    pub not_after: i64,
}

/// Reads the certificates of a PEM file, in which the server certificate comes first.
///
/// # Errors
/// Fails if the file is missing, too large, not PEM, or contains no certificate.
pub fn read_chain(path: &Path) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let text = read(path)?;
    let chain = CertificateDer::pem_slice_iter(&text).collect::<Result<Vec<_>, _>>().map_err(CertificateError::Pem)?;
    if chain.is_empty() { Err(CertificateError::NoCertificate) } else { Ok(chain) }
}

/// Reads the first private key of a PEM file, in PKCS#8, PKCS#1 or SEC 1 format.
///
/// # Errors
/// Fails if the file is missing, too large, not PEM, or contains no key.
pub(crate) fn read_key(path: &Path) -> Result<PrivateKeyDer<'static>, CertificateError> {
    PrivateKeyDer::from_pem_slice(&read(path)?).map_err(|error| match error {
        pem::Error::NoItemsFound => CertificateError::NoKey,
        other => CertificateError::Pem(other),
    })
}

/// Returns the path of the private key for a chain that has no `key` setting. This is `FILE.key` if the chain's file
/// contains no key and `FILE.key` exists, and otherwise the chain's file.
pub fn find_key(chain: &Path) -> PathBuf {
    let separate = separate_key(chain);
    if separate.exists() && matches!(read_key(chain), Err(CertificateError::NoKey)) { separate } else { chain.into() }
}

/// Returns the path `FILE.key`, where HAProxy expects a key that is not in the chain's file.
pub fn separate_key(chain: &Path) -> PathBuf {
    chain.with_added_extension("key")
}

/// Returns the certificate files of a directory in alphabetical order. Like HAProxy, it skips subdirectories, hidden
/// files and files with a reserved suffix.
///
/// # Errors
/// Fails if the directory is unreadable or has too many files.
pub fn list(directory: &Path) -> Result<Vec<PathBuf>, CertificateError> {
    let mut chains = Vec::new();
    for entry in directory.read_dir()? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = entry.path();
        let reserved = name.starts_with('.') || RESERVED_SUFFIXES.iter().any(|suffix| name.ends_with(suffix));

        // A symbolic link without a target is listed, so that it is reported as unreadable.
        if !reserved && !path.metadata().is_ok_and(|data| !data.is_file()) {
            chains.push(path);
        }
        if chains.len() > MAX_DIRECTORY_FILES {
            return Err(CertificateError::TooManyFiles);
        }
    }

    chains.sort_unstable();
    Ok(chains)
}

/// Reads a PEM file and converts it to UTF-8.
///
/// # Errors
/// Fails if the file is missing, too large or not a regular file.
pub fn read(path: &Path) -> Result<Vec<u8>, CertificateError> {
    // Check the type first, because opening a FIFO blocks until it has a writer.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("not a file").into());
    }

    let mut content = Vec::new();
    File::open(path)?.take(MAX_BYTES + 1).read_to_end(&mut content)?;
    if content.len() as u64 > MAX_BYTES {
        Err(CertificateError::TooLarge)
    } else {
        Ok(common::text::decode_lossy(&content).as_bytes().into())
    }
}

/// Returns the cryptography provider for TLS. With its default key exchanges, a client that offers P-384 but not
/// X25519MLKEM768 may need one more round trip. Current Chromium and Firefox are not affected.
pub fn provider() -> CryptoProvider {
    aws_lc_rs::default_provider()
}

/// The period in which a certificate is valid.
#[derive(Clone, Copy, Debug)]
pub struct Validity {
    /// Its start in Unix seconds.
    pub not_before: i64,
    /// Its end in Unix seconds.
    pub not_after: i64,
}

impl Validity {
    /// Returns `None` if the certificate cannot be parsed.
    pub fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        x509::validity(certificate).map(|(not_before, not_after)| Self { not_before, not_after })
    }

    /// Returns the Unix time from which to warn about the certificate's expiry. The warning period is 14 days, or a
    /// sixth of the lifetime if that is shorter. The Prometheus alert `RoompinCertificateExpiring` uses the same rule.
    pub fn expiring_from(self) -> i64 {
        self.not_after - ((self.not_after - self.not_before) / 6).clamp(0, 14 * 86_400)
    }
}

impl Certificate {
    /// Combines a chain with its private key.
    ///
    /// # Errors
    /// Returns [`CertificateError::Certificate`] for an invalid chain. Any other error concerns the key.
    pub fn new(chain: Vec<CertificateDer<'static>>, key: PrivateKeyDer<'static>) -> Result<Self, CertificateError> {
        let unusable = |what: &str| CertificateError::Certificate(Error::General(what.into()));
        let first = chain.first().ok_or(CertificateError::NoCertificate)?;
        if let Some(version) = x509::legacy_version(first) {
            return Err(unusable(&format!(
                "it is X.509 version {version}; use a version 3 certificate with a subjectAltName"
            )));
        }

        let (not_before, not_after) =
            x509::validity(first).ok_or_else(|| unusable("its validity period cannot be parsed"))?;
        let parsed = webpki::EndEntityCert::try_from(first)
            .map_err(|error| CertificateError::Certificate(Error::General(error.to_string())))?;
        let names: Vec<_> = parsed.valid_dns_names().map(str::to_ascii_lowercase).collect();

        let key = provider().key_provider.load_private_key(key).map_err(CertificateError::Key)?;
        let key = CertifiedKey::new(chain, key);
        match key.keys_match() {
            Ok(()) | Err(Error::InconsistentKeys(InconsistentKeys::Unknown)) => {}
            Err(Error::InconsistentKeys(_)) => return Err(CertificateError::Mismatch),
            Err(error) => return Err(CertificateError::Certificate(error)),
        }

        Ok(Self { key: Arc::new(key), names, not_before, not_after })
    }

    /// Creates a self-signed certificate with a new key.
    ///
    /// # Errors
    /// Fails if a name is not ASCII, or if no random numbers are available.
    pub fn self_signed(names: &[String]) -> Result<Self, Error> {
        let general = |error: rcgen::Error| Error::General(error.to_string());
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(general)?;
        let params = rcgen::CertificateParams::new(names).map_err(general)?;
        let certificate = params.self_signed(&key).map_err(general)?;

        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        Self::new(vec![certificate.der().clone()], key).map_err(|error| Error::General(error.to_string()))
    }

    /// Reads and combines a chain file and a key file.
    ///
    /// # Errors
    /// Returns the first error and the path of the file that caused it.
    pub fn load<'a>(chain: &'a Path, key: &'a Path) -> Result<Self, (&'a Path, CertificateError)> {
        let read_chain = read_chain(chain).map_err(|error| (chain, error))?;
        let read_key = read_key(key).map_err(|error| (key, error))?;
        Self::new(read_chain, read_key).map_err(|error| match error {
            CertificateError::Certificate(_) => (chain, error),
            _ => (key, error),
        })
    }

    /// See [`Validity::expiring_from`].
    pub fn expiring_from(&self) -> i64 {
        Validity { not_before: self.not_before, not_after: self.not_after }.expiring_from()
    }

    /// Returns whether the chain lacks the intermediate certificate. Desktop browsers download it, but other clients
    /// refuse the connection.
    pub fn lacks_intermediate(&self) -> bool {
        let Some((first, others)) = self.key.cert.split_first() else { return false };
        let Some(issuer) = x509::downloadable_issuer(first) else { return false };

        !others.iter().any(|other| x509::subject(other).as_ref() == Some(&issuer)) && !ROOT_NAMES.contains(&issuer)
    }

    /// Returns the authority key identifier and the serial number, by which the authority knows the certificate.
    pub fn identifier(&self) -> Option<(&[u8], &[u8])> {
        x509::identifier(self.key.cert.first()?)
    }

    /// Returns the number of whole days until expiry, which is negative for an expired certificate.
    pub fn days_left(&self, now: i64) -> i64 {
        (self.not_after - now).div_euclid(86_400)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_warning_follows_the_lifetime() {
        for (days, warned_days) in [(6, 1), (90, 14), (398, 14)] {
            let any = Certificate::self_signed(&["meet.example".into()]).unwrap();
            let certificate = Certificate { not_before: 0, not_after: days * 86_400, ..any };
            assert_eq!(certificate.expiring_from(), (days - warned_days) * 86_400);
        }
    }

    #[test]
    fn key_without_line_breaks_is_not_quoted() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap().serialize_pem();
        for separator in ["", " ", "\\n"] {
            std::fs::write(&file, key.trim_end().replace('\n', separator)).unwrap();
            let error = read_key(file.path()).unwrap_err().to_string();
            assert_eq!(error, "is not valid PEM: there is no line break after a BEGIN line");
        }
    }
}
