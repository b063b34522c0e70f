//! Verification of JSON Web Tokens. Only RS256 is supported.
//!
//! Algorithm confusion is impossible: a token whose header does not specify RS256 is rejected before any other part is
//! used.

mod pem;

use aws_lc_rs::signature::{RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;

pub use self::pem::PublicKey;

/// Maximum length of a token, in bytes.
pub const LIMIT: usize = 8 * 1024;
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

/// Requirements on a token's claims.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    /// Accepted audiences. An empty list accepts any.
    pub audiences: Vec<String>,
    /// Accepted issuers. An empty list accepts any.
    pub issuers: Vec<String>,
}

/// Claims of a token.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub struct Claims {
    /// Issuer.
    #[serde(default)]
    pub iss: Option<String>,
    /// Subject.
    #[serde(default)]
    pub sub: Option<String>,
    /// Audience.
    #[serde(default)]
    pub aud: Audience,
    /// Expiry time, in Unix seconds.
    #[serde(default)]
    pub exp: Option<f64>,
    /// Start of validity, in Unix seconds.
    #[serde(default)]
    pub nbf: Option<f64>,
}

/// Value of the `aud` claim: a string or a list.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(untagged)]
pub enum Audience {
    /// A single audience.
    One(String),
    /// A list of audiences.
    Several(Vec<String>),
}

impl Default for Audience {
    fn default() -> Self {
        Self::Several(Vec::new())
    }
}

impl Audience {
    fn any_of(&self, accepted: &[String]) -> bool {
        match self {
            Self::One(one) => accepted.contains(one),
            Self::Several(all) => all.iter().any(|one| accepted.contains(one)),
        }
    }
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    #[serde(default)]
    kid: Option<String>,
}

/// A well-formed but unverified token. Its content must not be trusted before [`Token::verify`] succeeds.
#[derive(Clone, Debug)]
pub struct Token<'a> {
    signed: &'a str,
    payload: Vec<u8>,
    signature: Vec<u8>,
    kid: Option<String>,
}

impl<'a> Token<'a> {
    /// Splits and decodes a token.
    ///
    /// # Errors
    /// Fails if the token is malformed or its algorithm is not RS256.
    pub fn parse(text: &'a str) -> Result<Self, Error> {
        let text = text.trim();
        if text.len() > LIMIT {
            return Err(Error::Malformed);
        }

        let (signed, signature) = text.rsplit_once('.').ok_or(Error::Malformed)?;
        let (header, payload) = signed.split_once('.').ok_or(Error::Malformed)?;
        let decode = |part: &str| URL_SAFE_NO_PAD.decode(part).map_err(|_| Error::Malformed);

        let header: Header = serde_json::from_slice(&decode(header)?).map_err(|_| Error::Malformed)?;
        if header.alg != "RS256" {
            return Err(Error::Algorithm);
        }

        Ok(Self { signed, payload: decode(payload)?, signature: decode(signature)?, kid: header.kid })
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
        let signed_by = |key: &PublicKey| {
            let key = UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, key.der());
            key.verify(self.signed.as_bytes(), &self.signature).is_ok()
        };
        if !keys.iter().any(signed_by) {
            return Err(Error::Signature);
        }

        let claims: Claims = serde_json::from_slice(&self.payload).map_err(|_| Error::Malformed)?;

        #[allow(clippy::cast_precision_loss, reason = "Unix seconds fit into an f64")]
        let now = now.as_second() as f64;
        let leeway = LEEWAY.as_secs_f64();
        match claims.exp {
            Some(exp) if now < exp + leeway => {}
            _ => return Err(Error::Expired),
        }
        if claims.nbf.is_some_and(|nbf| now + leeway < nbf) {
            return Err(Error::Early);
        }

        if !rules.audiences.is_empty() && !claims.aud.any_of(&rules.audiences) {
            return Err(Error::Audience);
        }
        let has_accepted_issuer = claims.iss.as_ref().is_some_and(|iss| rules.issuers.contains(iss));
        if !rules.issuers.is_empty() && !has_accepted_issuer {
            return Err(Error::Issuer);
        }

        Ok(claims)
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
