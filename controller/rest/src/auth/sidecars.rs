//! Credentials that are valid only for the sidecar routes.
//!
//! The sidecars of all machines and pods hold the same signing key. Its tokens must not be able to change groups, or
//! one compromised machine could do so. Restricting the issuer is not enough, because the holder of a key can name
//! any issuer. Only the sidecars' public key identifies their tokens reliably.

use std::{path::PathBuf, sync::Arc};

use jiff::Timestamp;

use super::keys::{KeyError, KeyFile};
use crate::jwt::{Claims, PublicKey, Rules};

/// Flags that restrict the sidecars' tokens.
#[derive(clap::Args, Clone, Debug, Default)]
pub struct SidecarArgs {
    /// Issuers whose tokens are accepted only for /sidecar/*, separated by commas. This applies even if --asap-jwt-iss
    /// also lists them. Unless it is configured otherwise, the sidecar uses jitsi-autoscaler-sidecar.
    #[arg(long, value_name = "ISSUERS", value_delimiter = ',', env = "ROOMPIN_SIDECAR_ISSUERS")]
    pub sidecar_issuers: Vec<String>,
    /// Like --sidecar-issuers, but also refuses all other tokens for /sidecar/*. The issuers must be in --asap-jwt-iss.
    #[arg(long, value_name = "ISSUERS", value_delimiter = ',', env = "ASAP_JWT_SIDECAR_ISS")]
    pub asap_jwt_sidecar_iss: Vec<String>,
    /// PEM file that contains the sidecars' public keys. A token that is signed with one of these keys is accepted only
    /// for /sidecar/*, whichever issuer it names.
    #[arg(long, value_name = "FILE", env = "ROOMPIN_SIDECAR_KEY_FILE")]
    pub sidecar_key_file: Option<PathBuf>,
}

/// The file with the sidecars' keys cannot be read, or holds no key.
#[derive(Debug, thiserror::Error)]
#[error("--sidecar-key-file: {0}")]
pub struct UnusableKeyFile(String);

impl SidecarArgs {
    /// Returns the restriction that the flags describe.
    pub fn access(&self) -> Result<SidecarAccess, UnusableKeyFile> {
        let key_file = self.sidecar_key_file.clone().map(KeyFile::new);
        if let Some(Err(KeyError::Unreachable(why))) = key_file.as_ref().map(|file| file.get(Timestamp::UNIX_EPOCH)) {
            return Err(UnusableKeyFile(why));
        }

        let trimmed =
            |list: &[String]| list.iter().map(|one| one.trim().to_owned()).filter(|one| !one.is_empty()).collect();
        Ok(SidecarAccess {
            issuers: trimmed(&self.sidecar_issuers),
            exclusive_issuers: trimmed(&self.asap_jwt_sidecar_iss),
            key_file,
        })
    }
}

/// The issuers and keys of sidecars. The default restricts no token.
#[derive(Default)]
pub struct SidecarAccess {
    issuers: Vec<String>,
    /// If this is not empty, only sidecars may use the sidecar routes.
    pub(crate) exclusive_issuers: Vec<String>,
    key_file: Option<KeyFile>,
}

impl SidecarAccess {
    /// Returns whether all of the operators' keys are also keys of sidecars, so that no token can change a group.
    pub(super) fn locks_out_operators(&self, operators: &KeyFile, now: Timestamp) -> bool {
        let Ok(keys) = self.keys(now) else { return false };
        operators.get(now).is_ok_and(|operators| operators.iter().all(|key| keys.contains(key)))
    }

    /// Returns `rules` with the sidecars' issuers accepted too.
    pub(crate) fn extend(&self, rules: &Rules) -> Rules {
        let mut rules = rules.clone();
        // An empty list already accepts any issuer.
        if !rules.issuers.is_empty() {
            rules.issuers.extend_from_slice(&self.issuers);
        }
        rules
    }

    /// Returns the sidecars' public keys.
    pub(crate) fn keys(&self, now: Timestamp) -> Result<Arc<Vec<PublicKey>>, KeyError> {
        self.key_file.as_ref().map_or_else(|| Ok(Arc::default()), |file| file.get(now))
    }

    /// Returns whether a token names one of the sidecars' issuers.
    pub(crate) fn is_issuer_of(&self, claims: &Claims) -> bool {
        claims
            .iss
            .as_ref()
            .is_some_and(|issuer| self.issuers.contains(issuer) || self.exclusive_issuers.contains(issuer))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operators_are_locked_out_if_their_only_key_belongs_to_sidecars() {
        let file = |name: &str| PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../tests/data/jwt").join(name);
        let args = SidecarArgs { sidecar_key_file: Some(file("other.pub.pem")), ..SidecarArgs::default() };
        let access = args.access().unwrap();

        let locks_out = |name| access.locks_out_operators(&KeyFile::new(file(name)), Timestamp::UNIX_EPOCH);
        assert!(locks_out("other.pub.pem") && !locks_out("signer.pub.pem"));
    }
}
