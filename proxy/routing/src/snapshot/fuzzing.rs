//! Fuzz target for the snapshot format.

use std::io;

use router_core::{pin::Pin, room::RoomKey};

use super::{Decoder, Encoder, FormatError, Header, Sealing};

/// Decodes `data` as is and with a corrected checksum. Any snapshot that decodes must survive a round trip.
pub fn file(data: &[u8]) {
    let _ = read(data);
    let Some((content, _)) = data.split_last_chunk::<32>() else { return };
    let sealed = [content, blake3::hash(content).as_bytes()].concat();
    if let Ok((header, pins)) = read(&sealed) {
        let again = write(header, &pins).expect("a decoded snapshot encodes");
        assert_eq!(read(&again).expect("an encoded snapshot decodes"), (header, pins));
    }
}

fn read(data: &[u8]) -> Result<(Header, Vec<(RoomKey, Pin)>), FormatError> {
    let mut decoder = Decoder::new(data)?;
    let pins = decoder.by_ref().collect::<Result<_, _>>()?;
    Ok((decoder.header(), pins))
}

pub fn write(header: Header, pins: &[(RoomKey, Pin)]) -> io::Result<Vec<u8>> {
    let mut encoder = Encoder::new(Sealing::new(Vec::new()), header)?;
    for (key, pin) in pins {
        encoder.push(*key, pin)?;
    }
    Ok(encoder.finish()?.0.seal()?.0)
}
