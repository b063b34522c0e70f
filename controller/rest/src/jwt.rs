//! Verification of JSON Web Tokens. Only RS256 is supported.
//!
//! Algorithm confusion is impossible: a token whose header does not specify RS256 is rejected before any other part is
//! used.

use aws_lc_rs::rsa;
use jiff::{SignedDuration, Timestamp};
use jsonwebtoken::{Algorithm, DecodingKey, Validation, errors::ErrorKind};
use serde::Deserialize;

/// Maximum length of a token, in bytes.
const MAX_TOKEN_BYTES: usize = 8 * 1024;
/// Maximum number of keys in one file.
const MAX_KEYS: usize = 16;
/// Allowed clock skew between the issuer and this process.
const LEEWAY: SignedDuration = SignedDuration::from_secs(30);

/// Reason for rejecting a token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The text is not a well-formed JWT.
    #[error("malformed token")]
    Malformed,
    /// The algorithm is not RS256. This includes `none`.
    #[error("token is not signed with RS256")]
    Algorithm,
    /// The header has no usable key ID (`kid`).
    #[error("token has no key ID")]
    NoKeyId,
    /// None of the keys verifies the signature.
    #[error("invalid token signature")]
    Signature,
    /// The token has expired, or has no `exp` claim.
    #[error("token has expired")]
    Expired,
    /// The `nbf` claim is in the future.
    #[error("token is not valid yet")]
    Early,
    /// The `aud` claim names no accepted audience.
    #[error("token audience is not accepted")]
    Audience,
    /// The `iss` claim is not an accepted issuer.
    #[error("token issuer is not accepted")]
    Issuer,
    /// A key is not a PEM-encoded RSA public key.
    #[error("the key is not an RSA public key in PEM")]
    Key,
}

impl From<jsonwebtoken::errors::Error> for Error {
    fn from(error: jsonwebtoken::errors::Error) -> Self {
        match error.kind() {
            ErrorKind::InvalidAudience => Self::Audience,
            ErrorKind::InvalidIssuer => Self::Issuer,
            ErrorKind::MissingRequiredClaim(claim) if claim == "aud" => Self::Audience,
            ErrorKind::MissingRequiredClaim(claim) if claim == "iss" => Self::Issuer,
            _ => Self::Malformed,
        }
    }
}

/// An RSA public key, as PKCS#1 DER.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublicKey(Vec<u8>);

impl PublicKey {
    /// Parses all keys in a PEM file. A file can hold several keys during a key rotation.
    ///
    /// A damaged key must not load. It would verify no token, so the tokens of sidecars would not be recognised, and
    /// would not be restricted. `DecodingKey::from_rsa_pem` loads such keys, and reads only a file's first block.
    ///
    /// # Errors
    /// Fails if the file has no keys, too many keys, or a block that is not an RSA public key.
    pub fn all_of(text: &str) -> Result<Vec<Self>, Error> {
        // The library takes the lines before a blank one for headers.
        let lines: Vec<_> = text.lines().filter(|line| !line.trim().is_empty()).collect();
        let blocks = pem::parse_many(lines.join("\n")).map_err(|_| Error::Key)?;
        let is_truncated = blocks.len() < text.matches("-----BEGIN ").count();
        if is_truncated || !(1..=MAX_KEYS).contains(&blocks.len()) {
            return Err(Error::Key);
        }

        let key = |block: &pem::Pem| match (block.tag(), rsa::PublicKey::from_der(block.contents())) {
            ("PUBLIC KEY" | "RSA PUBLIC KEY", Ok(key)) => Ok(Self(key.as_ref().to_vec())),
            _ => Err(Error::Key),
        };
        blocks.iter().map(key).collect()
    }
}

/// Requirements on a token's claims.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    /// Accepted audiences. An empty list accepts any.
    pub audiences: Vec<String>,
    /// Accepted issuers. An empty list accepts any.
    pub issuers: Vec<String>,
}

