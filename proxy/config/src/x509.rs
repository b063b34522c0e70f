//! Certificate fields that rustls does not expose, or not for every X.509 version (RFC 5280 §4.1).

use jiff::civil::{Date, date};

/// DER tags (X.690 §8): universal types, and the explicit `[0]` before a certificate's version.
const INTEGER: u8 = 0x02;
const SEQUENCE: u8 = 0x30;
const VERSION: u8 = 0xa0;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
const OCTET_STRING: u8 = 0x04;
/// The tags of `extensions` in a certificate, and of `keyIdentifier` in an authority key identifier.
const EXTENSIONS: u8 = 0xa3;
const KEY_IDENTIFIER: u8 = 0x80;
/// The encoded object identifier 2.5.29.35.
const AUTHORITY_KEY_IDENTIFIER: &[u8] = b"\x06\x03\x55\x1d\x23";

/// The fields of a `TBSCertificate` that Roompin reads.
struct Fields<'a> {
    /// The content of `version`, which version 1 omits.
    version: Option<&'a [u8]>,
    serial: &'a [u8],
    validity: &'a [u8],
    /// `subjectPublicKeyInfo`, including its tag and length.
    public_key: &'a [u8],
    /// Everything after the public key.
    extensions: &'a [u8],
}

fn fields(certificate: &[u8]) -> Option<Fields<'_>> {
    let (whole, _) = expect(certificate, SEQUENCE)?;
    let (signed, _) = expect(whole, SEQUENCE)?;
    let (version, rest) = expect(signed, VERSION).map_or((None, signed), |(version, rest)| (Some(version), rest));
    let (serial, rest) = expect(rest, INTEGER)?;
    let (_algorithm, rest) = expect(rest, SEQUENCE)?;
    let (_issuer, rest) = expect(rest, SEQUENCE)?;
    let (validity, rest) = expect(rest, SEQUENCE)?;
    let (_subject, rest) = expect(rest, SEQUENCE)?;
    let (_, extensions) = expect(rest, SEQUENCE)?;
    Some(Fields { version, serial, validity, public_key: &rest[..rest.len() - extensions.len()], extensions })
}

/// `notBefore` in Unix seconds, or `None` if the certificate is malformed.
pub(crate) fn not_before(certificate: &[u8]) -> Option<i64> {
    let (tag, not_before, _) = element(fields(certificate)?.validity)?;
    time(tag, not_before)
}

/// `notAfter` in Unix seconds, or `None` if the certificate is malformed.
pub(crate) fn not_after(certificate: &[u8]) -> Option<i64> {
    let (_, _not_before, rest) = element(fields(certificate)?.validity)?;
    let (tag, not_after, _) = element(rest)?;
    time(tag, not_after)
}

/// The DER-encoded `SubjectPublicKeyInfo`, or `None` if the certificate is malformed.
pub(crate) fn public_key(certificate: &[u8]) -> Option<&[u8]> {
    Some(fields(certificate)?.public_key)
}

/// The authority key identifier and the serial number, or `None` if the certificate lacks the former.
pub(crate) fn identifier(certificate: &[u8]) -> Option<(&[u8], &[u8])> {
    let Fields { serial, extensions, .. } = fields(certificate)?;
    let (mut list, _) = expect(expect(extensions, EXTENSIONS)?.0, SEQUENCE)?;

    loop {
        let (extension, rest) = expect(list, SEQUENCE)?;
        if let Some(value) = extension.strip_prefix(AUTHORITY_KEY_IDENTIFIER) {
            let (content, _) = expect(expect(value, OCTET_STRING)?.0, SEQUENCE)?;
            return Some((expect(content, KEY_IDENTIFIER)?.0, serial));
        }
        list = rest;
    }
}

/// The X.509 version if it is 1 or 2. Such certificates have no extensions, and webpki rejects them.
pub(crate) fn legacy_version(certificate: &[u8]) -> Option<u8> {
    match fields(certificate)?.version {
        None | Some([INTEGER, 1, 0]) => Some(1),
        Some([INTEGER, 1, 1]) => Some(2),
        Some(_) => None,
    }
}

/// Returns the content of the first element and the remaining bytes, if the element has the given tag.
fn expect(bytes: &[u8], wanted: u8) -> Option<(&[u8], &[u8])> {
    let (tag, content, rest) = element(bytes)?;
    (tag == wanted).then_some((content, rest))
}

/// Splits off the first element and returns its tag, its content and the remaining bytes. DER only has definite
/// lengths.
fn element(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&[tag, short], rest) = bytes.split_first_chunk()?;
    let (length, rest) = match short {
        0..=0x7f => (usize::from(short), rest),
        0x81..=0x84 => {
            let (digits, rest) = rest.split_at_checked(usize::from(short & 0x7f))?;
            (digits.iter().fold(0, |length, &digit| length << 8 | usize::from(digit)), rest)
        }
        _ => return None,
    };
    let (content, rest) = rest.split_at_checked(length)?;
    Some((tag, content, rest))
}

