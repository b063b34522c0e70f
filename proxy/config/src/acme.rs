//! The `tls.acme` section: automatic certificates.

use std::path::PathBuf;

use crate::{
    read::acme::{MAX_DOMAINS, ca_file, directory, domains, email, external_account, hmac_key_file},
    setting::{
        kinds::{choice, file, optional, required, scalar, scalars, switch, text},
        settings,
    },
};

/// Directory of Let's Encrypt, which issues certificates without prior registration.
pub(crate) const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";
const CHALLENGES: [(&str, AcmeChallenge); 2] =
    [("http-01", AcmeChallenge::Http01), ("tls-alpn-01", AcmeChallenge::TlsAlpn01)];

settings! {
    /// Settings for obtaining certificates from an ACME certificate authority.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Acme {
        /// Names that each get a certificate. Wildcards are not supported.
        // In lower case and without a trailing dot; never empty.
        pub domains: Vec<String> = scalars()
            .read_with(domains)
            .values(&format!("up to {MAX_DOMAINS} DNS names"))
            .default_text("required")
            .haproxy("`domains`")
            .example("[meet.example.org]"),
        /// Contact address for the account.
        pub email: Option<String> =
            optional(email).values("email address").haproxy("`contact`").example("admin@example.org"),
        /// ACME directory of the certificate authority.
        pub directory: String =
            text(LETS_ENCRYPT, directory).values("URL").default_text("Let's Encrypt").haproxy("`directory`"),
        /// CAs that verify the ACME server.
        pub ca: Option<PathBuf> =
            optional(ca_file).values("PEM file").default_text("the system's CAs").example("tls.crt"),
        /// P-256 account key, which [replicas must share](acme.md#several-replicas). A single proxy creates a missing
        /// file.
        pub account_key: Option<PathBuf> = scalar()
            .values("PEM file")
            .default_text("required with `cluster`")
            .haproxy("`account-key`")
            .example("other.key"),
        /// Directory for the certificates.
        // `None` passes `check`, which usually runs outside systemd, but the proxy cannot run with it.
        pub state: Option<PathBuf> = file()
            .values("directory")
            .default_text("`acme` in systemd's `StateDirectory`; otherwise required")
            .example("acme"),
        /// How the authority [validates a domain](acme.md#challenges).
        // Every authority offers HTTP-01.
        pub challenge: AcmeChallenge = choice(AcmeChallenge::Http01, CHALLENGES).haproxy("`challenge`"),
        /// Credentials for an authority that requires [external account binding](acme.md#external-account-binding).
        pub external_account: Option<ExternalAccount> = switch(ExternalAccount::manual).read_with(external_account),
    }
}

/// Values of `tls.acme.challenge`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcmeChallenge {
    /// An HTTP request to port 80 (RFC 8555 §8.3).
    Http01,
    /// A TLS handshake on port 443 (RFC 8737).
    TlsAlpn01,
}

settings! {
    /// The `tls.acme.external_account` section (RFC 8555 §7.3.4).
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct ExternalAccount {
        /// Key identifier from the authority.
        pub key_id: String = required(|field| field.text_up_to(1024).map(str::to_owned))
            .unwrap_or_default()
            .values("text")
            .example("f3Jq0kZ8"),
        /// HMAC key from the authority, in base64url.
        pub key_file: PathBuf = required(hmac_key_file).unwrap_or_default().values("file").example("eab.key"),
    }
}
