//! Wire format of messages: a type byte, then the fields in order. Integers are big-endian and lists are
//! length-prefixed.
//!
//! A list's length is checked against the remaining input before allocating, so decoding a message never uses more
//! memory than a small multiple of its size.

mod reader;
#[cfg(test)]
mod tests;
mod writer;

use self::{reader::Reader, writer::Writer};
use super::{Message, ShardOverride};

/// Maximum message size in bytes. Senders split long lists to stay below it.
pub const MAX_MESSAGE: usize = 60 * 1024;

/// Error from decoding a message. The sender uses another protocol or is faulty, so the connection is unusable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The input ends before the message does.
    #[error("truncated message")]
    Short,
    /// The input has this many bytes after the end of the message.
    #[error("{0} trailing bytes after message")]
    Long(usize),
    /// The input is longer than [`MAX_MESSAGE`].
    #[error("a message of {0} bytes is too large")]
    TooLarge(usize),
    /// A field has a value that no protocol version defines.
    #[error("invalid value for {field}: {value}")]
    Value {
        /// Name of the field.
        field: &'static str,
        /// The invalid value.
        value: u8,
    },
    /// A shard name is invalid.
    #[error("invalid shard name")]
    Name,
    /// A release or region name is invalid.
    #[error("invalid release or region name")]
    Label,
}

impl Message {
    /// Encodes the message.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer(Vec::with_capacity(64));
        match self {
            Self::Gossip(datagram) => {
                writer.u8(1);
                writer.0.extend_from_slice(datagram);
            }
            Self::Status(status) => {
                writer.u8(2);
                writer.status(status);
            }
            Self::Claim { id, key, relayed, preference } => {
                writer.u8(if preference.is_some() { 20 } else { 3 });
                writer.u32(*id);
                writer.key(*key);
                writer.u8(u8::from(*relayed));
                writer.u8(0); // Reserved.
                if let Some(preference) = preference {
                    writer.preference(preference);
                }
            }
            Self::Granted { id, pin } => writer.numbered_pin(4, *id, pin),
            Self::Refused { id, why } => {
                writer.u8(5);
                writer.u32(*id);
                writer.u8(*why as u8);
            }
            Self::Propose { id, key, pin } => {
                writer.u8(6);
                writer.u32(*id);
                writer.key(*key);
                writer.pin(pin);
            }
            Self::Accepted { id } => {
                writer.u8(7);
                writer.u32(*id);
            }
            Self::Existing { id, pin } => writer.numbered_pin(8, *id, pin),
            Self::Pins(pins) => {
                writer.u8(9);
                writer.pins(pins);
            }
            Self::Seen(uses) => {
                writer.u8(10);
                writer.list(uses, |writer, &(key, epoch, at)| {
                    writer.key(key);
                    writer.u32(epoch);
                    writer.time(at);
                });
            }
            Self::Census(counts) => {
                writer.u8(11);
                writer.list(counts, |writer, (key, shard, tunnels)| {
                    writer.key(*key);
                    writer.name(shard);
                    writer.u32(*tunnels);
                });
            }
            Self::Settled(pins) => {
                writer.u8(12);
                writer.pins(pins);
            }
            Self::Digest(groups) => {
                writer.u8(13);
                writer.list(groups, |writer, &group| writer.u64(group));
            }
            Self::Leaves { group, leaves } => {
                writer.u8(14);
                writer.u8(*group);
                writer.list(leaves, |writer, &leaf| writer.u64(leaf));
            }
            Self::LeafPins { group, leaf, pins, answer } => {
                writer.u8(15);
                writer.u8(*group);
                writer.u8(*leaf);
                writer.u8(u8::from(*answer));
                writer.pins(pins);
            }
            Self::SnapshotRequest => writer.u8(16),
            Self::SnapshotEnd { pins } => {
                writer.u8(17);
                writer.u64(*pins);
            }
            Self::Goodbye => writer.u8(18),
            Self::SnapshotPins(pins) => {
                writer.u8(19);
                writer.pins(pins);
            }
            Self::Page { key, shard } => {
                writer.u8(21);
                writer.key(*key);
                writer.name(shard);
            }
            Self::FailureReport(shard) => {
                writer.u8(23);
                writer.name(shard);
            }
            Self::Overrides(overrides) => {
                writer.u8(22);
                writer.list(overrides, |writer, shard_override| {
                    writer.shard_override(shard_override);
                    writer.option(shard_override.weight, Writer::u16);
                });
            }
        }
        writer.0
    }

    /// Decodes a message.
    ///
    /// # Errors
    /// Fails unless `bytes` contains exactly one valid message.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        if bytes.len() > MAX_MESSAGE {
            return Err(DecodeError::TooLarge(bytes.len()));
        }

        let mut reader = Reader(bytes);
        let message = match reader.u8()? {
            1 => Self::Gossip(std::mem::take(&mut reader.0).to_vec()),
            2 => Self::Status(reader.status()?),
            kind @ (3 | 20) => {
                let id = reader.u32()?;
                let key = reader.key()?;
                let relayed = reader.bool("relayed")?;
                if reader.bool("reserved")? {
                    return Err(DecodeError::Value { field: "reserved", value: 1 });
                }
                let preference = if kind == 20 { Some(reader.preference()?) } else { None };
                Self::Claim { id, key, relayed, preference }
            }
            4 => Self::Granted { id: reader.u32()?, pin: reader.pin()? },
            5 => Self::Refused { id: reader.u32()?, why: reader.claim_refusal()? },
            6 => Self::Propose { id: reader.u32()?, key: reader.key()?, pin: reader.pin()? },
            7 => Self::Accepted { id: reader.u32()? },
            8 => Self::Existing { id: reader.u32()?, pin: reader.pin()? },
            9 => Self::Pins(reader.pins()?),
            10 => Self::Seen(reader.list(26, |reader| Ok((reader.key()?, reader.u32()?, reader.time()?)))?),
            11 => Self::Census(reader.list(22, |reader| Ok((reader.key()?, reader.name()?, reader.u32()?)))?),
            12 => Self::Settled(reader.pins()?),
            13 => Self::Digest(reader.list(8, Reader::u64)?),
            14 => Self::Leaves { group: reader.u8()?, leaves: reader.list(8, Reader::u64)? },
            15 => {
                let group = reader.u8()?;
                let leaf = reader.u8()?;
                let answer = reader.bool("answer")?;
                Self::LeafPins { group, leaf, answer, pins: reader.pins()? }
            }
            16 => Self::SnapshotRequest,
            17 => Self::SnapshotEnd { pins: reader.u64()? },
            18 => Self::Goodbye,
            19 => Self::SnapshotPins(reader.pins()?),
            21 => Self::Page { key: reader.key()?, shard: reader.name()? },
            22 => Self::Overrides(reader.list(18, |reader| {
                let shard_override = reader.shard_override()?;
                Ok(ShardOverride { weight: reader.option(Reader::u16)?, ..shard_override })
            })?),
            23 => Self::FailureReport(reader.name()?),
            value => return Err(DecodeError::Value { field: "message", value }),
        };

        match reader.0.len() {
            0 => Ok(message),
            left => Err(DecodeError::Long(left)),
        }
    }
}