/// Parses `YYMMDDhhmmssZ` or `YYYYMMDDhhmmssZ` into Unix seconds.
fn time(tag: u8, text: &[u8]) -> Option<i64> {
    let (year_digits, text) = match tag {
        UTC_TIME => text.split_at_checked(2)?,
        GENERALIZED_TIME => text.split_at_checked(4)?,
        _ => return None,
    };
    let year = match (tag, number(year_digits)?) {
        // RFC 5280 §4.1.2.5.1.
        (UTC_TIME, year @ 50..) => 1900 + year,
        (UTC_TIME, year) => 2000 + year,
        (_, year) => year,
    };

    let (digits, zone) = text.split_at_checked(10)?;
    if zone != b"Z" {
        return None;
    }

    let mut parts = digits.chunks_exact(2).map(number);
    let mut next = |range: std::ops::RangeInclusive<i64>| parts.next()?.filter(|part| range.contains(part));
    let month = next(1..=12)?;
    let day = next(1..=31)?;
    let hour = next(0..=23)?;
    let minute = next(0..=59)?;
    let second = next(0..=60)?;

    let day = Date::new(year.try_into().ok()?, month.try_into().ok()?, day.try_into().ok()?).ok()?;
    // `jiff::Timestamp` cannot represent 99991231235959Z, which means "no expiry" (RFC 5280 §4.1.2.5).
    Some(day.duration_since(date(1970, 1, 1)).as_secs() + hour * 3600 + minute * 60 + second)
}

fn number(digits: &[u8]) -> Option<i64> {
    let all = digits.iter().all(u8::is_ascii_digit);
    all.then(|| digits.iter().fold(0, |number, digit| number * 10 + i64::from(digit - b'0')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn der_times_are_parsed() {
        for (tag, text, expected) in [
            (UTC_TIME, "700101000000Z", Some(0)),
            (UTC_TIME, "261121222000Z", Some(1_795_299_600)),
            (UTC_TIME, "491231235959Z", Some(2_524_607_999)),
            (UTC_TIME, "500101000000Z", Some(-631_152_000)),
            (GENERALIZED_TIME, "20240229120000Z", Some(1_709_208_000)),
            (GENERALIZED_TIME, "20000301000000Z", Some(951_868_800)),
            (GENERALIZED_TIME, "99991231235959Z", Some(253_402_300_799)),
            (UTC_TIME, "261321222000Z", None),
            (UTC_TIME, "260229120000Z", None),
            (UTC_TIME, "2611212220Z", None),
            (UTC_TIME, "261121222000+0100", None),
            (INTEGER, "261121222000Z", None),
        ] {
            assert_eq!(time(tag, text.as_bytes()), expected, "{text}");
        }
    }

    #[test]
    fn not_after_returns_the_expiry_time() {
        let mut params = rcgen::CertificateParams::new(vec!["meet.example".into()]).unwrap();
        params.not_after = rcgen::date_time_ymd(2031, 2, 3);
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let certificate = params.self_signed(&key).unwrap();
        let at = not_after(certificate.der()).unwrap();
        assert_eq!(at, time(GENERALIZED_TIME, b"20310203000000Z").unwrap());
        for length in 0..certificate.der().len() {
            // A certificate that is truncated at any point yields `None` and does not panic.
            assert_eq!(not_after(&certificate.der()[..length]), None);
        }
    }

    /// Random bytes would fail at the first tag, so the input is a real certificate with one changed byte.
    #[test]
    fn damaged_certificate_is_read_or_rejected() {
        let mut params = rcgen::CertificateParams::new(vec!["meet.example".into()]).unwrap();
        params.use_authority_key_identifier_extension = true;
        let certificate =
            params.self_signed(&rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap()).unwrap();

        let mut outcomes = std::collections::BTreeSet::new();
        for position in 0..certificate.der().len() {
            let mut der = certificate.der().to_vec();
            for byte in 0..=u8::MAX {
                der[position] = byte;
                let has_key = public_key(&der).is_some();
                outcomes.insert([
                    has_key,
                    not_before(&der).is_some(),
                    not_after(&der).is_some(),
                    identifier(&der).is_some(),
                ]);
            }
        }

        // Damage has reached each field, and a damaged field does not hide the others.
        for field in 1..4 {
            assert!(outcomes.contains(&std::array::from_fn(|index| index != field)), "{field}: {outcomes:?}");
        }
        assert!(outcomes.contains(&[true; 4]) && outcomes.contains(&[false; 4]), "{outcomes:?}");
    }
}
