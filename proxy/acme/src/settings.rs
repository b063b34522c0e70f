//! The settings of the renewal task.

use std::path::PathBuf;

use proxy_config::{AcmeChallenge, Config, ExternalAccount};

use super::schedule::Subject;

/// `tls.acme` with its defaults applied.
#[derive(Clone, Debug)]
pub struct Settings {
    /// One subject for each domain, in the order of `tls.acme.domains`.
    pub(super) subjects: Vec<Subject>,
    pub(super) challenge: AcmeChallenge,
    pub(super) external_account: Option<ExternalAccount>,
    pub(super) email: Option<String>,
    pub(super) ca: Option<PathBuf>,
    pub(super) account_key: Option<PathBuf>,
    pub(super) state: PathBuf,
}

/// `roompin-proxy check` cannot report this, because systemd provides the default directory only to the running service.
#[derive(Debug, thiserror::Error)]
#[error(
    "tls.acme.state: is required outside systemd; set it to a directory that is kept across restarts, such as \
     /var/lib/roompin/acme"
)]
pub struct NoStateDirectory;

impl Settings {
    /// Returns the settings, or `None` without `tls.acme`.
    pub fn of(config: &Config) -> Result<Option<Self>, NoStateDirectory> {
        let Some(acme) = config.tls.as_ref().and_then(|tls| tls.acme.clone()) else { return Ok(None) };
        let state = acme.state.ok_or(NoStateDirectory)?;

        let subjects = acme.domains.chunks(1).map(|domain| Subject::new(&acme.directory, domain)).collect();
        Ok(Some(Self {
            subjects,
            challenge: acme.challenge,
            external_account: acme.external_account,
            email: acme.email,
            ca: acme.ca,
            account_key: acme.account_key,
            state,
        }))
    }
}
