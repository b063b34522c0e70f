//! Certificate fields that rustls does not expose, or not for every X.509 version (RFC 5280 §4.1).

use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate, X509Version};

fn parse(certificate: &[u8]) -> Option<X509Certificate<'_>> {
    X509Certificate::from_der(certificate).ok().map(|(_, parsed)| parsed)
}

/// `notBefore` and `notAfter` in Unix seconds, or `None` if the certificate is malformed.
pub(crate) fn validity(certificate: &[u8]) -> Option<(i64, i64)> {
    let validity = parse(certificate)?.tbs_certificate.validity;
    Some((validity.not_before.timestamp(), validity.not_after.timestamp()))
}

/// The DER-encoded `SubjectPublicKeyInfo`, or `None` if the certificate is malformed.
pub(crate) fn public_key(certificate: &[u8]) -> Option<&[u8]> {
    Some(parse(certificate)?.tbs_certificate.subject_pki.raw)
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
    fn truncated_certificate_is_rejected() {
        let der = certificate();

        for length in 0..der.len() {
            assert_eq!(public_key(&der[..length]), None);
        }
    }
}
