//! Room names, and the ways in which clients encode them.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use unicode_normalization::UnicodeNormalization;

/// Rooms of the demo.
pub(crate) const ROOMS: [&str; 8] =
    ["Café", "Stand-up", "Großküche", "会議室", "All-Hands", "Señorío", "Команда", "retro_42"];

/// Characters to percent-encode, similar to `encodeURIComponent`.
const COMPONENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// Returns four percent-encoded spellings that a proxy must treat as the same room:
///
/// - the name as typed
/// - the result of `getBackendSafeRoomName`
/// - that result encoded again, as `URLSearchParams` does
/// - the decomposed (NFD) name, as some keyboards produce it
pub(crate) fn spellings(name: &str) -> [String; 4] {
    let encode = |name: &str| utf8_percent_encode(name, COMPONENT).to_string();
    let safe = encode(&name.nfkc().collect::<String>().to_lowercase()).to_lowercase();
    let twice = encode(&safe).to_lowercase();
    let decomposed = encode(&name.nfd().collect::<String>());
    [encode(name), safe, twice, decomposed]
}

#[test]
fn room_name_has_four_spellings() {
    assert_eq!(spellings("Café"), ["Caf%C3%A9", "caf%c3%a9", "caf%25c3%25a9", "Cafe%CC%81"]);
    assert_eq!(spellings("retro_42"), ["retro_42"; 4]);
    let names: std::collections::BTreeSet<_> = ROOMS.iter().map(|name| spellings(name)[1].clone()).collect();
    assert_eq!(names.len(), ROOMS.len(), "demo rooms stay distinct after normalisation");
}
