//! Encodes the fields of a message.

use crate::{
    cluster::message::{PROTOCOL, ShardOverride, Status},
    pin::Pin,
    preference::Preference,
    room::RoomKey,
    shard::{Label, ShardName},
    time::Timestamp,
};

/// Appends the fields of a message to a buffer.
pub(super) struct Writer(pub(super) Vec<u8>);

impl Writer {
    pub(super) fn u8(&mut self, n: u8) {
        self.0.push(n);
    }

    pub(super) fn u16(&mut self, n: u16) {
        self.0.extend_from_slice(&n.to_be_bytes());
    }

    pub(super) fn u32(&mut self, n: u32) {
        self.0.extend_from_slice(&n.to_be_bytes());
    }

    pub(super) fn u64(&mut self, n: u64) {
        self.0.extend_from_slice(&n.to_be_bytes());
    }

    /// Writes a time as six bytes of milliseconds, which covers 8,900 years.
    pub(super) fn time(&mut self, at: Timestamp) {
        let [_, _, six @ ..] = at.0.min((1 << 48) - 1).to_be_bytes();
        self.0.extend_from_slice(&six);
    }

    pub(super) fn key(&mut self, key: RoomKey) {
        self.0.extend_from_slice(&key.0.to_be_bytes());
    }

    /// Writes a shard name. Names have at most 253 bytes, so the length fits in one byte.
    pub(super) fn name(&mut self, name: &ShardName) {
        let name = name.as_str().as_bytes();
        self.u8(u8::try_from(name.len()).unwrap_or(u8::MAX));
        self.0.extend_from_slice(name);
    }

    /// Writes a label. Labels have at most 63 bytes, so the length fits in one byte.
    fn label(&mut self, label: &Label) {
        let label = label.as_str().as_bytes();
        self.u8(u8::try_from(label.len()).unwrap_or(u8::MAX));
        self.0.extend_from_slice(label);
    }

    pub(super) fn preference(&mut self, preference: &Preference) {
        self.option(preference.shard.as_ref(), Self::name);
        self.option(preference.release.as_ref(), Self::label);
        self.option(preference.or_release.as_ref(), Self::label);
        self.option(preference.region.as_ref(), Self::label);
    }

    pub(super) fn option<T>(&mut self, value: Option<T>, write: impl Fn(&mut Self, T)) {
        self.u8(u8::from(value.is_some()));
        if let Some(value) = value {
            write(self, value);
        }
    }

    pub(super) fn list<T>(&mut self, items: &[T], write: impl Fn(&mut Self, &T)) {
        // Senders split lists into far fewer items. A list that overflows `u16` would not fit in a message anyway.
        let count = u16::try_from(items.len()).unwrap_or(u16::MAX);
        self.u16(count);
        for item in items.iter().take(count.into()) {
            write(self, item);
        }
    }

    pub(super) fn pin(&mut self, pin: &Pin) {
        self.u32(pin.epoch);
        self.u8(u8::from(pin.ended));
        self.time(pin.created);
        self.time(pin.last_seen);
        self.u64(pin.decider.0);
        self.name(&pin.shard);
    }

    pub(super) fn pins(&mut self, pins: &[(RoomKey, Pin)]) {
        self.list(pins, |writer, (key, pin)| {
            writer.key(*key);
            writer.pin(pin);
        });
    }

    pub(super) fn numbered_pin(&mut self, kind: u8, id: u32, pin: &Pin) {
        self.u8(kind);
        self.u32(id);
        self.pin(pin);
    }

    pub(super) fn status(&mut self, status: &Status) {
        // The last part has the protocol version here. Receivers take the version from the handshake.
        self.u16(if status.is_continued { 0 } else { PROTOCOL });
        self.u8(status.state as u8);
        self.list(&status.shards, |writer, report| {
            writer.name(&report.shard);
            writer.u8(u8::from(report.down));
            writer.u32(report.tunnels);
        });
        self.list(&status.overrides, Self::shard_override);
    }

    /// Writes an override without its weight, which travels in `Message::Overrides`.
    pub(super) fn shard_override(&mut self, shard_override: &ShardOverride) {
        self.name(&shard_override.shard);
        self.option(shard_override.state, |writer, state| writer.u8(state as u8));
        self.time(shard_override.at);
        self.u64(shard_override.by.0);
    }
}
