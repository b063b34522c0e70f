//! Protocol state of one connection: table definitions, the server dictionary, and the IDs of sent and received
//! updates.

mod replay;

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;

use self::replay::ReplayFilter;
use super::message::{self, Definition, DictEntry, Message, ProtocolError, SERVER_ID, SERVER_KEY, STRING_KEY, Update};

/// Maximum number of table definitions kept per peer. Beyond it, the oldest is dropped.
const MAX_TABLES: usize = 256;
/// Number of entries in the dictionary through which a peer refers to server names by ID. HAProxy has the same limit.
const MAX_SERVERS: usize = 128;
/// ID under which this replica defines its table.
const OUR_TABLE: u64 = 1;
/// Maximum number of table names listed in the error for a missing table.
const MAX_LISTED_TABLES: usize = 10;

/// A server as identified in HAProxy's stick table.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Server {
    /// The server's `id`, either configured or assigned automatically.
    pub(super) id: Option<u32>,
    /// The server's name, or its address and port with `srvkey addr`.
    pub(super) text: Option<Arc<str>>,
}

/// A stick table entry received from a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct UpdateIn {
    pub(super) key: Box<[u8]>,
    pub(super) server: Server,
    /// Remaining lifetime of the entry, which is sent during a resync. `None` means that the entry was just used.
    pub(super) left: Option<Duration>,
    /// Whether the key has the maximum length and so may have been truncated.
    pub(super) truncated: bool,
}

/// Event decoded from a peer's messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The peer defined the configured table, with this entry lifetime.
    Defined {
        expire: Option<Duration>,
    },
    UpdateIn(UpdateIn),
    /// The peer finished sending its entries.
    ResyncEnd(ResyncResult),
    /// The peer requests a full resync.
    ResyncRequested,
    /// The peer reported an error and is closing the connection.
    Refused,
}

/// Result of a resync from a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ResyncResult {
    /// All entries of the table were received.
    Complete,
    /// The peer is not up to date itself, or some of its updates had to be ignored.
    Partial,
    /// The peer has no usable table, for the given reason.
    Unusable(String),
}

/// Latest table definition received from any peer. All connections share it, because a freshly started HAProxy requests
/// a resync before it sends its own definition.
pub(super) type SharedDefinition = Arc<Mutex<Option<Definition>>>;

/// Protocol state of one connection.
#[derive(Debug)]
pub(super) struct Session {
    /// Name of the configured stick table.
    table: Vec<u8>,
    tables: Vec<Definition>,
    /// ID, as assigned by the peer, of the table to which incoming updates currently apply.
    current: Option<u64>,
    servers: Vec<Option<Arc<str>>>,
    /// ID of the last update received. `acknowledged` is the last ID that was acknowledged.
    last_received: u32,
    acknowledged: u32,
    replay_filter: ReplayFilter,
    /// Key size and data types with which this replica last defined its table.
    defined: Option<(u64, u64)>,
    last_sent: u32,
    /// Whether the peer sends a heartbeat every 3 s, as HAProxy does since version 2.0.
    sends_heartbeats: bool,
    shared_definition: SharedDefinition,
}

impl Session {
    pub(super) fn new(table: &str, shared_definition: SharedDefinition) -> Self {
        Self {
            table: table.as_bytes().to_vec(),
            tables: Vec::new(),
            current: None,
            servers: vec![None; MAX_SERVERS],
            last_received: 0,
            acknowledged: 0,
            replay_filter: ReplayFilter::default(),
            defined: None,
            last_sent: 0,
            sends_heartbeats: false,
            shared_definition,
        }
    }

    /// Processes the first message in `bytes`. Returns its event, if any, and its length, or `None` if the message is
    /// incomplete.
    pub(super) fn take(&mut self, bytes: &[u8]) -> Result<Option<(Option<Event>, usize)>, ProtocolError> {
        let Some((message, length)) = message::parse_first(bytes)? else { return Ok(None) };
        Ok(Some((self.handle(message)?, length)))
    }

    fn handle(&mut self, message: Message<'_>) -> Result<Option<Event>, ProtocolError> {
        match message {
            Message::ResyncRequest => Ok(Some(Event::ResyncRequested)),
            Message::ResyncEnd { complete } => {
                let whole = self.replay_filter.end_resync() && complete;
                // At the end of a resync, the peer has sent the definition of every table in its `peers` section, even
                // of empty ones. A table that is still undefined therefore does not exist.
                let result = match self.unusable_reason() {
                    Some(why) => ResyncResult::Unusable(why),
                    None if whole => ResyncResult::Complete,
                    None => ResyncResult::Partial,
                };
                Ok(Some(Event::ResyncEnd(result)))
            }
            Message::Refused(_) => Ok(Some(Event::Refused)),
            Message::Define(body) => self.define(Definition::read(body).ok_or(ProtocolError::Malformed)?),
            Message::Switch(body) => {
                self.current = Some(super::wire::Reader(body).number().ok_or(ProtocolError::Malformed)?);
                Ok(None)
            }
            Message::Update { next, timed, body } => self.update(next, timed, body),
            Message::Heartbeat => {
                self.sends_heartbeats = true;
                Ok(None)
            }
            Message::ResyncConfirm | Message::Ack | Message::Other => Ok(None),
        }
    }

    fn define(&mut self, definition: Definition) -> Result<Option<Event>, ProtocolError> {
        self.current = Some(definition.id);
        let id = definition.id;
        let expire = definition.expire;

        self.tables.retain(|known| known.id != definition.id && known.name != definition.name);
        if self.tables.len() >= MAX_TABLES {
            self.tables.remove(0);
        }
        self.tables.push(definition);

        let Some(ours) = self.usable_table().filter(|ours| ours.id == id) else { return Ok(None) };
        *self.shared_definition.lock() = Some(ours.clone());
        Ok(Some(Event::Defined { expire }))
    }

