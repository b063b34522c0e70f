//! Wire format of peers protocol messages (doc/peers.txt, "Messages", plus the additions that HAProxy 2.6 sends).

use std::time::Duration;

use super::wire::{Reader, put};

/// Maximum accepted body length. HAProxy's buffers hold 16 KiB, so it sends nothing longer.
pub(super) const MAX_BODY: u64 = 16 * 1024;

const CONTROL: u8 = 0;
const ERROR: u8 = 1;
const STICK_TABLE: u8 = 10;
/// Message types of the [`STICK_TABLE`] class. `TIMED_UPDATE` and `NEXT_TIMED_UPDATE` include the entry's remaining
/// lifetime.
const UPDATE: u8 = 0x80;
const NEXT_UPDATE: u8 = 0x81;
const DEFINE: u8 = 0x82;
const SWITCH: u8 = 0x83;
const ACK: u8 = 0x84;
const TIMED_UPDATE: u8 = 0x85;
const NEXT_TIMED_UPDATE: u8 = 0x86;

/// Wire code of the string key type.
pub(super) const STRING_KEY: u64 = 6;
/// Wire code of the four-byte integer key type.
const NUMBER_KEY: u64 = 2;
/// Position of the bit that, in a table's data type mask, means that entries store a server ID.
pub(super) const SERVER_ID: u32 = 0;
/// Position of the bit that, in a table's data type mask, means that entries store a server's name or address.
pub(super) const SERVER_KEY: u32 = 19;
/// Bit mask of the data types that precede [`SERVER_KEY`] and are rates. A rate is encoded as three integers instead of
/// one.
const RATES: u64 = 1 << 3 | 1 << 5 | 1 << 8 | 1 << 10 | 1 << 12 | 1 << 14 | 1 << 16 | 1 << 18;

/// A framed message. Stick table messages keep their raw body, because decoding it requires the table's definition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Message<'a> {
    /// Requests all entries.
    ResyncRequest,
    /// Ends a resync. `complete` is true if the sender considers itself up to date.
    ResyncEnd {
        complete: bool,
    },
    /// Acknowledges the end of a resync.
    ResyncConfirm,
    Heartbeat,
    /// The peer reports an error and closes the connection.
    Refused(u8),
    Define(&'a [u8]),
    /// Selects the previously defined table to which subsequent updates apply.
    Switch(&'a [u8]),
    Update {
        next: bool,
        timed: bool,
        body: &'a [u8],
    },
    Ack,
    /// A message from a later protocol version, which is skipped.
    Other,
}

/// Protocol violation by a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ProtocolError {
    #[error("a message is longer than 16 KiB")]
    TooLong,
    #[error("a message is malformed")]
    Malformed,
}

impl ProtocolError {
    /// Returns the error message to send to the peer before closing the connection.
    pub(super) fn error_message(self) -> [u8; 2] {
        match self {
            Self::Malformed => [ERROR, 0],
            Self::TooLong => [ERROR, 1],
        }
    }
}

/// Parses the first message in `bytes` and returns it with its length, or `None` if it is incomplete.
pub(super) fn parse_first(bytes: &[u8]) -> Result<Option<(Message<'_>, usize)>, ProtocolError> {
    let [class, kind, rest @ ..] = bytes else { return Ok(None) };
    if kind & 0x80 == 0 {
        let message = match (*class, *kind) {
            (CONTROL, 0) => Message::ResyncRequest,
            (CONTROL, 1) => Message::ResyncEnd { complete: true },
            (CONTROL, 2) => Message::ResyncEnd { complete: false },
            (CONTROL, 3) => Message::ResyncConfirm,
            (CONTROL, 4) => Message::Heartbeat,
            (ERROR, why) => Message::Refused(why),
            (0xff, _) => return Err(ProtocolError::Malformed),
            _ => Message::Other,
        };
        return Ok(Some((message, 2)));
    }

    let mut reader = Reader(rest);
    let Some(length) = reader.number() else {
        // A valid length field takes at most ten bytes. If it cannot be parsed from more than that, it is malformed
        // rather than incomplete.
        return if rest.len() > 10 { Err(ProtocolError::Malformed) } else { Ok(None) };
    };
    if length > MAX_BODY {
        return Err(ProtocolError::TooLong);
    }
    let Some(body) = reader.bytes(length) else { return Ok(None) };

    let message = match (*class, *kind) {
        (STICK_TABLE, DEFINE) => Message::Define(body),
        (STICK_TABLE, SWITCH) => Message::Switch(body),
        (STICK_TABLE, ACK) => Message::Ack,
        (STICK_TABLE, UPDATE) => Message::Update { next: false, timed: false, body },
        (STICK_TABLE, NEXT_UPDATE) => Message::Update { next: true, timed: false, body },
        (STICK_TABLE, TIMED_UPDATE) => Message::Update { next: false, timed: true, body },
        (STICK_TABLE, NEXT_TIMED_UPDATE) => Message::Update { next: true, timed: true, body },
        (0xff, _) => return Err(ProtocolError::Malformed),
        _ => Message::Other,
    };
    Ok(Some((message, bytes.len() - reader.0.len())))
}

pub(super) const RESYNC_REQUEST: [u8; 2] = [CONTROL, 0];
#[cfg(any(fuzzing, test, feature = "testing"))]
pub(super) const RESYNC_FINISHED: [u8; 2] = [CONTROL, 1];
pub(super) const RESYNC_PARTIAL: [u8; 2] = [CONTROL, 2];
pub(super) const RESYNC_CONFIRM: [u8; 2] = [CONTROL, 3];
pub(super) const HEARTBEAT: [u8; 2] = [CONTROL, 4];

