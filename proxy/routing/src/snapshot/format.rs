//! Binary format of a snapshot. Writing and reading each take one pass and constant memory.
//!
//! ```text
//! file   = magic(8) version(u16) fingerprint(u64) written_at(u64 ms) record* end
//! record = 'S' length(u8) name           the next shard's name; shards are numbered from 0 as they appear
//!        | 'D' decider(u64)              the next decider, numbered likewise
//!        | 'P' pin | 'E' pin             an active pin, or a pin whose room has ended
//! pin    = key(u128) shard(u16) decider(u16) epoch(u32) created(u64 ms) last_seen(u64 ms)
//! end    = 'Z' pins(u64) blake3(32)      hash of all preceding bytes; nothing follows
//! ```
//! All integers are little-endian. Names appear just before their first use, not in a table at the start, so a
//! writer need not know all shards before it writes the first pin.

mod read;
mod write;

pub use self::{
    read::{Decoder, FormatError},
    write::{Encoder, Sealing},
};

use std::io;

use router_core::{pin::Pin, room::RoomKey, time::Timestamp};

/// First bytes of every snapshot. The last byte (Ctrl-Z) stops terminal output and exposes text-mode conversion.
const MAGIC: [u8; 8] = *b"ROOMPIN\x1a";
/// Format version. Increment it for every change that an older reader would misread.
pub const VERSION: u16 = 1;
const SHARD: u8 = b'S';
const DECIDER: u8 = b'D';
const PIN: u8 = b'P';
const ENDED_PIN: u8 = b'E';
const END: u8 = b'Z';
/// Length of a pin record, excluding its tag.
const PIN_LEN: usize = 16 + 2 + 2 + 4 + 8 + 8;
/// Maximum number of shards in a snapshot, and also of deciders (the processes that created the pins), because both are
/// indexed by a `u16`.
const MAX_NUMBERED: usize = 1 << 16;

/// Header that precedes the records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// [`router_core::room::KeyHasher::fingerprint`] of the hasher that produced the room keys.
    pub fingerprint: u64,
    /// Time at which writing started.
    pub written_at: Timestamp,
}

/// Returns the maximum size of a snapshot with `max_pins` pins. At least ten million pins are allowed, so that lowering
/// `rooms.max_pins` does not make a valid file look corrupt. Reading uses constant memory at any size.
#[must_use]
pub(super) fn max_len(max_pins: usize) -> u64 {
    const FRAME: u64 = 8 + 2 + 8 + 8 + 1 + 8 + 32;
    const NAMES: u64 = MAX_NUMBERED as u64 * (2 + 255 + 9);
    let pins = u64::try_from(max_pins).unwrap_or(u64::MAX).max(10_000_000);
    pins.saturating_mul(1 + PIN_LEN as u64).saturating_add(FRAME + NAMES)
}

/// Encodes a complete snapshot in memory.
///
/// # Errors
/// Fails if the pins have too many shards or deciders for the format.
pub fn encode_pins(header: Header, pins: &[(RoomKey, Pin)]) -> io::Result<Vec<u8>> {
    let mut encoder = Encoder::new(Sealing::new(Vec::with_capacity(64 * pins.len())), header)?;
    for (key, pin) in pins {
        encoder.push(*key, pin)?;
    }

    let (sealing, _) = encoder.finish()?;
    Ok(sealing.seal()?.0)
}

/// Decodes a complete snapshot in memory.
///
/// # Errors
/// Fails if the bytes are not a valid snapshot.
pub fn decode_pins(bytes: &[u8]) -> Result<(Header, Vec<(RoomKey, Pin)>), FormatError> {
    let mut decoder = Decoder::new(bytes)?;
    let pins = decoder.by_ref().collect::<Result<_, _>>()?;
    Ok((decoder.header(), pins))
}
