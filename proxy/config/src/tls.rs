//! The `tls` section.

use std::{net::SocketAddr, path::PathBuf};

use crate::{
    acme::Acme,
    manual::InExample,
    read::{
        listen::listeners,
        relays,
        tls::{VERSIONS, version},
    },
    relays::Relays,
    setting::{
        kinds::{boolean, choice, flatten, list, scalar, sections, switch},
        settings,
    },
};

settings! {
    /// The `tls` section: TLS termination for clients.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Tls {
        /// Listeners that accept only TLS. Plain HTTP receives 400.
        pub listen: Vec<SocketAddr> =
            listeners().default_text("required").haproxy("`bind … ssl`").example("0.0.0.0:8443"),
        /// Server certificates, which are selected by the server name (SNI).
        // The first is served to clients that send no server name or an unknown one.
        pub certificates: Vec<CertificateFiles> =
            sections(CertificateFiles::manual).default_text("required without `acme`").haproxy("`crt-list`"),
        /// Obtains and renews certificates [automatically](acme.md). By configuring this section, you accept the
        /// authority's terms of service.
        pub acme: Option<Acme> = switch(Acme::manual).haproxy("`acme`"),
        /// Minimum TLS version.
        // Every browser with WebRTC supports at least TLS 1.2.
        pub min_version: TlsVersion = choice(TlsVersion::Tls12, VERSIONS).parse_with(version).haproxy("`ssl-min-ver`"),
        /// Offers HTTP/2 to clients.
        // With HTTP/2, a browser loads the page's many files over one connection instead of six.
        pub http2: bool = boolean(true).haproxy("`alpn`"),
        /// TURN and TLS passthrough.
        pub relays: Relays = flatten(Relays::default(), Relays::manual).read_with(|s, _| relays::read(s)),
    }
}

settings! {
    /// The files of one certificate (`tls.certificates[]`). They are re-read periodically.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct CertificateFiles {
        /// The server certificate, followed by the intermediate certificates.
        pub chain: PathBuf = scalar()
            .values("PEM file")
            .default_text("required without `directory`")
            .haproxy("`crt`")
            .example("tls.crt"),
        /// The private key, in PKCS#8, PKCS#1 or SEC 1 format.
        pub key: PathBuf = scalar()
            .values("PEM file")
            .default_text("in `chain`, or else that path plus `.key`")
            .haproxy("`key`")
            .example("tls.key"),
        /// Server names for which this certificate is selected.
        // In lower case.
        pub names: Vec<String> = list(1000, |field| field.host_pattern())
            .values("names or wildcards")
            .default_text("the certificate's names")
            .haproxy("`crt-list`")
            .example("[meet.example.org]"),
        /// Loads up to 4096 certificates in alphabetical order. Subdirectories, hidden files and names ending in
        /// `.key`, `.issuer`, `.ocsp` or `.sctl` are skipped.
        // If it is set, `chain` and `key` are the path of the directory.
        pub directory: bool =
            scalar().values("directory").haproxy("`crt`").example("certs").in_example(InExample::SecondItem),
    }
}

/// Values of `tls.min_version`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsVersion {
    /// TLS 1.2 (RFC 5246).
    Tls12,
    /// TLS 1.3 (RFC 8446).
    Tls13,
}
