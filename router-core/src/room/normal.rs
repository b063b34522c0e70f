//! Normalisation of room names.
//!
//! The same name can arrive raw, percent-encoded or doubly encoded: in jitsi-meet, `getBackendSafeRoomName` encodes it
//! and `URL.searchParams.append` encodes it again, whereas Jigasi, JaaS and older clients concatenate strings.
//! Composed, decomposed, full-width and upper-case letters all refer to the same room, because jitsi-meet applies NFKC
//! (Unicode TR15) and lower-casing before it contacts the shard.

use std::borrow::Cow;

use percent_encoding::percent_decode;
use unicode_normalization::{IsNormalized, UnicodeNormalization, is_nfkc_quick};

/// Maximum rounds of percent-decoding. Clients encode twice, and an intermediate proxy may encode once more.
const MAX_DECODE_ROUNDS: usize = 3;

/// Maximum rounds of NFKC and lower-casing. In current Unicode, two reach the fixed point and a third detects it.
const MAX_FOLD_ROUNDS: usize = 4;

/// The meaning of `+`: a space in a query (WHATWG URL, `application/x-www-form-urlencoded`), and a literal in a path
/// (RFC 3986 §3.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Plus {
    Space,
    Literal,
}

/// Normalises a raw name from a request.
pub(super) fn name(raw: &[u8], plus: Plus) -> String {
    // Fast path for most names: nothing to decode, and only one allocation.
    let plain = |&b: &u8| b.is_ascii() && b != b'%' && b != b'+';
    if raw.iter().all(plain)
        && let Ok(text) = std::str::from_utf8(raw)
    {
        return text.to_ascii_lowercase();
    }

    let decoded = decode(raw, plus);
    let folded = fold(decoded.clone().into_owned());
    // NFKC turns the full-width `％41` into `%41`, which must be decoded too.
    if count_percent_signs(&folded) == count_percent_signs(&decoded) {
        folded
    } else {
        fold(decode(folded.as_bytes(), Plus::Literal).into_owned())
    }
}

fn count_percent_signs(text: &str) -> usize {
    text.bytes().filter(|&b| b == b'%').count()
}

/// Normalises the path segment that holds the tenant. An encoded slash also separates segments, and the last one is
/// used.
pub(super) fn tenant(segment: &[u8]) -> String {
    let mut name = name(segment, Plus::Literal);
    if name.contains('/') {
        name = name.split('/').rfind(|part| !part.is_empty()).unwrap_or_default().to_owned();
    }
    name
}

/// Percent-decodes until nothing changes. A round that produces invalid UTF-8 is discarded, so a lone `%E9` stays
/// literal.
fn decode(raw: &[u8], plus: Plus) -> Cow<'_, str> {
    let mut text = text(raw);
    for round in 0..MAX_DECODE_ROUNDS {
        let spaced = if round == 0 && plus == Plus::Space && text.contains('+') {
            Cow::Owned(text.replace('+', " "))
        } else {
            Cow::Borrowed(text.as_ref())
        };
        match percent_decode(spaced.as_bytes()).decode_utf8() {
            Ok(decoded) if decoded != text => text = Cow::Owned(decoded.into_owned()),
            _ => break,
        }
    }
    text
}

/// Converts bytes to text. Bytes that are invalid UTF-8 are percent-encoded, as in an IRI (RFC 3987 §3.1).
fn text(raw: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = std::str::from_utf8(raw) {
        return Cow::Borrowed(text);
    }

    let mut text = String::with_capacity(raw.len() * 2);
    for chunk in raw.utf8_chunks() {
        text.push_str(chunk.valid());
        for &byte in chunk.invalid() {
            text.push_str(percent_encoding::percent_encode_byte(byte));
        }
    }
    Cow::Owned(text)
}

/// Applies NFKC and lower-casing until nothing changes. One round is not enough: `J̌` has no composed form, but its
/// lower case composes to `ǰ`.
fn fold(mut text: String) -> String {
    for _ in 0..MAX_FOLD_ROUNDS {
        if text.is_ascii() {
            text.make_ascii_lowercase();
            break;
        }

        let folded = nfkc(&text).to_lowercase();
        if folded == text {
            break;
        }
        text = folded;
    }
    text
}

fn nfkc(text: &str) -> Cow<'_, str> {
    match is_nfkc_quick(text.chars()) {
        IsNormalized::Yes => Cow::Borrowed(text),
        _ => Cow::Owned(text.nfkc().collect()),
    }
}
