//! An issued certificate: its stored form, and the checks that it must pass before it replaces another.

use std::{ops::Range, sync::Arc, time::Duration};

use instant_acme::CertificateIdentifier;
use proxy_config::certificate::{Certificate, CertificateError};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime, pem::PemObject};
use serde::{Deserialize, Serialize};

use super::schedule::{self, Subject};

/// Seconds by which the authority's clock may be ahead of ours.
const MAX_CLOCK_SKEW: i64 = 300;
/// The error for a certificate that was not issued for this replica's request.
pub(super) const OTHER_KEY: &str = "it is for another key";

/// The first line of the stored file, as JSON. PEM readers ignore text before the first section (RFC 7468 §2).
#[derive(Debug, Serialize, Deserialize)]
struct Origin {
    ordered: Subject,
    /// Unix seconds.
    received: i64,
}

/// A certificate with its private key.
#[derive(Debug)]
pub(super) struct Issued {
    pub(super) certificate: Arc<Certificate>,
    /// The content of the stored file.
    pub(super) pem: Vec<u8>,
    /// `None` if the operator has supplied the file.
    origin: Option<Origin>,
}

impl Issued {
    /// Parses a stored file, which contains the chain and the key.
    pub(super) fn parse(pem: Vec<u8>) -> Result<Self, CertificateError> {
        let chain = CertificateDer::pem_slice_iter(&pem).collect::<Result<_, _>>().map_err(CertificateError::Pem)?;
        let key = PrivateKeyDer::from_pem_slice(&pem).map_err(|_| CertificateError::NoKey)?;
        let origin = pem.split(|byte| *byte == b'\n').next().and_then(|line| serde_json::from_slice(line).ok());
        Ok(Self { certificate: Arc::new(Certificate::new(chain, key)?), pem, origin })
    }

    /// Checks that a chain from the authority is the certificate that was ordered, and that clients can use it now.
    pub(super) fn accept(subject: &Subject, key: &str, chain: &str, now: i64) -> Result<Self, String> {
        let origin = serde_json::to_string(&Origin { ordered: subject.clone(), received: now });
        let origin = origin.map_err(|error| error.to_string())?;
        let issued = Self::parse(format!("{origin}\n{key}{chain}").into_bytes()).map_err(|error| match error {
            CertificateError::Mismatch => OTHER_KEY.to_owned(),
            other => format!("the response {other}"),
        })?;

        let Certificate { not_before, not_after, key, .. } = &*issued.certificate;
        if let Some(domain) = issued.missing_domain(subject) {
            return Err(format!("it is not valid for {domain}"));
        }
        if *not_after <= now || *not_before > now + MAX_CLOCK_SKEW {
            return Err("it is not valid at this machine's current time".into());
        }
        if let [leaf, issuer, ..] = key.cert.as_slice() {
            verify(leaf, issuer, now.max(*not_before)).map_err(|error| format!("its chain is invalid: {error}"))?;
        }

        Ok(issued)
    }

    pub(super) fn missing_domain<'a>(&self, subject: &'a Subject) -> Option<&'a String> {
        subject.domains.iter().find(|domain| !self.certificate.names.contains(domain))
    }

    /// Returns whether the certificate satisfies the configuration, so that it only needs its regular renewal.
    pub(super) fn is_for(&self, subject: &Subject) -> bool {
        self.missing_domain(subject).is_none()
            && self.origin.as_ref().is_none_or(|origin| origin.ordered.directory == subject.directory)
    }

    /// Returns whether each name of this certificate is covered by a certificate in `current` from the same authority.
    pub(super) fn is_superseded_by(&self, current: &[&Self]) -> bool {
        let has_same_authority = |other: &Self| match (&self.origin, &other.origin) {
            (Some(own), Some(other)) => own.ordered.directory == other.ordered.directory,
            _ => true,
        };
        let is_covered = |name| current.iter().any(|it| has_same_authority(it) && it.certificate.names.contains(name));

        self.certificate.names.iter().all(is_covered)
    }

    /// Returns whether a staging authority has issued the certificate.
    pub(super) fn is_staging(&self) -> bool {
        self.origin.as_ref().is_some_and(|origin| origin.ordered.is_staging())
    }

    /// Returns the start of the usable lifetime: the time of receipt if it is known, or else `notBefore`. Authorities
    /// backdate `notBefore`, which would distort the renewal time of a short-lived certificate.
    pub(super) fn start(&self) -> i64 {
        self.origin.as_ref().map_or(self.certificate.not_before, |origin| origin.received)
    }

    /// Returns the renewal time to use if the authority provides no renewal information.
    pub(super) fn renew_at(&self) -> i64 {
        schedule::renewal_time(self.start(), self.certificate.not_after, self.jitter())
    }

    /// Returns the time to renew if the authority suggests this window.
    pub(super) fn renew_within(&self, window: Range<i64>) -> i64 {
        schedule::suggested_time(self.start(), self.certificate.not_after, window, self.jitter())
    }

    /// Returns the random part of the renewal time. It is a hash of the certificate, so restarts do not change it.
    fn jitter(&self) -> u32 {
        let [a, b, c, d, ..] = *blake3::hash(&self.pem).as_bytes();
        u32::from_le_bytes([a, b, c, d])
    }

    /// Returns the identifier for renewal information (RFC 9773 §4.1).
    pub(super) fn identifier(&self) -> Option<CertificateIdentifier<'static>> {
        self.certificate.identifier().map(|(key, serial)| CertificateIdentifier::new(key.into(), serial.into()))
    }
}

