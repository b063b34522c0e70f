//! Selects a certificate by the server name that the client requests (SNI, RFC 6066 §3).

use std::{collections::HashMap, sync::Arc};

use proxy_config::certificate::Certificate;
use rustls::{
    SignatureScheme,
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};

/// Certificates indexed by server name. The first certificate is the default for a missing or unknown name.
#[derive(Debug, Default)]
pub(super) struct SniResolver {
    by_name: HashMap<String, Vec<Arc<Certificate>>>,
    default: Option<Arc<Certificate>>,
}

impl SniResolver {
    /// Adds a certificate for these names. Certificates that were added earlier take precedence.
    pub(super) fn add(&mut self, names: &[String], certificate: &Arc<Certificate>) {
        self.default.get_or_insert_with(|| Arc::clone(certificate));
        for name in names {
            self.by_name.entry(name.clone()).or_default().push(Arc::clone(certificate));
        }
    }

    /// Makes `certificate` the first choice for `name`, unless the current first choice expires later. A staging
    /// certificate is added only if the name has no certificate, because browsers do not trust it.
    pub(super) fn add_if_better(&mut self, name: &str, certificate: &Arc<Certificate>, is_staging: bool) {
        let replaces = |other: &Arc<Certificate>| !is_staging && other.not_after <= certificate.not_after;
        self.default.get_or_insert_with(|| Arc::clone(certificate));
        if self.find(name).and_then(<[_]>::first).is_none_or(replaces) {
            self.by_name.entry(name.into()).or_default().insert(0, Arc::clone(certificate));
        }
    }

    /// Selects a certificate for the name. If there are several (such as RSA and ECDSA), prefers the first with a
    /// signature scheme that the client supports.
    fn choose(&self, name: Option<&str>, schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let found = name.and_then(|name| self.find(&name.to_ascii_lowercase())).unwrap_or_default();
        let supported = found.iter().find(|certificate| certificate.key.key.choose_scheme(schemes).is_some());
        supported.or(found.first()).or(self.default.as_ref()).map(|certificate| Arc::clone(&certificate.key))
    }

    /// Looks up an exact name, then a wildcard. A wildcard matches exactly one label (RFC 9525 §6.3).
    fn find(&self, name: &str) -> Option<&[Arc<Certificate>]> {
        let wildcard = || self.by_name.get(&format!("*.{}", name.split_once('.')?.1));
        self.by_name.get(name).or_else(wildcard).map(Vec::as_slice)
    }
}

impl ResolvesServerCert for SniResolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.choose(hello.server_name(), hello.signature_schemes())
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ED25519, SignatureAlgorithm};
    use rustls::pki_types::PrivateKeyDer;

    use super::*;

    fn certificate(names: &[&str], algorithm: &'static SignatureAlgorithm) -> Arc<Certificate> {
        let key = KeyPair::generate_for(algorithm).unwrap();
        let params = CertificateParams::new(names.iter().map(ToString::to_string).collect::<Vec<_>>()).unwrap();
        let chain = vec![params.self_signed(&key).unwrap().der().clone()];
        Arc::new(Certificate::new(chain, PrivateKeyDer::try_from(key.serialize_der()).unwrap()).unwrap())
    }

    fn resolver(all: &[Arc<Certificate>]) -> SniResolver {
        let mut resolver = SniResolver::default();
        for certificate in all {
            resolver.add(&certificate.names, certificate);
        }
        resolver
    }

    #[test]
    fn managed_certificate_is_served_unless_a_file_expires_later() {
        let expiring = |names: &[&str], not_after| {
            let certificate = Arc::into_inner(certificate(names, &PKCS_ECDSA_P256_SHA256)).unwrap();
            Arc::new(Certificate { not_after, ..certificate })
        };
        let files = [expiring(&["old.example"], 1), expiring(&["*.new.example"], 3)];
        let managed = expiring(&["old.example", "a.new.example", "own.example"], 2);
        let mut names = resolver(&files);
        managed.names.iter().for_each(|name| names.add_if_better(name, &managed, false));
        for (name, expected) in
            [("old.example", &managed), ("a.new.example", &files[1]), ("own.example", &managed), ("other", &files[0])]
        {
            let chosen = names.choose(Some(name), &[SignatureScheme::ECDSA_NISTP256_SHA256]).unwrap();
            assert!(Arc::ptr_eq(&chosen, &expected.key), "{name}");
        }
    }

    #[test]
    fn selection_prefers_exact_name_then_wildcard_then_default() {
        let all = [
            certificate(&["first.example"], &PKCS_ECDSA_P256_SHA256),
            certificate(&["*.meet.example", "Meet.Example"], &PKCS_ECDSA_P256_SHA256),
            certificate(&["a.meet.example"], &PKCS_ECDSA_P256_SHA256),
        ];
        let names = resolver(&all);
        for (name, expected) in [
            (None, 0),
            (Some("unknown.example"), 0),
            (Some("localhost"), 0),
            (Some("meet.example"), 1),
            (Some("B.MEET.example"), 1),
            (Some("a.meet.example"), 2),
            (Some("x.a.meet.example"), 0),
        ] {
            let chosen = names.choose(name, &[SignatureScheme::ECDSA_NISTP256_SHA256]).unwrap();
            assert!(Arc::ptr_eq(&chosen, &all[expected].key), "{name:?}");
        }
    }

    #[test]
    fn selection_respects_client_signature_schemes() {
        let all =
            [certificate(&["meet.example"], &PKCS_ED25519), certificate(&["meet.example"], &PKCS_ECDSA_P256_SHA256)];
        let names = resolver(&all);
        for (scheme, expected) in [
            (SignatureScheme::ED25519, 0),
            (SignatureScheme::ECDSA_NISTP256_SHA256, 1),
            (SignatureScheme::RSA_PSS_SHA256, 0),
        ] {
            let chosen = names.choose(Some("meet.example"), &[scheme]).unwrap();
            assert!(Arc::ptr_eq(&chosen, &all[expected].key), "{scheme:?}");
        }
    }
}
