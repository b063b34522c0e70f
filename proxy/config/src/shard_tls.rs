//! Builds the TLS client configuration and certificate verifier from `shards.tls`.

use std::{
    cell::OnceCell,
    path::{Path, PathBuf},
    sync::Arc,
};

use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, NamedGroup, OtherError, PeerMisbehaved,
    RootCertStore, SignatureScheme,
    client::{
        VerifierBuilderError, WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{CryptoProvider, verify_tls13_signature_with_raw_key},
    pki_types::{CertificateDer, DnsName, ServerName, SubjectPublicKeyInfoDer, UnixTime},
};

use crate::{ShardTls, Shards, certificate, x509};

/// Error in the `tls` settings of shards or of a route. The message does not name the [field](Self::field).
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the variants")]
pub enum ClientTlsError {
    #[error("{}: {source}", .path.display())]
    CaFile { path: PathBuf, source: certificate::CertificateError },
    #[error("has a certificate that cannot be used: {0}")]
    CaCertificate(#[source] Error),
    #[error(transparent)]
    Verifier(VerifierBuilderError),
    #[error("the system trust store has no CA certificates; set ca")]
    EmptyTrustStore,
    #[error("must be a DNS name or an IP address")]
    InvalidName,
    #[error("must be a DNS name")]
    InvalidSni,
    #[error(transparent)]
    ProtocolVersions(Error),
}

impl ClientTlsError {
    /// Returns the name of the field that causes the error.
    pub fn field(&self) -> &'static str {
        match self {
            Self::CaFile { .. } | Self::CaCertificate(_) | Self::Verifier(_) => "ca",
            Self::EmptyTrustStore | Self::InvalidName => "name",
            Self::InvalidSni => "sni",
            Self::ProtocolVersions(_) => "verify",
        }
    }
}

/// The settings in `shards.tls` have become unusable since they were validated.
#[derive(Debug, thiserror::Error)]
#[error("shards.tls.{}: {source}", .source.field())]
pub struct ShardTlsError {
    source: ClientTlsError,
}

/// The system's CA certificates. They are read on first use, which takes several milliseconds.
#[derive(Debug, Default)]
pub struct TrustStore(OnceCell<Arc<RootCertStore>>);

impl TrustStore {
    /// Returns the certificates, or `None` if the system has none.
    fn roots(&self) -> Option<Arc<RootCertStore>> {
        let roots = self.0.get_or_init(|| {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
            Arc::new(roots)
        });
        (!roots.is_empty()).then(|| Arc::clone(roots))
    }
}

/// TLS client configuration for connections to shards.
#[derive(Debug)]
pub struct ClientTls {
    /// The trusted certificates and the offered protocols.
    pub config: Arc<ClientConfig>,
    /// Server name to send as SNI: `sni`, or else `name`. The verifier checks `name` regardless of this value.
    pub name: Option<ServerName<'static>>,
}

impl ClientTls {
    /// Builds the TLS configuration from validated settings. This can still fail, because files may have been deleted
    /// since validation.
    ///
    /// # Errors
    /// The same as for [`Self::new`].
    pub fn from_shards(shards: &Shards) -> Result<Option<Self>, ShardTlsError> {
        shards.tls.as_ref().map(Self::new).transpose().map_err(|source| ShardTlsError { source })
    }

    /// Builds the TLS configuration and reads the CA certificates.
    ///
    /// # Errors
    /// Fails if a name is invalid, or if the CA certificates are missing or unusable.
    pub fn new(settings: &ShardTls) -> Result<Self, ClientTlsError> {
        Self::with_trust_store(settings, &TrustStore::default())
    }