impl Rules {
    fn validation(&self) -> Validation {
        let mut validation = Validation::new(Algorithm::RS256);
        // The library would read the system's clock, so `Claims::check_time` checks `exp` and `nbf`.
        validation.validate_exp = false;
        validation.required_spec_claims.clear();

        validation.validate_aud = !self.audiences.is_empty();
        if !self.audiences.is_empty() {
            validation.set_audience(&self.audiences);
            validation.required_spec_claims.insert("aud".to_owned());
        }
        if !self.issuers.is_empty() {
            validation.set_issuer(&self.issuers);
            validation.required_spec_claims.insert("iss".to_owned());
        }
        validation
    }
}

/// Claims of a token.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub struct Claims {
    /// Issuer.
    pub iss: Option<String>,
    /// Subject.
    pub sub: Option<String>,
    /// Expiry time, in Unix seconds.
    pub exp: Option<f64>,
    /// Start of validity, in Unix seconds.
    pub nbf: Option<f64>,
}

impl Claims {
    fn check_time(&self, now: Timestamp) -> Result<(), Error> {
        #[allow(clippy::cast_precision_loss, reason = "Unix seconds fit into an f64")]
        let now = now.as_second() as f64;
        let leeway = LEEWAY.as_secs_f64();

        if self.exp.is_none_or(|exp| now >= exp + leeway) {
            return Err(Error::Expired);
        }
        if self.nbf.is_some_and(|nbf| now + leeway < nbf) {
            return Err(Error::Early);
        }
        Ok(())
    }
}

/// An unverified token whose header specifies RS256.
#[derive(Clone, Debug)]
pub struct Token<'a> {
    text: &'a str,
    kid: Option<String>,
}

impl<'a> Token<'a> {
    /// Decodes a token's header.
    ///
    /// # Errors
    /// Fails if the token is malformed or its algorithm is not RS256.
    pub fn parse(text: &'a str) -> Result<Self, Error> {
        let text = text.trim();
        if text.len() > MAX_TOKEN_BYTES {
            return Err(Error::Malformed);
        }

        match jsonwebtoken::decode_header(text).map_err(jsonwebtoken::errors::Error::into_kind) {
            Ok(header) if header.alg == Algorithm::RS256 => Ok(Self { text, kid: header.kid }),
            Ok(_) => Err(Error::Algorithm),
            // The header is JSON, but the library does not know its algorithm, such as `none`.
            Err(ErrorKind::Json(error)) if error.is_data() => Err(Error::Algorithm),
            Err(_) => Err(Error::Malformed),
        }
    }

    /// Returns the unverified key ID from the header.
    ///
    /// # Errors
    /// Fails if the key ID is missing, empty or too long.
    pub fn kid(&self) -> Result<&str, Error> {
        self.kid.as_deref().filter(|kid| !kid.is_empty() && kid.len() <= 512).ok_or(Error::NoKeyId)
    }

    /// Verifies the signature against `keys` and the claims against `rules`, and returns the claims.
    ///
    /// # Errors
    /// Fails if the signature or a claim is invalid.
    pub fn verify(&self, keys: &[PublicKey], rules: &Rules, now: Timestamp) -> Result<Claims, Error> {
        let validation = rules.validation();

        for PublicKey(der) in keys {
            match jsonwebtoken::decode::<Claims>(self.text, &DecodingKey::from_rsa_der(der), &validation) {
                Ok(token) => return token.claims.check_time(now).map(|()| token.claims),
                Err(error) if matches!(error.kind(), ErrorKind::InvalidSignature) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(Error::Signature)
    }
}

/// Returns the file name of a key on a key server: the hexadecimal SHA-256 of the key ID, plus `.pem`.
#[must_use]
pub fn file_of(kid: &str) -> String {
    let digest = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, kid.as_bytes());
    digest.as_ref().iter().fold(String::with_capacity(68), |text, byte| format!("{text}{byte:02x}")) + ".pem"
}

#[cfg(test)]
mod tests;