    /// Returns the peer's definition of the configured table, if it is usable.
    fn usable_table(&self) -> Option<&Definition> {
        self.named().filter(|table| table_error(table).is_none())
    }

    fn named(&self) -> Option<&Definition> {
        // A table declared inside the `peers` section is called `section/name` in rules and `/name` on the wire.
        let short = self.table.rsplit(|byte| *byte == b'/').next();
        let named = self.tables.iter().find(|known| known.name == self.table);
        named.or_else(|| {
            self.tables.iter().find(|known| known.name.strip_prefix(b"/").is_some_and(|it| Some(it) == short))
        })
    }

    /// Returns the reason why the peer has no usable table. Only meaningful once the peer has defined all its tables.
    fn unusable_reason(&self) -> Option<String> {
        if let Some(table) = self.named() {
            return table_error(table).map(Into::into);
        }

        let names = self.tables.iter().take(MAX_LISTED_TABLES).map(|known| String::from_utf8_lossy(&known.name));
        let names = names.collect::<Vec<_>>().join(", ");
        let available = if names.is_empty() { "no table at all".into() } else { format!("only {names}") };
        Some(format!("its peers section has no such table, {available}"))
    }

    fn update(&mut self, next: bool, timed: bool, body: &[u8]) -> Result<Option<Event>, ProtocolError> {
        // Updates of other tables must be parsed too, because they can add entries to the server dictionary, which all
        // tables share.
        let table = self.tables.iter().find(|table| Some(table.id) == self.current).ok_or(ProtocolError::Malformed)?;
        let update = Update::read(next, timed, body, table).ok_or(ProtocolError::Malformed)?;

        let is_ours = self.usable_table().is_some_and(|ours| ours.id == table.id);
        let truncated = update.key.len() as u64 + 1 >= table.key_size;
        let expire = table.expire;
        let key: Box<[u8]> = update.key.into();
        let id = update.server_id;
        let left = update.left;
        let update_id = update.number.unwrap_or(self.last_received.wrapping_add(1));

        let text = match update.server {
            DictEntry::Nothing => None,
            DictEntry::Known(number) => self.server(number).ok_or(ProtocolError::Malformed)?.clone(),
            DictEntry::New(number, text) => {
                let text = std::str::from_utf8(text).ok().map(Arc::from);
                self.server(number).ok_or(ProtocolError::Malformed)?.clone_from(&text);
                text
            }
        };

        if !is_ours {
            return Ok(None);
        }

        self.last_received = update_id;
        let id = id.and_then(|id| u32::try_from(id).ok()).filter(|id| *id > 0);
        let received = UpdateIn { key, server: Server { id, text }, left, truncated };
        Ok(self.replay_filter.should_apply(update_id, &received, expire).then_some(Event::UpdateIn(received)))
    }

    /// Returns whether the peer sends heartbeats, in which case silence means that it is dead.
    pub(super) fn sends_heartbeats(&self) -> bool {
        self.sends_heartbeats
    }

    /// Stops waiting for the overdue first resync, so that updates without a lifetime are accepted from now on.
    pub(super) fn stop_waiting_for_resync(&mut self) {
        self.replay_filter.stop_waiting_for_resync();
    }

    fn server(&mut self, number: u64) -> Option<&mut Option<Arc<str>>> {
        self.servers.get_mut(usize::try_from(number).ok()?.checked_sub(1)?)
    }

    /// Returns an acknowledgement for the updates received since the last call, if there are any.
    pub(super) fn acknowledge(&mut self) -> Option<Vec<u8>> {
        let table = self.usable_table()?.id;
        if self.acknowledged == self.last_received {
            return None;
        }
        self.acknowledged = self.last_received;
        Some(message::ack(table, self.last_received))
    }

    /// Appends an update for the peer's table to `out`. Returns false if the table's definition is not known yet or the
    /// key does not fit.
    pub(super) fn write_update(
        &mut self,
        out: &mut Vec<u8>,
        key: &[u8],
        server: &Server,
        left: Option<Duration>,
    ) -> bool {
        let theirs = self.usable_table().cloned();
        let known = || self.shared_definition.lock().clone();
        let Some(theirs) = theirs.or_else(known) else { return false };
        if key.is_empty() || key.len() as u64 >= theirs.key_size - 1 {
            return false;
        }

        let data = theirs.data & (1 << SERVER_ID | 1 << SERVER_KEY);
        let ours = Definition { id: OUR_TABLE, data, ..theirs };
        if self.defined != Some((ours.key_size, data)) {
            out.extend(ours.write());
            self.defined = Some((ours.key_size, data));
        }

        // Skip 0, which peers use to mean that no update has been received yet.
        self.last_sent = self.last_sent.checked_add(1).unwrap_or(1);
        let text = server.text.as_deref().unwrap_or_default().as_bytes();
        let update = Update {
            number: Some(self.last_sent),
            left,
            key,
            server_id: server.id.map(u64::from),
            // Always send the server's full name or address, so that neither side has to keep a dictionary for outgoing
            // updates.
            server: if text.is_empty() { DictEntry::Nothing } else { DictEntry::New(1, text) },
        };

        out.extend(update.write(&ours));
        true
    }
}

/// Returns the reason why a table cannot hold room placements, if there is one.
fn table_error(table: &Definition) -> Option<&'static str> {
    if table.key_type != STRING_KEY || table.key_size < 2 {
        Some("its keys are not strings")
    } else if !table.stores(SERVER_ID) && !table.stores(SERVER_KEY) {
        Some("it stores no servers; is there a 'stick on' or 'stick store-request' for it?")
    } else {
        None
    }
}

#[cfg(test)]
mod tests;
