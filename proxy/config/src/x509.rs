//! Certificate fields that rustls does not expose, or not for every X.509 version (RFC 5280 §4.1).

use x509_parser::{
    asn1_rs::{Any, Class},
    oid_registry::OID_PKIX_ACCESS_DESCRIPTOR_CA_ISSUERS,
    prelude::{FromDer, ParsedExtension, X509Certificate, X509Version},
};

/// The fields between a certificate's optional version and its public key: the serial number, the signature algorithm,
/// the issuer, the validity and the subject.
const FIELDS_BEFORE_KEY: usize = 5;

fn parse(certificate: &[u8]) -> Option<X509Certificate<'_>> {
    X509Certificate::from_der(certificate).ok().map(|(_, parsed)| parsed)
}

/// `notBefore` and `notAfter` in Unix seconds, or `None` if the certificate is malformed.
pub(crate) fn validity(certificate: &[u8]) -> Option<(i64, i64)> {
    let validity = parse(certificate)?.tbs_certificate.validity;
    Some((validity.not_before.timestamp(), validity.not_after.timestamp()))
}

/// The DER-encoded `SubjectPublicKeyInfo`, or `None` if the certificate is malformed. The other fields are skipped
/// without being parsed, because they do not matter in a certificate that is pinned or not verified.
pub(crate) fn public_key(certificate: &[u8]) -> Option<&[u8]> {
    let (_, whole) = Any::from_der(certificate).ok()?;
    let (_, signed) = Any::from_der(whole.data).ok()?;
    let (after_first, first) = Any::from_der(signed.data).ok()?;

    let has_version = first.class() == Class::ContextSpecific;
    let mut rest = if has_version { after_first } else { signed.data };
    for _ in 0..FIELDS_BEFORE_KEY {
        (rest, _) = Any::from_der(rest).ok()?;
    }

    let (after_key, _) = Any::from_der(rest).ok()?;
    rest.strip_suffix(after_key)
}

/// The authority key identifier and the serial number, or `None` if the certificate lacks the former.
pub(crate) fn identifier(certificate: &[u8]) -> Option<(&[u8], &[u8])> {
    let fields = parse(certificate)?.tbs_certificate;
    let authority = fields.iter_extensions().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(authority) => authority.key_identifier.as_ref(),
        _ => None,
    })?;

    Some((authority.0, fields.raw_serial()))
}

/// The DER-encoded name of the issuer, if the certificate says where to download the issuer's certificate (RFC 5280
/// §4.2.2.1). Those of public authorities do.
pub(crate) fn downloadable_issuer(certificate: &[u8]) -> Option<Vec<u8>> {
    let fields = parse(certificate)?.tbs_certificate;
    let has_link = fields.iter_extensions().any(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityInfoAccess(links) => {
            links.iter().any(|link| link.access_method == OID_PKIX_ACCESS_DESCRIPTOR_CA_ISSUERS)
        }
        _ => false,
    });

    (has_link && fields.issuer != fields.subject).then(|| fields.issuer.as_raw().to_vec())
}

/// The DER-encoded name of the subject.
pub(crate) fn subject(certificate: &[u8]) -> Option<Vec<u8>> {
    Some(parse(certificate)?.subject().as_raw().to_vec())
}

/// The X.509 version if it is 1 or 2. Such certificates have no extensions, and webpki rejects them.
pub(crate) fn legacy_version(certificate: &[u8]) -> Option<u8> {
    match parse(certificate)?.version() {
        X509Version::V1 => Some(1),
        X509Version::V2 => Some(2),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn certificate() -> Vec<u8> {
        let mut params = rcgen::CertificateParams::new(vec!["meet.example".into()]).unwrap();
        params.not_before = rcgen::date_time_ymd(2000, 3, 1);
        params.not_after = rcgen::date_time_ymd(9999, 12, 31);
        params.serial_number = Some(0x80.into());
        params.key_identifier_method = rcgen::KeyIdMethod::PreSpecified(vec![1, 2, 3]);
        params.use_authority_key_identifier_extension = true;

        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        params.self_signed(&key).unwrap().der().to_vec()
    }

    #[test]
    fn fields_are_read() {
        let der = certificate();

        assert_eq!(validity(&der), Some((951_868_800, 253_402_214_400)));
        // RFC 9773 §4.1 needs the serial number as it is encoded, with its leading zero.
        assert_eq!(identifier(&der), Some((&[1, 2, 3][..], &[0, 0x80][..])));
        assert_eq!(legacy_version(&der), None);
    }

    #[test]
    fn public_key_is_read_despite_an_impossible_date() {
        let mut der = certificate();
        let key = parse(&der).unwrap().public_key().raw.to_vec();

        let date = der.windows(8).position(|text| text == b"99991231").unwrap();
        der[date..date + 8].copy_from_slice(b"99990230");

        assert_eq!(validity(&der), None);
        assert_eq!(public_key(&der), Some(&key[..]));
    }

    #[test]
    fn truncated_certificate_is_rejected() {
        let der = certificate();

        for length in 0..der.len() {
            assert_eq!(public_key(&der[..length]), None);
        }
    }
}