/// Verifies a server certificate against its issuer. The root is not checked, because staging and private authorities
/// are not in the trust store.
fn verify(leaf: &CertificateDer<'_>, issuer: &CertificateDer<'_>, time: i64) -> Result<(), webpki::Error> {
    let anchors = [webpki::anchor_from_trusted_cert(issuer)?];
    let time = UnixTime::since_unix_epoch(Duration::from_secs(time.unsigned_abs()));
    let leaf = webpki::EndEntityCert::try_from(leaf)?;
    let usage = webpki::KeyUsage::server_auth();
    match leaf.verify_for_usage(webpki::ALL_VERIFICATION_ALGS, &anchors, &[], time, usage, None, None) {
        // An unsupported signature algorithm is accepted, because clients may support it.
        Ok(_)
        | Err(
            webpki::Error::UnsupportedSignatureAlgorithmContext(_)
            | webpki::Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_),
        ) => Ok(()),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use rcgen::{CertificateParams, CertifiedIssuer, KeyPair, date_time_ymd};

    use super::*;

    /// 2027-01-15
    const NOW: i64 = 1_800_000_000;

    pub(crate) fn subject() -> Subject {
        Subject::new("https://ca.example/directory", &["meet.example".into(), "www.example".into()])
    }

    fn authority() -> CertifiedIssuer<'static, KeyPair> {
        CertifiedIssuer::self_signed(
            CertificateParams::default(),
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
        )
        .unwrap()
    }

    fn params(names: &[String], years: [i32; 2]) -> CertificateParams {
        let mut params = CertificateParams::new(names).unwrap();
        [params.not_before, params.not_after] = years.map(|year| date_time_ymd(year, 1, 1));
        params
    }

    pub(crate) fn issued() -> Issued {
        let (key, authority) = (KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(), authority());
        let leaf = params(&subject().domains, [2027, 2028]).signed_by(&key, &authority).unwrap();
        Issued::accept(&subject(), &key.serialize_pem(), &(leaf.pem() + &authority.pem()), NOW).unwrap()
    }

    #[test]
    fn wrong_certificates_are_rejected() {
        let (key, issuer, domains) =
            (KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(), authority(), subject().domains);
        let leaf = |names, years, key: &KeyPair| params(names, years).signed_by(key, &issuer).unwrap().pem();
        let correct = leaf(&domains, [2027, 2028], &key);
        for (chain, expected) in [
            (
                leaf(&domains, [2027, 2028], &KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap()),
                "for another key",
            ),
            (leaf(&domains[..1], [2027, 2028], &key), "not valid for www.example"),
            (leaf(&domains, [2026, 2027], &key), "current time"),
            (leaf(&domains, [2028, 2029], &key), "current time"),
            (correct.clone() + &authority().pem(), "chain is invalid"),
            (correct[..200].to_owned(), "not valid PEM"),
            ("<html>maintenance</html>".to_owned(), "has no certificate"),
        ] {
            let error = Issued::accept(&subject(), &key.serialize_pem(), &chain, NOW).unwrap_err();
            assert!(error.contains(expected), "{expected}: {error}");
        }
    }

    #[test]
    fn stored_certificate_keeps_its_subject_and_renewal_time() {
        let issued = issued();
        let stored = Issued::parse(issued.pem.clone()).unwrap();
        assert_eq!((stored.start(), stored.renew_at()), (NOW, issued.renew_at()));
        assert!(stored.is_for(&subject()));
        let staging = Subject { directory: "https://staging.example/".into(), ..subject() };
        let fewer = Subject { domains: vec!["meet.example".into()], ..subject() };
        assert!(!stored.is_for(&staging) && stored.is_for(&fewer));

        let without_origin = issued.pem.splitn(2, |byte| *byte == b'\n').nth(1).unwrap();
        let supplied = Issued::parse(without_origin.to_vec()).unwrap();
        assert!(supplied.is_for(&staging) && supplied.is_for(&fewer));
        assert!(!supplied.is_for(&Subject { domains: vec!["other.example".into()], ..subject() }));
    }
}
