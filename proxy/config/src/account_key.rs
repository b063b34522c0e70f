//! Reads the ACME account key, a P-256 private key in PEM, and the key for external account binding.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

use aws_lc_rs::{
    digest::{SHA256, digest},
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};

use crate::{certificate, certificate::CertificateError, secret, secret::SecretError};

/// The command that errors suggest for creating a key.
pub(crate) const CREATE_COMMAND: &str = "openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out FILE";
/// The start of a PKCS#8 `PrivateKeyInfo` (RFC 5208 §5): version 0, and the algorithm `id-ecPublicKey` with P-256.
const PKCS8_P256_FIELDS: &[u8] =
    b"\x02\x01\x00\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07";

/// Error in an account key file.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum AccountKeyError {
    #[error(transparent)]
    File(CertificateError),
    #[error("is not an unencrypted P-256 private key in PEM; create one with: {CREATE_COMMAND}")]
    Unsupported,
}

impl AccountKeyError {
    /// Returns whether the file does not exist.
    pub fn is_missing(&self) -> bool {
        matches!(self, Self::File(CertificateError::Unreadable(error)) if error.kind() == ErrorKind::NotFound)
    }
}

/// The key that identifies an account at a certificate authority.
#[derive(Debug)]
pub struct AccountKey {
    /// The private key.
    pub pkcs8: PrivatePkcs8KeyDer<'static>,
    /// The public key as a JSON Web Key (RFC 7517).
    pub jwk: String,
    /// The JWK thumbprint (RFC 7638), which is part of every response to a challenge.
    pub thumbprint: String,
}

impl AccountKey {
    /// Reads a key in PKCS#8 or SEC 1 format.
    ///
    /// # Errors
    /// Fails if the file is unreadable or has no P-256 key.
    pub fn read(path: &Path) -> Result<Self, AccountKeyError> {
        let pkcs8 = match certificate::read_key(path) {
            Ok(PrivateKeyDer::Pkcs8(key)) => Some(key),
            Ok(PrivateKeyDer::Sec1(key)) => sec1_to_pkcs8(key.secret_sec1_der()),
            Ok(_) | Err(CertificateError::NoKey | CertificateError::Pem(_)) => None,
            Err(error) => return Err(AccountKeyError::File(error)),
        };
        let pkcs8 = pkcs8.ok_or(AccountKeyError::Unsupported)?;

        let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, pkcs8.secret_pkcs8_der())
            .map_err(|_| AccountKeyError::Unsupported)?;

        // The public key is the byte 4, followed by both coordinates.
        let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
        let [x, y] = [x, y].map(|coordinate| URL_SAFE_NO_PAD.encode(coordinate));
        let jwk = format!(r#"{{"crv":"P-256","kty":"EC","x":"{x}","y":"{y}"}}"#);
        Ok(Self { pkcs8, thumbprint: URL_SAFE_NO_PAD.encode(digest(&SHA256, jwk.as_bytes())), jwk })
    }
}

/// Error in the HMAC key file of an external account.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum HmacKeyError {
    #[error("{}: {source}", .path.display())]
    File { path: PathBuf, source: SecretError },
    #[error("{}: must contain only the authority's HMAC key, in base64url", .path.display())]
    Format { path: PathBuf },
}

/// Reads the HMAC key of an external account, in base64url or base64.
///
/// # Errors
/// Fails if the file is unreadable or has another format. The error never quotes the content.
pub fn read_hmac_key(path: &Path) -> Result<Vec<u8>, HmacKeyError> {
    let text = secret::read_token(path).map_err(|source| HmacKeyError::File { path: path.into(), source })?;
    let key = URL_SAFE_NO_PAD.decode(text.trim_end_matches('=').replace('+', "-").replace('/', "_")).ok();
    key.filter(|key| !key.is_empty()).ok_or_else(|| HmacKeyError::Format { path: path.into() })
}

/// Wraps a SEC 1 key in PKCS#8. Returns `None` if the key is too long for P-256.
fn sec1_to_pkcs8(sec1: &[u8]) -> Option<PrivatePkcs8KeyDer<'static>> {
    let element = |tag: u8, content: &[u8]| {
        let length = u8::try_from(content.len()).ok()?;
        let header: &[u8] = if length < 0x80 { &[tag, length] } else { &[tag, 0x81, length] };
        Some([header, content].concat())
    };

    let sequence = 0x30;
    let octet_string = 0x04;
    let key = element(octet_string, sec1)?;
    Some(element(sequence, &[PKCS8_P256_FIELDS, &key].concat())?.into())
}

#[cfg(test)]
mod tests {
    use std::{fs, process::Command};

    use super::*;

    // Uses real processes.
    #[test]
    fn all_usual_forms_of_a_key_have_one_thumbprint_and_other_keys_are_refused() {
        let directory = tempfile::tempdir().unwrap();
        let openssl = |name: &str, arguments: &str| {
            let mut command = Command::new("openssl");
            command.current_dir(&directory).args(arguments.split(' ')).args(["-out", name]);
            let output = command.output().expect("this test needs openssl: run `apt-get install -y openssl`");
            assert!(output.status.success(), "{output:?}");
            directory.path().join(name)
        };
        let with_parameters = openssl("key", "ecparam -genkey -name prime256v1");
        let thumbprint = AccountKey::read(&with_parameters).unwrap().thumbprint;
        let from_windows = directory.path().join("windows");
        let text = fs::read_to_string(&with_parameters).unwrap().replace('\n', "\r\n");
        fs::write(&from_windows, format!("\u{feff}{text}")).unwrap();
        for path in [openssl("sec1", "ec -in key"), openssl("pkcs8", "pkcs8 -topk8 -nocrypt -in key"), from_windows] {
            assert_eq!(AccountKey::read(&path).unwrap().thumbprint, thumbprint, "{path:?}");
        }
        AccountKey::read(&openssl("advised", "genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256")).unwrap();
        for arguments in [
            "ecparam -genkey -name secp384r1",
            "ecparam -genkey -name secp256k1",
            "genpkey -algorithm ed25519",
            "genrsa -traditional",
            "pkcs8 -topk8 -in key -passout pass:secret",
            "ec -in key -aes128 -passout pass:secret",
            "ec -in key -pubout",
        ] {
            let error = AccountKey::read(&openssl("other", arguments)).unwrap_err();
            assert!(error.to_string().contains("openssl genpkey"), "{arguments}: {error}");
        }
        assert!(AccountKey::read(&directory.path().join("missing")).unwrap_err().is_missing());
    }
}
