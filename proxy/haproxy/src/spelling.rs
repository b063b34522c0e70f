//! Conversion between stick table keys and room names.
//!
//! HAProxy uses the raw text of the request as the stick table key, so a room has one key for each way in which clients
//! encode its name, whereas Roompin has a single key. To find the room, a stick table key is normalised in the same way
//! as a request. The reverse conversion yields one key per encoding in use: jitsi-meet percent-encodes the name twice,
//! while Jigasi and older clients encode it once (see `router_core::room`).

use std::fmt::Write as _;

use proxy_config::HaproxyKey;
use router_core::room::{MAX_RAW_NAME, Request, RoomName, Target, classify};

/// Punctuation that browsers leave unencoded in a URI component (ECMA-262, `encodeURIComponent`).
const PLAIN_IN_NAMES: &[u8] = b"-_.!~*'()";
/// Punctuation that browsers leave unencoded in a form (WHATWG URL, `application/x-www-form-urlencoded`).
const PLAIN_IN_FORMS: &[u8] = b"*-._";

/// Returns the room for a stick table key, or `None` if no valid request could have produced the key.
pub(super) fn room(key_format: HaproxyKey, key: &[u8]) -> Option<RoomName> {
    let (tenant, room): (&[u8], _) = match key_format {
        HaproxyKey::Room => (b"", key),
        HaproxyKey::TenantRoom => match key.iter().position(|byte| *byte == b'/') {
            Some(slash) => (&key[..slash], &key[slash + 1..]),
            None => (b"", key),
        },
    };

    // These bytes would terminate the query parameter or path, so they cannot occur in a real key.
    let is_delimiter = |byte: &u8| matches!(*byte, b'&' | b'#' | b'?') || *byte <= b' ';
    if room.is_empty() || key.len() > MAX_RAW_NAME || key.iter().any(is_delimiter) {
        return None;
    }

    let target = [b"/", tenant, b"/http-bind?room=", room].concat();
    match classify(&Request::of(&target), &["room"]) {
        Ok(Target::Room(name)) if !name.room().is_empty() => Some(name),
        _ => None,
    }
}

/// Returns the keys under which HAProxy looks up a room, the most common first. The result is empty for a tenant's room
/// if keys do not include the tenant.
pub(super) fn keys(key_format: HaproxyKey, name: &RoomName) -> Vec<Box<[u8]>> {
    let once = encoded(name.room(), PLAIN_IN_NAMES, false);
    let twice = encoded(&once, PLAIN_IN_FORMS, true);

    let spellings = match key_format {
        HaproxyKey::Room if name.tenant().is_empty() => vec![twice, once],
        HaproxyKey::Room => Vec::new(),
        HaproxyKey::TenantRoom => {
            let group = match name.tenant() {
                "" => String::new(),
                tenant => format!("{}/", encoded(tenant, b"-_.!~*'()/", false)),
            };
            // Transform the key as HAProxy's configuration does: convert it to lower case, then replace each `%25` with
            // `%` in a single pass.
            let folded = |spelling: String| format!("{group}{}", spelling.to_lowercase().replace("%25", "%"));
            vec![folded(twice), folded(once)]
        }
    };

    let mut keys: Vec<Box<[u8]>> = spellings.into_iter().map(|key| key.into_bytes().into()).collect();
    keys.dedup();
    keys
}

/// Percent-encodes everything except letters, digits and the bytes in `plain`. Hex digits are lower case, except in
/// form encoding, which uses upper case and encodes a space as `+`.
fn encoded(text: &str, plain: &[u8], form: bool) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || plain.contains(&byte) {
            out.push(byte.into());
        } else if form && byte == b' ' {
            out.push('+');
        } else {
            // Writing into a String cannot fail.
            let _ = if form { write!(out, "%{byte:02X}") } else { write!(out, "%{byte:02x}") };
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(key_format: HaproxyKey, tenant: &str, room: &str) -> Vec<String> {
        let keys = keys(key_format, &RoomName::new(tenant, room));
        keys.iter().map(|key| String::from_utf8_lossy(key).into_owned()).collect()
    }

    #[test]
    fn room_has_one_key_per_client_encoding() {
        assert_eq!(texts(HaproxyKey::Room, "", "Stand-Up"), ["stand-up"]);
        assert_eq!(texts(HaproxyKey::Room, "", "ò"), ["%25c3%25b2", "%c3%b2"], "encoded twice and once");
        assert_eq!(texts(HaproxyKey::Room, "acme", "x"), [""; 0], "this key format cannot distinguish tenants");
        assert_eq!(texts(HaproxyKey::TenantRoom, "8x8", "Group4"), ["8x8/group4"]);
        assert_eq!(texts(HaproxyKey::TenantRoom, "8x8", "ò"), ["8x8/%c3%b2"]);
        assert_eq!(texts(HaproxyKey::TenantRoom, "", "a~b"), ["a%7eb", "a~b"]);
    }

    #[test]
    fn every_key_converts_back_to_its_room() {
        for name in ["standup", "ò", "großküche", "日本語", "a b", "it's (me)!", "100%", "a+b", "a/b", "~x~"] {
            for (key_format, tenant) in
                [(HaproxyKey::Room, ""), (HaproxyKey::TenantRoom, ""), (HaproxyKey::TenantRoom, "acme")]
            {
                let wanted = RoomName::new(tenant, &encoded(name, PLAIN_IN_NAMES, false));
                let found = keys(key_format, &wanted);
                assert!(!found.is_empty());
                for key in found {
                    let text = String::from_utf8_lossy(&key).into_owned();
                    // In a form, + means a space. 8x8's normalisation also turns an encoded + into a space.
                    assert_eq!(room(key_format, &key), Some(wanted.clone()), "{text}");
                }
            }
        }
    }

    #[test]
    fn encodings_map_to_one_room_and_invalid_keys_to_none() {
        let cafe = room(HaproxyKey::Room, b"caf%25c3%25a9");
        assert!(cafe.is_some());
        for spelling in ["Caf%C3%A9", "caf%c3%a9", "café", "CAFE%CC%81"] {
            assert_eq!(room(HaproxyKey::Room, spelling.as_bytes()), cafe, "{spelling}");
        }
        assert_eq!(room(HaproxyKey::TenantRoom, b"8x8/group4"), Some(RoomName::new("8x8", "group4")));
        assert_eq!(room(HaproxyKey::TenantRoom, b"group4"), Some(RoomName::new("", "group4")));
        for key in [&b""[..], b"a&b", b"a b", b"a\nb", b"t/", &[b'a'; 3000]] {
            assert_eq!(room(HaproxyKey::TenantRoom, key), None);
        }
        assert!(room(HaproxyKey::Room, b"\xff\xfe").is_some(), "invalid UTF-8 is still a room name, as in a request");
    }
}
