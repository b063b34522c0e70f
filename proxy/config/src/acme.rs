//! The `tls.acme` section: automatic certificates.

use std::path::PathBuf;

/// Settings for obtaining a certificate from an ACME certificate authority.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acme {
    /// DNS names of the certificate, in lower case and without a trailing dot; never empty.
    pub domains: Vec<String>,
    /// Contact address of the account.
    pub email: Option<String>,
    /// URL of the authority's directory. Default: Let's Encrypt.
    pub directory: String,
    /// PEM file with the CA certificates for HTTPS to the authority. Default: the system's trust store.
    pub ca: Option<PathBuf>,
    /// File with the account's private key, which all replicas share. It need not exist on a single proxy.
    pub account_key: Option<PathBuf>,
    /// Directory for the certificate and the account. Under systemd, it defaults to `acme` in the state directory.
    /// `None` passes `check`, which usually runs outside systemd, but the proxy cannot run with it.
    pub state: Option<PathBuf>,
}
