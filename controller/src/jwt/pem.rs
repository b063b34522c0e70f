//! Parsing of PEM public keys: `PUBLIC KEY` (SubjectPublicKeyInfo) and `RSA PUBLIC KEY` (PKCS#1).

use base64::{Engine, engine::general_purpose::STANDARD};
use pkcs8::spki::{ObjectIdentifier, SubjectPublicKeyInfoRef};

use super::Error;

const RSA_ENCRYPTION: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");
/// Maximum number of keys in one file.
const MAX_KEYS: usize = 16;

/// An RSA public key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKey(Vec<u8>);

impl PublicKey {
    /// Parses all keys in a PEM file. A file can hold several keys during a key rotation.
    ///
    /// # Errors
    /// Fails if the file has no keys, too many keys, or a key that is not RSA.
    pub fn all_of(text: &str) -> Result<Vec<Self>, Error> {
        let mut keys = Vec::new();
        let mut rest = text;
        while let Some((_, block)) = rest.split_once("-----BEGIN ") {
            let (label, block) = block.split_once("-----").ok_or(Error::Key)?;
            let (body, after) = block.split_once("-----END ").ok_or(Error::Key)?;
            rest = after;

            let body: String = body.chars().filter(|c| !c.is_ascii_whitespace()).collect();
            let der = STANDARD.decode(body).map_err(|_| Error::Key)?;
            let key = match label {
                "PUBLIC KEY" => rsa_key_from_spki(&der).ok_or(Error::Key)?.to_vec(),
                "RSA PUBLIC KEY" => der,
                _ => return Err(Error::Key),
            };

            if keys.len() == MAX_KEYS {
                return Err(Error::Key);
            }
            keys.push(Self(key));
        }

        if keys.is_empty() { Err(Error::Key) } else { Ok(keys) }
    }

    /// Returns the key as PKCS#1 DER.
    pub(super) fn der(&self) -> &[u8] {
        &self.0
    }
}

/// Extracts the PKCS#1 key from a SubjectPublicKeyInfo. Returns `None` if it is not an RSA key.
fn rsa_key_from_spki(der: &[u8]) -> Option<&[u8]> {
    let info = SubjectPublicKeyInfoRef::try_from(der).ok()?;
    info.subject_public_key.as_bytes().filter(|_| info.algorithm.oid == RSA_ENCRYPTION)
}