    /// Like [`Self::new`], for one of many configurations that may need the system's CA certificates.
    ///
    /// # Errors
    /// The same as for [`Self::new`].
    pub fn with_trust_store(settings: &ShardTls, system: &TrustStore) -> Result<Self, ClientTlsError> {
        // P-384 costs a server with OpenSSL 3.0 several times as much as the other groups.
        let mut provider = certificate::provider();
        provider.kx_groups.sort_by_key(|group| group.name() == NamedGroup::secp384r1);
        let provider = Arc::new(provider);

        let known = settings.ca.as_deref().map_or(Ok(Vec::new()), read)?;
        let chain = match settings.verify {
            false => None,
            true => {
                let roots = if settings.ca.is_some() { Arc::new(root_store(&known)?) } else { system_roots(system)? };
                let chain = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider)).build();
                Some(chain.map_err(ClientTlsError::Verifier)?)
            }
        };

        let name = settings.name.clone().map(ServerName::try_from).transpose();
        let name = name.map_err(|_| ClientTlsError::InvalidName)?;
        let sni = settings.sni.clone().map(DnsName::try_from).transpose();
        let sni = sni.map_err(|_| ClientTlsError::InvalidSni)?.map(ServerName::DnsName);

        let verifier = Verifier { provider: Arc::clone(&provider), chain, pinned: known, name: name.clone() };
        let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let config = config.map_err(ClientTlsError::ProtocolVersions)?;
        let mut config = config.dangerous().with_custom_certificate_verifier(Arc::new(verifier)).with_no_client_auth();
        config.alpn_protocols = settings.alpn.iter().map(|protocol| protocol.as_bytes().to_vec()).collect();
        Ok(Self { config: Arc::new(config), name: sni.or(name) })
    }
}

fn read(path: &Path) -> Result<Vec<CertificateDer<'static>>, ClientTlsError> {
    certificate::read_chain(path).map_err(|source| ClientTlsError::CaFile { path: path.into(), source })
}

fn root_store(authorities: &[CertificateDer<'static>]) -> Result<RootCertStore, ClientTlsError> {
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority.clone()).map_err(ClientTlsError::CaCertificate)?;
    }
    Ok(roots)
}

fn system_roots(system: &TrustStore) -> Result<Arc<RootCertStore>, ClientTlsError> {
    system.roots().ok_or(ClientTlsError::EmptyTrustStore)
}

/// Error for a shard certificate whose X.509 version is too old for chain verification.
#[derive(Debug, thiserror::Error)]
#[error(
    "cannot verify an X.509 version {0} certificate; use a version 3 certificate with a subjectAltName, or add \
     this certificate itself to shards.tls.ca"
)]
struct LegacyVersion(u8);

/// Returns the public key that must have signed the handshake. It is extracted here because rustls would parse the
/// whole certificate, and reject version 1 and unknown critical extensions even if the certificate is pinned or
/// verification is off.
fn public_key<'a>(certificate: &'a CertificateDer<'_>) -> Result<SubjectPublicKeyInfoDer<'a>, Error> {
    Ok(x509::public_key(certificate).ok_or(CertificateError::BadEncoding)?.into())
}

/// Verifies a shard's certificate and handshake signature.
#[derive(Debug)]
struct Verifier {
    provider: Arc<CryptoProvider>,
    /// Chain verifier. If `None`, every certificate is accepted.
    chain: Option<Arc<WebPkiServerVerifier>>,
    /// Certificates that are accepted without chain verification. Self-signed certificates are often marked as CAs,
    /// which webpki rejects in a server certificate.
    pinned: Vec<CertificateDer<'static>>,
    /// Name that the certificate must be valid for. If `None`, any name is accepted.
    name: Option<ServerName<'static>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let accepted = Ok(ServerCertVerified::assertion());
        let Some(chain) = &self.chain else { return accepted };
        if self.pinned.iter().any(|known| known == end_entity) {
            return accepted;
        }

        if let Some(version) = x509::legacy_version(end_entity) {
            // Avoid `InvalidCertificate`, which would display the cause in its `Debug` form.
            return Err(Error::Other(OtherError(Arc::new(LegacyVersion(version)))));
        }

        let server_name = self.name.as_ref().unwrap_or(server_name);
        match chain.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now) {
            // The name is verified last, so this error means that the rest of the chain is valid.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.name.is_none() => accepted,
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // rustls has no raw-key function for TLS 1.2. In that version an ECDSA scheme does not name the curve, so it
        // maps to several algorithms, of which at most one fits the key.
        let mut schemes = self.provider.signature_verification_algorithms.mapping.iter();
        let (_, algorithms) = schemes
            .find(|(scheme, _)| *scheme == signed.scheme)
            .ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;

        let key = public_key(certificate)?;
        let key = webpki::RawPublicKeyEntity::try_from(&key).map_err(|_| CertificateError::BadEncoding)?;
        match algorithms.iter().any(|algorithm| key.verify_signature(*algorithm, message, signed.signature()).is_ok()) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature_with_raw_key(message, &public_key(certificate)?, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
