//! Decodes and validates the fields of a message.

use super::DecodeError;
use crate::{
    cluster::{
        ReplicaId, ReplicaState,
        message::{ClaimRefusal, PROTOCOL, ShardOverride, ShardReport, Status},
    },
    pin::{DeciderId, Pin},
    preference::Preference,
    room::RoomKey,
    shard::{Label, ShardName, ShardState},
    time::Timestamp,
};

/// The unread part of a message.
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    fn take<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let (head, rest) = self.0.split_first_chunk().ok_or(DecodeError::Short)?;
        self.0 = rest;
        Ok(*head)
    }

    pub(super) fn u8(&mut self) -> Result<u8, DecodeError> {
        self.take().map(|[n]| n)
    }

    pub(super) fn u16(&mut self) -> Result<u16, DecodeError> {
        self.take().map(u16::from_be_bytes)
    }

    pub(super) fn u32(&mut self) -> Result<u32, DecodeError> {
        self.take().map(u32::from_be_bytes)
    }

    pub(super) fn u64(&mut self) -> Result<u64, DecodeError> {
        self.take().map(u64::from_be_bytes)
    }

    pub(super) fn bool(&mut self, field: &'static str) -> Result<bool, DecodeError> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            value => Err(DecodeError::Value { field, value }),
        }
    }

    pub(super) fn time(&mut self) -> Result<Timestamp, DecodeError> {
        let [a, b, c, d, e, f] = self.take()?;
        Ok(Timestamp(u64::from_be_bytes([0, 0, a, b, c, d, e, f])))
    }

    pub(super) fn key(&mut self) -> Result<RoomKey, DecodeError> {
        self.take().map(|bytes| RoomKey(u128::from_be_bytes(bytes)))
    }

    pub(super) fn name(&mut self) -> Result<ShardName, DecodeError> {
        let name = str::from_utf8(self.length_prefixed()?).map_err(|_| DecodeError::Name)?;
        ShardName::new(name).map_err(|_| DecodeError::Name)
    }

    fn label(&mut self) -> Result<Label, DecodeError> {
        let label = str::from_utf8(self.length_prefixed()?).map_err(|_| DecodeError::Label)?;
        Label::new(label).map_err(|_| DecodeError::Label)
    }

    /// Reads a byte string with a one-byte length prefix.
    fn length_prefixed(&mut self) -> Result<&'a [u8], DecodeError> {
        let length = usize::from(self.u8()?);
        let (bytes, rest) = self.0.split_at_checked(length).ok_or(DecodeError::Short)?;
        self.0 = rest;
        Ok(bytes)
    }

    pub(super) fn preference(&mut self) -> Result<Preference, DecodeError> {
        let shard = self.option(Self::name)?;
        let release = self.option(Self::label)?;
        Ok(Preference { shard, release, or_release: self.option(Self::label)?, region: self.option(Self::label)? })
    }

    pub(super) fn option<T>(
        &mut self,
        read: impl Fn(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Option<T>, DecodeError> {
        if self.bool("option")? { read(self).map(Some) } else { Ok(None) }
    }

    /// Reads a length-prefixed list. `min_item_len` is the size of the smallest possible item, used to validate the
    /// length.
    pub(super) fn list<T>(
        &mut self,
        min_item_len: usize,
        read: impl Fn(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        let count = usize::from(self.u16()?);
        if count * min_item_len > self.0.len() {
            return Err(DecodeError::Short);
        }
        (0..count).map(|_| read(self)).collect()
    }

    pub(super) fn pin(&mut self) -> Result<Pin, DecodeError> {
        let epoch = self.u32()?;
        let ended = self.bool("ended")?;
        let created = self.time()?;
        let last_seen = self.time()?;
        let decider = DeciderId(self.u64()?);
        let shard = self.name()?;
        Ok(Pin { shard, epoch, ended, created, decider, last_seen })
    }

    pub(super) fn pins(&mut self) -> Result<Vec<(RoomKey, Pin)>, DecodeError> {
        self.list(43, |reader| Ok((reader.key()?, reader.pin()?)))
    }

    pub(super) fn claim_refusal(&mut self) -> Result<ClaimRefusal, DecodeError> {
        Ok(match self.u8()? {
            0 => ClaimRefusal::NoShard,
            1 => ClaimRefusal::TableFull,
            2 => ClaimRefusal::Awaited,
            3 => ClaimRefusal::NotReady,
            value => return Err(DecodeError::Value { field: "refusal", value }),
        })
    }

    fn shard_state(&mut self) -> Result<ShardState, DecodeError> {
        Ok(match self.u8()? {
            0 => ShardState::Ready,
            1 => ShardState::Draining,
            2 => ShardState::Down,
            value => return Err(DecodeError::Value { field: "shard state", value }),
        })
    }

    pub(super) fn status(&mut self) -> Result<Status, DecodeError> {
        let is_continued = match self.u16()? {
            0 => true,
            PROTOCOL => false,
            version => return Err(DecodeError::Value { field: "version", value: version.to_be_bytes()[1] }),
        };
        let state = match self.u8()? {
            0 => ReplicaState::Joining,
            1 => ReplicaState::Ready,
            2 => ReplicaState::Draining,
            value => return Err(DecodeError::Value { field: "replica state", value }),
        };

        let shards = self.list(7, |reader| {
            Ok(ShardReport { shard: reader.name()?, down: reader.bool("down")?, tunnels: reader.u32()? })
        })?;
        Ok(Status { is_continued, state, shards, overrides: self.list(17, Self::shard_override)? })
    }

    pub(super) fn shard_override(&mut self) -> Result<ShardOverride, DecodeError> {
        let shard = self.name()?;
        let state = self.option(Self::shard_state)?;
        Ok(ShardOverride { shard, state, weight: None, at: self.time()?, by: ReplicaId(self.u64()?) })
    }
}
