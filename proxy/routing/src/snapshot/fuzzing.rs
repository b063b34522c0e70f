//! Fuzz target for the snapshot format.

use super::{decode_pins, encode_pins};

/// Decodes `data` as is and with a corrected checksum. Any snapshot that decodes must survive a round trip.
pub fn file(data: &[u8]) {
    let _ = decode_pins(data);
    let Some((content, _)) = data.split_last_chunk::<32>() else { return };
    let sealed = [content, blake3::hash(content).as_bytes()].concat();
    if let Ok((header, pins)) = decode_pins(&sealed) {
        let again = encode_pins(header, &pins).expect("a decoded snapshot encodes");
        assert_eq!(decode_pins(&again).expect("an encoded snapshot decodes"), (header, pins));
    }
}