/// Stick table definition, as announced by a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Definition {
    /// Table ID assigned by the sender.
    pub(super) id: u64,
    pub(super) name: Vec<u8>,
    pub(super) key_type: u64,
    /// In-memory key size in bytes. For strings, this is the maximum length (`len` in the configuration) plus one.
    pub(super) key_size: u64,
    /// Bit mask of the stored data types.
    pub(super) data: u64,
    /// Lifetime of an entry after its last use, or `None` if unspecified or unlimited.
    pub(super) expire: Option<Duration>,
}

impl Definition {
    pub(super) fn read(body: &[u8]) -> Option<Self> {
        let mut reader = Reader(body);
        let definition = Self {
            id: reader.number()?,
            name: reader.text()?.to_vec(),
            key_type: reader.number()?,
            key_size: reader.number()?,
            data: reader.number()?,
            // Older versions omit this field.
            expire: reader.number().filter(|millis| *millis > 0).map(Duration::from_millis),
        };
        (!definition.name.is_empty()).then_some(definition)
    }

    pub(super) fn write(&self) -> Vec<u8> {
        let mut body = Vec::with_capacity(self.name.len() + 16);
        put(&mut body, self.id);
        put(&mut body, self.name.len() as u64);
        body.extend(&self.name);
        for number in [self.key_type, self.key_size, self.data, millis(self.expire.unwrap_or_default())] {
            put(&mut body, number);
        }

        framed(DEFINE, &body)
    }

    pub(super) fn stores(&self, bit: u32) -> bool {
        self.data & 1 << bit != 0
    }
}

/// Dictionary encoding of a server's name or address: a value is sent once and then referenced by ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DictEntry<'a> {
    Nothing,
    /// Refers to the value sent earlier under this ID. IDs start at 1.
    Known(u64),
    /// Assigns the value to this ID.
    New(u64, &'a [u8]),
}

/// A stick table entry in wire form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Update<'a> {
    /// The sender's update ID. If absent, it is the previous ID plus one.
    pub(super) number: Option<u32>,
    /// Remaining lifetime of the entry unless it is used again. If absent, the table's expiry applies.
    pub(super) left: Option<Duration>,
    pub(super) key: &'a [u8],
    pub(super) server_id: Option<u64>,
    pub(super) server: DictEntry<'a>,
}

impl<'a> Update<'a> {
    /// Parses an update for `table`. Data after the server key is ignored.
    pub(super) fn read(next: bool, timed: bool, body: &'a [u8], table: &Definition) -> Option<Self> {
        let mut reader = Reader(body);
        let number = if next { None } else { Some(reader.u32_be()?) };
        let left = if timed { Some(Duration::from_millis(reader.u32_be()?.into())) } else { None };
        let key = match table.key_type {
            STRING_KEY => reader.text()?,
            NUMBER_KEY => reader.bytes(4)?,
            _ => reader.bytes(table.key_size)?,
        };

        let mut update = Self { number, left, key, server_id: None, server: DictEntry::Nothing };
        for bit in (0..=SERVER_KEY).filter(|bit| table.stores(*bit)) {
            let value = reader.number()?;
            match bit {
                SERVER_ID => update.server_id = Some(value),
                SERVER_KEY => update.server = read_dict_entry(value, &mut reader)?,
                _ if RATES & 1 << bit != 0 => {
                    reader.number()?;
                    reader.number()?;
                }
                _ => {}
            }
        }

        Some(update)
    }

    /// Encodes the update with the data types that `table` stores. Unknown values are encoded as 0.
    pub(super) fn write(&self, table: &Definition) -> Vec<u8> {
        let mut body = Vec::with_capacity(self.key.len() + 48);
        body.extend(self.number.map(u32::to_be_bytes).into_iter().flatten());
        let left = |left| u32::try_from(millis(left)).unwrap_or(u32::MAX).to_be_bytes();
        body.extend(self.left.map(left).into_iter().flatten());
        put(&mut body, self.key.len() as u64);
        body.extend(self.key);

        if table.stores(SERVER_ID) {
            put(&mut body, self.server_id.unwrap_or(0));
        }
        if table.stores(SERVER_KEY) {
            let mut value = Vec::new();
            match self.server {
                DictEntry::Nothing => {}
                DictEntry::Known(number) => put(&mut value, number),
                DictEntry::New(number, text) => {
                    put(&mut value, number);
                    put(&mut value, text.len() as u64);
                    value.extend(text);
                }
            }
            put(&mut body, value.len() as u64);
            body.extend(value);
        }

        let kind = match (self.number, self.left) {
            (Some(_), None) => UPDATE,
            (None, None) => NEXT_UPDATE,
            (Some(_), Some(_)) => TIMED_UPDATE,
            (None, Some(_)) => NEXT_TIMED_UPDATE,
        };
        framed(kind, &body)
    }
}

fn read_dict_entry<'a>(length: u64, reader: &mut Reader<'a>) -> Option<DictEntry<'a>> {
    if length == 0 {
        return Some(DictEntry::Nothing);
    }

    let mut value = Reader(reader.bytes(length)?);
    let number = value.number().filter(|number| *number > 0)?;
    if value.0.is_empty() {
        return Some(DictEntry::Known(number));
    }
    Some(DictEntry::New(number, value.text()?))
}

/// Encodes an acknowledgement of a table's updates, up to and including `update`.
pub(super) fn ack(table: u64, update: u32) -> Vec<u8> {
    let mut body = Vec::new();
    put(&mut body, table);
    body.extend(update.to_be_bytes());
    framed(ACK, &body)
}

fn framed(kind: u8, body: &[u8]) -> Vec<u8> {
    let mut message = vec![STICK_TABLE, kind];
    put(&mut message, body.len() as u64);
    message.extend(body);
    message
}

pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
