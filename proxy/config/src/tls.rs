//! The `tls` section.

use std::{net::SocketAddr, path::PathBuf};

use crate::{acme::Acme, relays::Relays};

/// The `tls` section: TLS termination for clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tls {
    /// Listen addresses that use TLS; never empty.
    pub listen: Vec<SocketAddr>,
    /// Server certificates; empty only with `acme`. The first is served to clients that send no SNI name or an unknown
    /// one.
    pub certificates: Vec<CertificateFiles>,
    /// Automatic certificates; `None` disables them.
    pub acme: Option<Acme>,
    /// Minimum TLS version. Default 1.2.
    pub min_version: TlsVersion,
    /// Whether to offer HTTP/2. Default `true`.
    pub http2: bool,
    /// TURN and TLS passthrough.
    pub relays: Relays,
}

/// The files of one certificate (`tls.certificates[]`). They are re-read periodically.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateFiles {
    /// PEM file with the chain, server certificate first. If `directory` is set, this is the path of the directory.
    pub chain: PathBuf,
    /// PEM file with the private key in PKCS#8, PKCS#1 or SEC 1 format. It may be the same file as `chain`. If
    /// `directory` is set, this is the path of the directory.
    pub key: PathBuf,
    /// Lower-case SNI names for which the certificate is served. If empty, the names in the certificate are used.
    pub names: Vec<String>,
    /// Whether the entry stands for all certificates in the directory `chain`.
    pub directory: bool,
}

/// Values of `tls.min_version`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsVersion {
    /// TLS 1.2 (RFC 5246).
    Tls12,
    /// TLS 1.3 (RFC 8446).
    Tls13,
}
