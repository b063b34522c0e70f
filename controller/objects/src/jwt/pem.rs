//! Parsing of PEM public keys: `PUBLIC KEY` (SubjectPublicKeyInfo) and `RSA PUBLIC KEY` (PKCS#1).

use base64::{Engine, engine::general_purpose::STANDARD};
use pkcs8::{
    der::{Decode, Encode, SliceReader, asn1::UintRef},
    spki::{ObjectIdentifier, SubjectPublicKeyInfoRef},
};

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
            let is_public_key = matches!(label, "PUBLIC KEY" | "RSA PUBLIC KEY");
            if !is_public_key {
                return Err(Error::Key);
            }

            let key = rsa_key(&der).ok_or(Error::Key)?;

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

/// Returns an RSA key in PKCS#1 format, or `None` if `der` does not start with one. The content decides between the two
/// formats, because files are often mislabelled.
///
/// A malformed key must not load. It would verify no token, so the tokens of sidecars would not be recognised, and
/// would not be restricted.
fn rsa_key(der: &[u8]) -> Option<Vec<u8>> {
    let pkcs1 = match first_value::<SubjectPublicKeyInfoRef<'_>>(der) {
        Some(info) if info.algorithm.oid == RSA_ENCRYPTION => info.subject_public_key.as_bytes()?,
        Some(_) => return None,
        None => der,
    };

    let modulus_and_exponent: [UintRef<'_>; 2] = first_value::<Vec<_>>(pkcs1)?.try_into().ok()?;
    modulus_and_exponent.to_der().ok()
}

/// Decodes a value, and ignores any bytes that follow it.
fn first_value<'a, T: Decode<'a>>(der: &'a [u8]) -> Option<T> {
    T::decode(&mut SliceReader::new(der).ok()?).ok()
}
